//! Tests of when rounds use the journal, and of damage to it. The model test of the log cuts the power at every call.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use highwater_types::LogIndex;

use super::block::BLOCK_ALIGN;
use super::file::FIRST_BLOCK;
use super::{FILE_AGE_MAX, JOURNAL, JournalOptions};
use crate::disk::Disk;
use crate::disk::sim::{CrashMode, SimDisk};
use crate::error::{FileError, FileStep};
use crate::sealed_file::{self, FileKind};
use crate::testing::{NOW, data_dir, edit_file, entry, read_file};
use crate::{DataDir, DataDirOptions, EntryKind, Log, LogKey, LogOptions};

const LOGS: u32 = 6;

struct Node {
    disk: SimDisk,
    data: DataDir,
    logs: Vec<Log>,
}

fn key(nth: u32) -> LogKey {
    LogKey::new([9; 16], nth)
}

fn open(disk: &SimDisk) -> Result<DataDir, Box<dyn std::error::Error>> {
    data_dir(
        Arc::new(disk.clone()),
        Path::new("/data"),
        DataDirOptions { starts_flusher: false, ..DataDirOptions::default() },
    )
}

fn journal_files(disk: &SimDisk) -> Vec<PathBuf> {
    let names = disk.list(Path::new("/data")).unwrap().into_iter().filter(|entry| entry.name.starts_with(JOURNAL));
    names.map(|entry| Path::new("/data").join(entry.name)).collect()
}

/// Returns the number of entries of each log; `None` for one that is refused as damaged.
fn lengths(data: &DataDir) -> Vec<Option<usize>> {
    let length = |nth| match data.open_log(key(nth), LogOptions::default()) {
        Ok((log, _)) => Some(log.read_entries(LogIndex::new(0), LogIndex::new(1000), usize::MAX).unwrap().len()),
        Err(error) => {
            assert!(error.is_damage(), "{error}");
            None
        }
    };
    (0..LOGS).map(length).collect()
}

impl Node {
    /// Starts with one synced entry in each log.
    fn new(file_bytes_max: u64) -> Self {
        let disk = SimDisk::new(1);
        let data = open(&disk).unwrap();
        data.enable_journal(JournalOptions { nonce: 77, file_bytes_max }).unwrap();
        let logs = (0..LOGS).map(|nth| data.open_log(key(nth), LogOptions::default()).unwrap().0).collect();
        let node = Self { disk, data, logs };
        node.round(&[1; 6]);
        node
    }

    /// Appends this many bytes to each log. Returns the syncs of the journal, of single files and of the filesystem.
    fn round(&self, sizes: &[usize]) -> [u64; 3] {
        for (log, bytes) in self.logs.iter().zip(sizes).filter(|(_, bytes)| **bytes > 0) {
            let index = log.state().last.map_or(0, |last| last.index.next().get());
            log.append(&[entry(1, index, EntryKind::GroupDelta, vec![7; *bytes])], NOW, Some(Box::new(Result::unwrap)))
                .unwrap();
        }
        let before = self.data.flusher().counts();
        self.data.flusher().run_round();
        let after = self.data.flusher().counts();
        [
            after.journal_syncs - before.journal_syncs,
            after.file_syncs - before.file_syncs,
            after.filesystem_syncs - before.filesystem_syncs,
        ]
    }

    fn crash(self, mode: CrashMode) -> SimDisk {
        self.disk.crash(mode);
        drop((self.logs, self.data));
        self.disk.reboot()
    }
}

/// Leaves three blocks, each for two other logs, and flips a bit at these positions of the file.
fn damaged(mode: CrashMode, positions: &[usize]) -> SimDisk {
    let node = Node::new(1 << 20);
    for sizes in [&[9, 9][..], &[0, 0, 9, 9], &[0, 0, 0, 0, 9, 9]] {
        node.round(sizes);
    }
    let disk = node.crash(mode);
    edit_file(&disk, &journal_files(&disk)[0], |bytes| positions.iter().for_each(|at| bytes[*at] ^= 1));
    disk
}

#[test]
fn small_writes_share_one_sync_and_large_ones_are_written_once() {
    let node = Node::new(1 << 20);
    assert_eq!(node.round(&[100]), [0, 1, 0], "one log gains nothing");
    assert_eq!(node.round(&[40_000, 40_000, 40_000, 40_000, 100, 100]), [1, 0, 1], "small ones take the lane");
    assert_eq!(node.round(&[100; 6]), [1, 0, 0]);
    assert_eq!(node.round(&[100, 100, 100, 100, 100, 40_000]), [1, 1, 0]);
    let disk = node.crash(CrashMode::LosePending);
    assert_eq!(lengths(&open(&disk).unwrap()), [5, 4, 4, 4, 4, 4].map(Some));
    assert!(journal_files(&disk).is_empty());
}

#[test]
fn a_full_journal_leaves_the_syncs_to_the_rounds_until_a_file_is_emptied() {
    let node = Node::new((FIRST_BLOCK + BLOCK_ALIGN) as u64);
    assert_eq!([(); 3].map(|()| node.round(&[100; 6])), [[1, 0, 0], [1, 0, 0], [0, 0, 1]]);
    node.data.background().run_pending();
    assert_eq!(node.round(&[100; 6]), [1, 0, 0]);
    assert_eq!(journal_files(&node.disk).len(), 2);
    assert_eq!(lengths(&open(&node.crash(CrashMode::LosePending)).unwrap()), [Some(5); 6]);
}

