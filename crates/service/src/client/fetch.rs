//! The operation that reads batches from several partitions of this node, for clients that find the leaders themselves.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_broker::partition::{ReadResult, View};
use highwater_metadata::Access;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, Operation, ProducerId, QuotaKind, TopicId, TopicName};

use super::Client;
use super::lookups::negative_offset;
use crate::fetch::{self, Reads, ReplicaRead};
use crate::topics::check_name;
use crate::{ApiError, Rejection, Result, Subject};

/// The request of [`Client::fetch`].
#[derive(Debug, Default)]
pub struct Fetch {
    /// The partitions, by topic.
    pub topics: Vec<(FetchTopic, Vec<FetchPartition>)>,
    /// The most bytes to return; a single larger batch is returned whole.
    pub bytes_max: usize,
    /// The fetch waits until it has this many bytes, `wait` is over, or a partition has an error.
    pub bytes_min: usize,
    /// The longest wait for `bytes_min`.
    pub wait: Duration,
    /// True to read only below the last stable offset.
    pub reads_committed: bool,
    /// Counts the requests. The partition that is read first gets the largest share, so each request starts with another
    /// one.
    pub turn: usize,
}

/// A topic to read.
#[derive(Debug)]
pub enum FetchTopic {
    /// The topic with this name.
    Name(String),
    /// The topic with this id.
    Id(TopicId),
}

/// A partition to read.
#[derive(Debug, Default)]
pub struct FetchPartition {
    /// Its number.
    pub partition: i32,
    /// The epoch of its leader, if the client knows one.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The first offset wanted. Its batch is returned whole, so the result may begin earlier.
    pub offset: i64,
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
}

type Results = Vec<Result<Fetched, Rejection>>;

impl Client {
    /// Reads partitions, and returns the result for each in the order of the request. The wait for records ends when the
    /// login or the permission for one of the topics is withdrawn; the other topics are still read.
    pub fn fetch<'a>(&'a self, request: &'a Fetch) -> BoxFuture<'a, Vec<Result<Fetched, Rejection>>> {
        Box::pin(async move {
            let known = self.0.router.image();
            let waiting = async { Ok(self.fetch_within(request, request.wait).await) };
            let mut results = match self.0.while_allowed(waiting).await {
                Ok(results) => results,
                Err(_withdrawn) => Box::pin(self.fetch_within(request, Duration::ZERO)).await,
            };
            // A withdrawal during the last read has not ended the wait, and the records may be newer than it.
            if !Arc::ptr_eq(&known, &self.0.router.image()) {
                results = self.reads_of(request).zip(results).map(|(read, result)| read.and(result)).collect();
            }
            let bytes = || results.iter().flatten().flat_map(|fetched| &fetched.batches).map(Bytes::len).sum();
            self.0.pay(QuotaKind::ConsumerByteRate, bytes).await;
            results
        })
    }

    async fn fetch_within(&self, request: &Fetch, wait: Duration) -> Results {
        let (mut partitions, mut rejections) = (Vec::new(), Vec::new());
        for read in self.reads_of(request) {
            rejections.push(read.map(|read| partitions.push(read)).err());
        }
        let allowed = self.0.answer_bytes_max().unwrap_or(usize::MAX);
        let reads = Reads {
            partitions,
            bytes_max: request.bytes_max.min(allowed),
            bytes_min: request.bytes_min.min(allowed),
            // A rejected partition is reported at once.
            wait: if rejections.iter().any(Option::is_some) { Duration::ZERO } else { wait },
            view: if request.reads_committed { View::Stable } else { View::Uncommitted },
            turn: request.turn,
        };
        let mut results = fetch::fetch(&self.0, reads).await.into_iter();
        // The first batch is read whatever its size is.
        let fetched = |read| match fetched(read) {
            whole if allowed > 0 => whole,
            whole => Fetched { batches: Vec::new(), aborted: Vec::new(), ..whole },
        };
        let result = |rejection: Option<Rejection>| match rejection {
            Some(rejection) => Some(Err(rejection)),
            None => Some(results.next()?.map(fetched).map_err(Rejection::from)),
        };
        rejections.into_iter().filter_map(result).collect()
    }

    /// Finds the local replicas of the partitions, in the order of the request.
    fn reads_of(&self, request: &Fetch) -> impl Iterator<Item = Result<ReplicaRead, Rejection>> {
        request.topics.iter().flat_map(move |(topic, partitions)| {
            let name = self.hold_topic(topic);
            partitions.iter().map(move |wanted| {
                let name = name.as_ref().map_err(Clone::clone)?;
                let replica = self.local_leader_in(name, wanted.partition, wanted.leader_epoch)?;
                let from = Offset::from_wire(wanted.offset).ok_or_else(negative_offset)?;
                Ok(ReplicaRead { replica, from, bytes_max: wanted.bytes_max })
            })
        })
    }

    /// Returns the name of a topic, and holds the permission to read it. An error does not disclose the name for an id.
    fn hold_topic(&self, topic: &FetchTopic) -> Result<TopicName, Rejection> {
        let hold = |name: &TopicName| self.0.hold_access("fetch", &Access::topic(Operation::Read, name.as_str()));
        let id = match topic {
            FetchTopic::Name(name) => return Ok(check_name(name).and_then(|name| hold(&name).map(|()| name))?),
            FetchTopic::Id(id) => *id,
        };
        let image = self.0.router.image();
        let unknown =
            || Subject::TopicId.with(ApiError::new(ErrorCode::UnknownTopic, format!("unknown topic id {id}")));
        let name = &image.topic_by_id(id).filter(|topic| !topic.is_internal()).ok_or_else(unknown)?.name;
        hold(name)
            .map_err(|error| ApiError::new(error.code, format!("no permission to read the topic with id {id}")))?;
        Ok(name.clone())
    }
}

fn fetched(read: ReadResult) -> Fetched {
    let ReadResult { batches, log_start, high_watermark, last_stable, aborted, .. } = read;
    let aborted = aborted.into_iter().map(|aborted| (aborted.producer, aborted.first_offset)).collect();
    Fetched { batches, log_start, high_watermark, last_stable, aborted }
}
