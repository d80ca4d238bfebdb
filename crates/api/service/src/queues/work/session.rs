//! The loop of a worker's stream.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::StreamExt;
use highwater_metadata::MetadataImage;
use highwater_proto::v1;
use highwater_proto::v1::work_request::Kind as WorkRequest;
use highwater_proto::v1::work_response::Kind;
use highwater_types::{ErrorCode, PartitionId};
use tokio::sync::{mpsc, watch};

use super::oversized::OversizedMessages;
use crate::answers::{Answer, Answers, Requests, ended_by, is_cancel, is_cancelled};
use crate::error::{ApiError, Result};
use crate::queues::delivery::{Delivery, Event, Grant, Request, SETTLES_MAX, SettleResults};
use crate::queues::outcomes::{by_partition, refused};

/// Requests of the client are taken only while fewer answers wait for it.
const ANSWERS_WAITING_MAX: usize = 64;
/// Credit is granted only while fewer answers wait for the client.
const ANSWERS_WAITING_FOR_MESSAGES: usize = 4;
/// The maximum size of a grant: as many messages as are read for one answer.
const GRANT_MAX: u32 = 1_000;
/// The minimum size of a grant while there is enough credit, even if other partitions have messages: small grants cost
/// as much as large ones, and the other partitions get their turn.
const GRANT_MIN: u64 = 128;
/// The maximum number of waiting events from deliveries.
const EVENTS_MAX: usize = 16;
/// The time limit for learning why a stream has ended.
const END_TIMEOUT: Duration = Duration::from_secs(1);

/// The options that a stream was opened with.
pub(super) struct Options {
    pub(super) credit: u32,
    pub(super) partition: Option<PartitionId>,
    pub(super) credit_lapses: bool,
    pub(super) lease_ms: u64,
}

/// A request to settle messages that waits for the results of deliveries.
struct Settling {
    request: u64,
    results: Vec<v1::Settled>,
    left: usize,
}

/// A worker's stream.
pub(super) struct WorkStream {
    delivery: Delivery,
    options: Options,
    /// The running deliveries.
    partitions: BTreeMap<PartitionId, mpsc::Sender<Request>>,
    events: mpsc::Receiver<(PartitionId, Event)>,
    event_sender: mpsc::Sender<(PartitionId, Event)>,
    /// Partitions that have messages and no grant, in turns.
    available: VecDeque<PartitionId>,
    /// The partitions among them whose queue woke this worker for a message.
    woken: BTreeSet<PartitionId>,
    /// The partitions with an unanswered grant, and whether they have reported messages since. A delivery does that when
    /// it finds a new leader, and could not tell the answers to two grants apart.
    granting: BTreeMap<PartitionId, bool>,
    /// The number of messages that may still be granted.
    credit: u64,
    granted: u64,
    /// The number of unsettled messages that this stream has sent, by partition; partitions without any are absent.
    leased: BTreeMap<PartitionId, u64>,
    /// Sent messages that may be too large for the worker.
    oversized: OversizedMessages,
    settling: BTreeMap<u64, Settling>,
    last_settle: u64,
    is_draining: bool,
    answers: Answers<v1::WorkResponse>,
    images: watch::Receiver<Arc<MetadataImage>>,
}

impl WorkStream {
    pub(super) fn new(delivery: Delivery, options: Options, answers: Answers<v1::WorkResponse>) -> Result<Self> {
        let (event_sender, events) = mpsc::channel(EVENTS_MAX);
        let mut images = delivery.service.controller.image();
        let image = Arc::clone(&images.borrow_and_update());
        let mut session = Self {
            credit: options.credit.into(),
            delivery,
            options,
            partitions: BTreeMap::new(),
            events,
            event_sender,
            available: VecDeque::new(),
            woken: BTreeSet::new(),
            granting: BTreeMap::new(),
            granted: 0,
            leased: BTreeMap::new(),
            oversized: OversizedMessages::default(),
            settling: BTreeMap::new(),
            last_settle: 0,
            is_draining: false,
            answers,
            images,
        };
        session.start_deliveries(&image)?;
        let opened = v1::WorkOpened {
            worker: session.delivery.worker.to_string(),
            partitions: u32::try_from(session.partitions.len()).unwrap_or(u32::MAX),
            lease_ms: session.options.lease_ms,
        };
        session.send(Kind::Opened(opened));
        Ok(session)
    }

