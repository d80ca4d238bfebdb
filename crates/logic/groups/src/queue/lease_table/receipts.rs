//! Deliveries as SQS makes them: several messages of one key in an answer, and acks that count after their lease.

use highwater_types::Offset;

use super::LeaseTable;
use super::settle::ActiveLease;
use super::slots::{Slot, State};
use super::step::Step;
use crate::queue::command::{Answer, MoveError};
use crate::queue::{AckToken, Order, Ticket};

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

    pub(super) fn remove_received(&mut self, step: &mut Step<'_>, ticket: Ticket, tokens: Vec<AckToken>) {
        let results = tokens.into_iter().map(|token| self.remove_one(step, token)).collect();
        step.answer(ticket, Answer::Remove(results));
    }

    fn remove_one(&mut self, step: &mut Step<'_>, token: AckToken) -> Result<(), MoveError> {
        let offset = token.offset;
        if let Some(slot @ Slot { state: State::Leased { serial, since, .. }, .. }) = self.slots.get(offset).copied() {
            // The ack would free the key while another worker has a message with it.
            if self.order != Order::None && (serial, self.nonce_of(offset)) != (token.serial, token.nonce) {
                return Err(MoveError::Leased);
            }
            self.workers.note_outcome(slot.state, step.view.now());
            self.ack(step, &ActiveLease { slot, serial, since });
            return Ok(());
        }
        match self.lock_unleased(step, offset, false) {
            Ok(()) => step.acked.push(offset),
            Err(MoveError::Done | MoveError::Dead) => {}
            Err(error) => return Err(error),
        }
        Ok(())
    }
}
