//! The Highwater node: everything that runs in one server process.
//!
//! Owns: the partitions and their writers, the queues, the coordinators, the metadata controller, the router, and the
//! order in which all of them start and stop.
//!
//! Never: decides what a change of the metadata leads to (crate `metadata`), how entries are replicated (crate
//! `replication`), or how bytes are laid out on disk (crate `storage`).

pub mod backup;
pub mod cluster_description;
pub mod controller;
pub mod coordinator;
mod decisions;
mod majority;
pub mod node;
mod pace;
pub mod partition;
pub mod queues;
pub mod recover;
pub mod restore;
pub mod router;
pub mod scrub;
pub mod shortage;
pub mod state_memory;
#[cfg(test)]
#[path = "../../replication/src/raft/tests/rig.rs"]
mod test_rig;
pub mod transactions;
pub mod usage;

#[doc(hidden)]
pub use highwater_replication::planted;
use highwater_replication::simulated_threads;
pub use highwater_replication::{disk_gate, peer, raft};
use highwater_runtime::{self as runtime, admission, clock, shutdown};
