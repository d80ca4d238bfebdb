//! Operations on a queue and its messages by people: reschedule, cancel, redrive, drop, pause, configure, delete.

use std::collections::BTreeSet;

use bytes::Bytes;
use highwater_types::{Offset, OffsetRange, Timestamp};

use super::LeaseTable;
use super::slots::State;
use super::step::Step;
use crate::consumer::ids::Ticket;
use crate::queue::command::{Answer, MoveError, Moved, TooLarge};
use crate::queue::config::QueueConfig;
use crate::queue::entry::{DropCause, Ending, Entry, EntryState, TrimCause};
use crate::queue::ids::Reason;
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::ranges::from_sorted;
use crate::queue::record::{Change, Pause, PausedBy};
use crate::queue::tenant_limits::{self, TenantChange};

impl LeaseTable {
    pub(super) fn reschedule(&mut self, step: &mut Step<'_>, ticket: Ticket, offset: Offset, deliver_at: Timestamp) {
        let needs_room = step.view.queue.entry(offset).is_none();
        let locked = self.lock_unleased(step, offset, needs_room);
        if locked.is_ok() {
            step.record(Change::Rescheduled { offset, deliver_at });
        }
        step.answer(ticket, Answer::Move(locked));
    }

    pub(super) fn cancel(&mut self, step: &mut Step<'_>, ticket: Ticket, offset: Offset, ends_lease: bool) {
        let state = self.slots.get(offset).map(|slot| slot.state);
        let locked = match (step.view.queue.ending(offset), state) {
            // The answer waits for the record of the ack.
            (Some(Ending::Acked), _) | (None, Some(State::Settling { is_ack: true, .. })) => Err(MoveError::Acked),
            (Some(Ending::Cancelled), _) => Err(MoveError::Cancelled),
            (None, Some(State::Leased { .. })) if ends_lease => {
                self.end_assignment(offset);
                self.unindex(offset, State::LOCKED);
                Ok(())
            }
            _ => self.lock_unleased(step, offset, false),
        };
        if locked.is_ok() {
            let ranges = vec![OffsetRange::new(offset, offset.saturating_add(1))];
            step.record(Change::Dropped { cause: DropCause::Cancelled, ranges });
        }
        step.answer(ticket, Answer::Move(locked));
    }

    pub(super) fn annotate(&self, step: &mut Step<'_>, ticket: Ticket, offset: Offset, annotations: Bytes) {
        let is_leased = self.slots.get(offset).is_some_and(|slot| matches!(slot.state, State::Leased { .. }));
        let has_room = annotations.len() <= limits::ANNOTATIONS_BYTES_MAX
            && step.view.queue.entries_bytes() < limits::ANNOTATED_ENTRIES_BYTES_MAX
            && !step.view.lacks_memory();
        if is_leased && has_room {
            step.record(Change::Annotated { offset, annotations, at: step.view.wall() });
        }
        step.answer(ticket, Answer::Move(if has_room { Ok(()) } else { Err(MoveError::Full) }));
    }

    pub(super) fn redrive(&mut self, step: &mut Step<'_>, ticket: Ticket, ranges: &[OffsetRange]) {
        let at = step.view.wall();
        self.move_dead(step, ticket, ranges, |ranges| Change::Redriven { ranges, at });
    }

    pub(super) fn drop_dead(&mut self, step: &mut Step<'_>, ticket: Ticket, ranges: &[OffsetRange]) {
        self.move_dead(step, ticket, ranges, |ranges| Change::Dropped { cause: DropCause::Discarded, ranges });
    }

    pub(super) fn discard(&mut self, step: &mut Step<'_>, ticket: Ticket, mut offsets: Vec<Offset>) {
        if offsets.len() > limits::REQUEST_DEAD_MAX {
            let error = TooLarge { found: offsets.len(), max: limits::REQUEST_DEAD_MAX };
            return step.answer_now(ticket, Answer::Dead(Err(error)));
        }
        offsets.retain(|offset| self.lock_unleased(step, *offset, false).is_ok());
        offsets.iter().for_each(|offset| step.drop_message(DropCause::Discarded, *offset));
        step.answer(ticket, Answer::Dead(Ok(Moved { messages: offsets.len(), has_more: false })));
    }

    /// Skips messages that have been redriven since, or are about to be: their next death needs copies of its own.
    pub(super) fn note_copies(
        &self,
        step: &mut Step<'_>,
        ticket: Ticket,
        target: u64,
        deaths: Vec<(Offset, Timestamp)>,
    ) {
        let is_current = |(offset, died): &(Offset, Timestamp)| {
            let state = step.view.queue.entry(*offset).map(|entry| entry.state);
            matches!(state, Some(EntryState::Dead { at, .. }) if at == *died) && !self.locked.contains(offset)
        };
        let offsets: BTreeSet<_> = deaths.into_iter().filter(is_current).map(|(offset, _)| offset).collect();
        if !offsets.is_empty() {
            step.record(Change::Copied { target, ranges: from_sorted(offsets.iter().copied()) });
        }
        step.answer(ticket, Answer::Done);
    }

