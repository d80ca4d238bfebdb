//! The state of a message in one queue group, and the journal of its attempts.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::Timestamp;

use crate::wire::{FromWire, Missing, wire_enums, wire_structs};

/// The state of a message in one queue group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum MessageState {
    /// A worker acked the message.
    Done,
    /// The message was dead, and an operator dropped it.
    Dropped,
    /// The message was cancelled, alone or by a purge.
    Cancelled,
    /// The message's time to live expired, and the queue group drops such messages.
    Expired,
    /// The message was deleted from the topic before the queue group had finished it.
    Trimmed,
    /// The message is not for this queue group: it precedes the group's start, or is a job for another group.
    Skipped,
    /// The message was finished too long ago for the queue group to know how.
    Forgotten,
    /// The message is dead: it is not retried unless it is redriven.
    Dead(Death),
    /// The queue group has not processed the message yet.
    Unseen,
    /// The next worker gets the message.
    Ready,
    /// Another message with the same key is in progress.
    WaitsForKey,
    /// The message is not due yet.
    Delayed {
        /// The time when it is due.
        until: Timestamp,
    },
    /// The message failed, and waits for its next attempt.
    Resting {
        /// The time until the next attempt.
        left: Duration,
    },
    /// The message is leased to a worker.
    Leased {
        /// The worker's name.
        worker: String,
        /// The time since the worker received it.
        held: Duration,
        /// The remaining time of the lease.
        left: Duration,
    },
    /// The message is being settled at this moment.
    Settling,
    /// A state that this version does not know.
    Unknown,
}

/// The state of a message in one queue group, and the journal of its attempts.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MessageStatus {
    /// The state.
    pub state: MessageState,
    /// The number of failed attempts since the last redrive.
    pub attempts: u32,
    /// The failed attempts, oldest first; only the newest 16 are kept.
    pub journal: Vec<QueueAttempt>,
    /// For a message that waits in a dead-letter queue: the name of the queue in which it died.
    pub died_in: Option<String>,
    /// For a cancelled message: the newer one with its key that has replaced it.
    pub replaced_by: Option<highwater_types::Offset>,
}

/// The cause of death of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DeathCause {
    /// The message failed as often as the queue group allows.
    Attempts,
    /// A worker rejected the message.
    Rejected,
    /// The time to live was over.
    Expired,
}

/// The death of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Death {
    /// The cause.
    pub cause: Option<DeathCause>,
    /// The time of death.
    pub at: Timestamp,
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueAttempt {
    /// The number of the attempt, counted from 1 across redrives.
    pub number: u32,
    /// The worker that had the message.
    pub worker: String,
    /// The start of the attempt.
    pub at: Timestamp,
    /// The duration of the attempt.
    pub duration: Duration,
    /// The reason that was given for the failure.
    pub reason: String,
}

wire_structs! {
    Death => Death { cause, at = at_ms }
    QueueAttempt => QueueAttempt { number, worker, at = at_ms, duration = duration_ms, reason }
}

wire_enums! {
    DeathCause { Attempts, Rejected, Expired }
}

impl FromWire<v1::MessageStatus> for MessageStatus {
    fn from_wire(status: v1::MessageStatus) -> Result<Self, Missing> {
        let (held, left) = (Duration::from_millis(status.held_ms), Duration::from_millis(status.left_ms));
        let state = match status.state() {
            v1::MessageState::Unspecified => MessageState::Unknown,
            v1::MessageState::Done => match status.ending() {
                v1::MessageEnding::Acked | v1::MessageEnding::Unspecified => MessageState::Done,
                v1::MessageEnding::Dropped => MessageState::Dropped,
                v1::MessageEnding::Cancelled => MessageState::Cancelled,
                v1::MessageEnding::Expired => MessageState::Expired,
                v1::MessageEnding::Trimmed => MessageState::Trimmed,
                v1::MessageEnding::Skipped => MessageState::Skipped,
                v1::MessageEnding::Forgotten => MessageState::Forgotten,
            },
            v1::MessageState::Dead => MessageState::Dead(FromWire::from_wire(status.death.unwrap_or_default())?),
            v1::MessageState::Unseen => MessageState::Unseen,
            v1::MessageState::Ready => MessageState::Ready,
            v1::MessageState::WaitsForKey => MessageState::WaitsForKey,
            v1::MessageState::Delayed => MessageState::Delayed { until: Timestamp::from_ms(status.deliver_at_ms) },
            v1::MessageState::Resting => MessageState::Resting { left },
            v1::MessageState::Leased => MessageState::Leased { worker: status.worker, held, left },
            v1::MessageState::Settling => MessageState::Settling,
        };
        let died_in = status.died_in.filter(|name| !name.is_empty());
        let replaced_by = FromWire::from_wire(status.replaced_by)?;
        Ok(Self {
            state,
            attempts: status.attempts,
            journal: FromWire::from_wire(status.journal)?,
            died_in,
            replaced_by,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_has_its_own_values() {
        let wire = v1::MessageStatus {
            worker: "w".to_owned(),
            held_ms: 1,
            left_ms: 2,
            deliver_at_ms: 3,
            death: Some(v1::Death { cause: v1::DeathCause::Rejected.into(), at_ms: 4 }),
            ..v1::MessageStatus::default()
        };
        let (held, left) = (Duration::from_millis(1), Duration::from_millis(2));
        let death = Death { cause: Some(DeathCause::Rejected), at: Timestamp::from_ms(4) };
        for (number, state) in [
            (v1::MessageState::Leased.into(), MessageState::Leased { worker: "w".to_owned(), held, left }),
            (v1::MessageState::Resting.into(), MessageState::Resting { left }),
            (v1::MessageState::Delayed.into(), MessageState::Delayed { until: Timestamp::from_ms(3) }),
            (v1::MessageState::Dead.into(), MessageState::Dead(death)),
            (99, MessageState::Unknown),
        ] {
            let found = MessageStatus::from_wire(v1::MessageStatus { state: number, ..wire.clone() });
            assert_eq!(found.map(|status| status.state), Ok(state));
        }
    }
}
