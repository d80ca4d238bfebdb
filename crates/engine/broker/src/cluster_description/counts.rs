//! The counts of all topics and queue groups, with one request to each node instead of one to each partition. Each node
//! reports what it leads.
//!
//! Never: reads a record, asks a quorum, or wakes a queue group. While a leader changes, its part may be missing.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_proto::internal::v1::{DescribeReplicas, LedPartition, LedQueue, ReplicaDescription, ReplicasDescribed};
use highwater_types::{Holes, NodeId, Offset, OffsetRange, TopicPartition};

use super::known_counts::Known;
use super::{ClusterDescription, of_each, wire};
use crate::partition::PartitionHandle;
use crate::router::Held;

/// The time for which a scrape waits for other nodes.
const HELD_TIMEOUT: Duration = Duration::from_millis(700);

/// The counts of a partition, as its leader reports them.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PartitionCounts {
    /// The committed offsets that it holds.
    pub held: OffsetRange,
    /// The gaps that it remembers, including those that retention has passed. Older nodes count with these alone.
    pub gaps: Vec<OffsetRange>,
    /// The offsets without a committed record; only the gaps unless the holes were requested.
    pub holes: Holes,
    /// The committed records that it holds.
    pub records: u64,
    /// The records that were ever committed.
    pub written: u64,
    /// The size of the leader's replica.
    pub size_bytes: u64,
    /// The space that this replica took on its disk when it was last measured.
    pub disk_bytes: Option<u64>,
    /// The counts of its queue groups.
    pub queues: Vec<LedQueue>,
}

impl PartitionCounts {
    fn of(handle: &PartitionHandle, with_holes: bool) -> Self {
        let (marks, image) = (handle.watermarks(), handle.queues().image());
        let activity = handle.queues().activity();
        let queues = image.queues().map(|(group, queue)| {
            let (workers, load) = (activity.workers(group), activity.load(group));
            LedQueue {
                group: group.to_string(),
                open: handle.own_open_messages(group, queue),
                dead: queue.dead_count() as u64,
                acked: queue.counts().0,
                pause: queue.pause().map(|pause| pause.reason.to_string()),
                workers: Some(workers.all),
                pinned_workers: workers.pinned,
                delayed: load.map(|load| load.delayed as u64),
                leased: load.map_or(0, |load| load.leased as u64),
                is_share_group: queue.config().is_share_group(),
            }
        });
        let (held, holes) = (OffsetRange::new(marks.log_start, marks.committed), handle.holes());
        Self {
            held,
            records: holes.records(held),
            written: handle.written_count(),
            holes: if with_holes { holes.within(held) } else { Holes::default() },
            gaps: handle.remembered_gaps(),
            size_bytes: handle.size_bytes(),
            disk_bytes: handle.log().disk_bytes(),
            queues: queues.collect(),
        }
    }

    /// Returns the counts of a partition whose log is about to be closed. Workers that have polled it will be forgotten.
    pub(crate) fn of_unused(handle: &PartitionHandle) -> Self {
        let mut counts = Self::of(handle, true);
        for queue in &mut counts.queues {
            queue.workers = Some(0);
            queue.pinned_workers = 0;
        }
        counts
    }

    pub(super) fn from_wire(led: LedPartition) -> Option<(TopicPartition, Self)> {
        let held = OffsetRange::new(Offset::new(led.log_start)?, Offset::new(led.high_watermark)?);
        let gaps = wire::gaps(&led.gaps);
        let counts = Self {
            held,
            holes: wire::holes(&led.holes, &led.gaps),
            records: led.records.unwrap_or_else(|| held.records(&gaps)),
            written: led.written.unwrap_or_else(|| OffsetRange::new(Offset::ZERO, held.end).records(&gaps)),
            gaps,
            size_bytes: led.size_bytes,
            disk_bytes: led.disk_bytes,
            queues: led.queues,
        };
        Some((wire::partition(&led.key)?, counts))
    }

    pub(super) fn into_wire(self, id: TopicPartition) -> LedPartition {
        LedPartition {
            key: wire::key(id),
            log_start: self.held.start.get(),
            high_watermark: self.held.end.get(),
            size_bytes: self.size_bytes,
            disk_bytes: self.disk_bytes,
            queues: self.queues,
            records: Some(self.records),
            written: Some(self.written),
            holes: self.holes.to_numbers(),
            gaps: self.gaps.iter().flat_map(|gap| [gap.start.get(), gap.end.get()]).collect(),
        }
    }
}

