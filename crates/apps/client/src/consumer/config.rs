//! The settings of a consumer.

use std::fmt;
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::limits;

use super::Consumer;
use super::error::ConsumeError;
use super::rebalance::{NoListener, RebalanceListener};
use crate::client::Client;
use crate::clock::finite;
use crate::wire::{WireEnum, millis_u32, wire_enums};

/// The strategy by which a consumer group assigns partitions to its members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Assignor {
    /// Balanced, and each member keeps as many of its partitions as possible; only partitions that move are
    /// interrupted. The default.
    CooperativeSticky,
    /// Balanced, and each member keeps as many of its partitions as possible; all members stop during a rebalance.
    Sticky,
    /// Topic by topic, with neighbouring partitions together.
    Range,
    /// One partition to each member in turn.
    RoundRobin,
}

impl Assignor {
    fn name(self) -> &'static str {
        match self {
            Self::CooperativeSticky => "cooperative-sticky",
            Self::Sticky => "sticky",
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
        }
    }
}

/// The position from which a partition is read if its group has no committed offset there, or if the record at that
/// offset no longer exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum OffsetReset {
    /// The first record that is still stored. The default, with which a group misses no record that still exists.
    #[default]
    Earliest,
    /// The end, so that only new records are read. Topics and partitions that are created later are read from their
    /// first record.
    Latest,
    /// No position: the consumer returns [`ConsumeError::Partition`], and the program must seek.
    Error,
}

wire_enums! {
    OffsetReset { Earliest, Latest, Error }
}

/// Determines whether the consumer or the program commits offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Commit {
    /// The consumer commits at this interval, when partitions are revoked, and when it is closed.
    Every(Duration),
    /// Only the program commits, with [`Consumer::commit`] and its variants.
    Manual,
}

impl Commit {
    /// Returns the interval at which the consumer commits; `None` if the program commits.
    pub(super) fn interval(self) -> Option<Duration> {
        match self {
            Self::Every(interval) => Some(finite(interval)),
            Self::Manual => None,
        }
    }
}

/// The settings of a [`Consumer`]; created by [`Client::consumer`]. Only topics or patterns are required.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::ConsumeError> {
/// use std::time::Duration;
/// use highwater_client::{Commit, OffsetReset};
/// let consumer = client
///     .consumer("invoices")
///     .topics(["orders"])
///     .patterns(["payments.*"])
///     .on_no_offset(OffsetReset::Latest)
///     .commit(Commit::Every(Duration::from_secs(1)))
///     .build()
///     .await?;
/// # Ok(())
/// # }
/// ```
#[must_use = "a builder does nothing until `build` is called"]
pub struct ConsumerBuilder {
    pub(super) client: Client,
    /// The first message of a stream, without its timeouts and the parts that change between streams.
    pub(super) open: v1::SessionOpen,
    pub(super) subscription: v1::Subscription,
    pub(super) session_timeout: Duration,
    pub(super) rebalance_timeout: Duration,
    pub(super) processing_timeout: Duration,
    pub(super) commit: Commit,
    pub(super) prefetch_bytes: usize,
    pub(super) verify_checksums: bool,
    pub(super) retry_timeout: Option<Duration>,
    pub(super) listener: Box<dyn RebalanceListener>,
}

impl fmt::Debug for ConsumerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConsumerBuilder")
            .field("group", &self.open.group)
            .field("subscription", &self.subscription)
            .finish_non_exhaustive()
    }
}

impl ConsumerBuilder {
    pub(crate) fn new(client: Client, group: String) -> Self {
        let open = v1::SessionOpen {
            group,
            assignors: vec![Assignor::CooperativeSticky.name().to_owned()],
            reset: OffsetReset::default().to_number(),
            form: v1::Form::Batches.into(),
            bytes_max: 1024 * 1024,
            ..v1::SessionOpen::default()
        };
        Self {
            client,
            open,
            subscription: v1::Subscription::default(),
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Duration::from_secs(60),
            processing_timeout: Duration::from_secs(300),
            commit: Commit::Every(Duration::from_secs(5)),
            prefetch_bytes: 16 * 1024 * 1024,
            verify_checksums: true,
            retry_timeout: Some(Duration::from_secs(120)),
            listener: Box::new(NoListener),
        }
    }

    /// Adds topics by name. They must exist. To wait for a topic, pass its name to
    /// [`patterns`](Self::patterns).
    pub fn topics(mut self, topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.subscription.topics.extend(topics.into_iter().map(Into::into));
        self
    }

    /// Adds topics by pattern: `*` stands for any number of characters, including none, and `?` for exactly one.
    /// Matching topics that are created later are read from their first record.
    pub fn patterns(mut self, patterns: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.subscription.patterns.extend(patterns.into_iter().map(Into::into));
        self
    }

