//! Consumption of partitions: consumer groups ([`consumer`]), whose members share partitions, and queue groups ([`queue`]),
//! whose workers share messages. Both can read the same topics, and take part in a [`transaction`].
//!
//! Owns: the decisions about groups, the records that persist these decisions, and the image that the replayed records
//! build.
//!
//! Never: reads a clock, draws a random number, touches a disk or a socket, or awaits. Time and randomness are
//! arguments.

pub mod consumer;
pub mod deletion;
mod memory;
mod outbox;
#[doc(hidden)]
pub mod planted;
pub mod queue;
pub mod share;
pub mod transaction;
