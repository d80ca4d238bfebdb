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

mod channel;
mod connection;
mod hosts;
mod limits;
mod operate;
mod reservation;
mod series;

pub use highwater_api_relay::blocking::{Blocked, Blocking};
pub use highwater_api_relay::protocol::QueueStatus;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::QUEUE_GROUP;

pub use self::channel::{
    Channel, Confirmed, Consume, Delivery, Event, LinkTerms, Publish, Settlement, Sharing, TOPICS, TopicSubscription,
    Transaction, Uncommitted,
};
pub use self::connection::{ChannelInfo, Connection, ConnectionInfo, ConsumerInfo, Peer};
pub use self::hosts::LocalHosts;
pub(crate) use self::limits::register_calls;

/// The most bytes of messages that one queue or one transaction keeps only in memory.
const MEMORY_SHARE_BYTES: usize = 64 << 20;

type Result<T> = std::result::Result<T, Refusal>;

/// What the channels and hosts of a node share.
#[derive(Debug, Default)]
pub(crate) struct Messaging {
    hosts: hosts::Hosts,
    full_queues: hosts::FullQueues,
    connections: connection::Connections,
}
