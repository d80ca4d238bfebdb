//! The task that gets the records of one partition stored. It owns the stream, reconnects and timeouts.
//!
//! The [`Window`] decides what to send and what an answer means; this file only carries that out. Each partition has
//! its own task and stream, so partitions never wait for each other.
//!
//! Invariant: the stream is open before anything is sent on it, so if a server cannot be reached, the batches are
//! certainly not stored.

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::produce_response::Result as Answer;
use highwater_proto::v1::produce_service_client::ProduceServiceClient;
use highwater_types::{Offset, limits};
use tokio::sync::OnceCell;
use tokio::time::{sleep_until, timeout_at};

use super::accumulator::{Accumulator, NextBatch};
use super::delivery::Promise;
use super::error::ProduceError;
use super::identity::new_identity;
use super::transactional::TransactionScope;
use super::window::{Identity, Window, WindowOptions};
use crate::client::Shared;
use crate::clock::{self, Instant};
use crate::connection::StreamSlot;
use crate::error::{ConnectionError, Failure, Outcome, ServerError};
use crate::event::REPORT_AFTER;
use crate::leader_locator::LeaderLocator;
use crate::request::RequestError;
use crate::stream::OpenStream;
use crate::topic_partition::TopicPartitionName;

type ProduceStream = OpenStream<v1::ProduceRequest, v1::ProduceResponse>;

/// The longest sleep of a sender that has no deadline.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The reason why a stream ended without breaking.
enum StreamEnd {
    /// The accumulator is closed, and everything is settled.
    Finished,
    /// The next stream needs another identity or another server.
    Reopen,
}

/// See the module's documentation.
#[derive(Debug)]
pub(super) struct Sender {
    pub(super) client: Arc<Shared>,
    pub(super) accumulator: Arc<Accumulator>,
    /// The identity that all partitions of the producer start with.
    pub(super) first_identity: Arc<OnceCell<Identity>>,
    pub(super) window: Window,
    /// The acknowledgements that the producer requests, in the form of the protocol.
    pub(super) acks: i32,
    pub(super) options: WindowOptions,
    pub(super) slot: StreamSlot,
    /// Finds the partition's leader.
    pub(super) locator: LeaderLocator,
    /// The reason why no stream is open; `None` while one is.
    pub(super) last_failure: Option<Failure>,
    /// True once this sender has used the identity that all partitions start with.
    pub(super) had_identity: bool,
    pub(super) transaction: Option<Arc<TransactionScope>>,
}

impl Sender {
    /// Runs until the accumulator is closed and everything in it is settled.
    pub(super) async fn run(mut self) {
        loop {
            if self.window.is_empty() {
                self.accumulator.wait_for_any().await;
            }
            if self.is_finished() {
                return;
            }
            let (server, failure) = match self.open().await {
                Ok(mut stream) => match self.serve(&mut stream).await {
                    Ok(StreamEnd::Finished) => return,
                    Ok(StreamEnd::Reopen) => continue,
                    Err(failure) => (stream.route.server, failure),
                },
                Err(failed) => failed,
            };
            let TopicPartitionName { topic, partition } = &self.accumulator.name;
            tracing::warn!(%topic, %partition, %server, %failure, "producing was interrupted");
            let pause = self.locator.on_failure(&server, &failure);
            self.window.on_break(&failure);
            if !failure.is_retryable() {
                // The failure is permanent, so it also affects the records that were not sent.
                let error = |batch: &Promise| ProduceError::from_failure(batch, failure.clone(), Outcome::NotDone);
                self.fail_waiting(clock::now(), error);
            }
            self.settle();
            self.last_failure = Some(failure);
            self.pause(pause).await;
        }
    }

    fn is_finished(&self) -> bool {
        self.window.is_empty() && self.accumulator.is_finished()
    }

