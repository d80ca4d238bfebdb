//! The workers and how many messages each has in flight. A worker without messages is forgotten.

use std::collections::{BTreeMap, BTreeSet};

use super::slots::{State, WorkerIndex};
use crate::queue::Moment;
use crate::queue::ids::WorkerId;

#[derive(Debug)]
pub(super) struct Worker {
    pub(super) name: WorkerId,
    pub(super) messages: usize,
    /// The time of its last outcome, or else that of its first message.
    pub(super) settled_at: Moment,
}

#[derive(Debug, Default)]
pub(super) struct Workers {
    by_index: Vec<Option<Worker>>,
    /// The workers that have messages.
    pub(super) indexes: BTreeMap<WorkerId, WorkerIndex>,
    /// Those of them that are share consumers.
    pub(super) locking: BTreeSet<WorkerIndex>,
    free: Vec<WorkerIndex>,
}

impl Workers {
    pub(super) fn in_flight(&self, worker: &WorkerId) -> usize {
        self.indexes.get(worker).and_then(|index| self.at(*index)).map_or(0, |found| found.messages)
    }

    pub(super) fn name(&self, index: WorkerIndex) -> Option<&WorkerId> {
        self.at(index).map(|found| &found.name)
    }

    /// Adds messages to a worker's count.
    pub(super) fn add(&mut self, worker: &WorkerId, messages: usize, now: Moment) -> WorkerIndex {
        let index = *self.indexes.entry(worker.clone()).or_insert_with(|| {
            self.free.pop().unwrap_or_else(|| {
                self.by_index.push(None);
                WorkerIndex::try_from(self.by_index.len() - 1).unwrap_or(WorkerIndex::MAX)
            })
        });
        if let Some(place) = self.by_index.get_mut(wide(index)) {
            place.get_or_insert_with(|| Worker { name: worker.clone(), messages: 0, settled_at: now }).messages +=
                messages;
        }
        index
    }

    /// Subtracts messages from a worker's count.
    pub(super) fn release(&mut self, index: WorkerIndex, messages: usize) {
        let Some(place) = self.by_index.get_mut(wide(index)) else { return };
        let Some(Worker { name, messages: count, .. }) = place else { return };
        *count -= messages;
        if *count == 0 {
            self.indexes.remove(name);
            self.locking.remove(&index);
            self.free.push(index);
            *place = None;
        }
    }

    /// Notes that the worker of a leased message has reported its outcome.
    pub(super) fn note_outcome(&mut self, state: State, now: Moment) {
        if let State::Leased { worker, .. } = state
            && let Some(Some(found)) = self.by_index.get_mut(wide(worker))
        {
            found.settled_at = now;
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Worker> {
        self.by_index.iter().flatten()
    }

    fn at(&self, index: WorkerIndex) -> Option<&Worker> {
        self.by_index.get(wide(index))?.as_ref()
    }
}

fn wide(index: WorkerIndex) -> usize {
    usize::try_from(index).unwrap_or(usize::MAX)
}
