//! The task of a replica. It alternates between two ways of doing the work in its inbox (`docs/adr/025`):
//!
//! ```text
//!                 the term and the members are settled
//!   with_core ───────────────────────────────────────────► steady
//!   openraft  ◄─────────────────────────────────────────── append, count, apply, purge
//!                 anything else: a vote, a conflict, a change of members
//! ```
//!
//! To openraft, a steady state is a restart in which nothing was lost and the log has grown. Each replica changes on its
//! own, and the messages are the same in both states.
//!
//! Invariants:
//! - The core and the steady state never run at the same time. The state machine passes from one to the other.
//! - At a change, the log has released all appends, because either side takes the log that it finds for durable.

mod parking;
mod running_core;
mod with_core;

use std::collections::VecDeque;
use std::fmt::Display;
use std::sync::Arc;

use highwater_storage::{MembershipEntry, framed_bytes};
use highwater_types::EntryId;

pub(super) use self::running_core::RunningCore;
use self::with_core::WithCore;
use super::inbox::{Inbox, Input, Stopped};
use super::log_store::LogStore;
use super::network::GroupNetwork;
use super::proposal::Undecided;
use super::recovery::Recovery;
use super::replica_timer::ReplicaTimer;
use super::state_machine::StateMachine;
use super::steady;
use super::supervisor::Supervisor;
use super::view::{SharedView, View};
use crate::planted::{Bug, is_planted};
use crate::runtime::PanicScope;

/// What both states of a replica work with.
pub(super) struct Driver {
    pub(super) inbox: Inbox,
    /// Inputs that were taken from the inbox, and are not handled yet.
    pub(super) taken: VecDeque<Input>,
    /// The proposals that the steady state has appended, oldest first. A resumed core may decide them.
    pub(super) undecided: VecDeque<Undecided>,
    /// The first entry of the Raft group, while it waits to be written between two cores.
    pub(super) first_entry: Option<MembershipEntry>,
    /// Set if the last steady state has ended because it could not continue the log of a peer.
    pub(super) has_peer_to_repair: bool,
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

impl Driver {
    /// Runs until the inbox is closed or the replica fails.
    pub(super) async fn run(mut self: Box<Self>, core: RunningCore, scope: PanicScope) {
        let end = match scope.run(self.alternate(core)).await {
            Some(Err(end)) => end,
            None => End::failed("its task panicked; see the log"),
        };
        self.inbox.close();
        self.timer.lock().allow_sleep(false);
        let last = View { is_leader: false, leader: None, peers: Vec::new(), ..self.view.get() };
        self.view.update(|view| *view = last);
        self.supervisor.end(end, self.store.log());
    }

    /// The futures that involve the core are boxed, so that a steady replica does not hold their memory.
    async fn alternate(&mut self, mut core: RunningCore) -> Result<std::convert::Infallible, End> {
        loop {
            let mut machine = Box::pin(self.run_core(core)).await?;
            if let Some(entry) = self.first_entry.take() {
                Box::pin(self.begin_log(entry)).await?;
            } else if self.is_stored_as_viewed(&machine) {
                self.network.set_timed(self.view.read(|view| !view.is_leader || !view.peers.is_empty()));
                self.timer.lock().allow_sleep(true);
                steady::run(self, &mut machine).await?;
                self.timer.lock().allow_sleep(false);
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

    /// Writes the first entry of the Raft group, which the next core finds as it would after a restart.
    async fn begin_log(&mut self, entry: MembershipEntry) -> Result<(), End> {
        if self.store.log().state().last.is_some() {
            return Ok(());
        }
        tracing::info!(group = self.supervisor.group(), "the first leader has sent nothing; writing the first entry");
        self.store.write_first(entry).await.map_err(End::failed)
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
        let name = (self.supervisor.group(), view.node);
        let starting =
            RunningCore::start(name, self.network.clone(), self.store.clone(), machine, self.leads_after(&view));
        let core = starting.await.map_err(End::Failed)?;
        self.view.follow(&core);
        Ok(core)
    }

    /// Returns the last entry of the log if the next core continues to lead.
    fn leads_after(&self, view: &View) -> Option<EntryId> {
        // The previous core may have seen a later term between the last view and its end.
        let still_leads = view.is_leader && self.store.vote().is_ok_and(|vote| vote == Some(view.vote));
        if !still_leads {
            return None;
        }
        // A core that waits for disk space answers nothing, and could not purge the log either.
        if let Err(reason) = self.store.log().reserve_urgently(framed_bytes(0)) {
            tracing::info!(group = self.supervisor.group(), %reason, "the leader steps down, because it cannot write");
            return None;
        }
        self.store.log().state().last
    }
}
