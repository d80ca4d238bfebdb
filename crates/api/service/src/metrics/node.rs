//! Metrics of the node: its disk, its memory budgets, and the partitions that it holds.
//!
//! Owns: the selection of values that are shown, and their names.
//!
//! Never: slows down the node. It takes no lock that a write waits for, and reads large numbers of partitions on a
//! blocking thread instead of a thread that serves requests.

use futures_util::future::BoxFuture;
use highwater_broker::partition::RemotePart;
use highwater_broker::raft::Leadership;
use highwater_broker::router::{Held, PartitionSummary, Router};
use highwater_runtime as runtime;
use highwater_runtime::admission::ByteBudget;
use highwater_storage::Identity;
use highwater_types::{LeaderEpoch, Offset, PartitionId, TopicName, Watermarks};
use tokio::sync::watch;

use super::{Family, Labels, Source, Value};

/// The node without its fronts. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct NodeSource {
    identity: Identity,
    router: Router,
    metadata: watch::Receiver<Leadership>,
    produce: ByteBudget,
    readers: ByteBudget,
}

/// All values that are shown, read together.
#[derive(Clone, Debug)]
struct Reading {
    /// The node and its cluster.
    identity: Identity,
    /// The free space of the disk.
    disk_free_bytes: u64,
    disk_size_bytes: u64,
    /// The free space below which records are refused.
    disk_floor_bytes: u64,
    /// True if records are refused for lack of space.
    is_disk_full: bool,
    /// The bytes of produce requests in progress.
    produce_in_flight_bytes: usize,
    /// The limit for these bytes.
    produce_budget_bytes: usize,
    /// The bytes of answers that clients have not received yet.
    readers_held_bytes: usize,
    /// The limit for these bytes.
    readers_budget_bytes: usize,
    /// True if this node is the controller.
    leads_metadata: bool,
    /// The number of partitions whose logs are closed.
    dormant: usize,
    /// The partitions that this node holds.
    partitions: Vec<PartitionReading>,
}

/// The values of a partition that this node holds.
#[derive(Clone, Debug)]
struct PartitionReading {
    topic: TopicName,
    partition: PartitionId,
    /// The start and the ends of its log.
    watermarks: Watermarks,
    /// Its part in the bucket, if its topic uses tiered storage.
    remote: Option<RemotePart>,
    /// The first offset whose transaction is undecided.
    last_stable: Offset,
    /// The offset below which it is compacted.
    compacted_below: Offset,
    /// The start of its latest gap.
    missing_from: Option<Offset>,
    /// The size of its log.
    size_bytes: u64,
    /// The space that its files take.
    disk_bytes: u64,
    /// True if this node leads it.
    is_leader: bool,
    epoch: LeaderEpoch,
}

impl NodeSource {
    /// Creates the source from the node, the leadership of its metadata, and the budgets for produce requests and
    /// readers.
    pub(crate) const fn new(
        identity: Identity,
        router: Router,
        metadata: watch::Receiver<Leadership>,
        produce: ByteBudget,
        readers: ByteBudget,
    ) -> Self {
        Self { identity, router, metadata, produce, readers }
    }

    fn read(&self) -> Reading {
        let gate = self.router.disk_gate();
        Reading {
            identity: self.identity,
            disk_free_bytes: gate.free_bytes(),
            disk_size_bytes: gate.total_bytes(),
            disk_floor_bytes: gate.floor_bytes(),
            is_disk_full: gate.check().is_err(),
            produce_in_flight_bytes: self.produce.total().saturating_sub(self.produce.available()),
            produce_budget_bytes: self.produce.total(),
            readers_held_bytes: self.readers.total().saturating_sub(self.readers.available()),
            readers_budget_bytes: self.readers.total(),
            leads_metadata: self.metadata.borrow().is_leader,
            dormant: self.router.dormant_count(),
            partitions: self.partitions(),
        }
    }

    fn partitions(&self) -> Vec<PartitionReading> {
        let image = self.router.image();
        let held = self.router.held_partitions().into_iter();
        let readings = held.filter_map(|(id, held)| {
            // A topic that is being deleted no longer has a name.
            let topic = image.topic_by_id(id.topic)?;
            let handle = match held {
                Held::Open(handle) => handle,
                Held::Dormant(summary) => {
                    return Some(PartitionReading::of_dormant(&topic.name, id.partition, &summary));
                }
            };
            handle.scope().call(|| PartitionReading {
                topic: topic.name.clone(),
                remote: topic.settings.tiering().map(|_| handle.remote_part()),
                partition: id.partition,
                watermarks: handle.watermarks(),
                last_stable: handle.last_stable(),
                compacted_below: handle.compacted_below(),
                missing_from: handle.gaps().last().map(|gap| gap.start),
                size_bytes: handle.size_bytes(),
                disk_bytes: handle.measure_disk().unwrap_or_else(|| handle.size_bytes()),
                is_leader: handle.leads(),
                epoch: handle.leadership().epoch,
            })
        });
        readings.collect()
    }
}

