//! The queue groups of a partition together, with what they share: results, erased records and notes.

use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

use super::{Queue, QueuesImage};
use crate::consumer::ids::GroupId;
use crate::queue::erased::Erased;
use crate::queue::notes::Notes;
use crate::queue::ranges::RangeSet;
use crate::queue::record::{Change, QueueRecord};
use crate::queue::results::MessageResult;
use crate::transaction::Transaction;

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
        records.iter().for_each(|record| self.replay(record));
        self.revision = Some(index);
        true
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
