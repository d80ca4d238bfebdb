//! The image: the committed state of the queue groups of one partition. Every replica has it.
//!
//! Owns: for each queue group its settings, its window, its pause, and the entries of messages that failed, were
//! rescheduled or are dead; [`QueuesImage::replay`], its only mutation; and (in `snapshot`) its encoding.
//!
//! Never: holds messages to which nothing has happened yet, or leases except during a planned change of leader.
//!
//! Invariants:
//! - `replay` is total: a record about a message that is done or gone, or about a queue group that does not exist,
//!   changes nothing.
//! - Everything below `start` is done or gone; `start` itself is not done. So one unacked message with ten million
//!   acked ones behind it costs one range.
//! - No offset is both done and has an entry.
//! - A cloned image never changes: queues are behind `Arc`s and are copied on the first write.

mod adoption;
mod copies;
mod counts;
mod delays;
mod deleted;
mod endings;
mod entries;
mod mark;
mod memory;
mod partition;
mod reopen;
mod replacements;
mod reservations;
mod retained;
mod saved_in_log;
mod snapshot;
mod tenants;

pub use delays::DelayedSpan;
pub use mark::Mark;
pub use replacements::Replacement;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use highwater_types::{LogIndex, Offset, OffsetRange, Timestamp};

use super::config::{ConfigError, QueueConfig};
use super::entry::{Attempt, Ending, Entry, EntryState};
use super::erased::Erased;
use super::handover::Handover;
use super::notes::Notes;
use super::priorities::PriorityIndex;
use super::ranges::RangeSet;
use super::record::{Change, Pause, QueueRecord};
use super::results::Results;
use super::tenant_limits::TenantLimits;
use crate::consumer::ids::GroupId;
use crate::transaction::{Transaction, TransactionalId};
use deleted::Deleted;
use endings::Endings;
use entries::Entries;
use replacements::Replacements;
use reservations::Reservation;
use retained::Retained;

/// The committed state of one queue: one queue group of one partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queue {
    pub(super) config: QueueConfig,
    start: Offset,
    /// The done messages above `start`; never includes `start` itself.
    done: RangeSet,
    entries: Entries,
    retained: Retained,
    pause: Option<Pause>,
    acked: u64,
    dropped: u64,
    trimmed: u64,
    deleted: Deleted,
    endings: Arc<Endings>,
    priorities: Arc<PriorityIndex>,
    handover: Option<Arc<Handover>>,
    copies: BTreeMap<u64, RangeSet>,
    /// By their first offsets.
    delays: BTreeMap<Offset, DelayedSpan>,
    mark: Mark,
    /// The cluster from which this one has taken over may have delivered the messages before this offset.
    delivered_below: Offset,
    tenant_limits: Arc<BTreeMap<String, TenantLimits>>,
    replacements: Replacements,
    reservations: BTreeMap<Transaction, Reservation>,
}

impl Queue {
    pub(super) fn new(config: QueueConfig, start: Offset) -> Self {
        let mut endings = Endings::default();
        endings.note(Ending::Skipped, OffsetRange::new(Offset::ZERO, start));
        Self { config, start, endings: Arc::new(endings), ..Self::default() }
    }

    /// Returns the settings.
    pub fn config(&self) -> &QueueConfig {
        &self.config
    }

    /// Returns the offset of the first message that is not done. A dead message is not done.
    pub fn start(&self) -> Offset {
        self.start
    }

    /// Returns the offset of the first message that is neither done nor dead. Retention by acks may delete the log up
    /// to it once the records of the dead messages before it are retained here.
    pub fn first_open(&self) -> Offset {
        self.first_without(|offset| self.entry(offset).is_some_and(Entry::is_dead))
    }

    /// Returns the first message that still needs the log: it is not done, and the image does not retain its record.
    pub fn first_in_log(&self) -> Offset {
        self.first_without(|offset| self.retained.contains_key(&offset))
    }

    fn first_without(&self, is_passed: impl Fn(Offset) -> bool) -> Offset {
        let mut first = self.start;
        loop {
            if let Some(range) = self.done.range_of(first) {
                first = range.end;
            } else if is_passed(first) {
                first = first.saturating_add(1);
            } else {
                return first;
            }
        }
    }

    /// Returns the retained record of a message that the log has lost, or is about to lose.
    pub fn retained(&self, offset: Offset) -> Option<&Bytes> {
        self.retained.get(&offset)
    }

