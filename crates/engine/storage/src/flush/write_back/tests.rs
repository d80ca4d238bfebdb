//! Tests of the pieces of a write-back, and of the journal's segments, which get one while it fills.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use highwater_types::LogIndex;

use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::disk::{Disk as _, DiskFile, FileView};
use crate::flush::{DirtyFile, FlushCounts, JournalOptions};
use crate::locks::lock;
use crate::planted::{Bug, plant};
use crate::testing::{NOW, data_dir, entry};
use crate::{DataDir, DataDirOptions, EntryKind, Log, LogKey, LogOptions};

const LOGS: usize = 4;
const SMALL: usize = 30_000;
const LARGE: usize = 100_000;

/// A file with this many pending bytes. It records the bytes in the disk's queue after each change.
#[derive(Debug)]
struct Watched(u64, Arc<Mutex<Vec<u64>>>);

impl DiskFile for Watched {
    fn unwritten(&self) -> Range<u64> {
        0..self.0
    }

    fn start_write_back(&self, range: Range<u64>) -> io::Result<()> {
        let queued = &mut *lock(&self.1);
        queued.push(queued.last().unwrap_or(&0) + (range.end - range.start));
        Ok(())
    }

    fn await_write_back(&self, range: Range<u64>) -> io::Result<()> {
        let queued = &mut *lock(&self.1);
        queued.push(queued.last().unwrap() - (range.end - range.start));
        Ok(())
    }

    fn write_at(&self, _: u64, _: &mut [IoSlice<'_>]) -> io::Result<()> {
        unreachable!()
    }

    fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
        unreachable!()
    }

    fn allocate(&self, _: Range<u64>) -> io::Result<()> {
        unreachable!()
    }

    fn sync_data(&self) -> io::Result<()> {
        unreachable!()
    }

    fn size(&self) -> io::Result<u64> {
        unreachable!()
    }

    fn map(&self, _: u64) -> io::Result<Arc<dyn FileView>> {
        unreachable!()
    }
}

struct Node {
    disk: SimDisk,
    data: DataDir,
    logs: Vec<Log>,
    acknowledged: Arc<AtomicUsize>,
}

impl Node {
    fn open(disk: SimDisk) -> Self {
        let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
        let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
        data.enable_journal(JournalOptions::new(77)).unwrap();
        let options = LogOptions { allocate_bytes_min: 1 << 20, ..LogOptions::default() };
        let logs = (0..).take(LOGS).map(|nth| data.open_log(LogKey::new([9; 16], nth), options.clone()).unwrap().0);
        Self { logs: logs.collect(), disk, data, acknowledged: Arc::default() }
    }

    /// Runs rounds with an entry for each log, without the background work.
    fn rounds(&self, count: usize, bytes: usize) -> FlushCounts {
        for _ in 0..count {
            for log in &self.logs {
                let (index, told) =
                    (log.state().last.map_or(0, |last| last.index.next().get()), self.acknowledged.clone());
                let tell = Box::new(move |outcome: Result<_, _>| {
                    _ = told.fetch_add(outcome.is_ok().into(), Ordering::Relaxed)
                });
                _ = log.append(&[entry(1, index, EntryKind::GroupDelta, vec![7; bytes])], NOW, Some(tell));
            }
            self.data.flusher().run_round();
        }
        self.data.flusher().counts()
    }

    fn work(&self) -> FlushCounts {
        self.data.background().run_pending();
        self.data.flusher().counts()
    }

    /// Returns whether a start after a power loss finds all entries that were acknowledged.
    fn keeps_everything(self) -> bool {
        if !self.disk.is_crashed() {
            self.disk.crash(CrashMode::LosePending);
        }
        drop((self.logs, self.data));
        let length = |log: &Log| log.read_entries(LogIndex::new(0), LogIndex::new(1_000), usize::MAX).unwrap().len();
        let rounds = self.acknowledged.load(Ordering::Relaxed) / LOGS;
        Self::open(self.disk.reboot()).logs.iter().all(|log| length(log) >= rounds)
    }
}

