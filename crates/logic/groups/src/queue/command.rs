//! Commands to a queue and their answers. The reasons for a refusal are in `error`.

mod error;

use bytes::Bytes;
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};

use super::assignment::{Assignment, Reassigned};
use super::config::{Backoff, ConfigError, QueueConfig};
use super::entry::DeathCause;
use super::entry::TrimCause;
use super::ids::{AckToken, Reason, WorkerId};
use super::image::Mark;
use super::message::Message;
use super::record::{PausedBy, QueueRecord};
use super::results::MessageResult;
use super::supply::Supply;
use super::tenant_limits::{TenantChange, TenantError};
use super::terms::Terms;
use crate::consumer::ids::{Moment, Ticket};
use crate::transaction::Transaction;

pub use error::{MoveError, SettleError, TooLarge};

/// The time, the end of the log and the free memory at one command.
#[derive(Clone, Copy, Debug)]
pub struct Context {
    /// The current time on a monotonic clock, for leases and back-offs: a change of the wall clock neither shortens nor
    /// prolongs them.
    pub now: Moment,
    /// The current wall-clock time, for `deliver-at`, time to live and journals.
    pub wall: Timestamp,
    /// The same without a jump ahead that may still be corrected. Results, and messages from before the jump, expire by it.
    pub trusted: Timestamp,
    /// The wall-clock time after that jump, if there is one.
    pub jumped_to: Option<Timestamp>,
    /// The first offset that is not committed yet.
    pub log_end: Offset,
    pub memory: Supply,
    pub share: Share,
}

/// The place of a partition in its topic, which determines its share of the queue group's limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    pub partition: u32,
    /// The number of the topic's partitions.
    pub partitions: u32,
}

impl Share {
    /// The share of the only partition.
    pub const WHOLE: Self = Self { partition: 0, partitions: 1 };

    /// Returns the partition's part of a total. It is at least 1, so that no partition stops for good.
    pub(super) fn of(self, total: u32) -> u32 {
        let partitions = self.partitions.max(1);
        let has_remainder = self.partition < total % partitions;
        (total / partitions + u32::from(has_remainder)).max(1)
    }
}

