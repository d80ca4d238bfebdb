//! Forwards the batches of a client's stream to the nodes that lead their partitions.
//!
//! Owns: for each client stream, one stream to each leader, which keeps the batches of a partition in order.
//!
//! Never: resends a batch that may have been stored. When a stream to a leader breaks, batches that were sent on it are
//! answered with "outcome unknown", and batches that were not sent yet with "leader unavailable".

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Mutex;
use std::task::{Context, Poll};
use std::time::Duration;

use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{AnswerReader, Leader, is_not_led, retry_here};
use highwater_api_core::locked;
use highwater_broker::partition::AppendAck;
use highwater_proto::{methods, v1};
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, NodeId, TopicPartition};
use tokio::sync::{mpsc, oneshot};

use super::{CheckedBatch, outcome_of, request_of};
use crate::LogService;
use crate::append::PendingAppend;
use highwater_api_core::forward::StreamKey;

/// The time limit for a leader to accept a stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of batches that wait for one leader's stream.
const BATCHES_WAITING_MAX: usize = 16;

/// The outcome of a batch that was queued on this node or is on its way to the leader.
#[derive(Debug)]
pub(super) enum Pending {
    Local(PendingAppend),
    Remote(oneshot::Receiver<Result<AppendAck>>),
}

impl Future for Pending {
    type Output = Result<AppendAck>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self {
            Self::Local(pending) => Pin::new(pending).poll(context),
            Self::Remote(answer) => {
                let stopped = || ApiError::new(ErrorCode::OutcomeUnknown, "the node stopped; the batch may be stored");
                Pin::new(answer).poll(context).map(|answer| answer.unwrap_or_else(|_| Err(stopped())))
            }
        }
    }
}

/// The streams to leaders for one client stream.
#[derive(Debug)]
pub(super) struct Forwarder {
    service: LogService,
    key: StreamKey,
    streams: Mutex<BTreeMap<NodeId, mpsc::Sender<Forwarded>>>,
}

/// A batch on its way to the leader.
#[derive(Debug)]
struct Forwarded {
    batch: CheckedBatch,
    permit: BytePermit,
    answer: oneshot::Sender<Result<AppendAck>>,
}

impl Forwarder {
    pub(super) fn new(service: LogService) -> Self {
        Self { key: service.clock.unique_id().as_u128(), service, streams: Mutex::default() }
    }

    /// Queues a batch on this node, or on the stream to its leader.
    pub(super) async fn append(&self, batch: CheckedBatch, permit: BytePermit) -> Result<Pending> {
        let Some(leader) = self.other_leader(&batch).await? else {
            return self.service.queue_batch(batch, permit).await.map(Pending::Local);
        };
        let (answer, pending) = oneshot::channel();
        let node = leader.node;
        let stream = self.stream_to(leader);
        match stream.send(Forwarded { batch, permit, answer }).await {
            Ok(()) => Ok(Pending::Remote(pending)),
            Err(mpsc::error::SendError(unsent)) => {
                // The stream had broken before, so this batch was not sent. The next batch opens a new stream.
                locked(&self.streams).remove(&node);
                self.service.leaders.set(unsent.batch.id, None);
                let message = format!("the stream to node {node} broke; try again");
                Err(ApiError::new(ErrorCode::LeaderUnavailable, message))
            }
        }
    }

    /// Returns the node that leads the partition, unless it is this node or is not known.
    async fn other_leader(&self, batch: &CheckedBatch) -> Result<Option<Leader>> {
        let service = &self.service;
        let id = batch.id;
        let node = match service.router.open_partition(id) {
            Some(handle) => handle.leadership().leader.filter(|leader| *leader != service.router.node()),
            None => match service.leaders.get(id) {
                Some(known) => Some(known),
                None => match service.partition(&batch.topic, id.partition.get()) {
                    Ok(_) => None,
                    Err(error) if is_not_led(&error) => service.find_leader(&batch.topic, id, error).await,
                    Err(error) => return Err(error),
                },
            },
        };
        let leader = |node| Some(Leader { node, address: service.router.image().node(node)?.address.clone() });
        Ok(node.and_then(leader))
    }