#[test]
fn the_queue_of_the_disk_holds_a_small_part_of_the_bytes_or_a_few_operations() {
    let node = Node::open(SimDisk::new(1));
    let most_kib_queued = |count: usize, kib: u64| {
        let queued = Arc::default();
        let file =
            DirtyFile { path: Path::new("file").into(), file: Arc::new(Watched(kib << 10, Arc::clone(&queued))) };
        node.data.flusher().shared.pace_write_back(&vec![file; count], 128 << 10).unwrap();
        let queued = lock(&queued);
        assert_eq!(
            queued.windows(2).map(|pair| pair[0].saturating_sub(pair[1])).sum::<u64>(),
            count as u64 * (kib << 10)
        );
        queued.iter().max().unwrap() >> 10
    };
    assert_eq!([(1, 1_000), (16, 2_048), (100, 4)].map(|(count, kib)| most_kib_queued(count, kib)), [128, 1_024, 16]);
}

#[test]
fn segments_are_written_back_while_the_journal_fills_and_still_need_their_sync() {
    for bug in [None, Some(Bug::WriteBackTakenForSync)] {
        let node = Node::open(SimDisk::new(1));
        node.rounds(5, SMALL);
        assert_eq!(node.work().paced_writes, 0);
        let before = node.rounds(5, SMALL);
        plant(bug);
        let after = node.work();
        plant(None);
        assert_eq!(after, FlushCounts { paced_writes: 8, ..before });
        node.data.flusher().maintain_journal().unwrap();
        assert_eq!(node.keeps_everything(), bug.is_none());
    }
}

#[test]
fn new_space_is_synced_with_a_write_back_and_not_by_a_round() {
    let node = Node::open(SimDisk::new(1));
    let before = node.rounds(1, SMALL);
    // The segments are extended after 27 rounds, and reach the new space after 35.
    for _ in 0..40 {
        node.rounds(1, SMALL);
        node.work();
    }
    let after = node.work();
    assert_eq!([after.journal_syncs - before.journal_syncs, after.filesystem_syncs - before.filesystem_syncs], [40, 1]);
    assert!(node.keeps_everything());
}

#[test]
fn a_few_large_writes_among_small_ones_take_the_journal_but_a_stream_does_not() {
    let node = Node::open(SimDisk::new(1));
    node.rounds(20, SMALL);
    let journaled = |count, bytes| {
        let before = node.data.flusher().counts();
        node.rounds(count, bytes).journal_syncs - before.journal_syncs
    };
    assert_eq!(journaled(1, LARGE), 1);
    assert!(journaled(10, LARGE) < 3);
    assert_eq!(journaled(3, 100), 0, "busy logs stay with the syncs of their segments for a while");
    assert!(node.keeps_everything());
}

#[test]
fn no_power_loss_and_no_failed_write_back_loses_anything() {
    let run = |inject: &dyn Fn(&SimDisk)| {
        let node = Node::open(SimDisk::new(2));
        node.rounds(19, SMALL);
        inject(&node.disk);
        node.rounds(1, LARGE);
        node.work();
        let has_failed = node.data.flusher().maintain_journal().is_err();
        assert!(node.keeps_everything());
        has_failed
    };
    let with_fault = (1..).take_while(|nth| run(&|disk| disk.schedule(Fault::SyncError, *nth))).count();
    let with_cut = (1..).take_while(|nth| run(&|disk| disk.crash_at(*nth, CrashMode::KeepSome))).count();
    assert!(with_fault > 12 && with_cut > with_fault, "{with_fault} and {with_cut} calls");
}

/// Another thread may sync the file before the one that has seen the error poisons the directory.
#[test]
fn a_sync_fails_after_a_write_back_has_taken_its_error() {
    let node = Node::open(SimDisk::new(1));
    let path: Arc<Path> = Path::new("/data/file").into();
    let file = node.data.flusher().open_files.adopt(&path, node.disk.create(&path).unwrap());
    file.write_at(0, &mut [IoSlice::new(b"lost")]).unwrap();
    node.disk.schedule(Fault::SyncError, 1);
    assert!(file.await_write_back(file.unwritten()).is_err());
    assert!(file.sync_data().is_err());
}
