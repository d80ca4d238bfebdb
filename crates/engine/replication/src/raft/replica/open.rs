//! Starts a replica from its log and checkpoint, and gives a new Raft group its first members.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_storage::{Log, LogKey, VoteFile};
use highwater_types::NodeId;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::scoped_state::ScopedState;
use super::{Inner, Replica, ReplicaError};
use crate::clock::Clock;
use crate::raft::damage::DamageHandler;
use crate::raft::driver::{Driver, RunningCore};
use crate::raft::inbox::{Inbox, Input};
use crate::raft::installed::Installed;
use crate::raft::log_store::LogStore;
use crate::raft::network::PeerNetwork;
use crate::raft::raft_group::RaftGroup;
use crate::raft::recovery::{Recovery, Surroundings};
use crate::raft::replica_timer::ReplicaTimer;
use crate::raft::seed::first_entry;
use crate::raft::state_machine::{GroupState, StateMachine};
use crate::raft::supervisor::{Leadership, Supervisor};
use crate::raft::types::raft_node;
use crate::raft::view::SharedView;
use crate::runtime::PanicScope;

/// The parts of a replica.
pub struct ReplicaSpec {
    /// The name of the Raft group in messages.
    pub group: String,
    /// The key of its log and of its vote.
    pub key: LogKey,
    /// Its log. From now on, only the replica writes to it and closes it.
    pub log: Log,
    pub votes: Arc<VoteFile>,
    pub node: NodeId,
    /// The network to the other replicas.
    pub network: PeerNetwork,
    /// The clock that stamps appends.
    pub clock: Clock,
    /// The state before the first entry.
    pub state: Box<dyn GroupState>,
}

