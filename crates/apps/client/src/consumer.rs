//! The consumer: reads topics as a member of a consumer group, which shares partitions among its members and stores
//! committed offsets.
//!
//! ```text
//!   program ◄── records ── state ◄──► session (a task) ◄──► stream to the group's coordinator
//!           ─── polls, commits, seeks ─►              heartbeats, credit, commits, assignments, revocations
//! ```
//! Owns one task and one stream, for any number of partitions. The task keeps running while the program is busy.
//!
//! Invariants: the records of a partition come in order, each once while this member holds the partition, even if
//! connections break; without an explicit commit a record is committed only after the program has requested the next
//! one; the memory in use is bounded by the credit.

mod commit;
mod commit_queue;
mod config;
mod error;
mod partition_state;
mod poll_monitor;
mod rebalance;
mod session;
mod shared;
mod state;
mod topic_check;
mod transaction;

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::stream::{Stream, StreamExt};
use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, TopicName};
use tokio::task::JoinHandle;
use tokio_util::task::AbortOnDropHandle;

use self::poll_monitor::PollMonitor;
use self::session::ConsumerSession;
use self::shared::Shared;
use self::state::{State, StateOptions};
use self::topic_check::{check_topics, report_unknown_topics};
use crate::client::Client;
use crate::clock;
use crate::connection::Purpose;
use crate::credit::CREDIT_BYTES_MIN;
use crate::event::Subject;
use crate::leader_locator::LeaderLocator;
use crate::leaderless;
use crate::position::Position;
use crate::reader::{ReadBatch, ReadRecord};
use crate::telemetry;
use crate::topic_partition::TopicPartitionName;

pub use commit::{CommitOffset, PendingCommit};
pub use config::{Assignor, Commit, ConsumerBuilder, OffsetReset};
pub use error::ConsumeError;
pub use rebalance::{AssignedPartition, RebalanceListener};

/// Reads topics as a member of a consumer group, which shares the partitions among its members. Created by
/// [`Client::consumer`](crate::Client::consumer).
///
/// Every consumer group gets every record, and within a group each record goes to one member. The group stores
/// committed offsets, so a new member continues where the group stopped. Delivery is *at least once*: with
/// [`Commit::Every`], the default, a record counts as done when the program requests the next one, and only records
/// that are done are committed. After a crash the records since the last commit come again.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::ConsumeError> {
/// let mut consumer = client.consumer("invoices").topics(["orders"]).build().await?;
/// while let Some(record) = consumer.next_record().await {
///     let record = record?;
///     println!("{}-{} {}: {:?}", record.topic, record.partition, record.offset, record.value);
/// }
/// consumer.close().await
/// # }
/// ```
///
/// It is also a [`Stream`] of records. Code that works on several records at once, for example with `buffered`,
/// requests the next record before the last one is done, and should use [`Commit::Manual`].
///
/// [`Consumer::close`] commits the records that are done and leaves the group, so that other members take over at once.
/// A consumer that is only dropped also leaves, but commits nothing: the records since the last commit come again.
pub struct Consumer {
    client: Client,
    shared: Arc<Shared>,
    task: JoinHandle<Result<(), ConsumeError>>,
    /// Reports topics of the last [`Consumer::subscribe`] that do not exist.
    topic_check: Option<AbortOnDropHandle<()>>,
}

impl std::fmt::Debug for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Consumer").field("group", &self.shared.group).finish_non_exhaustive()
    }
}

impl Drop for Consumer {
    fn drop(&mut self) {
        self.shared.with(State::abandon);
    }
}

