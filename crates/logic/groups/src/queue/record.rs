//! Records: the persisted form of a queue's decisions, in the log of the partition itself.
//!
//! Owns: the kinds of records, their encoding and their text form.
//!
//! Invariants:
//! - A record carries absolute values: replaying it again, alone or with all that follow it, gives the same image.
//!   Only the counts of messages that finish again after a [`Change::Replayed`] would be too high.
//! - Acquisitions and the arrival or loss of workers are never recorded, and leases only for a planned change of leader.
//! - A record concerns one queue group only, even though all groups of a partition share its log, or else none.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use highwater_types::{Offset, OffsetRange, Timestamp, codes, message, oneof, wire};

use super::config::QueueConfig;
use super::entry::{Attempt, DeathCause, DropCause, Entry, TrimCause};
use super::erased::Erasure;
use super::handover::Handover;
use super::ids::Reason;
use super::image::{DelayedSpan, Mark, Queue};
use super::notes::Note;
use super::priorities::PriorityIndex;
use super::ranges::columns;
use super::results::MessageResult;
use super::tenant_limits::TenantChange;
use crate::consumer::ids::GroupId;
use crate::consumer::record::Words;
use crate::transaction::Transaction;

pub use highwater_types::wire::DecodeError;

/// A change to one queue group of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueRecord {
    pub group: GroupId,
    pub change: Change,
}

message! { QueueRecord { group = 1, change } }

impl QueueRecord {
    /// Returns the record of a change that concerns the whole partition, whatever group it names.
    pub fn of_partition(change: Change) -> Self {
        Self { group: GroupId::placeholder(), change }
    }
}

