//! A machine with a data directory on a simulated disk, for tests. The tests of the broker compile this file too, because
//! one crate cannot import the test code of another.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::SimDisk;
use highwater_storage::{DataDir, DataDirOptions, Identity, Log, LogKey, LogOptions};
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp};
use highwater_types::{ClusterId, NodeId, NodeUuid, Timestamp};

use crate::clock::Clock;
use crate::raft::{GroupState, PeerNetwork, Replica, ReplicaSpec, TransferError};

pub(crate) const KEY: LogKey = LogKey::new([7; 16], 0);
pub(crate) const NODE: NodeId = NodeId::new(1);

/// One run of a process on a simulated machine.
pub(crate) struct Rig {
    pub(crate) disk: SimDisk,
    pub(crate) data: DataDir,
    pub(crate) clock: Clock,
    pub(crate) options: LogOptions,
}

impl Rig {
    /// A new machine with a flusher thread.
    pub(crate) fn new() -> Self {
        Self::start(SimDisk::new(1), true)
    }

    pub(crate) fn start(disk: SimDisk, starts_flusher: bool) -> Self {
        let options = DataDirOptions { starts_flusher, ..DataDirOptions::default() };
        let data = DataDir::open(Arc::new(disk.clone()) as Arc<dyn Disk>, Path::new("/data"), options).unwrap();
        let identity =
            Identity { cluster: ClusterId::from_bytes([1; 16]), node: NODE, uuid: NodeUuid::from_bytes([2; 16]) };
        data.set_identity(identity).unwrap();
        let clock = Clock::manual(Timestamp::from_ms(1_000_000));
        Self { disk, data, clock, options: LogOptions::default() }
    }

    /// Cuts the power, which loses everything that is not durable, and starts the machine again.
    pub(crate) fn crash(self) -> Self {
        let disk = self.disk.reboot();
        let options = self.options.clone();
        drop(self);
        Self { options, ..Self::start(disk, true) }
    }

    /// Ends the process and starts another one; the page cache stays.
    pub(crate) fn restart(self) -> Self {
        let (disk, options) = (self.disk.clone(), self.options.clone());
        drop(self);
        Self { options, ..Self::start(disk, true) }
    }

    pub(crate) fn log(&self) -> Log {
        self.data.open_log(KEY, self.options.clone()).unwrap().0
    }

    pub(crate) fn spec(&self, log: Log, state: impl GroupState) -> ReplicaSpec {
        ReplicaSpec {
            group: "test".to_owned(),
            key: KEY,
            log,
            votes: Arc::clone(self.data.votes()),
            node: NODE,
            network: PeerNetwork::alone(),
            clock: self.clock.clone(),
            state: Box::new(state),
        }
    }
}

/// Builds a batch of `records` records of `bytes` bytes each.
pub(crate) fn batch(records: usize, bytes: usize, producer: Option<ProducerStamp>) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    for _ in 0..records {
        builder.append(Timestamp::from_ms(1_000_000), None, Some(&vec![b'x'; bytes]), NO_HEADERS).unwrap();
    }
    if let Some(producer) = producer {
        builder.set_producer(producer);
    }
    builder.finish().unwrap()
}

/// Transfers the leadership as soon as `to` has answered the leader, which right after an election it may not have done.
pub(crate) async fn hand_over(leader: &Replica, to: NodeId) {
    let search = async {
        while let Err(refused) = leader.transfer_leader(to).await {
            assert!(matches!(refused, TransferError::Lagging { .. }), "{refused}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), search).await.expect("the follower catches up in time");
}
