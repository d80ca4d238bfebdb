//! This node's part of a Raft group, as the other nodes see it: it answers their requests.
//!
//! Never: passes a request to openraft's core that the disk has no space for. An append that finds none is the end of
//! the Raft group; a request that is refused before is only tried again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use highwater_storage::{EntryKind, Joined, Log, ReserveError, framed_bytes};
use highwater_types::{EntryId, NodeId, Term};
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteRequest};

use super::checkpoint::Saved;
use super::damage::{DamageHandler, contradicts};
use super::election_timer::IdleState;
use super::follower_reads::Readers;
use super::inbox::{Inbox, Input};
use super::incoming_snapshot::IncomingSnapshot;
use super::recovery::Recovery;
use super::replica_timer::ReplicaTimer;
use super::sleepers::Sleepers;
use super::types::{Command, RaftEntry, Snapshot, TypeConfig, entry_id};
use super::view::{SharedView, View};
use super::wire::{AppendResponse, Reply, Request, SnapshotPart};
use super::{admission, codec, joined};
use crate::disk_gate::DiskGate;
use crate::runtime::PanicScope;

/// More than what openraft writes by itself between two reservations: the members of a Raft group and their changes, and
/// the entry with which a leader begins. A caller that reserves space for other entries adds this, because reservations do
/// not add up.
pub const OWN_BYTES_MAX: u64 = 4096;

const LEADER_IS_ALIVE: &str = "its leader is alive";

/// The inbox of a replica, and what has to be checked before a request reaches it.
pub(crate) struct RaftGroup {
    pub(super) inbox: Inbox,
    pub(super) view: SharedView,
    pub(super) log: Log,
    pub(super) recovery: Recovery,
    pub(super) timer: Arc<ReplicaTimer>,
    pub(super) damage: DamageHandler,
    pub(super) disk_gate: DiskGate,
    pub(super) scope: PanicScope,
    /// The bytes of the appends that openraft has not answered yet.
    arriving_bytes: Arc<AtomicU64>,
    snapshot: IncomingSnapshot,
    /// The parts of the state that a leader sends for joined entries.
    pub(super) state: IncomingSnapshot,
    pub(super) saved: Saved,
    pub(super) readers: Readers,
}

/// The bytes of an append that openraft has not answered yet.
struct Arriving {
    all_bytes: Arc<AtomicU64>,
    bytes: u64,
}

