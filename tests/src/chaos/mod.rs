//! Chaos tests: a workload on a cluster of real processes, faults from a seeded schedule, and a check of the recorded
//! history.
//!
//! ```text
//!   producers, readers, admin clients ──► cluster ◄── faults, one after another, chosen by the seed
//!            └──────────────────► history ◄─────────────┘
//!                                    └──► checker ──► report
//! ```
//! After the last fault: heal, finish all sends, read through every node, and compare the files.
//!
//! Owns: the workload, the schedule, the measured silences. Never: decides what counts as an anomaly.
//!
//! The seed determines the schedule and the values that are sent; the timing of real processes differs between runs.

mod aim;
pub mod amqp;
mod fault;
pub mod files;
pub mod finish;
mod fronts;
mod links;
mod members;
mod nodes;
pub mod plan;
mod progress;
mod redis;
pub mod run;
pub mod scene;
pub mod silence;
mod stalls;
pub mod thin;
mod topics;
pub mod workload;

pub use amqp::AmqpClient;
pub use fault::Class;
pub use plan::Plan;
pub use run::{Outcome, run};
pub use scene::Scene;
