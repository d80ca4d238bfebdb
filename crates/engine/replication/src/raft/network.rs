//! The network of a node's replicas: the links to its peers, the table that leads their requests to a replica, and the
//! limits that apply to all replicas together.

mod appends;
mod client;
mod common_entries;
mod damaged_entry;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use highwater_storage::LogKey;
use highwater_types::FeatureLevel;
use tokio::sync::Semaphore;

pub(crate) use self::client::{GroupNetwork, ReplicaClient};
use super::catch_up::CatchUp;
use super::checkpoint_memory::CheckpointMemory;
use super::elections::Elections;
use super::raft_groups::RaftGroups;
use super::voting::Voting;
use crate::clock::Clock;
use crate::disk_gate::DiskGate;
use crate::peer::Peers;

/// The most replicas whose periodic work runs at once. Each takes a thread, and those of one topic are due together.
const MAINTAINED_REPLICAS_MAX: usize = 64;

/// The network of a node's replicas. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct PeerNetwork {
    peers: Option<Peers>,
    groups: RaftGroups,
    catch_up: CatchUp,
    disk_gate: DiskGate,
    voting: Voting,
    pub(super) elections: Elections,
    /// Set while the partitions leave their regular checkpoints to [`PeerNetwork::share_checkpoints`].
    pub(super) shares_checkpoints: Arc<AtomicBool>,
    pub(super) checkpoint_memory: CheckpointMemory,
    pub(super) maintenance_turns: Arc<Semaphore>,
}

impl PeerNetwork {
    /// Creates the network over the given peers, and answers their requests from now on.
    pub fn new(peers: Peers) -> Self {
        let network = Self { peers: Some(peers.clone()), ..Self::alone() };
        peers.on_raft(Arc::new(network.groups.downgrade()));
        network
    }

    /// Creates the network of a node without peers.
    pub fn alone() -> Self {
        let (disk_gate, voting) = (DiskGate::without_floor(), Voting::default());
        Self {
            peers: None,
            groups: RaftGroups::default(),
            catch_up: CatchUp::unlimited(),
            disk_gate,
            voting,
            elections: Elections::default(),
            shares_checkpoints: Arc::default(),
            checkpoint_memory: CheckpointMemory::new(),
            maintenance_turns: Arc::new(Semaphore::new(MAINTAINED_REPLICAS_MAX)),
        }
    }

    /// Accepts records only while the disk has room: from producers, and from the leaders that the replicas here
    /// follow.
    #[must_use]
    pub fn with_disk_gate(mut self, disk_gate: DiskGate) -> Self {
        self.disk_gate = disk_gate;
        self
    }

    /// Limits the rate at which replicas that are far behind are brought up to date, for all of them together.
    #[must_use]
    pub fn with_catch_up_rate(mut self, bytes_per_second: u64) -> Self {
        let clock = self.peers.as_ref().map_or_else(Clock::system, |peers| peers.clock().clone());
        self.catch_up = CatchUp::at(bytes_per_second, clock);
        self
    }

    /// Sets the permission of the replicas to take part in elections.
    #[must_use]
    pub fn with_voting(mut self, voting: Voting) -> Self {
        self.voting = voting;
        self
    }

    /// Returns the feature level that every node supports. Entries that need a higher one must not be proposed.
    pub fn feature_level(&self) -> FeatureLevel {
        // Without other nodes, only this one reads the entry.
        self.peers.as_ref().map_or(FeatureLevel::NEWEST, |peers| peers.cluster_level().get())
    }

    /// Returns the links to the peers, unless this node has none.
    pub(super) const fn peers(&self) -> Option<&Peers> {
        self.peers.as_ref()
    }

    /// Returns the gate that admits records only while the disk has room.
    pub const fn disk_gate(&self) -> &DiskGate {
        &self.disk_gate
    }

    /// Returns the permission of the replicas to take part in elections.
    pub(super) const fn voting(&self) -> &Voting {
        &self.voting
    }

    /// Returns the table of this node's replicas.
    pub(super) const fn groups(&self) -> &RaftGroups {
        &self.groups
    }

    pub(super) fn of_group(&self, key: LogKey) -> GroupNetwork {
        GroupNetwork::new(self.peers.clone(), key, self.catch_up.clone(), self.groups.downgrade())
    }
}

impl std::fmt::Debug for PeerNetwork {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PeerNetwork").field("peers", &self.peers).finish_non_exhaustive()
    }
}