impl Drop for Arriving {
    fn drop(&mut self) {
        self.all_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl RaftGroup {
    pub(super) fn new(
        (inbox, view, log, saved): (Inbox, SharedView, Log, Saved),
        recovery: Recovery,
        timer: Arc<ReplicaTimer>,
        damage: DamageHandler,
        disk_gate: DiskGate,
        scope: PanicScope,
    ) -> Self {
        let (arriving_bytes, snapshot) = (Arc::default(), IncomingSnapshot::default());
        let (state, readers) = (IncomingSnapshot::default(), Readers::default());
        Self {
            inbox,
            view,
            log,
            recovery,
            timer,
            damage,
            disk_gate,
            scope,
            arriving_bytes,
            snapshot,
            state,
            saved,
            readers,
        }
    }

    /// Answers a request of another node. The error is a text.
    pub(super) async fn answer(&self, from: NodeId, request: Request) -> Result<Reply, String> {
        let ban = match &request {
            Request::Vote(vote) | Request::PreVote(vote) => {
                self.recovery.election_ban(vote.last_log_id.as_ref().map(entry_id))
            }
            Request::TransferLeader(_) => self.recovery.election_ban(None),
            Request::Append(_) | Request::Snapshot(_) | Request::State(_) | Request::LogEnd | Request::Admit { .. } => {
                None
            }
        };
        if let Some(reason) = admission::refusal(&self.log, &request).or(ban) {
            return Err(reason.to_owned());
        }
        match request {
            Request::Append(append) if self.lacks_state_for(&append.entries) => Ok(Reply::NeedsState),
            Request::Append(append) => self.append(from, append).await,
            Request::LogEnd => Ok(Reply::LogEnd(self.recovery.log_end(&self.log))),
            Request::Admit { generation, committed } => admission::answer(&self.log, generation, committed).await,
            Request::Vote(request) => self.vote(request).await,
            Request::PreVote(request) => self.pre_vote(from, request).await,
            Request::TransferLeader(transfer) => self.take_over(transfer).await,
            Request::Snapshot(part) => self.take_snapshot_part(from, part).await,
            Request::State(part) => self.take_state_part(from, part).await,
        }
    }

    async fn vote(&self, mut request: VoteRequest<TypeConfig>) -> Result<Reply, String> {
        // A transfer ends the lease only of the leader that has asked for it, which is that of the previous term.
        let own = self.view.read(|view| view.vote);
        let succeeds_leader = own.committed && own.leader_id.term + 1 == request.vote.leader_id.term;
        let is_transfer = request.leadership_transfer_from.is_some() && succeeds_leader;
        request.leadership_transfer_from = is_transfer.then_some(own);
        if !is_transfer && self.has_live_leader() {
            return Err(LEADER_IS_ALIVE.to_owned());
        }
        let lost_below = self.log.lost_below();
        let response = self.inbox.core().await?.vote(request).await?;
        Ok(match lost_below {
            Some(lost_below) if response.vote_granted => Reply::VoteAfterLoss(response, lost_below),
            _ => Reply::Vote(response),
        })
    }

    async fn pre_vote(&self, from: NodeId, request: VoteRequest<TypeConfig>) -> Result<Reply, String> {
        if self.has_live_leader() || self.timer.lock().refuses_candidate(from, self.timer.now()) {
            return Err(LEADER_IS_ALIVE.to_owned());
        }
        let is_own_follower =
            self.view.read(|view| view.peer(from).is_some() && view.term().get() + 1 == request.vote.leader_id.term);
        if is_own_follower && self.view.is_steady() && self.timer.lock().defends_leadership(self.timer.now()) {
            self.inbox.notify(Input::Heartbeat);
            return Err(LEADER_IS_ALIVE.to_owned());
        }
        let response = self.inbox.core().await?.pre_vote(request).await?;
        if response.vote_granted {
            self.timer.lock().candidate_supported(self.timer.now());
        }
        Ok(Reply::Vote(response))
    }

    async fn append(&self, from: NodeId, append: AppendEntriesRequest<TypeConfig>) -> Result<Reply, String> {
        // The heartbeats of a read barrier change nothing.
        if !append.entries.is_empty() {
            self.timer.wake();
        }
        let term = Term::new(append.vote.leader_id.term);
        let sent = append.prev_log_id.iter().chain(append.entries.iter().map(|entry| &entry.log_id));
        self.check_history(from, sent.map(entry_id)).await?;
        let _arriving = self.make_room(&append.entries)?;
        let committed = append.leader_commit.as_ref().map(entry_id);
        let named = append.entries.last().map(|entry| &entry.log_id).or(append.prev_log_id.as_ref()).map(entry_id);
        let response = self.inbox.ask(|reply| Input::Append(append, reply)).await?;
        let now = self.timer.now();
        let is_success = response == AppendResponse::Success;
        if is_success {
            self.recovery.append_accepted(committed, term);
        }
        if !matches!(response, AppendResponse::HigherVote(_)) {
            self.timer.lock().append_accepted(from, term, now);
        }
        if is_success && committed.is_some() && named >= committed {
            self.readers.caught_up(now);
        }
        Ok(if is_success && self.readers.are_present(now) {
            Reply::AppendedForReaders
        } else {
            Reply::Append(response)
        })
    }

    /// Handles its part of a coalesced heartbeat. Returns whether this replica agrees that the Raft group is idle.
    pub(super) fn heartbeat_received(&self, from: NodeId, reported: IdleState, sleepers: Option<&Sleepers>) -> bool {
        let agrees = self.timer.heartbeat_received(from, reported, sleepers);
        if agrees {
            self.readers.caught_up(self.timer.now());
        }
        agrees
    }

    /// Campaigns, because the leader hands the leadership over to this replica.
    async fn take_over(&self, transfer: TransferLeaderRequest<TypeConfig>) -> Result<Reply, String> {
        if self.make_room_for_own().is_err() {
            return Err("its disk is full".to_owned());
        }
        let core = self.inbox.core().await?;
        // A resumed core does not know yet that its log is the leader's, and would wait for an append that shows it.
        if let Some(last) = transfer.last_log_id().filter(|last| self.log.state().last == Some(entry_id(last))) {
            let heartbeat = AppendEntriesRequest {
                vote: *transfer.from_leader(),
                prev_log_id: Some(*last),
                entries: Vec::new(),
                leader_commit: None,
            };
            core.append_entries(heartbeat).await?;
        }
        self.timer.lock().forget_leader();
        let response = core.handle_transfer_leader(transfer).await;
        response.map(Reply::TransferLeader)
    }

    async fn take_snapshot_part(&self, from: NodeId, part: SnapshotPart) -> Result<Reply, String> {
        let Some(snapshot) = self.snapshot.add(from, &part)? else { return Ok(Reply::SnapshotPart) };
        self.check_history(from, part.meta.last_log_id.iter().map(entry_id)).await?;
        let core = self.inbox.core().await?;
        let installed =
            core.install_full_snapshot(part.vote, Snapshot { meta: part.meta, snapshot: snapshot.into() }).await;
        installed.map(Reply::Snapshot)
    }

    /// Stops the replica if the leader's log, of which it sent this part, lacks what was committed here.
    pub(super) async fn check_history(
        &self,
        from: NodeId,
        leader_log: impl IntoIterator<Item = EntryId>,
    ) -> Result<(), String> {
        // A state that came from a leader is ahead of the log.
        if self.committed().max(self.saved.get()).is_none_or(|committed| !contradicts(leader_log, committed)) {
            return Ok(());
        }
        let reason = format!("node {from} leads, and does not have what was committed here");
        self.damage.abandon_log(&reason).await;
        Err("its log has diverged".to_owned())
    }

    /// Returns the last entry that is known here to be committed.
    pub(super) fn committed(&self) -> Option<EntryId> {
        self.view.read(|view| view.committed.max(view.applied))
    }

    /// Returns whether this replica leads, and a majority has answered its appends or its coalesced heartbeats recently.
    pub(super) fn leads_a_majority(&self) -> bool {
        let now = self.timer.now();
        let (is_leader, has_lease) = self.view.read(|view| (view.is_leader, view.has_lease(now)));
        has_lease || (is_leader && self.timer.lock().is_quiet(now))
    }

    /// Returns whether candidates are refused. The core cannot judge that: it sees neither coalesced heartbeats nor what
    /// happened before it was resumed.
    fn has_live_leader(&self) -> bool {
        let term = self.view.read(View::term);
        self.leads_a_majority() || self.timer.lock().is_leased(term, self.timer.now())
    }

    /// Returns whether the log allows a campaign. A replica on a full disk does not campaign, but votes for others,
    /// which can write.
    pub(super) fn is_able_to_lead(&self) -> bool {
        admission::may_campaign(&self.log) && self.make_room_for_own().is_ok()
    }

    /// Makes sure that the log has space for entries that openraft writes by itself, such as the one with which a leader
    /// begins.
    pub(super) fn make_room_for_own(&self) -> Result<(), ReserveError> {
        self.log.reserve(self.arriving_bytes.load(Ordering::Relaxed) + OWN_BYTES_MAX)
    }

    /// Makes sure that the log has space for these entries, and for those before them. Records leave the floor of free
    /// bytes for everything else that the node has to write, unless the Raft group would stand still without them.
    fn make_room(&self, entries: &[RaftEntry]) -> Result<Arriving, String> {
        let mut is_written = joined::once_per_run();
        let bytes = entries.iter().filter(|entry| is_written(entry)).map(bytes_in_log).sum();
        let is_urgent =
            !entries.iter().any(holds_records) || self.admit_records(bytes).map_err(|refusal| refusal.to_string())?;
        let arriving = Arriving { all_bytes: Arc::clone(&self.arriving_bytes), bytes };
        let before = self.arriving_bytes.fetch_add(bytes, Ordering::Relaxed);
        if bytes > 0 {
            let reserve = if is_urgent { Log::reserve_urgently } else { Log::reserve };
            reserve(&self.log, before + bytes).map_err(|error| error.to_string())?;
        }
        Ok(arriving)
    }
}

fn holds_records(entry: &RaftEntry) -> bool {
    matches!(&entry.payload, EntryPayload::Normal(Command::Stored(stored)) if stored.kind == EntryKind::Data)
}

/// Returns the bytes that an entry takes in the log.
fn bytes_in_log(entry: &RaftEntry) -> u64 {
    match &entry.payload {
        EntryPayload::Blank => framed_bytes(0),
        EntryPayload::Membership(membership) => framed_bytes(codec::encode_membership(membership).len()),
        EntryPayload::Normal(Command::Stored(stored)) => framed_bytes(stored.payload.len()),
        EntryPayload::Normal(Command::Joined(_)) => framed_bytes(Joined::BYTES),
        EntryPayload::Normal(Command::Proposed(proposed)) => framed_bytes(proposed.payload.len()),
    }
}
