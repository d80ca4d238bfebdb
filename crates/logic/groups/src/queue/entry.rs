//! Entries: the state of a message that was not simply acked, with its failed attempts.

use bytes::Bytes;
use highwater_types::wire::{DecodeError, Field, Fields, Raw, Value, malformed};
use highwater_types::{Timestamp, codes, message};

use super::ids::{Reason, WorkerId};
use super::limits;
use super::memory::{ATTEMPT_BYTES, ENTRY_BYTES};

/// One failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Attempt {
    /// Counts all attempts of the message from 1, across redrives.
    pub number: u32,
    /// The worker that had the message.
    pub worker: WorkerId,
    pub started_at: Timestamp,
    /// Its duration, in milliseconds.
    pub duration_ms: u64,
    /// The reason of the failure.
    pub reason: Reason,
}

message! { Attempt { number = 1, worker = 2, started_at = 3, duration_ms = 4, reason = 5 } }

impl Attempt {
    /// The number of an attempt that counts, but that no journal takes.
    pub(super) const UNRECORDED: u32 = 0;
}

/// The cause of a message's death.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeathCause {
    /// It used up its attempts.
    AttemptsSpent,
    /// A worker rejected it.
    Rejected,
    /// Its time to live expired.
    Expired,
}

codes! { DeathCause { AttemptsSpent = 1, Rejected = 2, Expired = 3 } }

/// The reason that a message is done without an ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropCause {
    /// Its time to live expired.
    Expired,
    /// It was cancelled.
    Cancelled,
    /// It was dead, and an operator dropped it.
    Discarded,
    /// The log has no message at this offset.
    Absent,
}

codes! { DropCause { Expired = 1, Cancelled = 2, Discarded = 3, Absent = 4 } }

/// The reason that the start of the log has passed unfinished messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrimCause {
    #[default]
    Retention,
    /// A client has deleted the records.
    Request,
}

codes! { TrimCause { Retention = 0, Request = 1 } }

/// How a message that is done came to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    /// A worker acked it.
    Acked,
    /// It was dead, and an operator dropped it.
    Dropped,
    /// It was cancelled, alone or by a purge.
    Cancelled,
    /// Its time to live expired.
    Expired,
    /// It was deleted from the log first.
    Trimmed,
    /// It was no message of this queue: it precedes the queue's start, is a job for another queue, or has no record.
    Skipped,
    /// The queue no longer knows.
    Unknown,
}

/// The state of a message that has an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryState {
    /// It may be delivered again from this time on.
    Retry(Timestamp),
    /// It was rescheduled to this time, which overrides the one in its headers.
    Scheduled(Timestamp),
    Dead {
        cause: DeathCause,
        /// The time of its death.
        at: Timestamp,
    },
}

/// The state takes two fields of its entry: the kind of state and its time.
impl Value for EntryState {
    fn encode(&self, out: &mut Vec<u8>) {
        let (kind, at) = match *self {
            Self::Retry(at) => (0_u32, at),
            Self::Scheduled(at) => (1, at),
            Self::Dead { cause: DeathCause::AttemptsSpent, at } => (2, at),
            Self::Dead { cause: DeathCause::Rejected, at } => (3, at),
            Self::Dead { cause: DeathCause::Expired, at } => (4, at),
        };
        kind.write(3, out);
        at.write(4, out);
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        let fields = Fields::of(raw)?;
        let at = Field::read(&fields, 4)?;
        let cause = match u32::read(&fields, 3)? {
            0 => return Ok(Self::Retry(at)),
            1 => return Ok(Self::Scheduled(at)),
            2 => DeathCause::AttemptsSpent,
            3 => DeathCause::Rejected,
            4 => DeathCause::Expired,
            unknown => return Err(malformed(format!("this version does not know the state {unknown} of a message"))),
        };
        Ok(Self::Dead { cause, at })
    }
}

/// The data that the image holds about a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The failed attempts of the current budget; a redrive starts a new budget.
    pub attempts: u32,
    pub state: EntryState,
    /// `true` if it was redriven. Its time to live no longer applies: a redrive means that late processing is wanted.
    pub is_redriven: bool,
    /// `true` if it was finished before, and has been replayed. It then also counts as redriven.
    pub is_replayed: bool,
    /// The newest attempts, across redrives.
    pub journal: Vec<Attempt>,
    /// What consumers have noted about the message.
    pub annotations: Option<Box<Bytes>>,
}

// Field 1 is the offset: see `Entries`.
message! { Entry { attempts = 2, state, journal = 5, is_redriven = 6, is_replayed = 7, annotations = 8 } }

impl Entry {
    pub(super) const fn new(state: EntryState) -> Self {
        Self { attempts: 0, state, is_redriven: false, is_replayed: false, journal: Vec::new(), annotations: None }
    }

    /// Returns whether the message is dead.
    pub const fn is_dead(&self) -> bool {
        matches!(self.state, EntryState::Dead { .. })
    }

    /// Returns the memory that the entry takes.
    pub(super) fn bytes(&self) -> usize {
        let of_attempt = |it: &Attempt| ATTEMPT_BYTES + it.worker.as_str().len() + it.reason.as_str().len();
        let annotations = self.annotations.as_ref().map_or(0, |annotations| ENTRY_BYTES + annotations.len());
        ENTRY_BYTES + annotations + self.journal.iter().map(of_attempt).sum::<usize>()
    }

    /// Returns the number of the next attempt.
    pub(super) fn next_number(&self) -> u32 {
        self.journal.last().map_or(1, |attempt| attempt.number.saturating_add(1))
    }

    /// Returns the back-off that was decided at the last failure, in milliseconds. It is the difference between two
    /// times of one clock, so it is correct on a node whose clock differs.
    pub(super) fn backoff_ms(&self) -> u64 {
        let Some(attempt) = self.journal.last().filter(|_| self.attempts > 0) else { return 0 };
        let failed_at = attempt.started_at.plus_ms(attempt.duration_ms);
        match self.state {
            EntryState::Retry(at) => at.ms_since(failed_at).min(limits::BACKOFF_MS_MAX),
            EntryState::Scheduled(_) | EntryState::Dead { .. } => 0,
        }
    }

    /// Adds an attempt to the journal unless it is there already.
    pub(super) fn note(&mut self, attempt: &Attempt) {
        if attempt.number < self.next_number() {
            return;
        }
        if self.journal.len() >= limits::JOURNAL_ATTEMPTS_MAX {
            self.journal.remove(0);
        }
        // Reserves exactly one place: most messages fail once or twice, and the default growth to four places would be
        // wasted on each.
        self.journal.reserve_exact(1);
        self.journal.push(attempt.clone());
    }
}
