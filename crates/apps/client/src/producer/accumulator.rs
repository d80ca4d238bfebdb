//! Gathers the records of one partition into batches until the sender takes them.
//!
//! Any number of callers append, and one sender takes. A record costs one short lock and no message: the sender notes
//! the condition that it sleeps for, and only the append that meets this condition wakes it.
//!
//! Never: sends, retries, or reads a clock.
//!
//! ```text
//!   append ─► open ──full──► sealed ─► sealed ─► take
//!               └────────── in a hurry, or nothing gathered before it ─┘
//! ```
//! Invariant: records leave in the order in which they were appended.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_types::Timestamp;
use highwater_types::batch::{BatchBuilder, BatchError, Compression};
use tokio::sync::Notify;

use super::delivery::{BatchState, Delivery, MemoryLimit, Promise};
use super::error::ProduceError;
use crate::clock::Instant;
use crate::record::Record;
use crate::telemetry::SendSpan;
use crate::topic_partition::TopicPartitionName;

/// The size at which a batch is closed by default while none waits. Smaller batches overlap better on their way.
pub(super) const GROWTH_BYTES: usize = 256 * 1024;

/// The rules for closing and encoding batches.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batching {
    pub(super) compression: Compression,
    /// The size at which a batch is closed, in bytes before compression.
    pub(super) batch_bytes: usize,
    /// True if batches are closed earlier, at [`GROWTH_BYTES`], which doubles with each batch that waits for the sender.
    pub(super) grows: bool,
    /// The time that a batch which is not full waits for more records.
    pub(super) linger: Duration,
}

impl Batching {
    /// Returns the size at which a batch is closed while so many others wait.
    fn closes_at_bytes(self, waiting: usize) -> usize {
        if self.grows { self.batch_bytes.min(GROWTH_BYTES << waiting.min(8)) } else { self.batch_bytes }
    }

    /// Returns the rules for a topic with this limit on the size of a batch. Leaves room for the batch header and for
    /// incompressible data, which compression may enlarge.
    pub(super) fn within(self, batch_bytes_max: Option<usize>) -> Self {
        let fits = |max: usize| max.saturating_sub(max / 128 + 128);
        Self { batch_bytes: batch_bytes_max.map_or(self.batch_bytes, |max| self.batch_bytes.min(fits(max))), ..self }
    }
}

/// The records of one batch that is not encoded yet.
#[derive(Debug)]
pub(super) struct ProducerBatch {
    pub(super) builder: BatchBuilder,
    pub(super) promise: Promise,
    /// The time when its first record was appended.
    pub(super) opened: Instant,
}

/// The result of [`Accumulator::take`].
#[derive(Debug)]
pub(super) enum NextBatch {
    Batch(ProducerBatch),
    /// Records are gathering, but must linger until this time.
    NotBefore(Instant),
    Nothing,
}

/// The result of a successful append.
#[derive(Debug)]
pub(super) struct Appended {
    pub(super) delivery: Delivery,
    /// True if the record did not fit, so that the open batch was closed.
    pub(super) sealed: bool,
}

/// The reason why a record was not appended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum AppendError {
    Closed,
    Record(BatchError),
}

#[derive(Debug, Default)]
struct State {
    open: Option<ProducerBatch>,
    sealed: VecDeque<ProducerBatch>,
    /// Send the open batch without waiting for more records. Reset when it is taken.
    is_flushing: bool,
    is_closed: bool,
    /// The sleeping sender is woken by a full batch, or by one with this many bytes; `None` while it is awake.
    wake_at_bytes: Option<usize>,
    /// The newest batch. Batches are settled in order, so once it is settled, all are.
    newest: Option<Arc<BatchState>>,
    first_failure: Option<ProduceError>,
    /// The size of the last batch, as the initial capacity of the next: a buffer that starts small is copied each time
    /// it doubles.
    bytes_expected: usize,
}

/// The records of one partition that the sender has not taken yet.
#[derive(Debug)]
pub(super) struct Accumulator {
    pub(super) name: TopicPartitionName,
    batching: Batching,
    memory: Arc<MemoryLimit>,
    state: Mutex<State>,
    /// True if a batch is open; can be read without the lock.
    has_open: AtomicBool,
    work: Notify,
}

impl Accumulator {
    pub(super) fn new(name: TopicPartitionName, batching: Batching, memory: &Arc<MemoryLimit>) -> Self {
        Self {
            name,
            batching,
            memory: Arc::clone(memory),
            state: Mutex::default(),
            has_open: AtomicBool::new(false),
            work: Notify::new(),
        }
    }