    /// Returns the retained records in a range.
    pub fn retained_in(&self, range: OffsetRange) -> impl Iterator<Item = (Offset, &Bytes)> {
        self.retained.range(range.start..range.end).map(|(offset, record)| (*offset, record))
    }

    /// Returns the total size of the retained records in bytes.
    pub fn retained_bytes(&self) -> usize {
        self.retained.bytes
    }

    /// Returns the dead messages below an offset whose records would be lost if the log began there.
    pub fn dead_in_log(&self, below: Offset) -> impl Iterator<Item = Offset> {
        let dead = self.dead(OffsetRange::new(self.start.min(below), below)).map(|(offset, _)| offset);
        dead.filter(|offset| !self.retained.contains_key(offset))
    }

    /// Returns the messages below an offset that are not done, and whose records would be lost if the log began there.
    pub fn unfinished_in_log(&self, below: Offset) -> impl Iterator<Item = OffsetRange> {
        self.unfinished(OffsetRange::new(Offset::ZERO, below)).flat_map(|range| self.not_retained(range))
    }

    /// Returns the parts of a range that are not done.
    pub fn unfinished(&self, range: OffsetRange) -> impl Iterator<Item = OffsetRange> {
        self.done.missing(OffsetRange::new(range.start.max(self.start), range.end))
    }

    /// Returns the first offset from `from` on that is not done.
    pub fn first_unfinished(&self, from: Offset) -> Offset {
        let from = from.max(self.start);
        self.done.range_of(from).map_or(from, |range| range.end)
    }

    /// Returns the parts of a range whose records are not retained: they are lost with the log.
    pub(super) fn not_retained(&self, range: OffsetRange) -> Vec<OffsetRange> {
        let (mut not_retained, mut from) = (Vec::new(), range.start);
        for retained in self.retained.range(range.start..range.end.max(range.start)).map(|(offset, _)| *offset) {
            not_retained.push(OffsetRange::new(from, retained));
            from = retained.saturating_add(1);
        }
        not_retained.push(OffsetRange::new(from, range.end.max(from)));
        not_retained.retain(|range| !range.is_empty());
        not_retained
    }

    /// Returns the done messages above [`Queue::start`].
    pub fn done(&self) -> &RangeSet {
        &self.done
    }

    /// Returns whether a message is done, or gone with the start of the log.
    pub fn is_done(&self, offset: Offset) -> bool {
        offset < self.start || self.done.range_of(offset).is_some()
    }

    /// Returns whether a message is neither done nor a dead letter.
    pub fn is_open(&self, offset: Offset) -> bool {
        !self.is_done(offset) && !self.entry(offset).is_some_and(Entry::is_dead)
    }

    /// Returns how a message ended; `None` if it is not done.
    pub fn ending(&self, offset: Offset) -> Option<Ending> {
        self.is_done(offset).then(|| self.endings.of(offset))
    }

    pub(super) fn priorities(&self) -> &PriorityIndex {
        &self.priorities
    }

    pub(super) fn handover(&self) -> Option<&Handover> {
        self.handover.as_deref()
    }

    /// Returns the entry of a message.
    pub fn entry(&self, offset: Offset) -> Option<&Entry> {
        self.entries.get(offset)
    }

    pub fn entries(&self, range: OffsetRange) -> impl Iterator<Item = (Offset, &Entry)> {
        self.entries.range(range)
    }

    /// Returns the dead messages in a range, oldest first. The caller filters them before a redrive or a drop, and
    /// copies their records before retention deletes them.
    pub fn dead(&self, range: OffsetRange) -> impl Iterator<Item = (Offset, &Entry)> {
        self.entries(range).filter(|(_, entry)| entry.is_dead())
    }

    /// Returns the number of dead messages.
    pub fn dead_count(&self) -> usize {
        self.entries.dead
    }

    /// Returns the number of entries, including the dead ones.
    pub fn entries_count(&self) -> usize {
        self.entries.by_offset.len()
    }

    /// Returns the pause while the queue group is paused.
    pub fn pause(&self) -> Option<&Pause> {
        self.pause.as_ref()
    }

    /// Returns how many messages were acked, how many were dropped, and how many the log lost before either.
    pub fn counts(&self) -> (u64, u64, u64) {
        (self.acked, self.dropped, self.trimmed)
    }

