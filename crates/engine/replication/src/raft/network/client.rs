//! The client through which openraft reaches another replica of a Raft group, over the node's links to its peers.
//!
//! - Appends are pipelined (`appends`). openraft backs off inside the stream of requests, so the stream has to be
//!   polled before anything may fail. A stream that fails always ends with an error, because openraft takes a silent
//!   end for success.
//! - Heartbeats and votes use the urgent lane. Heartbeats share frames with those of other Raft groups.
//! - Every refusal of the other node, above all an unknown Raft group, is reported to openraft as an unreachable node.

use std::pin::Pin;
use std::time::Duration;

use futures_util::{Stream, StreamExt};
use highwater_storage::LogKey;
use highwater_types::{EntryId, NodeId, Term};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::appends::Appends;
use super::common_entries::CommonEntries;
use crate::peer::{Answer, Frame, Lane, PeerError, Peers, Timing};
use crate::raft::catch_up::{CatchUp, Progress};
use crate::raft::config::HEARTBEAT_MS;
use crate::raft::damage::placeholder_in;
use crate::raft::frozen_state::FrozenState;
use crate::raft::inherited::Inherited;
use crate::raft::power_loss::{LogEnd, VotersLoss};
use crate::raft::raft_groups::{SharedGroup, WeakRaftGroups};
use crate::raft::state_transfer::saved_state;
use crate::raft::types::{LogId, Snapshot, TypeConfig, Vote, log_id};
use crate::raft::view::View;
use crate::raft::wire::{self, AppendResponse, Reply, Request, SnapshotPart};
use crate::runtime::blocking;

/// The timeout of an append. A disk may be slow; a hanging peer is noticed by its silence long before.
pub(super) const APPEND_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout of a part of a snapshot, including the last one, which is answered only after the installation.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(30);
/// The pace at which a slow replica restores and saves a snapshot, before it answers the last part.
const INSTALLED_BYTES_PER_SECOND: u64 = 4 << 20;
/// The size of the parts in which a snapshot is sent, so that appends of other Raft groups pass in between.
const SNAPSHOT_PART_BYTES: usize = 1024 * 1024;
/// The time that appends wait for a link to a node that is away, before openraft tries them again. A node has thousands
/// of Raft groups, and all of them would retry.
const LINK_TIMEOUT: Duration = Duration::from_secs(1);
/// The pauses between attempts to reach an unreachable peer. The last one repeats.
const BACKOFF_MS: [u64; 5] = [10, 20, 50, 100, 200];

pub(super) type Rpc = RPCError<TypeConfig>;
pub(super) type Appended = Result<AppendResult<TypeConfig>, Rpc>;
type Responses<'s> = Pin<Box<dyn Stream<Item = Appended> + Send + 's>>;
type Opening<'s> = Pin<Box<dyn Future<Output = Result<Responses<'s>, Rpc>> + Send + 's>>;

/// The factory of the clients for the other replicas of one Raft group.
#[derive(Clone)]
pub(crate) struct GroupNetwork {
    peers: Option<Peers>,
    key: LogKey,
    catch_up: CatchUp,
    groups: WeakRaftGroups,
    common: CommonEntries,
    pub(crate) voters_loss: VotersLoss,
    core: OfCore,
}

/// What the clients of a core know about it.
#[derive(Clone, Default)]
struct OfCore {
    inherited: Inherited,
    stopped: CancellationToken,
}

impl GroupNetwork {
    pub(super) fn new(peers: Option<Peers>, key: LogKey, catch_up: CatchUp, groups: WeakRaftGroups) -> Self {
        Self {
            peers,
            key,
            catch_up,
            groups,
            common: CommonEntries::default(),
            voters_loss: VotersLoss::default(),
            core: OfCore::default(),
        }
    }

    /// Returns the network of one core. Its appends end when `stopped` is cancelled.
    pub(in crate::raft) fn for_core(self, inherited: Inherited, stopped: CancellationToken) -> Self {
        Self { core: OfCore { inherited, stopped }, ..self }
    }