/// A request to a queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Asks for messages.
    Acquire {
        /// The worker that acquires.
        worker: WorkerId,
        /// The most messages to lease.
        max: usize,
        terms: Terms,
    },
    /// Asks for those of some messages that are deliverable, in this order, whether they are scanned or not.
    AcquireAmong {
        worker: WorkerId,
        max: usize,
        terms: Terms,
        messages: Vec<Message>,
    },
    /// Takes the acks of a transaction, all or none. [`QueuesImage::has_ack_of`](super::QueuesImage::has_ack_of) then tells
    /// which.
    AckIn {
        worker: WorkerId,
        tokens: Vec<AckToken>,
        transaction: Box<Transaction>,
    },
    /// Does the same for acks that do not decide their transaction: nobody gets their messages until it ends. Needs feature
    /// level 29, as do the next two.
    Reserve {
        worker: WorkerId,
        tokens: Vec<AckToken>,
        transaction: Box<Transaction>,
    },
    /// Acks the messages that a transaction has reserved, or makes them deliverable again.
    EndReservation {
        transaction: Box<Transaction>,
        is_commit: bool,
    },
    /// Replaces what consumers have noted about a leased message, in an encoding that the caller chooses.
    Annotate {
        offset: Offset,
        annotations: Bytes,
    },
    Assignment(Box<Assignment>),
    /// Drops messages whose records are erased, also if workers have them.
    DropErased {
        ranges: Vec<OffsetRange>,
    },
    /// Notes where a client has placed the queue. With `rewinds`, no message from there on is finished or delivered any more.
    /// Needs feature level 18.
    Mark {
        mark: Mark,
        rewinds: bool,
    },
    /// Requeues all messages whose leases do not expire.
    EndHolds,
    /// Brings the end of the time to live forward for leased messages that have one. Only this leader knows of it.
    ExpireSooner {
        deadlines: Vec<(Offset, Timestamp)>,
    },
    /// Reports outcomes by offset. None is taken unless the worker has every message among them that is not done.
    SettleRanges {
        /// The worker that reports.
        worker: WorkerId,
        /// Ranges that do not overlap, each with the outcome of its messages.
        outcomes: Vec<(OffsetRange, Outcome)>,
    },
    /// Ends the leases of a worker that settles by offset, as failed attempts.
    EndLocks {
        /// The worker, which is gone.
        worker: WorkerId,
    },
    /// Acks messages even if their leases have ended. In an ordered queue, a message that is leased again is refused.
    Remove {
        /// The tokens of the leases.
        tokens: Vec<AckToken>,
    },
    /// Reports the outcomes of leased messages.
    Settle {
        /// The worker that reports.
        worker: WorkerId,
        /// The outcome for each token.
        outcomes: Vec<(AckToken, Outcome)>,
    },
    /// Changes the delivery time of a message, also of one that already has one or has not been scanned yet.
    Reschedule {
        /// The message.
        offset: Offset,
        /// The new delivery time.
        deliver_at: Timestamp,
    },
    /// Cancels a message.
    Cancel {
        /// The message.
        offset: Offset,
        /// True if a lease of the message is ended, instead of refusing the command.
        ends_lease: bool,
    },
    /// Cancels all messages that wait. Dead messages and those that a worker has stay.
    Purge {
        /// The first offset that is not affected.
        end: Offset,
        /// The offsets of the partition that hold no message.
        holes: Holes,
    },
    /// Cancels all messages that workers have.
    PurgeLeased,
    /// Records the leases, so that they stay valid under the next leader. Any later command withdraws the record.
    HandOver,
    /// Makes dead messages deliverable again, with a new budget of attempts.
    Redrive {
        /// The ranges to search. Messages in them that are not dead are unaffected.
        ranges: Vec<OffsetRange>,
    },
    /// Drops dead messages.
    DropDead {
        /// The ranges to search. Messages in them that are not dead are unaffected.
        ranges: Vec<OffsetRange>,
    },
    /// Drops messages that wait, as the dead letters of other queues. Those that a worker has stay.
    Discard {
        offsets: Vec<Offset>,
    },
    /// Makes finished messages deliverable again, as far as there is room. Needs feature level 16.
    Replay {
        /// Messages whose records the log has, in ascending order. Those that are not finished are unaffected.
        offsets: Vec<Offset>,
    },
    /// Notes that dead messages, each given with the time of its death, have reached one of their targets.
    NoteCopies {
        target: u64,
        deaths: Vec<(Offset, Timestamp)>,
    },
    /// Stops delivery. Workers may still settle the messages that they have.
    Pause {
        /// The reason, for people.
        reason: Reason,
    },
    /// Resumes delivery after a pause by an operator or by the breaker.
    Resume,
    /// Changes the settings.
    Configure {
        /// The new settings.
        config: Box<QueueConfig>,
    },
    /// Changes the limits of single tenants. Needs feature level 27.
    LimitTenants {
        changes: Vec<TenantChange>,
    },
    /// Copies the records of unfinished messages into the image before retention deletes them. Messages that are done, or
    /// do not fit into [`RETAINED_BYTES_MAX`](super::limits::RETAINED_BYTES_MAX), are skipped.
    Retain {
        /// The offsets and their records, in an encoding that the caller chooses.
        records: Vec<(Offset, Bytes)>,
    },
    /// Tells the queue that the log begins at `start`, or is about to.
    Trim {
        /// The first offset that remains.
        start: Offset,
        cause: TrimCause,
    },
    /// Makes the queue group forget all its messages, and begin again with the same settings.
    Restart {
        /// The first message.
        start: Offset,
        /// The end of the messages that the source of a mirror may have delivered. Needs feature level 23.
        delivered_below: Option<Offset>,
    },
    /// Deletes the queue group.
    Delete,
}

/// The outcome of a leased message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The message is done.
    Ack,
    /// The message is done, and this is kept beside it.
    AckWithResult(Box<MessageResult>),
    /// The message goes back without counting as a failed attempt. A message that is released repeatedly backs off, see
    /// [`Backoff::after_releases_ms`](super::Backoff::after_releases_ms).
    Release,
    /// The message goes back to its place at once, however often, without counting as a failed attempt.
    Requeue,
    /// The message goes back after the wait for its number of failures. With a reason, this attempt is one of them.
    Postpone { backoff: Backoff, failure: Option<Reason> },
    /// The message never reached the worker. It goes back at once and counts neither as an attempt nor as a release.
    Unsent,
    /// The message is done, and counts as cancelled.
    Cancel,
    /// Compaction has removed the record since it was scanned. The message is done, but not acked.
    Vanished,
    /// The attempt failed and counts.
    Fail {
        reason: Reason,
        /// The back-off in milliseconds; `None` applies the back-off of the settings.
        retry_after_ms: Option<u64>,
    },
    /// The worker is gone, for example because its stream closed. The attempt counts, and the message is deliverable at
    /// once.
    Lost {
        /// The observed symptom.
        reason: Reason,
    },
    /// No worker can process the message: it is dead at once.
    Reject { reason: Reason },
    /// The lease is extended.
    Extend {
        /// The length of the lease from now on, in milliseconds.
        lease_ms: u64,
    },
    /// No worker gets the message for this long from now on, even if the lease has ended. With 0, the attempt of a valid
    /// lease has failed.
    Hide { ms: u64 },
}