    fn replay(&mut self, change: &Change) {
        match change {
            Change::Configured { config, .. } => self.config = **config,
            Change::Acked { ranges } => self.acked = self.acked.saturating_add(self.finish(ranges)),
            Change::Dropped { cause, ranges } => self.drop_messages(*cause, ranges),
            Change::Failed { offset, attempts, retry_at, attempt } => {
                self.fail(*offset, EntryState::Retry(*retry_at), *attempts, Some(attempt));
            }
            Change::Died { offset, attempts, cause, at, attempt } => {
                self.fail(*offset, EntryState::Dead { cause: *cause, at: *at }, *attempts, attempt.as_ref());
            }
            Change::Rescheduled { offset, deliver_at } => {
                if !self.is_done(*offset) && !self.entry(*offset).is_some_and(Entry::is_dead) {
                    self.entries.set(*offset, EntryState::Scheduled(*deliver_at), |_| ());
                }
            }
            Change::Redriven { ranges, at } => self.redrive(ranges, *at),
            Change::Replayed { ranges, at } => ranges.iter().for_each(|range| self.reopen(*range, *at)),
            Change::Paused { pause } => self.pause.clone_from(pause),
            Change::Retained { offset, record } => {
                if !self.is_done(*offset) {
                    self.retained.insert(*offset, record.clone());
                }
            }
            Change::Trimmed { start, cause, foreign } => self.trim(*start, *cause, *foreign),
            Change::Compacted { below, messages } => self.count_compacted(*below, *messages),
            Change::HandedOver { handover } => self.handover = handover.clone().map(Arc::new),
            Change::Indexed { index } => self.priorities = Arc::new(index.clone()),
            Change::Delayed { spans } => spans.iter().for_each(|(start, span)| self.note_delay(*start, *span)),
            Change::Copied { target, ranges } => self.note_copies(*target, ranges),
            Change::Marked { mark, rewinds } => self.move_to(*mark, *rewinds),
            Change::TenantsLimited { changes } => self.limit_tenants(changes),
            Change::Replaced { replacements } => self.add_replacements(replacements),
            Change::Reserved { transaction, ranges } => self.reserve(transaction, ranges),
            Change::Unreserved { transaction, .. } => drop(self.reservations.remove(transaction)),
            Change::Annotated { offset, annotations, at } => self.annotate(*offset, annotations, *at),
            Change::Adopted { outline } => self.adopt(outline),
            Change::EntriesAdopted { entries } => self.adopt_entries(entries),
            Change::ResultKept { .. }
            | Change::Following { .. }
            | Change::AckedIn { .. }
            | Change::Erased { .. }
            | Change::Noted { .. }
            | Change::Deleted => {}
        }
    }

    /// Marks messages as done. Returns how many of them were not done before.
    fn finish(&mut self, ranges: &[OffsetRange]) -> u64 {
        let open = ranges.iter().map(|range| OffsetRange::new(range.start.max(self.start), range.end));
        let open: Vec<OffsetRange> = open.collect();
        let fresh = self.done.insert_all(&open);
        for range in open {
            self.forget(range);
            self.forget_delays(range);
        }
        self.advance();
        fresh
    }

    /// Does the same for messages that end without an ack.
    fn finish_as(&mut self, ending: Ending, ranges: &[OffsetRange]) -> u64 {
        for range in ranges.iter().flat_map(|range| self.unfinished(*range)).collect::<Vec<_>>() {
            Arc::make_mut(&mut self.endings).note(ending, range);
        }
        self.finish(ranges)
    }

    /// Removes the entries and the retained records in a range.
    fn forget(&mut self, range: OffsetRange) {
        let dead_before = self.entries.dead;
        while self.entries.remove_first(range).is_some() {}
        if self.entries.dead < dead_before {
            self.forget_copies(range);
        }
        while let Some((offset, _)) = { self.retained_in(range).next() } {
            self.retained.remove(&offset);
        }
    }

    /// Moves `start` past the done messages that follow it.
    fn advance(&mut self) {
        if let Some(first) = self.done.first().filter(|first| first.start <= self.start) {
            self.done.remove(first);
            self.start = self.start.max(first.end);
        }
    }

    /// Applies a failed attempt or a death to a message unless it is done. The number of attempts comes from the
    /// record.
    fn fail(&mut self, offset: Offset, state: EntryState, attempts: u32, attempt: Option<&Attempt>) {
        if !self.is_done(offset) {
            self.entries.set(offset, state, |entry| {
                entry.attempts = attempts;
                attempt.into_iter().for_each(|attempt| entry.note(attempt));
            });
        }
    }

