//! Batches of idempotent producers that have to be sent again: no later batch of the same producer may overtake them.
//!
//! A producer has several batches on the wire. When the first is refused (the disk is full, or the partition briefly
//! has no leader) or given up with an unknown outcome, those behind it still arrive. Judged alone they are out of
//! order, or come from an unknown producer. Clients react to these errors by restarting their sequence numbers, and
//! then store some records twice or lose one. So the later batches are refused in the same way as the first one, until
//! the first one arrives again.
//!
//! Owns: for each producer the sequences that this replica refused or gave up and that are not in the log yet.
//! Never: part of the replicated state. Another leader does not know these sequences and does not need them: see
//! `Writer::check_order`.
//!
//! Invariant: limited in number and in time. A producer that never resends a refused batch is judged normally after a
//! while.

#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::time::Duration;

use highwater_types::{ProducerEpoch, ProducerId, Sequence};
use tokio::time::Instant;

use super::producers::{Producer, Stamped, is_before};
use crate::planted::{Bug, is_planted};

/// The time for which a refused batch is expected again. Everything behind it on the wire has arrived long before that.
const RESEND_TIMEOUT: Duration = Duration::from_secs(30);

/// The most producers with expected batches; a further one replaces the producer whose batch was refused longest ago.
const PRODUCERS_MAX: usize = 8_192;

/// The sequences that producers are expected to send again.
#[derive(Debug, Default)]
pub(super) struct Retries {
    by_id: HashMap<ProducerId, Expected>,
}

/// Sequences of one producer, from `first` up to but not including `end`.
#[derive(Clone, Copy, Debug)]
struct Expected {
    epoch: ProducerEpoch,
    first: Sequence,
    end: Sequence,
    refused_at: Instant,
}

/// The turn of a batch, relative to the batches that are expected again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Turn {
    /// No batch of this producer is expected again.
    Free,
    /// The expected batch, or one before it.
    Again,
    /// An earlier batch is expected first.
    NotYet,
}

impl Retries {
    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Notes a batch that was refused or given up, and that its producer is expected to send again.
    pub(super) fn expect(&mut self, batch: Stamped, now: Instant) {
        if is_planted(Bug::UndecidedOvertaken) {
            return;
        }
        let (id, epoch, first) = (batch.stamp.id, batch.stamp.epoch, batch.stamp.first_sequence);
        let mut expected = Expected { epoch, first, end: batch.last.wrapping_add(1), refused_at: now };
        if self.by_id.len() >= PRODUCERS_MAX && !self.by_id.contains_key(&id) {
            self.make_room(now);
        }
        if let Some(old) = self.by_id.get(&id) {
            if old.epoch > epoch {
                return;
            }
            if old.epoch == epoch && now.duration_since(old.refused_at) < RESEND_TIMEOUT {
                if is_before(old.first, first) {
                    // A later batch does not replace the missing one, so the wait for the missing one continues.
                    (expected.first, expected.refused_at) = (old.first, old.refused_at);
                }
                expected.end = if is_before(expected.end, old.end) { old.end } else { expected.end };
            }
        }
        self.by_id.insert(id, expected);
    }

    /// Returns whether a batch may be taken now. `known` is the producer's state including everything before the batch.
    pub(super) fn turn(&mut self, batch: Stamped, known: Option<&Producer>, now: Instant) -> Turn {
        let (id, epoch, first) = (batch.stamp.id, batch.stamp.epoch, batch.stamp.first_sequence);
        let Some(expected) = self.by_id.get(&id).copied() else { return Turn::Free };
        if epoch < expected.epoch {
            return Turn::Free;
        }
        let known = known.filter(|known| known.epoch() >= expected.epoch);
        // The producer continued at another leader, or the batches were stored after all.
        let is_stored = |known: &Producer| known.epoch() > expected.epoch || !is_before(known.next(), expected.end);
        let is_late = now.duration_since(expected.refused_at) >= RESEND_TIMEOUT;
        if epoch > expected.epoch || is_late || known.is_some_and(is_stored) {
            self.by_id.remove(&id);
            return Turn::Free;
        }
        // Of several batches that were given up, the first may be stored; then the next one is expected.
        let next = known.map(Producer::next).filter(|next| is_before(expected.first, *next));
        if is_before(next.unwrap_or(expected.first), first) { Turn::NotYet } else { Turn::Again }
    }

    fn make_room(&mut self, now: Instant) {
        self.by_id.retain(|_, expected| now.duration_since(expected.refused_at) < RESEND_TIMEOUT);
        if self.by_id.len() >= PRODUCERS_MAX
            && let Some(oldest) = self.by_id.iter().min_by_key(|(_, expected)| expected.refused_at).map(|(id, _)| *id)
        {
            self.by_id.remove(&oldest);
        }
    }
}
