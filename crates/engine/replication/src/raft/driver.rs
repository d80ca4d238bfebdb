//! The task of a replica. It alternates between two ways of doing the work in its inbox (`docs/adr/025`):
//!
//! ```text
//!                 the term and the members are settled
//!   with_core ───────────────────────────────────────────► steady
//!   openraft  ◄─────────────────────────────────────────── append, count, apply
//!                 anything else: a vote, a conflict, a change of members, a purge
//! ```
//!
//! To openraft, a steady state is a restart in which nothing was lost and the log has grown. Each replica changes on its
//! own, and the messages are the same in both states.
//!
//! Invariants:
//! - The core and the steady state never run at the same time. The state machine passes from one to the other.
//! - At a change, the log has released all appends, because either side takes the log that it finds for durable.

mod parking;
mod with_core;

use std::collections::VecDeque;
use std::fmt::Display;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use futures_util::FutureExt;
use highwater_types::NodeId;
use tokio::sync::oneshot;

use self::with_core::WithCore;
use super::config::config;
use super::inbox::{Inbox, Input, Stopped};
use super::log_store::LogStore;
use super::network::GroupNetwork;
use super::proposal::Undecided;
use super::recovery::Recovery;
use super::replica_timer::ReplicaTimer;
use super::state_machine::{LentMachine, StateMachine};
use super::steady;
use super::supervisor::Supervisor;
use super::types::{Raft, raft_node};
use super::view::{SharedView, View};
use crate::planted::{Bug, is_planted};

/// What both states of a replica work with.
pub(super) struct Driver {
    pub(super) inbox: Inbox,
    /// Inputs that were taken from the inbox, and are not handled yet.
    pub(super) taken: VecDeque<Input>,
    /// The proposals that the steady state has appended, oldest first. A resumed core may decide them.
    pub(super) undecided: VecDeque<Undecided>,
    pub(super) view: SharedView,
    pub(super) network: GroupNetwork,
    pub(super) timer: Arc<ReplicaTimer>,
    pub(super) recovery: Recovery,
    pub(super) supervisor: Supervisor,
    pub(super) store: LogStore,
}

/// The reason why a driver ends.
#[derive(Debug)]
pub(super) enum End {
    Stopped,
    Failed(String),
}

impl End {
    pub(super) fn failed(reason: impl Display) -> Self {
        Self::Failed(reason.to_string())
    }
}

impl From<Stopped> for End {
    fn from(_: Stopped) -> Self {
        Self::Stopped
    }
}

/// A core that runs.
pub(super) struct RunningCore {
    pub(super) raft: Raft,
    /// Resolves when openraft has let go of the state machine.
    machine: oneshot::Receiver<Box<StateMachine>>,
}

impl RunningCore {
    /// Starts a core from what is stored. With `keeps_leading`, a leader continues its term. The error is a text.
    pub(super) async fn start(
        (group, node): (&str, NodeId),
        network: GroupNetwork,
        store: LogStore,
        machine: Box<StateMachine>,
        keeps_leading: bool,
    ) -> Result<Self, String> {
        let config = config(group, keeps_leading).validate().map_err(|error| error.to_string())?;
        let (lent, machine) = LentMachine::new(machine);
        let raft = Raft::new(raft_node(node), Arc::new(config), network, store, lent).await;
        let raft = raft.map_err(|fatal| fatal.to_string())?;
        // Its metrics are empty before its first round.
        raft.with_raft_state(|_| ()).await.map_err(|fatal| fatal.to_string())?;
        Ok(Self { raft, machine })
    }
}

impl Driver {
    /// Runs until the inbox is closed or the replica fails.
    pub(super) async fn run(mut self: Box<Self>, core: RunningCore) {
        let end = match AssertUnwindSafe(self.alternate(core)).catch_unwind().await {
            Ok(Err(end)) => end,
            Err(_panic) => End::failed("its task panicked; see the log"),
        };
        self.inbox.close();
        let last = View { is_leader: false, leader: None, peers: Vec::new(), ..self.view.get() };
        self.view.update(|view| *view = last);
        self.supervisor.end(end, self.store.log());
    }

    /// The futures that involve the core are boxed, so that a steady replica does not hold their memory.
    async fn alternate(&mut self, mut core: RunningCore) -> Result<std::convert::Infallible, End> {
        loop {
            let mut machine = Box::pin(self.run_core(core)).await?;
            if self.is_stored_as_viewed(&machine) {
                self.network.set_timed(self.view.read(|view| !view.is_leader || !view.peers.is_empty()));
                steady::run(self, &mut machine).await?;
                self.network.set_timed(true);
            }
            core = Box::pin(self.resume(machine)).await?;
        }
    }

    /// Works with the core until it is no longer needed, and stops it.
    async fn run_core(&mut self, mut core: RunningCore) -> Result<Box<StateMachine>, End> {
        let settled = WithCore::new(self, &core.raft).run(&mut core.machine).await;
        let stopped = core.raft.shutdown().await;
        settled.and(stopped.map_err(End::failed))?;
        let machine = core.machine.await.map_err(|_| End::failed("its state machine has stopped"))?;
        self.store.until_released().await.map_err(End::failed)?;
        Ok(machine)
    }

    /// Returns whether the core has changed nothing between the last view and its end.
    fn is_stored_as_viewed(&self, machine: &StateMachine) -> bool {
        let (view, last) = (self.view.get(), self.store.log().state().last);
        self.store.vote().is_ok_and(|vote| vote == Some(view.vote))
            && last.is_some_and(|last| Some(last.index) == view.last && last.term == view.term())
            && (!view.is_leader || machine.applied() == last)
    }

    async fn resume(&mut self, machine: Box<StateMachine>) -> Result<RunningCore, End> {
        if !is_planted(Bug::ResumedBeforeSync) {
            self.store.until_released().await.map_err(End::failed)?;
        }
        let view = self.view.get();
        self.network.note_matched(&view);
        let (name, network, store) = ((self.supervisor.group(), view.node), self.network.clone(), self.store.clone());
        let core = RunningCore::start(name, network, store, machine, view.is_leader).await.map_err(End::Failed)?;
        self.view.follow(&core.raft);
        Ok(core)
    }
}
