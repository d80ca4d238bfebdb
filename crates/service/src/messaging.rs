//! The messages of named queues: publishing through exchanges, consuming, settling, and dead-lettering.
//!
//! ```text
//!   Connection ──► Channel ──► Links ──────────────────────► host ──► partition and queue engine, or memory
//!                              └──► relay ──other node──► ┘    └──► Links, for dead letters
//! ```
//!
//! A [`Channel`] runs on the node of its client. It checks, routes and charges, and numbers deliveries and confirms. Each
//! queue has one host, at the leader of its partition or on the node that has it in memory, which decides everything that
//! concerns more than one channel. The reasons are in `docs/adr/140`.
//!
//! Invariant: a host stores nothing that must outlive it. Links repeat what it needs to know to its successor.

mod channel;
mod connection;
mod hosts;
mod links;
mod mailbox;
mod operate;
mod protocol;
mod relay;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use highwater_routing::refusal::Refusal;
use highwater_routing::topology::QUEUE_GROUP;
use highwater_runtime::admission::ByteBudget;

pub use self::channel::{Channel, Consume, Delivery, Event, Publish, Settlement};
pub use self::connection::{Connection, ConnectionInfo, ConsumerInfo, Peer};
pub use self::protocol::QueueStatus;

/// The most bytes of messages that a node keeps only in memory: in queues, and in open transactions.
const NODE_MEMORY_BYTES: usize = 256 << 20;
/// The part of these that one queue or one transaction may have.
const MEMORY_SHARE_BYTES: usize = 64 << 20;

type Result<T> = std::result::Result<T, Refusal>;

/// What the channels and hosts of a node share.
#[derive(Debug)]
pub(crate) struct Messaging {
    hosts: hosts::Hosts,
    relays: relay::Relays,
    connections: connection::Connections,
    memory: ByteBudget,
    links: AtomicU64,
}

impl Default for Messaging {
    fn default() -> Self {
        let (hosts, relays, connections, links) = Default::default();
        Self { hosts, relays, connections, memory: ByteBudget::new(NODE_MEMORY_BYTES), links }
    }
}

impl Messaging {
    fn new_link_id(&self) -> protocol::LinkId {
        self.links.fetch_add(1, Ordering::Relaxed)
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns 64 random bits of a UUID, each of whose halves has some fixed ones.
fn folded(uuid: [u8; 16]) -> u64 {
    uuid.as_chunks().0.iter().fold(0, |bits, half| bits ^ u64::from_be_bytes(*half))
}
