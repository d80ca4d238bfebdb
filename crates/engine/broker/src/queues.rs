//! The queues of a partition on this node: one task over the partition's Raft group that decides for its queue groups,
//! and handles for the fronts.
//!
//! Owns: the path of a command through the engine of crate `groups` as a replicated decision (see `decisions`), reading
//! the log ahead for the engine, and waking workers that wait for messages.
//! Never: decides anything itself (the engine does), writes records of its own topic, or knows a protocol.
//!
//! ```text
//!   QueueHandle ──command──► DecisionTask ──records──► Replica ──commit──► PartitionState
//!                              │                                                │ replay
//!                              └── QueueGroups: leases.decide(queue) ◄──────── image
//!                                               leases.offer(scan)   ◄── scan ◄── Log
//! ```
//!
//! The reasons for this design are in `docs/adr/085`.

mod active;
mod activity;
mod amend;
mod context;
mod create;
mod decider;
mod error;
mod handle;
mod handover;
mod headers;
mod index;
mod retained;
mod scan;
mod standby;
mod totals;
mod weight;

pub use self::totals::QueueTotals;
pub use activity::{Activity, Lent, Loans, OpenStream, WorkerCount};
pub(crate) use decider::{QueueTask, REQUESTS_WAITING_MAX, SharedQueues};
pub use error::QueueError;
pub use handle::{QueueHandle, Reply, received};
pub use headers::{ScannedGroup, check_header, is_for, message_of};
pub use retained::from_bytes as retained_record;