impl Consumer {
    async fn open(settings: ConsumerBuilder) -> Result<Self, ConsumeError> {
        let group = settings.open.group.clone();
        let invalid = |reason| Err(ConsumeError::Settings { group: group.clone(), reason });
        if group.is_empty() {
            return invalid("the group name is empty");
        }
        if [settings.session_timeout, settings.rebalance_timeout, settings.processing_timeout].contains(&Duration::ZERO)
        {
            return invalid("timeouts must not be zero");
        }
        check_subscription(&group, &settings.subscription)?;
        if settings.commit.interval() == Some(Duration::ZERO) {
            return invalid("the commit interval must not be zero");
        }
        let options = StateOptions {
            group: group.clone(),
            commits_automatically: settings.commit != Commit::Manual,
            is_static: !settings.open.instance_id.is_empty(),
            rebalance_timeout: settings.rebalance_timeout,
            prefetch_bytes: settings.prefetch_bytes.max(CREDIT_BYTES_MIN),
        };
        let (client, topics) = (settings.client.clone(), settings.subscription.topics.clone());
        let shared = Arc::new(Shared::new(group.clone(), State::new(options, settings.subscription.clone())));
        let session = ConsumerSession {
            shared: Arc::clone(&shared),
            slot: client.shared.connections.slot(Purpose::Read),
            locator: LeaderLocator::new(&client.shared.connections, Subject::whole(format!("group {group}"))),
            poll_monitor: PollMonitor::new(settings.processing_timeout, clock::now()),
            _leaderless: leaderless::report_periodically(&client.shared, topics.clone()),
            commit_error: None,
            settings,
        };
        let task = tokio::spawn(session.run());
        let consumer = Self { client, shared, task, topic_check: None };
        let joined = poll_fn(|context| consumer.shared.poll_joined(context));
        tokio::try_join!(joined, check_topics(&consumer.client, &consumer.shared.group, &topics))?;
        Ok(consumer)
    }

    /// Returns the name of the consumer group.
    #[must_use]
    pub fn group(&self) -> &str {
        &self.shared.group
    }

    /// Returns the id that the group gave to this member; `None` while it is not a member.
    #[must_use]
    pub fn member_id(&self) -> Option<String> {
        self.shared.with(|state| state.member.as_ref().map(|member| member.id.clone()))
    }

    /// Returns the generation of the group's current assignment; `None` while this consumer is not a member.
    #[must_use]
    pub fn generation(&self) -> Option<i32> {
        self.shared.with(|state| state.member.as_ref().map(|member| member.generation))
    }

    /// Returns the partitions that are assigned to this consumer.
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartitionName> {
        self.shared.with(|state| state.assignment())
    }

    /// Returns the offset of the next record of a partition; `None` if the partition is not assigned to this consumer.
    #[must_use]
    pub fn position(&self, topic: &str, partition: PartitionId) -> Option<Offset> {
        let name = TopicPartitionName::new(TopicName::new(topic).ok()?, partition);
        self.shared.with(|state| state.position(&name))
    }

    /// Returns the next record, and marks the one before it as done. Waits for new records; returns `None` only after
    /// an error that ends the stream. Dropping the future loses nothing.
    pub async fn next_record(&mut self) -> Option<Result<ReadRecord, ConsumeError>> {
        self.next().await
    }

    /// Returns the next batch, or the part of a batch that [`Consumer::next_record`] has not returned yet, and marks
    /// everything before it as done. Dropping the future loses nothing.
    pub async fn next_batch(&mut self) -> Option<Result<ReadBatch, ConsumeError>> {
        let batch = poll_fn(|context| self.shared.poll(context, State::next_batch)).await;
        if let Some(Ok(batch)) = &batch {
            telemetry::on_received(batch.into(), Some(&self.shared.group));
        }
        batch
    }

    /// Commits everything that was returned, including the last record, and waits for the answer.
    ///
    /// # Errors
    /// Fails if offsets were refused, if this consumer lost its membership, or if the group cannot be reached within
    /// the retry timeout.
    pub async fn commit(&mut self) -> Result<(), ConsumeError> {
        self.commit_async().await
    }

    /// Commits everything that was returned, including the last record, without waiting. The returned future yields the
    /// answer; drop it if you do not need it.
    pub fn commit_async(&mut self) -> PendingCommit {
        PendingCommit::new(self.shared.group.clone(), self.shared.with(State::commit_delivered))
    }

