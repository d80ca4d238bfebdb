//! The messages whose acks wait for the end of a transaction.

use highwater_types::{Offset, OffsetRange, message};

use super::Queue;
use crate::queue::ranges::RangeSet;
use crate::transaction::Transaction;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reservation {
    pub(super) offsets: RangeSet,
}

message! { Reservation { offsets = 1 } }

impl Queue {
    /// Returns the transactions that have reserved messages, with these.
    pub fn reservations(&self) -> impl Iterator<Item = (&Transaction, &RangeSet)> {
        self.reservations.iter().map(|(transaction, reservation)| (transaction, &reservation.offsets))
    }

    pub fn reserved_by(&self, transaction: &Transaction) -> Option<&RangeSet> {
        self.reservations.get(transaction).map(|reservation| &reservation.offsets)
    }

    pub(in crate::queue) fn is_reserved(&self, offset: Offset) -> bool {
        self.reservations().any(|(_, offsets)| offsets.range_of(offset).is_some())
    }

    pub(super) fn reserve(&mut self, transaction: &Transaction, ranges: &[OffsetRange]) {
        self.reservations.insert(transaction.clone(), Reservation { offsets: ranges.iter().copied().collect() });
    }
}
