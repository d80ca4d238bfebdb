//! Tests of which appends take the pool, and of what readers find there.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, Timestamp};

use crate::disk::sim::{CrashMode, SimDisk};
use crate::log::CheckPlace;
use crate::testing::{batch, data_dir, entry};
use crate::{DataDir, DataDirOptions, DeferredSync, EntryKind, JournalOptions, Log, LogKey, LogOptions, PoolOptions};

const VALUE_BYTES: usize = 100_000;
const POOL: PoolOptions =
    PoolOptions { includes_leaders: true, slab_bytes: 512 << 10, slabs_max: 2, forced_from_bytes: None };
/// More appends than the pool holds.
const MANY: u64 = 12;

struct Stream {
    disk: SimDisk,
    log: Log,
    data: DataDir,
    now_ms: i64,
    is_follower: bool,
}

impl Stream {
    fn open(disk: SimDisk, options: LogOptions) -> Self {
        Self::with_pool(disk, options, POOL)
    }

    fn with_pool(disk: SimDisk, options: LogOptions, pool: PoolOptions) -> Self {
        let data = DataDirOptions { starts_flusher: false, pool: Some(pool), ..DataDirOptions::default() };
        let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), data).unwrap();
        data.enable_journal(JournalOptions::new(1)).unwrap();
        let log = data.open_log(LogKey::new([1; 16], 0), options).unwrap().0;
        Self { disk, log, data, now_ms: 0, is_follower: false }
    }

    /// Returns a log that is busy enough to take the pool.
    fn busy() -> Self {
        let stream = Self::open(SimDisk::new(1), LogOptions::default());
        assert!(stream.direct_bytes_of(MANY, VALUE_BYTES) > 0);
        stream
    }

    fn append(&self, bytes: usize) -> Arc<AtomicBool> {
        let index = self.log.state().log_end.get();
        let mut record = entry(1, index, EntryKind::Data, batch([(0, value(index, bytes))]));
        if self.is_follower {
            record.expected_base_offset = Offset::new(index);
        }
        let is_released = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_released);
        let on_durable = Box::new(move |outcome: Result<(), _>| flag.store(outcome.is_ok(), Ordering::SeqCst));
        self.log.append(&[record], Timestamp::from_ms(self.now_ms), Some(on_durable)).unwrap();
        is_released
    }

    /// Runs rounds with one append each, and returns how much of them was written directly.
    fn direct_bytes_of(&self, rounds: u64, bytes: usize) -> u64 {
        let before = self.data.flusher().counts().direct_bytes;
        for _ in 0..rounds {
            self.append(bytes);
            self.data.flusher().flush().unwrap();
            self.data.background().run_pending();
        }
        self.data.flusher().counts().direct_bytes - before
    }

    fn read(&self, offset: u64) -> Bytes {
        let batch = self.log.read_batches(Offset::new(offset).unwrap(), Offset::MAX, 0).unwrap().batches.remove(0);
        assert!(batch[..batch.len() - 1].ends_with(&value(offset, 8)), "the record at {offset}");
        batch
    }

    fn last(&self) -> u64 {
        self.log.state().log_end.get() - 1
    }
}

fn value(offset: u64, bytes: usize) -> Vec<u8> {
    offset.to_be_bytes().repeat(bytes / 8)
}

#[test]
fn a_quiet_log_takes_no_memory_of_the_pool() {
    let stream = Stream::open(SimDisk::new(1), LogOptions::default());
    assert_eq!(stream.direct_bytes_of(100, 1_000), 0);
    assert_eq!(stream.data.flusher().pool_bytes(), 0);
}

#[test]
fn by_default_a_log_takes_the_pool_only_while_it_follows() {
    let pool = PoolOptions { includes_leaders: false, ..POOL };
    let mut stream = Stream::with_pool(SimDisk::new(1), LogOptions::default(), pool);
    for is_follower in [false, true, false, true] {
        stream.is_follower = is_follower;
        assert_eq!(stream.direct_bytes_of(MANY, VALUE_BYTES) > 0, is_follower);
    }
    (0..=stream.last()).for_each(|offset| drop(stream.read(offset)));
}

