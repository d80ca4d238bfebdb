//! The lag of consumer groups: in records, and in time by the timestamp of the first unread record.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::stream::{self, StreamExt};
use highwater_groups::consumer::GroupId;
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, OffsetRange, TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use crate::GroupService;

/// The time limit for one partition's answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The time that a scrape spends on the ages of unread records.
const AGES_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum number of partitions that are queried concurrently.
const LOOKUPS_MAX: usize = 16;
/// The most further reads that search for the first unread record.
const READS_MAX: usize = 4;

/// The lag of a consumer group in one partition.
#[derive(Clone, Debug)]
pub struct GroupLag {
    /// The consumer group.
    pub group: GroupId,
    pub topic: TopicName,
    pub at: TopicPartition,
    /// The next record that it reads; `None` if it has not committed yet.
    pub committed: Option<Offset>,
    /// The number of unread records.
    pub records: u64,
    /// The age of the first of them in milliseconds; `None` when that is not known.
    pub ms: Option<u64>,
}

/// The lag of a reader in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lag {
    /// The offsets that the partition holds.
    pub(crate) range: OffsetRange,
    pub records: u64,
    pub(crate) ms: Option<u64>,
}

impl GroupService {
    /// Returns the lag of a reader whose next record is at `next`; a reader without an offset starts at the first
    /// record. Returns `None` when the partition's leader does not answer.
    pub async fn lag_of(&self, at: TopicPartition, next: Option<Offset>) -> Option<Lag> {
        // The search for a missing leader would take seconds, for each partition.
        timeout(LOOKUP_TIMEOUT, self.look_up_lag(at, next)).await.ok()?
    }

    async fn look_up_lag(&self, at: TopicPartition, next: Option<Offset>) -> Option<Lag> {
        let topic = self.router.image().topic_by_id(at.topic)?.name.clone();
        let request = |offset: Offset| v1::ReadRequest {
            topic: topic.to_string(),
            partition: at.partition.get(),
            from: Some(v1::Position { at: Some(v1::position::At::Offset(offset.to_wire())) }),
            form: v1::Form::Records.into(),
            bytes_max: 1,
            ..v1::ReadRequest::default()
        };
        let from = next.unwrap_or(Offset::ZERO);
        let read = match self.fetch(&request(from), true).await {
            Err(error) if error.code == ErrorCode::OffsetOutOfRange => {
                let valid = error.valid?;
                if from >= valid.end {
                    return Some(Lag { range: valid, records: 0, ms: Some(0) });
                }
                self.fetch(&request(valid.start), true).await
            }
            read => read,
        };
        let mut response = read.ok()?.answer.message;
        let range =
            OffsetRange::new(Offset::from_wire(response.log_start)?, Offset::from_wire(response.high_watermark)?);
        let from = from.max(range.start);
        let mut records = 0;
        if from < range.end {
            let holes = self.cluster_description.holes([(at, range.end)].into()).await.remove(&at)?;
            records = holes.records_from(range, from);
            // Reads that start at offsets without records may return none. The counts tell how far those reach at least.
            let mut read_from = from;
            for _ in 0..READS_MAX {
                if records == 0 || !response.records.is_empty() || !response.unreadable.is_empty() {
                    break;
                }
                let next = Offset::from_wire(response.next_offset)?;
                if next >= range.end {
                    records = 0;
                } else if next <= read_from {
                    // The unread records are behind an open transaction.
                    break;
                } else {
                    read_from = holes.after_first(OffsetRange::new(next, range.end), 1).saturating_sub(1);
                    response = self.fetch(&request(read_from), true).await.ok()?.answer.message;
                }
            }
        }
        let stored = response.records.first().and_then(|record| record.timestamp_ms);
        let now = self.clock.now().as_ms();
        let ms = match records {
            0 => Some(0),
            _ => stored.map(|stored| u64::try_from(now.saturating_sub(stored)).unwrap_or(0)),
        };
        Some(Lag { range, records, ms })
    }

    /// Returns the consumer groups that this node coordinates, with the number of members of each.
    pub fn coordinated_groups(&self) -> Vec<(GroupId, usize)> {
        let images = self.router.led_group_images();
        images.iter().flat_map(|image| image.groups().map(|(id, group)| (id.clone(), group.members.len()))).collect()
    }

    /// Returns the number of partitions that groups read, and the lag in up to `partitions_max` of them.
    pub async fn group_lags(&self, partitions_max: usize) -> (usize, Vec<GroupLag>) {
        let metadata = self.router.image();
        let mut chosen = Vec::new();
        let mut count = 0;
        for image in self.router.led_group_images() {
            for (group, known) in image.groups() {
                let positions = known.positions(|name| metadata.topic(name).map(|topic| topic.id));
                count += positions.len();
                let left = partitions_max - chosen.len();
                chosen.extend(positions.into_iter().take(left).map(|(at, offset)| (group.clone(), at, offset)));
            }
        }
        let held = self.cluster_description.held_records(chosen.iter().map(|(_, at, _)| *at).collect()).await;
        let lag = |(group, at, committed): (GroupId, TopicPartition, Option<Offset>)| {
            let (range, holes) = held.get(&at)?;
            let records = holes.records_from(*range, committed.unwrap_or(range.start));
            let topic = metadata.topic_by_id(at.topic)?.name.clone();
            Some(GroupLag { group, topic, at, committed, records, ms: (records == 0).then_some(0) })
        };
        let mut lags: Vec<GroupLag> = chosen.into_iter().filter_map(lag).collect();
        self.add_ages(&mut lags).await;
        (count, lags)
    }

    /// Reads the first unread record once for each position, those with the largest lag first, as far as the time allows.
    async fn add_ages(&self, lags: &mut [GroupLag]) {
        let behind = lags.iter().filter(|lag| lag.records > 0);
        let positions: BTreeSet<_> = behind.map(|lag| (Reverse(lag.records), lag.at, lag.committed)).collect();
        let look_up = async |(_, at, committed): (Reverse<u64>, TopicPartition, Option<Offset>)| {
            ((at, committed), self.look_up_lag(at, committed).await)
        };
        let lookups = stream::iter(positions).map(look_up).buffer_unordered(LOOKUPS_MAX);
        let found: BTreeMap<_, _> = lookups.take_until(sleep(AGES_TIMEOUT)).collect().await;
        for lag in lags {
            if let Some(Some(read)) = found.get(&(lag.at, lag.committed)) {
                lag.records = read.records;
                lag.ms = read.ms;
            }
        }
    }
}