    fn stream_to(&self, leader: Leader) -> mpsc::Sender<Forwarded> {
        let mut streams = locked(&self.streams);
        if let Some(stream) = streams.get(&leader.node).filter(|stream| !stream.is_closed()) {
            return stream.clone();
        }
        let (sender, batches) = mpsc::channel(BATCHES_WAITING_MAX);
        streams.insert(leader.node, sender.clone());
        let stream = LeaderStream { service: self.service.clone(), key: self.key, leader, sent: BTreeMap::new() };
        self.service.shutdown.spawn(stream.run(batches));
        sender
    }
}

/// A stream to one leader. It ends when the client's stream ends or when it breaks.
struct LeaderStream {
    service: LogService,
    key: StreamKey,
    leader: Leader,
    /// Batches without an answer yet, by their correlation number.
    sent: BTreeMap<u64, Sent>,
}

struct Sent {
    id: TopicPartition,
    permit: BytePermit,
    answer: oneshot::Sender<Result<AppendAck>>,
}

impl LeaderStream {
    async fn run(mut self, mut batches: mpsc::Receiver<Forwarded>) {
        let (requests, outgoing) = mpsc::channel(BATCHES_WAITING_MAX);
        let nodes = self.service.nodes();
        let _slot = nodes.count_stream();
        let opened = nodes.open_with(&self.leader, Some(self.key), methods::PRODUCE_STREAM, outgoing, OPEN_TIMEOUT);
        let error = match opened.await {
            Ok(mut answers) => self.pump(&mut batches, &requests, &mut answers).await,
            Err(error) => Some(error),
        };
        let Some(error) = error else { return };
        tracing::debug!(leader = %self.leader.node, failure = %error, "a stream of forwarded batches broke");
        let failed = |code| Err(ApiError { code, ..error.clone() });
        for Sent { id, answer, .. } in std::mem::take(&mut self.sent).into_values() {
            self.service.leaders.set(id, None);
            let _gone = answer.send(failed(ErrorCode::OutcomeUnknown));
        }
        batches.close();
        while let Some(unsent) = batches.recv().await {
            self.service.leaders.set(unsent.batch.id, None);
            let _gone = unsent.answer.send(failed(ErrorCode::LeaderUnavailable));
        }
    }

    /// Sends batches and passes on answers until the client's stream ends or this one breaks; returns the error if it
    /// breaks.
    async fn pump(
        &mut self,
        batches: &mut mpsc::Receiver<Forwarded>,
        requests: &mpsc::Sender<v1::ProduceRequest>,
        answers: &mut AnswerReader,
    ) -> Option<ApiError> {
        let mut next = None;
        let mut number = 0;
        let mut is_open = true;
        while is_open || next.is_some() || !self.sent.is_empty() {
            tokio::select! {
                batch = batches.recv(), if is_open && next.is_none() => match batch {
                    Some(batch) => next = Some(batch),
                    None => is_open = false,
                },
                // A closed channel means that the stream broke: the answers carry the reason.
                Ok(room) = requests.reserve(), if next.is_some() => if let Some(forwarded) = next.take() {
                    let Forwarded { batch, permit, answer } = forwarded;
                    number += 1;
                    room.send(request_of(&batch, number));
                    self.sent.insert(number, Sent { id: batch.id, permit, answer });
                },
                answer = answers.next_decoded() => match answer {
                    Ok(Some(answer)) => self.on_answer(answer.message),
                    Ok(None) => return Some(self.broken("the node ended it")),
                    Err(status) => return Some(self.broken(status.message())),
                },
            }
        }
        None
    }

    fn on_answer(&mut self, answer: v1::ProduceResponse) {
        let Some(Sent { id, permit, answer: client }) = self.sent.remove(&answer.correlation) else { return };
        drop(permit);
        let result = outcome_of(answer);
        self.service.leaders.learn(id, self.leader.node, &result);
        // The client may have disconnected.
        let _gone = client.send(result.map_err(retry_here));
    }

    fn broken(&self, reason: &str) -> ApiError {
        let Leader { node, address } = &self.leader;
        ApiError::new(ErrorCode::LeaderUnavailable, format!("the stream to node {node} ({address}) broke: {reason}"))
    }
}
