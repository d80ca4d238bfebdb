//! The loop of a worker's stream.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::StreamExt;
use highwater_api_core::answers::{Answer, Answers, Requests, ended_by, is_cancel, is_cancelled};
use highwater_api_core::error::{ApiError, Result};
use highwater_proto::v1;
use highwater_proto::v1::work_request::Kind as WorkRequest;
use highwater_proto::v1::work_response::Kind;
use prost::Message as _;

use super::admitted::Admitted;
use super::unsettled::{Granted, Settled, Unsettled};
use crate::limits::ANSWER_BYTES;
use crate::watch::{Seat, Skipped};
use crate::worker::MESSAGES_MAX;
use crate::{Worker, token};

/// Requests of the client are taken only while fewer answers wait for it.
const ANSWERS_WAITING_MAX: usize = 64;
/// Credit is granted only while fewer answers wait for the client.
const ANSWERS_WAITING_FOR_MESSAGES: usize = 4;
/// The minimum size of a grant while there is enough credit, even if other partitions have messages: small grants cost
/// as much as large ones, and the other partitions get their turn.
const GRANT_MIN: usize = 128;
/// The time limit for learning why a stream has ended.
const END_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of settle requests in flight.
const SETTLES_MAX: usize = 32;
/// The time limit for returning messages. The rest returns to the queue when its leases expire.
const RETURN_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct WorkStream {
    worker: Arc<Worker>,
    seat: Seat,
    skipped: Skipped,
    unsettled: Unsettled,
    /// The number of messages that may still be asked for.
    credit: usize,
    /// Follows the size of the messages, so that few are leased only to be returned.
    grant_max: usize,
    settled: u64,
    /// The most settle requests in flight. It is 1 after one that had to wait for memory, so that none overtakes it.
    settles_max: usize,
    /// Set if each credit gets one answer, as older nodes ask: true while the client has to be told of new messages.
    awaits_news: Option<bool>,
    is_draining: bool,
    answers: Answers<v1::WorkResponse>,
}

impl WorkStream {
    pub(super) fn new(
        worker: Worker,
        open: &v1::WorkOpen,
        lease_ms: u64,
        answers: Answers<v1::WorkResponse>,
    ) -> Result<Self> {
        let partitions = worker.partition.map_or(worker.topic.partition_count(), |_| 1);
        let opened = v1::WorkOpened { worker: worker.name.to_string(), partitions, lease_ms };
        let mut stream = Self {
            seat: worker.take_seat()?,
            worker: Arc::new(worker),
            skipped: Skipped::default(),
            unsettled: Unsettled::default(),
            credit: open.credit as usize,
            grant_max: MESSAGES_MAX,
            settled: 0,
            settles_max: SETTLES_MAX,
            awaits_news: open.credit_lapses.then_some(false),
            is_draining: false,
            answers,
        };
        stream.unsettled.is_kept = open.keeps_messages;
        stream.send(Kind::Opened(opened));
        if open.credit_lapses {
            stream.send(Kind::Available(v1::WorkAvailable {}));
        }
        Ok(stream)
    }

    /// Runs until the client disconnects or is done, or the topic is gone.
    pub(super) async fn run(mut self, mut requests: Requests<WorkRequest>) -> Result<()> {
        let worker = Arc::clone(&self.worker);
        let mut ended = std::pin::pin!(worker.until_ended());
        while !(self.is_draining && self.unsettled.is_empty() && self.answers.waiting() == 0) {
            let waiting = self.answers.waiting();
            let credit = self.credit;
            let grant_max = self.grant_max;
            let takes_requests = waiting < ANSWERS_WAITING_MAX
                && self.unsettled.settling.len() < self.settles_max
                && (self.awaits_news.is_none() || self.unsettled.taking.len() < SETTLES_MAX);
            let wants =
                self.awaits_news.unwrap_or(credit > 0 && waiting < ANSWERS_WAITING_FOR_MESSAGES && !self.is_draining);
            let share = |turns| credit.div_ceil(turns).max(credit.min(GRANT_MIN)).clamp(1, grant_max);
            tokio::select! {
                biased;
                error = &mut ended => return Err(error),
                sent = self.answers.send_waiting() => if sent.is_err() {
                    self.unsettled.is_cancelled = is_cancelled(&mut requests, END_TIMEOUT).await;
                    break;
                },
                Some(settled) = self.unsettled.settling.next() => self.confirm(settled?),
                Some(granted) = self.unsettled.taking.next() => self.deliver(granted)?,
                request = requests.next(), if takes_requests => match request.transpose() {
                    Ok(Some(request)) => self.take(request)?,
                    // A client that gives up a stream may close its requests just before it cancels the call.
                    end => {
                        self.unsettled.is_cancelled = end.as_ref().err().is_none_or(is_cancel);
                        return end.map(drop).or_else(ended_by);
                    }
                },
                (partition, count) = self.seat.next(&self.skipped, share), if wants => self.use_turn(partition, count),
            }
        }
        Ok(())
    }

