//! Starts openraft's core from what is stored.

use std::sync::Arc;

use highwater_types::{EntryId, NodeId};
use openraft::raft::VoteRequest;
use tokio::sync::oneshot;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::raft::config::config;
use crate::raft::core_handle::CoreHandle;
use crate::raft::core_store::CoreStore;
use crate::raft::inherited::Inherited;
use crate::raft::log_store::LogStore;
use crate::raft::network::GroupNetwork;
use crate::raft::state_machine::{LentMachine, StateMachine};
use crate::raft::types::{Raft, Vote, log_id, raft_node};

/// A core that runs.
pub(in crate::raft) struct RunningCore {
    pub(in crate::raft) raft: CoreHandle,
    /// The vote that was stored when it started.
    pub(in crate::raft) first_vote: Option<Vote>,
    /// Resolves when openraft has let go of the state machine.
    pub(super) machine: oneshot::Receiver<Box<StateMachine>>,
    /// Ends the appends that are in flight. openraft would wait for their answers, and keep the log open meanwhile.
    _appends: DropGuard,
}

impl RunningCore {
    /// Starts a core. With `leads_after`, which is the last entry of the log, a leader continues its term and appends a
    /// blank entry. The error is a text.
    pub(in crate::raft) async fn start(
        (group, node): (&str, NodeId),
        network: GroupNetwork,
        store: LogStore,
        machine: Box<StateMachine>,
        leads_after: Option<EntryId>,
    ) -> Result<Self, String> {
        let config = config(group).validate().map_err(|error| error.to_string())?;
        let inherited = leads_after.map_or_else(Inherited::default, Inherited::through);
        let first_vote = store.vote().map_err(|error| error.to_string())?;
        let stopped = CancellationToken::new();
        let network = network.for_core(inherited, stopped.clone());
        let (lent, machine) = LentMachine::new(machine);
        let lent = lent.for_core(inherited, store.clone());
        let store = CoreStore::new(store, inherited, first_vote);
        let first_append = store.first_append();

        let raft = Raft::new(raft_node(node), Arc::new(config), network, store, lent).await;
        let raft = CoreHandle::new(raft.map_err(|fatal| fatal.to_string())?, inherited, first_append);
        // Its metrics are empty before its first round.
        raft.with_raft_state(|_| ()).await.map_err(|fatal| fatal.to_string())?;
        let core = Self { raft, first_vote, machine, _appends: stopped.drop_guard() };
        if let Some(last) = leads_after {
            core.continue_term(node, last).await?;
        }
        Ok(core)
    }

    /// Tells the core that its vote is committed, which makes it the leader.
    async fn continue_term(&self, node: NodeId, last: EntryId) -> Result<(), String> {
        let won = Vote::new_committed(last.term.get(), raft_node(node));
        assert_eq!(self.first_vote, Some(won), "a core continues only a term that its node has won");
        let response = self.raft.vote(VoteRequest::new(won, Some(log_id(last)))).await?;
        assert!(response.vote_granted, "a new core has no reason to refuse its own vote: {response}");
        let wait = self.raft.wait(None);
        let leads = wait.metrics(|metrics| metrics.vote >= won, "the resumed core leads").await;
        leads.map(drop).map_err(|error| error.to_string())
    }
}
