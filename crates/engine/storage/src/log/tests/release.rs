//! Tests of the space that a log gives back. They measure real files, because the simulated disk has no holes.
#![cfg(target_os = "linux")]
#![allow(clippy::disallowed_methods, reason = "the disk's interface does not tell the blocks of a file")]

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use highwater_types::{LogIndex, Timestamp};

use crate::disk::os::OsDisk;
use crate::disk::sim::SimDisk;
use crate::testing::{NOW, TestLog, batch, entry};
use crate::{EntryKind, LogKey, LogOptions};

const ENTRY_BYTES: u64 = 100_000;

fn open(disk: impl crate::disk::Disk, dir: &Path) -> TestLog {
    let options = LogOptions { segment_bytes_max: 4 << 20, ..LogOptions::default() };
    TestLog::open(Arc::new(disk), dir, LogKey::new([9; 16], 0), options).unwrap()
}

fn fill(running: &TestLog, indexes: std::ops::Range<u8>) {
    for index in indexes {
        running.append(&[entry(1, index.into(), EntryKind::Data, batch([(0, vec![index + 1; 100_000])]))]).unwrap();
        running.flusher.run_round();
        running.background.run_pending();
    }
}

/// Returns the bytes on disk beyond those of the entries, after some rounds of maintenance.
fn surplus_after(running: &TestLog, dir: &Path, rounds: usize, now: Timestamp) -> u64 {
    for _ in 0..rounds {
        running.log.maintain(now).unwrap();
        running.flusher.run_round();
        running.background.run_pending();
    }
    let used: u64 = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().metadata().unwrap().blocks() * 512).sum();
    used.saturating_sub(running.log.state().size_bytes)
}

#[test]
fn an_idle_log_gives_back_what_it_or_an_earlier_process_has_allocated() {
    let dir = tempfile::tempdir().unwrap();
    let running = open(OsDisk::new(), dir.path());
    fill(&running, 0..25);
    assert!(surplus_after(&running, dir.path(), 2, NOW) > 4 << 20 && !running.log.is_at_rest());
    assert!(surplus_after(&running, dir.path(), 2, NOW) < 64 << 10 && running.log.is_at_rest());
    fill(&running, 25..27);
    drop(running);

    let running = open(OsDisk::new(), dir.path());
    assert!(surplus_after(&running, dir.path(), 0, NOW) > 1 << 20);
    assert!(surplus_after(&running, dir.path(), 3, NOW) < 64 << 10);
    fill(&running, 27..50);
    drop(running);
    let log = open(OsDisk::new(), dir.path()).log;
    for index in (0..50).map(LogIndex::new) {
        let payload = &log.read_entries(index, index.next(), usize::MAX).unwrap()[0].payload;
        assert!(payload[100..100_000].iter().all(|byte| u64::from(*byte) == index.get() + 1));
    }
}

#[test]
fn a_small_log_keeps_little_of_the_space_of_its_first_growth() {
    let dir = tempfile::tempdir().unwrap();
    let running = open(OsDisk::new(), dir.path());
    running.append(&[entry(1, 0, EntryKind::Data, batch([(0, vec![1; 28_000])]))]).unwrap();
    assert!(surplus_after(&running, dir.path(), 1, NOW) > 32 << 10);
    assert!(surplus_after(&running, dir.path(), 3, NOW) < 28 << 10 && running.log.is_at_rest());
}

#[test]
fn a_segment_that_is_sealed_by_its_age_keeps_no_unused_space() {
    let dir = tempfile::tempdir().unwrap();
    let running = open(OsDisk::new(), dir.path());
    fill(&running, 0..9);
    assert!(surplus_after(&running, dir.path(), 1, Timestamp::MAX) < 32 << 10);
}

#[test]
fn reserved_space_outlives_idleness_and_an_early_seal() {
    let disk = SimDisk::new(1);
    let running = open(disk.clone(), Path::new("/log"));
    fill(&running, 0..9);
    for _ in 0..5 {
        running.log.reserve(3 * ENTRY_BYTES).unwrap();
        running.log.maintain(NOW).unwrap();
    }
    assert_eq!(running.log.preallocated_bytes(), 3 * ENTRY_BYTES);
    disk.fill();
    running.log.seal().unwrap();
    assert!(running.log.active_segment().is_some(), "the reservation has no other place");
    disk.set_capacity(None);
    running.log.seal().unwrap();
    assert!(running.log.active_segment().is_none() && running.log.preallocated_bytes() >= 3 * ENTRY_BYTES);
}

#[test]
fn an_old_segment_is_not_sealed_at_the_cost_of_a_reservation() {
    let disk = SimDisk::new(1);
    let running = open(disk.clone(), Path::new("/log"));
    fill(&running, 0..1);
    running.log.reserve(2 * ENTRY_BYTES).unwrap();
    disk.fill();
    running.log.maintain(Timestamp::MAX).unwrap();
    fill(&running, 1..2);
    for _ in 0..3 {
        running.log.reserve(30 * ENTRY_BYTES).unwrap_err();
        running.log.maintain(Timestamp::MAX).unwrap();
    }
    assert!(running.log.active_segment().is_none(), "refused reservations do not count");
}
