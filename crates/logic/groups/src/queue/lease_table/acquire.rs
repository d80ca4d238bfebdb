//! Acquisition: selects the messages for a worker and leases them.

use highwater_types::{Offset, OffsetRange};

use super::LeaseTable;
use super::breaker::Permit;
use super::holds::NEVER;
use super::slots::{Slot, State};
use super::step::{Step, View};
use crate::queue::command::{Acquired, Context, Lease, Stall};
use crate::queue::ids::{AckToken, Serial, WorkerId};
use crate::queue::image::Queue;
use crate::queue::limits;
use crate::queue::record::PausedBy;
use crate::queue::{Answer, Batching, Moment, Terms, Ticket};

impl LeaseTable {
    /// Returns the number of deliverable messages among those scanned.
    pub fn ready_count(&self) -> usize {
        let [ready, ..] = self.slots.counts;
        ready
    }

    /// Returns about how many of them the limits on rate and concurrency let through now, and 0 only if they let none.
    pub fn available_count(&self, queue: &Queue, context: &Context) -> usize {
        self.ready_count().min(self.room_within_limits(View { queue, context })).min(self.tenants.room())
    }

    /// Returns whether a worker would get a message now. The caller uses it to wake a waiting worker only when it gets
    /// one.
    pub fn has_message_for(&self, queue: &Queue, worker: &WorkerId, context: &Context) -> bool {
        self.has_message_with(View { queue, context }, self.workers.in_flight(worker))
    }

    /// Does the same for any worker that has no messages.
    pub fn has_message(&self, queue: &Queue, context: &Context) -> bool {
        self.has_message_with(View { queue, context }, 0)
    }

    fn has_message_with(&self, view: View<'_>, in_flight: usize) -> bool {
        let has_room = |((room, _), _): ((usize, Stall), Permit)| room > 0;
        self.ready_count() > 0 && !self.tenants.are_all_limited() && self.room(view, in_flight).is_ok_and(has_room)
    }

    /// Leases messages. This needs no record: it depends on committed state only, because messages with a record in
    /// flight are locked.
    pub(super) fn acquire(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        max: usize,
        terms: &Terms,
    ) {
        let selected = match &terms.claimed {
            Some(claimed) => (self.select_claimed(step, claimed.clone()), None),
            None if terms.evicts && self.is_regulated(step.view) => (self.select_heads(max), None),
            None => self.select(step, worker, max, terms),
        };
        self.lease_selected(step, ticket, worker, terms, selected);
    }

    pub(super) fn lease_selected(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        terms: &Terms,
        (offsets, stall): (Vec<Offset>, Option<Stall>),
    ) {
        let view = step.view;
        let deadline = Moment::new(view.now().get().saturating_add(terms.lease_ms.unwrap_or(view.config().lease_ms)));
        let mut leases = self.lease(view, worker, &offsets, deadline);
        if !leases.is_empty() {
            self.withdraw_deliveries(step);
        }
        self.workers.locking.extend(self.workers.indexes.get(worker).filter(|_| terms.settles_by_offset));
        for lease in leases.iter_mut().filter(|_| terms.tells_first_attempt) {
            let recorded = view.queue.entry(lease.offset).and_then(|entry| entry.journal.first());
            let began = recorded.map_or(view.wall(), |attempt| attempt.started_at);
            lease.first_attempt_at = Some(*self.first_attempts.entry(lease.offset).or_insert(began));
        }
        step.answer_now(ticket, Answer::Acquire(Acquired { leases, stall }));
    }

