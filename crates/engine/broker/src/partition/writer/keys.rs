//! Judges batches by their idempotency keys, and removes the expired keys of an idle partition.

use std::time::Duration;

use highwater_storage::{EntryKind, framed_bytes};

use super::{Accepted, Writer};
use crate::partition::error::AppendError;
use crate::partition::idempotency_keys::{ENTRY_BYTES, IdempotencyKey, KeyEntry};
use crate::partition::producers::Place;

/// The time without a batch after which the writer looks for expired keys.
const IDLE_PAUSE: Duration = Duration::from_secs(20);

/// Resolves when a writer has been idle for long enough. On the heap, because few partitions need the timer.
pub(super) async fn until_idle() {
    Box::pin(tokio::time::sleep(IDLE_PAUSE)).await;
}

impl Writer {
    /// Has every replica forget the expired keys, which would otherwise stay in its memory and checkpoint until the next key.
    pub(super) async fn expire_keys(&mut self) {
        let led = self.update_leadership();
        let now = self.clock.trusted();
        let is_due = self.keys.lock().has_many_expired(now);
        if is_due && self.refusal(led).is_none() && self.reserve_in_log(0, framed_bytes(ENTRY_BYTES)).is_ok() {
            let accepted = self.accept_own(EntryKind::IdempotencyKey, KeyEntry::without_batch(now).encode());
            self.submit(vec![accepted]).await;
        }
    }

    /// Returns the place of the earlier batch with this key; `None` if the key is new.
    pub(super) fn check_key(&self, key: IdempotencyKey) -> Result<Option<Place>, AppendError> {
        let table = self.keys.lock();
        let now = self.clock.trusted();
        let stored = table.get(&key.digest, now).map(|stored| (stored.key, Place::Stored(stored.base_offset)));
        let in_flight = || self.in_flight_keys.get(&key.digest).map(|(key, number)| (*key, Place::InFlight(*number)));
        match stored.or_else(in_flight) {
            Some((earlier, place)) if earlier == key => Ok(Some(place)),
            Some(_) => Err(AppendError::KeyReused),
            None if table.has_room(key, now) => Ok(self.memory.check(table.growth(now)).map(|()| None)?),
            None => Err(AppendError::TooManyKeys),
        }
    }

    /// Accepts the entry that has to precede the batch of a key.
    pub(super) fn accept_key(&mut self, key: IdempotencyKey, batch_crc: u32) -> Accepted {
        self.accept_own(EntryKind::IdempotencyKey, KeyEntry { key, at: self.clock.trusted(), batch_crc }.encode())
    }

    /// Forgets the key of a batch that is no longer in flight, unless a later term has accepted the key again.
    pub(super) fn settle_key(&mut self, key: IdempotencyKey, number: u64) {
        if self.in_flight_keys.get(&key.digest) == Some(&(key, number)) {
            self.in_flight_keys.remove(&key.digest);
        }
    }
}
