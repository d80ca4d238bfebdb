//! The state of idempotent producers as it will be once everything in flight is committed.
//!
//! Owns: for each producer with batches in flight, its state including those batches. Without it, the second of two
//! pipelined batches would look out of order until the first one is applied.
//!
//! Never: outlives its leader epoch. After a leader change only the log decides what became of the batches in flight,
//! so the writer clears this state and uses the committed table again.
//!
//! Invariant: holds no more than what is in flight, which the writer's queue and byte permits bound.

use std::collections::HashMap;

use highwater_types::{Offset, ProducerId};

use super::producers::{Place, Producer, Producers, Stamped, Verdict, judge};

/// Producers with batches in flight.
#[derive(Debug, Default)]
pub(super) struct InFlightProducers {
    by_id: HashMap<ProducerId, InFlightProducer>,
}

#[derive(Debug)]
struct InFlightProducer {
    producer: Producer,
    /// The number of the producer's newest batch. Batches settle in order, so once this one settles, none is left in
    /// flight.
    newest: u64,
}

impl InFlightProducers {
    /// Judges a batch that follows everything in flight.
    pub(super) fn judge(&self, committed: &Producers, batch: Stamped) -> Verdict {
        judge(self.known(committed, batch.stamp.id), batch)
    }

    /// Returns the state of a producer, including its batches in flight.
    pub(super) fn known<'a>(&'a self, committed: &'a Producers, id: ProducerId) -> Option<&'a Producer> {
        self.by_id.get(&id).map(|in_flight| &in_flight.producer).or_else(|| committed.get(id))
    }

    /// Records a batch that goes in flight under `number`.
    pub(super) fn accept(&mut self, committed: &Producers, batch: Stamped, number: u64) {
        let id = batch.stamp.id;
        let (place, now) = (Place::InFlight(number), committed.now());
        match self.by_id.get_mut(&id) {
            Some(in_flight) => {
                in_flight.producer.record(batch, place, now);
                in_flight.newest = number;
            }
            None => {
                let producer = match committed.get(id) {
                    Some(known) => {
                        let mut producer = known.clone();
                        producer.record(batch, place, now);
                        producer
                    }
                    None => Producer::starting(batch, place, now),
                };
                self.by_id.insert(id, InFlightProducer { producer, newest: number });
            }
        }
    }

    /// Notes that batch `number` is committed and in the committed table.
    pub(super) fn settle(&mut self, id: ProducerId, number: u64, base_offset: Offset) {
        let Some(in_flight) = self.by_id.get_mut(&id) else { return };
        in_flight.producer.settle(number, base_offset);
        if in_flight.newest == number {
            self.by_id.remove(&id);
        }
    }

    /// Forgets everything in flight: a new epoch began, or a batch of this one failed.
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
    }
}

#[cfg(test)]
mod tests;