    /// Asks another replica for the end of its log.
    pub(crate) async fn log_end(&self, node: NodeId) -> Option<LogEnd> {
        let client = self.client(node.get(), Lane::Urgent);
        match client.call(Lane::Urgent, Timing::Soon, &Request::LogEnd, LINK_TIMEOUT).await {
            Ok(Reply::LogEnd(end)) => Some(end),
            _ => None,
        }
    }

    /// Asks a node to confirm that its replica has this generation. The error is a text.
    pub(crate) async fn admit(&self, node: NodeId, generation: u32, committed: EntryId) -> Result<(), String> {
        let (client, request) = (self.client(node.get(), Lane::Urgent), Request::Admit { generation, committed });
        match client.call(Lane::Urgent, Timing::Now, &request, LINK_TIMEOUT).await {
            Ok(Reply::Admitted) => Ok(()),
            Ok(_) => Err(unexpected().to_string()),
            Err(error) => Err(error.to_string()),
        }
    }

    /// Returns the client with which a steady leader reaches a peer.
    pub(in crate::raft) fn for_appends(&self, node: NodeId) -> ReplicaClient {
        self.client(node.get(), Lane::Bulk)
    }

    /// Spares a resumed core most of its search for the entries that the peers have.
    pub(in crate::raft) fn note_matched(&self, view: &View) {
        self.common.replace(view.peers.iter().filter_map(|peer| Some((peer.node, peer.matched?))).collect());
    }

    /// Sets whether the node's timer visits the replica.
    pub(in crate::raft) fn set_timed(&self, is_timed: bool) {
        if let Some(groups) = self.groups.upgrade() {
            groups.set_timed(self.key, is_timed);
        }
    }

    fn client(&self, target: u64, lane: Lane) -> ReplicaClient {
        let (peers, target, progress) = (self.peers.clone(), NodeId::new(target), Progress::new(self.catch_up.clone()));
        let (voters_loss, groups) = (self.voters_loss.clone(), self.groups.clone());
        ReplicaClient {
            peers,
            key: self.key,
            target,
            lane,
            progress,
            common: self.common.clone(),
            core: self.core.clone(),
            voters_loss,
            groups,
            uncommitted_pauses: 0,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for GroupNetwork {
    type Network = ReplicaClient;

    async fn new_client(&mut self, target: u64, (): &()) -> ReplicaClient {
        self.client(target, Lane::Bulk)
    }

    async fn new_heartbeat_client(&mut self, target: u64, (): &()) -> ReplicaClient {
        self.client(target, Lane::Urgent)
    }
}

/// A client for one replica of one Raft group.
pub(crate) struct ReplicaClient {
    peers: Option<Peers>,
    pub(super) key: LogKey,
    target: NodeId,
    /// The lane of its appends.
    lane: Lane,
    pub(in crate::raft) progress: Progress,
    common: CommonEntries,
    core: OfCore,
    voters_loss: VotersLoss,
    groups: WeakRaftGroups,
    /// How often in a row the replica has lacked a damaged entry that is not known to be committed.
    pub(super) uncommitted_pauses: u32,
}

impl ReplicaClient {
    fn peers(&self) -> Result<&Peers, PeerError> {
        self.peers.as_ref().ok_or(PeerError::UnknownNode { node: self.target })
    }

    /// Returns this node's part of the Raft group, unless its replica has stopped.
    pub(super) fn own_group(&self) -> Option<SharedGroup> {
        self.groups.upgrade()?.get(self.key)
    }

    /// Sends a request and waits for its reply.
    async fn call(&self, lane: Lane, timing: Timing, request: &Request, within: Duration) -> Result<Reply, Rpc> {
        let sent = async {
            let body = wire::encode_request(self.key, request);
            let peers = self.peers().map_err(unreachable)?;
            let mut answer = peers.send_raft(self.target, lane, timing, body, within).await.map_err(unreachable)?;
            reply(answer.get().await)
        };
        match timeout(within, sent).await {
            Ok(reply) => reply,
            Err(_) => Err(self.timed_out(within)),
        }
    }

    /// Puts an encoded append on the link. If it has entries, `is_late` says whether all of them are committed already.
    pub(in crate::raft) async fn send_append(&self, body: Frame, is_late: Option<bool>) -> Result<Answer, Rpc> {
        if let Some(is_late) = is_late {
            self.progress.send(body.len(), is_late).await;
        }
        let sent =
            self.peers().map_err(unreachable)?.send_raft(self.target, self.lane, Timing::Now, body, APPEND_TIMEOUT);
        timeout(APPEND_TIMEOUT, sent).await.map_err(|_| self.timed_out(APPEND_TIMEOUT))?.map_err(unreachable)
    }

    /// Sends an append without entries, and waits for its reply.
    pub(in crate::raft) async fn send_heartbeat(&self, request: &Request, timing: Timing) -> Result<Reply, Rpc> {
        self.call(Lane::Urgent, timing, request, Duration::from_millis(HEARTBEAT_MS)).await
    }

    pub(super) fn timed_out(&self, within: Duration) -> Rpc {
        let (node, ms) = (self.target, within.as_millis());
        RPCError::Unreachable(Unreachable::from_string(format!("node {node} did not answer within {ms} ms")))
    }

    pub(super) async fn heartbeat(&self, request: AppendEntriesRequest<TypeConfig>, within: Duration) -> Appended {
        let prev = request.prev_log_id;
        match self.call(Lane::Urgent, Timing::Soon, &Request::Append(request), within).await? {
            Reply::Append(response) => self.append_result(response, prev, prev),
            _ => Err(unexpected()),
        }
    }

    /// Converts the answer to an append of the entries after `prev`, up to and including `last`.
    pub(super) fn append_result(&self, response: AppendResponse, prev: Option<LogId>, last: Option<LogId>) -> Appended {
        // The answer to a heartbeat does not guide the search.
        let common = if self.lane == Lane::Bulk { self.common.take(self.target) } else { None };
        match response {
            AppendResponse::Success => Ok(Ok(last)),
            AppendResponse::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote))),
            AppendResponse::Conflict => {
                // No entry before the first one can conflict.
                let prev = prev.ok_or_else(unexpected)?;
                let hint = common.map(|id| ConflictHint::new(vec![self.core.inherited.mark(log_id(id))]));
                Ok(Err(AppendError::Conflict { log_id: prev, hint }))
            }
        }
    }
}