    fn annotate(&mut self, offset: Offset, annotations: &Bytes, at: Timestamp) {
        if !self.is_done(offset) {
            let state = self.entry(offset).map_or(EntryState::Retry(at), |entry| entry.state);
            self.entries.set(offset, state, |entry| entry.annotations = Some(Box::new(annotations.clone())));
        }
    }

    /// Returns the memory of the entries.
    pub(super) const fn entries_bytes(&self) -> usize {
        self.entries.bytes
    }

    fn redrive(&mut self, ranges: &[OffsetRange], at: Timestamp) {
        for range in ranges {
            self.forget_copies(*range);
            let dead: Vec<_> = self.dead(*range).map(|(offset, _)| offset).collect();
            for offset in dead {
                self.entries.set(offset, EntryState::Retry(at), |entry| {
                    (entry.attempts, entry.is_redriven) = (0, true);
                });
            }
        }
    }
}

/// The queue groups of one partition. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueuesImage {
    revision: Option<LogIndex>,
    queues: BTreeMap<GroupId, Arc<Queue>>,
    results: Arc<Results>,
    /// The last transaction of each id that an ack here has decided. Only nodes have such ids, a few each.
    acked_in: BTreeMap<TransactionalId, Transaction>,
    erased: Arc<Erased>,
    notes: Notes,
    source_end: Option<Offset>,
    /// The value for queues that are created after a failover, because the source may have had them already.
    delivered_below: Offset,
    saved_in_log: Arc<saved_in_log::SavedInLog>,
    /// The log entry that has last deleted a queue of each name, for the latest deletions.
    deleted_by: BTreeMap<GroupId, LogIndex>,
}

impl QueueRecord {
    /// Returns the record that creates a queue group. Once it is committed, the image has a queue for which a
    /// [`LeaseTable`](super::LeaseTable) can be created. If the group exists already, the record only changes its
    /// settings.
    ///
    /// # Errors
    /// The first setting that is out of its bounds.
    pub fn create(group: GroupId, config: QueueConfig, start: Offset) -> Result<Self, ConfigError> {
        config.check()?;
        Ok(Self { group, change: Change::Configured { config: Box::new(config), start } })
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::Holes;

    use super::*;
    use crate::queue::{DeathCause, DropCause};

    #[test]
    fn a_gap_is_not_open_before_or_after_the_queue_has_passed_it() {
        let offset = |value| Offset::new(value).unwrap();
        let range = |start, end| OffsetRange::new(offset(start), offset(end));
        let (gaps, end) = (Holes::from_iter([range(10, 4_000_000)]), offset(4_000_005));
        let mut queue = Queue::new(QueueConfig::default(), Offset::ZERO);
        assert_eq!(queue.open_count(end, &gaps), 15);
        queue.replay(&Change::Dropped { cause: DropCause::Absent, ranges: vec![range(10, 4_096)] });
        assert_eq!(queue.open_count(end, &gaps), 15);
        queue.replay(&Change::Dropped { cause: DropCause::Absent, ranges: vec![range(10, 4_000_000)] });
        queue.replay(&Change::Acked { ranges: vec![range(8, 10), range(4_000_000, 4_000_001)] });
        assert_eq!((queue.open_count(end, &gaps), queue.open_between(offset(9), end, &gaps)), (12, 4));
        queue.replay(&Change::Acked { ranges: vec![range(0, 8)] });
        assert_eq!(queue.open_count(end, &gaps), 4);
        assert_eq!(queue.counts(), (11, 0, 0), "the gap is not counted as dropped messages");
    }

    #[test]
    fn a_dead_message_that_compaction_has_removed_hides_no_open_one() {
        let offset = |value| Offset::new(value).unwrap();
        let mut queue = Queue::new(QueueConfig::default(), Offset::ZERO);
        let (cause, at) = (DeathCause::Rejected, Timestamp::default());
        queue.replay(&Change::Died { offset: offset(0), attempts: 1, cause, at, attempt: None });
        let holes = Holes::from_iter([OffsetRange::new(offset(0), offset(5))]);
        assert_eq!([5, 6].map(|end| queue.open_count(offset(end), &holes)), [0, 1]);
    }
}
