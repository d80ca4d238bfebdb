//! The output of `highwater topic`. The names of the JSON keys are a contract.

use std::time::Duration;

use highwater_client::{
    ConfigValue, Gap, NodeId, Offset, OpenTransaction, Partition, PartitionId, RemotePart, ReplicaRole, ReplicaStatus,
    Topic, TopicDescription,
};
use highwater_types::{OffsetRange, open_transaction};

use crate::output::{Page, Report, Table, numbers, row};
use crate::text::{count, exact_duration, is_unlimited, list, size};

row! {
    pub(super) struct TopicRow(topic: &Topic) {
        topic: String = topic.name.clone(),
        /// The key of the Redis stream that it stores.
        #[serde(skip_serializing_if = "Option::is_none")]
        stream: Option<String> = topic.stream.clone(),
        partitions: usize = topic.partitions.len(),
        replicas: u32 = topic.replicas,
        records: u64 = record_count(topic),
        size_bytes: u64 = topic.partitions.iter().filter_map(|partition| partition.size_bytes).sum(),
        /// Absent unless every partition was measured.
        disk_bytes: Option<u64> = topic.partitions.iter().map(|partition| partition.disk_bytes).sum(),
    }
}

/// Returns the number of records that a topic holds.
pub(crate) fn record_count(topic: &Topic) -> u64 {
    // An older server does not count them.
    let by_offsets = |partition: &Partition| {
        let gaps = partition.gaps.iter().map(|gap| OffsetRange::new(gap.missing_from, gap.continues_at));
        let (start, end) = (partition.log_start.unwrap_or_default(), partition.high_watermark.unwrap_or_default());
        OffsetRange::new(start, end).records(&gaps.collect::<Vec<_>>())
    };
    topic.partitions.iter().map(|partition| partition.records.unwrap_or_else(|| by_offsets(partition))).sum()
}

impl Report for Vec<TopicRow> {
    fn table(&self, page: Page) -> String {
        let rows = self.iter().map(|row| {
            let name = row.stream.as_ref().unwrap_or(&row.topic);
            (name, row.partitions, row.replicas, row.records, size(row.size_bytes), row.disk_bytes.map(size))
        });
        Table::new(["TOPIC", "PARTITIONS", "REPLICAS", "RECORDS", "SIZE", "DISK"])
            .wrap(["TOPIC"])
            .rows(rows)
            .render(page)
    }
}

/// Returns the line that reports a new topic to people.
pub(super) fn created(topic: &Topic) -> String {
    let (partitions, replicas) = (count(topic.partitions.len(), "partition"), count(topic.replicas, "replica"));
    format!("created {}: {partitions}, {replicas}", topic.name)
}

row! {
    pub(super) struct Description(found: TopicDescription) {
        topic: String = found.topic.name,
        id: String = found.topic.id,
        replicas: u32 = found.topic.replicas,
        partitions: Vec<PartitionRow> = found.topic.partitions.iter().map(PartitionRow::new).collect(),
        config: Vec<SettingRow> = found.config.into_iter().map(SettingRow::new).collect(),
    }
}

row! {
    struct PartitionRow(partition: &Partition) {
        partition: u32 = partition.partition.get(),
        leader: Option<u64> = partition.leader.map(NodeId::get),
        leader_epoch: i32 = partition.leader_epoch.get(),
        preferred_leader: Option<u64> = partition.preferred_leader.map(NodeId::get),
        replicas: Vec<u64> = numbers(&partition.replicas),
        /// The nodes whose replicas are complete, or nearly so.
        in_sync: Vec<u64> = {
            let in_sync = partition.replica_status.iter().filter(|status| status.is_in_sync == Some(true));
            in_sync.map(|status| status.node.get()).collect()
        },
        /// The nodes to which the partition is moving; empty if it is not moving.
        target: Vec<u64> = numbers(&partition.target),
        log_start: Option<u64> = partition.log_start.map(Offset::get),
        high_watermark: Option<u64> = partition.high_watermark.map(Offset::get),
        size_bytes: Option<u64> = partition.size_bytes,
        disk_bytes: Option<u64> = partition.disk_bytes,
        /// The lag of the slowest replica, in records; absent if the lag of a replica is unknown.
        lag_records: Option<u64> = {
            let lags = partition.replica_status.iter().map(|status| status.lag_records);
            // An unknown lag may be of any size, so it counts as the largest.
            lags.max_by_key(|lag| lag.unwrap_or(u64::MAX)).flatten()
        },
        replica_status: Vec<ReplicaRow> = partition.replica_status.iter().map(ReplicaRow::new).collect(),
        gaps: Vec<GapRow> = partition.gaps.iter().map(GapRow::new).collect(),
        records: Option<u64> = partition.records,
        open_transaction: Option<TransactionRow> = partition.open_transaction.clone().map(TransactionRow::new),
        remote: Option<RemoteRow> = partition.remote.map(RemoteRow::new),
    }
}

