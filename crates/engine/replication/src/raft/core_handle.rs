//! Passes the requests of other nodes to a core, with their entry IDs [as that core knows them](super::inherited).

use std::collections::BTreeSet;
use std::ops::Deref;

use openraft::raft::{
    AppendEntriesRequest, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::sync::watch;

use super::inherited::Inherited;
use super::types::{Raft, Snapshot, TypeConfig, Vote};
use super::wire::AppendResponse;

/// A handle to a core. Its methods hide those of [`Raft`] that must not be called directly. They fail if the core has
/// stopped, and the error is a text.
#[derive(Clone)]
pub(super) struct CoreHandle {
    raft: Raft,
    inherited: Inherited,
    first_append: watch::Receiver<u64>,
}

impl CoreHandle {
    pub(super) const fn new(raft: Raft, inherited: Inherited, first_append: watch::Receiver<u64>) -> Self {
        Self { raft, inherited, first_append }
    }

    /// Returns as soon as the first members are in the log. The core itself answers only after it has saved its vote,
    /// which on a full disk would hold up the start of the node.
    pub(super) async fn initialize(&self, voters: BTreeSet<u64>) -> Result<(), String> {
        let mut first_append = self.first_append.clone();
        first_append.mark_unchanged();
        tokio::select! {
            biased;
            answer = self.raft.initialize(voters) => answer.map_err(|error| error.to_string()),
            Ok(()) = first_append.changed() => Ok(()),
        }
    }

    pub(super) async fn append_entries(
        &self,
        request: AppendEntriesRequest<TypeConfig>,
    ) -> Result<AppendResponse, String> {
        let request = AppendEntriesRequest {
            vote: request.vote,
            prev_log_id: self.inherited.mark_optional(request.prev_log_id),
            entries: self.inherited.mark_entries(request.entries),
            leader_commit: self.inherited.mark_optional(request.leader_commit),
        };
        self.raft.append_entries(request).await.map(AppendResponse::from).map_err(|error| error.to_string())
    }

    pub(super) async fn vote(&self, mut request: VoteRequest<TypeConfig>) -> Result<VoteResponse<TypeConfig>, String> {
        request.last_log_id = self.inherited.mark_optional(request.last_log_id);
        self.raft.vote(request).await.map_err(|error| error.to_string())
    }

    pub(super) async fn pre_vote(
        &self,
        mut request: VoteRequest<TypeConfig>,
    ) -> Result<VoteResponse<TypeConfig>, String> {
        request.last_log_id = self.inherited.mark_optional(request.last_log_id);
        self.raft.pre_vote(request).await.map_err(|error| error.to_string())
    }

    pub(super) async fn install_full_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, String> {
        let snapshot = self.inherited.mark_snapshot(snapshot);
        self.raft.install_full_snapshot(vote, snapshot).await.map_err(|error| error.to_string())
    }

    pub(super) async fn handle_transfer_leader(
        &self,
        request: TransferLeaderRequest<TypeConfig>,
    ) -> Result<TransferLeaderResponse<TypeConfig>, String> {
        let last = self.inherited.mark_optional(request.last_log_id().copied());
        let request = TransferLeaderRequest::new(*request.from_leader(), *request.to_node_id(), last);
        self.raft.handle_transfer_leader(request).await.map_err(|error| error.to_string())
    }
}

impl Deref for CoreHandle {
    type Target = Raft;

    fn deref(&self) -> &Raft {
        &self.raft
    }
}
