//! The settings of a queue group: the one table of their names, kinds, descriptions, defaults and ranges.
//!
//! The engine's defaults and checks, the conversions from and to `highwater.v1`, the client's `QueueSettings` and the
//! options and output of the command line are derived from it. A new duration or count needs a row here, its field in
//! `v1.QueueSettings`, and its stored field in the engine's `QueueConfig`.
//!
//! Invariant: the engine checks the ranges when it reads stored settings, so a wider range needs a new stored format.

const SECOND_MS: u64 = 1_000;
const HOUR_MS: u64 = 60 * 60 * SECOND_MS;
const DAY_MS: u64 = 24 * HOUR_MS;

/// The longest lease including its extensions, in milliseconds.
pub const LEASE_MS_MAX: u64 = 12 * HOUR_MS;
/// The longest back-off, in milliseconds.
pub const BACKOFF_MS_MAX: u64 = 7 * DAY_MS;
/// The longest time for which messages replace each other, in milliseconds.
pub const REPLACE_MS_MAX: u64 = 365 * DAY_MS;
/// The most entries of one window: scanned messages that are not done, and ranges of done messages between them.
pub const ENTRIES_MAX: u64 = 4_000_000;

/// Calls the macro `$derive` with the table, in the order in which the settings are shown. A row has:
///
/// - the name in the engine, in `highwater.v1` and in JSON output;
/// - the name and the type in the Rust client; a `Duration` is a number of milliseconds everywhere else;
/// - the option of the command line;
/// - the description;
/// - for a duration or a count, its [`Number`](crate::queue::settings::Number).
///
/// The table is a macro because the structs that it describes belong to crates that depend on this one.
#[doc(hidden)]
#[macro_export]
macro_rules! queue_settings {
    ($derive:ident) => {
        $derive! {
            lease_ms, lease: Duration, "lease",
                "How long a worker may keep a message without extending the lease",
                Number::new("the lease in milliseconds", 30_000, 1..=$crate::queue::settings::LEASE_MS_MAX);
            lease_total_ms_max, lease_total_max: Duration, "max-lease",
                "Maximum total duration of a lease, including extensions",
                $crate::queue::settings::LEASE_TOTAL_MS;
            attempts_max, attempts_max: u32, "max-attempts",
                "Number of failed attempts after which a message is dead",
                $crate::queue::settings::ATTEMPTS_MAX;
            backoff, backoff: QueueBackoff, "backoff",
                "Back-off before a message is retried after a failure";
            order, order: QueueOrder, "order",
                "Ordering guarantee: which messages may be leased at the same time";
            in_flight_max, in_flight_max: u32, "in-flight",
                "Maximum number of leased messages, per partition",
                Number::new("the in-flight limit", 100_000, 1..=$crate::queue::settings::ENTRIES_MAX);
            worker_in_flight_max, worker_in_flight_max: u32, "worker-in-flight",
                "Maximum number of messages leased to one worker, per partition",
                Number::new("the in-flight limit of a worker", 10_000, 1..=$crate::queue::settings::ENTRIES_MAX);
            oldest_every, oldest_every: u32, "oldest-every",
                "Every Nth message delivered is the oldest, whatever its priority; 0 disables this",
                Number::new("the interval of oldest messages", 10, 0..=0xFFFF_FFFF);
            look_ahead, look_ahead: u32, "look-ahead",
                "Number of deliverable messages that are read ahead",
                Number::new("the look-ahead", 10_000, 1..=$crate::queue::settings::ENTRIES_MAX);
            entries_max, entries_max: u32, "window",
                "Maximum number of messages per partition that are tracked and not done",
                Number::new("the limit of window entries", 1_000_000, 1..=$crate::queue::settings::ENTRIES_MAX);
            dead_max, dead_max: u32, "max-dead",
                "Stop delivery from a partition with this many dead messages",
                Number::new("the limit of dead messages", 100_000, 1..=1_000_000);
            on_expiry, on_expiry: OnExpiry, "on-expiry",
                "What happens to a message whose time to live has expired";
            breaker, breaker: QueueBreaker, "breaker",
                "When the group pauses automatically";
            rate, rate: QueueRate, "rate",
                "Maximum rate of deliveries, divided among the partitions";
            concurrency, concurrency: u32, "concurrency",
                "Maximum number of leased messages, divided among the partitions; 0 is no limit",
                Number::new("the concurrency", 0, 0..=$crate::queue::settings::ENTRIES_MAX);
            tenant_header, tenant_header: TenantHeader, "tenant-header",
                "The header or attribute that holds the tenant of a message";
            tenant_rate, tenant_rate: QueueRate, "tenant-rate",
                "Maximum rate of deliveries for each tenant, per partition";
            tenant_concurrency, tenant_concurrency: u32, "tenant-concurrency",
                "Maximum number of leased messages of each tenant, per partition; 0 is no limit",
                Number::new("the concurrency of a tenant", 0, 0..=$crate::queue::settings::ENTRIES_MAX);
            replace_within_ms, replace_within: Duration, "replace-within",
                "How long newer messages keep replacing a waiting one with their key; 0s disables this",
                Number::new("the time for replacing in milliseconds", 0, 0..=$crate::queue::settings::REPLACE_MS_MAX);
        }
    };
}

/// The longest lease of a group. Its minimum is the group's lease.
pub const LEASE_TOTAL_MS: Number = Number::new("the maximum lease in milliseconds", LEASE_MS_MAX, 1..=LEASE_MS_MAX);
/// The number of failed attempts after which a message is dead.
pub const ATTEMPTS_MAX: Number = Number::new("the attempt limit", 5, 1..=1_000);

/// The first back-off. By default it doubles with each further failed attempt.
pub const BACKOFF_FIRST_MS: Number = Number::new("the initial back-off in milliseconds", SECOND_MS, 0..=BACKOFF_MS_MAX);
/// The longest back-off of a group. Its minimum is the first back-off.
pub const BACKOFF_CAP_MS: Number = Number::new("the maximum back-off in milliseconds", 60_000, 0..=BACKOFF_MS_MAX);

/// The percentage of failures at which the breaker pauses the group. The breaker is on by default.
pub const BREAKER_FAILURES_PERCENT: Number = Number::new("the breaker's failure percentage", 90, 1..=100);
/// The minimum number of outcomes for a decision of the breaker.
pub const BREAKER_OUTCOMES_MIN: Number = Number::new("the breaker's minimum number of outcomes", 100, 1..=1_000_000);
/// The period over which the breaker counts outcomes.
pub const BREAKER_WINDOW_MS: Number = Number::new("the breaker's window in milliseconds", 30_000, SECOND_MS..=DAY_MS);
/// The delay between a pause by the breaker and its probe.
pub const BREAKER_PROBE_AFTER_MS: Number =
    Number::new("the breaker's delay before a probe in milliseconds", 10_000, 0..=DAY_MS);

/// The default and the range of a numeric setting, or of a numeric part of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Number {
    /// What an error calls it.
    pub subject: &'static str,
    /// The value in a new queue group.
    pub default: u64,
    /// The minimum.
    pub min: u64,
    /// The maximum.
    pub max: u64,
}

impl Number {
    /// Creates a number with its default and its range.
    #[must_use]
    pub const fn new(subject: &'static str, default: u64, range: std::ops::RangeInclusive<u64>) -> Self {
        Self { subject, default, min: *range.start(), max: *range.end() }
    }

    /// Returns the default in the integer type of the setting's field, which holds every value of the range.
    #[must_use]
    pub fn default_as<T: TryFrom<u64> + Default>(self) -> T {
        T::try_from(self.default).unwrap_or_default()
    }
}