    /// Returns whether the next record would start a batch. Reads without the lock, so the answer may be outdated.
    pub(super) fn is_between_batches(&self) -> bool {
        !self.has_open.load(Ordering::Relaxed)
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends a record whose memory is already acquired. On failure the caller must release that memory.
    pub(super) fn append(
        &self,
        record: &Record,
        timestamp: Timestamp,
        memory_bytes: usize,
        span: &SendSpan,
        now: impl FnOnce() -> Instant,
    ) -> Result<Appended, AppendError> {
        let mut state = self.lock();
        if state.is_closed {
            return Err(AppendError::Closed);
        }
        let sealed = self.seal_if_full(&mut state, record.encoded_bytes_max());
        let appended = match &mut state.open {
            Some(open) => open.append(record, timestamp, memory_bytes, span),
            None => {
                let mut open = self.open(state.bytes_expected, now());
                let appended = open.append(record, timestamp, memory_bytes, span);
                if appended.is_ok() {
                    state.newest = Some(open.promise.state());
                    state.open = Some(open);
                    self.has_open.store(true, Ordering::Relaxed);
                }
                appended
            }
        };
        let open_bytes = state.open.as_ref().map_or(0, ProducerBatch::bytes);
        let wakes = state.wake_at_bytes.take_if(|bytes| sealed || open_bytes >= *bytes).is_some();
        drop(state);
        if wakes {
            self.work.notify_one();
        }
        Ok(Appended { delivery: appended.map_err(AppendError::Record)?, sealed })
    }

    fn open(&self, bytes_expected: usize, now: Instant) -> ProducerBatch {
        ProducerBatch {
            builder: BatchBuilder::with_capacity(self.batching.compression, bytes_expected),
            promise: Promise::new(&self.name, &self.memory),
            opened: now,
        }
    }

    fn seal_if_full(&self, state: &mut State, record_bytes: usize) -> bool {
        let bytes_max = self.batching.closes_at_bytes(state.sealed.len());
        let is_full = |open: &mut ProducerBatch| open.bytes().saturating_add(record_bytes) > bytes_max;
        let Some(full) = state.open.take_if(is_full) else { return false };
        state.bytes_expected = full.bytes();
        state.sealed.push_back(full);
        true
    }

    /// Returns the next batch: a full one, or one that has gathered `bytes_min` and lingered long enough.
    ///
    /// If it returns none, [`Accumulator::wait`] returns as soon as another call may succeed.
    pub(super) fn take(&self, bytes_min: usize, now: Instant) -> NextBatch {
        let mut state = self.lock();
        if let Some(full) = state.sealed.pop_front() {
            return NextBatch::Batch(full);
        }
        let is_flushing = state.is_flushing;
        let Some(open) = state.open.take_if(|open| is_flushing || open.bytes() >= bytes_min) else {
            state.wake_at_bytes = Some(bytes_min);
            return NextBatch::Nothing;
        };
        let due = open.opened + self.batching.linger;
        if due > now && !is_flushing {
            state.open = Some(open);
            // Only a full batch is due earlier.
            state.wake_at_bytes = Some(usize::MAX);
            return NextBatch::NotBefore(due);
        }
        state.is_flushing = false;
        state.wake_at_bytes = None;
        state.bytes_expected = open.bytes();
        self.has_open.store(false, Ordering::Relaxed);
        NextBatch::Batch(open)
    }

    /// Returns when [`Accumulator::take`] may return more than it did last, and when the accumulator is flushed or
    /// closed.
    pub(super) async fn wait(&self) {
        self.work.notified().await;
    }

    /// Returns when any record is waiting, or when the accumulator is closed.
    pub(super) async fn wait_for_any(&self) {
        loop {
            {
                let mut state = self.lock();
                if state.open.is_some() || !state.sealed.is_empty() || state.is_closed {
                    return;
                }
                state.wake_at_bytes = Some(0);
            }
            self.wait().await;
        }
    }

    /// Takes the batches that were opened at `opened_before` or earlier, oldest first.
    pub(super) fn take_expired(&self, opened_before: Instant) -> Vec<ProducerBatch> {
        let mut state = self.lock();
        let mut expired = Vec::new();
        while let Some(old) = state.sealed.pop_front_if(|batch| batch.opened <= opened_before) {
            expired.push(old);
        }
        if state.sealed.is_empty()
            && let Some(old) = state.open.take_if(|batch| batch.opened <= opened_before)
        {
            self.has_open.store(false, Ordering::Relaxed);
            expired.push(old);
        }
        expired
    }

    /// Returns when the oldest batch was opened.
    pub(super) fn oldest(&self) -> Option<Instant> {
        let state = self.lock();
        state.sealed.front().or(state.open.as_ref()).map(|batch| batch.opened)
    }

    /// Makes the sender take the open batch without waiting for more records. Returns the newest batch: once it is
    /// settled, so is everything that was appended before this call.
    pub(super) fn flush(&self) -> Option<Arc<BatchState>> {
        let mut state = self.lock();
        state.is_flushing = state.open.is_some();
        state.wake_at_bytes = None;
        let newest = state.newest.clone();
        drop(state);
        self.work.notify_one();
        newest
    }

    /// Accepts no more records, and sends the remaining ones.
    pub(super) fn close(&self) {
        self.lock().is_closed = true;
        self.flush();
    }

    /// Returns whether the accumulator is closed and empty.
    pub(super) fn is_finished(&self) -> bool {
        let state = self.lock();
        state.is_closed && state.open.is_none() && state.sealed.is_empty()
    }

    /// Remembers a failure for [`Accumulator::take_failure`], if it is the first.
    pub(super) fn note_failure(&self, error: &ProduceError) {
        self.lock().first_failure.get_or_insert_with(|| error.clone());
    }

    /// Returns the first failure since the last call.
    pub(super) fn take_failure(&self) -> Option<ProduceError> {
        self.lock().first_failure.take()
    }
}

impl ProducerBatch {
    /// Returns the size before compression.
    pub(super) fn bytes(&self) -> usize {
        self.builder.encoded_bytes()
    }

    fn append(
        &mut self,
        record: &Record,
        timestamp: Timestamp,
        memory_bytes: usize,
        span: &SendSpan,
    ) -> Result<Delivery, BatchError> {
        let (key, value) = (record.key.as_deref(), record.value.as_deref());
        let index = self.builder.append(timestamp, key, value, &record.headers)?;
        Ok(self.promise.delivery(index, timestamp, memory_bytes, span))
    }
}

#[cfg(test)]
mod tests;