    fn take(&mut self, request: WorkRequest) -> Result<()> {
        match request {
            WorkRequest::Open(_) => return Err(ApiError::invalid("the stream is already open; start a new one")),
            WorkRequest::Credit(v1::MessageCredit { messages, bytes_max }) if self.awaits_news.is_some() => {
                let bytes = if bytes_max == 0 { ANSWER_BYTES } else { ANSWER_BYTES.min(bytes_max as usize) };
                self.grant(self.worker.partitions().start, MESSAGES_MAX.min(messages as usize), bytes);
            }
            WorkRequest::Credit(credit) => self.credit = self.credit.saturating_add(credit.messages as usize),
            WorkRequest::Drain(v1::WorkDrain {}) => self.is_draining = true,
            WorkRequest::Keep(v1::WorkKeep {}) => self.unsettled.is_kept = true,
            WorkRequest::Settle(batch) => self.settle(batch)?,
        }
        Ok(())
    }

    fn settle(&mut self, batch: v1::SettleBatch) -> Result<()> {
        let worker = Arc::clone(&self.worker);
        let admitted = Admitted::of(&worker.service, batch)?;
        self.settles_max = if matches!(admitted, Admitted::Decoded(..)) { SETTLES_MAX } else { 1 };
        self.unsettled.settling.push(Box::pin(async move {
            let (v1::SettleBatch { request, outcomes }, permit) = admitted.decoded(&worker.service).await?;
            let tokens = outcomes.iter().map(|it| token::from_wire(&it.token).ok()).collect();
            Ok((tokens, v1::SettledBatch { request, results: worker.settle(outcomes).await }, permit))
        }));
        Ok(())
    }

    fn confirm(&mut self, settled: Settled) {
        self.unsettled.settled(&settled);
        self.settled += 1;
        self.skipped.end_rests();
        let (_, answer, mut permit) = settled;
        if let Some(permit) = &mut permit {
            permit.shrink_to(size_of_val(answer.results.as_slice()) + answer.encoded_len());
        }
        let message = v1::WorkResponse { kind: Some(Kind::Settled(answer)) };
        self.answers.push(Answer { message, permit, has_log_slices: false });
    }

    fn use_turn(&mut self, partition: u32, count: usize) {
        if let Some(awaits_news) = &mut self.awaits_news {
            *awaits_news = false;
            return self.send(Kind::Available(v1::WorkAvailable {}));
        }
        self.credit -= count;
        self.grant(partition, count, ANSWER_BYTES);
    }

    fn grant(&mut self, partition: u32, asked: usize, bytes: usize) {
        let worker = Arc::clone(&self.worker);
        let settled_before = self.settled;
        // One request at a time keeps the messages of a partition in order.
        self.skipped.insert(partition);
        self.unsettled.taking.push(Box::pin(async move {
            let result = if asked == 0 { Ok(Default::default()) } else { worker.take(partition, asked, bytes).await };
            Granted { partition, asked, settled_before, result }
        }));
    }

    fn deliver(&mut self, Granted { partition, asked, settled_before, result }: Granted) -> Result<()> {
        let (mut reply, permit) = result?;
        let count = reply.deliveries.len();
        reply.is_held_back &= settled_before == self.settled;
        self.seat.report(partition, &reply);
        self.skipped.note(partition, &reply, self.worker.service.clock.instant());
        self.unsettled.sent(&reply);
        self.worker.trace(&reply.deliveries);
        self.grant_max = (2 * if reply.next_bytes > 0 { count } else { self.grant_max }).clamp(1, MESSAGES_MAX);
        match &mut self.awaits_news {
            Some(awaits_news) => *awaits_news = count < asked,
            None => self.credit = self.credit.saturating_add(asked.saturating_sub(count)),
        }
        if count > 0 || self.awaits_news.is_some() {
            let kind = Some(Kind::Messages(v1::WorkMessages { messages: self.worker.to_messages(reply.deliveries) }));
            self.answers.push(Answer { message: v1::WorkResponse { kind }, permit, has_log_slices: false });
        }
        Ok(())
    }

    fn send(&mut self, kind: Kind) {
        self.answers.push(v1::WorkResponse { kind: Some(kind) });
    }
}

impl Drop for WorkStream {
    fn drop(&mut self) {
        let mut unsettled = std::mem::take(&mut self.unsettled);
        let worker = Arc::clone(&self.worker);
        // When this node stops, the worker is still at work, and another one must not start on the same messages.
        unsettled.is_kept |= worker.service.shutdown.is_requested();
        // The same goes for the end of its token, after which it connects with the next one.
        unsettled.is_kept |= worker.service.lifetime(worker.service.login()).is_some_and(|left| left.is_zero());
        // The node that serves the client decides what its cancellation means.
        unsettled.is_cancelled &= self.awaits_news.is_none();
        if !unsettled.is_empty() {
            self.worker
                .service
                .shutdown
                .spawn(async move { _ = tokio::time::timeout(RETURN_TIMEOUT, unsettled.finish(&worker)).await });
        }
    }
}
