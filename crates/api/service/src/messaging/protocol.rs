//! What a link and a host tell each other, and its encoding between nodes (feature level 9).

use std::sync::Arc;

use highwater_routing::message::Message;
use highwater_routing::topology::QueueId;
use highwater_types::{NodeId, Offset, Timestamp, TopicPartition, UserName, codes, message, oneof};

use super::mailbox::Mailbox;

/// Names one attachment of a link on its node. A link gets another id with each attempt.
pub(super) type LinkId = u64;
/// Names a consumer within its channel.
pub(super) type ConsumerId = u64;

/// The consumer of messages that were fetched one by one.
pub(super) const NO_CONSUMER: ConsumerId = 0;
/// A host stops delivering to a link when so many bytes have not been passed on to the client.
pub(super) const WINDOW_BYTES: usize = 512 << 10;
/// The part of a window that does not count against the share of its user, and that an idle link need not report as taken.
pub(super) const WINDOW_BYTES_FREE: usize = 4 << 10;

/// What a host serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Address {
    Queue {
        id: QueueId,
    },
    /// A partition of a stream, or of a topic that is bound to an exchange.
    Partition {
        id: TopicPartition,
    },
    /// The replies for one channel: a queue in memory that is not in the metadata.
    Replies {
        node: NodeId,
        id: QueueId,
    },
}

oneof! { Address { Queue { id = 1 } = 1, Partition { id } = 2, Replies { node = 1, id = 2 } = 3 } }

/// From a link to a host.
#[derive(Clone, Debug)]
pub(super) enum Request {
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
}

oneof! {
    Request {
        Attach(attach) = 1, Publish(publication) = 2, Settle { verdict = 1, offsets = 2 } = 3, Flush {} = 4,
        Prefetch { count = 1 } = 5, Taken { bytes = 1 } = 6, Call(call) = 7, Detach {} = 8,
    }
}

/// The first request of a link, with what it had at an earlier host.
#[derive(Clone, Debug)]
pub(super) struct Attach {
    pub(super) address: Address,
    /// Random bits of the channel. The attachment replaces an earlier one with the same.
    pub(super) owner: u64,
    /// Names the client in the history of dead letters.
    pub(super) client: String,
    /// The most unsettled messages of each consumer; 0 means no limit.
    pub(super) prefetch: usize,
    pub(super) subscriptions: Vec<Subscription>,
    pub(super) held: Vec<(Offset, ConsumerId)>,
    /// The user against whose share the window counts.
    pub(super) user: Option<UserName>,
}

message! { Attach { address = 1, client = 2, prefetch = 3, subscriptions = 4, held = 5, owner = 6, user = 7 } }

#[derive(Clone, Debug)]
pub(super) struct Publication {
    pub(super) sequence: u64,
    pub(super) message: Arc<Message>,
    pub(super) delay_ms: u64,
    pub(super) is_dead_letter: bool,
    pub(super) stamp: Stamp,
}

message! { Publication { sequence = 1, message = 2, delay_ms = 3, is_dead_letter = 4, stamp = 5 } }

/// What lets a host recognize a publication that is stored already.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamp {
    /// Random bits of the sender, and a number that it uses once.
    pub(super) id: (u64, u64),
    /// No attempt was made before this time.
    pub(super) since: Timestamp,
    /// True if an earlier attempt may have reached a host.
    pub(super) is_repeated: bool,
}

message! { Stamp { id = 1, since = 2, is_repeated = 3 } }

