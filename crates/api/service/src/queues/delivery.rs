//! The delivery of one partition's messages to a worker: a task that gets messages from the queue on this node or from
//! the node that leads the partition, and settles them there.
//!
//! ```text
//!   session ──grant──► delivery ──acquire──► queue on this node, or a stream to the leader
//!           ◄─messages─         ◄─────────
//!           ──settle──►         ──settle──►
//! ```
//!
//! Owns: searching for the leader, again when it changes; returning the worker's messages to the queue when the session
//! ends.
//!
//! Invariants:
//! - Every grant is answered with messages, perhaps none, and every settle request with results. So no answer is
//!   outstanding when the delivery searches for another leader.
//! - After a grant that was not used up, the delivery reports when there are messages again. So a session grants credit
//!   only where messages are.

mod leased;
mod local;
mod remote;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::{AckToken, GroupId, Reason, WorkerId};
use highwater_proto::v1::{self, outcome};
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, PartitionId, TopicName, TopicPartition};
use tokio::sync::mpsc;
use tokio::time::Instant;

use self::leased::LeasedMessages;
use super::limits::{ANSWER_BYTES, fitting};
use super::outcomes::{TokenOutcome, has_ended_lease, refused};
use super::records::BUCKET_WAIT;
use super::token;
use crate::Service;
use crate::error::{ApiError, Result};
use crate::forward::{RemoteStream, Search, Target};

/// A request of a session. At most one grant and [`SETTLES_MAX`] settle requests are unanswered, and one `Cancelled`
/// ends them, so the channel always has room.
pub(super) enum Request {
    /// Get messages, as far as there are any.
    Grant(Grant),
    /// Settle messages, under a number of the session.
    Settle(u64, Vec<TokenOutcome>),
    /// The worker cancelled its stream, probably because of the size of a message. No request follows.
    Cancelled(Option<RejectedMessage>),
}

/// The number and size of the messages that a session accepts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Grant {
    pub(super) messages: u32,
    /// The size of all messages together. A larger message is delivered alone, but only if a whole answer is granted.
    pub(super) bytes: usize,
}

impl Grant {
    /// Grants up to this many messages, as far as they fit into an answer.
    pub(super) const fn of(messages: u32) -> Self {
        Self { messages, bytes: ANSWER_BYTES }
    }

    /// Returns how many messages of these sizes it covers.
    fn fitting(self, sizes: impl Iterator<Item = usize> + Clone) -> usize {
        let is_whole = self.bytes >= ANSWER_BYTES;
        let is_first_too_large = sizes.clone().next().is_some_and(|size| size > self.bytes);
        if is_first_too_large && !is_whole { 0 } else { fitting(sizes, self.bytes) }
    }
}

/// A message that its worker could not receive. Its attempt has failed; the worker's other messages are not affected.
#[derive(Clone, Debug)]
pub(super) struct RejectedMessage {
    pub(super) token: AckToken,
    pub(super) reason: Reason,
}

/// The maximum number of settle requests in flight of a session.
pub(super) const SETTLES_MAX: usize = 32;

/// The maximum number of messages that a delivery settles in one step by itself.
const SETTLE_MAX: usize = 10_000;

/// An event for the session.
pub(super) enum Event {
    /// There are messages, or may be.
    Available,
    /// The answer to a grant of `granted` messages, with the permit for their memory. The worker has `leased` messages
    /// of the partition now.
    Messages { granted: u32, messages: Vec<v1::QueueMessage>, permit: Option<BytePermit>, leased: u64 },
    /// The answer to a settle request.
    Settled(SettleResults),
    /// The partition cannot be read.
    Ended(ApiError),
}

/// The results of a settle request.
pub(super) struct SettleResults {
    /// The number that the session gave the request.
    pub(super) number: u64,
    /// The results, by index in the client's request.
    pub(super) results: Vec<(usize, v1::Settled)>,
    /// The number of messages of the partition that the worker has now.
    pub(super) leased: u64,
}

/// The queue group and worker that messages are delivered to.
#[derive(Clone, Debug)]
pub(super) struct Delivery {
    pub(super) service: Service,
    pub(super) topic: String,
    /// The partition; its number is set when the delivery starts.
    pub(super) id: TopicPartition,
    pub(super) group: GroupId,
    pub(super) worker: WorkerId,
    /// True if messages stay with the worker when the session ends.
    keeps_messages: bool,
    /// The same, if it was requested after the session began.
    keeps_later: Arc<AtomicBool>,
    /// True if the worker requested only one partition.
    pub(super) is_pinned: bool,
    /// True if the worker requests messages without a stream.
    pub(super) is_polling: bool,
    /// Until this time, grants wait for the bucket, because a single request may not wait for later messages.
    bucket_deadline: Instant,
}

/// The channels of a running delivery.
struct Channels {
    partition: PartitionId,
    requests: mpsc::Receiver<Request>,
    events: mpsc::Sender<(PartitionId, Event)>,
    /// The messages that the session has sent to its worker and that are not settled, whichever node leads. A worker
    /// may also settle messages of an earlier stream, which are not in it.
    leased: LeasedMessages,
}

/// The source of the messages.
enum Source {
    Local(PartitionHandle),
    Remote(Box<RemoteStream<v1::WorkRequest, v1::WorkResponse>>),
}

/// The reason why a delivery left its source.
enum Stopped {
    /// The session has ended.
    Ended,
    /// Another node may lead the partition.
    Lost(ApiError),
}

