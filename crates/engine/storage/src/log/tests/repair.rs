//! Tests of the check of sealed segments, and of their repair from the log of another replica.

use std::path::Path;

use highwater_types::{EntryId, LogIndex};

use super::damage::{append, data, open, open_with, read_all, segments};
use super::small_segments;
use crate::disk::Disk;
use crate::disk::os::OsDisk;
use crate::disk::sim::{Fault, SimDisk};
use crate::log::{CheckPlace, CorruptCause, RepairState, RepairStep};
use crate::testing::{NOW, TestLog, with_every_crash, write_file};
use crate::{Fate, Log, LogError, LogOptions, NewEntry, ReadError, ScrubProgress, inspect};

const ENTRIES: u64 = 45;

fn filled(disk: &SimDisk, segment_bytes_max: u64) -> TestLog {
    let running = open_with(disk, LogOptions { segment_bytes_max, ..small_segments() }).unwrap();
    append(&running, 0..ENTRIES);
    running
}

/// Returns a log whose second segment has a flipped bit.
fn damaged(disk: &SimDisk, position: u64) -> TestLog {
    let running = filled(disk, 2048);
    disk.flip_bit(&segments(disk)[1], position, 2).unwrap();
    check(&running.log);
    running
}

/// Checks the whole log, and returns the bytes that were verified.
fn check(log: &Log) -> u64 {
    let piece = |place| log.check(place, 500).unwrap();
    std::iter::successors(piece(CheckPlace::default()), |last| piece(last.next)).map(|checked| checked.bytes).sum()
}

fn repair(log: &Log, source: &Log) -> Result<RepairStep, LogError> {
    let mut repair = log.repair(log.damaged_segments()[0].number, NOW)?.unwrap();
    loop {
        match repair.advance()? {
            RepairStep::More => {}
            step @ RepairStep::Needs(index) => match source.copy_entries(index, LogIndex::new(ENTRIES), 300)? {
                copy if copy.is_empty() => return Ok(step),
                copy => repair.supply(copy),
            },
            step => return Ok(step),
        }
    }
}

fn assert_repairs(log: &Log, source: &Log) {
    assert_eq!(repair(log, source).unwrap(), RepairStep::Done);
    assert_eq!(check(log), log.rewritable(NOW).iter().map(|segment| segment.sealed.bytes).sum::<u64>());
    assert!(log.damaged_segments().is_empty());
}

#[test]
fn damage_anywhere_in_a_segment_is_repaired_from_a_log_with_other_segments() {
    let source = filled(&SimDisk::new(1), 1500).log;
    let bytes = filled(&SimDisk::new(1), 2048).log.rewritable(NOW)[1].sealed.bytes;
    for position in (0..bytes).step_by(11).chain([bytes - 1]) {
        let disk = SimDisk::new(position);
        assert_repairs(&damaged(&disk, position).log, &source);
        assert_eq!(read_all(&open(&disk.reboot()).unwrap().log).unwrap(), read_all(&source).unwrap(), "{position}");
    }
}

#[test]
fn a_segment_that_is_missing_or_short_is_repaired() {
    let (disk, source) = (SimDisk::new(1), filled(&SimDisk::new(1), 1500).log);
    let log = filled(&disk, 2048).log;
    let files = segments(&disk);
    disk.remove(&files[0]).unwrap();
    disk.cut(&files[2], 700).unwrap();
    check(&log);
    assert_eq!(repair(&log, &source).unwrap(), RepairStep::Done);
    assert_repairs(&log, &source);
    assert_eq!(read_all(&log).unwrap(), read_all(&source).unwrap());
}

#[test]
fn a_segment_that_the_disk_could_not_read_is_written_anew() {
    let disk = SimDisk::new(1);
    let log = filled(&disk, 2048).log;
    disk.schedule(Fault::ReadError, 3);
    check(&log);
    assert_eq!(log.damaged_segments()[0].damage.cause, CorruptCause::Unreadable);
    disk.schedule(Fault::ReadError, 1);
    assert_repairs(&log, &open(&SimDisk::new(2)).unwrap().log);
}

#[test]
fn known_damage_is_neither_served_nor_copied_and_damaged_logs_repair_each_other() {
    let disk = SimDisk::new(1);
    let (log, files) = (damaged(&disk, 600).log, segments(&disk));
    let Err(ReadError::Corrupt(damage)) = read_all(&log) else { panic!("the damage was served") };
    assert!(matches!(repair(&log, &damaged(&SimDisk::new(2), 600).log), Ok(RepairStep::Needs(_))));
    assert_eq!((log.note_damage(&damage), segments(&disk)), (Some(RepairState::Due), files));

    let other = damaged(&SimDisk::new(3), 200).log;
    assert_repairs(&log, &other);
    assert_repairs(&other, &log);
    assert_eq!(log.note_damage(&damage), Some(RepairState::Gone));
}