impl PartitionReading {
    fn of_dormant(topic: &TopicName, partition: PartitionId, summary: &PartitionSummary) -> Self {
        let size_bytes = summary.counts.size_bytes;
        Self {
            topic: topic.clone(),
            remote: None,
            partition,
            watermarks: summary.watermarks,
            last_stable: summary.watermarks.committed,
            compacted_below: Offset::ZERO,
            missing_from: None,
            size_bytes,
            disk_bytes: summary.counts.disk_bytes.unwrap_or(size_bytes),
            is_leader: true,
            epoch: summary.term().into(),
        }
    }
}

impl Source for NodeSource {
    fn name(&self) -> &'static str {
        "node"
    }

    fn gather(&self) -> BoxFuture<'_, Vec<Family>> {
        let source = self.clone();
        // This fails only while the runtime stops, and then the page is no longer needed.
        Box::pin(async move { runtime::blocking(move || source.read().families()).await.unwrap_or_default() })
    }
}

impl Reading {
    /// Returns the values as families, those of partitions last.
    fn families(&self) -> Vec<Family> {
        let identity =
            Labels::new([("cluster", self.identity.cluster.to_string()), ("node", self.identity.node.to_string())]);
        let led = self.partitions.iter().filter(|partition| partition.is_leader).count();
        let mut families = vec![
            Family::gauge("node_info", "The node and its cluster, always 1").with(identity, true),
            Family::gauge("data_disk_free_bytes", "Free space of the filesystem that holds the data")
                .of(self.disk_free_bytes),
            Family::gauge("data_disk_size_bytes", "Size of the filesystem that holds the data")
                .of(self.disk_size_bytes),
            Family::gauge("data_disk_floor_bytes", "Free space below which the node refuses records")
                .of(self.disk_floor_bytes),
            Family::gauge("data_disk_full", "1 while the node refuses records because its disk is too full")
                .of(self.is_disk_full),
            Family::gauge("produce_in_flight_bytes", "Bytes of produce requests in flight")
                .of(self.produce_in_flight_bytes),
            Family::gauge("produce_in_flight_limit_bytes", "Limit on the bytes of produce requests in flight")
                .of(self.produce_budget_bytes),
            Family::gauge("readers_held_bytes", "Memory used by responses that clients have not read yet")
                .of(self.readers_held_bytes),
            Family::gauge("readers_held_limit_bytes", "Limit on the memory used by unread responses")
                .of(self.readers_budget_bytes),
            Family::gauge("metadata_is_leader", "1 on the node that leads the metadata, the controller")
                .of(self.leads_metadata),
            Family::gauge("partitions_held", "Partitions of which this node has a replica").of(self.partitions.len()),
            Family::gauge("partitions_led", "Partitions that this node leads").of(led),
            Family::gauge("partitions_dormant", "Partitions whose logs are closed until their next use")
                .of(self.dormant),
        ];
        families.extend(of_partitions(&self.partitions));
        families
    }
}

/// Returns one family for each value of partitions.
fn of_partitions(partitions: &[PartitionReading]) -> Vec<Family> {
    type Read = fn(&PartitionReading) -> Value;
    let families: [(&'static str, &'static str, Read); 9] = [
        ("partition_log_start_offset", "Log start offset: the first offset that is retained", |at| {
            at.watermarks.log_start.get().into()
        }),
        (
            "partition_high_watermark",
            "High watermark: the first offset that is not committed, as known to this node",
            |at| at.watermarks.committed.get().into(),
        ),
        ("partition_last_stable_offset", "Last stable offset: the first offset of the oldest open transaction", |at| {
            at.last_stable.get().into()
        }),
        ("partition_compacted_offset", "The offset below which this replica is compacted", |at| {
            at.compacted_below.get().into()
        }),
        ("partition_log_end_offset", "Log end offset: the next offset that this replica writes", |at| {
            at.watermarks.log_end.get().into()
        }),
        ("partition_size_bytes", "Size of this replica on disk", |at| at.size_bytes.into()),
        ("partition_disk_bytes", "Disk space of all files of this replica", |at| at.disk_bytes.into()),
        ("partition_is_leader", "1 if this node leads the partition", |at| at.is_leader.into()),
        ("partition_leader_epoch", "Leader epoch of the partition, which increases with every election", |at| {
            // An epoch is never negative.
            u64::try_from(at.epoch.get()).unwrap_or(0).into()
        }),
    ];
    let named = |partition: &PartitionReading| {
        Labels::new([("topic", partition.topic.to_string()), ("partition", partition.partition.to_string())])
    };
    let labels: Vec<Labels> = partitions.iter().map(named).collect();
    let families = families.map(|(name, help, read)| {
        let mut family = Family::gauge(name, help);
        for (labels, partition) in labels.iter().zip(partitions) {
            family.push(labels.clone(), read(partition));
        }
        family
    });
    families.into_iter().chain(of_some_partitions(partitions, &labels)).collect()
}

