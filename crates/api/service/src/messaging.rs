//! The messages of named queues: publishing through exchanges, consuming, settling, and dead-lettering.
//!
//! ```text
//!   Connection ──► Channel ──► Links ──────────────────────► host ──► partition and queue engine, or memory
//!                              └──► relay ──other node──► ┘    └──► Links, for dead letters
//! ```
//!
//! A [`Channel`] runs on the node of its client. It checks, routes and charges, and numbers deliveries and confirms. Each
//! partition of a queue has one host, at its leader or on the node that has the queue in memory, which decides everything
//! that concerns more than one channel. The reasons are in `docs/adr/140`.
//!
//! Invariant: a host stores nothing that must outlive it. Links repeat what it needs to know to its successor.

mod blocking;
mod channel;
mod connection;
mod hosts;
mod limits;
pub(crate) mod links;
pub(crate) mod mailbox;
mod operate;
pub(crate) mod protocol;
mod reservation;
mod series;

use std::sync::atomic::{AtomicU64, Ordering};

use highwater_routing::refusal::Refusal;
use highwater_routing::topology::QUEUE_GROUP;
use highwater_types::PartitionId;

pub use self::blocking::{Blocked, Blocking};
pub use self::channel::{Channel, Consume, Delivery, Event, Publish, Settlement};
pub use self::connection::{ChannelInfo, Connection, ConnectionInfo, ConsumerInfo, Peer};
pub(crate) use self::limits::register_calls;
pub use self::protocol::QueueStatus;
use crate::locked;

/// The most bytes of messages that one queue or one transaction keeps only in memory.
const MEMORY_SHARE_BYTES: usize = 64 << 20;

type Result<T> = std::result::Result<T, Refusal>;

/// What the channels and hosts of a node share.
#[derive(Debug, Default)]
pub(crate) struct Messaging {
    hosts: hosts::Hosts,
    full_queues: hosts::FullQueues,
    connections: connection::Connections,
    links: AtomicU64,
}

impl Messaging {
    pub(crate) fn new_link_id(&self) -> protocol::LinkId {
        self.links.fetch_add(1, Ordering::Relaxed)
    }
}

/// Returns the first half of the stamps of the messages that leave one partition of the queue or topic with this id.
pub(crate) fn sender_of(id: [u8; 16], partition: PartitionId) -> u64 {
    // The lower bits are mixed with a time in milliseconds.
    folded(id) ^ (u64::from(partition.get()) << 48)
}

/// Returns 64 random bits of a UUID, each of whose halves has some fixed ones.
pub(crate) fn folded(uuid: [u8; 16]) -> u64 {
    uuid.as_chunks().0.iter().fold(0, |bits, half| bits ^ u64::from_be_bytes(*half))
}
