//! Tests of what goes through the trash, on the real disk.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)] // the tests look at real files

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use highwater_types::LogIndex;

use super::*;
use crate::disk::os::OsDisk;
use crate::testing::{NOW, batch, data_dir, entry};
use crate::{DataDir, DataDirOptions, EntryKind, Log, LogKey, LogOptions};

const KEY: LogKey = LogKey::new([1; 16], 0);

fn open(dir: &Path) -> DataDir {
    data_dir(Arc::new(OsDisk::new()), dir, DataDirOptions::default()).unwrap()
}

/// Returns a log with a segment for each of its three entries.
fn large_log(data: &DataDir) -> Log {
    let log = data.open_log(KEY, LogOptions { segment_bytes_max: 6 << 20, ..LogOptions::default() }).unwrap().0;
    for index in 0..3 {
        let records = (0..10).map(|_| (0, vec![7; 500_000]));
        log.append(&[entry(1, index, EntryKind::Data, batch(records))], NOW, None).unwrap();
    }
    log
}

/// Keeps the trash in a pause of two minutes, with a file that has no blocks.
fn occupy(data: &DataDir, dir: &Path) {
    let path = dir.join("logs/sparse");
    File::create(&path).unwrap().set_len(1 << 40).unwrap();
    assert!(data.flusher().trash.as_ref().unwrap().take(&path));
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> =
        fs::read_dir(dir).unwrap().map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn taken(data: &DataDir) -> u64 {
    lock(&data.flusher().trash.as_ref().unwrap().0.state).taken
}

#[test]
fn a_purge_does_not_wait_for_its_files_and_a_filling_disk_gets_their_space_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path());
    let log = large_log(&data);
    occupy(&data, dir.path());
    let held = log.read_entries(LogIndex::new(0), LogIndex::new(2), usize::MAX).unwrap();
    let copy = held[0].payload.to_vec();
    log.purge_through(held.last().unwrap().id).unwrap();
    assert_eq!(taken(&data), 1 + held.len() as u64);
    assert!(dir.path().join("logs/trash/1").exists());
    data.remove_spares();
    assert_eq!(names(&dir.path().join("logs")), [KEY.to_string()]);
    assert!(held[0].payload == copy);
}

#[test]
fn a_new_log_with_the_key_of_a_deleted_one_keeps_its_files() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path());
    large_log(&data).close().unwrap();
    occupy(&data, dir.path());
    data.delete_log(KEY).unwrap();
    assert_eq!(taken(&data), 2);
    assert_eq!(data.logs().unwrap(), []);
    large_log(&data).close().unwrap();
    drop(data);
    assert_eq!(names(&dir.path().join("logs")), [KEY.to_string()]);
    let data = open(dir.path());
    assert_eq!(data.open_log(KEY, LogOptions::default()).unwrap().0.state().log_end.get(), 30);
}

#[test]
#[cfg(target_os = "linux")]
fn the_handle_of_a_stalled_reader_keeps_no_segment_of_a_deleted_log() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path());
    let log = large_log(&data);
    let read = |index| log.read_entries(LogIndex::new(index), LogIndex::new(index + 1), usize::MAX);
    let mapped = || {
        let maps = fs::read_to_string("/proc/self/maps").unwrap();
        maps.lines().filter(|line| line.contains(dir.path().to_str().unwrap()) && line.contains(".segment")).count()
    };
    let held = read(0).unwrap();
    (1..3).for_each(|index| drop(read(index).unwrap()));
    log.close().unwrap();
    data.delete_log(KEY).unwrap();
    assert_eq!(mapped(), 1);
    drop(held);
    assert_eq!(mapped(), 0);
    large_log(&data).close().unwrap();
    assert!(matches!(read(0), Err(error) if !matches!(error, crate::ReadError::Corrupt(_))));
}

#[test]
fn a_start_removes_what_a_crash_has_left() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()));
    fs::create_dir_all(dir.path().join("logs/trash/1")).unwrap();
    fs::write(dir.path().join("logs/trash/2"), "records").unwrap();
    assert_eq!(open(dir.path()).report().foreign.len(), 0);
    assert_eq!(names(&dir.path().join("logs")).len(), 0);
}

#[test]
fn files_are_removed_directly_if_the_trash_cannot_take_them() {
    let dir = tempfile::tempdir().unwrap();
    let data = open(dir.path());
    fs::write(dir.path().join("logs/trash"), "not a folder").unwrap();
    large_log(&data).close().unwrap();
    data.delete_log(KEY).unwrap();
    assert_eq!(names(&dir.path().join("logs")), ["trash"]);
}
