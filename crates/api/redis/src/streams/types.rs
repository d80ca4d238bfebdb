//! The arguments and results of the operations on streams, with their encoding between nodes.

use std::sync::Arc;

use bytes::Bytes;
use highwater_groups::queue::GroupId;
use highwater_proto::v1;
use highwater_types::{RecordId, Timestamp, codes, message, oneof};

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