    async fn open(&mut self) -> Result<ProduceStream, (Arc<str>, Failure)> {
        let deadline = self.next_deadline().unwrap_or_else(|| clock::now() + self.options.answer_timeout);
        if self.window.needs_identity() {
            let server = self.locator.route().server;
            let late = || Err(Failure::unsent(&server, "timed out waiting for a producer id"));
            match timeout_at(deadline, self.identity()).await.unwrap_or_else(|_| late()) {
                Ok(identity) => self.window.set_identity(identity),
                Err(failure) => return Err((server, failure)),
            }
            self.had_identity = true;
        }
        let call = async move |channel, requests| {
            let mut service = ProduceServiceClient::new(channel)
                .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
                .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
            service.produce_stream(requests).await
        };
        let stream = self.locator.open_stream(&self.slot, deadline, None, call).await?;
        self.last_failure = None;
        Ok(stream)
    }

    async fn identity(&self) -> Result<Identity, Failure> {
        let identity = if let Some(transaction) = &self.transaction {
            transaction.add_partition(&self.accumulator.name).await
        } else if self.had_identity {
            new_identity(&self.client).await
        } else {
            self.first_identity.get_or_try_init(|| new_identity(&self.client)).await.copied()
        };
        identity.map_err(|error| {
            let server = self.client.connections.current();
            match error {
                RequestError::Server(error) => Failure::Server(error),
                other if other.is_retryable() => Failure::unsent(&server, &other.to_string()),
                other => Failure::Rejected(ConnectionError::new(&server, &other.to_string())),
            }
        })
    }

    /// Sends batches on a stream and settles them, until the stream ends.
    async fn serve(&mut self, stream: &mut ProduceStream) -> Result<StreamEnd, Failure> {
        loop {
            self.settle();
            if let Some(failure) = self.window.recover() {
                let TopicPartitionName { topic, partition } = &self.accumulator.name;
                tracing::debug!(%topic, %partition, %failure, "a batch was refused and will be retried");
                let pause = self.locator.on_failure(&stream.route.server, &failure);
                self.pause(pause).await;
                self.settle();
                if self.locator.route() != stream.route {
                    return Ok(StreamEnd::Reopen);
                }
                // Batches that expired during the pause may have left a gap, which must be closed before anything more
                // is sent.
                continue;
            }
            if self.options.is_transactional {
                // The recovery may have failed batches, and no answer would wake the sender to report them.
                self.settle();
            }
            // The batches in flight are answered before the sender changes its route, which keeps the order.
            let changes_route = self.locator.can_return_to_leader();
            let may_change = changes_route && self.window.in_flight() == 0;
            if self.window.needs_identity() || (may_change && self.locator.return_to_leader()) {
                return Ok(StreamEnd::Reopen);
            }
            let now = clock::now();
            let due = if changes_route { None } else { self.send_ready(stream, now) };
            let report_at = self.report_silence(&stream.route.server, now);
            if self.is_finished() {
                return Ok(StreamEnd::Finished);
            }
            let deadline = [due, report_at, self.window.next_deadline()].into_iter().flatten().min();
            tokio::select! {
                biased;
                answer = stream.responses.message() => self.on_answer(stream, stream.received(answer))?,
                () = self.accumulator.wait(), if !changes_route => {}
                () = self.locator.leader_reachable() => {}
                () = sleep_until(deadline.unwrap_or(now + IDLE_TIMEOUT)) => {
                    let now = clock::now();
                    if self.window.is_stalled(now) {
                        return Err(stream.broken(&format!("no answer within {:?}", self.options.answer_timeout)));
                    }
                    self.window.expire(now);
                }
            }
        }
    }

    /// Reports if the oldest batch in flight has been waiting for its answer for a while; otherwise returns when that
    /// will be the case.
    fn report_silence(&self, server: &Arc<str>, now: Instant) -> Option<Instant> {
        let at = self.window.oldest_in_flight()? + REPORT_AFTER;
        if at > now {
            return Some(at);
        }
        self.locator.on_silence(server);
        None
    }