    /// Sets a name that this member keeps over restarts. If it is back within the session timeout, it gets its old
    /// partitions and no rebalance occurs; for that reason it does not leave the group when it is closed. No two
    /// members may share a name. Default: none.
    pub fn instance_id(mut self, id: impl Into<String>) -> Self {
        self.open.instance_id = id.into();
        self
    }

    /// Sets a name for this member that is shown when the group is described. Default: empty.
    pub fn client_id(mut self, id: impl Into<String>) -> Self {
        self.open.client_id = id.into();
        self
    }

    /// Sets how long this member may be silent before the group considers it dead and reassigns its partitions.
    /// Heartbeats are sent three times as often. Default: 45 seconds.
    pub fn session_timeout(self, timeout: Duration) -> Self {
        Self { session_timeout: finite(timeout), ..self }
    }

    /// Sets how long this member may take to give up partitions that move to another member. Half of that time is
    /// reserved for the record that the program is processing. Default: 60 seconds.
    pub fn rebalance_timeout(self, timeout: Duration) -> Self {
        Self { rebalance_timeout: finite(timeout), ..self }
    }

    /// Sets how long the program may process one record or batch while others are waiting, before it counts as hanging.
    /// Then heartbeats stop, so that the session times out and other members get the partitions. Default: 5 minutes.
    pub fn processing_timeout(self, timeout: Duration) -> Self {
        Self { processing_timeout: finite(timeout), ..self }
    }

    /// Sets the supported assignors, the preferred one first. All members of a group must have one in common. Default:
    /// [`Assignor::CooperativeSticky`].
    pub fn assignors(mut self, assignors: impl IntoIterator<Item = Assignor>) -> Self {
        self.open.assignors = assignors.into_iter().map(|assignor| assignor.name().to_owned()).collect();
        self
    }

    /// Sets where to start if the group has no committed offset, or if the record at that offset no longer exists.
    /// Default: [`OffsetReset::Earliest`].
    pub fn on_no_offset(mut self, reset: OffsetReset) -> Self {
        self.open.reset = reset.to_number();
        self
    }

    /// Sets whether the consumer or the program commits. Default: the consumer, every 5 seconds.
    pub fn commit(self, commit: Commit) -> Self {
        Self { commit, ..self }
    }

    /// Sets how many bytes the server may send ahead, over all partitions together; one batch may exceed this. Default:
    /// 16 MiB, at least 64 KiB.
    pub fn prefetch_bytes(self, bytes: usize) -> Self {
        Self { prefetch_bytes: bytes, ..self }
    }

    /// Sets the size limit of the batches in one message; a larger batch is sent alone. Default: 1 MiB, at most
    /// [`limits::READ_BYTES_MAX`].
    pub fn response_bytes_max(mut self, bytes: usize) -> Self {
        self.open.bytes_max = u32::try_from(bytes.clamp(1, limits::READ_BYTES_MAX)).unwrap_or(u32::MAX);
        self
    }

    /// Sets whether the consumer may read from followers. New records may then take slightly longer to arrive. Default:
    /// false.
    pub fn from_follower(mut self, may_follow: bool) -> Self {
        self.open.may_follow = may_follow;
        self
    }

    /// Sets whether the CRC-32C of each batch is checked. Default: true.
    pub fn verify_checksums(self, verify: bool) -> Self {
        Self { verify_checksums: verify, ..self }
    }

    /// Sets how long the group may be unreachable before the consumer returns an error; `None` disables the error. The
    /// consumer retries in any case, also after the error. Default: 120 seconds.
    pub fn retry_timeout(self, timeout: Option<Duration>) -> Self {
        Self { retry_timeout: timeout.map(finite), ..self }
    }

    /// Sets a listener for assigned and revoked partitions. Default: none.
    pub fn on_rebalance(self, listener: impl RebalanceListener) -> Self {
        Self { listener: Box::new(listener), ..self }
    }

    /// Joins the group. Returns when this consumer is a member; its partitions may be assigned a little later.
    ///
    /// # Errors
    /// Fails if neither a topic nor a pattern is given, if a topic does not exist, if the group refuses this member, or
    /// if the group cannot be reached within the retry timeout.
    pub async fn build(self) -> Result<Consumer, ConsumeError> {
        Consumer::open(self).await
    }

    /// The same as [`build`](Self::build).
    ///
    /// # Errors
    /// The same as for [`build`](Self::build).
    #[deprecated = "use `build`, which is the same"]
    #[doc(hidden)]
    pub async fn open(self) -> Result<Consumer, ConsumeError> {
        self.build().await
    }

    /// Returns the first message of a stream, without the parts that change between streams.
    pub(super) fn session_open(&self) -> v1::SessionOpen {
        v1::SessionOpen {
            session_timeout_ms: millis_u32(self.session_timeout).max(1),
            rebalance_timeout_ms: millis_u32(self.rebalance_timeout).max(1),
            ..self.open.clone()
        }
    }
}