row! {
    struct RemoteRow(remote: RemotePart) {
        uploaded_end: u64 = remote.uploaded_end.get(),
        local_start: u64 = remote.local_start.get(),
        size_bytes: u64 = remote.size_bytes,
        waiting_records: u64 = remote.waiting_records,
    }
}

row! {
    struct TransactionRow(open: OpenTransaction) {
        /// Absent if the user may not describe it.
        transactional_id: Option<String> = open.transactional_id,
        first_offset: u64 = open.first_offset.get(),
        open_ms: u64 = open.open_ms,
    }
}

impl Description {
    /// Returns the table of the parts in the bucket; empty without tiered storage.
    fn remote_table(&self, page: Page) -> String {
        let row = |row: &PartitionRow| {
            let part = row.remote.as_ref()?;
            Some((row.partition, part.local_start, part.uploaded_end, size(part.size_bytes), part.waiting_records))
        };
        let rows: Vec<_> = self.partitions.iter().filter_map(row).collect();
        let table = Table::new(["PARTITION", "LOCAL START", "UPLOADED END", "SIZE IN BUCKET", "RECORDS TO UPLOAD"]);
        if rows.is_empty() { String::new() } else { table.rows(rows).render(page) + "\n" }
    }

    /// Returns a line for each transaction at which readers wait.
    fn transaction_remarks(&self) -> String {
        let held = self.partitions.iter().filter_map(|row| {
            let TransactionRow { transactional_id, first_offset, open_ms } = row.open_transaction.as_ref()?;
            let id = transactional_id.clone().unwrap_or_default();
            Some((PartitionId::new(row.partition), OpenTransaction::new(id, Offset::new(*first_offset)?, *open_ms)))
        });
        open_transaction::describe(&self.topic, held).into_iter().map(|line| line + "\n").collect()
    }
}

row! {
    struct GapRow(gap: &Gap) {
        missing_from: u64 = gap.missing_from.get(),
        continues_at: u64 = gap.continues_at.get(),
    }
}

row! {
    struct ReplicaRow(status: &ReplicaStatus) {
        node: u64 = status.node.get(),
        role: Option<&'static str> = status.role.map(|role| match role {
            ReplicaRole::Leader => "leader",
            ReplicaRole::Learner => "learner",
            _ => "follower",
        }),
        voter: Option<bool> = status.is_voter,
        in_sync: Option<bool> = status.is_in_sync,
        lag_entries: Option<u64> = status.lag_entries,
        lag_records: Option<u64> = status.lag_records,
        size_bytes: Option<u64> = status.size_bytes,
        recovering: Option<bool> = status.is_recovering,
    }
}

row! {
    struct SettingRow(setting: ConfigValue) {
        name: String = setting.name,
        value: String = setting.value,
        is_default: bool = setting.is_default,
        description: String = setting.description,
    }
}

impl ReplicaRow {
    /// Returns a remark about the replica; `None` if it is healthy.
    fn remark(&self) -> Option<String> {
        let lag = || self.lag_records.map_or_else(String::new, |lag| format!(", {lag} records behind"));
        match self {
            Self { recovering: Some(true), .. } => {
                Some(format!("was damaged or lost power, and is being rebuilt{}", lag()))
            }
            Self { role: Some("learner"), .. } => Some(format!("is new and catching up{}", lag())),
            Self { in_sync: Some(true), .. } => None,
            Self { in_sync: Some(false), size_bytes: None, .. } => Some("does not answer".to_owned()),
            Self { in_sync: Some(false), .. } => Some(format!("is not in sync{}", lag())),
            Self { .. } => Some("is unknown: the partition has no leader, or the node does not answer".to_owned()),
        }
    }
}

