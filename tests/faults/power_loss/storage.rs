//! Each way in which a data directory makes something durable. The test runs the flush rounds, so it chooses the way.

use std::sync::Arc;

use highwater_storage::disk::Disk as _;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::sealed_file::{self, FileKind};
use highwater_storage::testing::{NOW, batch, data_dir, entry};
use highwater_storage::{
    DataDir, DataDirOptions, DeferredSync, EntryKind, JournalOptions, Log, LogKey, LogOptions, PoolOptions,
    RetentionPolicy,
};
use highwater_tests::cached_disk::CachedDisk;
use highwater_tests::skip;
use highwater_types::{LogIndex, Offset};

use super::{cuts, set_up};

/// More logs than a round syncs one by one.
const LOGS: u32 = 5;
/// Too large for the journal.
const LARGE: usize = 40_000;
const SMALL: usize = 600;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Path {
    /// Small rounds of one log, which are written over zeros.
    OneLog,
    Journal,
    /// A journal that fills, so that its segments are written back. Now and then it takes large writes too.
    WriteBack,
    /// Small writes that pass the large one of the first log.
    Lane,
    LargeRounds,
    RecycledSegments,
    /// Direct writes from the pool, each of which writes the last block of the previous one again. Every tenth step
    /// takes the page cache.
    Direct,
    DirectRecycled,
    Votes,
    SharedCheckpoints,
    /// Records that are acknowledged before their sync, below a durable mark.
    Marks,
}

const PATHS: [Path; 11] = [
    Path::OneLog,
    Path::Journal,
    Path::WriteBack,
    Path::Lane,
    Path::LargeRounds,
    Path::RecycledSegments,
    Path::Direct,
    Path::DirectRecycled,
    Path::Votes,
    Path::SharedCheckpoints,
    Path::Marks,
];

/// An open data directory. Step `n` makes the number `n` durable: as a record, a vote or a checkpoint.
struct Store {
    path: Path,
    logs: Vec<Log>,
    data: DataDir,
}

impl Store {
    fn open(disk: &CachedDisk, path: Path) -> Self {
        let is_direct = matches!(path, Path::Direct | Path::DirectRecycled);
        let pool = if is_direct { Some(PoolOptions::forced(2 << 20, LARGE as u64)) } else { None };
        let options = DataDirOptions { starts_flusher: false, pool, ..DataDirOptions::default() };
        let data = data_dir(Arc::new(OsDisk::new()), &disk.path().join("store"), options).expect("it opens");
        data.enable_journal(JournalOptions { nonce: 7, file_bytes_max: 4 << 20 }).expect("a journal");
        let deferred = DeferredSync { records_max: u64::MAX, delay_max: std::time::Duration::MAX };
        let options = LogOptions {
            segment_bytes_max: 1 << 20,
            deferred_sync: if path == Path::Marks { Some(deferred) } else { None },
            ..LogOptions::default()
        };
        let open = |number| data.open_log(LogKey::new([1; 16], number), options.clone()).expect("a log opens").0;
        Self { path, logs: (0..if path == Path::OneLog { 1 } else { LOGS }).map(open).collect(), data }
    }

    fn value(&self, log: &Log, number: u64) -> Vec<u8> {
        let is_first = log.key() == self.logs[0].key();
        let is_large =
            matches!((self.path, is_first), (Path::LargeRounds | Path::RecycledSegments, _) | (Path::Lane, true));
        let bytes = match self.path {
            Path::WriteBack if number.is_multiple_of(10) => LARGE,
            Path::WriteBack => LARGE / 2,
            Path::Direct | Path::DirectRecycled if number % 10 != 9 => LARGE,
            _ if is_large => LARGE,
            _ => SMALL,
        };
        number.to_be_bytes().repeat(bytes / 8)
    }

    /// Does the work between two steps, which may flush the device.
    fn maintain(&self) {
        if matches!(self.path, Path::RecycledSegments | Path::DirectRecycled) {
            self.purge();
        }
        self.data.background().run_pending();
    }