    /// Removes the next messages for a worker from the deliverable ones.
    fn select(
        &mut self,
        step: &mut Step<'_>,
        worker: &WorkerId,
        asked: usize,
        terms: &Terms,
    ) -> (Vec<Offset>, Option<Stall>) {
        let (view, mut max) = (step.view, asked.min(limits::ACQUIRE_MAX));
        let settled_max = limits::REQUEST_OUTCOMES_MAX.saturating_sub(self.workers.in_flight(worker));
        let (room, stall) = match self.room(view, self.workers.in_flight(worker)) {
            Ok((room, Permit::All)) if terms.settles_by_offset && settled_max < room.0 => {
                (settled_max, Stall::WorkerCap)
            }
            Ok((room, Permit::All)) => room,
            Ok((room, Permit::Probe)) => (room.0.min(1), Stall::Paused(PausedBy::Breaker)),
            Err(stall) => return (Vec::new(), Some(stall)),
        };
        let is_probe = matches!(stall, Stall::Paused(_));
        let (mut offsets, mut expired) = (Vec::new(), 0);
        // Expired messages are skipped. Their number is bounded; the next tick handles the rest at once.
        while offsets.len() < max.min(room) && expired < limits::TICK_EVENTS_MAX {
            let Some(offset) = (if is_probe { self.next_probe() } else { self.next_in_order(view) }) else { break };
            let expires_at = self.slots.get(offset).and_then(Slot::expires_at);
            if expires_at.is_some_and(|at| self.life_left_ms(view, at, offset) == 0) {
                self.expire(step, offset);
                expired += 1;
                continue;
            }
            if terms.batching == Batching::FewAfterFailures
                && let Some(entry) = view.queue.entry(offset)
            {
                max = max.min(batch_max(asked, entry.attempts, view.config().attempts_max)).max(offsets.len());
            }
            if offsets.len() < max {
                self.admit(view, offset, &mut offsets);
            }
            if terms.batching == Batching::WithFollowers {
                self.admit_followers(view, offset, max.min(room), &mut offsets);
            }
        }
        if let Some(offset) = offsets.first().filter(|_| is_probe) {
            self.breaker.start_probe(*offset);
        }
        // Unlike a limit on leases, a rate that holds messages back still does so at the time of a report.
        self.has_reached_limit |= offsets.len() == room && self.tokens(view) > 0;
        let stall = match offsets.len() {
            got if got == max => None,
            got if got == room => Some(stall),
            _ => Some(self.stall_reason(view)),
        };
        (offsets, stall)
    }

    /// Adds a message to the selected ones, and counts it against the limits.
    pub(super) fn admit(&mut self, view: View<'_>, offset: Offset, selected: &mut Vec<Offset>) {
        if let Some(slot) = self.slots.get(offset) {
            self.tenants.deliver(slot);
        }
        self.add_known(view);
        self.take_token(view);
        selected.push(offset);
    }

    /// Does the same for the messages that wait for the key of one, until `max` are selected.
    fn admit_followers(&mut self, view: View<'_>, offset: Offset, max: usize, selected: &mut Vec<Offset>) {
        let followers: Vec<Offset> = self.followers(offset).take(max - selected.len()).collect();
        for follower in followers {
            if !self.slots.get(follower).is_some_and(|slot| self.tenants.has_room(slot.tenant)) {
                return;
            }
            self.admit(view, follower, selected);
        }
    }

    /// Counts a lease that is no new delivery, so that no limit applies to it.
    pub(super) fn count_lease(&mut self, offset: Offset) {
        if let Some(slot) = self.slots.get(offset) {
            self.tenants.add_lease(slot.tenant);
        }
    }

    /// Returns how many messages a worker may get that has `in_flight` already, and which limit applies.
    pub(super) fn room(&self, view: View<'_>, in_flight: usize) -> Result<((usize, Stall), Permit), Stall> {
        let config = view.config();
        if view.is_dead_full() {
            return Err(Stall::DeadFull);
        }
        let permit = self.breaker.permits(view.queue, view.now()).map_err(Stall::Paused)?;
        let of_group = view.in_flight_max().saturating_sub(self.slots.leased());
        let of_worker = config.worker_in_flight_max.saturating_sub(in_flight);
        let room = if of_group <= of_worker { (of_group, Stall::GroupCap) } else { (of_worker, Stall::WorkerCap) };
        let of_limits = self.room_within_limits(view);
        Ok((if of_limits <= room.0 { (of_limits, Stall::Limited) } else { room }, permit))
    }

