//! What a share consumer asks of the leaders of its partitions, and what it gets.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::{Decoded, Rejection};
use highwater_types::{OffsetRange, TopicId};

/// A partition as the client has named it.
pub type SharePartition = (TopicId, i32);

/// A request in a share session.
#[derive(Debug)]
pub struct ShareRequest {
    pub group: String,
    /// The id that the member has chosen.
    pub member: String,
    /// The place of the request in its session.
    pub epoch: ShareEpoch,
    /// The outcomes of locked records, in the order of their offsets.
    pub acks: BTreeMap<SharePartition, Decoded<Vec<AckBatch>>>,
    /// The wish for more records, if there is one.
    pub fetch: Option<ShareFetch>,
}

/// The place of a request in its share session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareEpoch {
    /// It opens the session, or begins it again.
    Open,
    /// It has this number, counted from 1.
    Next(i32),
    /// It closes the session, which releases all records that are still locked.
    Close,
}

/// The part of a request that asks for records.
#[derive(Debug, Default)]
pub struct ShareFetch {
    /// The partitions that enter the session.
    pub added: Vec<SharePartition>,
    /// The partitions that leave it, even if they are among `added`.
    pub forgotten: Vec<SharePartition>,
    /// The most records; with 0, the request only changes the session.
    pub records_max: usize,
    /// True if the rest of a batch may exceed `records_max`.
    pub completes_batch: bool,
    /// The most bytes to return; a single larger batch is returned whole.
    pub bytes_max: usize,
    /// The request waits until it has this many bytes, or `wait` is over.
    pub bytes_min: usize,
    /// The longest wait for `bytes_min`.
    pub wait: Duration,
}

/// The outcomes of consecutive records.
#[derive(Debug)]
pub struct AckBatch {
    /// The first offset.
    pub first: i64,
    /// The last offset.
    pub last: i64,
    /// One outcome for all offsets, or one for each.
    pub kinds: Vec<AckKind>,
}

/// The outcome of a locked record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckKind {
    /// The batch had no record with this offset.
    Gap,
    /// It is done.
    Accept,
    /// The attempt has failed.
    Release,
    /// It cannot be processed, and becomes a dead letter.
    Reject,
    /// Its lock begins again.
    Renew,
}

#[derive(Debug)]
pub struct ShareAnswer {
    /// The duration of a lock in milliseconds; the shortest if the topics differ.
    pub lock_ms: u64,
    /// The partitions that the request has named, and those with records or an error.
    pub partitions: BTreeMap<SharePartition, ShareResult>,
}

/// The answer for one partition.
#[derive(Debug, Default)]
pub struct ShareResult {
    /// The reason why the outcomes were not taken.
    pub ack_error: Option<Rejection>,
    /// The reason why no records were locked.
    pub fetch_error: Option<Rejection>,
    /// Whole batches in order. They may have other records than the locked ones.
    pub batches: Vec<Bytes>,
    /// The locked records, in order.
    pub locked: Vec<LockedRecords>,
}

/// Consecutive records that were locked for the client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockedRecords {
    pub offsets: OffsetRange,
    /// The number of this attempt, from 1.
    pub delivery_count: u32,
}
