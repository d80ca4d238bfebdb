//! A replica: the handle through which partitions, coordinators and the controller use a Raft group.
//!
//! - `open`: from the log on disk to a running replica, and the first members of a Raft group.
//! - `maintenance`: checkpoints, purging the log, and the end.
//! - `guards`: what must not happen at the same time.
//!
//! A public method that calls openraft returns a boxed future, so that openraft is compiled into this crate alone. The
//! code of a future that is not boxed is compiled into every crate that awaits it.

mod error;
mod guards;
mod maintenance;
mod open;
mod scoped_state;
mod shared_checkpoints;

use std::sync::Arc;

use bytes::Bytes;
use highwater_storage::{EntryKind, LogKey, LogOptions, ReserveError};
use highwater_types::{FeatureLevel, NodeId, Offset};
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use self::error::ReplicaError;
pub use self::open::ReplicaSpec;
use super::inbox::{Core, Input};
use super::installed::Installed;
use super::network::{GroupNetwork, PeerNetwork};
use super::proposal::{Committed, Proposal, ProposeError, ProposeTicket, Submitted};
use super::raft_group::RaftGroup;
use super::raft_groups::Registration;
use super::supervisor::{Leadership, ReplicaFailure};
use crate::clock::Clock;
use crate::runtime::PanicScope;

/// A handle to a replica, which runs until [`Replica::shutdown`]. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct Replica(Arc<Inner>);

struct Inner {
    /// The name of the Raft group in messages.
    group: String,
    key: LogKey,
    node: NodeId,
    network: PeerNetwork,
    clock: Clock,
    registration: Registration,
    leadership: watch::Receiver<Leadership>,
    committed: watch::Receiver<Offset>,
    installed: Installed,
    failure: watch::Receiver<Option<ReplicaFailure>>,
    /// Set while writes wait for a transfer of the leadership.
    writes_paused: watch::Sender<bool>,
    /// One permit: the members are changed in one place at a time.
    membership_changes: Semaphore,
    /// One permit, so that one trim does not purge up to the boundary that another one is still writing.
    trims: Semaphore,
    stop: CancellationToken,
    /// The replica's own tasks, and openraft's as long as they hold the log.
    tasks: TaskTracker,
}

impl Drop for Inner {
    fn drop(&mut self) {
        // After a panic while it was being opened, the replica has no owner that could end its tasks.
        let group = &self.registration.group;
        if std::thread::panicking() || group.scope.failure().is_some() {
            self.stop.cancel();
            group.inbox.close();
        }
    }
}

impl Replica {
    /// Proposes one entry, and waits until it is committed and applied here. The proposal is sent when the future is
    /// first polled. To keep many in flight in a known order, call [`Replica::submit`] from one task.
    ///
    /// # Errors
    /// See [`ProposeError`]; only `OutcomeUnknown` leaves the outcome open.
    pub async fn propose(&self, kind: EntryKind, payload: Bytes) -> Result<Committed, ProposeError> {
        self.submit(Proposal { kind, payload, term: None, on_append: None, guard: None }).await.await
    }

    /// Submits a proposal. Proposals of one task are appended in the order of the calls, and those that arrive together
    /// are appended with one write. Waits only while a leader that was quiet renews its lease.
    pub async fn submit(&self, proposal: Proposal) -> ProposeTicket {
        self.renew_lease().await;
        let (submitted, ticket) = Submitted::new(proposal);
        match self.raft_group().inbox.push(Input::Propose(submitted)) {
            Ok(()) => ticket,
            Err(_) => ProposeTicket::refused(ProposeError::Stopped),
        }
    }

    /// Prepares a write: renews the lease of a leader that was quiet, because it would refuse the write otherwise.
    pub(super) async fn renew_lease(&self) {
        let timer = &self.raft_group().timer;
        timer.wake();
        if timer.lock().begin_write(timer.now()) {
            // Without a majority, the leader refuses the write and reports it.
            let _ = self.read_barrier().await;
            timer.lock().lease_renewed();
        }
    }