impl Publication {
    /// Returns the request for an attempt. All later ones are marked as repeated.
    pub(super) fn attempt(&mut self) -> Self {
        let attempt = self.clone();
        self.stamp.is_repeated = true;
        attempt
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Subscription {
    pub(super) consumer: ConsumerId,
    pub(super) needs_ack: bool,
    pub(super) is_exclusive: bool,
    pub(super) priority: i64,
    /// The time of the subscription in milliseconds, by which every host finds the same single active consumer.
    pub(super) since: i64,
}

message! { Subscription { consumer = 1, needs_ack = 2, is_exclusive = 3, priority = 4, since = 5 } }

/// What becomes of a delivered message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Ack,
    Reject,
    Requeue,
    /// The client never got it.
    Unsent,
}

codes! { Verdict { Ack = 0, Reject = 1, Requeue = 2, Unsent = 3 } }

impl Verdict {
    /// Returns whether the message leaves the queue, which the host confirms with [`Notice::Settled`].
    pub(super) const fn is_final(self) -> bool {
        matches!(self, Self::Ack | Self::Reject)
    }
}

/// A request with an [`Answer`].
#[derive(Clone, Copy, Debug)]
pub(super) enum Call {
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
}

oneof! {
    Call {
        Subscribe(subscription) = 1, Cancel { consumer = 1 } = 2, Leave {} = 3, Get {} = 4, Status { is_use = 1 } = 5,
        Purge {} = 6,
    }
}

/// The answer to any call.
#[derive(Clone, Debug, Default)]
pub(super) struct Answer {
    /// For a purge, `ready` is the number of purged messages.
    pub(super) status: QueueStatus,
    pub(super) item: Option<Item>,
    /// True if a subscription conflicts with an exclusive one, or if a message found no memory in time.
    pub(super) is_refused: bool,
}

message! { Answer { status = 1, item = 2, is_refused = 3 } }

/// The counts of a named queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueStatus {
    /// Messages that wait for a consumer.
    pub ready: u64,
    /// Messages that consumers have.
    pub unacked: u64,
    /// Dead letters that the queue has.
    pub dead: u64,
    /// Consumers that a channel has started.
    pub consumers: u32,
    /// Messages that were stored.
    pub published: u64,
    /// Messages that are acked or that consumers have.
    pub delivered: u64,
    /// Messages that were acked.
    pub acked: u64,
    /// Messages that channels published in a second, lately.
    pub publish_rate: u64,
    /// Messages that channels got in a second, lately.
    pub deliver_rate: u64,
}

message! {
    QueueStatus {
        ready = 1, unacked = 2, dead = 3, consumers = 4, published = 5, delivered = 6, acked = 7, publish_rate = 8,
        deliver_rate = 9,
    }
}

/// From a host to a link.
#[derive(Clone, Debug)]
pub(super) enum Notice {
    Attached {},
    Stored {
        sequences: Vec<u64>,
        outcome: Stored,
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
}

oneof! {
    Notice {
        Attached {} = 1, Stored { sequences = 1, outcome = 2 } = 2, Delivered(item) = 3,
        Settled { offsets = 1, lost = 2 } = 4, Answer(answer) = 5,
        Cancelled { consumer = 1 } = 6, Detached { reason = 1 } = 7,
    }
}

/// Messages that a link had at an earlier host, and does not have any more.
#[derive(Clone, Debug, Default)]
pub(super) struct Lost {
    /// Those that other consumers have or will get.
    pub(super) open: Vec<Offset>,
    /// Those that are done or dead.
    pub(super) finished: Vec<Offset>,
}

message! { Lost { open = 1, finished = 2 } }

/// The outcome of a publication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stored {
    Yes {},
    /// The queue was deleted.
    Gone {},
    /// The queue is at the length limit of its declaration.
    Full {},
    Failed {
        reason: String,
    },
}

oneof! { Stored { Yes {} = 1, Gone {} = 2, Full {} = 3, Failed { reason = 1 } = 4 } }

/// A message on its way to a consumer.
#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) consumer: ConsumerId,
    pub(super) offset: Offset,
    pub(super) is_redelivered: bool,
    pub(super) message: Arc<Message>,
    /// Its part of the window.
    pub(super) bytes: usize,
}

message! { Item { consumer = 1, offset = 2, is_redelivered = 3, message = 4, bytes = 5 } }

/// The way back to a link.
#[derive(Clone, Debug)]
pub(super) struct Sink {
    pub(super) link: LinkId,
    pub(super) mailbox: Mailbox<(LinkId, Notice)>,
}

impl Sink {
    pub(super) fn send(&self, notice: Notice) {
        self.mailbox.push((self.link, notice));
    }

    pub(super) fn detach(&self, reason: &str) {
        self.send(Notice::Detached { reason: reason.to_owned() });
    }
}

/// An item in the mailbox of a host or a relay.
#[derive(Debug)]
pub(super) enum Inbound {
    Attach(LinkId, Box<Attach>, Sink),
    Request(LinkId, Request),
    /// The queue was deleted.
    Stop,
}

/// Turns away the links that tried to attach while a host or a relay was ending.
pub(super) fn turn_away(mailbox: &Mailbox<Inbound>, reason: &str) {
    for inbound in mailbox.take() {
        if let Inbound::Attach(_, _, sink) = inbound {
            sink.detach(reason);
        }
    }
}
