//! Finds the leader of a partition: follows redirects, or tries one server after the other. Opens streams to it.
//!
//! ```text
//!   request ─► NOT_LEADER with an address ─► request to the leader
//!                                              └─ unreachable from here ─► the node that named it forwards
//!                  request to the leader ◄─ reachable again (`reconnect`) ◄──────────┘
//! ```
//! Owns: the choice of the next server, and the reports of operations that make no progress. The caller does the
//! waiting.
//!
//! A redirect is followed at once, so a new leader costs one extra round trip. Only a chain of redirects, which can
//! occur during an election, causes a pause, and always a short one: a new leader is there within a second or two.

mod reconnect;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use highwater_proto::REDIRECT_METADATA_KEY;
use highwater_types::ErrorCode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};

use crate::backoff::Backoff;
use crate::channel::Channel;
use crate::clock::{self, Instant};
use crate::connection::{Connections, StreamSlot};
use crate::error::Failure;
use crate::event::{DelayReporter, REPORT_AFTER, Subject};
use crate::stream::{OpenStream, REQUESTS_MAX};
use crate::topic_partition::TopicPartitionName;

/// The longest pause while a leader is searched.
const SEARCH_PAUSE_MAX: Duration = Duration::from_millis(160);
/// The number of redirects in a row that are followed without a pause.
const IMMEDIATE_REDIRECTS_MAX: u32 = 2;
/// If the client could reach a leader before and cannot for this long while other nodes still name it, only those nodes
/// reach it. After an election they would name another leader by then.
const LEADER_UNREACHABLE_AFTER: Duration = Duration::from_secs(3);
/// Longer than any timeout.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

/// The route of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Route {
    pub(crate) server: Arc<str>,
    /// True if the server forwards the call to the leader, instead of answering with the leader's address.
    pub(crate) is_forwarded: bool,
}

/// The leader that a node named or the program configured.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Leader {
    address: Arc<str>,
    /// The node that named it; `None` if it was configured.
    named_by: Option<Arc<str>>,
}

/// Finds the leader of one partition, or of anything else that has a leader.
#[derive(Debug)]
pub(crate) struct LeaderLocator {
    connections: Arc<Connections>,
    /// The thing whose leader is searched, for event texts.
    subject: Subject,
    /// True for background work, which reports no events.
    pub(crate) is_silent: bool,
    /// The partition, if the subject is one.
    partition: Option<TopicPartitionName>,
    leader: Option<Leader>,
    /// Set while the leader is unreachable and the node that named it forwards requests. Resolves with the leader's
    /// address when the client can reach it.
    reconnect: Option<AbortOnDropHandle<Arc<str>>>,
    /// The leader that can be reached again.
    reachable_leader: Option<Arc<str>>,
    /// The time when the current stream was opened.
    opened_at: Option<Instant>,
    attempts: Attempts,
}

/// The attempts since the last success.
#[derive(Debug, Default)]
struct Attempts {
    redirects: u32,
    /// The number of times that servers did not know the leader.
    unknown_leaders: u32,
    backoff: Backoff,
    /// The time of the first attempt, or of the first one after a stream that lasted.
    trying_since: Option<Instant>,
    /// The time of the first failure.
    failing_since: Option<Instant>,
    /// The latest answer of a server, if it said that no leader is available.
    unavailable: Option<(Arc<str>, Failure)>,
}

impl LeaderLocator {
    /// Creates a locator for something other than a partition.
    pub(crate) fn new(connections: &Arc<Connections>, subject: Subject) -> Self {
        Self {
            connections: Arc::clone(connections),
            subject,
            is_silent: false,
            partition: None,
            leader: None,
            reconnect: None,
            reachable_leader: None,
            opened_at: None,
            attempts: Attempts::default(),
        }
    }

    /// Creates a locator for the leader of a partition that starts with the given server, if any.
    pub(crate) fn for_partition(
        connections: &Arc<Connections>,
        partition: TopicPartitionName,
        leader: Option<Arc<str>>,
    ) -> Self {
        let subject = Subject::partition(&partition.topic, partition.partition);
        let leader = leader.map(|address| Leader { address, named_by: None });
        Self { partition: Some(partition), leader, ..Self::new(connections, subject) }
    }

    /// Returns the route for the next attempt.
    pub(crate) fn route(&self) -> Route {
        let is_forwarded = self.reconnect.is_some();
        let server = match &self.leader {
            Some(Leader { named_by: Some(forwarder), .. }) if is_forwarded => Arc::clone(forwarder),
            Some(leader) => Arc::clone(&leader.address),
            None => self.connections.current(),
        };
        Route { server, is_forwarded }
    }

