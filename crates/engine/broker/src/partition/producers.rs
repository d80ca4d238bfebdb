//! The producer table of a partition: the newest batches of each idempotent producer, so that a retry is stored once.
//!
//! Owns: for each producer its epoch and its last five batches, the rules that tell a new batch from a repeated,
//! out-of-order or fenced one ([`judge`]), and the table's encoding in checkpoints and snapshots ([`codec`]).
//!
//! Never: reads a clock, awaits, or decides alone: batches in flight count too (see `in_flight`).
//!
//! The table is a function of the committed entries alone, so every replica that applied the same entries has the same
//! table, also after a restart:
//! - Its time comes from the entries: the largest record timestamp so far. One entry advances it by an hour at most, so
//!   one wrong timestamp cannot expire every producer.
//! - When the table is full, it forgets the producer whose last batch is the oldest. If the limits set an expiry, it
//!   also forgets producers that have stored nothing for that long.
//! - An entry that was applied before changes nothing.
//!
//! Only a node that has no memory for its tables forgets producers sooner, with [`Producers::evict_to`].
//!
//! ```text
//!   known records of this epoch, in sequence numbers              next
//!   |------------- stored, offsets forgotten -------------|b1|b2|b3|b4|b5|----->
//!    repeated from here: DUPLICATE_SEQUENCE                 exact repeat of one: success, its first offset
//! ```
//!
//! An unknown producer has to begin at sequence 0; any other sequence is refused. Either its first batch was refused
//! elsewhere or lost, and must not be overtaken, or the table has forgotten the producer.
//!
//! Batches that were stored before the table knew their producer are *not* in the range of known records. Such a batch
//! is refused as out of order, never as a duplicate, because the table cannot tell whether it was stored.

pub mod codec;
mod producer;
mod sequence;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap};

use highwater_types::batch::BatchHeader;
use highwater_types::limits::PRODUCER_BATCHES_IN_FLIGHT_MAX;
use highwater_types::{Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

pub use producer::{Place, Producer, RecentBatch};
pub use sequence::{SequenceError, Stamped, Verdict, is_before, judge};

/// The number of batches remembered for each producer: as many as a producer may have in flight.
pub const WINDOW: usize = PRODUCER_BATCHES_IN_FLIGHT_MAX;

/// The most that one entry advances the log's time, in milliseconds: one hour.
const TIME_STEP_MS_MAX: u64 = 60 * 60 * 1_000;

/// The memory of a producer, with its places in both indexes.
const PRODUCER_BYTES: usize = 320;

/// The limits of a producer table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerLimits {
    /// The most producers in the table; a further one replaces the producer whose last batch is the oldest.
    pub producers_max: usize,
    /// The time for which a producer is remembered after its last batch, in milliseconds of the log's own time; `None`
    /// for no limit.
    pub expiry_ms: Option<u64>,
}

impl Default for ProducerLimits {
    /// 8,192 producers (under 1 MiB encoded) and no expiry. The log's time comes from its clients, and a client that
    /// sends timestamps in microseconds would expire all other producers within a few batches, so that their retries
    /// would be stored twice.
    fn default() -> Self {
        Self { producers_max: 8_192, expiry_ms: None }
    }
}

/// A producer as status pages and tools show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerSummary {
    pub id: ProducerId,
    pub epoch: ProducerEpoch,
    /// The sequence of the producer's newest record.
    pub last_sequence: Sequence,
    /// The table's time at the producer's last batch.
    pub last_seen: Timestamp,
}

/// All remembered producers of a partition, as of the committed entries applied so far.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producers {
    limits: ProducerLimits,
    by_id: HashMap<ProducerId, Producer>,
    /// The same producers, keyed by the first offset of their newest batch, so the least recently active comes first.
    by_age: BTreeMap<Offset, ProducerId>,
    /// The log's own time; `None` before the first entry.
    now: Option<Timestamp>,
}

impl Producers {
    /// Creates an empty table.
    pub fn new(limits: ProducerLimits) -> Self {
        Self { limits, by_id: HashMap::new(), by_age: BTreeMap::new(), now: None }
    }

    /// Returns the state of a producer.
    pub fn get(&self, id: ProducerId) -> Option<&Producer> {
        self.by_id.get(&id)
    }

    /// Returns the number of known producers.
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Returns whether no producer is known.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Returns the memory that the table takes.
    pub fn bytes(&self) -> usize {
        self.len() * PRODUCER_BYTES
    }

    /// Forgets the least recently active producers until the table takes no more than this.
    pub fn evict_to(&mut self, bytes_max: usize) {
        while self.bytes() > bytes_max
            && let Some((_, id)) = self.by_age.pop_first()
        {
            self.by_id.remove(&id);
        }
        self.by_id.shrink_to_fit();
    }

    /// Returns a summary of all producers, sorted by id.
    pub fn summaries(&self) -> Vec<ProducerSummary> {
        let summary = |(id, known): (&ProducerId, &Producer)| {
            let last_sequence = known.batches.back()?.last;
            Some(ProducerSummary { id: *id, epoch: known.epoch, last_sequence, last_seen: known.last_seen })
        };
        let mut summaries: Vec<_> = self.by_id.iter().filter_map(summary).collect();
        summaries.sort_unstable_by_key(|summary| summary.id);
        summaries
    }

    /// Returns the log's own time, or 0 before its first entry.
    pub fn now(&self) -> Timestamp {
        self.now.unwrap_or_default()
    }

    /// Applies a committed batch. Batches must come in log order; one that was applied before changes nothing.
    pub fn apply(&mut self, base_offset: Offset, header: &BatchHeader) {
        let now = self.advance(header.max_timestamp);
        if let Some(batch) = Stamped::of(header) {
            self.store(base_offset, batch, now);
        }
        self.forget(now);
    }

    fn store(&mut self, base_offset: Offset, batch: Stamped, now: Timestamp) {
        let id = batch.stamp.id;
        match self.by_id.get_mut(&id) {
            Some(known) => {
                let newest = known.newest_offset();
                if newest.is_some_and(|newest| newest >= base_offset) {
                    return;
                }
                known.record(batch, Place::Stored(base_offset), now);
                if known.newest_offset() == newest {
                    return;
                }
                if let Some(newest) = newest {
                    self.by_age.remove(&newest);
                }
            }
            None => {
                self.by_id.insert(id, Producer::starting(batch, Place::Stored(base_offset), now));
            }
        }
        self.by_age.insert(base_offset, id);
    }

    /// Advances the log's time towards the timestamp of an entry, by an hour at most.
    fn advance(&mut self, timestamp: Timestamp) -> Timestamp {
        let now = self.now.unwrap_or(timestamp);
        let step = timestamp.ms_since(now).min(TIME_STEP_MS_MAX);
        let now = Timestamp::from_ms(now.as_ms().saturating_add_unsigned(step));
        self.now = Some(now);
        now
    }

    /// Forgets expired producers, and the least recently active ones when the table is too large.
    fn forget(&mut self, now: Timestamp) {
        while let Some(oldest) = self.by_age.first_entry() {
            let last_seen = self.by_id.get(oldest.get()).map_or(now, |p| p.last_seen);
            let is_expired = self.limits.expiry_ms.is_some_and(|expiry_ms| now.ms_since(last_seen) >= expiry_ms);
            if !is_expired && self.by_id.len() <= self.limits.producers_max {
                return;
            }
            self.by_id.remove(&oldest.remove());
        }
    }
}
