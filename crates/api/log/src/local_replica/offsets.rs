//! Finds offsets in a partition: its ends, records by their timestamps, and the ends of leader epochs.

use std::time::Duration;

use highwater_api_core::error::ApiError;
use highwater_broker::partition::{Position, ReadFrom, View};
use highwater_broker::planted::{Bug, is_planted};
use highwater_types::batch::BatchHeader;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, Timestamp};

use super::LocalReplica;

/// The position of a wanted offset, as in Kafka's admin client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The first record that the partition still holds.
    Earliest,
    /// After the last committed record; for a reader of committed records, the last stable offset. Clients also read up to
    /// this offset, so it must not be the earlier one at which the readers of other protocols start.
    Latest,
    /// The first record on the leader's disk.
    EarliestLocal,
    /// The last offset in the bucket.
    LatestTiered,
    /// The offset at which the next upload begins.
    EarliestPendingUpload,
    /// The first record with the largest timestamp.
    MaxTimestamp,
    /// The first record with this timestamp or a later one.
    Timestamp(Timestamp),
}

type Record = Option<(Offset, Timestamp)>;

impl LocalReplica {
    /// Finds an offset, with the timestamp of its record if that was looked up; `None` if no record matches.
    pub async fn find_offset(
        &self,
        spec: OffsetSpec,
        reads_committed: bool,
    ) -> Result<Option<(Offset, Option<Timestamp>)>, ApiError> {
        let end = || if reads_committed { self.handle.last_stable() } else { Offset::MAX };
        let record = match spec {
            OffsetSpec::Earliest => return Ok(Some((self.handle.resolve(Position::Start).await?.offset, None))),
            OffsetSpec::Latest => return Ok(Some((self.handle.resolve(Position::End).await?.offset.min(end()), None))),
            OffsetSpec::EarliestLocal => return Ok(Some((self.handle.remote_part().local_start, None))),
            OffsetSpec::LatestTiered => {
                let uploaded = Some(self.handle.remote_part().offsets).filter(|offsets| !offsets.is_empty());
                return Ok(uploaded.and_then(|offsets| Offset::new(offsets.end.get() - 1)).map(|last| (last, None)));
            }
            OffsetSpec::EarliestPendingUpload => {
                return Ok(self.topic.settings.tiering().map(|_| (self.handle.remote_part().offsets.end, None)));
            }
            OffsetSpec::MaxTimestamp => self.newest_record().await?,
            OffsetSpec::Timestamp(timestamp) => self.record_since(timestamp).await?,
        };
        Ok(record.filter(|(offset, _)| *offset < end()).map(|(offset, timestamp)| (offset, Some(timestamp))))
    }

    /// Returns the first record that is not older than `timestamp`; `None` if all are older.
    async fn record_since(&self, timestamp: Timestamp) -> Result<Record, ApiError> {
        let resolved = self.handle.resolve(Position::Timestamp(timestamp)).await?;
        Ok(resolved.timestamp.map(|timestamp| (resolved.offset, timestamp)))
    }

    /// Returns the first record with the largest timestamp, by binary search between a timestamp that a record reaches
    /// and one that none reaches.
    async fn newest_record(&self) -> Result<Record, ApiError> {
        let Some(mut newest) = self.late_record().await? else { return Ok(None) };
        let mut none_from = i64::MAX;
        while newest.1.as_ms() < none_from.saturating_sub(1) {
            let known = newest.1.as_ms();
            let middle = known + (none_from - known) / 2;
            match self.record_since(Timestamp::from_ms(middle)).await? {
                Some(newer) => newest = newer,
                None => none_from = middle,
            }
        }
        Ok(Some(newest))
    }

    /// Returns a record with which that search can begin. None in the bucket is later, if possible, so that the steps of
    /// the search need no downloads.
    async fn late_record(&self) -> Result<Record, ApiError> {
        let uploaded = self.handle.newest_uploaded().map(Timestamp::as_ms).filter(|ms| *ms > 0);
        for ms in [uploaded.map(|ms| ms.saturating_add(1)), uploaded, Some(0)].into_iter().flatten() {
            if let found @ Some(_) = self.record_since(Timestamp::from_ms(ms)).await? {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Returns the last leader epoch up to `epoch`, and the end of its records; `None` if this node does not know
    /// `epoch`. Epochs never decrease within a log, so the end is found by binary search.
    ///
    /// An epoch ends only where a record of a later one begins. A consumer whose position is beyond the end assumes that
    /// the log was truncated, and librdkafka then drops the records that it has fetched and not yet delivered. But a
    /// position in the gap of a power loss, or among batches that compaction has emptied, is valid: these offsets are
    /// never reused.
    ///
    /// Every consumer asks after every change of leader, so the bucket is not searched: an epoch that ends there is
    /// reported to end where the disk begins. No position before that can have been truncated.
    pub async fn end_of_epoch(&self, epoch: LeaderEpoch) -> Result<Option<(LeaderEpoch, Offset)>, ApiError> {
        let current = self.leader_epoch();
        if epoch > current || epoch.get() < 0 {
            return Ok(None);
        }
        let end = self.handle.resolve(Position::End).await?.offset;
        if epoch == current {
            return Ok(Some((current, end)));
        }
        let mut low = self.handle.remote_part().local_start.min(end);
        let mut high = end;
        let mut last = epoch;
        // Batches below `low` have no later epoch; all batches from `high` on do.
        while low < high {
            let middle = low.saturating_add(high.records_since(low) / 2);
            let header = self.first_header(View::Stored, middle).await?;
            match header.leader_epoch > epoch {
                true => high = header.base_offset.max(low),
                false => {
                    last = header.leader_epoch;
                    low = header.next_offset();
                }
            }
        }
        if low < end && !is_planted(Bug::GapTruncates) {
            // This view has an empty batch only if no record follows.
            let next = self.first_header(View::Uncommitted, low).await?;
            low = if next.record_count == 0 { next.next_offset() } else { next.base_offset.max(low) };
        }
        Ok(Some((last, low)))
    }

    async fn first_header(&self, view: View, from: Offset) -> Result<BatchHeader, ApiError> {
        let request = ReadFrom { from, bytes_max: 1, bytes_min: 0, wait: Duration::ZERO, may_follow: true };
        let result = self.handle.read_now(view, request).await?;
        let missing =
            || ApiError::new(ErrorCode::LeaderUnavailable, "the log changed while it was searched; try again");
        let batch = result.batches.first().ok_or_else(missing)?;
        Ok(BatchHeader::read(batch)?)
    }
}