#[test]
fn new_space_needs_no_sync_of_its_own_after_another_one_has_covered_it() {
    let of_files: fn(&Node) = |node| node.data.flusher().maintain_journal().unwrap();
    let of_filesystem: fn(&Node) = |node| assert!(node.data.flusher().shared.sync_filesystem().unwrap());
    for (sync, is_covered) in [(of_files, true), (of_files, false), (of_filesystem, true), (of_filesystem, false)] {
        let node = Node::new(1 << 20);
        node.round(&[30_000; 6]);
        if is_covered {
            node.data.background().run_pending();
        }
        sync(&node);
        assert_eq!(node.round(&[10_000; 6]), if is_covered { [1, 0, 0] } else { [0, 0, 1] });
        assert_eq!(lengths(&open(&node.crash(CrashMode::LosePending)).unwrap()), [Some(3); 6]);
    }
}

#[test]
fn a_round_does_not_wait_for_the_sync_that_empties_a_file() {
    let node = Node::new(1 << 20);
    let _emptying = node.data.flusher().shared.filesystem.running.lock();
    assert_eq!(node.round(&[100, 100, 100, 100, 100, 40_000]), [1, 1, 0]);
}

#[test]
fn a_segment_stays_open_until_it_is_synced_itself() {
    let node = Node::new(1 << 20);
    node.round(&[100; 6]);
    let still_open = || {
        node.logs.iter().chain(&node.logs).for_each(|log| log.maintain(NOW).unwrap());
        node.data.flusher().open_files.count()
    };
    assert_eq!(still_open(), 6);
    node.data.flusher().maintain_journal().unwrap();
    assert_eq!(still_open(), 0);
}

#[test]
fn a_file_goes_when_it_is_old_or_unused_and_at_a_stop() {
    let node = Node::new(1 << 20);
    let files_after = |sizes: &[usize]| {
        node.round(sizes);
        node.data.flusher().maintain_journal().unwrap();
        journal_files(&node.disk).len()
    };
    assert!((1..FILE_AGE_MAX).all(|_| files_after(&[100; 6]) == 1));
    assert_eq!([files_after(&[100; 6]), files_after(&[100; 6]), files_after(&[])], [0, 1, 0]);
    node.round(&[100; 6]);
    drop((node.logs, node.data));
    assert!(journal_files(&node.disk).is_empty());
}

#[test]
fn a_new_log_gets_no_copy_of_an_earlier_one_with_its_key() {
    for is_deleted in [true, false] {
        let mut node = Node::new(1 << 20);
        node.round(&[100; 6]);
        node.logs[0].close().unwrap();
        if is_deleted {
            node.data.delete_log(key(0)).unwrap()
        } else {
            drop(node.data.quarantine_log(key(0), "a test").unwrap())
        }
        node.logs[0] = node.data.open_log(key(0), LogOptions::default()).unwrap().0;
        node.round(&[500]);
        assert_eq!(lengths(&open(&node.crash(CrashMode::LosePending)).unwrap()), [1, 2, 2, 2, 2, 2].map(Some));
    }
}

#[test]
fn a_damaged_block_is_damage_to_the_logs_that_lack_its_bytes() {
    for within in (0..300).step_by(7) {
        let position = [FIRST_BLOCK + BLOCK_ALIGN + within];
        assert_eq!(lengths(&open(&damaged(CrashMode::KeepAll, &position)).unwrap()), [Some(2); 6]);

        let disk = damaged(CrashMode::LosePending, &position);
        drop(open(&disk).unwrap());
        let data = open(&disk.reboot()).unwrap();
        assert_eq!(lengths(&data), [Some(2), Some(2), None, None, Some(2), Some(2)], "byte {within}");
        data.quarantine_log(key(2), "a test").unwrap();
        assert_eq!(lengths(&data)[2..4], [Some(0), None]);
    }
}

#[test]
fn damage_that_could_concern_any_log_refuses_the_start() {
    assert_eq!(lengths(&open(&damaged(CrashMode::LosePending, &[22])).unwrap()), [Some(2); 6], "one header is enough");
    for positions in [[22, BLOCK_ALIGN + 22], [FIRST_BLOCK, FIRST_BLOCK + BLOCK_ALIGN]] {
        let error = open(&damaged(CrashMode::LosePending, &positions)).unwrap_err().to_string();
        assert!(error.starts_with("/data/journal.1 is damaged"), "{error}");
    }
}

#[test]
fn only_a_directory_with_a_journal_is_closed_to_earlier_releases() {
    let disk = SimDisk::new(1);
    let data = open(&disk).unwrap();
    let version = || sealed_file::read(&disk, Path::new("/data/format"), FileKind::Format).unwrap().unwrap().version;
    assert_eq!(version(), 1);
    data.enable_journal(JournalOptions::new(1)).unwrap();
    assert_eq!(version(), 2);
}

/// A later release has to replay what this one has left.
#[test]
fn the_format_does_not_change() {
    let disk = damaged(CrashMode::LosePending, &[]);
    let file = read_file(&disk, &journal_files(&disk)[0]);
    assert_eq!(crate::codec::checksum(0, &[&file[..FIRST_BLOCK + 3 * BLOCK_ALIGN]]), 1_594_959_776);
}

#[test]
fn a_directory_that_has_failed_closes_its_files_when_it_is_dropped() {
    let node = Node::new(1 << 20);
    assert_eq!(node.round(&[100; 6]), [1, 0, 0]);
    let flusher = Arc::downgrade(&node.data.flusher().shared);
    node.data
        .flusher()
        .poison()
        .set(FileError::io(FileStep::Sync, Path::new("/data"))(std::io::Error::other("planted")));
    drop((node.logs, node.data));
    assert!(flusher.upgrade().is_none());
    assert_eq!(lengths(&open(&node.disk).unwrap()), [Some(2); 6]);
}