pub(super) fn unreachable(error: PeerError) -> Rpc {
    RPCError::Unreachable(Unreachable::new(&error))
}

pub(super) fn unexpected() -> Rpc {
    RPCError::Unreachable(Unreachable::from_string("the other node sent the wrong kind of reply"))
}

pub(super) fn reply(answer: Result<Frame, PeerError>) -> Result<Reply, Rpc> {
    let frame = answer.map_err(unreachable)?;
    match wire::decode_reply(frame).map_err(|error| RPCError::Unreachable(Unreachable::new(&error)))? {
        // The core reports commits to every follower, whether it has readers or not.
        Reply::AppendedForReaders => Ok(Reply::Append(AppendResponse::Success)),
        other => Ok(other),
    }
}

impl RaftNetworkV2<TypeConfig> for ReplicaClient {
    type SnapshotData = FrozenState;

    async fn append_entries(&mut self, request: AppendEntriesRequest<TypeConfig>, option: RPCOption) -> Appended {
        let prev = request.prev_log_id;
        let last = request.last_log_id();
        match self.call(self.lane, Timing::Now, &Request::Append(request), option.soft_ttl()).await? {
            Reply::Append(response) => self.append_result(response, prev, last),
            _ => Err(unexpected()),
        }
    }

    fn stream_append<'s, S>(&'s mut self, mut input: S, option: RPCOption) -> Opening<'s>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let only = |answer| Box::pin(futures_util::stream::iter([Ok(answer)])) as Responses<'s>;
        let stopped = self.core.stopped.clone();
        let opening = async move {
            // openraft backs off inside this stream, so it has to be polled before anything may fail.
            let Some(first) = input.next().await else {
                return Ok(Box::pin(futures_util::stream::empty()) as Responses<'s>);
            };
            if self.lane == Lane::Urgent {
                return self.heartbeat(first, option.soft_ttl()).await.map(only);
            }
            let peers = self.peers().map_err(unreachable)?.clone();
            peers.wait_until_up(self.target, LINK_TIMEOUT).await;
            if let Some(entry) = placeholder_in(&first.entries) {
                return self.ask_for_damaged(first, entry).await.map(only);
            }
            // openraft begins its next stream with the request that ends this one.
            let input = input.take_while(|request| std::future::ready(placeholder_in(&request.entries).is_none()));
            let appends = Appends::new(self, peers, input, first);
            Ok(Box::pin(futures_util::stream::unfold(appends, Appends::next)) as Responses<'s>)
        };
        Box::pin(async move {
            let opened = stopped.run_until_cancelled(opening).await;
            let responses = opened.unwrap_or_else(|| Err(unreachable(PeerError::Stopped)))?;
            Ok(Box::pin(responses.take_until(stopped.cancelled_owned())) as Responses<'s>)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        match self.call(Lane::Urgent, Timing::Now, &Request::Vote(request.clone()), option.soft_ttl()).await? {
            Reply::VoteAfterLoss(response, lost_below) => {
                self.voters_loss.note(Term::new(response.vote.leader_id.term), lost_below);
                Ok(response)
            }
            Reply::Vote(response) => {
                self.common.note_vote(self.target, &request, &response);
                Ok(response)
            }
            _ => Err(unexpected()),
        }
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Rpc> {
        // The default implementation would grant the pre-vote without a request.
        let reply = self.call(Lane::Urgent, Timing::Now, &Request::PreVote(request), option.soft_ttl()).await;
        let is_granted = matches!(&reply, Ok(Reply::Vote(response)) if response.vote_granted);
        if !is_granted && let Some(group) = self.own_group() {
            group.timer.lock().campaign_refused();
        }
        match reply? {
            Reply::Vote(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_in_parts(vote, snapshot, Request::Snapshot) => Ok(sent?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Rpc> {
        match self.call(Lane::Urgent, Timing::Now, &Request::TransferLeader(request), option.soft_ttl()).await? {
            Reply::TransferLeader(response) => Ok(response),
            _ => Err(unexpected()),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        let longest = BACKOFF_MS.last().copied().into_iter().cycle();
        Some(Backoff::new(BACKOFF_MS.into_iter().chain(longest).map(Duration::from_millis)))
    }
}

impl ReplicaClient {
    /// Sends the state of this replica's checkpoint, which the other replica needs before it takes joined entries.
    pub(super) async fn send_state(&self, vote: Vote) -> Result<(), Rpc> {
        let failed = |reason: String| RPCError::Unreachable(Unreachable::from_string(reason));
        let log = self.own_group().map(|group| group.log.clone());
        let log = log.ok_or_else(|| failed("this replica is not running".to_owned()))?;
        let state = blocking(move || saved_state(&log)).await.map_err(|error| failed(error.to_string()))?;
        let state = state.map_err(|reason| {
            tracing::warn!(log = %self.key, node = %self.target, reason, "cannot read the checkpoint for a replica");
            failed(reason)
        })?;
        self.send_in_parts(vote, state, Request::State).await.map(drop)
    }

    async fn send_in_parts(
        &self,
        vote: Vote,
        snapshot: Snapshot,
        request: fn(SnapshotPart) -> Request,
    ) -> Result<SnapshotResponse<TypeConfig>, Rpc> {
        let Snapshot { meta, snapshot } = snapshot;
        let failed = |reason: &str| RPCError::Unreachable(Unreachable::from_string(reason));
        let mut rest = snapshot.into_bytes().await.map_err(failed)?;
        let total_bytes = rest.len() as u64;
        loop {
            let position = total_bytes - rest.len() as u64;
            let bytes = rest.split_to(rest.len().min(SNAPSHOT_PART_BYTES));
            let part = SnapshotPart { vote, meta: meta.clone(), position, total_bytes, bytes };
            let installing_s = if rest.is_empty() { total_bytes / INSTALLED_BYTES_PER_SECOND } else { 0 };
            let limit = SNAPSHOT_TIMEOUT + Duration::from_secs(installing_s);
            match self.call(Lane::Bulk, Timing::Now, &request(part), limit).await? {
                Reply::Snapshot(response) => return Ok(response),
                Reply::SnapshotPart if !rest.is_empty() => {}
                _ => return Err(unexpected()),
            }
        }
    }
}