    /// Sends everything that may be sent now. Returns when a lingering batch is due.
    fn send_ready(&mut self, stream: &ProduceStream, now: Instant) -> Option<Instant> {
        loop {
            while let Some((correlation, batch)) = self.window.next_request(now) {
                let request = v1::ProduceRequest {
                    idempotency_key: String::new(),
                    transactional_id: self.transaction.as_ref().map_or_else(String::new, |scope| scope.id.clone()),
                    correlation,
                    topic: self.accumulator.name.topic.as_str().to_owned(),
                    partition: Some(self.accumulator.name.partition.get()),
                    acks: self.acks,
                    payload: Some(v1::produce_request::Payload::Batch(batch)),
                };
                // The channel has room for a whole window. If it is closed, the stream broke, and its answers contain
                // the reason.
                stream.requests.try_send(request).ok()?;
            }
            if !self.window.has_room() {
                return None;
            }
            // A batch must be at least as large as the bytes in flight. An idle producer thus sends at once; under
            // load, batches grow to half of what the callers keep outstanding, so that one half gathers while the other
            // is in flight.
            match self.accumulator.take(self.window.in_flight_bytes(), now) {
                NextBatch::Batch(batch) => self.window.push(batch),
                NextBatch::NotBefore(due) => return Some(due),
                NextBatch::Nothing => return None,
            }
        }
    }

    fn on_answer(
        &mut self,
        stream: &ProduceStream,
        response: Result<v1::ProduceResponse, Failure>,
    ) -> Result<(), Failure> {
        // The reason why the stream ended says nothing about the batches in flight on it.
        let response = response.map_err(|failure| match failure {
            Failure::Rejected(_) if self.window.in_flight() == 0 => failure,
            Failure::Server(error) => stream.broken(&error.to_string()),
            Failure::Unsent(error) | Failure::Broken(error) | Failure::Rejected(error) => Failure::Broken(error),
        })?;
        let result = match response.result {
            Some(Answer::Ack(ack)) => {
                self.locator.on_success();
                if let Ok(id) = ack.topic_id.parse() {
                    self.window.note_topic_id(response.correlation, id);
                }
                Ok(Offset::from_wire(ack.base_offset))
            }
            Some(Answer::Error(error)) => Err(ServerError::from_wire(error)),
            None => return Err(stream.broken("an answer without a result")),
        };
        self.window.on_answer(response.correlation, result).map_err(|unexpected| {
            stream.broken(&format!("an answer to request {} out of order", unexpected.correlation))
        })
    }

    fn settle(&mut self) {
        let accumulator = &self.accumulator;
        self.window.release(|error| accumulator.note_failure(error));
    }

    /// Waits before the next attempt, and gives up records whose delivery timeout ends meanwhile.
    async fn pause(&mut self, pause: Duration) {
        let until = clock::now() + pause;
        sleep_until(self.next_deadline().map_or(until, |deadline| deadline.min(until))).await;
        let now = clock::now();
        self.window.expire(now);
        self.settle();
        let (after, last) = (self.options.delivery_timeout, self.last_failure.as_ref());
        if let Some(opened_before) = now.checked_sub(after) {
            let error = |batch: &Promise| ProduceError::timed_out(batch, after, last, Outcome::NotDone);
            self.fail_waiting(opened_before, error);
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let waiting = self.accumulator.oldest().map(|opened| opened + self.options.delivery_timeout);
        [self.window.next_deadline(), waiting].into_iter().flatten().min()
    }

    /// Fails the batches that were opened at `opened_before` or earlier and not sent.
    fn fail_waiting(&self, opened_before: Instant, error: impl Fn(&Promise) -> ProduceError) {
        for batch in self.accumulator.take_expired(opened_before) {
            let error = error(&batch.promise);
            self.accumulator.note_failure(&error);
            batch.promise.settle(Err(error));
        }
    }
}
