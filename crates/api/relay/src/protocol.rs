//! What a link and a host tell each other, and its encoding between nodes (feature level 9).

mod status;

use std::sync::Arc;

use bytes::Bytes;
use highwater_api_core::ApiError;
use highwater_api_core::connections::folded;
use highwater_groups::queue::AckToken;
use highwater_groups::transaction::Transaction;
use highwater_metadata::MetadataImage;
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_routing::table::Table;
use highwater_routing::topology::{Queue, QueueId};
use highwater_types::{
    ErrorCode, NodeId, Offset, PartitionId, Timestamp, TopicPartition, UserName, codes, message, oneof,
};

pub use self::status::QueueStatus;
use crate::Proto;
use crate::mailbox::Mailbox;

/// Names one attachment of a link on its node. A link gets another id with each attempt.
pub type LinkId = u64;
/// Names a consumer within its channel.
pub type ConsumerId = u64;

/// The consumer of messages that were fetched one by one.
pub const NO_CONSUMER: ConsumerId = 0;
/// A host stops delivering to a link when so many bytes have not been passed on to the client.
pub const WINDOW_BYTES: usize = 512 << 10;
/// The part of a window that does not count against the share of its user, and that an idle link need not report as taken.
pub const WINDOW_BYTES_FREE: usize = 4 << 10;

/// What a host serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Address {
    /// A partition of a queue. Any but the first needs feature level 25.
    Queue { id: QueueId, partition: PartitionId },
    /// A partition of a stream, or of a topic that is bound to an exchange.
    Partition { id: TopicPartition },
    /// The replies for one channel: a queue in memory that is not in the metadata.
    Replies { node: NodeId, id: QueueId },
}

oneof! { Address { Queue { id = 1, partition = 2 } = 1, Partition { id } = 2, Replies { node = 1, id = 2 } = 3 } }

impl Address {
    pub const fn of(queue: QueueId, partition: u32) -> Self {
        Self::Queue { id: queue, partition: PartitionId::new(partition) }
    }

    /// Returns the partition of a queue that has a turn. Consecutive turns go round all partitions.
    pub fn in_turn(image: &MetadataImage, queue: &Queue, turn: u64) -> Self {
        let partition = turn % u64::from(image.partition_count_of(queue));
        Self::of(queue.id, u32::try_from(partition).unwrap_or(0))
    }

    pub const fn queue(self) -> Option<QueueId> {
        if let Self::Queue { id, .. } = self { Some(id) } else { None }
    }
}

/// From a link to a host.
#[derive(Clone, Debug)]
pub enum Request {
    Attach(Attach),
    Publish(Publication),
    Settle {
        verdict: Verdict,
        offsets: Vec<Offset>,
    },
    /// The client waits for its settlements to be stored.
    Flush {},
    Prefetch {
        count: usize,
    },
    /// So many bytes have left the window.
    Taken {
        bytes: usize,
    },
    Call(Call),
    Detach {},
    /// A call to a queue, on a link of its own (feature level 14). One that only waits ends when the link is detached.
    Ask {
        call: Bytes,
        is_wait: bool,
    },
    /// Ends a consumer without an answer (feature level 17).
    Cancel {
        consumer: ConsumerId,
    },
    /// Extends a consumer to a further partition, without an answer (feature level 25, as is the next request).
    Extend(Subscription),
    /// Replaces the credit of a consumer.
    Credit {
        consumer: ConsumerId,
        credit: Option<usize>,
    },
    /// Asks for [`Notice::Exhausted`], until the next credit (feature level 29, as are the next two requests).
    Exhaust {
        consumer: ConsumerId,
        number: u64,
    },
    /// Precedes the verdict on a message. With a delay, a message that returns waits for so long.
    Annotate {
        offset: Offset,
        annotations: Table,
        delay_ms: Option<u64>,
    },
    /// Ends a commit, which concerns the staged publications of a queue in memory and the messages of [`Call::Entrust`].
    EndCommit {
        is_committed: bool,
    },
}

