//! One partition of a fetch: what the client wants of it, its replica, and what was read.

use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::traces::Delivered;
use highwater_api_core::{ApiError, Rejection};
use highwater_broker::partition::{ReadError, ReadFrom, ReadResult};
use highwater_types::{ErrorCode, NodeId, Offset, limits};

use super::alarm::{Alarm, Woken};
use super::nearest::leader_of;
use super::{Limits, Lookup};
use crate::local_replica::LocalReplica;
use crate::{FetchPartition, FetchTopic, Fetched, LogService};

/// The maximum size of the records in one answer; a larger batch is still returned whole.
const ANSWER_BYTES_MAX: usize = 2 * limits::READ_BYTES_MAX;

/// The most partitions of a request that wait for the bucket. With more, the cache would evict records unread.
const DOWNLOADS_MAX: usize = 16;

/// After reading this many bytes that did not fit, a request takes its answer for full. Each read verifies a whole batch,
/// and thousands of partitions may be waiting with one.
const DROPPED_BYTES_MAX: usize = 256 << 10;

/// The place of a partition in its request, and what the other partitions have taken.
pub(super) struct Turn<'a> {
    pub(super) index: usize,
    pub(super) woken: &'a Arc<Woken>,
    pub(super) other_bytes: usize,
    pub(super) other_downloads: usize,
    pub(super) dropped_bytes: &'a mut usize,
}

pub(super) struct Partition {
    pub(super) topic: Arc<FetchTopic>,
    pub(super) wanted: FetchPartition,
    /// `None` until the partition is looked up, after an error, and after the client was sent to another node.
    source: Option<Box<Source>>,
    /// True while the partition is in the queue of those to read.
    pub(super) is_due: bool,
    /// The result in the current request.
    pub(super) result: Option<Result<ReadResult, Rejection>>,
    /// The node to which that result sends the client.
    other_node: Option<NodeId>,
    /// Set if that result lacks its records because they are still in the bucket.
    download: Option<Box<Alarm>>,
    /// What the client of a session was last told; `None` if that was nothing, or an error.
    reported: Option<Marks>,
}

struct Source {
    /// The replica could serve the client when it was looked up; committed records stay committed under every leader.
    replica: LocalReplica,
    from: Offset,
    alarm: Option<Alarm>,
}

impl Source {
    fn has_local_records(&self) -> bool {
        let marks = self.replica.handle.watermarks();
        (marks.log_start..marks.committed).contains(&self.from) && !self.replica.handle.is_remote(self.from)
    }

