//! The work of AMQP below its frames: connections, channels and the hosts of named queues, and what operators ask about them.
//!
//! Never: knows AMQP's frames or reply codes; the front does.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

pub mod management;
pub mod messaging;
mod service;
pub mod virtual_host;

pub use self::service::AmqpService;
