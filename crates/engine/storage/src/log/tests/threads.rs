//! Test with concurrent readers and a writer, with all threads of the product, on a real disk.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread;

use highwater_types::batch::{BatchHeader, verify_crc};
use highwater_types::{LogIndex, Offset};

use crate::disk::Disk as _;
use crate::disk::os::OsDisk;
use crate::log::ReadError;
use crate::testing::{self, NOW, batch, data_dir};
use crate::{DataDirOptions, EntryKind, FlushCounts, Log, LogKey, LogOptions, NewEntry, PoolOptions};

const ENTRIES: u64 = 6000;

fn entry(term: u64, index: u64) -> NewEntry {
    let value = vec![b'v'; usize::try_from(index % 300).unwrap()];
    testing::entry(term, index, EntryKind::Data, batch((0..=index % 3).map(|_| (1, value.clone()))))
}

/// Appends and commits entries, sometimes truncates uncommitted ones, and purges old ones.
fn write(log: &Log, committed: &AtomicU64) {
    let (mut term, mut next, mut appends) = (1, 0, 0);
    while next < ENTRIES {
        let count = next % 7 + 1;
        let entries: Vec<_> = (next..next + count).map(|index| entry(term, index)).collect();
        let appended = log.append(&entries, NOW, None).unwrap();
        next += count;
        if next % 29 == 0 {
            // Truncate uncommitted entries, as after a change of the leader.
            log.truncate_from(LogIndex::new(next - count)).unwrap();
            next -= count;
            term += 1;
            log.append(&[entry(term, next)], NOW, None).unwrap();
            next += 1;
            committed.store(log.state().log_end.get(), Ordering::Release);
            continue;
        }
        committed.store(appended.log_end.get(), Ordering::Release);
        appends += 1;
        if appends % 20 == 0 && next > 400 {
            let purge = log.id_at(LogIndex::new(next - 400)).unwrap().unwrap();
            log.purge_through(purge).unwrap();
        }
    }
}

/// Repeatedly reads everything that is committed, and checks that it is complete and without gaps.
fn read(log: &Log, committed: &AtomicU64, is_over: &AtomicBool) -> u64 {
    let mut passes = 0;
    while !is_over.load(Ordering::Acquire) {
        let mut from = log.state().log_start;
        loop {
            let below = Offset::new(committed.load(Ordering::Acquire)).unwrap();
            let slices = match log.read_batches(from, below, 4000) {
                Ok(slices) => slices,
                // Purged since the start of the pass.
                Err(ReadError::OffsetOutOfRange { valid, .. }) if valid.start > from => break,
                Err(error) => panic!("{error}"),
            };
            if slices.batches.is_empty() {
                assert!(from >= below, "nothing at {from}, although {below} is committed");
                break;
            }
            for bytes in &slices.batches {
                let header = BatchHeader::read(bytes).unwrap();
                assert!(verify_crc(bytes));
                assert!(header.base_offset <= from && from < header.next_offset(), "a gap at {from}");
                from = header.next_offset();
            }
            assert_eq!(from, slices.next_offset);
        }
        passes += 1;
    }
    passes
}

#[test]
fn readers_beside_a_writer_see_no_gap_and_nothing_half_written() {
    read_beside_a_writer(None);
}

/// Appends change between the pool and the page cache all the time, and the readers' maps read ahead into direct writes.
#[test]
fn readers_beside_direct_writes_see_no_gap_and_nothing_half_written() {
    if let Some(obstacle) = OsDisk::new().obstacle_to_direct_writes(&std::env::temp_dir()) {
        println!("SKIPPED: direct writes: {obstacle}");
        return;
    }
    let pool = PoolOptions { slabs_max: 4, ..PoolOptions::forced(32 << 10, 500) };
    assert!(read_beside_a_writer(Some(pool)).direct_bytes > 0);
}

fn read_beside_a_writer(pool: Option<PoolOptions>) -> FlushCounts {
    let dir = tempfile::tempdir().unwrap();
    let options = DataDirOptions { pool, ..DataDirOptions::default() };
    let data_dir = data_dir(Arc::new(OsDisk::new()), dir.path(), options).unwrap();
    let options = LogOptions { segment_bytes_max: 64 * 1024, allocate_bytes_min: 4096, ..LogOptions::default() };
    let key = LogKey::new([1; 16], 1);
    let (log, _) = data_dir.open_log(key, options.clone()).unwrap();
    let committed = AtomicU64::new(0);
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let readers: Vec<_> = (0..3).map(|_| scope.spawn(|| read(&log, &committed, &is_over))).collect();
        write(&log, &committed);
        is_over.store(true, Ordering::Release);
        for reader in readers {
            assert!(reader.join().unwrap() > 0);
        }
    });
    assert!(log.state().log_start.get() > 0 && log.state().last.unwrap().term.get() > 100);
    let (done, waiting) = sync_channel(1);
    let last = log.state().last.unwrap().index.get();
    log.append(&[entry(10_000, last + 1)], NOW, Some(Box::new(move |outcome| done.send(outcome).unwrap()))).unwrap();
    waiting.recv().unwrap().unwrap();
    let state = log.state();
    log.close().unwrap();
    drop(log);
    let (log, report) = data_dir.open_log(key, options).unwrap();
    assert!(report.was_clean);
    assert_eq!((log.state().last, log.state().log_start), (state.last, state.log_start));
    data_dir.flusher().counts()
}
