//! Decides whether a batch of an idempotent producer or of a mirror arrives in its turn.
//!
//! Kafka accepts any first sequence from a producer that it does not know: the producer's records may have been deleted
//! with the topic, or 8,192 other producers may have written since. That rule alone breaks the order when the first of
//! several batches on the wire is refused and the second one is not. So a batch that leaves a gap is refused, to be
//! sent again, for either of two reasons:
//!
//! - This replica refused or gave up an earlier batch (`retries`).
//! - An earlier batch may have been refused elsewhere: by the previous leader, or here before the partition was open.
//!   This replica cannot know. But clients resend in order, and only when everything before is answered. So a batch
//!   that arrives a second time, with no refused one before it, is the one with which its producer continues.

use std::time::Duration;

use highwater_types::{Offset, Term};

use super::{FirstSequence, Writer};
use crate::partition::error::AppendError;
use crate::partition::producers::{Place, Producers, SequenceError, Stamped, Verdict};
use crate::partition::retries::Turn;
use crate::raft::Leadership;

/// The term of a Raft group's first leader, unless the first election had to be repeated.
const FIRST_TERM: Term = Term::new(1);

/// The time after a leader change during which clients may still wait for answers from the previous leader.
const AFTER_LEADER_CHANGE: Duration = Duration::from_secs(60);

/// The time after a partition's creation during which batches may be on the wire whose predecessor arrived too early.
const AFTER_CREATION: Duration = Duration::from_secs(1);

impl Writer {
    /// Records when this replica began to lead. Returns the current leadership.
    pub(super) fn update_leadership(&mut self) -> Leadership {
        let led = *self.leadership.borrow_and_update();
        if led.serves_writes && self.serves_since.is_none_or(|(term, _)| term != led.term) {
            self.serves_since = Some((led.term, self.clock.instant()));
        }
        led
    }

    /// Decides on a batch of an idempotent producer: `Ok(None)` to append it, or the position where it already is.
    pub(super) fn check_order(
        &mut self,
        producers: &Producers,
        batch: Stamped,
        first_sequence: FirstSequence,
    ) -> Result<Option<Place>, AppendError> {
        let turn = if self.retries.is_empty() {
            Turn::Free
        } else {
            self.retries.turn(batch, self.in_flight_producers.known(producers, batch.stamp.id), self.clock.instant())
        };
        if turn == Turn::NotYet {
            self.expect_again(Some(batch));
            return Err(AppendError::OutOfTurn);
        }
        let refused = match self.in_flight_producers.judge(producers, batch) {
            Verdict::Next => return Ok(None),
            Verdict::Duplicate(place) => return Ok(Some(place)),
            Verdict::Refused(refused) => refused,
        };
        if !self.replica.is_in_touch() {
            // Another leader may have stored the missing batches. A client takes a sequence error for the truth, and
            // gives up.
            self.expect_again(Some(batch));
            return Err(AppendError::NotLeader { leader: None });
        }
        if first_sequence == FirstSequence::Zero || !refused.leaves_a_gap() {
            return Err(refused.into());
        }
        let is_unknown = matches!(refused, SequenceError::Unknown { .. });
        if turn == Turn::Free && self.may_have_missed(is_unknown) {
            self.expect_again(Some(batch));
            return Err(AppendError::OutOfTurn);
        }
        if is_unknown { Ok(None) } else { Err(refused.into()) }
    }

    /// Refuses a batch that would not get the offset that it names. `is_first` says that no accepted batch waits to be
    /// proposed.
    pub(super) fn check_place(&self, at: Option<Offset>, is_first: bool) -> Option<AppendError> {
        at?;
        let end =
            if is_first && self.in_flight.is_empty() { Some(self.log.state().log_end) } else { self.in_flight_end };
        (end != at).then_some(AppendError::OutOfTurn)
    }

    /// Returns whether an earlier batch may have been refused where this writer could not see it.
    fn may_have_missed(&self, is_unknown: bool) -> bool {
        let Some((term, since)) = self.serves_since else { return true };
        let led_for = self.clock.instant().duration_since(since);
        if term == FIRST_TERM { is_unknown && led_for < AFTER_CREATION } else { led_for < AFTER_LEADER_CHANGE }
    }

    /// Notes that a batch was refused or given up, so that later batches of its producer wait for it.
    pub(super) fn expect_again(&mut self, batch: Option<Stamped>) {
        if let Some(batch) = batch {
            self.retries.expect(batch, self.clock.instant());
        }
    }
}
