//! The transactions of a partition: which are open, which ended last, and which were aborted.
//!
//! An entry of its own begins a transaction here, directly before its first batch; a marker ends it. The table follows
//! from these entries alone, except that each replica forgets aborted transactions whose records no replica can send it
//! any more.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_groups::transaction::Transaction;
use highwater_types::batch::{BatchHeader, Marker};
use highwater_types::{Offset, OffsetRange, ProducerId, message, wire};

use super::tally::Tally;
use crate::decisions::SharedImage;

/// The format of the entry that begins a transaction, and of the table.
pub(super) const FORMAT: u8 = 1;
/// The most producers whose last ended transaction is remembered; beyond it the older half is forgotten.
const ENDED_MAX: usize = 8_192;

pub(super) type SharedTransactions = SharedImage<Transactions>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Transactions {
    /// The open transactions, with their first offsets.
    open: BTreeMap<ProducerId, (Transaction, Offset)>,
    /// The number of each producer's last ended transaction, with the offset of its marker.
    ended: BTreeMap<ProducerId, (u64, Offset)>,
    /// The first offsets of aborted transactions, by their producer and the offset of their marker.
    aborted: BTreeMap<(ProducerId, Offset), Offset>,
    forgotten_below: Offset,
    tally: Tally,
}

message! { Transactions { open = 1, ended = 2, aborted = 3, forgotten_below = 4, tally = 8 } }

/// The newest transaction of a producer in a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Newest {
    /// Its number; 0 if none is known.
    pub(super) number: u64,
    pub(super) is_open: bool,
}

/// An aborted transaction, as Kafka's clients need it to skip its records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Aborted {
    /// Where it begins.
    pub first_offset: Offset,
    pub producer: ProducerId,
}

impl Transactions {
    pub(super) fn begin(&mut self, transaction: Transaction, first_offset: Offset) {
        self.tally.begin(transaction.producer.id, first_offset);
        self.open.insert(transaction.producer.id, (transaction, first_offset));
    }

    /// Notes the offsets of any batch.
    pub(super) fn add_batch(&mut self, offsets: OffsetRange, header: &BatchHeader) {
        let open = header.producer.filter(|_| header.is_transactional).and_then(|stamp| self.open.get(&stamp.id));
        self.tally.add(offsets, header, open.map(|(_, first_offset)| *first_offset));
    }

    /// Notes a batch of a mirror that has fewer records than offsets.
    pub(super) fn add_sparse(&mut self, offsets: OffsetRange, records: u32) {
        self.tally.add_sparse(offsets, records);
    }

    pub(super) fn end(&mut self, marker: Marker, offset: Offset) {
        self.tally.end(marker, offset, self.open.get(&marker.producer).map(|(_, first_offset)| *first_offset));
        if let Some((_, first_offset)) = self.open.remove(&marker.producer).filter(|_| !marker.is_commit) {
            self.aborted.insert((marker.producer, offset), first_offset);
        }
        self.ended.insert(marker.producer, (marker.number, offset));
        if self.ended.len() > ENDED_MAX {
            let mut offsets: Vec<Offset> = self.ended.values().map(|(_, offset)| *offset).collect();
            let (_, median, _) = offsets.select_nth_unstable(ENDED_MAX / 2);
            self.ended.retain(|_, (_, offset)| offset >= median);
        }
    }

    pub(super) fn newest(&self, producer: ProducerId) -> Newest {
        match self.open.get(&producer) {
            Some((open, _)) => Newest { number: open.number, is_open: true },
            None => Newest { number: self.ended.get(&producer).map_or(0, |(number, _)| *number), is_open: false },
        }
    }

    pub(super) const fn open(&self) -> &BTreeMap<ProducerId, (Transaction, Offset)> {
        &self.open
    }

    /// Returns the first offset that is not decided. The high watermark must have been read before the table.
    pub(super) fn last_stable(&self, high_watermark: Offset) -> Offset {
        self.open.values().map(|(_, first_offset)| *first_offset).fold(high_watermark, Offset::min)
    }

    /// Returns the open transaction that began first, with its first offset.
    pub(super) fn oldest(&self) -> Option<&(Transaction, Offset)> {
        self.open.values().min_by_key(|(_, first_offset)| *first_offset)
    }

    /// Returns where a reader of new records starts. The high watermark must have been read before the table.
    pub(super) fn start_at_end(&self, high_watermark: Offset) -> Offset {
        let oldest = self.oldest().map(|(transaction, first_offset)| (transaction.producer.id, *first_offset));
        self.tally.start_at_end(oldest, high_watermark)
    }

    pub(super) const fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Returns whether the partition ever had a transaction.
    pub(super) fn is_used(&self) -> bool {
        !self.open.is_empty() || !self.ended.is_empty() || self.tally.has_holes()
    }

    /// Returns the aborted transaction to which a batch or a marker belongs.
    pub(super) fn aborted(&self, batch: &BatchHeader) -> Option<Aborted> {
        let producer = batch.producer.filter(|_| batch.is_transactional)?.id;
        let (_, first_offset) = self.aborted.range((producer, batch.base_offset)..=(producer, Offset::MAX)).next()?;
        (*first_offset <= batch.base_offset).then_some(Aborted { first_offset: *first_offset, producer })
    }

    pub(super) fn has_aborted_below(&self, offset: Offset) -> bool {
        offset > self.forgotten_below && self.aborted.keys().any(|(_, marker)| *marker < offset)
    }

    /// Forgets the aborted transactions that ended below an offset.
    pub(super) fn forget_below(&mut self, offset: Offset) {
        if self.has_aborted_below(offset) {
            self.aborted.retain(|(_, marker), _| *marker >= offset);
            self.forgotten_below = offset;
        }
    }

    pub(super) const fn forgotten_below(&self) -> Offset {
        self.forgotten_below
    }

    /// Returns the table of a partition that is cut off at a stable offset.
    pub(super) fn below(self, end: Offset) -> Self {
        Self { open: BTreeMap::new(), tally: self.tally.below(end), ..self }
    }

    /// Encodes the table; `None` if the partition never had a transaction.
    pub(super) fn to_bytes(&self) -> Option<Bytes> {
        self.is_used().then(|| wire::encode(FORMAT, self))
    }
}
