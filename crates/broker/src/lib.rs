//! The Highwater node: everything that runs in one server process.
//!
//! Owns: the partitions and their writers, the queues, the coordinators, the metadata controller, the router, and the
//! order in which all of them start and stop.
//!
//! Never: decides what a change of the metadata leads to (crate `metadata`), how entries are replicated (crate
//! `replication`), or how bytes are laid out on disk (crate `storage`).

pub mod backup;
pub mod cluster_description;
pub mod config;
pub mod connections;
pub mod controller;
pub mod coordinator;
mod decisions;
pub mod metrics;
pub mod node;
pub mod partition;
pub mod queues;
pub mod router;
pub mod service;
#[cfg(test)]
#[path = "../../replication/src/raft/tests/rig.rs"]
mod test_rig;
pub mod traces;
pub mod transactions;
pub mod usage;

#[doc(hidden)]
pub use highwater_replication::planted;
pub use highwater_replication::{admission, clock, disk_gate, net, peer, raft, runtime, shutdown};
pub use highwater_storage::{FIRST_PASSWORD, LOCAL_SOCKET};
