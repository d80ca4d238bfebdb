//! Schedules: messages that the cluster stores at recurring times (`docs/adr/193`).
//!
//! ```text
//!   metadata: the schedule ──► agenda of its partition's leader ──► one batch with receipts ──► notes: its progress
//! ```
//!
//! Owns: the calls about schedules, and the decision about each occurrence.
//!
//! Invariant: the message of an occurrence and the progress of its schedule are stored together or not at all. So each
//! occurrence is stored once, whichever leader decides about it.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod agenda;
mod changes;
mod copied;
mod describe;
mod health;
mod message;
mod metrics;
mod progress;
mod round;
mod service;
mod supervisor;

pub use self::metrics::ScheduleSource;
pub use self::service::ScheduleService;
