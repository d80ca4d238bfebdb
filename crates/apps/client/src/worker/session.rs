//! The lifecycle of a worker: its stream to a server, its reconnects, the tasks of its handlers, and its end.
//!
//! `in_flight` decides what to send to the server and when; this file only carries that out.
//!
//! Invariant: it never waits for room to send without also receiving, so it and the server cannot block each other.

mod handlers;
mod jobs;
mod messages;

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use highwater_proto::v1;
use highwater_proto::v1::work_request::Kind;
use highwater_types::TopicName;
use tokio_util::task::AbortOnDropHandle;

use self::jobs::Jobs;
use super::Handler;
use super::config::WorkerBuilder;
use super::error::WorkError;
use super::handle::{Shared, WorkerStats};
use super::idle_check::IdleCheck;
use crate::client;
use crate::clock::{self, Instant};
use crate::connection::{Purpose, StreamSlot};
use crate::error::Failure;
use crate::event::Subject;
use crate::leader_locator::LeaderLocator;
use crate::leaderless;
use crate::queue::queue_service;
use crate::stream::OpenStream;
use crate::unknown_topic::explain_failure;

type WorkStream = OpenStream<v1::WorkRequest, v1::WorkResponse>;

/// See the module's documentation.
pub(super) struct WorkerSession {
    client: Arc<client::Shared>,
    shared: Arc<Shared>,
    topic: TopicName,
    settings: WorkerBuilder,
    /// The worker's name: if the server chose it, the worker keeps it for later streams.
    name: String,
    slot: StreamSlot,
    locator: LeaderLocator,
    jobs: Jobs,
    idle_check: IdleCheck,
    /// True once the server was notified on this stream that the worker stops.
    is_drain_sent: bool,
    /// True if this stream began while the worker was stopping. It has no credit, and the server would end it at once
    /// when notified, because the messages in progress came on another stream.
    is_drain_deferred: bool,
    /// The time when this stream counts as closed, even if the server does not end it.
    close_at: Option<Instant>,
    /// Reports partitions without a leader: they deliver no messages, and the server gives no reason.
    _leaderless: AbortOnDropHandle<()>,
}

/// The reason why a stream ended.
enum StreamEnd {
    /// The worker was stopped, and all outcomes are answered.
    Done,
    Broken(Failure),
    /// The worker cannot continue.
    Fatal(Box<WorkError>),
}

impl From<Failure> for StreamEnd {
    fn from(failure: Failure) -> Self {
        Self::Broken(failure)
    }
}

impl WorkerSession {
    pub(super) fn new(settings: WorkerBuilder, shared: Arc<Shared>, handler: Handler) -> Result<Self, WorkError> {
        let invalid = |reason| WorkError::Settings { group: settings.group.clone(), reason };
        if settings.group.is_empty() {
            return Err(invalid("the group name is empty"));
        }
        if settings.concurrency == 0 {
            return Err(invalid("the concurrency must be at least 1"));
        }
        let topic = TopicName::new(&settings.topic)
            .map_err(|reason| WorkError::InvalidTopicName { name: settings.topic.clone(), reason })?;
        let client = Arc::clone(&settings.client.shared);
        let subject = Subject::whole(format!("queue group {} of topic {topic}", settings.group));
        Ok(Self {
            slot: client.connections.slot(Purpose::Read),
            locator: LeaderLocator::new(&client.connections, subject),
            _leaderless: leaderless::report_periodically(&client, vec![settings.topic.clone()]),
            jobs: Jobs::new(&settings, Arc::clone(&shared), handler),
            client,
            shared,
            topic,
            name: settings.name.clone(),
            idle_check: IdleCheck::new(&settings),
            is_drain_sent: false,
            is_drain_deferred: false,
            close_at: None,
            settings,
        })
    }

    /// Runs until the worker is stopped, the queue is empty, or the worker cannot continue.
    pub(super) async fn run(mut self) -> Result<WorkerStats, WorkError> {
        loop {
            let (server, failure) = match self.connect().await {
                None => break,
                Some(Err(failed)) => failed,
                Some(Ok(mut stream)) => match self.serve(&mut stream).await {
                    StreamEnd::Done => break,
                    StreamEnd::Fatal(error) => return Err(*error),
                    StreamEnd::Broken(failure) => (stream.route.server, failure),
                },
            };
            if !self.recover(&server, failure).await? {
                break;
            }
        }
        // Without a stream, the remaining outcomes cannot be sent.
        self.jobs.in_flight.on_break();
        self.shared.count(|stats| stats.lost += self.jobs.in_flight.remaining() as u64);
        Ok(self.shared.stats())
    }

