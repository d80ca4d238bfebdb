//! Tests of logs whose files are closed and opened again.

use std::path::Path;
use std::sync::Arc;

use crate::disk::Disk as _;
use crate::disk::sim::{Fault, SimDisk};
use crate::testing::{NOW, batch, data_dir, entry};
use crate::{AppendError, Appended, DataDir, DataDirOptions, EntryKind, Log, LogKey, LogOptions, SyncFilesystem};

fn start(disk: &SimDisk, open_segments_max: usize, sync_filesystem: SyncFilesystem, logs: u32) -> (DataDir, Vec<Log>) {
    let options =
        DataDirOptions { may_create: true, starts_flusher: false, open_segments_max, sync_filesystem, pool: None };
    let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
    let options = LogOptions { allocate_bytes_min: 4096, ..LogOptions::default() };
    let open = |number| data.open_log(LogKey::new([1; 16], number), options.clone()).unwrap().0;
    let logs = (0..logs).map(open).collect();
    (data, logs)
}

fn append(log: &Log) -> Result<Appended, AppendError> {
    let index = log.state().log_end.get();
    log.append(&[entry(1, index, EntryKind::Data, batch([(1, b"value".to_vec())]))], NOW, None)
}

fn maintain_twice(logs: &[Log]) {
    logs.iter().chain(logs).for_each(|log| log.maintain(NOW).unwrap());
}

#[test]
fn an_unused_file_is_closed_only_after_its_sync() {
    for mode in [SyncFilesystem::Auto, SyncFilesystem::Never] {
        let (data, logs) = start(&SimDisk::new(1), usize::MAX, mode, 5);
        let open = || data.flusher().open_files.count();
        for _ in 0..2 {
            assert!(logs.iter().all(|log| append(log).is_ok()));
            maintain_twice(&logs);
            assert_eq!(open(), 5, "the writes are not synced");
            assert!(!logs.iter().any(Log::is_at_rest));
            data.flusher().run_round();
            logs[0].reserve(100).unwrap();
            logs.iter().for_each(|log| log.maintain(NOW).unwrap());
            assert_eq!(open(), 1, "a reservation keeps the file open for its append");
            maintain_twice(&logs);
            assert_eq!(open(), 0);
            assert!(logs.iter().all(Log::is_at_rest));
        }
    }
}

#[test]
fn more_logs_than_descriptors_are_written_between_two_rounds() {
    for mode in [SyncFilesystem::Auto, SyncFilesystem::Never] {
        let disk = SimDisk::new(1);
        let (data, logs) = start(&disk, 32, mode, 50);
        for _ in 0..2 {
            for log in logs.iter().chain(&logs) {
                append(log).unwrap();
                assert!(data.flusher().open_files.count() <= 32);
            }
            data.flusher().run_round();
        }
        let (data, logs) = start(&disk.reboot(), 32, mode, 50);
        assert!(data.flusher().open_files.count() <= 32);
        assert!(logs.iter().all(|log| log.state().log_end.get() == 4));
    }
}

#[test]
fn a_failed_sync_before_a_close_is_final() {
    let disk = SimDisk::new(1);
    let (data, logs) = start(&disk, 1, SyncFilesystem::Never, 2);
    assert!(logs.iter().all(|log| append(log).is_ok()));
    data.flusher().run_round();
    let durable = logs[0].flushed();
    append(&logs[0]).unwrap();
    disk.schedule(Fault::SyncError, 1);
    let _refused_or_never_durable = append(&logs[1]);
    assert!(data.flusher().poisoned().is_some());
    data.flusher().run_round();
    assert_eq!(logs[0].flushed(), durable);
}

#[test]
fn a_file_that_cannot_be_opened_refuses_the_reservation_of_its_log_alone() {
    let disk = SimDisk::new(1);
    let (data, logs) = start(&disk, usize::MAX, SyncFilesystem::Auto, 2);
    assert!(logs.iter().all(|log| append(log).is_ok()));
    data.flusher().run_round();
    maintain_twice(&logs);
    let (dir, away) = (data.log_path(logs[0].key()), Path::new("/data/away"));
    disk.rename(&dir, away).unwrap();
    assert!(matches!(logs[0].reserve(100), Err(AppendError::NotOpened(_))));
    append(&logs[1]).unwrap();
    disk.rename(away, &dir).unwrap();
    logs[0].reserve(100).unwrap();
    assert_eq!(append(&logs[0]).unwrap().log_end.get(), 2);
}
