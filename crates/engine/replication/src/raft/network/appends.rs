//! Pipelines the appends to one replica: requests go out while earlier replies are awaited, up to a number and a size.
//!
//! Invariant: the results follow the order of the requests, and the stream ends after one that openraft has to act on.

use std::collections::VecDeque;

use futures_util::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::entry::RaftEntry as _;
use openraft::errors::{RPCError, Unreachable};
use openraft::raft::AppendEntriesRequest;
use tokio::time::{Instant, timeout_at};

use super::client::{APPEND_TIMEOUT, Appended, ReplicaClient, Rpc, reply, unexpected};
use crate::peer::{Answer, Frame, PeerError, Peers};
use crate::raft::config::{COMMIT_LINGER, IN_FLIGHT_BYTES_MAX, IN_FLIGHT_MAX};
use crate::raft::joined::{self, EXPANDED_ENTRY_BYTES};
use crate::raft::types::{LogId, TypeConfig, Vote};
use crate::raft::wire::{self, Reply, Request};

/// A pipeline of appends to one replica.
pub(super) struct Appends<'s, S> {
    client: &'s ReplicaClient,
    peers: Peers,
    input: S,
    /// A request that was taken from the input and is not sent yet.
    taken: Option<AppendEntriesRequest<TypeConfig>>,
    /// A request without entries, and the time at which it is sent unless one with entries comes before.
    lingering: Option<(AppendEntriesRequest<TypeConfig>, Instant)>,
    /// The last entry that was sent.
    sent: Option<LogId>,
    in_flight: VecDeque<InFlight>,
    in_flight_bytes: usize,
    /// The time when the oldest request in flight became the oldest.
    oldest_since: Instant,
    /// Set, to the leader's vote, when the replica has refused joined entries because it lacks their state.
    state_due: Option<Vote>,
    input_ended: bool,
    ended: bool,
}

struct InFlight {
    answer: Answer,
    vote: Vote,
    prev: Option<LogId>,
    last: Option<LogId>,
    bytes: usize,
}

