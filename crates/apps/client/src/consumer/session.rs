//! The task of a consumer: its stream to the group's coordinator, its reconnects, its timeouts, and the listener.
//!
//! The [`State`] decides what to send and what a message means; this file only carries that out. The task keeps running
//! while the program processes a record, so heartbeats and commits are not delayed.
//!
//! Invariant: it never waits for room to send without also receiving, so it and the server cannot block each other.

mod messages;

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::group_service_client::GroupServiceClient;
use highwater_proto::v1::session_request::Kind;
use highwater_types::{ErrorCode, limits};
use tokio_util::task::AbortOnDropHandle;

use super::config::ConsumerBuilder;
use super::error::ConsumeError;
use super::poll_monitor::PollMonitor;
use super::shared::Shared;
use super::state::{Phase, State};
use crate::clock::{self, Instant};
use crate::connection::StreamSlot;
use crate::error::Failure;
use crate::leader_locator::LeaderLocator;
use crate::stream::OpenStream;

type SessionStream = OpenStream<v1::SessionRequest, v1::SessionResponse>;

/// The number of heartbeats per session timeout.
const HEARTBEATS_PER_SESSION_TIMEOUT: u32 = 3;

/// See the module's documentation.
pub(super) struct ConsumerSession {
    pub(super) settings: ConsumerBuilder,
    pub(super) shared: Arc<Shared>,
    pub(super) slot: StreamSlot,
    /// Finds the coordinator.
    pub(super) locator: LeaderLocator,
    pub(super) poll_monitor: PollMonitor,
    /// Reports partitions without a leader, because the group does not report them.
    pub(super) _leaderless: AbortOnDropHandle<()>,
    /// The reason why the last commit failed, for the program that closes the consumer.
    pub(super) commit_error: Option<ConsumeError>,
}

/// The times when the next actions on a stream are due.
struct Timers {
    heartbeat: Instant,
    commit: Option<Instant>,
    /// The time by which the member must be in a generation; otherwise the stream is given up.
    join: Instant,
    /// The time when the stream counts as closed, even if the server does not end it.
    leave: Option<Instant>,
}

impl Drop for ConsumerSession {
    fn drop(&mut self) {
        // Also runs if the task panicked or was cancelled, so that no caller waits forever.
        self.shared.with(|state| {
            if state.phase != Phase::Ended {
                let error = state.ended();
                state.end(Some(error));
            }
        });
    }
}

impl ConsumerSession {
    /// Runs until the program closes or drops the consumer, or until the group refuses it permanently.
    pub(super) async fn run(mut self) -> Result<(), ConsumeError> {
        let result = self.keep_open().await;
        self.shared.with(|state| state.end(result.clone().err()));
        result
    }

    async fn keep_open(&mut self) -> Result<(), ConsumeError> {
        let shared = Arc::clone(&self.shared);
        loop {
            let (server, failure) = match unless_abandoned(&shared, self.connect()).await {
                None => return Ok(()),
                Some(Err(failed)) => failed,
                Some(Ok(mut stream)) => match self.serve(&mut stream).await {
                    Ok(()) => return self.close_result(),
                    Err(failure) => (stream.route.server, failure),
                },
            };
            if !self.recover(&server, failure).await? {
                return Ok(());
            }
        }
    }

    /// Returns the timeout for the answer to a commit, for opening a stream, and for the end of the stream after leaving.
    fn answer_timeout(&self) -> Duration {
        self.settings.client.shared.request_timeout
    }

    fn heartbeat_interval(&self) -> Duration {
        // Frequent enough that a hanging program is noticed in time.
        (self.settings.session_timeout / HEARTBEATS_PER_SESSION_TIMEOUT).min(self.settings.processing_timeout / 2)
    }

