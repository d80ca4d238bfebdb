//! Queues of every protocol under their own names: their counts, their consumers, and their history.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::NodeId;

use super::{Admin, QueueListing, queue_name};
use crate::admin::{Binding, ClientConnection, NamedQueue};
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::wire::{millis, wire_structs};

/// The state of a queue over all its partitions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct QueueCounts {
    /// The messages that wait for a worker or a retry.
    pub due: u64,
    /// The messages that are not due yet.
    pub delayed: u64,
    /// The messages that workers have.
    pub leased: u64,
    /// Its dead messages, and those of other queues that wait in it.
    pub dead: u64,
    /// The connected workers; `None` if a node is too old to count them.
    pub workers: Option<u32>,
    /// `paused`, `stuck`, `dead-letters`, `retry`, `no-workers`, `limited`, `idle` or `working`.
    pub state: String,
    /// For how long the first due message has been due.
    pub oldest_age: Option<Duration>,
    /// Which consumer is stuck, for people.
    pub attention: Option<String>,
}

/// A list of queues with their counts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueOverviews {
    /// The queues.
    pub queues: Vec<QueueListing>,
    /// What the list lacks, for people.
    pub omissions: Vec<String>,
}

/// What surrounds a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueSetup {
    /// Its names and counts.
    pub queue: Option<QueueListing>,
    /// The consumers that are connected or have messages.
    pub consumers: Vec<QueueConsumer>,
    /// The bindings of an AMQP queue, or the subscriptions of an SQS queue.
    pub bindings: Vec<Binding>,
    /// The declaration of an AMQP queue.
    pub declaration: Option<NamedQueue>,
    /// Where its dead letters go, for people; `None` if they stay.
    pub dead_letter_target: Option<String>,
    /// The names of the queues that they can reach there.
    pub dead_letter_queues: Vec<String>,
    /// True if finished messages are kept, so that they can be replayed.
    pub keeps_history: bool,
    /// For how long; `None` for no limit.
    pub history: Option<Duration>,
    /// The nodes whose consumers may be missing.
    pub silent_nodes: Vec<NodeId>,
}

/// A consumer of a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueConsumer {
    /// Its name. All clients of SQS share one.
    pub name: String,
    /// The messages that it has.
    pub unacked: u64,
    /// With messages: for how long it has settled none.
    pub silent: Duration,
    /// True if that is longer than two leases, and than ten seconds.
    pub is_stuck: bool,
    /// The connections that use this name, without their rates.
    pub connections: Vec<ClientConnection>,
}

wire_structs! {
    QueueOverview => QueueCounts { due, delayed, leased, dead, workers, state, oldest_age = oldest_age_ms, attention }
    ListQueuesResponse => QueueOverviews { queues, omissions }
    QueueSetup => QueueSetup {
        queue, consumers, bindings, declaration, dead_letter_target, dead_letter_queues, keeps_history,
        history = history_ms, silent_nodes,
    }
    QueueConsumer => QueueConsumer { name, unacked, silent = silent_ms, is_stuck, connections }
}

impl Admin {
    /// Lists the queues of a topic, or of all topics, with their counts.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if the request fails.
    pub async fn count_queues(&self, topic: Option<&str>) -> Result<QueueOverviews, RequestError> {
        let topic = topic.map(topic_name).transpose()?.map_or_else(String::new, |topic| topic.to_string());
        let message = v1::ListQueuesRequest { topic, partition: None, with_counts: true };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the topic and the group that a name stands for: that of an AMQP queue, an SQS queue, a queue group, or a
    /// topic with only one queue.
    ///
    /// # Errors
    /// Fails if no queue or several have the name, or if the request fails.
    pub async fn lookup_queue(&self, name: &str, vhost: Option<&str>) -> Result<QueueListing, RequestError> {
        let message = v1::LookupQueueRequest { name: name.to_owned(), vhost: vhost.map(str::to_owned) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the consumers of a queue, its bindings, its declaration and its dead-letter target.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn describe_queue_setup(&self, topic: &str, group: &str) -> Result<QueueSetup, RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        self.call(RetryPolicy::Idempotent, v1::DescribeQueueSetupRequest { topic, group }, |answer| answer).await
    }

    /// Has the topic of a queue keep finished messages for a time, so that they can be replayed. Zero frees them.
    ///
    /// # Errors
    /// Fails if that would shorten the retention of a topic that may have other readers, or if the request fails.
    pub async fn set_queue_history(&self, topic: &str, group: &str, keep: Duration) -> Result<(), RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        self.call(RetryPolicy::Idempotent, v1::SetQueueHistoryRequest { topic, group, keep_ms: millis(keep) }, drop)
            .await
    }
}
