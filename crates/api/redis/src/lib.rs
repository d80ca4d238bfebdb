//! The work of Redis below its wire format: streams with their consumer groups, locks, sorted sets, and channels.
//!
//! Never: parses a command or words a reply; the front does.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

pub mod broadcast;
mod service;
pub mod streams;

pub use self::service::RedisService;
