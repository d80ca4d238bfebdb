//! The calls about the lock and the sorted set of a key, and their replies.

use bytes::Bytes;
use highwater_types::{message, wire};

use crate::streams::types::{Lock, ValueKind};

/// TYPE.
#[derive(Debug)]
pub(crate) struct FindKind {}

message! { FindKind {} }

#[derive(Debug, Default)]
pub(crate) struct FindKindReply {
    pub(crate) kind: Option<ValueKind>,
}

message! { FindKindReply { kind = 14 } }

/// SET with NX.
#[derive(Clone, Debug)]
pub(crate) struct TakeLock {
    pub(crate) token: Bytes,
    pub(crate) ms: Option<u64>,
}

message! { TakeLock { token = 1, ms = 2 } }

/// Releases the lock if it is held with this token.
#[derive(Debug)]
pub(crate) struct ReleaseLock {
    pub(crate) token: Bytes,
}

message! { ReleaseLock { token = 1 } }

/// Moves the end of the lock if it is held with this token.
#[derive(Debug)]
pub(crate) struct ExtendLock {
    pub(crate) token: Bytes,
    pub(crate) ms: u64,
    pub(crate) is_added: bool,
}

message! { ExtendLock { token = 1, ms = 2, is_added = 3 } }

/// GET and PTTL.
#[derive(Debug)]
pub(crate) struct ReadLock {}

message! { ReadLock {} }

#[derive(Debug, Default)]
pub(crate) struct ReadLockReply {
    pub(crate) lock: Option<Lock>,
}

message! { ReadLockReply { lock = 17 } }

/// ZADD.
#[derive(Clone, Debug, Default)]
pub(crate) struct InsertMembers {
    pub(crate) members: Vec<(u64, Bytes)>,
    pub(crate) keeps_scores: bool,
}

message! { InsertMembers { members = 1, keeps_scores = 2 } }

impl InsertMembers {
    const RECORD_FORMAT: u8 = 1;

    /// Returns the value of the record that the topic of the set gets for this call.
    pub(crate) fn to_record(&self) -> Bytes {
        wire::encode(Self::RECORD_FORMAT, self)
    }

    pub(crate) fn from_record(value: &[u8]) -> Option<Self> {
        wire::decode(Self::RECORD_FORMAT, value).ok()
    }
}

/// ZCARD and ZCOUNT.
#[derive(Debug)]
pub(crate) struct CountMembers {
    pub(crate) min: u64,
    pub(crate) max: u64,
}

message! { CountMembers { min = 1, max = 2 } }

/// ZPOPMIN.
#[derive(Debug)]
pub(crate) struct PopLowest {
    pub(crate) count: usize,
}

message! { PopLowest { count = 1 } }

/// ZSCORE. The reply has the score without the member.
#[derive(Debug)]
pub(crate) struct FindMember {
    pub(crate) member: Bytes,
}

message! { FindMember { member = 1 } }

/// ZREM.
#[derive(Debug)]
pub(crate) struct RemoveMembers {
    pub(crate) members: Vec<Bytes>,
}

message! { RemoveMembers { members = 1 } }

/// Members of a sorted set, each after its score.
#[derive(Debug, Default)]
pub(crate) struct Members {
    pub(crate) members: Vec<(u64, Bytes)>,
}

message! { Members { members = 15 } }

/// Returns the bytes of the lock and the sorted set.
#[derive(Debug)]
pub(crate) struct ValueSize {}

message! { ValueSize {} }
