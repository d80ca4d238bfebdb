//! Tests of what passes a round that waits for the disk. The model test of the log cuts the power at every call of a pass.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use highwater_types::LogIndex;

use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::flush::JournalOptions;
use crate::locks::lock;
use crate::planted::{Bug, plant};
use crate::testing::{NOW, data_dir, entry};
use crate::{DataDir, DataDirOptions, EntryKind, Log, LogKey, LogOptions};

/// Limits how long a broken test hangs before it fails.
const TIMEOUT: Duration = Duration::from_secs(20);
const LARGE: usize = 40_000;

struct Node {
    disk: SimDisk,
    data: DataDir,
    logs: [Log; 2],
}

impl Node {
    fn open(disk: SimDisk) -> Self {
        let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
        let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
        data.enable_journal(JournalOptions::new(77)).unwrap();
        let logs = [0, 1].map(|nth| data.open_log(LogKey::new([nth; 16], 0), LogOptions::default()).unwrap().0);
        Self { disk, data, logs }
    }

    /// Starts with one synced entry in each log.
    fn new() -> Self {
        let node = Self::open(SimDisk::new(1));
        for nth in [0, 1] {
            node.append(nth, 1);
            node.data.flusher().run_round();
        }
        node
    }

    /// Returns a receiver of whether the entry has become durable.
    fn append(&self, nth: usize, bytes: usize) -> Receiver<bool> {
        let (log, (tell, told)) = (&self.logs[nth], channel());
        let index = log.state().last.map_or(0, |last| last.index.next().get());
        let on_durable = Box::new(move |outcome: Result<_, _>| _ = tell.send(outcome.is_ok()));
        log.append(&[entry(1, index, EntryKind::GroupDelta, vec![7; bytes])], NOW, Some(on_durable)).unwrap();
        told
    }

    /// Runs `work` while a round waits for the sync of a large write to the first log.
    fn during_a_slow_round(&self, work: impl FnOnce(&Receiver<bool>)) {
        let syncing = lock(&self.data.flusher().shared.syncing);
        let (large, rounds) = (self.append(0, LARGE), self.data.flusher().counts().rounds);
        self.data.flusher().start_thread().unwrap();
        while self.data.flusher().counts().rounds == rounds {
            std::thread::yield_now();
        }
        work(&large);
        drop(syncing);
        self.data.flusher().stop();
    }

    fn lengths_after_a_power_loss(self) -> [usize; 2] {
        self.disk.crash(CrashMode::LosePending);
        drop((self.logs, self.data));
        let all = |log: &Log| log.read_entries(LogIndex::new(0), LogIndex::new(1_000), usize::MAX).unwrap().len();
        Self::open(self.disk.reboot()).logs.each_ref().map(all)
    }
}

#[test]
fn small_writes_are_durable_while_a_large_one_waits_for_the_disk() {
    let node = Node::new();
    let before = node.append(1, 100);
    node.during_a_slow_round(|large| {
        assert_eq!(before.recv_timeout(TIMEOUT), Ok(true));
        for _ in 0..20 {
            assert_eq!(node.append(1, 100).recv_timeout(TIMEOUT), Ok(true));
        }
        assert!(large.try_recv().is_err());
        node.disk.crash(CrashMode::LosePending);
    });
    assert_eq!(node.lengths_after_a_power_loss(), [1, 22]);
}

#[test]
fn a_small_write_does_not_pass_a_large_one_of_its_own_log() {
    let node = Node::new();
    let mut small = None;
    node.during_a_slow_round(|_| {
        let small = small.insert(node.append(0, 100));
        assert_eq!(node.append(1, 100).recv_timeout(TIMEOUT), Ok(true));
        assert!(small.try_recv().is_err());
    });
    assert_eq!(small.unwrap().try_recv(), Ok(true));
    assert_eq!(node.lengths_after_a_power_loss(), [3, 2]);
}

#[test]
fn a_busy_log_stays_in_the_rounds() {
    let node = Node::new();
    for bytes in [100, 600_000, 100] {
        node.append(0, LARGE);
        node.append(1, bytes);
        node.data.flusher().run_round();
    }
    assert_eq!(node.data.flusher().counts().lane_passes, 1);
}

#[test]
fn large_writes_are_paced_only_while_small_ones_pass() {
    let node = Node::new();
    let is_paced = || {
        let before = node.data.flusher().counts().paced_writes;
        node.append(0, LARGE);
        node.data.flusher().run_round();
        node.data.flusher().counts().paced_writes > before
    };
    assert!(!is_paced());
    node.append(1, 100);
    assert_eq!((0..100).take_while(|_| is_paced()).count(), super::PACED_ROUNDS as usize);
}

#[test]
fn a_failed_pass_is_refused_and_so_is_the_round() {
    let node = Node::new();
    node.during_a_slow_round(|_| {
        assert_eq!(node.append(1, 100).recv_timeout(TIMEOUT), Ok(true));
        node.disk.schedule(Fault::SyncError, 1);
        assert_eq!(node.append(1, 100).recv_timeout(TIMEOUT), Ok(false));
    });
    assert_eq!(node.logs[0].state().flushed.unwrap().id.index, LogIndex::new(0));
}

#[test]
fn a_pass_without_its_sync_is_noticed() {
    for (bug, lengths) in [(None, [2, 2]), (Some(Bug::LaneNotSynced), [2, 1])] {
        let node = Node::new();
        let told = [node.append(0, LARGE), node.append(1, 100)];
        plant(bug);
        node.data.flusher().run_round();
        plant(None);
        assert_eq!(told.map(|told| told.try_recv()), [Ok(true); 2]);
        assert_eq!(node.lengths_after_a_power_loss(), lengths);
    }
}
