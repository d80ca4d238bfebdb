//! The calls to the leader of a stream, their answers, and their encoding between nodes. All need feature level 18, and
//! some a later one.

use std::sync::Arc;

use bytes::Bytes;
use highwater_groups::queue::assignment::{Assigned, Assignee, Transfer};
use highwater_groups::queue::{GroupId, WorkerId};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Offset, RecordId, Timestamp, TopicPartition, codes, message, oneof};

use super::Ids;
use crate::queues::Proto;

#[derive(Clone, Debug)]
pub(crate) enum StreamCall {
    Add(Arc<Additions>),
    Read(Span),
    /// Returns when there is a record from this id on, or when something else has changed.
    Wait {
        first: RecordId,
    },
    Length {},
    /// With `has_ends`, the answer also has the first record and the last.
    Describe {
        has_ends: bool,
    },
    /// With `acks`, only those are deleted that the queue group can ack first.
    Delete {
        ids: Vec<RecordId>,
        references: References,
        acks: bool,
    },
    Trim(Trim),
    SetLast(LastId),
    /// Changes the time at which the stream is deleted, if all conditions hold.
    Expire {
        at: Option<Timestamp>,
        conditions: Vec<Condition>,
    },
    /// Creates or moves a queue group, so that it delivers what follows an id, or else the last one.
    Place {
        after: Option<RecordId>,
        messages_before: Option<u64>,
        creates: bool,
        creator: Option<u64>,
    },
    DeleteGroup {},
    /// Returns the states of all queue groups.
    Groups {},
    Take(Take),
    /// Returns when the queue group has a message, or when something else has changed.
    WaitForMessage {},
    Ack {
        ids: Vec<RecordId>,
    },
    Transfer {
        transfer: Transfer,
        is_forced: bool,
    },
    /// Reads the records of assigned messages, until the answer is full.
    Fetch {
        offsets: Vec<Offset>,
    },
    /// Returns the state of the queue group, its assignees if asked for, and some of its assigned messages.
    Pending {
        span: Span,
        assignee: Option<WorkerId>,
        idle_ms_min: u64,
        has_assignees: bool,
    },
    AddAssignee {},
    Dismiss {},
    Value(ValueCall),
    /// Returns the size of the log.
    Size {},
    /// Returns for each of several streams whether this node leads it, and it has nothing for the reader.
    Survey {
        watches: Vec<Watch>,
    },
    /// Returns when one of several streams has something, or when something else has changed.
    WaitForAny {
        watches: Vec<Watch>,
    },
}

oneof! {
    StreamCall {
        Add(additions) = 1, Read(span) = 2, Wait { first = 1 } = 3, Length {} = 4, Describe { has_ends = 1 } = 5,
        Delete { ids = 1, references = 2, acks = 3 } = 6, Trim(trim) = 7, SetLast(last) = 8,
        Expire { at = 1, conditions = 2 } = 9, Place { after = 1, messages_before = 2, creates = 3, creator = 4 } = 10,
        DeleteGroup {} = 11, Groups {} = 12, Take(take) = 13, WaitForMessage {} = 14, Ack { ids = 1 } = 15,
        Transfer { transfer = 1, is_forced = 2 } = 16, Fetch { offsets = 1 } = 17,
        Pending { span = 1, assignee = 2, idle_ms_min = 3, has_assignees = 4 } = 18, AddAssignee {} = 19, Dismiss {} = 20,
        Value(call) = 21, Size {} = 22, Survey { watches = 1 } = 23, WaitForAny { watches = 1 } = 24,
    }
}

impl StreamCall {
    /// Returns the feature level that the call needs beyond that of all streams, and what it is called in a refusal.
    pub(super) const fn later_level(&self) -> Option<(FeatureLevel, &'static str)> {
        let what = match self {
            Self::Survey { .. } | Self::WaitForAny { .. } => {
                return Some((FeatureLevel::SHARED_QUEUES, "asking about several streams at once"));
            }
            Self::Size {} | Self::Value(ValueCall::Size {}) => "measuring a key",
            Self::Value(ValueCall::DescribeLock {}) => "reading a lock",
            Self::Value(ValueCall::Extend { .. }) => "extending a lock",
            Self::Value(ValueCall::Range(_) | ValueCall::Find { .. }) => "reading the members of a sorted set",
            Self::Value(ValueCall::Remove { .. }) => "removing members from a sorted set",
            _ => return None,
        };
        Some((FeatureLevel::READABLE_VALUES, what))
    }

    pub(crate) const fn only_waits(&self) -> bool {
        matches!(self, Self::Wait { .. } | Self::WaitForMessage {} | Self::WaitForAny { .. })
    }

    /// Returns whether the call changes the records or the name, which is not done to other topics.
    pub(super) const fn needs_stream(&self) -> bool {
        matches!(
            self,
            Self::Add(_)
                | Self::Delete { .. }
                | Self::Trim(_)
                | Self::SetLast(_)
                | Self::Expire { .. }
                | Self::Value(_)
        )
    }