    async fn connect(&mut self) -> Result<SessionStream, (Arc<str>, Failure)> {
        let open = self.shared.with(|state| state.begin(self.settings.session_open()));
        let deadline = clock::now() + self.answer_timeout();
        let call = async move |channel, requests| {
            let mut service = GroupServiceClient::new(channel)
                .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
                .max_encoding_message_size(limits::MESSAGE_BYTES_MAX);
            service.session(requests).await
        };
        self.locator.open_stream(&self.slot, deadline, Some(request(Kind::Open(open))), call).await
    }

    /// Returns the result of closing the consumer: an error if the last records may not be committed.
    fn close_result(&mut self) -> Result<(), ConsumeError> {
        match self.commit_error.take() {
            Some(error) => Err(error),
            None if self.shared.with(|state| state.commits.is_settled()) => Ok(()),
            None => {
                Err(ConsumeError::NotLeft { group: self.settings.open.group.clone(), after: self.answer_timeout() })
            }
        }
    }

    /// Serves a stream until the member has left, or the stream breaks.
    async fn serve(&mut self, stream: &mut SessionStream) -> Result<(), Failure> {
        let now = clock::now();
        let mut timers = Timers {
            heartbeat: now + self.heartbeat_interval(),
            commit: self.settings.commit.interval().map(|interval| now + interval),
            join: now + self.settings.rebalance_timeout + self.answer_timeout(),
            leave: None,
        };
        loop {
            let now = clock::now();
            self.advance_revocations(now);
            self.run_timers(stream, &mut timers, now)?;
            let is_full = stream.send_all(|| self.shared.with(|state| state.next_request(now)).map(request));
            if self.has_left(&mut timers, now) {
                return Ok(());
            }
            let wake_at = self.next_deadline(&timers);
            tokio::select! {
                biased;
                message = stream.responses.message() => {
                    if self.on_message(stream.received(message))? {
                        return Ok(());
                    }
                }
                () = self.shared.task_woken() => {}
                // If the channel is closed, the stream broke, and its responses contain the reason.
                Ok(_room) = stream.requests.reserve(), if is_full => {}
                // The group keeps the membership while this consumer reconnects to the coordinator directly.
                () = self.locator.leader_reachable() => return Err(stream.broken("the coordinator is reachable")),
                () = tokio::time::sleep_until(wake_at) => {}
            }
        }
    }

    fn advance_revocations(&mut self, now: Instant) {
        while let Some(partitions) = self.shared.with(|state| state.ready_revocation(now)) {
            if !partitions.is_empty() {
                self.settings.listener.revoked(&partitions);
            }
            self.shared.with(|state| state.on_revocation_reported(now));
        }
    }

    fn run_timers(&mut self, stream: &SessionStream, timers: &mut Timers, now: Instant) -> Result<(), Failure> {
        let (is_joined, unanswered_since) =
            self.shared.with(|state| (state.is_joined, state.commits.unanswered_since()));
        if timers.leave.is_some() {
            return Ok(());
        }
        if !is_joined {
            let is_late = now >= timers.join;
            return if is_late { Err(stream.broken("the group did not accept the member in time")) } else { Ok(()) };
        }
        if unanswered_since.is_some_and(|since| now >= since + self.answer_timeout()) {
            return Err(stream.broken("a commit was not answered in time"));
        }
        if timers.commit.is_some_and(|at| now >= at) {
            timers.commit = self.settings.commit.interval().map(|interval| now + interval);
            self.shared.with(|state| state.commit_done(|_| true));
        }
        if now >= timers.heartbeat {
            timers.heartbeat = now + self.heartbeat_interval();
            let (polls, has_waiting_records) = self.shared.with(|state| state.poll_status());
            if self.poll_monitor.check(polls, has_waiting_records, now) {
                tracing::warn!(group = %self.settings.open.group, "the processing timeout expired; heartbeats stop");
            } else {
                // If the connection is full, the waiting messages also prove that this member is alive.
                let _ = stream.requests.try_send(request(Kind::Heartbeat(v1::SessionHeartbeat {})));
            }
        }
        Ok(())
    }

