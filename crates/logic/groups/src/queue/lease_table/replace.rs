//! Replacing: a newer message cancels a waiting one with its key. The log is read for keys to its end, however long the backlog
//! is and wherever its messages wait, and only what has been read so is scanned for delivery.
//!
//! Owns: the newest message of each key.
//!
//! Invariants:
//! - Only a message that has a later one with its key is replaced, and never one that a worker has. If the
//!   worker does not finish it, it is replaced then, also under another leader.
//! - Messages replace each other for `replace_within_ms` from the first of them. Then one that has not been delivered
//!   yet stays, until a worker has tried it. The next leader cannot tell whether that was before its successor came, so it
//!   is then replaced like any other.
//! - A key that is not in the index costs a delivery, and never a message.

use std::collections::HashMap;

use highwater_types::{Offset, OffsetRange, Timestamp};

use super::LeaseTable;
use super::slots::State;
use super::step::{Step, View};
use crate::queue::entry::DropCause;
use crate::queue::ids::KeyHash;
use crate::queue::image::{Queue, Replacement};
use crate::queue::limits;
use crate::queue::message::{Message, Scan};
use crate::queue::record::Change;

/// The memory of a place in the index.
const PLACE_BYTES: usize = 32;

#[derive(Clone, Copy, Debug)]
struct Newest {
    offset: Offset,
    /// The timestamp of the first message that it stands for.
    since: Timestamp,
}

#[derive(Debug)]
pub(super) struct KeyIndex {
    newest: HashMap<KeyHash, Newest>,
    /// The times of the messages that have replaced others under an earlier leader, until they are read.
    inherited: HashMap<Offset, Timestamp>,
    /// The messages that were in flight when their successors were read.
    outdated: HashMap<Offset, Replacement>,
    /// The messages that have stayed because of the cap, with the replacements that follow if they fail.
    kept: HashMap<Offset, Replacement>,
    /// The outdated messages that wait again.
    returned: Vec<Replacement>,
    /// The number of offsets to read before the keys of finished messages are removed.
    offsets_to_sweep: u64,
    /// Everything below it is read.
    cursor: Offset,
    /// The end of the log when the present pass began.
    pass_end: Offset,
    /// Where the last whole pass has ended; `None` during the first.
    last_pass_end: Option<Offset>,
}

impl KeyIndex {
    /// Returns `None` unless the queue replaces messages.
    pub(super) fn new(view: View<'_>) -> Option<Box<Self>> {
        if !view.config().replaces() {
            return None;
        }
        let mut inherited = HashMap::new();
        for Replacement { by, since, .. } in view.queue.replacements().filter(|it| !view.queue.is_done(it.by)) {
            // A message has replaced two others if one of them was running when its leader failed.
            inherited.entry(by).and_modify(|first: &mut Timestamp| *first = since.min(*first)).or_insert(since);
        }
        // Their successors may be finished, and are then not read again.
        let is_outdated = |it: &Replacement| view.queue.is_open(it.offset) && !is_redriven(view.queue, it.offset);
        let outdated = view.queue.replacements().filter(is_outdated).map(|it| (it.offset, it)).collect();
        Some(Box::new(Self {
            newest: HashMap::new(),
            inherited,
            outdated,
            kept: HashMap::new(),
            returned: Vec::new(),
            offsets_to_sweep: 0,
            cursor: view.queue.start(),
            pass_end: view.context.log_end,
            last_pass_end: None,
        }))
    }

    pub(super) fn bytes(&self) -> usize {
        (self.newest.capacity() + self.inherited.capacity() + self.outdated.capacity() + self.kept.capacity())
            * PLACE_BYTES
    }

    /// Notes that a message is about to wait for a worker.
    pub(super) fn note_waiting(&mut self, offset: Offset) {
        self.returned.extend(self.outdated.remove(&offset));
    }

    pub(super) fn note_finished(&mut self, offset: Offset) {
        self.outdated.remove(&offset);
        self.kept.remove(&offset);
    }

    /// Notes that workers have tried these messages, so that the cap no longer keeps them.
    pub(super) fn note_tried(&mut self, step: &mut Step<'_>, offsets: impl IntoIterator<Item = Offset>) {
        let replacements: Vec<_> = offsets.into_iter().filter_map(|offset| self.kept.remove(&offset)).collect();
        if !replacements.is_empty() {
            self.outdated.extend(replacements.iter().map(|replacement| (replacement.offset, *replacement)));
            step.record(Change::Replaced { replacements });
        }
    }

    pub(super) fn has_returned(&self) -> bool {
        !self.returned.is_empty()
    }

    /// Returns the offset below which messages may be delivered, because their successors of that time are known.
    fn passed_end(&self, queue: &Queue) -> Option<Offset> {
        let next = queue.first_unfinished(self.cursor);
        if next >= self.pass_end { Some(next) } else { self.last_pass_end }
    }

    /// Removes the keys of finished messages, so rarely that it costs a constant time for each offset that is read.
    fn sweep(&mut self, queue: &Queue, offsets: u64) {
        self.offsets_to_sweep = self.offsets_to_sweep.saturating_sub(offsets);
        if self.offsets_to_sweep > 0 {
            return;
        }
        self.newest.retain(|_, newest| queue.is_open(newest.offset));
        self.newest.shrink_to(2 * self.newest.len());
        self.inherited.retain(|offset, _| *offset >= self.cursor);
        self.inherited.shrink_to_fit();
        for replacements in [&mut self.outdated, &mut self.kept] {
            replacements.retain(|offset, _| queue.is_open(*offset));
            replacements.shrink_to(2 * replacements.len());
        }
        self.offsets_to_sweep = (self.newest.len() + self.inherited.len() + self.kept.len()) as u64 / 4;
    }
}