    pub(crate) const fn only_reads(&self) -> bool {
        matches!(
            self,
            Self::Read(_)
                | Self::Length {}
                | Self::Describe { .. }
                | Self::Groups {}
                | Self::Fetch { .. }
                | Self::Pending { .. }
                | Self::Size {}
                | Self::Survey { .. }
                | Self::Value(
                    ValueCall::Kind {}
                        | ValueCall::Count { .. }
                        | ValueCall::DescribeLock {}
                        | ValueCall::Range(_)
                        | ValueCall::Find { .. }
                        | ValueCall::Size {}
                )
        )
    }
}

/// One of the streams of a call that concerns several.
#[derive(Clone, Debug)]
pub(crate) struct Watch {
    pub(super) partition: TopicPartition,
    pub(super) interest: Interest,
}

message! { Watch { partition = 1, interest = 2 } }

#[derive(Clone, Debug)]
pub(crate) enum Interest {
    /// The records from an id on.
    Entries { first: RecordId },
    /// The messages that a queue group can deliver to a worker.
    Messages { names: (GroupId, WorkerId) },
}

oneof! { Interest { Entries { first = 1 } = 1, Messages { names = 1 } = 2 } }

/// A call about the lock or the sorted set of a name.
#[derive(Clone, Debug)]
pub(crate) enum ValueCall {
    Kind {},
    Lock { token: Bytes, ms: Option<u64> },
    Unlock { token: Bytes },
    Insert { members: Vec<(u64, Bytes)>, keeps_scores: bool },
    Count { min: u64, max: u64 },
    PopLowest { count: usize },
    DescribeLock {},
    Extend { token: Bytes, ms: u64, is_added: bool },
    Range(MemberRange),
    Find { member: Bytes },
    Remove { members: Vec<Bytes> },
    Size {},
}

oneof! {
    ValueCall {
        Kind {} = 1, Lock { token = 1, ms = 2 } = 2, Unlock { token = 1 } = 3, Insert { members = 1, keeps_scores = 2 } = 4,
        Count { min = 1, max = 2 } = 5, PopLowest { count = 1 } = 6, DescribeLock {} = 7,
        Extend { token = 1, ms = 2, is_added = 3 } = 8, Range(range) = 9, Find { member = 1 } = 10,
        Remove { members = 1 } = 11, Size {} = 12,
    }
}

/// A lock that somebody holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lock {
    pub token: Bytes,
    /// `None` if it is held until it is released.
    pub expires_at: Option<Timestamp>,
}

message! { Lock { token = 1, expires_at = 2 } }

/// Selects members of a sorted set, first by their scores and then by their ranks among those. All bounds are inclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberRange {
    pub score_min: u64,
    pub score_max: u64,
    /// The first member has the rank 0. A negative rank is counted from the end, where the last member has -1.
    pub first_rank: i64,
    pub last_rank: i64,
    /// True if the member with the highest score is the first.
    pub is_reversed: bool,
}

message! { MemberRange { score_min = 1, score_max = 2, first_rank = 3, last_rank = 4, is_reversed = 5 } }

/// The answer to any call.
#[derive(Debug, Default)]
pub(crate) struct StreamReply {
    pub(super) count: u64,
    pub(super) added: Vec<Added>,
    /// Why the entries behind those in `added` were not added, or may not have been.
    pub(super) failure: Option<Proto<v1::Error>>,
    pub(super) refused: Option<Refused>,
    pub(super) records: Vec<Proto<v1::Record>>,
    /// How they get their ids.
    pub(super) ids: Ids,
    /// True if a read has ended because the answer is full.
    pub(super) has_more: bool,
    pub(super) results: Vec<bool>,
    pub(super) removals: Vec<Removal>,
    pub(super) summary: Option<Summary>,
    pub(super) groups: Vec<GroupState>,
    pub(super) assigned: Vec<Assigned>,
    pub(super) assignees: Vec<Assignee>,
    pub(super) next: Option<RecordId>,
    pub(super) kind: Option<ValueKind>,
    pub(super) members: Vec<(u64, Bytes)>,
    pub(super) lock: Option<Lock>,
}

message! {
    StreamReply {
        count = 1, added = 2, failure = 3, refused = 4, records = 5, has_more = 6, results = 7, removals = 8, summary = 9,
        groups = 10, assigned = 11, assignees = 12, next = 13, kind = 14, members = 15, ids = 16, lock = 17,
    }
}

impl StreamReply {
    pub(super) fn counted(count: impl Into<u64>) -> Self {
        Self { count: count.into(), ..Self::default() }
    }
}

/// Entries to add in order, and how to trim the stream afterwards.
#[derive(Debug)]
pub(crate) struct Additions {
    pub(super) entries: Vec<NewEntry>,
    pub(super) trim: Option<Trim>,
}

message! { Additions { entries = 1, trim = 2 } }

