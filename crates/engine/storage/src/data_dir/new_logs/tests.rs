//! Tests of logs that are created together.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::EntryId;

use super::*;
use crate::disk::Disk as _;
use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::testing::{NOW, data_dir, entry, read_file, with_every_crash};
use crate::{DataDirOptions, EntryKind, JournalOptions};

fn open(disk: &SimDisk) -> DataDir {
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
    data.enable_journal(JournalOptions::new(1)).unwrap();
    data
}

fn key(number: u32) -> LogKey {
    LogKey::new([7; 16], number)
}

fn first() -> MembershipEntry {
    (EntryId::new(0, 0), Bytes::from_static(b"members"))
}

fn create(data: &DataDir, count: u32) -> Result<Vec<Log>, OpenLogError> {
    data.create_logs((0..count).map(|number| (key(number), LogOptions::default())).collect(), &first(), NOW)
}

/// Creates logs, and appends to each. Returns the number of entries that are confirmed in each.
fn create_and_append(data: &DataDir, count: u32) -> u64 {
    let Ok(logs) = create(data, count) else { return 0 };
    let is_written = logs.iter().all(|log| log.append(&[entry(1, 1, EntryKind::Blank, "")], NOW, None).is_ok());
    1 + u64::from(is_written && data.flusher().flush().is_ok())
}

/// Checks that each log is absent or complete, and has the confirmed entries.
fn check(disk: &SimDisk, count: u32, confirmed: u64) {
    let data = open(disk);
    assert_eq!(data.log_entries().unwrap().len(), data.logs().unwrap().len(), "an unfinished folder is left");
    for number in 0..count {
        let (log, report) = data.open_log(key(number), LogOptions::default()).unwrap();
        assert_eq!(log.membership(), (!report.is_new).then(first));
        assert!(log.state().last.map_or(0, |last| last.index.next().get()) >= confirmed);
    }
}

#[test]
fn many_logs_share_their_syncs_and_use_the_journal_at_once() {
    let data = open(&SimDisk::new(1));
    assert_eq!(create_and_append(&data, 20), 2);
    let counts = data.flusher().counts();
    assert_eq!((counts.file_syncs, counts.filesystem_syncs, counts.journal_syncs), (0, 1, 1));
}

#[test]
fn the_files_are_those_that_an_append_writes() {
    let (together, alone) = (open(&SimDisk::new(1)), open(&SimDisk::new(1)));
    let (created, (log, _)) = (create(&together, 1).unwrap(), alone.open_log(key(0), LogOptions::default()).unwrap());
    log.append(&[entry(0, 0, EntryKind::Membership, first().1)], NOW, None).unwrap();
    alone.flusher().flush().unwrap();
    let files = |data: &DataDir| {
        let (disk, folder) = (&**data.disk(), data.log_path(key(0)));
        Vec::from_iter(
            disk.list(&folder).unwrap().into_iter().map(|file| (read_file(disk, &folder.join(&file.name)), file)),
        )
    };
    assert_eq!((files(&together), created[0].state()), (files(&alone), log.state()));
    assert!(matches!(together.open_log(key(0), LogOptions::default()), Err(OpenLogError::AlreadyOpen(_))));
}

#[test]
fn a_crash_leaves_each_log_complete_or_absent() {
    // A single log syncs its own files, and several sync the filesystem.
    for count in [1, 3] {
        with_every_crash(3, |mode, seed, nth| {
            let disk = SimDisk::new(seed);
            let data = open(&disk);
            disk.crash_at(nth, mode);
            let (confirmed, is_crashed) = (create_and_append(&data, count), disk.is_crashed());
            disk.crash(mode);
            check(&disk.reboot(), count, confirmed);
            is_crashed
        });
    }
}

#[test]
fn a_failed_sync_confirms_no_log() {
    for nth in 1..=3 {
        let disk = SimDisk::new(nth);
        let data = open(&disk);
        disk.schedule(Fault::SyncError, nth);
        assert!(create(&data, 3).is_err() && data.flusher().poisoned().is_some());
        disk.crash(CrashMode::KeepSome);
        check(&disk.reboot(), 3, 0);
    }
}

#[test]
fn a_full_disk_leaves_nothing_behind() {
    let disk = SimDisk::new(1);
    let data = open(&disk);
    let space = data.space().unwrap();
    disk.set_capacity(Some(space.total_bytes - space.free_bytes + 2 * LogOptions::default().allocate_bytes_min));
    assert!(create(&data, 3).is_err() && data.log_entries().unwrap().is_empty());
    disk.set_capacity(None);
    assert_eq!(create(&data, 3).unwrap().len(), 3);
}

#[test]
fn a_log_that_exists_or_is_lost_is_not_replaced() {
    let disk = SimDisk::new(1);
    let data = open(&disk);
    disk.create_dir_all(&data.log_path(key(0))).unwrap();
    data.votes().save(key(1), Bytes::from_static(b"vote"), Box::new(drop));
    data.begin_recovery(key(2), "the log was missing").unwrap();
    data.begin_generation(key(3), 1).unwrap();
    assert_eq!(Vec::from_iter(create(&data, 5).unwrap().iter().map(Log::key)), [key(4)]);
}

#[test]
fn a_start_does_not_copy_the_checkpoint_of_a_small_log_and_never_loses_it() {
    // Each sync of a checkpoint fails in turn. The first failure leaves the log without one.
    let operations = [1, 2, 3].map(|nth| {
        let disk = SimDisk::new(nth);
        let data = open(&disk);
        let logs = create(&data, 1).unwrap();
        disk.schedule(Fault::SyncError, nth);
        assert_eq!(logs[0].write_checkpoint(b"state").is_ok(), nth == 3);
        disk.crash(CrashMode::KeepAll);
        let mut disk = disk.reboot();
        [(); 2].map(|()| {
            let (data, before) = (open(&disk), disk.operations());
            let (log, _) = data.open_log(key(0), LogOptions::default()).unwrap();
            let operations = disk.operations() - before;
            assert_eq!(log.read_checkpoint().unwrap().is_some(), nth > 1);
            disk.crash(CrashMode::LosePending);
            disk = disk.reboot();
            operations
        })
    });
    assert_eq!(operations, [operations[0]; 3]);
}
