//! The one queue under every protocol.
//!
//! ```text
//!   Worker ──call, here or over the relay──► LocalQueue ──► the engine of a partition, or one in memory
//!     └── waits in the line of a watch           ▲
//!                       share sessions, hosts and movers, which run beside the leader
//! ```
//!
//! Owns: the handle of the engine; how messages are leased, read and dead-lettered; the requests of operators.
//!
//! Never: decides about a message; the engine does.

// The operations await each other, and the compiler computes the size of each future from those inside it.
#![recursion_limit = "256"]

mod added_partitions;
mod calls;
pub mod catch_up;
mod conditions;
mod consumers;
mod dead;
mod declared;
mod delayed;
mod from_source;
mod history;
pub mod ids;
mod inspect;
mod jobs;
mod limits;
mod local;
mod locate;
mod metrics;
mod mover;
mod names;
mod operate;
mod outcomes;
mod partitions;
mod receive;
mod records;
mod redrive;
mod replay;
mod restart;
mod roles;
mod room;
mod seal;
mod selection;
mod service;
mod settings;
pub mod share_queue;
pub mod sqs_queues;
mod status;
pub mod summary;
mod tenants;
mod token;
pub mod usage;
mod watch;
pub mod webhooks;
mod work;
mod worker;

pub use highwater_api_relay::Proto;
pub use highwater_groups::queue::{AckToken, Batching, FROM_SOURCE, Terms};
pub use highwater_routing::extensions::QUEUE_TOPIC;
pub use highwater_routing::topology::DEFAULT_VHOST;

pub(crate) use self::calls::Store;
pub use self::calls::{AtLeader, Count, Counts, Delivery, Leader, LeaderCall, Manner, Purge, Verdict};
pub use self::catch_up::DeadLetterWait;
pub(crate) use self::conditions::Conditions;
pub(crate) use self::consumers::stuck_text;
pub use self::declared::Declared;
pub use self::history::history_of;
pub use self::local::{
    Batches, Body, Download, Excerpt, LocalQueue, MemoryQueue, Pending, Presence, Records, Taken, Taking, host_name,
};
pub use self::metrics::QueueSource;
pub use self::mover::{Mover, OVER_LENGTH, Rule};
pub use self::names::{AMQP_KIND, ATTACHED_KIND, OWN_KIND, REDIS_KIND, SQS_KIND, is_declared_kind, listing};
pub use self::partitions::CALLS_MAX;
pub use self::seal::TopicSeal;
pub use self::service::QueueService;
pub use self::settings::default_queue_settings;
pub use self::worker::{Deliveries, Worker};