    /// Opens a stream to the leader before `deadline`, and sends `first` on it. A failure comes with its server; the
    /// request had no effect, even if the transport reports a broken connection.
    pub(crate) async fn open_stream<Message, Answer, Opening>(
        &mut self,
        slot: &StreamSlot,
        deadline: Instant,
        first: Option<Message>,
        call: impl FnOnce(Channel, Request<ReceiverStream<Message>>) -> Opening,
    ) -> Result<OpenStream<Message, Answer>, (Arc<str>, Failure)>
    where
        Opening: Future<Output = Result<Response<Streaming<Answer>>, Status>>,
    {
        let route = self.route();
        let server = &route.server;
        let reporter = self.start_attempt(server);
        let opening = async {
            let channel = slot.channel(server).await?;
            let (requests, receiver) = mpsc::channel(REQUESTS_MAX);
            // Queued before the call, because a server may need it before it answers. The new channel has room for it.
            if let Some(first) = first {
                let _queued = requests.try_send(first);
            }
            let messages = ReceiverStream::new(receiver);
            let request = if route.is_forwarded { Request::new(messages) } else { redirected_request(messages) };
            // Boxed, because a call of the transport takes ten kilobytes and more, in every future that waits for it.
            match Box::pin(call(channel, request)).await.map_err(|status| Failure::from_status(server, &status)) {
                Ok(response) => Ok((requests, response.into_inner())),
                Err(Failure::Broken(error)) => Err(Failure::Unsent(error)),
                Err(failure) => Err(failure),
            }
        };
        let late = || Err(Failure::unsent(server, "the stream did not open in time"));
        let opened = reporter.observe(tokio::time::timeout_at(deadline, opening)).await.unwrap_or_else(|_| late());
        match opened {
            Ok((requests, responses)) => {
                self.opened_at = Some(clock::now());
                Ok(OpenStream { route, requests, responses })
            }
            Err(failure) => Err((route.server, failure)),
        }
    }

    /// Starts an attempt, and returns the reporter for the case that it takes long.
    pub(crate) fn start_attempt(&mut self, server: &Arc<str>) -> DelayReporter {
        let now = clock::now();
        let since = *self.attempts.trying_since.get_or_insert(now);
        // Once a server has given a reason, an attempt gets the full time. Otherwise one that has only just begun could be
        // reported as unanswered, in place of that reason.
        let due = match (self.is_silent, now < since + REPORT_AFTER && self.attempts.unavailable.is_none()) {
            (true, _) => now + NEVER,
            (false, true) => since + REPORT_AFTER,
            (false, false) => now + REPORT_AFTER,
        };
        self.connections.events.delay_reporter(self.subject.clone(), server, self.named_by(server), due)
    }

    /// Reports that a server does not answer on an open stream.
    pub(crate) fn on_silence(&self, server: &Arc<str>) {
        self.connections.events.unanswered(&self.subject, server, self.named_by(server).as_ref());
    }

    /// Notes a success. An open stream counts as one only if it lasts or returns something.
    pub(crate) fn on_success(&mut self) {
        self.attempts = Attempts::default();
    }

    /// Chooses the next server after a failure of `server`, and returns how long to wait before the next attempt.
    pub(crate) fn on_failure(&mut self, server: &Arc<str>, failure: &Failure) -> Duration {
        let failing_for = self.note_failure(server, failure);
        let code = match failure {
            Failure::Server(error) => Some(error.code),
            Failure::Unsent(_) | Failure::Broken(_) => None,
            Failure::Rejected(_) => return self.attempts.backoff.next(clock::random()),
        };
        match (code, failure.leader_address()) {
            (Some(ErrorCode::NotLeader), Some(leader)) if leader != server => {
                self.forget_leader();
                self.leader = Some(Leader { address: Arc::clone(leader), named_by: Some(Arc::clone(server)) });
                if let Some(error) = self.connections.last_error(leader) {
                    self.forward(&error.reason);
                }
                self.attempts.redirects = self.attempts.redirects.saturating_add(1);
                if self.attempts.redirects <= IMMEDIATE_REDIRECTS_MAX {
                    return Duration::ZERO;
                }
            }
            (Some(ErrorCode::NotLeader | ErrorCode::LeaderUnavailable), _) => {
                self.forget_leader();
                self.attempts.unknown_leaders = self.attempts.unknown_leaders.saturating_add(1);
                // The server may know the leader in a moment, or never, if it is cut off from the cluster.
                if self.attempts.unknown_leaders.is_multiple_of(2) {
                    self.connections.rotate(server);
                }
            }
            (None, _) if self.is_unreachable_from_here(server, failing_for) => {
                self.forward(&failure.reason());
                if self.attempts.redirects <= IMMEDIATE_REDIRECTS_MAX {
                    return Duration::ZERO;
                }
            }
            (Some(ErrorCode::ShuttingDown) | None, _) => {
                self.forget_leader();
                self.connections.rotate(server);
            }
            (Some(_), _) => return self.attempts.backoff.next(clock::random()),
        }
        self.attempts.backoff.next_up_to(SEARCH_PAUSE_MAX, clock::random())
    }

