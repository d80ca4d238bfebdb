//! Replication: Raft groups over the log on disk, and the links between nodes that carry their messages.
//!
//! Owns: the use of openraft ([`raft`]), and the connections to other nodes ([`peer`]).
//!
//! Never: interprets an entry, or decides which nodes belong to a Raft group.

use highwater_runtime::{self as runtime, admission, clock};

pub mod disk_gate;
pub mod peer;
#[doc(hidden)]
pub mod planted;
pub mod raft;
pub mod simulated_threads;
mod sync;