impl LeaseTable {
    /// Returns the offset below which the log may be scanned for delivery; `None` while nothing may.
    pub(super) fn scannable_end(&self, view: View<'_>) -> Option<Offset> {
        let log_end = view.context.log_end;
        self.key_index.as_ref().map_or(Some(log_end), |index| Some(index.passed_end(view.queue)?.min(log_end)))
    }

    /// Returns the part of the log to read next for keys.
    pub(super) fn next_scan_for_keys(&self, view: View<'_>) -> Option<OffsetRange> {
        let start = view.queue.first_unfinished(self.key_index.as_ref()?.cursor);
        let end = start.saturating_add(limits::SCAN_OFFSETS_MAX).min(view.context.log_end);
        (start < end).then(|| OffsetRange::new(start, end))
    }

    /// Takes a part of the log that was read for keys. A part that is no longer wanted changes nothing.
    pub(super) fn offer_keys(&mut self, step: &mut Step<'_>, scan: &Scan) {
        let queue = step.view.queue;
        let is_next = |index: &mut Box<KeyIndex>| scan.range.contains(queue.first_unfinished(index.cursor));
        let Some(mut index) = self.key_index.take_if(is_next) else { return };
        index.last_pass_end = index.passed_end(queue);
        if queue.first_unfinished(index.cursor) >= index.pass_end {
            index.pass_end = step.view.context.log_end;
        }
        index.sweep(queue, scan.range.len());
        let start = std::mem::replace(&mut index.cursor, scan.range.end);
        let open = scan.messages.iter().filter(|message| message.offset >= start && queue.is_open(message.offset));
        let replacements: Vec<_> = open.filter_map(|message| self.note_key(step, &mut index, message)).collect();
        if !replacements.is_empty() {
            step.record(Change::Replaced { replacements });
        }
        self.key_index = Some(index);
    }

    /// Makes a message the newest of its key, and cancels the one before it if that waits.
    fn note_key(&mut self, step: &mut Step<'_>, index: &mut KeyIndex, message: &Message) -> Option<Replacement> {
        if !message.is_version {
            return None;
        }
        // An earlier leader has seen its successor. If a worker still has it, it stays outdated.
        index.returned.extend(index.outdated.get(&message.offset));
        let key = message.key?;
        let earlier = index.newest.get(&key).copied();
        if earlier.is_none() && index.newest.len() >= step.view.entries_max() {
            return None;
        }
        let own_since = index.inherited.remove(&message.offset).unwrap_or(message.timestamp);
        index.newest.insert(key, Newest { offset: message.offset, since: own_since });
        let earlier = earlier.filter(|earlier| may_replace(step.view, earlier.offset))?;
        let replacement = Replacement { offset: earlier.offset, by: message.offset, since: own_since };
        if self.is_overdue(step.view, earlier, message) {
            if index.kept.len() < step.view.entries_max() {
                index.kept.insert(earlier.offset, replacement);
            }
            return None;
        }
        if !self.cancel_replaced(step, earlier.offset) {
            // Its wait has ended with its delivery, so the newer one does not continue it.
            index.outdated.insert(earlier.offset, replacement);
            return Some(replacement);
        }
        let since = earlier.since.min(own_since);
        index.newest.insert(key, Newest { offset: message.offset, since });
        Some(Replacement { since, ..replacement })
    }

    /// Replaces the messages that have come back from their workers, and have successors.
    pub(super) fn replace_returned(&mut self, step: &mut Step<'_>) {
        let Some(index) = self.key_index.as_mut().filter(|index| index.has_returned()) else { return };
        let mut replacements = std::mem::take(&mut index.returned);
        replacements.retain(|replacement| self.cancel_replaced(step, replacement.offset));
        if !replacements.is_empty() {
            step.record(Change::Replaced { replacements });
        }
    }

    /// Cancels a message if it waits, and returns whether it did.
    fn cancel_replaced(&mut self, step: &mut Step<'_>, offset: Offset) -> bool {
        if self.lock_unleased(step, offset, false).is_err() {
            return false;
        }
        // At once, or a receive would find neither this message nor its successor until the record is committed.
        if let Some(slot) = self.slots.get(offset).copied() {
            self.free_key(step.view, &slot);
        }
        step.drop_message(DropCause::Cancelled, offset);
        true
    }

    /// Returns whether a message has waited for as long as the cap allows, and has not been tried.
    fn is_overdue(&self, view: View<'_>, earlier: Newest, newer: &Message) -> bool {
        let is_leased = self.slots.get(earlier.offset).is_some_and(|slot| matches!(slot.state, State::Leased { .. }));
        let has_failed = view.queue.entry(earlier.offset).is_some_and(|entry| entry.attempts > 0);
        let has_waited = newer.timestamp.ms_since(earlier.since) >= view.config().replace_within_ms;
        has_waited && !is_leased && !has_failed
    }
}

fn may_replace(view: View<'_>, offset: Offset) -> bool {
    // Each one that ends out of turn takes room in the window, which deliveries need more.
    let has_room = view.queue.done().len() < view.entries_max() / 2;
    view.queue.is_open(offset) && !is_redriven(view.queue, offset) && has_room
}

/// Returns whether an operator has asked for this very message.
fn is_redriven(queue: &Queue, offset: Offset) -> bool {
    queue.entry(offset).is_some_and(|entry| entry.is_redriven)
}