#[derive(Clone, Debug)]
pub struct NewEntry {
    pub id: IdChoice,
    pub value: Bytes,
    /// The name and the value of a header.
    pub header: Option<(Arc<str>, Bytes)>,
    /// A key under which the entry is stored once within five minutes.
    pub key: Option<Bytes>,
}

message! { NewEntry { id = 1, value = 2, header = 3, key = 4 } }

/// How much of an id the client chooses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IdChoice {
    Nothing {},
    Time { ms: u64 },
    All { id: RecordId },
}

oneof! { IdChoice { Nothing {} = 1, Time { ms = 1 } = 2, All { id = 1 } = 3 } }

/// What became of a new entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Added {
    Stored(RecordId),
    Refused(Refused),
}

oneof! { Added { Stored(id) = 1, Refused(reason) = 2 } }

/// Why an id cannot be the next one or the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The stream has had a higher one, or for an entry the same.
    NotAbove,
    /// The stream has had the highest of all.
    Exhausted,
    /// A deleted entry had a higher one.
    BelowDeleted,
    /// The stream has more entries than it is said to have had.
    BelowLength,
    /// An entry with the same key was stored, and its id is no longer known.
    Forgotten,
}

codes! { Refused { NotAbove = 0, Exhausted = 1, BelowDeleted = 2, BelowLength = 3, Forgotten = 4 } }

/// A stored entry.
#[derive(Clone, Debug)]
pub struct Entry {
    pub id: RecordId,
    pub record: v1::Record,
}

/// Up to `max` of the ids from `first` to `last`.
#[derive(Clone, Copy, Debug)]
pub struct Span {
    pub first: RecordId,
    pub last: RecordId,
    pub max: usize,
    /// True if they are counted from the last.
    pub is_reversed: bool,
}

message! { Span { first = 1, last = 2, max = 3, is_reversed = 4 } }

impl Span {
    /// Returns the first `max` ids from one on.
    pub const fn from(first: RecordId, max: usize) -> Self {
        Self { first, last: RecordId::MAX, max, is_reversed: false }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trim {
    pub keep: Keep,
    /// Set if entries may stay until there are enough for a step: the most that one trim removes.
    pub lazy_max: Option<u64>,
    pub references: References,
}

message! { Trim { keep = 1, lazy_max = 2, references = 3 } }

/// The entries that a trim leaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keep {
    Last { count: u64 },
    From { id: RecordId },
}

oneof! { Keep { Last { count = 1 } = 1, From { id = 1 } = 2 } }

/// What a deletion does about the queue groups that have not finished an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum References {
    /// Its assignments stay.
    Keep,
    /// They end.
    End,
    /// The entry stays.
    Respect,
}

codes! { References { Keep = 0, End = 1, Respect = 2 } }

/// What became of an entry that was to be deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    Missing,
    Deleted,
    Referenced,
}

codes! { Removal { Missing = 0, Deleted = 1, Referenced = 2 } }

/// The history that a stream takes over from another one.
#[derive(Clone, Copy, Debug)]
pub struct LastId {
    pub id: RecordId,
    pub entries_added: Option<u64>,
    pub deleted_id: RecordId,
}

message! { LastId { id = 1, entries_added = 2, deleted_id = 3 } }

/// A condition for a new time of expiry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition {
    IsUnset,
    IsSet,
    IsLater,
    IsEarlier,
}

codes! { Condition { IsUnset = 0, IsSet = 1, IsLater = 2, IsEarlier = 3 } }

#[derive(Clone, Copy, Debug, Default)]
pub struct Summary {
    pub length: u64,
    /// The highest id that the stream has had.
    pub last_id: RecordId,
    /// The highest id of an entry that was deleted by its id.
    pub deleted_id: RecordId,
    pub entries_added: u64,
    pub groups: usize,
    pub expires_at: Option<Timestamp>,
    /// The time of the leader.
    pub at: Timestamp,
}

message! { Summary { length = 1, last_id = 2, deleted_id = 3, entries_added = 4, groups = 5, expires_at = 6, at = 7 } }

/// A request for new messages.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Take {
    pub(super) max: usize,
    /// A larger message comes alone.
    pub(super) bytes_max: usize,
    /// False if they are acked at once.
    pub(super) assigns: bool,
}

message! { Take { max = 1, bytes_max = 2, assigns = 3 } }

#[derive(Clone, Debug)]
pub struct GroupState {
    pub name: GroupId,
    pub assignees: usize,
    /// The number of assigned messages, and their lowest and highest id.
    pub assigned: usize,
    pub span: Option<(RecordId, RecordId)>,
    /// The id after which new messages follow.
    pub last_id: RecordId,
    /// The number of entries up to there, unless the group has neither read any nor been told.
    pub entries_read: Option<u64>,
    /// The number of messages that were not delivered yet.
    pub lag: u64,
}

message! { GroupState { name = 1, assignees = 2, assigned = 3, span = 4, last_id = 5, entries_read = 6, lag = 7 } }

/// What a name has beside a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueKind {
    Lock,
    SortedSet,
}

codes! { ValueKind { Lock = 0, SortedSet = 1 } }
