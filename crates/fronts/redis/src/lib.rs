//! The front for RESP, the protocol of Redis's clients: streams, channels, and the few other commands that their frameworks need.
//!
//! Owns: the commands with their options and error texts; how keys and fields appear among topics and records; the limits on
//! what a connection holds in memory.
//!
//! Never: decides what happens to an entry, or what a user may do. The service does that.
//!
//! ```text
//!   socket ─► wire ─► codec ─► peer ─┬─► a wave of writes ─┬─► service
//!      ▲                             └─► one command ──────┘
//!      └───── wire ◄── reply ◄───────────────┘
//! ```
//!
//! A connection is one task, which answers in the order of the commands.

mod args;
mod codec;
mod commands;
mod connection;
mod error;
mod fields;
mod front;
mod glob;
mod limits;
mod names;
mod peer;
mod reply;
mod roster;
mod wire;

pub use front::front;
