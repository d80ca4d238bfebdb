//! Deliveries as SQS makes them: several messages of one key in an answer, and outcomes that count after their lease.

use highwater_types::Offset;

use super::LeaseTable;
use super::settle::ActiveLease;
use super::slots::{Slot, State};
use super::step::Step;
use crate::queue::command::{Answer, MoveError, Outcome, SettleError, Settled};
use crate::queue::ids::Serial;
use crate::queue::{AckToken, Order, Ticket, WorkerId};

impl LeaseTable {
    /// Returns the messages that wait for the key of one, up to the first that is still in flight.
    pub(super) fn followers(&self, offset: Offset) -> impl Iterator<Item = Offset> {
        let key = self.slots.get(offset).and_then(|slot| self.key_of(slot));
        let is_blocked = |offset: &Offset| self.slots.get(*offset).is_some_and(|slot| slot.state == State::Blocked);
        key.into_iter().flat_map(|key| self.keys.waiting(key)).take_while(is_blocked)
    }

    /// Returns whether a message that was leased before this one, with the same key, is no longer leased. A new leader
    /// that knew only the later lease would give it the key.
    pub(super) fn follows_unleased(&self, slot: &Slot) -> bool {
        let is_leased = |offset| {
            self.slots
                .get(offset)
                .is_some_and(|slot| matches!(slot.state, State::Leased { .. } | State::Settling { is_ack: true, .. }))
        };
        self.key_of(slot).is_some_and(|key| !self.keys.before(key, slot.offset).all(is_leased))
    }

    /// Hides a message whose lease has ended. That is no attempt, so a message that nobody has only backs off.
    pub(super) fn hide_late(
        &mut self,
        step: &mut Step<'_>,
        worker: &WorkerId,
        token: AckToken,
        ms: u64,
    ) -> Result<Settled, SettleError> {
        let (slot, max_ms) =
            (*self.slots.get(token.offset).ok_or(SettleError::Stale)?, step.view.config().lease_total_ms_max);
        match slot.state {
            // Taking a message from a later receiver would free its key.
            State::Leased { serial, since, worker: index, .. }
                if self.workers.name(index) == Some(worker)
                    && (self.order == Order::None || self.is_lease(token, serial)) =>
            {
                self.settle_lease(step, &ActiveLease { slot, serial, since }, Outcome::Hide { ms })
            }
            _ if ms > max_ms => Err(SettleError::TooLong { max_ms, left_ms: max_ms }),
            State::Ready | State::BackingOff { .. } => Ok(self.release(step, token.offset, ms)),
            // The end of the lease is still being recorded.
            State::Settling { serial, is_ack: false, .. } if self.is_lease(token, serial) => {
                let backoff_until = step.view.now().plus_ms(ms);
                self.slots.set(token.offset, State::Settling { serial, is_ack: false, backoff_until });
                Ok(Settled::Released)
            }
            _ => Err(SettleError::Stale),
        }
    }

    fn is_lease(&self, token: AckToken, serial: Serial) -> bool {
        (serial, self.nonce_of(token.offset)) == (token.serial, token.nonce)
    }

    pub(super) fn remove_received(&mut self, step: &mut Step<'_>, ticket: Ticket, tokens: Vec<AckToken>) {
        let results = tokens.into_iter().map(|token| self.remove_one(step, token)).collect();
        step.answer(ticket, Answer::Remove(results));
    }

    fn remove_one(&mut self, step: &mut Step<'_>, token: AckToken) -> Result<(), MoveError> {
        let offset = token.offset;
        if let Some(slot @ Slot { state: State::Leased { serial, since, .. }, .. }) = self.slots.get(offset).copied() {
            // The ack would free the key while another worker has a message with it.
            if self.order != Order::None && !self.is_lease(token, serial) {
                return Err(MoveError::Leased);
            }
            self.workers.note_outcome(slot.state, step.view.now());
            self.ack(step, &ActiveLease { slot, serial, since });
            return Ok(());
        }
        // In a FIFO queue, a receipt ends with its lease. That of an earlier leader may not have reached its deadline.
        let is_visible = self.slots.get(offset).is_some_and(|slot| matches!(slot.state, State::Ready | State::Blocked));
        if step.view.config().is_fifo() && is_visible && token.nonce == self.nonce {
            return Err(MoveError::Leased);
        }
        match self.lock_unleased(step, offset, false) {
            Ok(()) => step.acked.push(offset),
            Err(MoveError::Done | MoveError::Dead) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