impl Report for Description {
    fn table(&self, page: Page) -> String {
        let mut partitions = Table::new([
            "PARTITION",
            "LEADER",
            "REPLICAS",
            "IN SYNC",
            "LAG",
            "LOG START",
            "HIGH WATERMARK",
            "SIZE",
            "DISK",
        ]);
        let mut remarks = self.transaction_remarks();
        for row in &self.partitions {
            let disk = row.disk_bytes.map(size);
            let (lag, start, end, size) =
                (row.lag_records, row.log_start, row.high_watermark, row.size_bytes.map(size));
            partitions.row((row.partition, row.leader, &row.replicas, &row.in_sync, lag, start, end, size, disk));
            if !row.target.is_empty() {
                remarks.push_str(&format!("partition {} is moving to nodes {}\n", row.partition, list(&row.target)));
            }
            for GapRow { missing_from, continues_at } in &row.gaps {
                remarks.push_str(&format!(
                    "partition {} has a gap: acknowledged records from offset {missing_from} on may be missing; it \
                     continues at {continues_at}\n",
                    row.partition
                ));
            }
            for replica in &row.replica_status {
                if let Some(remark) = replica.remark() {
                    remarks.push_str(&format!("partition {} on node {} {remark}\n", row.partition, replica.node));
                }
            }
        }
        if !remarks.is_empty() {
            remarks.push('\n');
        }
        let (defaults, changed): (Vec<_>, Vec<_>) = self.config.iter().partition(|row| row.is_default);
        let settings = changed
            .into_iter()
            .chain(defaults)
            .map(|row| (&row.name, with_unit(&row.name, &row.value), if row.is_default { "default" } else { "topic" }));
        let mut head = Table::default();
        head.row(("topic", &self.topic));
        head.row(("id", &self.id));
        let is_other = |name, value| self.config.iter().any(|row| row.name == name && row.value != value);
        let durability = match is_other("flush.messages", "1") && is_other("flush.ms", "0") {
            true => "acknowledged = in the memory of a majority of the replicas, and fsynced later",
            false => "acknowledged = fsynced by a majority of the replicas, unless a producer requests less",
        };
        head.row(("durability", durability));
        let settings = match self.config.is_empty() {
            // The user may not see them.
            true => Table::default(),
            false => Table::new(["SETTING", "VALUE", "FROM"]).wrap(["VALUE"]).rows(settings),
        };
        let (head, partitions, settings) = (head.render(page), partitions.render(page), settings.render(page));
        format!("{head}\n{partitions}\n{}{}{settings}", self.remote_table(page), page.wrap(&remarks))
    }
}

/// Formats the value of a setting, followed by the same value in readable units.
fn with_unit(name: &str, value: &str) -> String {
    if is_unlimited(name, value) {
        return format!("{value} (unlimited)");
    }
    let Ok(number) = value.parse::<u64>() else { return value.to_owned() };
    let read = match name.rsplit('.').next() {
        Some("ms") => exact_duration(Duration::from_millis(number)),
        Some("bytes") => size(number),
        _ => return value.to_owned(),
    };
    format!("{value} ({read})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_shown_in_the_units_that_people_count_in() {
        for (name, value, shown) in [
            ("retention.ms", "604800000", "604800000 (7days)"),
            ("segment.bytes", "1073741824", "1073741824 (1.0 GiB)"),
            ("retention.bytes", "-1", "-1 (unlimited)"),
            ("flush.ms", "9223372036854775807", "9223372036854775807 (unlimited)"),
            ("compression.gzip.level", "-1", "-1"),
            ("message.timestamp.type", "CreateTime", "CreateTime"),
        ] {
            assert_eq!(with_unit(name, value), shown);
        }
    }
}
