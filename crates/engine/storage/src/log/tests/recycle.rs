//! Tests of recycled files. All entries have the same size, so every old frame lies where a new one is expected. The
//! model (`model`) runs on recycled files too.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use highwater_types::{LogIndex, Timestamp};

use super::small_segments;
use crate::disk::Disk;
use crate::disk::os::OsDisk;
use crate::disk::sim::SimDisk;
use crate::locks::lock;
use crate::testing::{NOW, TestLog, batch, entry, read_file, with_every_crash, write_file};
use crate::{Entry, EntryKind, Log, LogKey, LogOptions, inspect};

fn open(disk: impl Disk, dir: &Path) -> TestLog {
    let options = LogOptions { segment_age_ms_max: u64::MAX, ..small_segments() };
    TestLog::open(Arc::new(disk), dir, LogKey::new([8; 16], 0), options).unwrap()
}

fn fill(running: &TestLog, indexes: Range<u8>) {
    for index in indexes {
        let _may_have_crashed =
            running.append(&[entry(1, index.into(), EntryKind::Data, batch([(0, vec![index; 90])]))]);
        running.flusher.run_round();
        running.background.run_pending();
    }
}

fn purge(running: &TestLog) {
    running.log.maintain(NOW).unwrap();
    let _may_have_crashed = running.log.purge_through(running.sealed_end().unwrap().id);
}

/// Reads the log, and checks that every entry is the one that was written there.
fn read(log: &Log) -> Vec<Entry> {
    let first = log.state().purged.map_or(LogIndex::new(0), |id| id.index.next());
    let entries = log.read_entries(first, LogIndex::new(u64::MAX), usize::MAX).unwrap();
    assert!(entries.iter().all(is_as_written));
    entries
}

fn is_as_written(entry: &Entry) -> bool {
    u64::from(entry.payload[100]) == entry.id.index.get()
}

pub(super) fn is_on_a_recycled_file(log: &Log) -> bool {
    lock(&log.inner.writer).active.as_ref().is_some_and(|active| active.space.is_recycled())
}

#[test]
fn no_old_frame_is_read_inspected_or_copied_as_a_new_one_after_any_crash() {
    let (dir, copy) = (Path::new("/log"), Path::new("/copy"));
    with_every_crash(2, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        let running = open(disk.clone(), dir);
        fill(&running, 0..30);
        disk.crash_at(nth, mode);
        purge(&running);
        fill(&running, 30..50);
        let (was_cut, durable) = (disk.is_crashed(), running.log.flushed().unwrap().id);
        assert!(was_cut || (is_on_a_recycled_file(&running.log) && read(&running.log).last().unwrap().id == durable));
        disk.crash(mode);

        let disk = disk.reboot();
        for segment in inspect::log_files(&disk, dir).unwrap().segments {
            let dump = inspect::segment(&disk, &segment.path).unwrap();
            let Ok(header) = dump.header.clone() else { continue };
            assert_eq!(header.number, segment.number);
            for frame in dump.map(Result::unwrap) {
                assert!(frame.header.map_or(was_cut, |frame| frame.id.index >= header.base_index), "{frame:?}");
            }
        }
        disk.create_dir_all(copy).unwrap();
        for file in disk.list(dir).unwrap() {
            write_file(&disk, &copy.join(&file.name), &read_file(&disk, &dir.join(&file.name)));
        }
        let found = read(&open(disk.clone(), dir).log);
        assert!(found.last().unwrap().id >= durable, "{mode:?}, seed {seed}, call {nth}");
        assert_eq!(read(&open(disk, copy).log), found);
        was_cut
    });
}

#[test]
fn a_file_is_not_reused_while_a_slice_or_a_hard_link_sees_it() {
    let temporary = tempfile::tempdir().unwrap();
    let (dir, link) = (temporary.path().join("log"), temporary.path().join("backup"));
    let running = open(OsDisk::new(), &dir);
    fill(&running, 0..30);
    // Only ext4 and XFS recycle files. On another filesystem, no file may be reused at all.
    let recycles = lock(&running.log.inner.writer).active.as_ref().unwrap().space.overwrites_in_place;
    std::fs::hard_link(&running.log.inner.segments()[0].path, &link).unwrap();
    let (held, linked) = (read(&running.log), read_file(&OsDisk::new(), &link));
    purge(&running);
    fill(&running, 30..60);
    assert!(!is_on_a_recycled_file(&running.log) && held.iter().all(is_as_written));

    drop(held);
    fill(&running, 60..84);
    assert_eq!(is_on_a_recycled_file(&running.log), recycles);
    assert_eq!(read_file(&OsDisk::new(), &link), linked);
    running.log.close().unwrap();
    let reopened = open(OsDisk::new(), &dir);
    assert!(reopened.report.was_clean && read(&reopened.log) == read(&running.log));
}

#[test]
fn spares_count_as_used_and_go_when_the_disk_fills_or_the_log_is_idle() {
    let ways: [fn(&Log); 2] =
        [|log| log.watch().remove_spares(), |log| log.maintain(Timestamp::from_ms(1_000)).unwrap()];
    for give_back in ways {
        let (disk, dir) = (SimDisk::new(1), Path::new("/log"));
        let running = open(disk.clone(), dir);
        fill(&running, 0..30);
        let sizes = || (running.log.state().size_bytes, inspect::log_files(&disk, dir).unwrap().segments.len());
        let before = sizes();
        purge(&running);
        assert_eq!(sizes(), before);
        give_back(&running.log);
        assert!(sizes().0 < 2_048 && sizes().1 == 1, "{:?}", sizes());
    }
}

#[test]
fn a_reservation_outlives_the_recycled_file_that_it_was_made_in() {
    let disk = SimDisk::new(1);
    let running = open(disk.clone(), Path::new("/log"));
    fill(&running, 0..30);
    purge(&running);
    fill(&running, 30..50);
    assert!(is_on_a_recycled_file(&running.log));
    running.log.reserve(300).unwrap();
    running.log.maintain(NOW.plus_ms(3_600_000)).unwrap();
    assert!(!is_on_a_recycled_file(&running.log));
    disk.fill();
    running.append(&[entry(1, 50, EntryKind::Data, batch([(0, vec![50; 90])]))]).unwrap();
}

#[test]
fn a_prepared_recycled_file_stays_until_its_reservation_has_another_place() {
    for gets_space in [false, true] {
        let disk = SimDisk::new(1);
        let running = open(disk.clone(), Path::new("/log"));
        fill(&running, 0..30);
        purge(&running);
        let has_one = || lock(&running.log.inner.writer).prepared.as_ref().is_some_and(|it| it.space.is_recycled());
        let next = (30..60).inspect(|index| fill(&running, *index..index + 1)).find(|_| has_one()).unwrap() + 1;
        running.log.reserve(1_500).unwrap();
        // Another program takes whatever becomes free.
        disk.set_capacity(Some(0));
        running.log.maintain(NOW.plus_ms(3_600_000)).unwrap();
        if gets_space {
            disk.set_capacity(None);
            running.log.maintain(NOW.plus_ms(3_600_000)).unwrap();
            assert!(!has_one());
            disk.fill();
        }
        running.append(&[entry(1, next.into(), EntryKind::Data, batch([(0, vec![next; 1_300])]))]).unwrap();
        disk.set_capacity(None);
        running.flusher.run_round();
        let written = read(&running.log);
        drop(running);
        assert_eq!(read(&open(disk, Path::new("/log")).log), written);
    }
}
