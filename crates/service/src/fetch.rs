//! Reads several partitions for one request: divides the answer among them, and waits until it is large enough.
//!
//! Never: copies a batch, as the results are slices of the memory-mapped segments. Spawns a task per partition, as one
//! request waits for all of its partitions together.

use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_broker::partition::{ReadFrom, ReadResult, View};
use highwater_types::{Offset, limits};
use tokio::time::sleep;

use super::Service;
use super::error::ApiError;
use super::local_replica::LocalReplica;
use crate::traces::Delivered;

/// The maximum size of the records in one answer; a larger batch is still returned whole.
const ANSWER_BYTES_MAX: usize = 2 * limits::READ_BYTES_MAX;

/// A read of several partitions.
#[derive(Debug)]
pub(crate) struct Reads {
    /// The partitions.
    pub(crate) partitions: Vec<ReplicaRead>,
    /// The most bytes to return; a single larger batch is returned whole.
    pub(crate) bytes_max: usize,
    /// The read waits until it has this many bytes, `wait` is over, or a partition has an error.
    pub(crate) bytes_min: usize,
    /// The longest wait for `bytes_min`.
    pub(crate) wait: Duration,
    /// Selects the partition that is read first, which gets the largest share.
    pub(crate) turn: usize,
    /// What the reader sees of transactions.
    pub(crate) view: View,
}

/// A partition to read.
#[derive(Debug)]
pub(crate) struct ReplicaRead {
    /// The local replica. The caller has checked that it leads; committed records stay committed under every leader.
    pub(crate) replica: LocalReplica,
    /// The first offset wanted. Its batch is returned whole, so the result may begin earlier.
    pub(crate) from: Offset,
    /// The most bytes to return of this partition.
    pub(crate) bytes_max: usize,
}

/// The result for each partition, in the order of the request.
pub(crate) type FetchResults = Vec<Result<ReadResult, ApiError>>;

/// Reads until the results are large enough, the wait is over, a partition has an error, or the node stops.
pub(crate) async fn fetch(service: &Service, request: Reads) -> FetchResults {
    let results = wait_for_enough(service, &request).await;
    for (ReplicaRead { replica, .. }, result) in request.partitions.iter().zip(&results) {
        if let Ok(result) = result {
            let place = (replica.topic.name.as_str(), replica.partition.get());
            service.tracer().deliver(place, None, Delivered::Batches(&result.batches));
        }
    }
    results
}

async fn wait_for_enough(service: &Service, request: &Reads) -> FetchResults {
    let wait = request.wait.min(Duration::from_millis(limits::READ_WAIT_MS_MAX));
    let mut deadline = Box::pin(sleep(wait));
    loop {
        let results = read_once(request).await;
        let bytes: usize = results.iter().flatten().map(|result| result.bytes).sum();
        let is_enough = results.iter().any(Result::is_err) || bytes >= request.bytes_min;
        if is_enough || wait.is_zero() || results.is_empty() {
            return results;
        }
        tokio::select! {
            has_more = any_changed(&request.partitions, &results) => if !has_more {
                // Reading again would find the same, without waiting. The client's next request gets the reason.
                return results;
            },
            () = &mut deadline => return results,
            () = service.shutdown.requested() => return results,
        }
    }
}

/// Reads all partitions once, without waiting.
async fn read_once(request: &Reads) -> FetchResults {
    let partitions = &request.partitions;
    let mut bytes_left = request.bytes_max.min(ANSWER_BYTES_MAX);
    let mut results: Vec<Option<Result<ReadResult, ApiError>>> = partitions.iter().map(|_| None).collect();
    let (later, sooner) = partitions.split_at(request.turn.checked_rem(partitions.len()).unwrap_or(0));
    let numbered = (later.len()..).zip(sooner).chain((0..).zip(later));
    let mut is_first = true;
    for (index, partition) in numbered {
        let result = read_one(partition, request.view, bytes_left, is_first).await;
        if let Ok(result) = &result {
            bytes_left = bytes_left.saturating_sub(result.bytes);
            is_first &= result.bytes == 0;
        }
        if let Some(slot) = results.get_mut(index) {
            *slot = Some(result);
        }
    }
    results.into_iter().flatten().collect()
}

async fn read_one(
    partition: &ReplicaRead,
    view: View,
    bytes_left: usize,
    is_first: bool,
) -> Result<ReadResult, ApiError> {
    let ReplicaRead { replica, from, bytes_max } = partition;
    let bytes_max = (*bytes_max).min(bytes_left).min(limits::READ_BYTES_MAX);
    let request = ReadFrom { from: *from, bytes_max, bytes_min: 0, wait: Duration::ZERO, may_follow: true };
    let result = replica.handle.read_now(view, request).await?;
    let fits = is_first || result.bytes <= bytes_left;
    Ok(if fits { result } else { ReadResult { batches: Vec::new(), bytes: 0, next_offset: *from, ..result } })
}

/// Resolves to true when one of the partitions has more records than were found, and to false when one has stopped or is
/// no longer led by this node.
async fn any_changed(partitions: &[ReplicaRead], results: &FetchResults) -> bool {
    let changes = partitions.iter().zip(results).filter_map(|(partition, result)| {
        let known = result.as_ref().ok()?.high_watermark;
        Some(changed(&partition.replica, known))
    });
    let mut changes: FuturesUnordered<_> = changes.collect();
    changes.next().await.unwrap_or(false)
}

async fn changed(replica: &LocalReplica, known: Offset) -> bool {
    let (mut committed, mut leadership) = (replica.handle.committed(), replica.handle.leaderships());
    tokio::select! {
        biased;
        grown = committed.wait_for(|committed| *committed > known) => grown.is_ok(),
        _ = leadership.wait_for(|led| !led.serves_writes) => false,
    }
}
