//! Judges batches by their idempotency keys.

use highwater_storage::EntryKind;

use super::{Accepted, Writer};
use crate::partition::error::AppendError;
use crate::partition::idempotency_keys::{IdempotencyKey, KeyEntry};
use crate::partition::producers::Place;

impl Writer {
    /// Returns the place of the earlier batch with this key; `None` if the key is new.
    pub(super) fn check_key(&self, key: IdempotencyKey) -> Result<Option<Place>, AppendError> {
        let (table, now) = (self.keys.lock(), self.clock.now());
        let stored = table.get(&key.digest, now).map(|stored| (stored.key, Place::Stored(stored.base_offset)));
        let in_flight = || self.in_flight_keys.get(&key.digest).map(|(key, number)| (*key, Place::InFlight(*number)));
        match stored.or_else(in_flight) {
            Some((earlier, place)) if earlier == key => Ok(Some(place)),
            Some(_) => Err(AppendError::KeyReused),
            None if table.has_room(key, now) => Ok(None),
            None => Err(AppendError::TooManyKeys),
        }
    }

    /// Accepts the entry that has to precede the batch of a key.
    pub(super) fn accept_key(&mut self, key: IdempotencyKey, batch_crc: u32) -> Accepted {
        self.accept_own(EntryKind::IdempotencyKey, KeyEntry { key, at: self.clock.now(), batch_crc }.encode())
    }

    /// Forgets the key of a batch that is no longer in flight, unless a later term has accepted the key again.
    pub(super) fn settle_key(&mut self, key: IdempotencyKey, number: u64) {
        if self.in_flight_keys.get(&key.digest) == Some(&(key, number)) {
            self.in_flight_keys.remove(&key.digest);
        }
    }
}
