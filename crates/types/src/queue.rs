//! The parts of queues that servers and clients share: record headers, limits, and the defaults of a queue group.

/// The highest priority of a message.
pub const PRIORITY_MAX: u8 = 9;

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
    /// The priority, from 0 to [`PRIORITY_MAX`](super::PRIORITY_MAX), which is delivered first.
    pub const PRIORITY: &str = "priority";
    /// The tenant that the message belongs to.
    pub const TENANT: &str = "tenant";
    /// An id by which the message can be found.
    pub const MESSAGE_ID: &str = "message-id";
}

/// The settings of a new queue group. Messages have no order, expired ones are dead, and the breaker is on.
pub mod defaults {
    /// The length of a lease, in milliseconds.
    pub const LEASE_MS: u64 = 30_000;
    /// The longest lease including its extensions, in milliseconds.
    pub const LEASE_TOTAL_MS_MAX: u64 = 12 * 60 * 60 * 1_000;
    /// The number of failed attempts after which a message is dead.
    pub const ATTEMPTS_MAX: u32 = 5;
    /// The first back-off after a failed attempt, in milliseconds. It doubles with each further one.
    pub const BACKOFF_FIRST_MS: u64 = 1_000;
    /// The longest back-off, in milliseconds.
    pub const BACKOFF_CAP_MS: u64 = 60_000;
    /// The most messages in flight in a partition.
    pub const IN_FLIGHT_MAX: u32 = 100_000;
    /// The most messages in flight with one worker.
    pub const WORKER_IN_FLIGHT_MAX: u32 = 10_000;
    /// Every Nth message delivered is the oldest.
    pub const OLDEST_EVERY: u32 = 10;
    /// The number of messages among which priorities and tenants are compared.
    pub const LOOK_AHEAD: u32 = 10_000;
    /// The most messages of a partition that are tracked and not done.
    pub const ENTRIES_MAX: u32 = 1_000_000;
    /// The number of dead messages at which a partition stops delivering.
    pub const DEAD_MAX: u32 = 100_000;
    /// The share of failures at which the breaker pauses the group, in per cent.
    pub const BREAKER_FAILURES_PERCENT: u8 = 90;
    /// The minimum number of outcomes for a decision of the breaker.
    pub const BREAKER_OUTCOMES_MIN: u32 = 100;
    /// The period over which the breaker counts outcomes, in milliseconds.
    pub const BREAKER_WINDOW_MS: u64 = 30_000;
    /// The delay between a pause by the breaker and its probe, in milliseconds.
    pub const BREAKER_PROBE_AFTER_MS: u64 = 10_000;
}