    /// Commits these offsets, and waits for the answer.
    ///
    /// # Errors
    /// The same as for [`Consumer::commit`]; offsets of partitions that are not assigned to this consumer are refused.
    ///
    /// ```no_run
    /// # async fn example(mut consumer: highwater_client::Consumer) -> Result<(), highwater_client::ConsumeError> {
    /// use highwater_client::CommitOffset;
    /// while let Some(record) = consumer.next_record().await {
    ///     let record = record?;
    ///     if record.header("last-of-order").is_some() {
    ///         consumer.commit_offsets([CommitOffset::after(&record)]).await?;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn commit_offsets(
        &mut self,
        offsets: impl IntoIterator<Item = impl Into<CommitOffset>>,
    ) -> Result<(), ConsumeError> {
        let offsets = offsets.into_iter().map(Into::into).collect();
        let answer = self.shared.with(|state| state.commit(offsets));
        PendingCommit::new(self.shared.group.clone(), answer).await
    }

    /// Returns no more records of these partitions until [`Consumer::resume`] is called. Prefetched records are dropped
    /// and fetched again later. The partitions stay assigned to this consumer.
    ///
    /// # Errors
    /// Fails if one of the partitions is not assigned to this consumer; then none is paused.
    pub fn pause(&mut self, partitions: &[TopicPartitionName]) -> Result<(), ConsumeError> {
        self.shared.with(|state| state.set_paused(partitions, true))
    }

    /// Returns records of these partitions again.
    ///
    /// # Errors
    /// Fails if one of the partitions is not assigned to this consumer; then none is resumed.
    pub fn resume(&mut self, partitions: &[TopicPartitionName]) -> Result<(), ConsumeError> {
        self.shared.with(|state| state.set_paused(partitions, false))
    }

    /// Continues reading a partition from another position, and returns the offset of that position. Prefetched records
    /// are dropped. With [`Commit::Every`] the next commit contains the new position.
    ///
    /// # Errors
    /// Fails if the partition is not assigned to this consumer, or if the position cannot be found; then reading
    /// continues where it was.
    pub async fn seek(
        &mut self,
        topic: &str,
        partition: PartitionId,
        to: impl Into<Position>,
    ) -> Result<Offset, ConsumeError> {
        let name = TopicPartitionName::new(topic_name(topic)?, partition);
        let answer = self.shared.with(|state| state.seek(&name, to.into()))?;
        let ended = |_| Err(ConsumeError::Ended { group: self.shared.group.clone() });
        answer.await.unwrap_or_else(ended)
    }

    /// Replaces the topics and patterns that this consumer reads. The assignment changes soon after. If a topic does not
    /// exist, the stream of records returns [`ConsumeError::UnknownTopic`] once, and continues.
    ///
    /// # Errors
    /// Fails if both lists are empty, or if a topic name is invalid.
    ///
    /// ```no_run
    /// # fn example(mut consumer: highwater_client::Consumer) -> Result<(), highwater_client::ConsumeError> {
    /// consumer.subscribe(["orders", "returns"], ["payments.*"])?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn subscribe(
        &mut self,
        topics: impl IntoIterator<Item = impl Into<String>>,
        patterns: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<(), ConsumeError> {
        let topics = topics.into_iter().map(Into::into).collect();
        let subscription = v1::Subscription { topics, patterns: patterns.into_iter().map(Into::into).collect() };
        check_subscription(&self.shared.group, &subscription)?;
        let topics = subscription.topics.clone();
        self.shared.with(|state| state.subscribe(subscription));
        self.topic_check = Some(report_unknown_topics(&self.client, &self.shared, topics));
        Ok(())
    }

    /// Leaves the group, so that other members take over at once. With [`Commit::Every`] it first commits everything
    /// that was returned, including the last record. Returns when the server has ended the stream.
    ///
    /// A member with an [`instance_id`](ConsumerBuilder::instance_id) does not leave: its partitions stay reserved for
    /// it until the session timeout.
    ///
    /// # Errors
    /// Fails if the last commit failed, or if the consumer could not leave within the client's request timeout.
    pub async fn close(mut self) -> Result<(), ConsumeError> {
        self.shared.with(|state| state.close(clock::now()));
        let timeout = self.client.shared.request_timeout;
        match tokio::time::timeout(timeout, &mut self.task).await {
            Ok(ended) => ended.unwrap_or_else(|_| Err(ConsumeError::Ended { group: self.shared.group.clone() })),
            Err(_) => {
                self.task.abort();
                Err(ConsumeError::NotLeft { group: self.shared.group.clone(), after: timeout })
            }
        }
    }
}

impl Stream for Consumer {
    type Item = Result<ReadRecord, ConsumeError>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.shared.poll_record(context)
    }
}

fn topic_name(name: &str) -> Result<TopicName, ConsumeError> {
    TopicName::new(name).map_err(|reason| ConsumeError::InvalidTopicName { name: name.to_owned(), reason })
}

/// Checks a subscription without sending a request.
fn check_subscription(group: &str, subscription: &v1::Subscription) -> Result<(), ConsumeError> {
    if subscription.topics.is_empty() && subscription.patterns.is_empty() {
        let reason = "nothing to read; name at least one topic or pattern";
        return Err(ConsumeError::Settings { group: group.to_owned(), reason });
    }
    subscription.topics.iter().try_for_each(|topic| topic_name(topic).map(drop))
}