    /// Returns whether the member has left, or has waited long enough for the server to end the stream.
    fn has_left(&mut self, timers: &mut Timers, now: Instant) -> bool {
        let (phase, sends_leave) = self.shared.with(|state| (state.phase, state.sends_leave()));
        let mut is_late = || now >= *timers.leave.get_or_insert(now + self.answer_timeout());
        phase == Phase::Leaving && (!sends_leave || is_late())
    }

    fn next_deadline(&self, timers: &Timers) -> Instant {
        let (is_joined, revocation, unanswered_since) =
            self.shared.with(|state| (state.is_joined, state.revocation_deadline(), state.commits.unanswered_since()));
        if !is_joined {
            return timers.leave.unwrap_or(timers.join);
        }
        let answer = unanswered_since.map(|since| since + self.answer_timeout());
        [timers.commit, timers.leave, revocation, answer].into_iter().flatten().fold(timers.heartbeat, Instant::min)
    }

    /// Handles a stream that broke or could not be opened. Returns whether to try again.
    async fn recover(&mut self, server: &Arc<str>, failure: Failure) -> Result<bool, ConsumeError> {
        self.shared.with(State::on_break);
        if self.locator.return_to_leader() {
            return Ok(true);
        }
        let is_fenced = matches!(&failure, Failure::Server(error)
            if matches!(error.code, ErrorCode::UnknownMember | ErrorCode::IllegalGeneration));
        if is_fenced || !failure.is_retryable() {
            self.lose_assignment();
        }
        if is_fenced {
            if self.shared.with(|state| state.phase) == Phase::Closing {
                return Err(ConsumeError::MembershipLost { group: self.settings.open.group.clone() });
            }
            tracing::warn!(group = %self.settings.open.group, %failure, "the consumer lost its membership and joins again");
            if !self.wait_for_poll().await {
                return Ok(false);
            }
        } else if !failure.is_retryable() {
            return Err(ConsumeError::from_failure(&self.settings.open.group, failure));
        } else {
            tracing::warn!(group = %self.settings.open.group, %server, %failure, "the session was interrupted");
        }
        if let Some(after) = self.locator.elapsed_timeout(self.settings.retry_timeout) {
            let (group, last) = (self.settings.open.group.clone(), failure.to_string());
            self.shared.with(|state| state.on_unavailable(ConsumeError::Unavailable { group, after, last }));
        }
        let pause = self.locator.on_failure(server, &failure);
        Ok(unless_abandoned(&self.shared, tokio::time::sleep(pause)).await.is_some())
    }

    fn lose_assignment(&mut self) {
        let lost = self.shared.with(State::on_lost);
        if !lost.is_empty() {
            self.settings.listener.lost(&lost);
        }
    }

    /// Waits until the program requests records or closes the consumer: a hanging program that joined again would only
    /// be removed again. Returns whether the consumer is still running.
    async fn wait_for_poll(&mut self) -> bool {
        if let Some(polls) = self.poll_monitor.stalled_at() {
            let hangs = |state: &mut State| {
                state.wakes_on_poll = true;
                state.poll_status().0 == polls && state.phase == Phase::Running
            };
            while self.shared.with(hangs) {
                self.shared.task_woken().await;
            }
        }
        self.shared.with(|state| state.phase) == Phase::Running
    }
}

/// Runs `work` to its end, unless the consumer is dropped before.
async fn unless_abandoned<T>(shared: &Shared, work: impl Future<Output = T>) -> Option<T> {
    tokio::pin!(work);
    while shared.with(|state| state.phase) != Phase::Abandoned {
        tokio::select! {
            result = &mut work => return Some(result),
            () = shared.task_woken() => {}
        }
    }
    None
}

fn request(kind: Kind) -> v1::SessionRequest {
    v1::SessionRequest { kind: Some(kind) }
}
