//! Settlement: applies the outcomes that workers report.

use highwater_types::{Offset, Timestamp};

use super::LeaseTable;
use super::breaker::Verdict;
use super::slots::{Slot, State};
use super::step::Step;
use crate::consumer::ids::{Moment, Ticket};
use crate::planted::{Bug, is_planted};
use crate::queue::command::{Answer, Outcome, SettleError, Settled, TooLarge};
use crate::queue::config::Backoff;
use crate::queue::entry::{Attempt, DeathCause, DropCause, Ending, Entry};
use crate::queue::ids::{AckToken, Reason, Serial, WorkerId};
use crate::queue::limits;
use crate::queue::record::{Change, Pause, PausedBy};

/// A valid lease.
#[derive(Clone, Copy)]
pub(super) struct ActiveLease {
    pub(super) slot: Slot,
    pub(super) serial: Serial,
    pub(super) since: Moment,
}

/// The consequence of a failure.
#[derive(Clone, Copy)]
pub(super) enum Failure {
    /// The message is retried after this back-off; `None` applies the one of the settings.
    Retry { after_ms: Option<u64> },
    /// The message is dead at once.
    Rejected,
    /// The worker is gone or was silent for too long. Other workers may have the message at once.
    WorkerLost,
}

impl LeaseTable {
    pub(super) fn settle(
        &mut self,
        step: &mut Step<'_>,
        ticket: Ticket,
        worker: &WorkerId,
        outcomes: Vec<(AckToken, Outcome)>,
    ) {
        if outcomes.len() > limits::REQUEST_OUTCOMES_MAX {
            let error = TooLarge { found: outcomes.len(), max: limits::REQUEST_OUTCOMES_MAX };
            return step.answer_now(ticket, Answer::Settle(Err(error)));
        }
        self.preload_tenants(outcomes.iter().map(|(token, _)| token.offset));
        let one = |(token, outcome)| self.settle_one(step, worker, token, outcome);
        let results: Vec<_> = outcomes.into_iter().map(one).collect();
        // The leader alone promises a release or an extension, and a refusal is final whatever happens to the records
        // in flight. Only answers that depend on a record have to wait.
        let is_recorded =
            |result: &Result<_, _>| !matches!(result, Err(_) | Ok(Settled::Released | Settled::Extended { .. }));
        if results.iter().any(is_recorded) {
            step.answer(ticket, Answer::Settle(Ok(results)));
        } else {
            step.answer_now(ticket, Answer::Settle(Ok(results)));
        }
    }

    fn settle_one(
        &mut self,
        step: &mut Step<'_>,
        worker: &WorkerId,
        token: AckToken,
        outcome: Outcome,
    ) -> Result<Settled, SettleError> {
        match (self.find(step, worker, token, &outcome), outcome) {
            (Err(SettleError::Stale), Outcome::Hide { ms }) => self.hide_late(step, worker, token, ms),
            (found, outcome) => {
                found?.map_or(Ok(Settled::AlreadyDone), |lease| self.settle_lease(step, &lease, outcome))
            }
        }
    }

    /// Applies an outcome to a valid lease.
    pub(super) fn settle_lease(
        &mut self,
        step: &mut Step<'_>,
        lease: &ActiveLease,
        outcome: Outcome,
    ) -> Result<Settled, SettleError> {
        let offset = lease.slot.offset;
        if !matches!(outcome, Outcome::Extend { .. } | Outcome::Hide { ms: 1.. }) {
            self.workers.note_outcome(lease.slot.state, step.view.now());
        }
        match outcome {
            Outcome::Ack => Ok(self.ack(step, lease)),
            Outcome::AckWithResult(result) => {
                step.record(Change::ResultKept { offset, result: *result, at: step.view.context.trusted });
                Ok(self.ack(step, lease))
            }
            Outcome::Release => {
                let releases = self.slots.count_release(offset);
                let backoff_ms = step.view.config().backoff.after_releases_ms(releases);
                Ok(self.release(step, offset, backoff_ms))
            }
            Outcome::Requeue => Ok(self.requeue(step, offset)),
            Outcome::Postpone { backoff, failure } => Ok(self.postpone(step, lease, backoff, failure)),
            Outcome::Unsent => {
                self.give_tokens_back(step.view, &lease.slot);
                Ok(self.release(step, offset, 0))
            }
            Outcome::Vanished | Outcome::Cancel => {
                let cause = if outcome == Outcome::Cancel { DropCause::Cancelled } else { DropCause::Absent };
                self.lock(lease, false, Moment::default());
                step.drop_message(cause, offset);
                Ok(Settled::AlreadyDone)
            }
            Outcome::Fail { reason, retry_after_ms } => {
                Ok(self.fail(step, lease, reason, Failure::Retry { after_ms: retry_after_ms }))
            }
            Outcome::Lost { reason } => Ok(self.fail(step, lease, reason, Failure::WorkerLost)),
            Outcome::Reject { reason } => Ok(self.fail(step, lease, reason, Failure::Rejected)),
            Outcome::Hide { ms: 0 } => {
                Ok(self.fail(step, lease, Reason::new("the visibility timeout was set to 0"), Failure::WorkerLost))
            }
            Outcome::Extend { lease_ms } | Outcome::Hide { ms: lease_ms } => self.extend(step, lease, lease_ms),
        }
    }