oneof! {
    Request {
        Attach(attach) = 1, Publish(publication) = 2, Settle { verdict = 1, offsets = 2 } = 3, Flush {} = 4,
        Prefetch { count = 1 } = 5, Taken { bytes = 1 } = 6, Call(call) = 7, Detach {} = 8, Ask { call = 1, is_wait = 2 } = 9,
        Cancel { consumer = 1 } = 10, Extend(subscription) = 11, Credit { consumer = 1, credit = 2 } = 12,
        Exhaust { consumer = 1, number = 2 } = 13, Annotate { offset = 1, annotations = 2, delay_ms = 3 } = 14,
        EndCommit { is_committed = 1 } = 15,
    }
}

/// The first request of a link, with what it had at an earlier host.
#[derive(Clone, Debug)]
pub struct Attach {
    pub(crate) address: Address,
    /// Random bits of the channel. The attachment replaces an earlier one with the same.
    pub owner: u64,
    /// Names the client in the history of dead letters.
    pub client: String,
    /// The most unsettled messages of each consumer; 0 means no limit.
    pub prefetch: usize,
    pub subscriptions: Vec<Subscription>,
    pub held: Vec<(Offset, ConsumerId)>,
    /// The user against whose share the window counts.
    pub user: Option<UserName>,
}

message! { Attach { address = 1, client = 2, prefetch = 3, subscriptions = 4, held = 5, owner = 6, user = 7 } }

#[derive(Clone, Debug)]
pub struct Publication {
    pub sequence: u64,
    pub message: Arc<Message>,
    pub delay_ms: u64,
    pub is_dead_letter: bool,
    pub stamp: Stamp,
    pub when_full: WhenFull,
    /// Set if it counts only with the commit of a transaction (feature level 29).
    pub staging: Option<Box<Staging>>,
}

message! {
    Publication { sequence = 1, message = 2, delay_ms = 3, is_dead_letter = 4, stamp = 5, when_full = 6, staging = 7 }
}

#[derive(Clone, Debug)]
pub struct Staging {
    /// `None` for a queue in memory, whose host waits for [`Request::EndCommit`].
    pub transaction: Option<Transaction>,
    /// The number of the transaction's earlier records in the partition.
    pub position: u32,
}

message! { Staging { transaction = 1, position = 2 } }

/// What a host does with a publication for which the disk or the memory has no room. Older nodes always refuse it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenFull {
    Refuse,
    /// It keeps it until there is room, because no nack could tell the publisher.
    Wait,
    /// It uses the floor of the disk, because the message leaves another log. Each attempt numbers these from 0.
    Overdraw,
}

codes! { WhenFull { Refuse = 0, Wait = 1, Overdraw = 2 } }

/// What lets a host recognize a publication that is stored already.
#[derive(Clone, Copy, Debug)]
pub struct Stamp {
    /// Random bits of the sender, and a number that it uses once.
    pub id: (u64, u64),
    /// No attempt was made before this time.
    pub since: Timestamp,
    /// True if an earlier attempt may have reached a host.
    pub is_repeated: bool,
}

message! { Stamp { id = 1, since = 2, is_repeated = 3 } }

impl Stamp {
    /// Returns a turn that is the same in each attempt, so that a repetition meets its original.
    pub const fn turn(&self) -> u64 {
        self.id.0.wrapping_add(self.id.1)
    }
}

impl Publication {
    /// Returns the request for an attempt. All later ones are marked as repeated.
    pub(crate) fn attempt(&mut self) -> Self {
        let attempt = self.clone();
        self.stamp.is_repeated = true;
        attempt
    }
}

#[derive(Clone, Debug, Default)]
pub struct Subscription {
    pub consumer: ConsumerId,
    pub needs_ack: bool,
    pub is_exclusive: bool,
    pub priority: i64,
    /// The time of the subscription in milliseconds, by which every host finds the same single active consumer.
    pub since: i64,
    /// How many more messages the host may deliver, if the channel shares the prefetch among several partitions.
    pub credit: Option<usize>,
    /// The selector of JMS that its messages match. It needs feature level 29, as do the next fields.
    pub selector: Option<String>,
    /// True if it gets copies of the messages, which stay in the queue.
    pub is_browser: bool,
    /// The offset at which a browser goes on under a new leader.
    pub browses_from: Offset,
    /// True if it keeps the message groups that it has got a message of.
    pub keeps_groups: bool,
    /// The number of a [`Request::Exhaust`] that has no answer yet.
    pub exhausts: Option<u64>,
}