/// The lease of a message to a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// The message.
    pub offset: Offset,
    /// The token that the worker presents to settle the message.
    pub token: AckToken,
    /// The number of this attempt within the current budget, from 1. It is at least 2 if the cluster from which this one
    /// has taken over may have delivered the message.
    pub attempt: u32,
    /// How often workers have released or requeued the message under this leader since its last failed attempt.
    pub releases: u8,
    /// `true` if an earlier leader may have delivered the message.
    pub is_inherited: bool,
    /// `true` if the message was finished before, and an operator has replayed it.
    pub is_replayed: bool,
    /// `true` if a consumer has annotated the message.
    pub is_annotated: bool,
    /// The time at which the lease expires.
    pub deadline: Moment,
    /// The start of the first attempt on the message, if the terms ask for it.
    pub first_attempt_at: Option<Timestamp>,
}

/// The reason that a queue delivers fewer messages than requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// More of the log has to be scanned first.
    Unscanned,
    /// All messages are done, leased or dead, or wait for their delivery time or their key.
    Empty,
    /// The queue group is paused.
    Paused(PausedBy),
    /// The queue group has as many messages in flight as its settings allow.
    GroupCap,
    /// This worker has as many messages in flight as the settings allow.
    WorkerCap,
    /// The queue group, or each tenant with a deliverable message, is at its limit of rate or concurrency.
    Limited,
    /// The window is full and has no deliverable message. Scanning continues when some of its messages are done.
    WindowFull,
    /// The queue group has as many dead messages as its settings allow.
    DeadFull,
}

/// The messages that a worker acquired.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Acquired {
    pub leases: Vec<Lease>,
    /// The reason that it did not get more; `None` if it got all that it requested.
    pub stall: Option<Stall>,
}

/// The result of an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settled {
    /// The message is acked.
    Acked,
    /// The message was already done, or the same ack is still being committed.
    AlreadyDone,
    /// The message went back without counting as an attempt.
    Released,
    /// The message will be delivered again.
    WillRetry {
        /// The number of failed attempts in the current budget.
        attempts: u32,
        /// The back-off, in milliseconds.
        after_ms: u64,
    },
    /// The message is dead.
    Dead { cause: DeathCause },
    /// The lease is extended.
    Extended {
        /// The new time at which it expires.
        deadline: Moment,
    },
}

/// The result of a redrive or a drop of dead messages, or of a purge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Moved {
    /// The number of messages.
    pub messages: usize,
    /// `true` if the ranges hold more such messages, so that the request has to be repeated.
    pub has_more: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Acquire(Acquired),
    Assignment(Box<Reassigned>),
    /// To [`Command::Settle`], in the order of the outcomes.
    Settle(Result<Vec<Result<Settled, SettleError>>, TooLarge>),
    /// To [`Command::SettleRanges`]; an error names the first message that was refused.
    SettleRanges(Result<(), (Offset, SettleError)>),
    /// To [`Command::Remove`], in the order of the tokens.
    Remove(Vec<Result<(), MoveError>>),
    /// To [`Command::Reschedule`], [`Command::Cancel`] and [`Command::Annotate`].
    Move(Result<(), MoveError>),
    /// To [`Command::Redrive`], [`Command::DropDead`] and [`Command::Discard`].
    Dead(Result<Moved, TooLarge>),
    Replay {
        messages: usize,
        /// The first message for which there was no room.
        rest: Option<Offset>,
    },
    /// To [`Command::Purge`] and [`Command::PurgeLeased`].
    Purge(Moved),
    Configure(Result<(), ConfigError>),
    LimitTenants(Result<(), TenantError>),
    /// To all other commands.
    Done,
}

/// An answer and the request that it belongs to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The ticket of the request.
    pub to: Ticket,
    pub answer: Answer,
}

/// The result of a command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "records are to be proposed, and answers to be sent"]
pub struct Decision {
    /// The records to persist, all or nothing.
    pub records: Vec<QueueRecord>,
    /// Answers to send when the records of this and of every earlier decision are committed.
    pub then: Vec<Reply>,
    /// Answers to send at once: a lease is a promise of the leader alone, and a refusal needs no record.
    pub now: Vec<Reply>,
}
