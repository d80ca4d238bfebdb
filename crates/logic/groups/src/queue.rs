//! Queues: each message of a partition is leased to one worker at a time until it is acked or dead. Consumer groups,
//! other queue groups and replays read the same log independently.
//!
//! Owns, for each partition and queue group, two parts that must not be confused:
//! - the durable [`Queue`] in a [`QueuesImage`]: the state that the committed [records](record) build, present on every
//!   replica of the partition;
//! - the volatile [`LeaseTable`]: the leases, their deadlines and the scanned messages, present on the leader only and
//!   rebuilt from the image after each election.
//!
//! ```text
//!   log ──► Scan ──► table.offer(queue, …)
//!   command ───────► table.decide(queue, …) ──► Decision { records, then, now }
//!   clock ─────────► table.tick(queue, …)           │       │      └── answers to send at once: leases, refusals
//!                      ▲           ▲                │       └───────── answers held in the Outbox ──┐
//!            table.committed     queue ◄── replay ◄── commit ◄── records                                 │
//!                                                         └────────── released when committed ◄──────────┘
//! ```
//!
//! Never: reads the log, or keeps more about a message that is done than how it ended.
//!
//! Invariants:
//! - While a record about a message is in flight, the message is locked: it is not leased, and no other record about it
//!   is decided. So the lease table never has to predict the image, and a lost record revokes nothing that was
//!   promised.
//! - An offset is leased to one worker at a time; a token of another lease, worker, lease table or queue has no effect.
//! - An acked message is never delivered again. Only a redrive resets the count of failed attempts.
//! - Settings and the node's [`Supply`] bound the memory: at the bound the queue stops scanning and reports it as a
//!   [`command::Stall`].

pub mod amendment;
pub mod assignment;
pub mod command;
pub mod config;
pub mod entry;
pub mod erased;
pub mod handover;
pub mod ids;
pub mod image;
pub mod lease_table;
pub mod limits;
mod memory;
pub mod message;
pub mod notes;
pub mod outbox;
pub mod priorities;
pub mod ranges;
pub mod record;
mod results;
mod supply;
pub mod tenant_limits;
mod tenant_runs;
mod terms;
pub mod usage;

pub use crate::consumer::ids::{GroupId, Moment, Ticket};
pub use assignment::{Assigned, Assignee, Assignment, Reassigned};
pub use command::{Acquired, Answer, Command, Context, Decision, Lease, Outcome, Reply, Settled, Share, Stall};
pub use config::{Backoff, BreakerConfig, OnExpiry, Order, QueueConfig, ShareConfig};
pub use entry::{Attempt, DeathCause, DropCause, Ending, Entry, EntryState, TrimCause};
pub use ids::{AckToken, KeyHash, Nonce, Priority, Reason, Serial, Tenant, WorkerId};
pub use image::{DelayedSpan, Mark, Queue, QueuesImage};
pub use lease_table::{LeaseTable, MessageState, Stats};
pub use message::{FROM_SOURCE, Message, Scan, Unreadable};
pub use outbox::Outbox;
pub use priorities::PriorityIndex;
pub use ranges::RangeSet;
pub use record::{Change, DecodeError, Pause, PausedBy, QueueRecord};
pub use results::MessageResult;
pub use supply::Supply;
pub use tenant_limits::{TenantChange, TenantError, TenantLimits};
pub use tenant_runs::TenantRuns;
pub use terms::{Batching, Terms};
