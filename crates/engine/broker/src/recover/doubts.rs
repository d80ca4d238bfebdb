//! Finds the batches of transactions that have lost their first entry or their marker.
//!
//! A partition hides an aborted transaction only if it has both, and Kafka's clients need the marker to tell it from the
//! producer's next one. So such batches may stay only where something proves their commit.

use std::collections::BTreeMap;

use highwater_groups::transaction::Transaction;
use highwater_storage::inspect::Piece;
use highwater_storage::{Entry, EntryKind};
use highwater_types::batch::{BatchHeader, Marker};
use highwater_types::{Offset, ProducerId, wire};

use crate::partition::salvage::Tables;

#[derive(Debug, Default)]
pub(super) struct Doubts {
    /// For each producer in a transaction: its first offset, and its number if its first entry is intact.
    open: BTreeMap<ProducerId, (Offset, Option<u64>)>,
    /// The end of the last hole that may have had a marker.
    hole_end: Offset,
    /// The ends of the doubtful ranges, by their producers and starts.
    ranges: BTreeMap<(ProducerId, Offset), Offset>,
}

impl Doubts {
    pub(super) fn note(&mut self, piece: &Piece) {
        match piece {
            Piece::Hole { offsets, .. } if offsets.is_empty() => {}
            Piece::Hole { offsets, .. } => self.hole_end = offsets.end,
            Piece::Entry(entry) => drop(self.note_entry(entry)),
        }
    }

    fn note_entry(&mut self, entry: &Entry) -> Option<()> {
        let offset = entry.base_offset;
        match entry.kind {
            EntryKind::TransactionBegun => {
                let begun: Transaction = wire::decode(Tables::BEGUN_FORMAT, &entry.payload).ok()?;
                let (unended, _) = self.open.insert(begun.producer.id, (offset, Some(begun.number)))?;
                self.ranges.insert((begun.producer.id, unended), offset);
            }
            // Compaction has come this far, so it has removed the aborted records, and the markers of the others.
            EntryKind::Joined if entry.record_count > 0 => self.open.clear(),
            EntryKind::Data => {
                let producer =
                    BatchHeader::read(&entry.payload).ok().filter(|batch| batch.is_transactional)?.producer?.id;
                let (first, number) = *self.open.entry(producer).or_insert((offset, None));
                let marker = Marker::read(&entry.payload)?;
                self.open.remove(&producer);
                if number != Some(marker.number) {
                    self.ranges.insert((producer, first), if marker.is_commit { self.hole_end } else { offset });
                }
            }
            _ => {}
        }
        Some(())
    }

    /// Judges the transactions that are open at the end of the log.
    pub(super) fn finish(&mut self, is_end_known: bool) {
        for (producer, (first, number)) in std::mem::take(&mut self.open) {
            if number.is_none() || first < self.hole_end || !is_end_known {
                self.ranges.insert((producer, first), Offset::MAX);
            }
        }
    }

    pub(super) fn covers(&self, batch: &BatchHeader) -> bool {
        let Some(stamp) = batch.producer.filter(|_| batch.is_transactional && !batch.is_control) else { return false };
        let before = self.ranges.range((stamp.id, Offset::ZERO)..=(stamp.id, batch.base_offset)).next_back();
        before.is_some_and(|(_, end)| batch.base_offset < *end)
    }
}
