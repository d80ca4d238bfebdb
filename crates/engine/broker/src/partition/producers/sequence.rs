//! The rules for the sequence numbers of an idempotent producer: which batch is the next, a repeat, out of order or
//! fenced.

use highwater_types::batch::{BatchHeader, ProducerStamp};
use highwater_types::{ErrorCode, ProducerEpoch, ProducerId, Sequence};

use super::producer::{Place, Producer};

/// The number of sequence numbers before they wrap to 0.
pub(super) const SEQUENCES: i64 = i32::MAX as i64 + 1;

/// The decision on a batch of an idempotent producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The next batch in sequence: append it.
    Next,
    /// Exactly this batch is already stored or in flight.
    Duplicate(Place),
    /// The batch must not be appended.
    Refused(SequenceError),
}

/// The reason why a batch of an idempotent producer is refused. This attempt stored nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SequenceError {
    /// A newer epoch of the same producer has written to the partition.
    #[error("producer {producer} has epoch {current}; epoch {epoch} is fenced: request a new epoch")]
    Fenced {
        producer: ProducerId,
        /// The epoch in the batch.
        epoch: ProducerEpoch,
        /// The epoch in the table.
        current: ProducerEpoch,
    },
    /// The producer is unknown, and the batch does not begin at sequence 0.
    #[error(
        "producer {producer} is unknown to this partition and sent sequence {first}: send earlier batches first, or \
         restart at 0 with a new epoch"
    )]
    Unknown {
        producer: ProducerId,
        /// The first sequence of the batch.
        first: Sequence,
    },
    /// Batches between the producer's last one and this one are missing.
    #[error("producer {producer} sent sequence {first}, but {expected} comes next: send the missing records first")]
    OutOfOrder {
        producer: ProducerId,
        /// The first sequence of the batch.
        first: Sequence,
        /// The sequence that was expected.
        expected: Sequence,
    },
    /// The batch was stored, but too long ago for the table to know its offset.
    #[error("producer {producer} sent sequence {first} again; it is stored, but its offset is no longer remembered")]
    Forgotten {
        producer: ProducerId,
        /// The first sequence of the batch.
        first: Sequence,
    },
    /// The sequence belongs to a transaction that has ended. The batch may have other records than the stored one.
    #[error(
        "producer {producer} sent sequence {first}, which it used in a transaction that has ended: abort the current \
         transaction, and restart at 0 with a new epoch"
    )]
    Ended {
        producer: ProducerId,
        /// The first sequence of the batch.
        first: Sequence,
    },
}

impl SequenceError {
    /// Returns whether records before this batch are missing; they may still arrive.
    pub fn leaves_a_gap(&self) -> bool {
        match *self {
            Self::Unknown { .. } => true,
            Self::OutOfOrder { first, expected, .. } => is_before(expected, first),
            Self::Fenced { .. } | Self::Forgotten { .. } | Self::Ended { .. } => false,
        }
    }

    /// Returns the error code that clients act on.
    pub const fn code(&self) -> ErrorCode {
        match self {
            Self::Fenced { .. } => ErrorCode::ProducerFenced,
            // After this code, transactional clients abort and get a new epoch. Most others are fatal for them.
            Self::Unknown { .. } | Self::Ended { .. } => ErrorCode::UnknownProducer,
            Self::OutOfOrder { .. } => ErrorCode::OutOfOrderSequence,
            Self::Forgotten { .. } => ErrorCode::DuplicateSequence,
        }
    }
}

/// The parts of an idempotent producer's batch that the rules need.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stamped {
    /// Producer, epoch and first sequence.
    pub stamp: ProducerStamp,
    /// The sequence of the batch's last record.
    pub last: Sequence,
}

impl Stamped {
    /// Extracts the parts from a batch's header; `None` when the batch is not from an idempotent producer.
    pub fn of(header: &BatchHeader) -> Option<Self> {
        let stamp = header.producer.filter(|_| !header.is_control)?;
        Some(Self { stamp, last: stamp.first_sequence.wrapping_add(header.last_offset_delta) })
    }

    pub(super) fn records(&self) -> u64 {
        distance(self.stamp.first_sequence, self.last) + 1
    }
}

/// Judges a batch by its producer's state, which must include everything before the batch.
///
/// An unknown producer starts at sequence 0, and so does a known one in a new epoch.
pub fn judge(known: Option<&Producer>, batch: Stamped) -> Verdict {
    let ProducerStamp { id: producer, epoch, first_sequence: first } = batch.stamp;
    let Some(known) = known else {
        let is_first = first == Sequence::new(0);
        return if is_first { Verdict::Next } else { Verdict::Refused(SequenceError::Unknown { producer, first }) };
    };
    if epoch < known.epoch {
        return Verdict::Refused(SequenceError::Fenced { producer, epoch, current: known.epoch });
    }
    let expected = if epoch > known.epoch { Sequence::new(0) } else { known.next() };
    if first == expected {
        return Verdict::Next;
    }
    let refused = Verdict::Refused(SequenceError::OutOfOrder { producer, first, expected });
    if epoch > known.epoch {
        return refused;
    }
    match known.batches.iter().find(|b| b.first == first && b.last == batch.last) {
        Some(same) => Verdict::Duplicate(same.place),
        None if known.has_forgotten(batch) => Verdict::Refused(SequenceError::Forgotten { producer, first }),
        None => refused,
    }
}

/// Returns whether `one` comes before `other`. Sequences wrap, so a distance of more than half the range counts as
/// behind.
pub fn is_before(one: Sequence, other: Sequence) -> bool {
    (1..SEQUENCES.unsigned_abs() / 2).contains(&distance(one, other))
}

/// Returns the number of steps forward from `from` to `to`, with wrapping.
pub(super) fn distance(from: Sequence, to: Sequence) -> u64 {
    (i64::from(to.get()) - i64::from(from.get())).rem_euclid(SEQUENCES).unsigned_abs()
}