/// The kind of a change, with its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// The queue group has these settings. A new group begins at `start`.
    Configured {
        /// The settings.
        config: Box<QueueConfig>,
        /// The first message of a new queue group.
        start: Offset,
    },
    /// Messages were acked.
    Acked { ranges: Vec<OffsetRange> },
    /// Messages are done without an ack.
    Dropped { cause: DropCause, ranges: Vec<OffsetRange> },
    /// An attempt failed, and the message will be retried.
    Failed {
        /// The message.
        offset: Offset,
        /// The number of failed attempts in the current budget.
        attempts: u32,
        /// The earliest time of the next attempt.
        retry_at: Timestamp,
        attempt: Attempt,
    },
    /// A message is dead.
    Died {
        /// The message.
        offset: Offset,
        /// The number of failed attempts in the current budget.
        attempts: u32,
        cause: DeathCause,
        /// The time of its death.
        at: Timestamp,
        /// The attempt that caused it, if any.
        attempt: Option<Attempt>,
    },
    /// A message has a new delivery time.
    Rescheduled {
        /// The message.
        offset: Offset,
        /// The new delivery time.
        deliver_at: Timestamp,
    },
    /// Dead messages may be delivered again. They get a new budget of attempts and keep their journal.
    Redriven {
        ranges: Vec<OffsetRange>,
        /// The time of the redrive.
        at: Timestamp,
    },
    /// The queue group is paused, or resumed when `pause` is `None`.
    Paused {
        /// The reason of the pause.
        pause: Option<Pause>,
    },
    /// The image keeps the record of an unfinished message, because retention is about to delete it from the log. Below
    /// feature level 7, the message is a dead one.
    Retained {
        /// The message.
        offset: Offset,
        /// Its record, in an encoding that the caller chose.
        record: Bytes,
    },
    /// The ack that follows decides a transaction.
    AckedIn {
        /// The transaction, which is therefore committed.
        transaction: Transaction,
    },
    /// A worker left a result with the ack of a message.
    ResultKept {
        /// The message.
        offset: Offset,
        result: MessageResult,
        /// The time of the ack.
        at: Timestamp,
    },
    /// The log begins at `start`. Earlier messages are gone unless their records are kept.
    Trimmed {
        /// The first offset that remains.
        start: Offset,
        cause: TrimCause,
        /// How many of the unfinished records before `start` are known to be for other queue groups.
        foreign: u64,
    },
    /// Records below an offset supersede so many more unfinished messages, which compaction removes. Needs feature level 21.
    Compacted { below: Offset, messages: u64 },
    /// The next leader takes over these leases, or none when `handover` is `None`. Needs feature level 7.
    HandedOver {
        /// The leases.
        handover: Option<Handover>,
    },
    /// The backlog has its priorities in these places. Needs feature level 7.
    Indexed {
        /// The whole index.
        index: PriorityIndex,
    },
    /// Dead messages have reached one of their targets, and wait for others. Needs feature level 14.
    Copied { target: u64, ranges: Vec<OffsetRange> },
    /// The parts of the log that begin at these offsets hold only delayed messages. Needs feature level 15.
    Delayed { spans: BTreeMap<Offset, DelayedSpan> },
    /// Finished messages are deliverable again, with a new budget of attempts. Needs feature level 16.
    Replayed { ranges: Vec<OffsetRange>, at: Timestamp },
    /// A client has placed the queue. With `rewinds`, no message from there on is finished. Needs feature level 18.
    Marked { mark: Mark, rewinds: bool },
    /// Records of the partition are erased. Needs feature level 18.
    Erased { erasure: Erasure },
    /// Notes of the partition are written or removed. Needs feature level 18.
    Noted { notes: Vec<Note> },
    /// The queues follow those of another cluster, whose log had this end; `None` releases them. Needs feature level 19, as
    /// do the next two. At a failover, that cluster may have delivered the messages before `delivered_below`.
    Following { source_end: Option<Offset>, delivered_below: Option<Offset> },
    /// The queue is like this one, except that it keeps the entries and records of its unfinished messages.
    Adopted { outline: Box<Queue> },
    /// Unfinished messages have these entries, or none.
    EntriesAdopted { entries: Vec<(Offset, Option<Entry>)> },
    /// Single tenants have other limits. Needs feature level 27.
    TenantsLimited { changes: Vec<TenantChange> },
    /// Newer messages are the reason for cancellations, in the same entry or when a job returns. Needs feature level 28.
    Replaced { replacements: Vec<super::image::Replacement> },
    /// The acks of these messages wait for the end of a transaction. Needs feature level 29, as do the next two.
    Reserved { transaction: Transaction, ranges: Vec<OffsetRange> },
    /// That transaction has ended. The ranges have those of its messages that are deliverable again.
    Unreserved { transaction: Transaction, ranges: Vec<OffsetRange> },
    /// Consumers have noted this about a message.
    Annotated { offset: Offset, annotations: Bytes, at: Timestamp },
    /// The queue group is deleted.
    Deleted,
}

oneof! {
    Change {
        Configured { config = 1, start = 2 } = 2,
        Acked { ranges = 1 with columns } = 3,
        Dropped { cause = 1, ranges = 2 with columns } = 4,
        Failed { offset = 1, attempts = 2, retry_at = 3, attempt = 4 } = 5,
        Died { offset = 1, attempts = 2, cause = 3, at = 4, attempt = 5 } = 6,
        Rescheduled { offset = 1, deliver_at = 2 } = 7,
        Redriven { ranges = 1 with columns, at = 2 } = 8,
        Paused { pause = 1 } = 9,
        Trimmed { start = 1, cause = 2, foreign = 3 } = 10,
        Deleted {} = 11,
        Retained { offset = 1, record = 2 } = 12,
        ResultKept { offset = 1, result = 2, at = 3 } = 13,
        AckedIn { transaction = 1 } = 14,
        HandedOver { handover = 1 } = 16,
        Indexed { index = 1 } = 17,
        Copied { target = 1, ranges = 2 with columns } = 18,
        Delayed { spans = 1 } = 19,
        Replayed { ranges = 1 with columns, at = 2 } = 20,
        Marked { mark = 1, rewinds = 2 } = 21,
        Erased { erasure = 1 } = 22,
        Noted { notes = 1 } = 23,
        Following { source_end = 1, delivered_below = 2 } = 24,
        Adopted { outline = 1 } = 25,
        EntriesAdopted { entries = 1 } = 26,
        Compacted { below = 1, messages = 2 } = 27,
        TenantsLimited { changes = 1 } = 28,
        Replaced { replacements = 1 } = 29,
        Reserved { transaction = 1, ranges = 2 with columns } = 30,
        Unreserved { transaction = 1, ranges = 2 with columns } = 31,
        Annotated { offset = 1, annotations = 2, at = 3 } = 32,
    }
}