impl Replica {
    /// Starts a replica from its log and checkpoint. A Raft group without members waits for [`Replica::initialize`]. A
    /// replica that is the only voter is elected at once. The [`PanicScope`] of the caller becomes that of the replica.
    ///
    /// # Errors
    /// When the checkpoint does not fit the log (the error names the file), or openraft refuses the stored state.
    pub fn open(spec: ReplicaSpec) -> BoxFuture<'static, Result<Self, ReplicaError>> {
        Box::pin(Self::start(spec))
    }

    async fn start(spec: ReplicaSpec) -> Result<Self, ReplicaError> {
        let ReplicaSpec { group, key, log, votes, node, network, clock, state } = spec;
        let checkpoint_failed = |reason| ReplicaError::Checkpoint { group: group.clone(), reason };
        let raft_failed = |reason: String| ReplicaError::Raft { group: group.clone(), reason };

        let scope = PanicScope::current().unwrap_or_default();
        let state = Box::new(ScopedState { state, scope: scope.clone() });
        let (at, memory) = network.checkpoint_memory.load(&log).await.map_err(checkpoint_failed)?;
        let (committed_marks, committed) = watch::channel(at.next_offset);
        let (installed, tasks, stop) = (Installed::default(), TaskTracker::new(), CancellationToken::new());
        let machine = StateMachine::new(log.clone(), state, at, committed_marks, installed.clone(), tasks.token());
        let machine = Box::new(machine.map_err(checkpoint_failed)?.stopped_by(stop.clone()));
        drop(memory);
        let saved = machine.saved();
        let peers = network.of_group(key);
        let store = LogStore::new(key, log.clone(), votes, clock.clone(), installed.clone(), tasks.token());
        let store = store.of_candidate(node, peers.voters_loss.clone()).stopped_by(stop.clone());

        let recovery = Recovery::of(&log, network.voting().clone());
        let core = RunningCore::start((&group, node), peers.clone(), store.clone(), machine, None)
            .await
            .map_err(raft_failed)?;
        let inbox = Inbox::default();
        let view = SharedView::new(&core, clock.clone());

        let groups = network.groups().downgrade();
        let timer = Arc::new(ReplicaTimer::new(key, view.clone(), recovery.clone(), clock.clone(), groups));
        let (failure_marks, failure) = watch::channel(None);
        let damage = DamageHandler::new(group.clone(), log.clone(), failure_marks.clone());
        let (parts, disk_gate) = ((inbox.clone(), view.clone(), log.clone(), saved), network.disk_gate().clone());
        let raft_group = RaftGroup::new(parts, recovery.clone(), Arc::clone(&timer), damage, disk_gate, scope.clone());
        let registration = network.groups().register(key, raft_group);

        if recovery.is_active() {
            let around =
                Surroundings { group: group.clone(), view: view.clone(), network: peers.clone(), clock: clock.clone() };
            tasks.spawn(scope.run(recovery.clone().finish(log, around, stop.clone())));
        }
        let (leadership_marks, leadership) = watch::channel(Leadership::default());
        let supervisor = Supervisor::new(group.clone(), leadership_marks, failure_marks, network.elections.of(key));
        let driver = Driver {
            inbox,
            taken: VecDeque::new(),
            undecided: VecDeque::new(),
            first_entry: None,
            has_peer_to_repair: false,
            view,
            network: peers,
            timer,
            recovery,
            supervisor,
            store,
        };
        tasks.spawn(Box::new(driver).run(core, scope));
        let replica = Self(Arc::new(Inner {
            group,
            key,
            node,
            network,
            clock,
            registration,
            leadership,
            committed,
            installed,
            failure,
            writes_paused: watch::Sender::new(false),
            membership_changes: Semaphore::new(1),
            trims: Semaphore::new(1),
            stop,
            tasks,
        }));
        replica.elect_if_alone().await?;
        Ok(replica)
    }

    /// Starts an election at once if this node is the only voter, because no other node could win.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub fn elect_if_alone(&self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        Box::pin(async move {
            if self.raft_group().view.read(|view| view.is_leader || view.voters().ne([view.node])) {
                return Ok(());
            }
            let RaftGroup { recovery, log, .. } = self.raft_group();
            recovery.allow_early_vote(log, log.state().last);
            // On a full disk, the timer repeats the election until it succeeds.
            if recovery.may_campaign() && self.raft_group().is_able_to_lead() {
                self.core().await?.trigger().elect(false).await.map_err(|fatal| self.raft_error(&fatal))?;
            }
            Ok(())
        })
    }

    /// Gives a Raft group its first members, which have to include this node. Possible once in the life of a Raft
    /// group. Waits until the node may vote, because the group begins with an election.
    ///
    /// # Errors
    /// When the Raft group has members or entries already, or the disk has no space for the first ones.
    pub fn initialize<'a>(&'a self, voters: &'a [NodeId]) -> BoxFuture<'a, Result<(), ReplicaError>> {
        Box::pin(async move {
            if self.is_recovering() {
                let reason = "this replica is being rebuilt: the group already has members, which fill its log";
                return Err(self.initialize_error(&reason));
            }
            self.0.network.voting().until_allowed().await;
            self.make_room_for_first_entries()?;
            let voters: BTreeSet<u64> = voters.iter().copied().map(raft_node).collect();
            // openraft campaigns by itself now. An explicit election would begin a second term in the middle of the
            // first one.
            self.core().await?.initialize(voters).await.map_err(|error| self.initialize_error(&error))
        })
    }

    fn make_room_for_first_entries(&self) -> Result<(), ReplicaError> {
        self.make_room_for_own().map_err(|reason| ReplicaError::Reserve { group: self.0.group.clone(), reason })
    }

    /// Returns whether the Raft group has begun: this replica has an entry, or has voted.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub fn is_initialized(&self) -> BoxFuture<'_, Result<bool, ReplicaError>> {
        Box::pin(async move {
            // The core does not answer while its vote waits for disk space, and the start of the node must go on.
            if self.is_steady() || self.log().state().last.is_some() {
                return Ok(true);
            }
            self.core().await?.is_initialized().await.map_err(|fatal| self.raft_error(&fatal))
        })
    }

    /// Gives the Raft group its first members after opening, if `first_voters` has any and the group has none. If that
    /// fails, the replica is shut down, so that the caller finds its log free when it tries again.
    ///
    /// # Errors
    /// When the replica has stopped, or the disk has no space for the first entries.
    pub fn initialize_at_open<'a>(&'a self, first_voters: &'a [NodeId]) -> BoxFuture<'a, Result<(), ReplicaError>> {
        Box::pin(async move {
            if !first_voters.is_empty()
                && let Err(error) = self.initialize_if_new(first_voters).await
            {
                self.shutdown().await;
                return Err(error);
            }
            Ok(())
        })
    }

    /// Gives the Raft group its first members, unless it has some.
    ///
    /// # Errors
    /// When the replica has stopped, or the disk has no space for the first entries.
    pub fn initialize_if_new<'a>(&'a self, voters: &'a [NodeId]) -> BoxFuture<'a, Result<(), ReplicaError>> {
        Box::pin(async move {
            if self.is_recovering() {
                return Ok(());
            }
            if !self.is_initialized().await? {
                let begun = self.initialize(voters).await;
                // It also fails if another replica has made contact in the meantime.
                if begun.is_ok() || !self.is_initialized().await? {
                    return begun;
                }
            }
            self.initialize_after_vote(voters)
        })
    }

    /// Gives the first entry to a replica that has voted, but has none. The winner may be lost before it sends one, and
    /// a replica that knows no members never campaigns. openraft refuses to initialize a replica that has voted.
    fn initialize_after_vote(&self, voters: &[NodeId]) -> Result<(), ReplicaError> {
        // A sole member has voted only for itself, so it has had entries, and must not begin a second history.
        if self.log().state().last.is_some() || voters == [self.0.node] {
            return Ok(());
        }
        self.make_room_for_first_entries()?;
        self.raft_group().inbox.notify(Input::Begin(first_entry(voters)));
        Ok(())
    }
}