    /// Runs until the client disconnects or is done, or the topic is gone.
    pub(super) async fn run(mut self, mut requests: Requests<WorkRequest>) -> Result<()> {
        let shutdown = self.delivery.service.shutdown.requested();
        tokio::pin!(shutdown);
        loop {
            let waiting = self.answers.waiting();
            let is_done = self.leased.is_empty() && self.granted == 0 && self.settling.is_empty();
            if self.is_draining && is_done && waiting == 0 {
                return Ok(());
            }
            let takes_requests = waiting < ANSWERS_WAITING_MAX && self.settling.len() < SETTLES_MAX;
            tokio::select! {
                biased;
                () = &mut shutdown => return Err(ApiError::shutting_down()),
                sent = self.answers.send_waiting() => if sent.is_err() {
                    self.end(is_cancelled(&mut requests, END_TIMEOUT).await);
                    return Ok(());
                },
                Some((partition, event)) = self.events.recv() => self.on_event(partition, event)?,
                request = requests.next(), if takes_requests => match request {
                    Some(Ok(request)) => self.take(request)?,
                    Some(Err(error)) => {
                        self.end(is_cancel(&error));
                        return ended_by(error);
                    }
                    // A client that gives up a stream may close its requests just before it cancels the call.
                    None => {
                        self.end(true);
                        return Ok(());
                    }
                },
                changed = self.images.changed() => {
                    if changed.is_err() {
                        return Err(ApiError::shutting_down());
                    }
                    let image = Arc::clone(&self.images.borrow_and_update());
                    self.start_deliveries(&image)?;
                }
            }
            self.grant();
            self.decline();
        }
    }

    /// Ends the session of a disconnected client. If the client cancelled this stream but kept its connection, the
    /// first large message is assumed to be the cause, and the other messages are released as if they had never been
    /// sent. On a stream between nodes, the node that serves the client decides this.
    fn end(self, is_cancelled: bool) {
        let first = self.oversized.first().filter(|_| is_cancelled && !self.options.credit_lapses);
        let Some((partition, rejected)) = first else { return };
        for (at, requests) in &self.partitions {
            let _gone = requests.try_send(Request::Cancelled((*at == partition).then(|| rejected.clone())));
        }
    }

    /// Starts the deliveries of new partitions.
    fn start_deliveries(&mut self, image: &MetadataImage) -> Result<()> {
        let delivery = &self.delivery;
        let deleted = || ApiError::new(ErrorCode::UnknownTopic, format!("topic '{}' was deleted", delivery.topic));
        let count = image.topic_by_id(delivery.id.topic).ok_or_else(deleted)?.partition_count();
        let partitions: Vec<PartitionId> = match self.options.partition {
            Some(partition) => vec![partition],
            None => (0..count).map(PartitionId::new).collect(),
        };
        for partition in partitions {
            let start = || delivery.start(partition, self.event_sender.clone());
            self.partitions.entry(partition).or_insert_with(start);
        }
        Ok(())
    }

    fn take(&mut self, request: WorkRequest) -> Result<()> {
        match request {
            WorkRequest::Open(_) => return Err(ApiError::invalid("the stream is already open; start a new one")),
            WorkRequest::Credit(credit) if self.options.credit_lapses => self.grant_once(credit),
            WorkRequest::Credit(credit) => self.credit = self.credit.saturating_add(credit.messages.into()),
            WorkRequest::Drain(v1::WorkDrain {}) => self.is_draining = true,
            WorkRequest::Keep(v1::WorkKeep {}) => self.delivery.keep_messages(),
            WorkRequest::Settle(settle) => self.settle(settle),
        }
        Ok(())
    }

    fn on_event(&mut self, partition: PartitionId, event: Event) -> Result<()> {
        match event {
            Event::Ended(error) => return Err(error),
            Event::Available if self.options.credit_lapses => self.send(Kind::Available(v1::WorkAvailable {})),
            Event::Available => match self.granting.get_mut(&partition) {
                Some(has_reported) => *has_reported = true,
                None => self.wake(partition),
            },
            Event::Settled(SettleResults { number, results, leased }) => {
                self.set_leased(partition, leased);
                self.settled(number, results);
            }
            Event::Messages { granted, messages, permit, leased } => {
                self.set_leased(partition, leased);
                let got = u64::try_from(messages.len()).unwrap_or(u64::MAX);
                self.granted = self.granted.saturating_sub(granted.into());
                if !self.options.credit_lapses {
                    self.credit = self.credit.saturating_add(u64::from(granted).saturating_sub(got));
                    if got == u64::from(granted) {
                        self.available.push_back(partition);
                    }
                }
                if self.granting.remove(&partition) == Some(true) {
                    self.wake(partition);
                }
                if got > 0 || self.options.credit_lapses {
                    self.oversized.sent(partition, &messages);
                    self.delivery.trace(&messages);
                    let message = v1::WorkResponse { kind: Some(Kind::Messages(v1::WorkMessages { messages })) };
                    self.answers.push(Answer { message, permit, has_log_slices: false });
                }
            }
        }
        Ok(())
    }

