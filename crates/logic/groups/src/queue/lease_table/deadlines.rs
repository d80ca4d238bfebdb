//! Events that become due with time: the ends of leases and back-offs, delivery times, and times to live.

use highwater_types::{Offset, Timestamp};

use super::LeaseTable;
use super::settle::{ActiveLease, Failure};
use super::slots::State;
use super::step::{Step, View};
use crate::consumer::ids::Moment;
use crate::queue::command::Context;
use crate::queue::config::OnExpiry;
use crate::queue::entry::{DeathCause, DropCause};
use crate::queue::ids::Reason;
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::message::Message;
use crate::queue::record::Change;

impl LeaseTable {
    /// Returns when [`LeaseTable::tick`] is due, or when a probe or a token allows a delivery; `None` when nothing
    /// is scheduled. A command may bring it forward. Times of the wall clock are converted by their distance from now.
    pub fn next_deadline(&self, queue: &Queue, context: &Context) -> Option<Moment> {
        let view = View { queue, context };
        let expiry = self.next_expiry(view).map(|(left_ms, _)| context.now.plus_ms(left_ms));
        let delay = self.next_end_of_delay().map(|at| context.now.plus_ms(at.ms_since(context.wall)));
        let due = self.deadlines.first().map(|(due, _)| due);
        let probe = self.breaker.probe_at().filter(|at| *at > context.now);
        let has_returned = self.key_index.as_ref().is_some_and(|index| index.has_returned());
        let dropping = (has_returned || self.has_surplus_dead(view)).then_some(context.now);
        let known = self.awaits_known(view).then_some(context.now);
        [expiry, delay, due, probe, dropping, known, self.next_token_at(view)].into_iter().flatten().min()
    }

    /// Handles a bounded number of the events that are due.
    pub(super) fn advance(&mut self, step: &mut Step<'_>) {
        let view = step.view;
        self.advance_tenants(view);
        self.drop_surplus_dead(step);
        for _ in 0..limits::TICK_EVENTS_MAX {
            if let Some((_, offset)) = self.deadlines.first().filter(|(due, _)| *due <= view.now()) {
                self.end_lease_or_backoff(step, offset);
            } else if !self.end_delay(view) {
                let Some(offset) = self.next_expired(view) else { break };
                self.expire(step, offset);
            }
        }
        self.replace_returned(step);
    }

    /// Ends a lease or a back-off.
    fn end_lease_or_backoff(&mut self, step: &mut Step<'_>, offset: Offset) {
        let Some(slot) = self.slots.get(offset).copied() else { return };
        if self.handed.unconfirmed.contains(&offset) {
            // The message may not have reached its worker before the previous leader stopped.
            self.release(step, offset, 0);
        } else if let State::Leased { serial, since, .. } = slot.state {
            // The worker may be gone. Others may have the message at once: it has waited for a whole lease already.
            let lease = ActiveLease { slot, serial, since };
            self.fail(step, &lease, Reason::new("the lease expired"), Failure::WorkerLost);
        } else {
            self.unindex(offset, State::LOCKED);
            self.index(step.view, offset, None, Some(step.view.now()));
        }
    }

    pub(super) fn next_expired(&self, view: View<'_>) -> Option<Offset> {
        let (left_ms, offset) = self.next_expiry(view)?;
        (left_ms == 0).then_some(offset)
    }

    /// Returns the milliseconds until the next message expires, and its offset.
    fn next_expiry(&self, view: View<'_>) -> Option<(u64, Offset)> {
        let next = self.expiries.firsts().map(|(at, offset)| (self.life_left_ms(view, at, offset), offset)).min()?;
        can_expire(view).then_some(next)
    }

    /// Returns the rest of a time to live. A jump of the clock that may still be corrected shortens none. Messages that
    /// were sent after it expire on time, because applications use that to delay a retry.
    pub(super) fn life_left_ms(&self, view: View<'_>, expires_at: Timestamp, offset: Offset) -> u64 {
        let is_newer = self.after_jump(view).is_some() && self.expiries.is_newer((expires_at, offset));
        let now = if is_newer { view.wall() } else { view.context.trusted };
        expires_at.ms_since(now)
    }

    /// Returns `first_after_jump` while its jump is in doubt.
    fn after_jump(&self, view: View<'_>) -> Option<(Timestamp, Offset)> {
        self.expiries.first_after_jump().filter(|(jumped_to, _)| view.context.jumped_to == Some(*jumped_to))
    }

    /// Notes whether a scanned message is the first after a jump of the clock.
    pub(super) fn note_timestamp(&mut self, view: View<'_>, message: &Message) {
        let Some(jumped_to) = view.context.jumped_to else { return };
        let is_first = self.after_jump(view).is_none_or(|(_, from)| message.offset < from);
        if is_first && (jumped_to..=view.wall()).contains(&message.timestamp) {
            self.expiries.set_first_after_jump(jumped_to, message.offset);
        }
    }

    /// Expires a message that no worker has.
    pub(super) fn expire(&mut self, step: &mut Step<'_>, offset: Offset) {
        self.unindex(offset, State::LOCKED);
        match step.view.config().on_expiry {
            OnExpiry::Drop => step.drop_message(DropCause::Expired, offset),
            OnExpiry::Dead => {
                let attempts = step.view.queue.entry(offset).map_or(0, |entry| entry.attempts);
                let (cause, at) = (DeathCause::Expired, step.view.wall());
                step.record(Change::Died { offset, attempts, cause, at, attempt: None });
            }
        }
    }
}

/// Returns whether expired messages may be moved to the dead ones. While the dead messages are at their limit, expired
/// ones stay where they are; the queue delivers nothing then.
fn can_expire(view: View<'_>) -> bool {
    view.config().on_expiry == OnExpiry::Drop || !view.is_dead_full()
}