    pub(super) fn ack(&mut self, step: &mut Step<'_>, lease: &ActiveLease) -> Settled {
        self.lock(lease, true, Moment::default());
        step.acked.push(lease.slot.offset);
        self.report_to_breaker(step, &lease.slot, false);
        Settled::Acked
    }

    /// Returns a message to the queue. This needs no record, because the image has no lease of it.
    pub(super) fn release(&mut self, step: &Step<'_>, offset: Offset, backoff_ms: u64) -> Settled {
        let now = step.view.now();
        self.unindex(offset, State::LOCKED);
        self.index(step.view, offset, None, Some(now.plus_ms(backoff_ms)));
        self.breaker.released(offset, now);
        Settled::Released
    }

    fn postpone(
        &mut self,
        step: &mut Step<'_>,
        lease: &ActiveLease,
        backoff: Backoff,
        failure: Option<Reason>,
    ) -> Settled {
        let offset = lease.slot.offset;
        let failures = self.attempts.count(step.view.queue, offset).saturating_add(failure.is_some().into());
        let wait_ms = backoff.after_ms(failures.max(1));
        let Some(reason) = failure else {
            self.slots.count_release(offset);
            return self.release(step, offset, wait_ms);
        };
        self.fail(step, lease, reason, Failure::Retry { after_ms: Some(wait_ms) })
    }

    /// Returns the lease of a token, or `None` for an ack of a message that is acked already.
    pub(super) fn find(
        &self,
        step: &Step<'_>,
        worker: &WorkerId,
        token: AckToken,
        outcome: &Outcome,
    ) -> Result<Option<ActiveLease>, SettleError> {
        let queue = step.view.queue;
        let is_ack = matches!(outcome, Outcome::Ack | Outcome::AckWithResult(_));
        match queue.ending(token.offset) {
            Some(_) if is_ack => return Ok(None),
            Some(Ending::Cancelled) => return Err(SettleError::Cancelled),
            Some(_) => return Err(SettleError::Done),
            None => {}
        }
        if queue.entry(token.offset).is_some_and(Entry::is_dead) {
            return Err(SettleError::Dead);
        }
        let slot = self.slots.get(token.offset).ok_or(SettleError::Stale)?;
        if let State::Leased { serial, since, .. } = slot.state
            && is_planted(Bug::OldTokenTaken)
        {
            return Ok(Some(ActiveLease { slot: *slot, serial, since }));
        }
        if token.nonce != self.nonce_of(token.offset) {
            return Err(SettleError::Stale);
        }
        match slot.state {
            State::Leased { serial, worker: index, since, deadline } if serial == token.serial => {
                if self.workers.name(index) != Some(worker) {
                    return Err(SettleError::Foreign);
                }
                // One tick ends a bounded number of leases, so this one may be over although its slot still says
                // "leased".
                if deadline <= step.view.now() {
                    return Err(SettleError::Stale);
                }
                Ok(Some(ActiveLease { slot: *slot, serial, since }))
            }
            State::Settling { serial, is_ack: true, .. } if serial == token.serial && is_ack => Ok(None),
            _ => Err(SettleError::Stale),
        }
    }

    /// Ends a lease and locks its message until the record about it is committed.
    pub(super) fn lock(&mut self, lease: &ActiveLease, is_ack: bool, backoff_until: Moment) {
        self.slots.forget_releases(lease.slot.offset);
        self.unindex(lease.slot.offset, State::Settling { serial: lease.serial, is_ack, backoff_until });
    }