impl ClusterDescription {
    /// Returns the number of nodes that answered, and the counts of the partitions that they lead. The lag of groups needs
    /// their holes.
    pub async fn count_partitions(
        &self,
        with_holes: bool,
        with_disk_use: bool,
    ) -> (usize, HashMap<TopicPartition, PartitionCounts>) {
        let request = DescribeReplicas { with_led_partitions: true, with_holes, with_disk_use, ..Default::default() };
        let request = &DescribeReplicas { only_node: true, ..request };
        let others = self.others();
        self.known_counts.keep_only(&others);
        let reports = of_each(others, |node| self.counts_of(node, request)).await;
        let own = self.answer(request).await.led_partitions;
        // By partition, because an old leader and a new one may both report.
        let all = reports.iter().flat_map(|known| &known.partitions).cloned().chain(own);
        (reports.len() + 1, all.filter_map(PartitionCounts::from_wire).collect())
    }

    async fn counts_of(&self, node: NodeId, request: &DescribeReplicas) -> Option<Arc<Known>> {
        let before = self.known_counts.of(node);
        let request = DescribeReplicas { known_digests: before.digests.clone(), ..request.clone() };
        let answer = self.ask_one(node, request).await?;
        let known = Arc::new(before.with_changes(answer.led_digests, answer.led_partitions));
        self.known_counts.set(node, Arc::clone(&known));
        Some(known)
    }

    /// Returns the holes of partitions, each from the first replica that has committed up to the given end, and so knows all
    /// holes before it. A partition is left out if no such replica answers.
    pub async fn holes(&self, mut ends: HashMap<TopicPartition, Offset>) -> HashMap<TopicPartition, Holes> {
        let local = |(id, end): (&TopicPartition, &Offset)| {
            let held = self.router.held_partition(*id).filter(|local| local.watermarks().committed >= *end)?;
            Some((*id, holes_of(held)?))
        };
        let mut found: HashMap<TopicPartition, Holes> = ends.iter().filter_map(local).collect();
        ends.retain(|id, _| !found.contains_key(id));
        if ends.is_empty() {
            return found;
        }
        let ids: Vec<TopicPartition> = ends.keys().copied().collect();
        let keys = ids.iter().copied().map(wire::key).collect();
        let request = DescribeReplicas { keys, with_holes: true, ..Default::default() };
        let mut answers: FuturesUnordered<_> =
            self.other_holders(&ids).into_iter().map(|node| self.ask([node].into(), &request)).collect();
        while !ends.is_empty()
            && let Some(answer) = answers.next().await
        {
            for replica in answer.into_iter().flat_map(|(_, described)| described.replicas) {
                let is_far_enough =
                    |id: &TopicPartition| ends.get(id).is_some_and(|end| end.get() <= replica.high_watermark);
                if let Some(id) = wire::partition(&replica.key).filter(is_far_enough) {
                    ends.remove(&id);
                    found.insert(id, wire::holes(&replica.holes, &replica.gaps));
                }
            }
        }
        found
    }

    /// Returns the committed offsets of partitions and their holes, with one request to each node. A partition is left out if
    /// its leader does not answer soon.
    pub async fn held_records(&self, ids: BTreeSet<TopicPartition>) -> HashMap<TopicPartition, (OffsetRange, Holes)> {
        let mut found = HashMap::new();
        if ids.is_empty() {
            return found;
        }
        let ids = Vec::from_iter(ids);
        let keys = ids.iter().copied().map(wire::key).collect();
        let request = DescribeReplicas { keys, with_holes: true, ..Default::default() };
        let answers: FuturesUnordered<_> =
            self.other_holders(&ids).into_iter().map(|node| self.ask([node].into(), &request)).collect();
        let others: Vec<_> = answers.take_until(tokio::time::sleep(HELD_TIMEOUT)).concat().await;
        let reports = others.into_iter().map(|(_, described)| described).chain([self.answer(&request).await]);
        let mut led: Vec<_> = reports.flat_map(|described| described.replicas).filter(|it| it.serves).collect();
        // An old leader and a new one may both report.
        led.sort_by_key(|replica| replica.term);
        for replica in led {
            let held = Offset::new(replica.log_start).zip(Offset::new(replica.high_watermark));
            if let (Some(id), Some((start, end))) = (wire::partition(&replica.key), held) {
                found.insert(id, (OffsetRange::new(start, end), wire::holes(&replica.holes, &replica.gaps)));
            }
        }
        found
    }