message! {
    Subscription {
        consumer = 1, needs_ack = 2, is_exclusive = 3, priority = 4, since = 5, credit = 6, selector = 7, is_browser = 8,
        keeps_groups = 9, exhausts = 10, browses_from = 11,
    }
}

/// What becomes of a delivered message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Ack,
    Reject,
    /// It goes back after a failed delivery.
    Requeue,
    /// The client never got it.
    Unsent,
    /// It goes back without a failure (feature level 17).
    Return,
    /// The client has got it, and has not worked on it (feature level 29).
    Release,
}

codes! { Verdict { Ack = 0, Reject = 1, Requeue = 2, Unsent = 3, Return = 4, Release = 5 } }

impl Verdict {
    /// Returns whether the message leaves the queue, which the host confirms with [`Notice::Settled`].
    pub const fn is_final(self) -> bool {
        matches!(self, Self::Ack | Self::Reject)
    }
}

/// A request with an [`Answer`].
#[derive(Clone, Debug)]
pub enum Call {
    Subscribe(Subscription),
    Cancel {
        consumer: ConsumerId,
    },
    /// Cancels all consumers of the link, and requeues its messages.
    Leave {},
    Get {},
    /// `is_use` postpones the expiry of the queue.
    Status {
        is_use: bool,
    },
    Purge {},
    /// Is refused if the deletion of the queue would take messages that its status does not show (feature level 21).
    CheckOthers {},
    /// Waits briefly until the rejected messages have reached their dead-letter queues (feature level 17).
    Drain {},
    /// Keeps further publications back while the caller deletes the queue, and then counts. The link ends that with
    /// [`Call::Unseal`], or by leaving (feature level 25).
    Seal {},
    Unseal {},
    /// Takes messages from the link, and returns their tokens for a transaction. Is refused unless the link has them all
    /// (feature level 29).
    Entrust {
        offsets: Vec<Offset>,
    },
}

oneof! {
    Call {
        Subscribe(subscription) = 1, Cancel { consumer = 1 } = 2, Leave {} = 3, Get {} = 4, Status { is_use = 1 } = 5,
        Purge {} = 6, Drain {} = 7, CheckOthers {} = 8, Seal {} = 9, Unseal {} = 10, Entrust { offsets = 1 } = 11,
    }
}

/// The answer to any call.
#[derive(Clone, Debug, Default)]
pub struct Answer {
    /// For a purge, `ready` is the number of purged messages.
    pub status: QueueStatus,
    pub item: Option<Item>,
    /// True if a subscription conflicts with an exclusive one, or if a message found no memory in time.
    pub is_refused: bool,
    pub tokens: Vec<AckToken>,
}

message! { Answer { status = 1, item = 2, is_refused = 3, tokens = 4 } }

/// From a host to a link.
#[derive(Clone, Debug)]
pub enum Notice {
    Attached {},
    Stored {
        sequences: Vec<u64>,
        outcome: Stored,
    },
    /// Publications wait for room. Only a link that has asked for that is told, so older nodes never are.
    HeldBack {
        reason: String,
    },
    Delivered(Item),
    Settled {
        offsets: Vec<Offset>,
        /// What the link has claimed in vain at its attachment.
        lost: Option<Lost>,
    },
    Answer(Answer),
    /// A subscription could not be restored.
    Cancelled {
        consumer: ConsumerId,
    },
    /// The host is not there, or not any more. Nothing follows.
    Detached {
        reason: String,
    },
    /// The answer to [`Request::Ask`]. Nothing follows.
    Replied {
        reply: Bytes,
        error: Option<Proto<v1::Error>>,
    },
    /// The queue has more than one partition (feature level 25). Only links with consumers are told.
    Partitions {
        count: u32,
    },
    /// The consumer has used up its credit, or has got every message that is available for it.
    Exhausted {
        consumer: ConsumerId,
        number: u64,
    },
}

oneof! {
    Notice {
        Attached {} = 1, Stored { sequences = 1, outcome = 2 } = 2, Delivered(item) = 3,
        Settled { offsets = 1, lost = 2 } = 4, Answer(answer) = 5,
        Cancelled { consumer = 1 } = 6, Detached { reason = 1 } = 7, Replied { reply = 1, error = 2 } = 8,
        HeldBack { reason = 1 } = 9, Partitions { count = 1 } = 10, Exhausted { consumer = 1, number = 2 } = 11,
    }
}

