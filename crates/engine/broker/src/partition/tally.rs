//! Which offsets the transactions of a partition have taken. From this follow the counts of records, and the offset at
//! which a reader can start without getting half of a transaction.
//!
//! The tally follows from the applied entries and reads nothing from the log. It is part of the table of transactions, and
//! empty in a table that an earlier release wrote: transactions from that time count as records.

use std::collections::BTreeMap;

use highwater_types::batch::{BatchHeader, Marker};
use highwater_types::{Holes, Offset, OffsetRange, ProducerId, message};

/// How far a start may lie before the last stable offset. Transactions may overlap without a pause for ever, and a reader
/// that asks for the end must not get the whole log then.
const REACH_OFFSETS_MAX: u64 = 100_000;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    /// The markers, the records of aborted transactions, and the offsets that a mirror has skipped.
    ended: Holes,
    open: BTreeMap<ProducerId, Open>,
    /// No committed record has this offset or a later one; `None` if the last batch has one.
    empty_from: Option<Offset>,
    /// The offset after the last marker.
    marked_below: Offset,
}

message! { Tally { ended = 1, open = 2, empty_from = 3, marked_below = 4 } }

/// An open transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Open {
    /// The offsets of its records.
    records: Holes,
    /// The last offset, up to its first record, that lies inside no committed transaction.
    start: Offset,
}

message! { Open { records = 1, start = 2 } }

impl Tally {
    pub(super) fn begin(&mut self, producer: ProducerId, first_offset: Offset) {
        self.open.insert(producer, Open { records: Holes::default(), start: first_offset });
    }

    /// Notes a batch, which may be a marker or a gap, and the first offset of its open transaction.
    pub(super) fn add(&mut self, offsets: OffsetRange, header: &BatchHeader, first_offset: Option<Offset>) {
        match (header.producer, first_offset) {
            _ if header.is_control => {}
            (Some(stamp), Some(start)) => {
                let open = self.open.entry(stamp.id).or_insert_with(|| Open { start, ..Open::default() });
                open.records.add(offsets);
            }
            _ => {
                self.empty_from = None;
                return;
            }
        }
        self.empty_from.get_or_insert(offsets.start);
    }

    /// Notes a batch of a mirror that has fewer records than offsets.
    pub(super) fn add_sparse(&mut self, offsets: OffsetRange, records: u32) {
        self.ended.add_sparse(offsets, records.into());
        self.empty_from = (records == 0).then(|| self.empty_from.unwrap_or(offsets.start));
    }

    pub(super) const fn has_holes(&self) -> bool {
        !self.ended.is_empty()
    }

    /// Notes the marker at `offset`, and the first offset of the transaction that it ends, if one was open.
    pub(super) fn end(&mut self, marker: Marker, offset: Offset, first_offset: Option<Offset>) {
        let open = self.open.remove(&marker.producer);
        self.marked_below = offset.saturating_add(1);
        match first_offset.filter(|_| marker.is_commit) {
            Some(first_offset) => {
                let open = open.unwrap_or(Open { start: first_offset, ..Open::default() });
                let end = open.records.end().unwrap_or(offset);
                self.empty_from = self.empty_from.map(|from| from.max(end));
                for inside in self.open.values_mut().filter(|other| first_offset < other.start && other.start < end) {
                    inside.start = open.start;
                }
            }
            None => self.ended.add_all(&open.unwrap_or_default().records),
        }
        self.ended.add(OffsetRange::new(offset, self.marked_below));
    }

    /// Returns the offset at which a reader of new records starts, given the oldest open transaction and its first offset.
    pub(super) fn start_at_end(&self, oldest: Option<(ProducerId, Offset)>, high_watermark: Offset) -> Offset {
        // A transaction may have ended since the high watermark was read, which may then lie inside it.
        let Some((producer, first_offset)) = oldest else { return high_watermark.max(self.marked_below) };
        let start = self.open.get(&producer).map(|open| open.start);
        start.filter(|start| first_offset.records_since(*start) <= REACH_OFFSETS_MAX).unwrap_or(first_offset)
    }

    /// Returns the offsets of markers and of the records that are aborted or undecided.
    pub(super) fn holes(&self) -> Holes {
        let mut holes = self.ended.clone();
        self.open.values().for_each(|open| holes.add_all(&open.records));
        holes
    }

    /// Returns the tally of a partition that is cut off at a stable offset.
    pub(super) fn below(&self, end: Offset) -> Self {
        Self { ended: self.ended.within(OffsetRange::new(Offset::ZERO, end)), ..Self::default() }
    }

    pub(super) const fn empty_from(&self) -> Option<Offset> {
        self.empty_from
    }
}
