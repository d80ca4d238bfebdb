//! Tests of joined entries: their limits, and what begins or ends inside a run. The model test covers crashes.

use bytes::Bytes;
use highwater_types::batch::{BatchHeader, gap, verify_crc};
use highwater_types::{EntryId, LogIndex, Offset, OffsetRange, Timestamp};

use super::damage::{append, open, open_with, read_all};
use crate::disk::sim::SimDisk;
use crate::testing::{NOW, TestLog, entry};
use crate::{AppendError, EntryKind, Fate, JOINED_ENTRIES_MAX, Joined, Log, LogOptions};

fn offset(value: u64) -> Offset {
    Offset::new(value).unwrap()
}

fn join_all(log: &Log) {
    log.maintain(Timestamp::MAX).unwrap();
    assert!(log.rewrite(&log.rewritable(NOW), |_| Fate::Join).unwrap());
}

/// Returns the first index of each frame.
fn frames(log: &Log) -> Vec<u64> {
    read_all(log).unwrap().iter().map(|entry| entry.id.index.get()).collect()
}

/// Returns the offsets of the batches of a read, which must have no records.
fn empty_batches(log: &Log, from: u64, below: u64) -> Vec<(u64, u64)> {
    let described = |batch: &Bytes| {
        let header = BatchHeader::read(batch).unwrap();
        assert!(verify_crc(batch) && header.record_count == 0 && !header.is_control && header.leader_epoch.get() == 1);
        (header.base_offset.get(), header.next_offset().get())
    };
    log.read_batches(offset(from), offset(below), 1 << 20).unwrap().batches.iter().map(described).collect()
}

/// Returns a log with the run 0 to 2 (offsets 0 to 5), a membership, and the run 4 to 9 (offsets 6 to 17).
fn two_runs(disk: &SimDisk) -> TestLog {
    let running = open(disk).unwrap();
    append(&running, 0..10);
    join_all(&running.log);
    assert_eq!(frames(&running.log), [0, 3, 4]);
    running
}

#[test]
fn a_run_ends_with_its_term_and_at_its_limit_and_grows_in_a_later_rewrite() {
    let running = open_with(&SimDisk::new(1), LogOptions::default()).unwrap();
    let outcomes = |term, indexes: std::ops::Range<u64>| {
        let entries: Vec<_> = indexes.map(|index| entry(term, index, EntryKind::GroupDelta, "ack")).collect();
        running.append(&entries).unwrap();
        join_all(&running.log);
        frames(&running.log)
    };
    assert_eq!(outcomes(1, 0..10), [0]);
    assert_eq!(outcomes(1, 10..20), [0]);
    assert_eq!(outcomes(2, 20..30 + JOINED_ENTRIES_MAX), [0, 20, 20 + JOINED_ENTRIES_MAX]);
    let term_at = |index| running.log.id_at(LogIndex::new(index)).unwrap().map(|id| (id.term.get(), id.index.get()));
    assert_eq!([7, 19, 20, 999].map(term_at), [Some((1, 7)), Some((1, 19)), Some((2, 20)), Some((2, 999))]);
    assert!(running.log.state().size_bytes < 400);
}

#[test]
fn a_run_takes_no_more_offsets_than_a_batch_can_count() {
    let disk = SimDisk::new(1);
    let running = open(&disk).unwrap();
    let billion = gap(OffsetRange::new(Offset::ZERO, offset(1_000_000_000)), NOW).unwrap();
    running.append(&(0..5).map(|index| entry(1, index, EntryKind::Data, billion.clone())).collect::<Vec<_>>()).unwrap();
    join_all(&running.log);
    let reopened = open(&disk.reboot()).unwrap();
    let billions = [(2, 4), (4, 5)].map(|(from, below)| (from * 1_000_000_000, below * 1_000_000_000));
    assert_eq!(empty_batches(&reopened.log, 3_999_999_999, 5_000_000_000), billions);
}

#[test]
fn a_read_may_begin_and_end_inside_a_run() {
    let running = two_runs(&SimDisk::new(1));
    assert_eq!(empty_batches(&running.log, 0, 18), [(0, 6), (6, 18)]);
    assert_eq!(empty_batches(&running.log, 7, 9), [(6, 9)]);
    assert_eq!([6, 9, 18].map(|at| empty_batches(&running.log, at, at).len()), [0; 3]);
    let rest = running.log.read_entries(LogIndex::new(6), LogIndex::new(7), 1 << 20).unwrap();
    assert_eq!(rest.iter().map(|run| (run.id.index.get(), run.next_index().get())).collect::<Vec<_>>(), [(6, 10)]);
}

#[test]
fn the_rest_of_a_run_continues_a_log_that_has_its_first_entries() {
    let (leader, disk) = (two_runs(&SimDisk::new(1)), SimDisk::new(2));
    let rest = leader.log.read_entries(LogIndex::new(6), LogIndex::new(10), 1 << 20).unwrap().remove(0);
    let follower = open(&disk).unwrap();
    append(&follower, 0..6);
    let behind = Joined { next_offset: offset(10), ..rest.joined().unwrap() };
    for payload in [behind.encode(), Bytes::from_static(b"no run")] {
        let refused = follower.append(&[entry(1, 6, EntryKind::Joined, payload)]);
        assert!(matches!(refused, Err(AppendError::NotJoined { .. })), "{refused:?}");
    }
    follower.append(&[entry(1, 6, EntryKind::Joined, rest.payload)]).unwrap();
    follower.flusher.run_round();
    let reopened = open(&disk.reboot()).unwrap();
    assert_eq!((reopened.log.state().last, reopened.log.state().log_end), (Some(EntryId::new(1, 9)), offset(18)));
    assert_eq!(empty_batches(&reopened.log, 11, 18), [(11, 18)]);
}

#[test]
fn a_purge_may_end_inside_a_run_and_a_truncation_leaves_it_whole() {
    let disk = SimDisk::new(1);
    let running = two_runs(&disk);
    append(&running, 10..12);
    running.log.purge_through(EntryId::new(1, 5)).unwrap();
    running.log.truncate_from(LogIndex::new(8)).unwrap();
    let reopened = open(&disk.reboot()).unwrap();
    let state = reopened.log.state();
    assert_eq!((state.log_start, state.log_end, state.last), (offset(6), offset(18), Some(EntryId::new(1, 9))));
    append(&reopened, 10..12);
}