/// A pause of a queue group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pause {
    /// Its origin.
    pub by: PausedBy,
    /// The start of the pause.
    pub at: Timestamp,
    /// The reason, for people.
    pub reason: Reason,
}

message! { Pause { by = 1, at = 2, reason = 3 } }

/// The origin of a pause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PausedBy {
    Operator,
    /// The breaker, because most attempts failed. From time to time it lets one message through as a probe.
    Breaker,
}

codes! { PausedBy { Operator = 0, Breaker = 1 } }

/// The newest format of log entries and images. A change that older versions must not ignore increments it.
pub(super) const FORMAT: u8 = 1;

/// Encodes records as one payload for the log. Records of several decisions may share a payload, in their order.
pub fn encode(records: &[QueueRecord]) -> Bytes {
    wire::encode_entry(FORMAT, records)
}

/// Decodes the records of one payload.
///
/// # Errors
/// [`DecodeError`] when this version does not understand every part.
pub fn decode(payload: &[u8]) -> Result<Vec<QueueRecord>, DecodeError> {
    wire::decode_entry(FORMAT, payload)
}

/// Merges consecutive acks of one queue group into one record. The caller uses it for the records of a few milliseconds
/// that share a log entry.
pub fn merge(records: Vec<QueueRecord>) -> Vec<QueueRecord> {
    let mut merged: Vec<QueueRecord> = Vec::with_capacity(records.len());
    for record in records {
        match (merged.last_mut(), record) {
            (
                Some(QueueRecord { group, change: Change::Acked { ranges } }),
                QueueRecord { group: next, change: Change::Acked { ranges: more } },
            ) if *group == next => {
                ranges.extend(more);
            }
            (_, record) => merged.push(record),
        }
    }
    for record in &mut merged {
        if let Change::Acked { ranges } = &mut record.change {
            *ranges = joined(std::mem::take(ranges));
        }
    }
    merged
}

/// Sorts ranges and merges those that touch or overlap.
pub(super) fn joined(mut ranges: Vec<OffsetRange>) -> Vec<OffsetRange> {
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        if touches {
            last.end = last.end.max(next.end);
        }
        touches
    });
    ranges
}