/// Does the same for the values that not every partition has.
fn of_some_partitions(partitions: &[PartitionReading], labels: &[Labels]) -> [Family; 5] {
    type Read = fn(&PartitionReading) -> Option<u64>;
    let families: [(&'static str, &'static str, Read); 5] = [
        (
            "partition_missing_from_offset",
            "The offset from which acknowledged records may be missing after a power loss; absent if there was none",
            |at| at.missing_from.map(Offset::get),
        ),
        ("partition_local_start_offset", "With tiered storage: the first offset on the disk of this replica", |at| {
            at.remote.map(|remote| remote.local_start.get())
        }),
        ("partition_uploaded_end_offset", "With tiered storage: the first offset that is not uploaded", |at| {
            at.remote.map(|remote| remote.offsets.end.get())
        }),
        ("partition_remote_bytes", "With tiered storage: the size in the bucket", |at| {
            at.remote.map(|remote| remote.bytes)
        }),
        ("partition_upload_lag_records", "With tiered storage: committed records that are not uploaded", |at| {
            at.remote.map(|remote| remote.waiting_records)
        }),
    ];
    families.map(|(name, help, read)| {
        let mut family = Family::gauge(name, help);
        let values = labels.iter().zip(partitions).filter_map(|(labels, partition)| Some((labels, read(partition)?)));
        values.for_each(|(labels, value)| family.push(labels.clone(), value));
        family
    })
}

#[cfg(test)]
mod tests {
    use highwater_types::{ClusterId, NodeId, NodeUuid, OffsetRange};
    use uuid::Uuid;

    use super::*;
    use crate::metrics::Kind;

    fn partition(number: u32, is_leader: bool) -> PartitionReading {
        let offset = |value| Offset::new(value).unwrap();
        PartitionReading {
            last_stable: Default::default(),
            compacted_below: Default::default(),
            missing_from: Some(Default::default()),
            topic: TopicName::new("orders").unwrap(),
            partition: PartitionId::new(number),
            watermarks: Watermarks {
                log_start: offset(5),
                committed: offset(40),
                flushed: offset(41),
                log_end: offset(42),
            },
            remote: (number == 0).then(|| RemotePart {
                offsets: OffsetRange::new(offset(5), offset(30)),
                bytes: 8_192,
                local_start: offset(20),
                waiting_records: 10,
            }),
            size_bytes: 4_096,
            disk_bytes: 20_480,
            is_leader,
            epoch: LeaderEpoch::new(7),
        }
    }

    fn reading() -> Reading {
        Reading {
            identity: Identity {
                cluster: ClusterId::new(Uuid::from_u128(0xC1)),
                node: NodeId::new(2),
                uuid: NodeUuid::new(Uuid::from_u128(0xA2)),
            },
            disk_free_bytes: 900,
            disk_size_bytes: 1_000,
            disk_floor_bytes: 50,
            is_disk_full: false,
            produce_in_flight_bytes: 12,
            produce_budget_bytes: 64,
            readers_held_bytes: 7,
            readers_budget_bytes: 32,
            leads_metadata: true,
            dormant: 0,
            partitions: vec![partition(0, true), partition(1, false)],
        }
    }

    /// Writes gauges as the metrics page does.
    fn page(families: &[Family]) -> String {
        let mut lines = Vec::new();
        for Family { name, help, kind, samples } in families {
            assert_eq!(*kind, Kind::Gauge, "{name}");
            lines.push(format!("# HELP highwater_{name} {help}\n# TYPE highwater_{name} gauge\n"));
            for sample in samples {
                let Value::Whole(value) = sample.value else { panic!("{name} is not a whole number") };
                let labels: Vec<_> =
                    sample.labels.pairs().iter().map(|(name, value)| format!("{name}={value:?}")).collect();
                let labels = if labels.is_empty() { String::new() } else { format!("{{{}}}", labels.join(",")) };
                lines.push(format!("highwater_{name}{labels} {value}\n"));
            }
        }
        lines.concat() + "# EOF\n"
    }

    /// Users have these names in their alerts and dashboards: a change here breaks them.
    #[test]
    fn the_page_of_a_node() {
        let shown = page(&reading().families());
        if std::env::var_os("HIGHWATER_UPDATE").is_some() {
            let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/metrics/page.txt");
            #[allow(clippy::disallowed_methods, reason = "the text is kept in the tree")]
            std::fs::write(path, &shown).unwrap();
        }
        assert_eq!(shown, include_str!("page.txt"), "to update it: HIGHWATER_UPDATE=1 cargo test the_page_of_a_node");
    }
}
