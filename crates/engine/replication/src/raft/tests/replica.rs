//! Replicas on a [`Rig`], and a state that remembers what was applied to it.

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use highwater_storage::disk::sim::SimDisk;
use highwater_storage::{Entry, Log};
use highwater_types::{ClusterId, EntryId, NodeId, NodeUuid, Offset};
use openraft::storage::RaftLogStorageExt;
use tokio::sync::watch;
use tokio_util::task::TaskTracker;

use super::rig::{KEY, NODE, Rig};
use crate::clock::Clock;
use crate::peer::{Hello, MemoryNetwork, Peers};
use crate::raft::checkpoint;
use crate::raft::installed::Installed;
use crate::raft::log_store::LogStore;
use crate::raft::state_machine::{LentMachine, StateMachine};
use crate::raft::types::RaftEntry;
use crate::raft::{ApplyError, GroupState, Replica, ReplicaError, RestoreError};

impl Rig {
    /// A new machine on which the test runs the flush rounds itself.
    pub(crate) fn without_flusher() -> Self {
        Self::start(SimDisk::new(1), false)
    }

    /// Opens a log, and the storage on it that openraft uses.
    pub(crate) fn storage(&self, state: Seen, installed: Installed) -> (LentMachine, LogStore) {
        let (log, alive) = (self.log(), TaskTracker::new().token());
        let at = checkpoint::load(&log).unwrap();
        let committed = watch::channel(Offset::ZERO).0;
        let machine = StateMachine::new(log.clone(), Box::new(state), at, committed, installed.clone(), alive.clone());
        let votes = Arc::clone(self.data.votes());
        (
            LentMachine::new(Box::new(machine.unwrap())).0,
            LogStore::new(KEY, log, votes, self.clock.clone(), installed, alive),
        )
    }

    pub(crate) fn store(&self, log: &Log) -> LogStore {
        LogStore::new(
            KEY,
            log.clone(),
            Arc::clone(self.data.votes()),
            self.clock.clone(),
            Installed::default(),
            TaskTracker::new().token(),
        )
    }

    /// Opens the only replica of a Raft group, which becomes the leader.
    pub(crate) async fn replica(&self, state: Seen) -> Result<(Replica, Log), ReplicaError> {
        let log = self.log();
        let replica = Replica::open(self.spec(log.clone(), state)).await?;
        if !replica.is_initialized().await? {
            replica.initialize(&[NODE]).await?;
        }
        replica.wait_until_serving().await?;
        Ok((replica, log))
    }
}

/// A state that is the list of the entries applied to it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen(Arc<Mutex<Vec<(EntryId, u64)>>>);

impl Seen {
    /// Returns the ID and the base offset of each entry.
    pub(crate) fn entries(&self) -> Vec<(EntryId, u64)> {
        self.0.lock().unwrap().clone()
    }
}

impl GroupState for Seen {
    fn apply(&mut self, entry: &Entry) -> Result<(), ApplyError> {
        self.0.lock().unwrap().push((entry.id, entry.base_offset.get()));
        Ok(())
    }

    fn encode(&self) -> Bytes {
        let numbers = |(id, offset): &(EntryId, u64)| [id.term.get(), id.index.get(), *offset];
        self.0.lock().unwrap().iter().flat_map(numbers).flat_map(u64::to_le_bytes).collect()
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        let number = |bytes: &[u8]| u64::from_le_bytes(bytes.try_into().unwrap());
        let entry = |b: &[u8]| (EntryId::new(number(&b[..8]), number(&b[8..16])), number(&b[16..]));
        *self.0.lock().unwrap() = bytes.chunks(24).map(entry).collect();
        Ok(())
    }
}

/// Appends entries and waits until they are durable.
pub(crate) async fn append(store: &mut LogStore, entries: impl IntoIterator<Item = RaftEntry>) {
    store.blocking_append(entries.into_iter().collect::<Vec<_>>()).await.unwrap();
}

/// Returns the address of a node.
pub(super) fn address(node: u64) -> String {
    format!("node-{node}:7401")
}

/// Connects a node to a network in memory.
pub(super) fn connect(network: &MemoryNetwork, node: u64, clock: Clock) -> Peers {
    let uuid = NodeUuid::from_bytes([u8::try_from(node).unwrap(); 16]);
    let (cluster, id) = (Some(ClusterId::from_bytes([1; 16])), Some(NodeId::new(node)));
    let me = Hello { cluster, node: id, ..Hello::new(uuid) };
    let peers = Peers::new(Arc::new(network.transport(&address(node))), me, clock);
    network.listen(&address(node), Arc::new(peers.clone()));
    peers
}
