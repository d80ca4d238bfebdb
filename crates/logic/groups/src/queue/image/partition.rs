//! The queue groups of a partition together, with what they share: results, erased records and notes.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

use super::{Queue, QueuesImage};
use crate::consumer::ids::GroupId;
use crate::queue::erased::{Erased, Erasure};
use crate::queue::notes::Notes;
use crate::queue::ranges::RangeSet;
use crate::queue::record::{Change, QueueRecord};
use crate::queue::results::MessageResult;
use crate::transaction::Transaction;

/// The least number of deleted queues whose names are remembered.
const DELETIONS_KEPT: usize = 16;

impl QueuesImage {
    /// Returns the index of the last log entry that the image includes.
    pub fn revision(&self) -> Option<LogIndex> {
        self.revision
    }

    pub const fn erased(&self) -> &Arc<Erased> {
        &self.erased
    }

    pub const fn notes(&self) -> &Notes {
        &self.notes
    }

    pub fn queue(&self, group: &GroupId) -> Option<&Queue> {
        self.queues.get(group).map(|queue| &**queue)
    }

    /// Returns the queues, sorted by queue group.
    pub fn queues(&self) -> impl ExactSizeIterator<Item = (&GroupId, &Queue)> {
        self.queues.iter().map(|(group, queue)| (group, &**queue))
    }

    /// Returns the index of the log entry that has last deleted a queue of this name, if the image remembers one.
    pub fn deleted_by(&self, group: &GroupId) -> Option<LogIndex> {
        self.deleted_by.get(group).copied()
    }

    /// Returns the image without any message: its notes, its last id, and queues that begin at `end`.
    #[must_use]
    pub fn emptied(&self, end: Offset) -> Self {
        let emptied = |queue: &Queue| Queue {
            pause: queue.pause.clone(),
            tenant_limits: Arc::clone(&queue.tenant_limits),
            ..Queue::new(queue.config, end)
        };
        let mut erased = Erased::default();
        erased.apply(&Erasure { last_id: self.erased.last_id(), ..Erasure::default() });
        Self {
            revision: self.revision,
            queues: self.queues().map(|(group, queue)| (group.clone(), Arc::new(emptied(queue)))).collect(),
            erased: Arc::new(erased),
            notes: self.notes.clone(),
            deleted_by: self.deleted_by.clone(),
            ..Self::default()
        }
    }

    /// Returns those of some offsets that every queue has finished.
    pub fn finished_by_all(&self, mut offsets: RangeSet) -> RangeSet {
        if let Some(span) =
            offsets.first().zip(offsets.last()).map(|(first, last)| OffsetRange::new(first.start, last.end))
        {
            self.queues.values().flat_map(|queue| queue.unfinished(span)).for_each(|open| offsets.remove(open));
        }
        offsets
    }

    /// Returns the retained record of a message. All queues that retain it have the same one.
    pub fn retained(&self, offset: Offset) -> Option<&Bytes> {
        self.queues.values().find_map(|queue| queue.retained(offset))
    }

    /// Returns whether a queue took the ack on which a transaction depends.
    pub fn has_ack_of(&self, transaction: &Transaction) -> bool {
        self.acked_in.get(&transaction.id) == Some(transaction)
    }

    /// Returns the result that a worker left with the ack of a message, until it expires.
    pub fn result(&self, group: &GroupId, offset: Offset, now: Timestamp) -> Option<&MessageResult> {
        self.results.get(&(group.clone(), offset), now)
    }

    /// Returns the queue groups that lose messages when the log begins at `start`. Each of them needs a
    /// [`Command::Trim`](crate::queue::Command::Trim).
    pub fn behind(&self, start: Offset) -> impl Iterator<Item = &GroupId> {
        self.queues().filter(move |(_, queue)| queue.first_in_log() < start).map(|(group, _)| group)
    }

    /// Replays one log entry. An entry that the image includes already changes nothing, so a snapshot may be newer than
    /// the place in the log from which replay continues. Returns whether the entry was new.
    pub fn replay_entry(&mut self, index: LogIndex, records: &[QueueRecord]) -> bool {
        if self.revision.is_some_and(|revision| index <= revision) {
            return false;
        }
        for record in records.iter().filter(|record| matches!(record.change, Change::Deleted)) {
            self.note_deletion(&record.group, index);
        }
        records.iter().for_each(|record| self.replay(record));
        self.revision = Some(index);
        true
    }

    /// Remembers the name of a present queue. One that is in use again is never forgotten.
    fn note_deletion(&mut self, group: &GroupId, index: LogIndex) {
        if !self.queues.contains_key(group) {
            return;
        }
        if self.deleted_by.len() >= self.queues.len() + DELETIONS_KEPT {
            let unused = self.deleted_by.iter().filter(|(name, _)| !self.queues.contains_key(*name));
            if let Some(oldest) = unused.min_by_key(|(_, index)| **index).map(|(name, _)| name.clone()) {
                self.deleted_by.remove(&oldest);
            }
        }
        self.deleted_by.insert(group.clone(), index);
    }

    /// Replays one record.
    pub fn replay(&mut self, record: &QueueRecord) {
        match &record.change {
            Change::Deleted => {
                self.queues.remove(&record.group);
                Arc::make_mut(&mut self.results).remove_group(&record.group);
            }
            Change::Erased { erasure } => Arc::make_mut(&mut self.erased).apply(erasure),
            Change::Noted { notes } => self.notes.apply(notes),
            Change::Following { source_end, delivered_below } => self.follow(*source_end, *delivered_below),
            Change::Adopted { outline } => {
                Arc::make_mut(self.queues.entry(record.group.clone()).or_default()).adopt(outline);
            }
            Change::AckedIn { transaction } => drop(self.acked_in.insert(transaction.id.clone(), transaction.clone())),
            Change::ResultKept { offset, result, at } if self.queues.contains_key(&record.group) => {
                Arc::make_mut(&mut self.results).keep((record.group.clone(), *offset), result.clone(), *at);
            }
            Change::Configured { config, start } => {
                let fresh =
                    || Arc::new(Queue { delivered_below: self.delivered_below, ..Queue::new(**config, *start) });
                let queue = self.queues.entry(record.group.clone()).or_insert_with(fresh);
                Arc::make_mut(queue).replay(&record.change);
            }
            change => {
                if let Some(queue) = self.queues.get_mut(&record.group) {
                    Arc::make_mut(queue).replay(change);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deletions_are_remembered_within_a_limit_and_for_names_in_use() {
        let name = |number: u64| GroupId::new(&number.to_string()).unwrap();
        let mut image = QueuesImage::default();
        for number in 0..100 {
            let created = QueueRecord::create(name(number), Default::default(), Offset::ZERO).unwrap();
            image.replay(&created);
            let mut records = vec![QueueRecord { group: name(number), change: Change::Deleted }];
            records.extend((number == 0).then_some(created));
            image.replay_entry(LogIndex::new(number), &records);
        }
        let restarted = QueuesImage::from_bytes(&image.emptied(Offset::ZERO).to_bytes()).unwrap();
        let deleted_by = |number| restarted.deleted_by(&name(number)).map(LogIndex::get);
        assert_eq!([0, 1, 84, 99].map(deleted_by), [Some(0), None, Some(84), Some(99)]);
        assert!(image.deleted_by.len() <= DELETIONS_KEPT + 2);
    }
}