    fn without_records(&self) -> ReadResult {
        let Self { replica, from, .. } = self;
        let last_stable = replica.handle.last_stable();
        let marks = replica.handle.watermarks();
        let log_start = marks.log_start;
        let high_watermark = marks.committed;
        ReadResult { next_offset: *from, log_start, high_watermark, last_stable, ..ReadResult::default() }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Marks {
    log_start: Offset,
    high_watermark: Offset,
    last_stable: Offset,
}

impl Partition {
    pub(super) const fn new(topic: Arc<FetchTopic>, wanted: FetchPartition) -> Self {
        Self {
            topic,
            wanted,
            source: None,
            is_due: false,
            result: None,
            other_node: None,
            download: None,
            reported: None,
        }
    }

    /// Replaces what the client wants. Another epoch and an invalid offset need another lookup.
    pub(super) fn change(&mut self, wanted: FetchPartition) {
        match (&mut self.source, Offset::from_wire(wanted.offset)) {
            (Some(source), Some(from)) if wanted.leader_epoch == self.wanted.leader_epoch => source.from = from,
            _ => self.source = None,
        }
        self.wanted = wanted;
    }

    pub(super) fn reset(&mut self) {
        (self.source, self.result, self.download) = (None, None, None);
    }

    fn found(&self) -> Option<&ReadResult> {
        self.result.as_ref()?.as_ref().ok()
    }

    pub(super) fn replica(&self) -> Option<&LocalReplica> {
        self.source.as_ref().map(|source| &source.replica)
    }

    /// Returns whether the result is an error, or sends the client to another node. Damage is reported only
    /// after the wait, because clients ask again at once.
    pub(super) const fn is_urgent(&self) -> bool {
        self.other_node.is_some() || matches!(&self.result, Some(Err(rejection)) if !rejection.error.is_unreadable())
    }

    /// Returns 1 if the partition waits for the bucket, and else 0.
    pub(super) fn downloads(&self) -> usize {
        self.download.is_some().into()
    }

    /// Returns the size of the records in the result.
    pub(super) fn bytes(&self) -> usize {
        self.found().map_or(0, |found| found.bytes)
    }

    /// Reads the partition, without waiting for the bucket.
    pub(super) async fn read(&mut self, limits: Limits<'_>, turn: Turn<'_>, lookup: &mut Lookup<'_>) {
        (self.other_node, self.download) = (None, None);
        self.result = Some(self.try_read(limits, turn, lookup).await);
    }

    async fn try_read(
        &mut self,
        Limits { bytes_max: allowed, view, nearby }: Limits<'_>,
        Turn { index, woken, other_bytes, other_downloads, dropped_bytes }: Turn<'_>,
        lookup: &mut Lookup<'_>,
    ) -> Result<ReadResult, Rejection> {
        let mut source = self.take_source(lookup)?;
        if self.wanted.skips_deleted {
            source.from = source.from.max(source.replica.log_start());
        }
        let from = source.from;
        let handle = &source.replica.handle;
        if let Some(nearby) = nearby
            && let Some(node) = nearby.other_node(&source.replica, from)?
        {
            return Ok(self.send_to(node, &source));
        }
        let bytes_left = allowed.unwrap_or(0).min(ANSWER_BYTES_MAX).saturating_sub(other_bytes);
        let bytes_max = self.wanted.bytes_max.min(bytes_left).min(limits::READ_BYTES_MAX);
        let request = ReadFrom { from, bytes_max, bytes_min: 0, wait: Duration::ZERO, may_follow: true };
        let is_first = other_bytes == 0 && allowed.is_some();
        let skips_remote = other_downloads >= DOWNLOADS_MAX || bytes_left == 0 && !is_first;
        let skips_local = *dropped_bytes >= DROPPED_BYTES_MAX && !is_first;
        if skips_remote && handle.is_remote(from) || skips_local && source.has_local_records() {
            return Ok(self.source.insert(source).without_records());
        }
        let found = match handle.read_available(view, request).await {
            // After an error, some clients drop the records of the other partitions too.
            Err(error) if error.code() == ErrorCode::BucketUnavailable => {
                self.download = Alarm::for_download(handle, from, index, woken).map(Box::new);
                source.without_records()
            }
            Err(ReadError::OffsetOutOfRange { .. } | ReadError::NotLeader { .. })
                if nearby.is_some() && !handle.leadership().serves_writes =>
            {
                return Ok(self.send_to(leader_of(&source.replica)?, &source));
            }
            found => found.map_err(ApiError::from)?,
        };
        self.source = Some(source);
        if found.bytes <= bytes_left || is_first {
            return Ok(found);
        }
        *dropped_bytes += found.bytes;
        Ok(ReadResult { batches: Vec::new(), bytes: 0, next_offset: from, aborted: Vec::new(), ..found })
    }

    /// Returns a result without records, which sends the client to another node.
    fn send_to(&mut self, node: NodeId, source: &Source) -> ReadResult {
        (self.other_node, self.reported) = (Some(node), None);
        source.without_records()
    }

    /// Returns the known replica if its alarm confirms its leadership, and looks the partition up otherwise.
    fn take_source(&mut self, lookup: &mut Lookup<'_>) -> Result<Box<Source>, Rejection> {
        if let Some(mut source) = self.source.take() {
            source.alarm = source.alarm.take().and_then(Alarm::rearm);
            if source.alarm.is_some() {
                return Ok(source);
            }
        }
        let (replica, from) = lookup(&self.topic, &self.wanted)?;
        Ok(Box::new(Source { replica, from, alarm: None }))
    }

    pub(super) fn needs_alarm(&self) -> bool {
        self.source.as_ref().is_some_and(|source| source.alarm.is_none())
    }

    /// Arms an alarm for what happens after the last read. Returns false if the replica no longer serves this client.
    pub(super) fn arm(&mut self, index: usize, may_follow: bool, woken: &Arc<Woken>) -> bool {
        let (Some(source), Some(Ok(found))) = (&mut self.source, &self.result) else { return false };
        source.alarm = Alarm::new(
            &source.replica.handle,
            self.wanted.leader_epoch,
            may_follow,
            found.high_watermark,
            index,
            woken,
        );
        source.alarm.is_some()
    }

    /// Replaces a result by the rejection, if a lookup now fails.
    pub(super) fn verify(&mut self, lookup: &mut Lookup<'_>) {
        if self.found().is_some()
            && let Err(rejection) = lookup(&self.topic, &self.wanted)
        {
            (self.source, self.result) = (None, Some(Err(rejection)));
        }
    }

    /// Returns whether the next request can leave the partition to its alarm, because the client has all its records.
    pub(super) fn is_idle(&self) -> bool {
        let both = self.source.as_ref().zip(self.found());
        both.is_some_and(|(source, found)| source.alarm.is_some() && source.from >= found.high_watermark)
    }

    /// Returns whether the start of the log differs from what the client was told. No alarm goes off for that.
    pub(super) fn has_new_log_start(&self) -> bool {
        let both = self.source.as_ref().zip(self.reported);
        both.is_some_and(|(source, reported)| source.replica.log_start() != reported.log_start)
    }

    /// Takes the result for an answer, unless it has no records, no error, and the offsets that the client knows.
    pub(super) fn deliver(&mut self, service: &LogService) -> Option<Result<Fetched, Rejection>> {
        self.download = None;
        let result = self.result.take()?;
        let reported = self.reported.take();
        let ReadResult { batches, log_start, high_watermark, last_stable, aborted, .. } = match result {
            Ok(found) => found,
            Err(rejection) => return Some(Err(rejection)),
        };
        self.reported = Some(Marks { log_start, high_watermark, last_stable });
        if batches.is_empty() && self.reported == reported {
            return None;
        }
        if let Some(replica) = self.replica() {
            let place = (replica.topic.name.as_str(), replica.partition.get());
            service.tracer().deliver(place, None, Delivered::Batches(&batches));
        }
        let aborted = aborted.into_iter().map(|aborted| (aborted.producer, aborted.first_offset)).collect();
        Some(Ok(Fetched { batches, log_start, high_watermark, last_stable, aborted, other_node: self.other_node }))
    }
}
