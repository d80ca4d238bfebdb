//! The definitions of SQS queues. The service checks their attributes, and the controller orders their changes.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
pub use highwater_routing::topology::SQS_GROUP;
use highwater_routing::topology::{Binding, QUEUE_GROUP};
use highwater_types::{Timestamp, TopicId, TopicName, codes, message, oneof};

use crate::Webhook;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqsQueue {
    /// The topic with its messages.
    pub topic: TopicId,
    /// The name of the queue. Its topic has the same one, unless the queue is attached to that.
    pub name: TopicName,
    /// `true` if the topic existed before the queue, and so outlives it.
    pub is_adopted: bool,
    /// The number of changes since its creation.
    pub version: u64,
    /// The time of its creation.
    pub created_at: Timestamp,
    /// The time at which its attributes last changed.
    pub modified_at: Timestamp,
    /// `FifoQueue`.
    pub is_fifo: bool,
    /// `VisibilityTimeout`.
    pub visibility_s: u32,
    /// `DelaySeconds`.
    pub delay_s: u32,
    /// `ReceiveMessageWaitTimeSeconds`.
    pub wait_s: u32,
    /// `MessageRetentionPeriod`.
    pub retention_s: u32,
    /// `MaximumMessageSize`.
    pub message_bytes_max: u32,
    /// `ContentBasedDeduplication`.
    pub deduplicates_content: bool,
    /// `true` if `DeduplicationScope` is `messageGroup`.
    pub deduplicates_by_group: bool,
    /// `RedrivePolicy`.
    pub redrive: Option<Redrive>,
    /// The attributes that have no effect on messages, such as `Policy`.
    pub other_attributes: BTreeMap<String, String>,
    pub tags: BTreeMap<String, String>,
    /// The last tasks that have moved its messages, the newest first. All but the first have ended.
    pub move_tasks: Vec<MoveTask>,
    /// `true` if it holds what an SNS topic has yet to send to one HTTP endpoint. The webhook with its name is its only
    /// receiver, and it ends with that subscription. Needs feature level 17, as does the next field.
    pub is_for_endpoint: bool,
    /// How often a FIFO queue was purged. Each purge begins a new set of deduplication ids.
    pub purges: u64,
    /// In a standby: the topic that the queue had in its first cluster.
    pub first_topic: Option<TopicId>,
    /// Set if these are only the attributes with which SQS's clients use the named queue that has this name and this
    /// queue group. That queue decides about retention, order and dead letters. Needs feature level 25, as does the next
    /// field.
    pub named_group: Option<String>,
    /// The number of partitions with which its own topic was created, if the client has chosen that.
    pub initial_partitions: Option<u32>,
}

message! {
    SqsQueue {
        topic = 1, name = 2, is_adopted = 3, version = 4, created_at = 5, modified_at = 6, is_fifo = 7,
        visibility_s = 8, delay_s = 9, wait_s = 10, retention_s = 11, message_bytes_max = 12, deduplicates_content = 13,
        deduplicates_by_group = 14, redrive = 15, other_attributes = 16, tags = 17, move_tasks = 18,
        is_for_endpoint = 19, purges = 20, first_topic = 21, named_group = 22, initial_partitions = 23,
    }
}

impl SqsQueue {
    /// Returns the topic from which the ids of its messages follow, so that a failover changes none.
    pub fn topic_of_ids(&self) -> TopicId {
        self.first_topic.unwrap_or(self.topic)
    }

    /// Returns a standard queue with Amazon's defaults. The controller gives it its topic.
    pub fn new(name: TopicName, now: Timestamp) -> Self {
        Self {
            topic: TopicId::from_bytes([0; 16]),
            name,
            is_adopted: false,
            version: 0,
            created_at: now,
            modified_at: now,
            is_fifo: false,
            visibility_s: 30,
            delay_s: 0,
            wait_s: 0,
            retention_s: 4 * 86_400,
            message_bytes_max: 1 << 20,
            deduplicates_content: false,
            deduplicates_by_group: false,
            redrive: None,
            other_attributes: BTreeMap::new(),
            tags: BTreeMap::new(),
            move_tasks: Vec::new(),
            is_for_endpoint: false,
            purges: 0,
            first_topic: None,
            named_group: None,
            initial_partitions: None,
        }
    }

    /// Returns the queue group that holds its state.
    pub fn group(&self) -> &str {
        self.named_group.as_deref().unwrap_or(SQS_GROUP)
    }