    /// Records a change of the dead messages in some ranges. It skips messages that have a record in flight: a redriven
    /// message may be leased by the time that a second record about it is committed.
    fn move_dead(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        ranges: &[OffsetRange],
        change: impl FnOnce(Vec<OffsetRange>) -> Change,
    ) {
        if ranges.len() > limits::REQUEST_RANGES_MAX {
            let error = TooLarge { found: ranges.len(), max: limits::REQUEST_RANGES_MAX };
            return step.answer_now(ticket, Answer::Dead(Err(error)));
        }
        let queue = step.view.queue;
        let dead = ranges.iter().flat_map(|range| queue.dead(*range)).map(|(offset, _)| offset);
        let mut still = dead.filter(|offset| !self.locked.contains(offset));
        // A set, because overlapping ranges yield an offset twice.
        let found: BTreeSet<_> = still.by_ref().take(limits::REQUEST_DEAD_MAX).collect();
        let has_more = still.next().is_some();
        let messages = found.len();
        if messages > 0 {
            step.record(change(from_sorted(found.iter().copied())));
        }
        self.locked.extend(found);
        step.answer(ticket, Answer::Dead(Ok(Moved { messages, has_more })));
    }

    /// Locks a message that no worker has, scanned or not.
    pub(super) fn lock_unleased(&mut self, step: &Step<'_>, offset: Offset, needs_room: bool) -> Result<(), MoveError> {
        let queue = step.view.queue;
        if queue.is_done(offset) {
            return Err(MoveError::Done);
        }
        if queue.entry(offset).is_some_and(Entry::is_dead) {
            return Err(MoveError::Dead);
        }
        if offset >= step.view.context.log_end {
            return Err(MoveError::Ahead);
        }
        if needs_room && self.is_full(step.view) {
            return Err(MoveError::Full);
        }
        match self.slots.get(offset).map(|slot| slot.state) {
            Some(State::Leased { .. }) => Err(MoveError::Leased),
            Some(State::Settling { .. }) => Err(MoveError::Busy),
            Some(_) => {
                self.unindex(offset, State::LOCKED);
                Ok(())
            }
            None if self.locked.insert(offset) => Ok(()),
            None => Err(MoveError::Busy),
        }
    }

    pub(super) fn trim(&mut self, step: &mut Step<'_>, ticket: Ticket, start: Offset, cause: TrimCause) {
        if start > step.view.queue.first_in_log() {
            let foreign = self.take_foreign_below(step.view.queue, start);
            step.record(Change::Trimmed { start, cause, foreign });
        }
        step.answer(ticket, Answer::Done);
    }
}

pub(super) fn pause(step: &mut Step<'_>, ticket: Ticket, reason: Reason) {
    let pause = Pause { by: PausedBy::Operator, at: step.view.wall(), reason };
    change(step, ticket, Change::Paused { pause: Some(pause) });
}

/// Records a change that cannot be refused.
pub(super) fn change(step: &mut Step<'_>, ticket: Ticket, change: Change) {
    step.record(change);
    step.answer(ticket, Answer::Done);
}

pub(super) fn configure(step: &mut Step<'_>, ticket: Ticket, config: QueueConfig) {
    let checked = config.check();
    if checked.is_err() {
        return step.answer_now(ticket, Answer::Configure(checked));
    }
    let config = QueueConfig { creator: step.view.config().creator, ..config };
    step.record(Change::Configured { config: Box::new(config), start: step.view.queue.start() });
    step.answer(ticket, Answer::Configure(Ok(())));
}

pub(super) fn limit_tenants(step: &mut Step<'_>, ticket: Ticket, changes: Vec<TenantChange>) {
    let checked = tenant_limits::check(step.view.queue.tenant_limits(), &changes);
    if checked.is_ok() {
        step.record(Change::TenantsLimited { changes });
    }
    step.answer(ticket, Answer::LimitTenants(checked));
}

pub(super) fn restart(step: &mut Step<'_>, ticket: Ticket, start: Offset, delivered_below: Option<Offset>) {
    let config = *step.view.config();
    let created = match delivered_below {
        Some(end) => Queue::new(config, start).note_deliveries(end),
        None => Change::Configured { config: Box::new(config), start },
    };
    step.record(Change::Deleted);
    change(step, ticket, created);
    if let Some(limits) = step.view.queue.copy_of_tenant_limits() {
        step.record(limits);
    }
}

pub(super) fn retain(step: &mut Step<'_>, ticket: Ticket, records: Vec<(Offset, Bytes)>) {
    let queue = step.view.queue;
    let mut room = limits::RETAINED_BYTES_MAX.saturating_sub(queue.retained_bytes());
    for (offset, record) in records {
        let is_needed = !queue.is_done(offset) && queue.retained(offset).is_none();
        if is_needed && record.len() <= room {
            room -= record.len();
            step.record(Change::Retained { offset, record });
        }
    }
    step.answer(ticket, Answer::Done);
}
