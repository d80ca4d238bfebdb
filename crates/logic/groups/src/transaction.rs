//! Transactions: records in several partitions, offsets of consumer groups and the acks of queue messages, which all
//! count or all do not.
//!
//! Owns: the [`Status`] that a coordinator keeps for each transactional id, and (in `decide`) how commands change it.
//!
//! ```text
//!   Empty ──join──► Open ──end, timeout, new instance──► Ending ──all markers are written──► Ended ──join──► Open
//!                     └──end with acks──► Acking ──the queues' answers──┘
//! ```
//!
//! Invariants:
//! - The outcome is final once `Ending` is committed in the coordinator's log.
//! - The next transaction of an id begins only when every participant has the marker of the last one.
//! - Each transaction has a higher number than the last one of its id, so a late batch or marker matches no other one.

mod decide;
mod table;
#[cfg(test)]
mod tests;

use std::fmt;

use highwater_types::batch::BatchHeader;
use highwater_types::{ProducerEpoch, ProducerId, Timestamp, TopicPartition, UserName, message, oneof};

pub use self::decide::{Answer, Command, Decision, Ending, TransactionError, decide};
pub use self::table::StatusTable;
use crate::consumer::GroupId;
use crate::consumer::ids::checked_text;
use crate::queue::{AckToken, WorkerId};

/// The time after which an unused transactional id is forgotten, as in Kafka.
pub const ID_EXPIRY_MS: u64 = 7 * 24 * 3_600 * 1_000;

checked_text! {
    /// The name that a producer keeps over its restarts. A new instance fences the earlier ones.
    TransactionalId, "transactional id", 1..=1_024
}

/// An instance of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Producer {
    /// The id in its batches.
    pub id: ProducerId,
    /// The epoch in its batches.
    pub epoch: ProducerEpoch,
}

/// Identifies one transaction.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Transaction {
    /// The name of its producer, which leads to its coordinator.
    pub id: TransactionalId,
    /// The instance that writes its batches.
    pub producer: Producer,
    /// Counts the transactions of the id, from 1.
    pub number: u64,
}

/// The acks in one queue on which a transaction depends: it commits only if the queue takes them all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueAck {
    /// The partition of the message.
    pub at: TopicPartition,
    pub group: GroupId,
    /// The holder of the lease.
    pub worker: WorkerId,
    /// The token of the lease.
    pub token: AckToken,
    /// Those of further leases. Needs feature level 29.
    pub further: Vec<AckToken>,
}

impl QueueAck {
    pub fn tokens(&self) -> Vec<AckToken> {
        std::iter::once(self.token).chain(self.further.iter().copied()).collect()
    }
}

/// How far the newest transaction of an id is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// This instance of the producer has begun none.
    Empty,
    /// It takes records and offsets.
    Open,
    /// The queues are being asked. This one is the last, and decides.
    Acking(QueueAck),
    /// It is decided, and its markers are being written.
    Ending {
        /// False if it is aborted.
        is_commit: bool,
    },
    /// Every participant knows the outcome.
    Ended {
        /// False if it is aborted.
        is_commit: bool,
    },
}

/// Everything that a coordinator knows about a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// The only instance that may write.
    pub producer: Producer,
    /// What that instance was called before its epoch rose, so that a repeated request is recognised.
    pub previous: Option<Producer>,
    /// The time after which an open transaction is aborted.
    pub timeout_ms: u32,
    /// The newest transaction.
    pub transaction: Transaction,
    /// How far that one is.
    pub phase: Phase,
    /// The partitions that need its marker, sorted. A coordinator stands for the offsets of its consumer groups.
    pub participants: Vec<TopicPartition>,
    /// When it began, or when the instance did if it has begun none.
    pub began_at: Timestamp,
    /// The user against whose share the id counts.
    pub creator: Option<UserName>,
    /// The acks in other queues than the deciding one, from the request to commit until these queues know the outcome.
    pub reserved: Vec<QueueAck>,
}

message! { Producer { id = 1, epoch = 2 } }
message! { Transaction { id = 1, producer = 2, number = 3 } }
message! { QueueAck { at = 1, group = 2, worker = 3, token = 4, further = 5 } }
oneof! {
    Phase { Empty {} = 1, Open {} = 2, Acking(ack) = 3, Ending { is_commit = 1 } = 4, Ended { is_commit = 1 } = 5 }
}
message! {
    Status {
        producer = 1, previous = 2, timeout_ms = 3, transaction = 4, phase = 5, participants = 6, began_at = 7, creator = 8,
        reserved = 9,
    }
}

impl fmt::Display for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { id, producer, number } = self;
        write!(f, "id={id} producer={} epoch={} number={number}", producer.id, producer.epoch)
    }
}

impl Producer {
    /// Returns the producer of a transactional batch.
    pub fn of(batch: &BatchHeader) -> Option<Self> {
        batch.producer.filter(|_| batch.is_transactional).map(|stamp| Self { id: stamp.id, epoch: stamp.epoch })
    }
}

impl Phase {
    /// Returns whether some participant may not know the outcome yet.
    pub const fn is_pending(&self) -> bool {
        matches!(self, Self::Open | Self::Acking(_) | Self::Ending { .. })
    }

    /// Returns the name that Kafka's tools know.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Open | Self::Acking(_) => "Ongoing",
            Self::Ending { is_commit: true } => "PrepareCommit",
            Self::Ending { is_commit: false } => "PrepareAbort",
            Self::Ended { is_commit: true } => "CompleteCommit",
            Self::Ended { is_commit: false } => "CompleteAbort",
        }
    }
}

impl Status {
    /// Returns whether its transaction is to be aborted, or the id to be forgotten.
    pub fn is_expired(&self, now: Timestamp) -> bool {
        match self.phase {
            // A leader whose clock was ahead must not keep readers waiting for that long.
            Phase::Open => now.as_ms().abs_diff(self.began_at.as_ms()) > self.timeout_ms.into(),
            Phase::Empty | Phase::Ended { .. } => now.ms_since(self.began_at) > ID_EXPIRY_MS,
            Phase::Acking(_) | Phase::Ending { .. } => false,
        }
    }
}
