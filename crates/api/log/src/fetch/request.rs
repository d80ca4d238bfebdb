//! What a fetch asks for, and what it gets of one partition.

use std::time::Duration;

use bytes::Bytes;
use highwater_types::{LeaderEpoch, NodeId, Offset, ProducerId, TopicId};

use super::ReaderRack;

/// A read of several partitions that this node has.
#[derive(Debug, Default)]
pub struct Fetch {
    pub topics: Vec<(FetchTopic, Vec<FetchPartition>)>,
    /// The most bytes to return; a single larger batch is returned whole.
    pub bytes_max: usize,
    /// The fetch waits until it has this many bytes, `wait` is over, or a partition has an error.
    pub bytes_min: usize,
    /// The longest wait for `bytes_min`.
    pub wait: Duration,
    /// True to read only below the last stable offset.
    pub reads_committed: bool,
    /// Counts the requests. The partition that is read first gets the largest share, so the partitions take turns at
    /// that.
    pub turn: usize,
    /// The rack of the client, if it wants to read from a replica there.
    pub rack: Option<ReaderRack>,
}

/// A topic to read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FetchTopic {
    Name(String),
    Id(TopicId),
}

/// A partition to read.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchPartition {
    pub partition: i32,
    /// The epoch of its leader, if the client knows one.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first offset wanted. Its batch is returned whole, so the result may begin earlier.
    pub offset: i64,
    /// True if the result is to begin at the start of the log when that offset is deleted.
    pub skips_deleted: bool,
    /// The most bytes to return of this partition.
    pub bytes_max: usize,
}

/// What was read from one partition.
#[derive(Debug)]
pub struct Fetched {
    /// Whole batches in order, as slices of the log.
    pub batches: Vec<Bytes>,
    /// The first offset that the partition still holds.
    pub log_start: Offset,
    /// The first offset that is not committed.
    pub high_watermark: Offset,
    /// The first offset whose transaction is undecided; the high watermark if there is none.
    pub last_stable: Offset,
    /// With `reads_committed`: the producer and the first offset of each aborted transaction among the batches.
    pub aborted: Vec<(ProducerId, Offset)>,
    /// With `rack`: the node at which the client is to read instead. Then there are no batches.
    pub other_node: Option<NodeId>,
}