#[test]
fn a_reader_that_keeps_up_needs_no_disk() {
    let stream = Stream::busy();
    for _ in 0..MANY {
        assert!(stream.direct_bytes_of(1, VALUE_BYTES) > 0);
        assert!(!stream.log.is_cold(Offset::new(stream.last()).unwrap()));
        assert!(!stream.log.is_old(LogIndex::new(stream.last())));
        stream.read(stream.last());
    }
}

#[test]
fn a_reader_behind_the_pool_returns_the_log_to_the_page_cache_for_a_time() {
    let mut stream = Stream::busy();
    stream.direct_bytes_of(MANY, VALUE_BYTES);
    assert!(stream.log.is_cold(Offset::new(MANY).unwrap()));
    assert!(stream.log.is_old(LogIndex::new(MANY)));
    stream.read(MANY);
    assert_eq!(stream.direct_bytes_of(MANY, VALUE_BYTES), 0);
    for now_ms in [3_600_000, -3_600_000] {
        stream.now_ms = now_ms;
        assert!(stream.direct_bytes_of(2 * MANY, VALUE_BYTES) > 0, "at {now_ms}");
        (0..=stream.last()).for_each(|offset| drop(stream.read(offset)));
        assert_eq!(stream.direct_bytes_of(1, VALUE_BYTES), 0);
    }
}

#[test]
fn readers_that_hold_the_whole_pool_stop_no_append_and_keep_their_bytes() {
    let stream = Stream::busy();
    let mut held = Vec::new();
    for _ in 0..MANY {
        stream.direct_bytes_of(1, VALUE_BYTES);
        let batch = stream.read(stream.last());
        held.push((batch.to_vec(), batch));
    }
    assert_eq!(stream.direct_bytes_of(MANY, VALUE_BYTES), 0);
    assert_eq!(stream.data.flusher().pool_bytes(), POOL.slabs_max * POOL.slab_bytes);
    assert!(held.drain(..).all(|(copy, batch)| copy == batch));
    assert!(stream.direct_bytes_of(1, VALUE_BYTES) > 0);
}

#[test]
fn more_than_the_pool_between_two_rounds_is_all_readable_and_durable() {
    let stream = Stream::busy();
    (0..3 * MANY).for_each(|_| drop(stream.append(VALUE_BYTES)));
    let last = stream.last();
    (MANY..=last).for_each(|offset| drop(stream.read(offset)));
    stream.data.flusher().flush().unwrap();
    stream.disk.crash(CrashMode::LosePending);
    let disk = stream.disk.clone();
    drop(stream);
    let stream = Stream::open(disk.reboot(), LogOptions::default());
    (0..=last).for_each(|offset| drop(stream.read(offset)));
}

#[test]
fn an_idle_pool_gives_its_memory_back() {
    let stream = Stream::busy();
    stream.data.flusher().maintain_pool();
    assert!(stream.data.flusher().pool_bytes() > 0);
    stream.data.flusher().maintain_pool();
    assert_eq!(stream.data.flusher().pool_bytes(), 0);
    assert!(!stream.log.is_cold(stream.log.state().log_end));
    (0..=stream.last()).for_each(|offset| drop(stream.read(offset)));
}

#[test]
fn a_record_that_is_released_before_its_sync_survives_a_kill() {
    let stream = Stream::busy();
    let deferred_sync = Some(DeferredSync { records_max: u64::MAX, delay_max: Duration::MAX });
    stream.log.set_options(LogOptions { deferred_sync, ..LogOptions::default() });
    assert_eq!(stream.direct_bytes_of(2, VALUE_BYTES), 0);
    assert!(stream.append(VALUE_BYTES).load(Ordering::SeqCst));
    let last = stream.last();
    stream.disk.crash(CrashMode::KeepAll);
    let disk = stream.disk.clone();
    drop(stream);
    Stream::open(disk.reboot(), LogOptions::default()).read(last);
}

#[test]
fn frames_that_are_still_queued_are_no_damage_and_can_be_copied() {
    let stream = Stream::busy();
    stream.append(VALUE_BYTES);
    let last = LogIndex::new(stream.last());
    assert!(stream.log.copy_entries(last, last, 1).unwrap().len() > VALUE_BYTES);
    stream.append(VALUE_BYTES);
    stream.log.seal().unwrap();
    stream.log.check(CheckPlace::default(), u64::MAX).unwrap().unwrap();
    assert_eq!(stream.log.damaged_segments().len(), 0);
}