impl<'s, S> Appends<'s, S>
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    /// Creates a pipeline that begins with the request `first`.
    pub(super) fn new(
        client: &'s ReplicaClient,
        peers: Peers,
        input: S,
        first: AppendEntriesRequest<TypeConfig>,
    ) -> Self {
        Self {
            client,
            oldest_since: peers.clock().instant(),
            peers,
            input,
            taken: Some(first),
            lingering: None,
            sent: None,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            state_due: None,
            input_ended: false,
            ended: false,
        }
    }

    /// Returns the next result, and the rest of the pipeline.
    pub(super) async fn next(mut self) -> Option<(Appended, Self)> {
        if self.ended {
            return None;
        }
        let answered = loop {
            if self.input_ended && self.taken.is_none() {
                self.taken = self.lingering.take().map(|(request, _)| request);
            }
            if let Some(request) = self.taken.take() {
                // Entries carry the commit index too, so the lingering request is obsolete.
                self.lingering = None;
                match self.send(request).await {
                    Ok(()) => continue,
                    Err(error) => break Err(error),
                }
            }
            if self.input_ended && self.in_flight.is_empty() {
                return None;
            }
            let has_room = self.in_flight.len() < IN_FLIGHT_MAX && self.in_flight_bytes < IN_FLIGHT_BYTES_MAX;
            let deadline = self.oldest_since + APPEND_TIMEOUT;
            tokio::select! {
                biased;
                answer = oldest(&mut self.in_flight, deadline), if !self.in_flight.is_empty() => {
                    match answer {
                        Some(answer) => break self.answered(answer),
                        None => break Err(self.client.timed_out(APPEND_TIMEOUT)),
                    }
                }
                () = lingered(self.lingering.as_ref()) => self.taken = self.lingering.take().map(|(request, _)| request),
                request = self.input.next(), if has_room && !self.input_ended => match request {
                    Some(request) if self.may_linger(&request) => {
                        let since = self.lingering.as_ref().map(|(_, until)| *until);
                        let until = since.unwrap_or_else(|| self.peers.clock().instant() + COMMIT_LINGER);
                        self.lingering = Some((request, until));
                    }
                    Some(request) => self.taken = Some(request),
                    None => self.input_ended = true,
                },
            }
        };
        let answered = match self.state_due.take() {
            // The refusal is reported afterwards, so that openraft sends the entries again.
            Some(vote) => self.client.send_state(vote).await.and(answered),
            None => answered,
        };
        // The stream ends after a result that openraft has to act on.
        self.ended = !matches!(answered, Ok(Ok(_)));
        Some((answered, self))
    }

    /// Returns whether a request only reports a new commit index. A probe has no entries either, but it searches for
    /// the point where the logs agree.
    fn may_linger(&self, request: &AppendEntriesRequest<TypeConfig>) -> bool {
        request.entries.is_empty() && self.sent.is_some() && request.prev_log_id == self.sent
    }

    async fn send(&mut self, request: AppendEntriesRequest<TypeConfig>) -> Result<(), Rpc> {
        let (vote, prev) = (request.vote, request.prev_log_id);
        let last = request.entries.last().map(|entry| entry.log_id()).or(prev);
        self.sent = last;
        let is_late = last <= request.leader_commit;
        // The first entry of a log has only its members.
        if is_late && prev.is_none_or(|prev| prev.index == 0) {
            self.client.progress.begin_filling();
        }
        let carries = !request.entries.is_empty();
        // Joined entries are small on the wire, but not in the memory of the replica.
        let expanded_bytes = request.entries.iter().filter_map(joined::run_of).count() * EXPANDED_ENTRY_BYTES;
        let body = wire::encode_request(self.client.key, &Request::Append(request));
        let bytes = body.len();
        let answer = self.client.send_append(body, carries.then_some(is_late)).await?;
        if self.in_flight.is_empty() {
            self.oldest_since = self.peers.clock().instant();
        }
        let bytes = bytes + expanded_bytes;
        self.in_flight_bytes += bytes;
        self.in_flight.push_back(InFlight { answer, vote, prev, last, bytes });
        Ok(())
    }

    /// Handles the answer to the oldest request, and the answers after it that have arrived as well: only the last
    /// success of them matters.
    fn answered(&mut self, mut answer: Result<Frame, PeerError>) -> Appended {
        loop {
            let Some(oldest) = self.in_flight.pop_front() else { return Err(unexpected()) };
            self.in_flight_bytes -= oldest.bytes;
            self.oldest_since = self.peers.clock().instant();
            let result = match reply(answer)? {
                Reply::Append(response) => self.client.append_result(response, oldest.prev, oldest.last)?,
                Reply::NeedsState => {
                    self.state_due = Some(oldest.vote);
                    let reason = "the replica needed the state that includes joined entries";
                    return Err(RPCError::Unreachable(Unreachable::from_string(reason)));
                }
                _ => return Err(unexpected()),
            };
            if result.is_err() {
                return Ok(result);
            }
            match self.in_flight.front_mut().and_then(|next| next.answer.try_get()) {
                Some(next) => answer = next,
                None => return Ok(result),
            }
        }
    }
}

/// Waits until the lingering request is due; forever if there is none.
async fn lingered(lingering: Option<&(AppendEntriesRequest<TypeConfig>, Instant)>) {
    match lingering {
        Some((_, until)) => tokio::time::sleep_until(*until).await,
        None => std::future::pending().await,
    }
}

/// Returns the answer to the oldest request, or `None` if it does not come in time.
async fn oldest(in_flight: &mut VecDeque<InFlight>, deadline: Instant) -> Option<Result<Frame, PeerError>> {
    let oldest = in_flight.front_mut()?;
    timeout_at(deadline, oldest.answer.get()).await.ok()
}
