//! Tests of checkpoints that share their syncs.

use std::path::Path;
use std::sync::Arc;

use super::small_segments;
use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::testing::{NOW, batch, data_dir, entry, with_every_crash};
use crate::{DataDir, DataDirOptions, EntryKind, FileError, Log, LogKey};

fn start(disk: &SimDisk) -> (DataDir, Vec<Log>) {
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
    let logs = (0..4).map(|number| data.open_log(LogKey::new([5; 16], number), small_segments()).unwrap().0).collect();
    (data, logs)
}

/// Returns logs with an old checkpoint, and a first entry that no round has seen.
fn busy(disk: &SimDisk) -> (DataDir, Vec<Log>) {
    let (data, logs) = start(disk);
    for log in &logs {
        log.write_checkpoint(b"old").unwrap();
        log.append(&[entry(1, 0, EntryKind::Data, batch([(0, vec![1])]))], NOW, None).unwrap();
    }
    (data, logs)
}

fn renew(data: &DataDir, logs: &[Log]) -> Result<(), FileError> {
    data.flusher().write_checkpoints(&logs.iter().map(|log| (log, &b"new"[..])).collect::<Vec<_>>())
}

fn checkpoint(log: &Log) -> bytes::Bytes {
    log.read_checkpoint().unwrap().unwrap()
}

#[test]
fn a_crash_leaves_the_old_checkpoint_or_the_new_one_with_its_entries() {
    with_every_crash(3, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        let (data, logs) = busy(&disk);
        disk.crash_at(nth, mode);
        let (is_written, was_cut) = (renew(&data, &logs).is_ok(), disk.is_crashed());
        assert!(is_written || was_cut);
        disk.crash(mode);
        for log in start(&disk.reboot()).1 {
            let is_new = checkpoint(&log) == "new" && log.state().log_end.get() == 1;
            assert!(is_new || (!is_written && checkpoint(&log) == "old"), "{mode:?}, seed {seed}, call {nth}");
        }
        was_cut
    });
}

#[test]
fn a_log_that_was_deleted_meanwhile_is_skipped() {
    let (data, logs) = busy(&SimDisk::new(1));
    logs[0].close().unwrap();
    data.delete_log(logs[0].key()).unwrap();
    renew(&data, &logs).unwrap();
    assert!(!data.has_log(logs[0].key()).unwrap());
    assert!(logs[1..].iter().all(|log| checkpoint(log) == "new"));
}

#[test]
fn a_single_checkpoint_that_comes_after_the_deletion_of_its_log_is_no_failure_of_the_disk() {
    let (data, logs) = busy(&SimDisk::new(1));
    logs[0].close().unwrap();
    data.delete_log(logs[0].key()).unwrap();
    assert!(logs[0].write_checkpoint(b"late").is_err());
    assert!(data.flusher().poisoned().is_none());
    logs[1].write_checkpoint(b"new").unwrap();
}

#[test]
fn a_full_disk_changes_nothing_and_leaves_the_reserve_to_single_checkpoints() {
    let disk = SimDisk::new(1);
    let (data, logs) = busy(&disk);
    disk.fill();
    assert!(renew(&data, &logs).unwrap_err().is_disk_full());
    assert!(data.flusher().poisoned().is_none() && logs.iter().all(|log| checkpoint(log) == "old"));
    logs[0].write_checkpoint(b"new").unwrap();
}

#[test]
fn a_failed_sync_replaces_no_checkpoint() {
    let disk = SimDisk::new(1);
    let (data, logs) = busy(&disk);
    data.flusher().run_round();
    disk.schedule(Fault::SyncError, 1);
    assert!(renew(&data, &logs).is_err() && data.flusher().poisoned().is_some());
    disk.crash(CrashMode::KeepSome);
    assert!(start(&disk.reboot()).1.iter().all(|log| checkpoint(log) == "old"));
}

#[test]
fn a_large_checkpoint_goes_to_the_disk_in_pieces_and_the_failure_of_one_keeps_the_old_checkpoint() {
    let disk = SimDisk::new(1);
    let (_data, logs) = busy(&disk);
    let large: Vec<u8> = (0..=250).cycle().take(1 << 20).collect();
    logs[1].write_checkpoint(&large).unwrap();
    assert_eq!(checkpoint(&logs[1]), large);
    // Without pieces, a checkpoint waits for the disk only twice.
    disk.schedule(Fault::SyncError, 10);
    assert!(logs[0].write_checkpoint(&large).is_err());
    disk.crash(CrashMode::LosePending);
    assert_eq!(checkpoint(&start(&disk.reboot()).1[0]), "old");
}