    /// Returns the message that is next in order.
    fn next_in_order(&mut self, view: View<'_>) -> Option<Offset> {
        let every = view.config().oldest_every;
        self.leased_since_oldest = self.leased_since_oldest.saturating_add(1);
        if every > 0 && self.leased_since_oldest >= every {
            self.leased_since_oldest = 0;
            self.tenants.oldest()
        } else {
            self.tenants.next()
        }
    }

    /// Returns the next probe. Probes use up no attempts, so bad messages must not keep the queue paused:
    /// they go through the messages in turn, and every second one is the newest.
    fn next_probe(&mut self) -> Option<Offset> {
        let from = self.breaker.next_probe_from();
        let is_available = |slot: &&Slot| slot.state == State::Ready && self.tenants.has_room(slot.tenant);
        let ready_from = |from: Offset| self.slots.range(OffsetRange::new(from, Offset::MAX)).filter(is_available);
        let slot = match from {
            Some(from) => ready_from(from).next().or_else(|| ready_from(Offset::ZERO).next()),
            None => ready_from(Offset::ZERO).last(),
        };
        slot.map(|slot| slot.offset)
    }

    /// Leases selected messages, which their tenants have counted already.
    fn lease(&mut self, view: View<'_>, worker: &WorkerId, offsets: &[Offset], deadline: Moment) -> Vec<Lease> {
        if offsets.is_empty() {
            return Vec::new();
        }
        let index = self.workers.add(worker, offsets.len(), view.now());
        let since = view.now();
        let lease = |offset: &Offset| {
            let offset = *offset;
            self.serial = Serial::new(self.serial.get() + 1);
            let serial = self.serial;
            self.handed.nonces.remove(&offset);
            let slot = self.slots.get(offset);
            let releases = slot.map_or(0, Slot::releases);
            let first_delivery = self.first_delivery(view.queue, offset);
            if let Some(at) = slot.and_then(Slot::expires_at) {
                self.expiries.remove(&(at, offset));
            }
            self.slots.set(offset, State::Leased { serial, worker: index, since, deadline });
            if deadline != NEVER {
                self.deadlines.insert(deadline, offset);
            }
            let attempt = self.attempts.count(view.queue, offset).saturating_add(1);
            let entry = view.queue.entry(offset);
            Lease {
                offset,
                token: AckToken { offset, nonce: self.nonce, serial },
                attempt: attempt.max(first_delivery),
                releases,
                is_inherited: self.handed.delivered.range_of(offset).is_some(),
                is_replayed: entry.is_some_and(|entry| entry.is_replayed),
                is_annotated: entry.is_some_and(|entry| entry.annotations.is_some()),
                deadline,
                first_attempt_at: None,
            }
        };
        offsets.iter().map(lease).collect()
    }

    /// Returns why no message is deliverable.
    fn stall_reason(&self, view: View<'_>) -> Stall {
        let View { queue, context } = view;
        let is_limited = self.tenants.are_all_limited() && self.ready_count() > 0;
        let may_find_tenants =
            || self.next_to_index(queue, context).is_some() || self.next_scan_ahead(queue, context).is_some();
        if self.next_scan(queue, context).is_some() || is_limited && may_find_tenants() {
            Stall::Unscanned
        } else if is_limited {
            Stall::Limited
        } else if self.is_full(view) && (self.cursor < view.context.log_end || !self.rescans.is_empty()) {
            Stall::WindowFull
        } else {
            Stall::Empty
        }
    }
}

/// Returns the most messages to deliver with one that has failed before. A message that crashes its consumer uses up an
/// attempt of all that came with it. So batches are halved once half of the attempts are spent, and the last attempt is
/// made alone.
fn batch_max(max: usize, failures: u32, attempts_max: u32) -> usize {
    match failures.checked_sub(attempts_max.div_ceil(2).max(2)) {
        None => max,
        Some(_) if failures.saturating_add(1) >= attempts_max => 1,
        Some(beyond) => max.checked_shr(beyond + 1).unwrap_or(0).max(1),
    }
}