    /// Records a failed attempt.
    pub(super) fn fail(
        &mut self,
        step: &mut Step<'_>,
        lease: &ActiveLease,
        reason: Reason,
        failure: Failure,
    ) -> Settled {
        let (view, offset) = (step.view, lease.slot.offset);
        let entry = view.queue.entry(offset);
        // A probe is expected to fail while the outage lasts, which says nothing about its message.
        let is_probe = self.breaker.is_probe(offset);
        let attempts = self.attempts.count(view.queue, offset).saturating_add(u32::from(!is_probe));
        let may_retry = is_probe || view.config().retries_without_limit || attempts < view.config().attempts_max;
        let attempt = self.attempt(step, lease, attempts, reason);
        let after_ms = match failure {
            Failure::Retry { after_ms } if may_retry => {
                Some(after_ms.unwrap_or(view.config().backoff.after_ms(attempts.max(1))).min(limits::BACKOFF_MS_MAX))
            }
            Failure::WorkerLost if may_retry => Some(0),
            _ => None,
        };
        self.lock(lease, false, view.now().plus_ms(after_ms.unwrap_or(0)));
        let settled = if let Some(after_ms) = after_ms {
            let retry_at = view.wall().plus_ms(after_ms);
            let attempt = view.affordable(attempt, entry.is_none_or(|entry| entry.journal.is_empty()));
            step.record(Change::Failed { offset, attempts, retry_at, attempt });
            if let Some(index) = &mut self.key_index {
                index.note_tried(step, [offset]);
            }
            Settled::WillRetry { attempts, after_ms }
        } else {
            let is_rejected = matches!(failure, Failure::Rejected);
            let cause = if is_rejected { DeathCause::Rejected } else { DeathCause::AttemptsSpent };
            step.record_death(offset, attempts, cause, attempt);
            Settled::Dead { cause }
        };
        match failure {
            // The failure concerns the worker, not the messages: one dead worker may have held very many of them.
            Failure::WorkerLost => self.breaker.worker_lost(view.queue, offset, view.now()),
            Failure::Retry { .. } | Failure::Rejected => self.report_to_breaker(step, &lease.slot, true),
        }
        settled
    }

    /// Describes the last of so many `attempts`, of which the journal may lack some.
    pub(super) fn attempt(&self, step: &Step<'_>, lease: &ActiveLease, attempts: u32, reason: Reason) -> Attempt {
        let number = step.view.queue.entry(lease.slot.offset).map_or(1, Entry::next_number).max(attempts);
        let duration_ms = step.view.now().get().saturating_sub(lease.since.get());
        let worker = match lease.slot.state {
            State::Leased { worker, .. } => self.workers.name(worker).cloned(),
            _ => None,
        };
        let started_at = Timestamp::from_ms(step.view.wall().as_ms().saturating_sub_unsigned(duration_ms));
        // A new leader must report the same time, and the two clocks round differently.
        let started_at =
            self.first_attempts.get(&lease.slot.offset).filter(|_| number == 1).copied().unwrap_or(started_at);
        Attempt { number, worker: worker.unwrap_or_else(WorkerId::unknown), started_at, duration_ms, reason }
    }

    /// Reports an outcome to the breaker and records its verdict.
    fn report_to_breaker(&mut self, step: &mut Step<'_>, slot: &Slot, is_failure: bool) {
        let (queue, now) = (step.view.queue, step.view.now());
        match self.breaker.outcome(queue, slot.offset, is_failure, now) {
            Verdict::Nothing => {}
            Verdict::Resume => step.record(Change::Paused { pause: None }),
            Verdict::Trip { failures, outcomes } => {
                let reason = Reason::new(&format!("{failures} of {outcomes} attempts failed"));
                let pause = Pause { by: PausedBy::Breaker, at: step.view.wall(), reason };
                step.record(Change::Paused { pause: Some(pause) });
            }
        }
    }

    fn extend(&mut self, step: &Step<'_>, lease: &ActiveLease, lease_ms: u64) -> Result<Settled, SettleError> {
        let (now, max_ms) = (step.view.now(), step.view.config().lease_total_ms_max);
        let left_ms = lease.since.plus_ms(max_ms).get().saturating_sub(now.get());
        if lease_ms > left_ms {
            return Err(SettleError::TooLong { max_ms, left_ms });
        }
        let State::Leased { serial, worker, since, deadline: was } = lease.slot.state else {
            return Err(SettleError::Stale);
        };
        let (offset, deadline) = (lease.slot.offset, now.plus_ms(lease_ms));
        self.handed.unconfirmed.remove(&offset);
        self.deadlines.remove(was, offset);
        self.deadlines.insert(deadline, offset);
        self.slots.set(offset, State::Leased { serial, worker, since, deadline });
        Ok(Settled::Extended { deadline })
    }
}