    /// Notes a failure, and reports it if nothing has worked for a while. Returns how long attempts have been failing.
    fn note_failure(&mut self, server: &Arc<str>, failure: &Failure) -> Duration {
        let now = clock::now();
        // A stream that lasted was useful, even if the server sent nothing on it.
        if self.opened_at.take().is_some_and(|at| now.duration_since(at) > REPORT_AFTER) {
            self.attempts.trying_since = None;
        }
        let failing_for = now.duration_since(*self.attempts.trying_since.get_or_insert(now));
        let is_redirect = failure.leader_address().is_some();
        if let Failure::Server(_) = failure {
            self.attempts.unavailable = failure.is_leader_unavailable().then(|| (Arc::clone(server), failure.clone()));
        }
        if failing_for >= REPORT_AFTER && !is_redirect && !self.is_silent {
            let (server, failure) = self.attempts.unavailable.as_ref().map_or((server, failure), |(by, why)| (by, why));
            self.connections.events.failed(&self.subject, server, self.named_by(server).as_ref(), failure);
        }
        failing_for
    }

    /// Returns the failure that explains best why the attempts up to `last` have failed.
    pub(crate) fn cause(&self, last: Failure) -> Failure {
        self.attempts.unavailable.as_ref().map_or(last, |(_, failure)| failure.clone())
    }

    /// Returns the retry timeout if nothing has succeeded for that long. Then the time starts again.
    pub(crate) fn elapsed_timeout(&mut self, retry_timeout: Option<Duration>) -> Option<Duration> {
        let now = clock::now();
        let since = *self.attempts.failing_since.get_or_insert(now);
        let elapsed = retry_timeout.filter(|timeout| now.duration_since(since) >= *timeout)?;
        self.attempts.failing_since = None;
        Some(elapsed)
    }

    fn named_by(&self, server: &Arc<str>) -> Option<Arc<str>> {
        self.leader.as_ref().filter(|leader| leader.address == *server)?.named_by.clone()
    }

    /// Returns whether the leader that another node named can only be reached by other nodes.
    fn is_unreachable_from_here(&self, server: &Arc<str>, failing_for: Duration) -> bool {
        self.reconnect.is_none()
            && self.named_by(server).is_some()
            && (self.connections.last_error(server).is_some() || failing_for >= LEADER_UNREACHABLE_AFTER)
    }

    /// From now on sends requests to the node that named the leader, which forwards them.
    fn forward(&mut self, reason: &str) {
        let Some(Leader { address, named_by: Some(forwarder) }) = &self.leader else { return };
        if !self.is_silent {
            self.connections.events.forwarded(&self.subject, address, forwarder, reason);
        }
        let (connections, partition) = (Arc::clone(&self.connections), self.partition.clone());
        let leader = reconnect::reachable_leader(connections, partition, Arc::clone(forwarder), Arc::clone(address));
        self.reconnect = Some(AbortOnDropHandle::new(tokio::spawn(leader)));
    }

    fn forget_leader(&mut self) {
        self.leader = None;
        self.reconnect = None;
        self.reachable_leader = None;
    }

    /// Resolves when the client can reach a leader to which another node forwards requests; never resolves while no
    /// node does. Dropping the future loses nothing.
    pub(crate) async fn leader_reachable(&mut self) {
        match &mut self.reconnect {
            Some(reconnect) if self.reachable_leader.is_none() => {
                // Only a panic or the end of the runtime can cause an error here.
                match reconnect.await {
                    Ok(leader) => self.reachable_leader = Some(leader),
                    Err(_) => std::future::pending().await,
                }
            }
            _ => std::future::pending().await,
        }
    }

    /// Returns whether the leader can be reached again, so that [`LeaderLocator::return_to_leader`] has an effect.
    pub(crate) fn can_return_to_leader(&self) -> bool {
        self.reachable_leader.is_some()
    }

    /// Sends requests to the leader directly from now on, if it can be reached again. Returns whether that is so.
    pub(crate) fn return_to_leader(&mut self) -> bool {
        let Some(address) = self.reachable_leader.take() else { return false };
        let named_by = self.leader.take().and_then(|leader| leader.named_by);
        self.forget_leader();
        self.leader = Some(Leader { address, named_by });
        true
    }
}

/// Creates a request that a node which does not lead answers with the leader's address, instead of forwarding it.
fn redirected_request<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.metadata_mut().insert(REDIRECT_METADATA_KEY, MetadataValue::from_static("1"));
    request
}
