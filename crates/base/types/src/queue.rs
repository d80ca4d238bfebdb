//! The parts of queues that servers and clients share: record headers, limits, and the settings of a queue group.

mod rate;
pub mod settings;
mod tenant_header;

pub use rate::{InvalidRate, QueueRate};
pub use tenant_header::{InvalidTenantHeader, TenantHeader};

/// The highest priority of a message.
pub const PRIORITY_MAX: u8 = 9;

/// The highest priority of a message in a quorum queue, and in any named queue below feature level 17.
pub const PRIORITY_LEVEL_MAX: u8 = 31;

/// The most bytes of a reason that are stored; the rest is cut off.
pub const REASON_BYTES_MAX: usize = 512;

/// The most bytes of a result that a worker leaves with its ack, including the name of its type.
pub const RESULT_BYTES_MAX: usize = 64 * 1024;

/// The time in milliseconds for which a result is kept unless its worker names one.
pub const RESULT_KEEP_MS_DEFAULT: u64 = 60 * 60 * 1_000;

/// The longest time in milliseconds for which a result is kept.
pub const RESULT_KEEP_MS_MAX: u64 = 7 * 24 * RESULT_KEEP_MS_DEFAULT;

/// The longest time in milliseconds that a request for messages waits for the first one.
pub const RECEIVE_WAIT_MS_MAX: u64 = 30_000;

/// The record headers that queues act on. Stream readers see them like any other header.
pub mod headers {
    /// A delay of the delivery, counted from the record's timestamp.
    pub const DELAY: &str = "delay";
    /// The time before which the message is not delivered.
    pub const DELIVER_AT: &str = "deliver-at";
    /// The time after the record's timestamp at which the message expires.
    pub const TTL: &str = "ttl";
    /// Overrides [`TTL`] for one queue group, as `TOPIC/GROUP/MILLISECONDS`. A named queue sets it for itself.
    pub const GROUP_TTL: &str = "highwater-group-ttl";
    /// The priority, from 0 to [`PRIORITY_MAX`](super::PRIORITY_MAX), which is delivered first.
    pub const PRIORITY: &str = "priority";
    /// The priority in a named queue, from 0 to 255. It overrides [`PRIORITY`].
    pub const PRIORITY_LEVEL: &str = "highwater-priority";
    /// The tenant that the message belongs to.
    pub const TENANT: &str = "tenant";
    /// An id by which the message can be found.
    pub const MESSAGE_ID: &str = "message-id";
    /// The only queue group of a topic that delivers the message, as [`queue_address`] names it.
    pub const QUEUE: &str = "highwater-queue";
    /// The name of the schedule that has stored the message.
    pub const SCHEDULE: &str = "highwater-schedule";
    /// The time of that occurrence, in RFC 3339.
    pub const PLANNED_AT: &str = "highwater-planned-at";
    /// Marks the delivery of a message that an operator has replayed. The stored record does not have it.
    pub const REPLAYED: &str = "highwater-replayed";

    /// Returns the value of [`QUEUE`]. It includes the topic, so that it has no effect on a copy of the message in
    /// another topic.
    #[must_use]
    pub fn queue_address(topic: &str, group: &str) -> String {
        format!("{topic}/{group}")
    }
}