    /// Opens a stream; `None` if the worker has stopped before its request is sent. A request that was sent is awaited:
    /// it creates the queue group, which must not happen after the program has seen the worker end.
    async fn connect(&mut self) -> Option<Result<WorkStream, (Arc<str>, Failure)>> {
        (self.is_drain_sent, self.close_at) = (false, None);
        self.is_drain_deferred = self.jobs.is_draining();
        let now = clock::now();
        let open = v1::WorkOpen {
            topic: self.settings.topic.clone(),
            group: self.settings.group.clone(),
            worker: self.name.clone(),
            credit: self.jobs.in_flight.begin(now),
            ..v1::WorkOpen::default()
        };
        let is_sent = AtomicBool::new(false);
        let call = |channel, requests: tonic::Request<_>| {
            is_sent.store(true, Ordering::Relaxed);
            // Any node serves a worker, whichever nodes lead, so the metadata that requests a redirect is left out.
            async move { queue_service(channel).work(requests.into_inner()).await }
        };
        let deadline = now + self.client.request_timeout;
        let mut opening = pin!(self.locator.open_stream(&self.slot, deadline, Some(request(Kind::Open(open))), call));
        match self.jobs.during(&mut opening).await {
            None if is_sent.load(Ordering::Relaxed) => Some(opening.await),
            opened => opened,
        }
    }

    /// Serves a stream until it breaks or the worker has stopped.
    async fn serve(&mut self, stream: &mut WorkStream) -> StreamEnd {
        let stop = self.shared.stop.clone();
        loop {
            let now = clock::now();
            self.jobs.update(now);
            if let Err(end) = self.run_timers(stream, now) {
                return end;
            }
            let is_full = stream.send_all(|| self.next_request(now).map(request));
            if self.has_drained() {
                self.close_at.get_or_insert(now + self.client.request_timeout);
            }
            let wake_at = self.next_deadline(now);
            let result = tokio::select! {
                biased;
                message = stream.responses.message() => self.on_message(stream.received(message)),
                () = self.jobs.handlers.finished() => Ok(()),
                () = stop.cancelled(), if !self.jobs.is_draining() => {
                    self.jobs.start_draining();
                    Ok(())
                }
                is_empty = self.idle_check.result() => self.on_idle_checked(is_empty),
                // If the channel is closed, the stream broke, and its responses contain the reason.
                Ok(_room) = stream.requests.reserve(), if is_full => Ok(()),
                () = tokio::time::sleep_until(wake_at) => Ok(()),
            };
            if let Err(end) = result {
                return end;
            }
        }
    }

    fn run_timers(&mut self, stream: &WorkStream, now: Instant) -> Result<(), StreamEnd> {
        let answer_timeout = self.client.request_timeout;
        if self.jobs.in_flight.unanswered_since().is_some_and(|since| now >= since + answer_timeout) {
            return Err(stream.broken("the server did not confirm message outcomes in time").into());
        }
        if self.jobs.in_flight.is_empty() && !self.jobs.is_draining() {
            self.idle_check.on_idle(now);
        } else {
            self.idle_check.reset();
        }
        // The server ends the stream after it has processed everything. The limit covers a server that does not.
        if self.has_drained() && self.close_at.is_some_and(|at| now >= at) {
            return Err(StreamEnd::Done);
        }
        Ok(())
    }

    /// Returns whether the server knows that the worker stops, and has confirmed all outcomes.
    fn has_drained(&self) -> bool {
        self.is_drain_sent && self.jobs.in_flight.is_empty()
    }

    /// Returns the next message to send now, if any.
    fn next_request(&mut self, now: Instant) -> Option<Kind> {
        if let Some(batch) = self.jobs.in_flight.next_batch(now) {
            return Some(Kind::Settle(batch));
        }
        if let Some(messages) = self.jobs.in_flight.next_credit(now) {
            return Some(Kind::Credit(v1::MessageCredit { messages, ..Default::default() }));
        }
        let may_drain = !self.is_drain_deferred || self.jobs.in_flight.is_empty();
        let must_drain = self.jobs.is_draining() && !self.is_drain_sent && may_drain;
        self.is_drain_sent |= must_drain;
        must_drain.then_some(Kind::Drain(v1::WorkDrain {}))
    }

    fn next_deadline(&self, now: Instant) -> Instant {
        let answer = self.jobs.in_flight.unanswered_since().map(|since| since + self.client.request_timeout);
        let all = [self.jobs.in_flight.next_deadline(), answer, self.idle_check.next_deadline(), self.close_at];
        all.into_iter().flatten().fold(self.jobs.next_deadline(now), Instant::min)
    }

    /// Handles a stream that broke or could not be opened. Returns whether to try again.
    async fn recover(&mut self, server: &Arc<str>, failure: Failure) -> Result<bool, WorkError> {
        let (topic, group) = (self.settings.topic.clone(), self.settings.group.clone());
        let failure = explain_failure(&self.settings.client, &topic, failure).await;
        if !failure.is_retryable() {
            return Err(WorkError::from_failure(topic, group, failure));
        }
        tracing::warn!(%topic, %group, %server, %failure, "the work was interrupted");
        self.shared.count(|stats| stats.reconnects += 1);
        self.jobs.in_flight.on_break();
        self.idle_check.reset();
        if let Some(after) = self.locator.elapsed_timeout(self.settings.retry_timeout) {
            return Err(WorkError::Unavailable { topic, group, after, last: failure.to_string() });
        }
        let pause = self.locator.on_failure(server, &failure);
        Ok(self.jobs.during(tokio::time::sleep(pause)).await.is_some())
    }
}

fn request(kind: Kind) -> v1::WorkRequest {
    v1::WorkRequest { kind: Some(kind) }
}