impl Notice {
    pub(crate) fn reply(result: Result<Bytes, ApiError>) -> Self {
        Self::Replied {
            error: result.as_ref().err().map(|error| Proto(error.to_message())),
            reply: result.unwrap_or_default(),
        }
    }
}

/// Messages that a link had at an earlier host, and does not have any more.
#[derive(Clone, Debug, Default)]
pub struct Lost {
    /// Those that other consumers have or will get.
    pub open: Vec<Offset>,
    /// Those that are done or dead.
    pub finished: Vec<Offset>,
}

message! { Lost { open = 1, finished = 2 } }

/// The outcome of a publication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Stored {
    Yes {},
    /// The queue was deleted. For a dead letter also: it is in memory, full, and not consumed.
    Gone {},
    /// The queue is at the length limit of its declaration, or is in memory, full, and not consumed.
    Full {},
    Failed {
        reason: String,
        /// True if the cause lies in this message, so that others may succeed.
        is_of_message: bool,
    },
    /// The transaction of a staged publication has to be aborted, and may succeed when it is repeated.
    Interrupted {
        reason: String,
        lacks_room: bool,
    },
}

impl Stored {
    /// Returns why the message is not stored.
    pub fn refusal(&self) -> Option<&str> {
        match self {
            Self::Yes {} => None,
            Self::Gone {} => Some("the queue was deleted, or is in memory and full"),
            Self::Full {} => Some("the queue is full"),
            Self::Failed { reason, .. } | Self::Interrupted { reason, .. } => Some(reason),
        }
    }

    pub fn failed(reason: impl Into<String>) -> Self {
        Self::Failed { reason: reason.into(), is_of_message: false }
    }
}

oneof! {
    Stored {
        Yes {} = 1, Gone {} = 2, Full {} = 3, Failed { reason = 1, is_of_message = 2 } = 4,
        Interrupted { reason = 1, lacks_room = 2 } = 5,
    }
}

/// A message on its way to a consumer.
#[derive(Clone, Debug)]
pub struct Item {
    pub consumer: ConsumerId,
    pub offset: Offset,
    pub is_redelivered: bool,
    pub message: Arc<Message>,
    /// Its part of the window.
    pub bytes: usize,
    /// The consumer timeout of its queue.
    pub timeout_ms: Option<u64>,
    /// The number of its deliveries that have failed, or may have.
    pub failures: u32,
    /// True if it is for a browser, so that the link does not have the message.
    pub is_copy: bool,
}

message! {
    Item {
        consumer = 1, offset = 2, is_redelivered = 3, message = 4, bytes = 5, timeout_ms = 6, failures = 7, is_copy = 8,
    }
}

/// The way back to a link.
#[derive(Clone, Debug)]
pub struct Sink {
    pub(crate) link: LinkId,
    pub(crate) mailbox: Mailbox<(LinkId, Notice)>,
}

impl Sink {
    pub fn send(&self, notice: Notice) {
        self.mailbox.push((self.link, notice));
    }

    pub fn detach(&self, reason: &str) {
        self.send(Notice::Detached { reason: reason.to_owned() });
    }
}

/// An item in the mailbox of a host or a relay.
#[derive(Debug)]
pub enum Inbound {
    Attach(LinkId, Box<Attach>, Sink),
    Request(LinkId, Request),
    /// The only request of a link, for a relay.
    Ask(Request, Sink),
    /// The queue was deleted.
    Stop,
    /// A policy has changed the options of the queue, or its topic has grown.
    Wake,
}

/// Turns away the links that tried to attach while a host or a relay was ending.
pub fn turn_away(mailbox: &Mailbox<Inbound>, reason: &str) {
    for inbound in mailbox.take() {
        match inbound {
            Inbound::Attach(_, _, sink) => sink.detach(reason),
            Inbound::Ask(_, sink) => sink.send(Notice::reply(Err(ApiError::new(ErrorCode::LeaderUnavailable, reason)))),
            Inbound::Request(..) | Inbound::Stop | Inbound::Wake => {}
        }
    }
}

/// Returns the first half of the stamps of the messages that leave one partition of the queue or topic with this id.
pub fn sender_of(id: [u8; 16], partition: PartitionId) -> u64 {
    // The lower bits are mixed with a time in milliseconds.
    folded(id) ^ (u64::from(partition.get()) << 48)
}
