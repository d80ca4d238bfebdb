//! Inspection: the state of a message, the messages ahead, and statistics. It changes nothing and needs no record.

use highwater_types::queue::settings::LEASE_MS_MAX;
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};

use super::slots::{Slot, State};
use super::step::View;
use super::{LeaseTable, Limit};
use crate::queue::command::Context;
use crate::queue::entry::{DeathCause, Ending, Entry, EntryState};
use crate::queue::ids::{Priority, WorkerId};
use crate::queue::image::Queue;

/// The state of a message. Its attempts and their journal are in [`Queue::entry`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageState {
    /// It is finished.
    Done(Ending),
    Dead {
        cause: DeathCause,
        /// The time of its death.
        at: Timestamp,
    },
    /// It has not been scanned yet.
    Unseen,
    /// It is deliverable.
    Ready,
    /// Another message holds its key.
    WaitsForKey,
    /// Its delivery time has not come.
    Delayed {
        /// Its delivery time; only a lower bound for one of [`LeaseTable::delayed_on_disk`].
        until: Timestamp,
    },
    /// It waits out a back-off after a failure or after repeated releases.
    BackingOff {
        /// The rest of the back-off, in milliseconds.
        left_ms: u64,
    },
    /// A worker has it.
    Leased {
        worker: WorkerId,
        /// The time since the worker got it, in milliseconds.
        held_ms: u64,
        /// The rest of the lease, in milliseconds; for a hold, the length of the longest lease.
        left_ms: u64,
    },
    /// A record about it is in flight.
    Settling,
}

/// Statistics of a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stats {
    /// Deliverable messages among those scanned.
    pub ready: usize,
    /// Messages that wait for their key.
    pub blocked: usize,
    /// Messages whose delivery time has not come.
    pub delayed: usize,
    /// Messages that wait out a back-off after a failure or after repeated releases.
    pub resting: usize,
    /// Messages in flight.
    pub leased: usize,
    /// Messages about which a record is in flight.
    pub settling: usize,
    /// Dead messages.
    pub dead: usize,
    /// Messages that are neither done nor dead and have not been scanned yet.
    pub unseen: u64,
    /// Workers that have messages in flight.
    pub workers: usize,
    /// Ranges of done messages in the window.
    pub done_ranges: usize,
    /// Messages acked since the queue group was created.
    pub acked: u64,
    /// Messages dropped since the queue group was created.
    pub dropped: u64,
    /// Messages that retention deleted before they were done.
    pub trimmed: u64,
    /// `true` if the window is full.
    pub is_full: bool,
    /// The limit that holds back the deliverable messages.
    pub limit: Option<Limit>,
}

impl Stats {
    /// Returns the number of unfinished messages that no worker has, without the dead ones.
    pub const fn undelivered(&self) -> u64 {
        self.unseen + (self.ready + self.blocked + self.delayed + self.resting) as u64
    }
}

impl LeaseTable {
    /// Returns whether a scanned message before an offset is not due yet.
    pub fn has_delayed_before(&self, end: Offset) -> bool {
        let before = OffsetRange::new(Offset::ZERO, end);
        self.delayed_on_disk().overlaps(before)
            || self.slots.range(before).any(|slot| matches!(slot.state, State::Delayed { .. }))
    }

    pub fn state_of(&self, queue: &Queue, offset: Offset, context: &Context) -> MessageState {
        if let Some(ending) = queue.ending(offset) {
            return MessageState::Done(ending);
        }
        if let Some(Entry { state: EntryState::Dead { cause, at }, .. }) = queue.entry(offset) {
            return MessageState::Dead { cause: *cause, at: *at };
        }
        if let Some((_, until)) = self.delayed_on_disk().range_of(offset).and_then(|_| self.delays.span_at(offset)) {
            return MessageState::Delayed { until };
        }
        self.slots.get(offset).map_or(MessageState::Unseen, |slot| self.describe(slot, context))
    }

    /// Returns up to `max` messages that have slots, starting at an offset.
    pub fn peek(&self, from: Offset, max: usize, context: &Context) -> Vec<(Offset, Priority, MessageState)> {
        let slots = self.slots.range(OffsetRange::new(from, Offset::MAX)).take(max);
        slots.map(|slot| (slot.offset, slot.priority, self.describe(slot, context))).collect()
    }

    /// Returns the statistics of the queue. The `holes` of the partition are not counted as unseen messages.
    pub fn stats(&self, queue: &Queue, context: &Context, holes: &Holes) -> Stats {
        let [ready, blocked, _, resting, leased, settling] = self.slots.counts;
        let (acked, dropped, trimmed) = queue.counts();
        let view = View { queue, context };
        Stats {
            ready,
            blocked,
            delayed: self.delayed_count(),
            resting,
            leased,
            settling,
            dead: queue.dead_count(),
            unseen: self.unscanned_count(queue, context, holes),
            workers: self.workers.indexes.len(),
            done_ranges: queue.done().len(),
            acked,
            dropped,
            trimmed,
            is_full: self.is_full(view) || self.window_holds_up_tenants(view),
            limit: self.reached_limit(view),
        }
    }

    /// Returns whether the source of a mirror may have delivered a scanned message, or the one whose copy it is.
    pub fn is_from_source(&self, queue: &Queue, offset: Offset) -> bool {
        offset < queue.delivered_below() || self.slots.get(offset).is_some_and(|slot| slot.is_from_source)
    }

    /// Returns the number that the first delivery of a message shows. A delivery that the source may have made is shown to
    /// the worker, but uses up no attempt.
    pub(super) fn first_delivery(&self, queue: &Queue, offset: Offset) -> u32 {
        if self.is_from_source(queue, offset) { 2 } else { 1 }
    }

    fn describe(&self, slot: &Slot, context: &Context) -> MessageState {
        let since = |earlier: u64, later: u64| later.saturating_sub(earlier);
        match slot.state {
            State::Ready => MessageState::Ready,
            State::Blocked => MessageState::WaitsForKey,
            State::Delayed { until } => MessageState::Delayed { until },
            State::BackingOff { until } => MessageState::BackingOff { left_ms: since(context.now.get(), until.get()) },
            State::Leased { worker, since: from, deadline, .. } => MessageState::Leased {
                worker: self.workers.name(worker).cloned().unwrap_or_else(WorkerId::unknown),
                held_ms: since(from.get(), context.now.get()),
                left_ms: since(context.now.get(), deadline.get()).min(LEASE_MS_MAX),
            },
            State::Settling { .. } => MessageState::Settling,
        }
    }
}
