//! The one queue under every protocol.
//!
//! ```text
//!   Worker ──call, here or over the relay──► LocalQueue ──► the engine of a partition, or one in memory
//!     └── waits in the line of a watch           ▲
//!                       share sessions, hosts and movers, which run beside the leader
//! ```
//!
//! Owns: the handle of the engine; how messages are leased, read, routed and dead-lettered; the requests of operators.
//!
//! Never: decides about a message; the engine does.

mod added_partitions;
mod calls;
mod catch_up;
mod conditions;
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
mod router;
mod selection;
mod settings;
mod setup;
mod status;
mod token;
mod watch;
mod work;
mod worker;

pub use highwater_groups::queue::{AckToken, Batching, FROM_SOURCE, Terms};
pub use highwater_routing::extensions::QUEUE_TOPIC;
pub use highwater_routing::topology::DEFAULT_VHOST;

pub(crate) use self::calls::{AtLeader, Count, Leader, LeaderCall, Manner, Purge, Repeats, Store, register_calls};
pub use self::calls::{Counts, Delivery, Verdict};
pub(crate) use self::catch_up::catch_up;
pub(crate) use self::conditions::{Conditions, Oldest};
pub(crate) use self::declared::Declared;
pub(crate) use self::local::{
    Batches, Body, Download, LocalQueue, MemoryQueue, Pending, Presence, Records, Taken, Taking,
};
pub(crate) use self::metrics::QueueSource;
pub(crate) use self::mover::{Mover, Movers, OVER_LENGTH, Rule};
pub(crate) use self::names::listing;
pub use self::names::{AMQP_KIND, ATTACHED_KIND, OWN_KIND, REDIS_KIND, SQS_KIND, is_declared_kind};
pub(crate) use self::partitions::CALLS_MAX;
pub(crate) use self::router::{Delay, route_message};
pub use self::settings::default_queue_settings;
pub(crate) use self::setup::stuck_text;
pub(crate) use self::watch::Watches;
pub use self::worker::{Deliveries, Worker};
pub use crate::relay::Proto;