    /// Returns whether it is one of any number of queues on its topic.
    pub fn is_attached(&self) -> bool {
        self.named_group.as_deref().is_some_and(|group| group != QUEUE_GROUP)
    }

    /// Returns what only works if one node sees all its messages.
    pub fn setting_for_one_partition(&self) -> Option<&'static str> {
        if self.is_fifo && !self.deduplicates_by_group {
            Some("the DeduplicationScope 'queue'")
        } else if self.active_move_task().is_some() {
            Some("a task that moves its messages")
        } else if self.is_for_endpoint {
            Some("the subscription of an HTTP endpoint")
        } else {
            None
        }
    }

    /// Returns the move task that has not ended.
    pub fn active_move_task(&self) -> Option<&MoveTask> {
        self.move_tasks.first().filter(|task| matches!(task.status, MoveStatus::Running | MoveStatus::Cancelling))
    }

    pub fn move_task_mut(&mut self, id: &str) -> Option<&mut MoveTask> {
        self.move_tasks.iter_mut().find(|task| task.id == id)
    }
}

/// Where a message goes after it was received too often.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redrive {
    /// The name of the dead-letter queue, which may have been deleted since.
    pub target: String,
    /// `maxReceiveCount`.
    pub receives_max: u32,
}

message! { Redrive { target = 1, receives_max = 2 } }

/// A task that moves the messages of a dead-letter queue to other queues.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveTask {
    pub id: String,
    /// The queue that gets all messages; `None` if each returns to the queue that it came from.
    pub destination: Option<String>,
    /// The queues to which it may move messages, by the permissions of the user who started it.
    pub targets: Vec<String>,
    /// The most messages a second.
    pub rate: Option<u32>,
    /// The time of its start.
    pub started_at: Timestamp,
    /// The number of messages that were visible at its start.
    pub to_move: u64,
    /// The number of messages that it is known to have moved.
    pub moved: u64,
    pub status: MoveStatus,
    /// The reason why it has failed.
    pub failure: Option<String>,
}

message! {
    MoveTask {
        id = 1, destination = 2, targets = 3, rate = 4, started_at = 5, to_move = 6, moved = 7, status = 8, failure = 9,
    }
}

/// The status of a move task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveStatus {
    /// It moves messages.
    Running,
    /// It is to stop, and may still be in its last step.
    Cancelling,
    /// It was stopped.
    Cancelled,
    /// It has nothing left to move.
    Completed,
    /// It has met a message that it cannot move.
    Failed,
}

codes! { MoveStatus { Running = 0, Cancelling = 1, Cancelled = 2, Completed = 3, Failed = 4 } }

/// The progress of a move task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MoveProgress {
    /// The queue whose messages it moves.
    pub queue: TopicName,
    /// Its id.
    pub task: String,
    /// The number of messages that it has moved since its start.
    pub moved: u64,
}

message! { MoveProgress { queue = 1, task = 2, moved = 3 } }

/// The key with which all nodes sign the envelopes of SNS.
#[derive(Clone, PartialEq, Eq)]
pub struct SigningKey {
    /// An RSA key in PKCS #8.
    pub secret: Bytes,
    /// Its certificate in PEM.
    pub certificate: String,
}

message! { SigningKey { secret = 1, certificate = 2 } }

impl std::fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SigningKey").finish_non_exhaustive()
    }
}

/// A command about an SQS queue. One that rests on an earlier state of the queue or of its topic changes nothing, and is
/// answered with [`Reply::Outdated`](crate::Reply::Outdated).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SqsCommand {
    /// Creates a queue, and also its topic unless that is adopted.
    Create(Arc<SqsQueue>),
    /// Replaces a queue with its next version.
    Replace(Arc<SqsQueue>),
    /// Deletes the queue of a topic, and also the topic unless that is adopted.
    Delete(TopicId),
    /// Records the progress of a move task.
    Advance(MoveProgress),
    /// Subscribes the URL of a webhook to an SNS topic, unless it is subscribed. This creates the topic of the webhook,
    /// to which the binding leads, and its queue. Needs feature level 17, as does the next command.
    Subscribe { binding: Binding, webhook: Arc<Webhook> },
    /// Gives the cluster its key, unless it has one.
    EnsureSigningKey(Arc<SigningKey>),
}

oneof! {
    SqsCommand {
        Create(queue) = 1, Replace(queue) = 2, Delete(topic) = 3, Advance(progress) = 4,
        Subscribe { binding = 1, webhook = 2 } = 5, EnsureSigningKey(key) = 6,
    }
}
