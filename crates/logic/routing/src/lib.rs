//! Exchanges, bindings and named queues: their definitions, their messages, and where a message goes.
//!
//! Never: reads a clock, touches a disk, or awaits.

pub mod amqp10;
pub mod extensions;
pub mod filter;
pub mod limit;
pub mod message;
pub mod misuse;
pub mod name_pattern;
pub mod node_name;
pub mod pattern;
pub mod refusal;
pub mod selector;
pub mod table;
pub mod topology;