#[test]
fn copies_from_another_history_are_refused() {
    let other = open(&SimDisk::new(1)).unwrap();
    other.append(&(0..ENTRIES).map(|index| NewEntry { id: data(index).id, ..data(0) }).collect::<Vec<_>>()).unwrap();
    assert_eq!(repair(&damaged(&SimDisk::new(1), 600).log, &other.log).unwrap(), RepairStep::Mismatch);
}

#[test]
fn replicas_that_have_joined_different_entries_repair_each_other() {
    let source = filled(&SimDisk::new(1), 1500).log;
    assert!(source.rewrite(&source.rewritable(NOW), |_| Fate::Join).unwrap());
    for position in (150..1800).step_by(100) {
        let disk = SimDisk::new(1);
        assert_repairs(&damaged(&disk, position).log, &source);
        let entries = read_all(&open(&disk.reboot()).unwrap().log).unwrap();
        assert!(entries.windows(2).all(|pair| pair[0].next_offset() == pair[1].base_offset));
    }

    let (disk, whole) = (SimDisk::new(1), filled(&SimDisk::new(1), 1500).log);
    let log = filled(&disk, 2048).log;
    assert!(log.rewrite(&log.rewritable(NOW), |_| Fate::Join).unwrap());
    disk.flip_bit(&log.rewritable(NOW)[0].number.segment_path(Path::new("/log")), 130, 0).unwrap();
    check(&log);
    assert_repairs(&log, &whole);
    assert_eq!(read_all(&log).unwrap()[..4], read_all(&whole).unwrap()[..4]);
}

#[test]
fn a_repair_can_be_repeated_after_a_full_disk_and_a_crash_at_any_step() {
    let source = filled(&SimDisk::new(1), 1500).log;
    with_every_crash(1, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        let running = damaged(&disk, 600);
        disk.fill();
        assert!(matches!(repair(&running.log, &source), Err(LogError::NoSpace(_))));
        disk.set_capacity(None);
        disk.crash_at(nth, mode);
        let (is_done, was_cut) = (repair(&running.log, &source).is_ok(), disk.is_crashed());
        disk.crash(mode);
        let log = open(&disk.reboot()).unwrap().log;
        check(&log);
        if !is_done && !log.damaged_segments().is_empty() {
            assert_repairs(&log, &source);
        }
        assert_eq!(read_all(&log).unwrap(), read_all(&source).unwrap(), "{mode:?}, call {nth}");
        was_cut
    });
}

#[test]
fn a_check_continues_at_its_stored_place_unless_the_segment_was_replaced() {
    let log = filled(&SimDisk::new(1), 2048).log;
    let (first, run) = (log.check(CheckPlace::default(), 500).unwrap().unwrap(), log.rewritable(NOW));
    let (disk, folder) = (OsDisk::new(), tempfile::tempdir().unwrap());
    let progress = ScrubProgress { began: Some(NOW), next: Some((log.key(), first.next)), ..ScrubProgress::default() };
    progress.write(&disk, folder.path()).unwrap();
    assert_eq!(ScrubProgress::read(&disk, folder.path()), Some(progress));
    assert_eq!(first.bytes + log.check(first.next, u64::MAX).unwrap().unwrap().bytes, run[0].sealed.bytes);

    assert!(log.rewrite(&run[..2], |_| Fate::Join).unwrap());
    assert_eq!(log.check(first.next, 500).unwrap().unwrap().next.index, run[2].base_index);
    assert!(log.damaged_segments().is_empty());
}

#[test]
fn uncached_reads_need_no_alignment() {
    let (disk, folder) = (OsDisk::new(), tempfile::tempdir().unwrap());
    let (path, bytes) = (folder.path().join("file"), (0..=250).cycle().take(10_000).collect::<Vec<u8>>());
    write_file(&disk, &path, &bytes);
    let (file, mut buffer) = (disk.open_uncached(&path).unwrap(), [0; 5_000]);
    for position in [0, 1, 4_095, 4_096, 9_999, 10_000, 10_001, 20_000] {
        let read = file.read_at(position as u64, &mut buffer).unwrap();
        assert_eq!(buffer[..read], bytes[position.min(10_000)..(position + 5_000).min(10_000)]);
    }
}

#[test]
fn the_term_of_a_damaged_entry_is_known_unless_it_changes_there() {
    let id = |index| EntryId::new(1 + index / 4, index);
    for lost in 1..8 {
        let disk = SimDisk::new(1);
        let running = open(&disk).unwrap();
        for index in 0..ENTRIES {
            running.append(&[NewEntry { id: id(index), ..data(0) }]).unwrap();
        }
        let file = &segments(&disk)[0];
        let frame = inspect::segment(&disk, file)
            .unwrap()
            .map(Result::unwrap)
            .find(|frame| frame.header.unwrap().id == id(lost));
        disk.flip_bit(file, frame.unwrap().position + 16, 0).unwrap();
        check(&running.log);
        for index in 0..ENTRIES {
            let is_certain = index != lost || id(lost - 1).term == id(lost + 1).term;
            assert_eq!(
                running.log.id_at(id(index).index).ok(),
                is_certain.then_some(Some(id(index))),
                "{lost}, {index}"
            );
        }
    }
}