impl fmt::Display for QueueRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { group, change } = self;
        match change {
            Change::Configured { config, start } => {
                write!(f, "configured group={group} start={start} attempts_max={}", config.attempts_max)
            }
            Change::Acked { ranges } => write!(f, "acked group={group}{}", Words(ranges)),
            Change::Dropped { cause, ranges } => write!(f, "dropped group={group} cause={cause:?}{}", Words(ranges)),
            Change::Failed { offset, attempts, retry_at, attempt } => {
                write!(f, "failed group={group} offset={offset} attempts={attempts} retry_at={retry_at} {attempt}")
            }
            Change::Died { offset, attempts, cause, at, attempt } => {
                write!(f, "died group={group} offset={offset} attempts={attempts} cause={cause:?} at={at}")?;
                attempt.as_ref().map_or(Ok(()), |attempt| write!(f, " {attempt}"))
            }
            Change::Rescheduled { offset, deliver_at } => {
                write!(f, "rescheduled group={group} offset={offset} deliver_at={deliver_at}")
            }
            Change::Redriven { ranges, at } => write!(f, "redriven group={group} at={at}{}", Words(ranges)),
            Change::Replayed { ranges, at } => write!(f, "replayed group={group} at={at}{}", Words(ranges)),
            Change::Paused { pause: Some(pause) } => {
                write!(f, "paused group={group} by={:?} at={} reason={:?}", pause.by, pause.at, pause.reason.as_str())
            }
            Change::Paused { pause: None } => write!(f, "resumed group={group}"),
            Change::Retained { offset, record } => {
                write!(f, "kept group={group} offset={offset} bytes={}", record.len())
            }
            Change::ResultKept { offset, result, at } => {
                write!(f, "result group={group} offset={offset} at={at} bytes={}", result.value.len())
            }
            Change::AckedIn { transaction } => write!(f, "acked-in group={group} {transaction}"),
            Change::HandedOver { handover } => {
                let workers = handover.iter().flat_map(|handover| &handover.workers);
                write!(f, "handed-over group={group} leases={}", workers.map(|(_, leases)| leases.len()).sum::<usize>())
            }
            Change::Indexed { index } => write!(f, "indexed group={group} end={}", index.end()),
            Change::Copied { target, ranges } => write!(f, "copied group={group} target={target}{}", Words(ranges)),
            Change::Delayed { spans } => write!(f, "delayed group={group} spans={}", spans.len()),
            Change::Trimmed { start, .. } => write!(f, "trimmed group={group} start={start}"),
            Change::Compacted { below, messages } => {
                write!(f, "compacted group={group} below={below} messages={messages}")
            }
            Change::Marked { mark, rewinds } => write!(f, "marked group={group} id={} rewinds={rewinds}", mark.id),
            Change::Erased { erasure } => write!(f, "erased below={}{}", erasure.below, Words(&erasure.ranges)),
            Change::Noted { notes } => write!(f, "noted notes={}", notes.len()),
            Change::Following { source_end: Some(end), .. } => write!(f, "following source_end={end}"),
            Change::Following { source_end: None, .. } => write!(f, "released"),
            Change::Adopted { outline } => write!(f, "adopted start={}", outline.start()),
            Change::EntriesAdopted { entries } => write!(f, "entries-adopted entries={}", entries.len()),
            Change::TenantsLimited { changes } => write!(f, "tenants-limited group={group} tenants={}", changes.len()),
            Change::Replaced { replacements } => write!(f, "replaced group={group} messages={}", replacements.len()),
            Change::Reserved { transaction, ranges } => {
                write!(f, "reserved group={group} {transaction}{}", Words(ranges))
            }
            Change::Unreserved { transaction, .. } => write!(f, "unreserved group={group} {transaction}"),
            Change::Annotated { offset, .. } => write!(f, "annotated group={group} offset={offset}"),
            Change::Deleted => write!(f, "deleted group={group}"),
        }
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, worker, started_at, duration_ms, reason } = self;
        write!(f, "#{number}:{worker}@{started_at}+{duration_ms}:{:?}", reason.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acked(group: &str, start: u64, end: u64) -> QueueRecord {
        let range = OffsetRange::new(Offset::new(start).unwrap(), Offset::new(end).unwrap());
        QueueRecord { group: GroupId::new(group).unwrap(), change: Change::Acked { ranges: vec![range] } }
    }

    #[test]
    fn acks_beside_each_other_become_one() {
        let records = [(5, 6), (3, 4), (4, 5), (9, 10)].map(|(start, end)| acked("g", start, end));
        let deleted = QueueRecord { group: GroupId::new("g").unwrap(), change: Change::Deleted };
        let mut all = records.to_vec();
        all.extend([deleted, acked("g", 10, 11), acked("h", 11, 12)]);
        let texts: Vec<_> = merge(all).iter().map(ToString::to_string).collect();
        let wanted = ["acked group=g 3..6 9..10", "deleted group=g", "acked group=g 10..11", "acked group=h 11..12"];
        assert_eq!(texts, wanted);
    }
}
