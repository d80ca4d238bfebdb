//! The remembered state of one producer: its epoch and its newest batches.

use std::collections::VecDeque;

use highwater_types::{Offset, ProducerEpoch, Sequence, Timestamp};

use super::WINDOW;
use super::sequence::{Stamped, distance, is_before};
use crate::planted::{Bug, is_planted};

/// The position of a remembered batch. Places are ordered as in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// Committed, with its first record at this offset.
    Stored(Offset),
    /// Proposed but undecided, under this number of the writer.
    InFlight(u64),
}

/// A remembered batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentBatch {
    /// The sequence of the batch's first record.
    pub first: Sequence,
    /// The sequence of the batch's last record.
    pub last: Sequence,
    /// The batch's position.
    pub place: Place,
}

/// The remembered state of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub(super) epoch: ProducerEpoch,
    /// Oldest first; never empty, never more than [`WINDOW`].
    pub(super) batches: VecDeque<RecentBatch>,
    /// The number of sequence numbers, counted back from the newest, that are known to be stored without a gap.
    pub(super) known_records: u64,
    /// The table's time at the producer's last batch.
    pub(super) last_seen: Timestamp,
}

impl Producer {
    /// Creates the state of a producer with one known batch.
    pub fn starting(batch: Stamped, place: Place, now: Timestamp) -> Self {
        let mut producer = Self {
            epoch: batch.stamp.epoch,
            batches: VecDeque::with_capacity(WINDOW),
            known_records: 0,
            last_seen: now,
        };
        producer.push(batch, place);
        producer
    }

    /// Records a batch that is in the log, or will be. It does not check the sequence, because the log is
    /// authoritative.
    pub fn record(&mut self, batch: Stamped, place: Place, now: Timestamp) {
        self.last_seen = now;
        if batch.stamp.epoch < self.epoch {
            return;
        }
        if batch.stamp.epoch > self.epoch || batch.stamp.first_sequence != self.next() {
            self.epoch = batch.stamp.epoch;
            self.batches.clear();
            self.known_records = 0;
        }
        self.push(batch, place);
    }

    /// Sets the final position of the batch that was in flight under `number`.
    pub fn settle(&mut self, number: u64, base_offset: Offset) {
        if let Some(batch) = self.batches.iter_mut().find(|b| b.place == Place::InFlight(number)) {
            batch.place = Place::Stored(base_offset);
        }
    }

    pub const fn epoch(&self) -> ProducerEpoch {
        self.epoch
    }

    /// Returns the sequence that follows the newest batch.
    pub fn next(&self) -> Sequence {
        self.batches.back().map_or(Sequence::new(0), |newest| newest.last.wrapping_add(1))
    }

    /// Returns whether a batch begins at a sequence that the producer has used, other than in its remembered batches from
    /// `since` on. Without `since`, every used sequence counts.
    pub fn has_used_before(&self, batch: Stamped, since: Option<Place>) -> bool {
        let oldest = since.and_then(|since| self.batches.iter().find(|recent| recent.place >= since));
        let end = oldest.map_or_else(|| self.next(), |oldest| oldest.first);
        batch.stamp.epoch == self.epoch && is_before(batch.stamp.first_sequence, end)
    }

    fn push(&mut self, batch: Stamped, place: Place) {
        let window = if is_planted(Bug::SmallWindow) { 1 } else { WINDOW };
        if self.batches.len() == window {
            self.batches.pop_front();
        }
        self.batches.push_back(RecentBatch { first: batch.stamp.first_sequence, last: batch.last, place });
        self.known_records = self.known_records.saturating_add(batch.records());
    }

    /// Returns whether the whole batch lies among the stored records that are older than the remembered batches.
    pub(super) fn has_forgotten(&self, batch: Stamped) -> bool {
        let next = self.next();
        let back_to_window = self.batches.front().map_or(0, |oldest| distance(oldest.first, next));
        let back_to_first = distance(batch.stamp.first_sequence, next);
        let is_behind = !is_before(next, batch.stamp.first_sequence);
        is_behind && back_to_first <= self.known_records && back_to_first >= back_to_window + batch.records()
    }

    /// Returns the first offset of the newest batch, if that batch is committed.
    pub(super) fn newest_offset(&self) -> Option<Offset> {
        match self.batches.back()?.place {
            Place::Stored(offset) => Some(offset),
            Place::InFlight(_) => None,
        }
    }
}
