//! Judges the batches and markers of transactions.
//!
//! Invariants:
//! - A batch enters the log only between the beginning and the marker of a transaction of its producer and epoch.
//! - A transaction begins only if its number is above that of the producer's last marker. So a batch that the
//!   coordinator allowed, and that the marker overtook, cannot hold back readers for ever.
//! - A batch is acknowledged as a duplicate only of one in the open transaction. After an abort, librdkafka gives the
//!   sequences of unacknowledged batches to other records.

use highwater_groups::transaction::Transaction;
use highwater_storage::EntryKind;
use highwater_types::batch::{Marker, ValidBatch};
use highwater_types::{Offset, ProducerId, wire};

use super::{Accepted, Append, Writer};
use crate::partition::AppendError;
use crate::partition::producers::{Place, Producers, Stamped};
use crate::partition::transactions::{FORMAT, Newest};
use crate::planted::{Bug, is_planted};

/// The most open transactions in a partition.
const OPEN_MAX: usize = 4_096;

impl Writer {
    /// Returns whether a transactional batch reuses a sequence of a transaction that has ended. A batch that is older
    /// than all remembered ones counts too, because its transaction is not known.
    ///
    /// What is committed stays true, so a replica that takes no batches can tell as well. It must not ask for a retry
    /// instead: if the next batch were stored meanwhile, librdkafka would take this one for stored too.
    pub(super) fn reuses_sequence(&self, producers: &Producers, batch: Stamped) -> bool {
        let (id, knows_in_flight) = (batch.stamp.id, self.knows_in_flight());
        let known = if knows_in_flight { self.in_flight_producers.known(producers, id) } else { producers.get(id) };
        let begun = match self.in_flight_transactions.get(&id).filter(|_| knows_in_flight) {
            Some((newest, number)) => newest.is_open.then_some(Place::InFlight(*number)),
            None => self.transactions.lock().open().get(&id).map(|(_, first_offset)| Place::Stored(*first_offset)),
        };
        known.is_some_and(|known| known.has_used_before(batch, begun)) && !is_planted(Bug::EndedDuplicate)
    }

    /// Returns `Ok(None)` to append the batch, or a place if it is a marker that is not needed any more.
    pub(super) fn check_transaction(&self, append: &Append) -> Result<Option<Place>, AppendError> {
        let stamp = append.batch.header().producer.ok_or(AppendError::NoTransaction)?;
        let (newest, place) = self.newest_transaction(stamp.id);
        let is_next = |number| !newest.is_open && number > newest.number;
        match (Marker::read(append.batch.bytes()), &append.conditions.transaction) {
            (Some(marker), _) if newest.is_open && marker.number == newest.number => Ok(None),
            (Some(marker), _) if is_next(marker.number) => Ok(None),
            (Some(marker), _) if marker.number <= newest.number => Ok(Some(place)),
            (None, Some(allowed)) if newest.is_open && allowed.number == newest.number => Ok(None),
            (None, Some(allowed)) if is_next(allowed.number) => match self.transactions.lock().open().len() {
                ..OPEN_MAX => Ok(None),
                _ => Err(AppendError::TooManyTransactions),
            },
            _ => Err(AppendError::NoTransaction),
        }
    }

    /// Returns the newest transaction of a producer, and the place of the entry on which that depends.
    fn newest_transaction(&self, producer: ProducerId) -> (Newest, Place) {
        match self.in_flight_transactions.get(&producer) {
            Some((newest, number)) => (*newest, Place::InFlight(*number)),
            // Nobody asks for the offset of a marker.
            None => (self.transactions.lock().newest(producer), Place::Stored(Offset::ZERO)),
        }
    }

    /// Accepts the entry that begins a transaction, unless it has begun.
    pub(super) fn accept_beginning(&mut self, transaction: &Transaction) -> Option<Accepted> {
        let producer = transaction.producer.id;
        if self.newest_transaction(producer).0.is_open {
            return None;
        }
        let mut accepted = self.accept_own(EntryKind::TransactionBegun, wire::encode(FORMAT, transaction));
        let newest = Newest { number: transaction.number, is_open: true };
        self.in_flight_transactions.insert(producer, (newest, accepted.identity.number));
        accepted.identity.transaction_of = Some(producer);
        Some(accepted)
    }

    /// Notes a marker that goes in flight under `number`, and returns its producer. Ignores other batches.
    pub(super) fn note_marker(&mut self, batch: &ValidBatch, number: u64) -> Option<ProducerId> {
        let marker = batch.header().is_control.then(|| Marker::read(batch.bytes()))??;
        self.in_flight_transactions.insert(marker.producer, (Newest { number: marker.number, is_open: false }, number));
        Some(marker.producer)
    }

    /// Forgets a beginning or a marker that is no longer in flight, unless a later one has replaced it.
    pub(super) fn settle_transaction(&mut self, producer: ProducerId, number: u64) {
        if self.in_flight_transactions.get(&producer).is_some_and(|(_, newest)| *newest == number) {
            self.in_flight_transactions.remove(&producer);
        }
    }
}