impl Delivery {
    /// Prepares deliveries from the partitions of a topic.
    pub(super) fn new(
        service: Service,
        topic: String,
        group: GroupId,
        worker: WorkerId,
        keeps_messages: bool,
    ) -> Result<Self> {
        let id = TopicPartition {
            topic: service.router.topic(&TopicName::new(&topic)?)?.id,
            partition: PartitionId::new(0),
        };
        Ok(Self {
            bucket_deadline: service.clock.instant() + if keeps_messages { BUCKET_WAIT } else { Duration::ZERO },
            service,
            topic,
            id,
            group,
            worker,
            keeps_messages,
            keeps_later: Arc::default(),
            is_pinned: false,
            is_polling: false,
        })
    }

    /// Makes the messages stay with the worker when the session ends.
    pub(super) fn keep_messages(&self) {
        self.keeps_later.store(true, Ordering::Relaxed);
    }

    /// Returns whether the messages stay with the worker if the session ends now. When this node stops, the worker is still
    /// at work, and another one must not start on the same messages.
    fn leaves_messages(&self) -> bool {
        self.keeps_messages || self.keeps_later.load(Ordering::Relaxed) || self.service.shutdown.is_requested()
    }

    /// Makes the spans of messages that go to the worker.
    pub(super) fn trace(&self, messages: &[v1::QueueMessage]) {
        self.service.tracer().deliver_messages(&self.topic, self.group.as_str(), messages);
    }

    /// Starts the delivery from one partition. It ends when its session drops the returned sender.
    pub(super) fn start(
        &self,
        partition: PartitionId,
        events: mpsc::Sender<(PartitionId, Event)>,
    ) -> mpsc::Sender<Request> {
        let (sender, requests) = mpsc::channel(SETTLES_MAX + 2);
        let delivery = Self { id: TopicPartition { partition, ..self.id }, ..self.clone() };
        let channels = Channels { partition, requests, events, leased: LeasedMessages::default() };
        self.service.shutdown.spawn(delivery.run(channels));
        sender
    }

    async fn run(self, mut channels: Channels) {
        let mut search = self.service.search(self.id, self.service.may_ask_others());
        let error = loop {
            let stopped = match self.source(&mut search, &channels).await {
                Ok(Some(Source::Local(handle))) => self.serve_local(&handle, &mut channels).await,
                Ok(Some(Source::Remote(stream))) => self.serve_remote(*stream, &mut channels).await,
                Ok(None) => return,
                Err(error) => break error,
            };
            match stopped {
                Stopped::Ended => return,
                Stopped::Lost(error) => {
                    search.found();
                    if let Err(error) = search.lost(error) {
                        break error;
                    }
                }
            }
        };
        channels.send(Event::Ended(error)).await;
    }

    /// Finds the source of the messages; `None` if the session has ended and has no more requests.
    async fn source(&self, search: &mut Search<'_>, channels: &Channels) -> Result<Option<Source>> {
        loop {
            if channels.requests.is_closed() && channels.requests.is_empty() {
                return Ok(None);
            }
            let source = match search.next().await? {
                Target::Local => self.service.led_partition(&self.topic, self.id.partition.get()).map(Source::Local),
                Target::Leader(leader) => self.open_remote(leader).await.map(Box::new).map(Source::Remote),
            };
            if let Some(source) = search.result(source)? {
                return Ok(Some(source));
            }
        }
    }
}

impl Channels {
    /// Sends an event, unless the session has ended.
    async fn send(&self, event: Event) {
        let _gone = self.events.send((self.partition, event)).await;
    }

    /// Answers a settle request.
    async fn send_settled(&mut self, number: u64, results: impl Iterator<Item = (Place, v1::Settled)>) {
        let results = results.map(|((index, token), result)| {
            if has_ended_lease(&result) {
                self.leased.remove(token);
            }
            (index, result)
        });
        let results = results.collect();
        self.send(Event::Settled(SettleResults { number, results, leased: self.leased.count() })).await;
    }

    /// Answers a grant.
    async fn send_messages(&self, granted: u32, messages: Vec<v1::QueueMessage>, permit: Option<BytePermit>) {
        self.send(Event::Messages { granted, messages, permit, leased: self.leased.count() }).await;
    }

    /// Returns the outcomes of all messages of a worker that cancelled its stream because of a message: the attempt of
    /// that message has failed, and the others return to the queue as if they had not been delivered. In parts that a
    /// queue accepts.
    fn outcomes_of_cancel(&self, rejected: Option<&RejectedMessage>) -> Vec<Vec<TokenOutcome>> {
        let partition = self.partition;
        let tokens: Vec<AckToken> = self.leased.tokens().collect();
        let wire = token::to_wire(partition, tokens.iter().copied());
        let outcomes = tokens.iter().zip(wire).enumerate().map(|(index, (token, wire))| {
            let kind = match rejected.filter(|rejected| rejected.token == *token) {
                Some(RejectedMessage { reason, .. }) => {
                    outcome::Kind::Fail(v1::Fail { reason: reason.as_str().to_owned(), retry_after_ms: None })
                }
                None => outcome::Kind::Release(v1::Release { unsent: true }),
            };
            TokenOutcome { index, partition, token: *token, outcome: v1::Outcome { token: wire, kind: Some(kind) } }
        });
        let mut outcomes = outcomes.peekable();
        let mut parts = Vec::new();
        while outcomes.peek().is_some() {
            parts.push(outcomes.by_ref().take(SETTLE_MAX).collect());
        }
        parts
    }
}

/// The index of an outcome in the client's request, and the token of its message.
type Place = (usize, AckToken);

fn places(outcomes: &[TokenOutcome]) -> Vec<Place> {
    outcomes.iter().map(|outcome| (outcome.index, outcome.token)).collect()
}

/// Returns the result of an outcome that the leader did not answer.
fn unknown() -> v1::Settled {
    let message = "the partition's leader was lost before it answered; the outcome is unknown";
    refused(&ApiError::new(ErrorCode::OutcomeUnknown, message))
}
