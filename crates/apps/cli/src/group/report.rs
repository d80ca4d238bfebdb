//! The output of `group list` and `group describe`. The names of the JSON keys are a contract.
//!
//! Invariant: a value that the server did not report is `-` in tables and `null` in JSON, never 0.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use highwater_client::{
    GroupDescription, GroupListing, GroupMember, GroupOffset, Offset, Timestamp, TopicPartitionName,
};
use serde::Serialize;

use super::STATES;
use crate::output::{Page, Report, Table, row};
use crate::text::{count, ms, rounded_duration, unless_empty};

row! {
    pub(super) struct GroupRow(listing: GroupListing) {
        group: String = listing.group,
        state: &'static str = STATES.name(listing.state),
        kind: String = listing.protocol_type,
        members: u32 = listing.members,
        coordinator: u64 = listing.coordinator.get(),
    }
}

impl Report for Vec<GroupRow> {
    fn table(&self, page: Page) -> String {
        let rows =
            self.iter().map(|row| (&row.group, row.state, unless_empty(&row.kind), row.members, row.coordinator));
        Table::new(["GROUP", "STATE", "KIND", "MEMBERS", "COORDINATOR"]).wrap(["GROUP"]).rows(rows).render(page)
    }
}

row! {
    pub(super) struct Description(found: GroupDescription) {
        group: String = found.group,
        state: &'static str = STATES.name(found.state),
        kind: String = found.protocol_type,
        generation: i32 = found.generation.get(),
        assignor: String = found.assignor,
        coordinator: u64 = found.coordinator.get(),
        total: Total = found.offsets.iter().map(|offset| (offset.lag_records, offset.lag.map(ms))).collect(),
        members: Vec<MemberRow> = found.members.into_iter().map(MemberRow::new).collect(),
        partitions: Vec<PartitionRow> = found.offsets.into_iter().map(PartitionRow::new).collect(),
    }
}

row! {
    struct MemberRow(member: GroupMember) {
        member: String = member.member_id,
        instance: Option<String> = member.instance_id,
        client: String = member.client_id,
        host: String = member.host,
        partitions: Vec<AssignedRow> = member.partitions.iter().map(AssignedRow::new).collect(),
    }
}

row! {
    struct AssignedRow(name: &TopicPartitionName) {
        topic: String = name.topic.as_str().to_owned(),
        partition: u32 = name.partition.get(),
    }
}

row! {
    struct PartitionRow(offset: GroupOffset) {
        topic: String = offset.topic,
        partition: u32 = offset.partition.get(),
        current: Option<u64> = offset.offset.map(Offset::get),
        log_start: Option<u64> = offset.log_start.map(Offset::get),
        log_end: Option<u64> = offset.log_end.map(Offset::get),
        lag_records: Option<u64> = offset.lag_records,
        lag_ms: Option<u64> = offset.lag.map(ms),
        committed_at_ms: Option<i64> = offset.committed_at.map(Timestamp::as_ms),
        metadata: String = offset.metadata,
        member: Option<String> = offset.member_id,
    }
}

impl Description {
    fn partitions(&self, page: Page) -> String {
        let hosts: BTreeMap<&str, &str> =
            self.members.iter().map(|member| (member.member.as_str(), member.host.as_str())).collect();
        let table = Table::new(["TOPIC", "PARTITION", "CURRENT", "END", "LAG", "LAG TIME", "MEMBER", "HOST"]);
        let mut table = table.keys(2).wrap(["TOPIC"]);
        let mut readers = BTreeSet::new();
        for row in &self.partitions {
            let member = row.member.as_deref();
            readers.extend(member);
            let host = member.and_then(|member| unless_empty(hosts.get(member)?));
            let (lag, lag_time) = (row.lag_records, row.lag_ms.map(rounded_duration));
            table.row((&row.topic, row.partition, row.current, row.log_end, lag, lag_time, member, host));
        }
        for idle in self.members.iter().filter(|member| !readers.contains(member.member.as_str())) {
            table.row(("-", "-", "-", "-", "-", "-", &idle.member, unless_empty(&idle.host)));
        }
        table.render(page)
    }
}

impl Report for Description {
    fn table(&self, page: Page) -> String {
        let is_bare = self.members.is_empty() && self.partitions.is_empty();
        let partitions = if is_bare { "it has no members and no offsets\n".to_owned() } else { self.partitions(page) };
        let mut head = Table::default();
        head.row(("group", &self.group));
        head.row(("state", self.state));
        head.row(("generation", self.generation));
        head.row(("assignor", unless_empty(&self.assignor)));
        head.row(("coordinator", format!("node {}", self.coordinator)));
        format!("{}\n{partitions}\ntotal        {}\n", head.render(page), self.total)
    }
}

/// The lag of all partitions together. A partition with unknown lag is counted as such, not as one without lag.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
struct Total {
    /// The sum over the partitions with known lag.
    lag_records: u64,
    /// The age of the oldest unread record.
    lag_ms: Option<u64>,
    /// The number of partitions with unknown lag.
    unknown_partitions: u64,
}

impl FromIterator<(Option<u64>, Option<u64>)> for Total {
    fn from_iter<I: IntoIterator<Item = (Option<u64>, Option<u64>)>>(lags: I) -> Self {
        lags.into_iter().fold(Self::default(), |total, (records, ms)| Self {
            lag_records: total.lag_records.saturating_add(records.unwrap_or_default()),
            lag_ms: total.lag_ms.max(ms),
            unknown_partitions: total.unknown_partitions + u64::from(records.is_none()),
        })
    }
}

impl fmt::Display for Total {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (records, unknown) = (self.lag_records, self.unknown_partitions);
        let least = if unknown > 0 { "at least " } else { "" };
        write!(f, "{least}{} behind", count(records, "record"))?;
        if let Some(ms) = self.lag_ms.filter(|_| records > 0) {
            write!(f, ", oldest unread {} old", rounded_duration(ms))?;
        }
        if unknown > 0 {
            write!(f, "; {} not known", count(unknown, "partition"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