    /// Adds the holes to the descriptions of this node's replicas.
    pub(super) fn add_holes(&self, replicas: &mut [ReplicaDescription]) {
        for replica in replicas {
            let held = wire::partition(&replica.key).and_then(|id| self.router.held_partition(id));
            replica.holes = held.and_then(holes_of).map(|holes| holes.to_numbers()).unwrap_or_default();
        }
    }

    pub(super) async fn ask_all(&self, request: DescribeReplicas) -> Vec<ReplicasDescribed> {
        let request = DescribeReplicas { only_node: true, ..request };
        let others = self.ask(self.others(), &request).await;
        let own = self.answer(&request).await;
        others.into_iter().map(|(_, report)| report).chain([own]).collect()
    }

    pub(super) fn led_partitions(&self, with_holes: bool) -> Vec<LedPartition> {
        let counts_of = |held: Held| match held {
            Held::Open(handle) => handle.scope().call(|| PartitionCounts::of(&handle, with_holes)),
            Held::Dormant(summary) if with_holes => Some(summary.counts.clone()),
            Held::Dormant(summary) => Some(PartitionCounts { holes: Holes::default(), ..summary.counts.clone() }),
        };
        let led = self.router.led_partitions().into_iter();
        led.filter_map(|(id, held)| Some(counts_of(held)?.into_wire(id))).collect()
    }
}

fn holes_of(held: Held) -> Option<Holes> {
    match held {
        Held::Open(handle) => handle.scope().call(|| handle.holes()),
        Held::Dormant(summary) => Some(summary.counts.holes.clone()),
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, TopicId};
    use prost::Message as _;

    use super::*;

    /// `LedPartition` as nodes of 0.2.0 have it.
    #[derive(Clone, PartialEq, prost::Message)]
    struct WithoutGaps {
        #[prost(bytes, tag = "1")]
        key: Vec<u8>,
        #[prost(uint64, tag = "2")]
        log_start: u64,
        #[prost(uint64, tag = "3")]
        high_watermark: u64,
        #[prost(uint64, tag = "4")]
        size_bytes: u64,
        #[prost(message, repeated, tag = "5")]
        queues: Vec<LedQueue>,
    }

    #[test]
    fn a_node_that_does_not_know_the_gaps_exchanges_the_other_counts() {
        let range = |start, end| OffsetRange::new(Offset::new(start).unwrap(), Offset::new(end).unwrap());
        let id = TopicPartition { topic: TopicId::new(uuid::Uuid::from_u128(7)), partition: PartitionId::new(2) };
        let queues = vec![LedQueue { group: "billing".to_owned(), open: 3, ..Default::default() }];
        let (held, gaps, holes) = (range(5, 900), vec![range(10, 800)], Holes::from_iter([range(10, 801)]));
        let counts =
            PartitionCounts { held, gaps, holes, records: 104, written: 109, size_bytes: 64, disk_bytes: None, queues };
        let decode = |bytes: &[u8]| PartitionCounts::from_wire(LedPartition::decode(bytes).unwrap());
        let sent = counts.clone().into_wire(id).encode_to_vec();
        assert_eq!(decode(&sent), Some((id, counts.clone())));
        let returned = WithoutGaps::decode(sent.as_slice()).unwrap().encode_to_vec();
        let (gaps, holes) = Default::default();
        let by_offsets = PartitionCounts { gaps, holes, records: 895, written: 900, ..counts.clone() };
        assert_eq!(decode(&returned), Some((id, by_offsets)));
        let with_gaps = LedPartition { records: None, written: None, holes: Vec::new(), ..counts.into_wire(id) };
        let (_, counts) = decode(&with_gaps.encode_to_vec()).unwrap();
        assert_eq!((counts.records, counts.written, counts.holes.records(held)), (105, 110, 105));
    }
}