    fn purge(&self) {
        let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(0) };
        for log in &self.logs {
            log.maintain(NOW).expect("maintenance");
            if let Some(boundary) = log.retention_boundary(&policy, NOW, Offset::MAX) {
                log.purge_through(boundary.id).expect("a purge");
            }
        }
    }

    fn step(&self, number: u64) {
        for log in &self.logs {
            let value = self.value(log, number);
            if self.path == Path::Votes {
                self.data.votes().save(log.key(), value.into(), Box::new(drop));
            } else {
                let record = entry(1, number, EntryKind::Data, batch([(0, value)]));
                log.append(&[record], NOW, None).expect("an append");
            }
        }
        let flushed = match self.path {
            Path::SharedCheckpoints => {
                let value = self.value(&self.logs[0], number);
                self.data.flusher().write_checkpoints(&Vec::from_iter(self.logs.iter().map(|log| (log, &*value))))
            }
            // The first append has no mark yet, and waits for its sync.
            Path::Marks if number > 0 => Ok(()),
            _ => self.data.flusher().flush(),
        };
        flushed.expect("it is durable");
    }

    /// Returns how many steps a log has kept, or has skipped the offsets of.
    fn steps_in(&self, log: &Log) -> u64 {
        let after = |value: &[u8]| u64::from_be_bytes(*value.first_chunk().expect("a number")) + 1;
        let first = log.state().purged.map_or(LogIndex::new(0), |purged| purged.index.next());
        for entry in log.read_entries(first, LogIndex::new(u64::MAX), usize::MAX).expect("the log is intact") {
            // A record ends with the number of its headers.
            assert!(entry.payload[..entry.payload.len() - 1].ends_with(&self.value(log, entry.id.index.get())));
        }
        let records = log.state().log_end.max(log.lost_below().unwrap_or_default()).get();
        match self.path {
            Path::Votes => self.data.votes().get(log.key()).map_or(0, |vote| after(&vote)),
            Path::SharedCheckpoints => log.read_checkpoint().expect("intact").map_or(0, |it| after(&it)).min(records),
            _ => records,
        }
    }

    /// Checks that the steps went the way that they were meant to.
    fn check_path(&self) {
        let counts = self.data.flusher().counts();
        let syncs = match self.path {
            Path::OneLog => counts.file_syncs,
            Path::Journal => counts.journal_syncs,
            Path::WriteBack => counts.paced_writes,
            Path::Lane => counts.lane_passes.min(counts.paced_writes),
            Path::Direct | Path::DirectRecycled => counts.direct_bytes,
            Path::Votes => counts.rounds,
            _ => counts.filesystem_syncs,
        };
        assert!(syncs > 0, "{:?}: {counts:?}", self.path);
    }
}

/// Only the device has lost power here. After a real loss, the kernel would have another boot id than the one in this file.
fn forget_the_boot(disk: &CachedDisk) {
    let (os, file) = (OsDisk::new(), disk.path().join("store/recovering/cache"));
    if os.open(&file).is_ok() {
        sealed_file::write(&os, &file, FileKind::Mark, b"an earlier boot").expect("it can be written");
    }
}

/// Runs steps and cuts the power, and again right after the next start. Returns the number of acknowledged steps that are lost.
fn lost_in_a_cut(disk: &CachedDisk, path: Path, steps: u64) -> u64 {
    let (mut store, mut acknowledged, mut lost) = (Store::open(disk, path), 0, 0);
    while acknowledged < steps {
        store.maintain();
        let flushes = disk.flushes();
        store.step(acknowledged);
        acknowledged += 1;
        if disk.flushes() == flushes && path != Path::Marks {
            break;
        }
    }
    store.check_path();
    for _ in 0..2 {
        disk.cut_power();
        drop(store);
        disk.power_on();
        forget_the_boot(disk);
        store = Store::open(disk, path);
        lost = store.logs.iter().map(|log| acknowledged.saturating_sub(store.steps_in(log))).fold(lost, u64::max);
    }
    drop(store);
    OsDisk::new().remove_dir_all(&disk.path().join("store")).expect("the directory can be removed");
    lost
}

fn no_path_loses_anything(filesystem: &str) {
    let Some((disk, mut dice)) = set_up(filesystem) else { return };
    for path in (0..cuts()).flat_map(|_| PATHS) {
        if matches!(path, Path::Direct | Path::DirectRecycled)
            && let Some(obstacle) = OsDisk::new().obstacle_to_direct_writes(&disk.path())
        {
            skip("direct writes", obstacle);
            continue;
        }
        let steps = dice.between(if path == Path::SharedCheckpoints { 5..=30 } else { 100..=250 });
        assert_eq!(lost_in_a_cut(&disk, path, steps), 0, "{path:?}, up to {steps} steps");
    }
}

#[test]
fn ext4_keeps_what_a_data_directory_has_made_durable() {
    no_path_loses_anything("ext4");
}

#[test]
fn xfs_keeps_what_a_data_directory_has_made_durable() {
    no_path_loses_anything("xfs");
}

/// Shows that the test finds the fault. XFS flushes by itself whenever the time of a file has changed, so a cut can miss.
#[test]
#[cfg(debug_assertions)]
fn xfs_loses_records_if_syncfs_is_not_followed_by_a_flush() {
    use highwater_storage::planted::{Bug, plant};

    let Some((disk, _)) = set_up("xfs") else { return };
    if disk.is_flushed_by_every_syncfs() {
        return skip("a missing flush after syncfs", "this kernel's XFS flushes the device in every syncfs");
    }
    plant(Some(Bug::DeviceCacheNotFlushed));
    assert!((0..10).any(|_| lost_in_a_cut(&disk, Path::RecycledSegments, 2_000) > 0));
}