    /// Notes that a client needs the leader. If there is none, this election goes before those of idle Raft groups.
    pub fn note_wanted(&self) {
        let timer = &self.raft_group().timer;
        timer.lock().note_wanted(timer.now());
    }

    pub fn node(&self) -> NodeId {
        self.0.node
    }

    /// Returns the name of the Raft group in messages.
    pub fn group(&self) -> &str {
        &self.0.group
    }

    /// Returns the scope in which all work for this replica has to run. Its owner stops the replica when that fails.
    pub fn scope(&self) -> &PanicScope {
        &self.raft_group().scope
    }

    /// Returns the feature level that every node supports. Entries that need a higher one must not be proposed.
    pub fn feature_level(&self) -> FeatureLevel {
        self.0.network.feature_level()
    }

    /// Returns whether this replica is being rebuilt from its peers. Until that is done, it takes no part in elections.
    pub fn is_recovering(&self) -> bool {
        self.raft_group().recovery.is_active()
    }

    /// Returns whether a snapshot is about to replace the log. The high watermark may be that of the snapshot already,
    /// while the log lacks records below it, or has others that were never committed.
    pub fn has_outdated_log(&self) -> bool {
        self.0.installed.is_ahead_of(&self.raft_group().log)
    }

    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.leadership.clone()
    }

    /// Returns the leadership at this moment.
    pub fn current_leadership(&self) -> Leadership {
        *self.0.leadership.borrow()
    }

    /// Returns a watch of the high watermark: the first offset that is not committed and applied here.
    pub fn committed(&self) -> watch::Receiver<Offset> {
        self.0.committed.clone()
    }

    /// Waits until this replica leads and serves writes.
    ///
    /// # Errors
    /// When the replica failed or was shut down.
    pub async fn wait_until_serving(&self) -> Result<(), ReplicaError> {
        let served = self.leadership().wait_for(|leadership| leadership.serves_writes).await.map(|_| ());
        served.map_err(|_| self.raft_error(&"it has stopped"))
    }

    /// Resolves when the replica has failed. Never resolves after a shutdown.
    pub async fn failed(&self) -> ReplicaFailure {
        let mut failure = self.0.failure.clone();
        loop {
            if let Some(failure) = &*failure.borrow_and_update() {
                return failure.clone();
            }
            if failure.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Returns the log, for work that changes none of its entries.
    pub fn log(&self) -> &highwater_storage::Log {
        &self.raft_group().log
    }

    /// Changes the layout options of the log while it is in use.
    pub fn set_log_options(&self, options: LogOptions) {
        self.raft_group().log.set_options(options);
    }

    /// Makes sure that the log has space for the entries that openraft writes by itself.
    pub(super) fn make_room_for_own(&self) -> Result<(), ReserveError> {
        self.raft_group().make_room_for_own()
    }

    /// Returns the way to the other replicas, for requests that do not come from openraft.
    pub(super) fn group_network(&self) -> GroupNetwork {
        self.0.network.of_group(self.0.key)
    }

    /// Returns openraft's core, which is resumed if necessary.
    pub(super) async fn core(&self) -> Result<Core, ReplicaError> {
        self.raft_group().inbox.core().await.map_err(|stopped| self.raft_error(&stopped))
    }

    /// Returns the core for a write. One that was just resumed has no lease yet, and would refuse it.
    pub(super) async fn leading_core(&self) -> Result<Core, ReplicaError> {
        let core = self.core().await?;
        // Without a majority, the core refuses the write and reports it.
        let _ = self.read_barrier().await;
        Ok(core)
    }

    pub(super) fn raft_group(&self) -> &RaftGroup {
        &self.0.registration.group
    }
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Replica").field("group", &self.0.group).field("node", &self.0.node).finish_non_exhaustive()
    }
}