    fn wake(&mut self, partition: PartitionId) {
        if !self.available.contains(&partition) {
            self.available.push_back(partition);
        }
        self.woken.insert(partition);
    }

    fn set_leased(&mut self, partition: PartitionId, leased: u64) {
        match leased {
            0 => drop(self.leased.remove(&partition)),
            leased => drop(self.leased.insert(partition, leased)),
        }
    }

    /// Grants the available credit to partitions that have messages.
    fn grant(&mut self) {
        if self.is_draining || self.options.credit_lapses {
            return;
        }
        while self.credit > 0 && self.answers.waiting() < ANSWERS_WAITING_FOR_MESSAGES {
            let turns = u64::try_from(self.available.len()).unwrap_or(u64::MAX);
            let Some(partition) = self.available.pop_front() else { return };
            self.woken.remove(&partition);
            let share = self.credit.div_ceil(turns).max(self.credit.min(GRANT_MIN));
            let share = u32::try_from(share).unwrap_or(u32::MAX).min(GRANT_MAX);
            self.credit -= u64::from(share);
            self.send_grant(partition, Grant::of(share));
        }
    }

    /// Asks for no message where a queue woke this worker and it has no credit. A queue wakes one worker for each
    /// message, and the next one when it is asked.
    fn decline(&mut self) {
        for partition in std::mem::take(&mut self.woken) {
            self.available.retain(|available| *available != partition);
            self.send_grant(partition, Grant::of(0));
        }
    }

    /// Grants credit to the only partition of a stream between nodes.
    fn grant_once(&mut self, credit: v1::MessageCredit) {
        let whole = Grant::of(credit.messages.min(GRANT_MAX));
        let bytes = match usize::try_from(credit.bytes_max) {
            Ok(0) | Err(_) => whole.bytes,
            Ok(bytes) => bytes.min(whole.bytes),
        };
        if let Some(partition) = self.options.partition {
            self.send_grant(partition, Grant { bytes, ..whole });
        }
    }

    fn send_grant(&mut self, partition: PartitionId, grant: Grant) {
        let Some(requests) = self.partitions.get(&partition) else { return };
        // The channel has room for it, see `Request`. A delivery that has ended has reported the reason.
        if requests.try_send(Request::Grant(grant)).is_ok() {
            self.granted += u64::from(grant.messages);
            self.granting.insert(partition, false);
        }
    }

    fn settle(&mut self, settle: v1::SettleBatch) {
        let v1::SettleBatch { request, outcomes } = settle;
        self.last_settle += 1;
        let number = self.last_settle;
        let (by_partition, mut results) = by_partition(&self.delivery.service, outcomes);
        let mut left = 0;
        for (partition, outcomes) in by_partition {
            outcomes.iter().for_each(|outcome| self.oversized.settled(outcome.token));
            let indexes: Vec<usize> = outcomes.iter().map(|outcome| outcome.index).collect();
            let requests = self.partitions.get(&partition);
            let sent = requests.map(|requests| requests.try_send(Request::Settle(number, outcomes)));
            if matches!(sent, Some(Ok(()))) {
                left += 1;
                continue;
            }
            let message = format!("this stream has no messages of partition {partition}");
            let refused = refused(&ApiError::new(ErrorCode::LeaseLost, message));
            for index in indexes {
                if let Some(result) = results.get_mut(index) {
                    *result = refused.clone();
                }
            }
        }
        self.settling.insert(number, Settling { request, results, left });
        self.settled(number, Vec::new());
    }

    /// Adds results to a request, and answers the client when all are there.
    fn settled(&mut self, number: u64, some: Vec<(usize, v1::Settled)>) {
        let Some(settling) = self.settling.get_mut(&number) else { return };
        if !some.is_empty() {
            settling.left = settling.left.saturating_sub(1);
        }
        for (index, result) in some {
            if let Some(place) = settling.results.get_mut(index) {
                *place = result;
            }
        }
        if settling.left > 0 {
            return;
        }
        if let Some(Settling { request, results, .. }) = self.settling.remove(&number) {
            self.send(Kind::Settled(v1::SettledBatch { request, results }));
        }
    }

    fn send(&mut self, kind: Kind) {
        self.answers.push(v1::WorkResponse { kind: Some(kind) });
    }
}
