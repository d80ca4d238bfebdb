//! The output of `highwater mirror`. The names of the JSON keys are a contract.

use highwater_client::{
    Mirror, MirrorOmission, MirrorPlan, MirroredGroup, MirroredPartition, MirroredTopic, PlannedTopic, Problem,
};
use serde::Serialize;

use crate::output::{Page, Report, Table, row};
use crate::text::{count, rounded_duration, size};

row! {
    pub(super) struct PlanRow(plan: MirrorPlan) {
        topics: Vec<PlannedRow> = plan.topics.into_iter().map(PlannedRow::new).collect(),
        groups: Vec<String> = plan.groups,
        share_groups: Vec<String> = plan.share_groups,
        acls: u64 = plan.acls,
        omissions: Vec<OmissionRow> = plan.omissions.into_iter().map(OmissionRow::new).collect(),
    }
}

row! {
    struct PlannedRow(topic: PlannedTopic) {
        name: String = topic.name,
        partitions: u32 = topic.partitions,
        records: Option<u64> = topic.records,
        bytes: Option<u64> = topic.bytes,
    }
}

row! {
    struct OmissionRow(omission: MirrorOmission) {
        kind: String = omission.kind,
        name: String = omission.name,
        reason: String = omission.reason,
    }
}

row! {
    pub(super) struct MirrorRow(mirror: Mirror) {
        name: String = mirror.name,
        addresses: Vec<String> = mirror.addresses,
        state: String = mirror.state,
        standby: bool = mirror.standby,
        rate: u64 = mirror.rate,
        lag_records: Option<u64> = mirror.lag_records,
        lag_ms: Option<u64> = mirror.lag_ms,
        topics: Vec<TopicRow> = mirror.topics.into_iter().map(TopicRow::new).collect(),
        groups: Vec<GroupRow> = mirror.groups.into_iter().map(GroupRow::new).collect(),
        groups_age_ms: Option<u64> = mirror.groups_age_ms,
        omissions: Vec<OmissionRow> = mirror.omissions.into_iter().map(OmissionRow::new).collect(),
        problems: Vec<ProblemRow> = mirror.problems.into_iter().map(ProblemRow::new).collect(),
        waits_for: String = mirror.waits_for,
    }
}

row! {
    struct TopicRow(topic: MirroredTopic) {
        name: String = topic.name,
        state: String = topic.state,
        lag_records: Option<u64> = topic.lag_records,
        lag_ms: Option<u64> = topic.lag_ms,
        partitions: Vec<PartitionRow> = topic.partitions.into_iter().map(PartitionRow::new).collect(),
    }
}

row! {
    struct PartitionRow(partition: MirroredPartition) {
        partition: u32 = partition.partition,
        copied: Option<u64> = partition.copied,
        source_end: Option<u64> = partition.source_end,
        opens_at: Option<u64> = partition.opens_at,
    }
}

row! {
    struct GroupRow(group: MirroredGroup) {
        name: String = group.name,
        state: String = group.state,
        age_ms: Option<u64> = group.age_ms,
    }
}

row! {
    struct ProblemRow(problem: Problem) {
        text: String = problem.text,
        advice: String = problem.advice,
    }
}

/// One mirror with its topics.
#[derive(Serialize)]
pub(super) struct Status {
    #[serde(flatten)]
    mirror: MirrorRow,
    #[serde(skip)]
    shows_partitions: bool,
}

impl Status {
    pub(super) fn new(mirror: Mirror, shows_partitions: bool) -> Self {
        Self { mirror: MirrorRow::new(mirror), shows_partitions }
    }
}

pub(super) fn lag(ms: Option<u64>) -> String {
    ms.map_or_else(|| "an unknown time".to_owned(), rounded_duration)
}

fn omitted(omissions: &[OmissionRow], page: Page) -> Option<String> {
    let table = Table::new(["CHECK", "NAME", "REASON"]).wrap(["REASON"]);
    (!omissions.is_empty())
        .then(|| table.rows(omissions.iter().map(|it| (&it.kind, &it.name, &it.reason))).render(page))
}

impl Report for PlanRow {
    fn table(&self, page: Page) -> String {
        let rows = self.topics.iter().map(|it| (&it.name, it.partitions, it.records, it.bytes.map(size)));
        let total = self.topics.iter().try_fold(0_u64, |sum, it| Some(sum.saturating_add(it.bytes?)));
        let total = total.map_or_else(|| "of unknown size".to_owned(), |bytes| format!("with {}", size(bytes)));
        let (topics, groups) = (count(self.topics.len(), "topic"), count(self.groups.len(), "group"));
        let summary = format!("{topics} {total}, {groups}, {}\n", count(self.acls, "ACL"));
        let mut parts = vec![Table::new(["TOPIC", "PARTITIONS", "RECORDS", "SIZE"]).rows(rows).render(page)];
        if !self.groups.is_empty() {
            let rows =
                self.groups.iter().map(|it| (it, if self.share_groups.contains(it) { "share" } else { "consumer" }));
            parts.push(Table::new(["GROUP", "KIND"]).rows(rows).render(page));
        }
        parts.push(summary);
        parts.into_iter().chain(omitted(&self.omissions, page)).collect::<Vec<_>>().join("\n")
    }
}

fn overview<'a>(mirrors: impl Iterator<Item = &'a MirrorRow>, page: Page) -> String {
    let rows = mirrors.map(|it| {
        (
            &it.name,
            it.addresses.join(","),
            &it.state,
            it.lag_records,
            it.lag_ms.map(rounded_duration),
            it.problems.len(),
        )
    });
    Table::new(["MIRROR", "SOURCE", "STATE", "LAG", "BEHIND", "PROBLEMS"]).cut(["SOURCE"]).rows(rows).render(page)
}

impl Report for Vec<MirrorRow> {
    fn table(&self, page: Page) -> String {
        overview(self.iter(), page)
    }
}

impl Report for Status {
    fn table(&self, page: Page) -> String {
        let MirrorRow { topics, groups, omissions, problems, .. } = &self.mirror;
        let rows = topics.iter().map(|it| (&it.name, &it.state, it.lag_records, it.lag_ms.map(rounded_duration)));
        let mut parts = vec![
            overview([&self.mirror].into_iter(), page),
            Table::new(["TOPIC", "STATE", "LAG", "BEHIND"]).rows(rows).render(page),
        ];
        if self.shows_partitions {
            let rows = topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|it| (&topic.name, it.partition, it.copied, it.source_end, it.opens_at))
            });
            parts.push(Table::new(["TOPIC", "PARTITION", "COPIED", "SOURCE END", "OPENS AT"]).rows(rows).render(page));
        }
        if !groups.is_empty() {
            let rows = groups.iter().map(|it| (&it.name, &it.state, it.age_ms.map(rounded_duration)));
            parts.push(Table::new(["GROUP", "STATE", "AGE"]).rows(rows).render(page));
        }
        parts.extend(omitted(omissions, page));
        parts.extend(problems.iter().map(|it| format!("{}\n  {}\n", it.text, it.advice)));
        parts.join("\n")
    }
}
