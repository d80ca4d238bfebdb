//! `highwater queue stats`: the number of messages in each state. The names of the JSON keys are a contract.
//!
//! Invariant: if the group delivers no messages, the first line says so, with the reason.

use std::iter;

use highwater_client::{Offset, PausedBy, QueueDescription, QueueLimit, QueuePartition, QueuePause};
use highwater_notation::shown::printable;
use serde::{Serialize, Serializer};
use serde_json::Value;

use super::settings::SettingsRow;
use crate::output::{Page, Report, Table, row};
use crate::text::{ms, rounded_duration, time};

/// The names of the states in which messages are counted. `waiting` is the sum of the next five.
const STATES: [&str; 11] =
    ["waiting", "ready", "blocked", "delayed", "resting", "unseen", "leased", "dead", "acked", "dropped", "trimmed"];

/// The columns of the table. `waiting` is left out, because it is a sum of others.
const HEADINGS: [&str; 14] = [
    "PARTITION",
    "READY",
    "BLOCKED",
    "DELAYED",
    "RESTING",
    "UNSEEN",
    "LEASED",
    "DEAD",
    "ACKED",
    "DROPPED",
    "TRIMMED",
    "WORKERS",
    "OLDEST",
    "AGE",
];

/// The number of messages in each of the [`STATES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts([u64; STATES.len()]);

impl Counts {
    fn new(partition: &QueuePartition) -> Self {
        let QueuePartition { waiting, ready, blocked, delayed, resting, unseen, .. } = *partition;
        let QueuePartition { leased, dead, acked, dropped, trimmed, .. } = *partition;
        Self([waiting, ready, blocked, delayed, resting, unseen, leased, dead, acked, dropped, trimmed])
    }

    fn sum(all: impl Iterator<Item = Self>) -> Self {
        let mut total = Self::default();
        for counts in all {
            total.0.iter_mut().zip(counts.0).for_each(|(sum, count)| *sum = sum.saturating_add(count));
        }
        total
    }
}

impl Serialize for Counts {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(STATES.into_iter().zip(self.0))
    }
}

row! {
    struct PauseRow(pause: QueuePause) {
        by: &'static str = match pause.by {
            Some(PausedBy::Operator) => "operator",
            Some(PausedBy::Breaker) => "breaker",
            _ => "unknown",
        },
        at: String = time(pause.at),
        reason: String = pause.reason,
    }
}

impl PauseRow {
    fn text(&self) -> String {
        let by = match self.by {
            "breaker" => "by the breaker: nearly everything failed, which looks like an outage",
            "operator" => "manually",
            other => other,
        };
        let reason = if self.reason.is_empty() { String::new() } else { format!(" ({})", printable(&self.reason)) };
        format!("paused {by}, since {}{reason}", self.at)
    }
}

row! {
    struct PartitionRow(partition: QueuePartition) {
        partition: u32 = partition.partition.get(),
        #[serde(flatten)]
        counts: Counts = Counts::new(&partition),
        workers: u32 = partition.workers,
        connected_workers: Option<u32> = partition.connected_workers,
        #[serde(skip)]
        lacks_workers: bool = partition.lacks_workers(),
        is_full: bool = partition.is_full,
        pause: Option<PauseRow> = partition.pause.map(PauseRow::new),
        oldest_offset: Option<u64> = partition.oldest.map(Offset::get),
        oldest_age_ms: Option<u64> = partition.oldest_age.map(ms),
        done_ranges: u32 = partition.done_ranges,
        log_end: Option<u64> = partition.log_end.map(Offset::get),
        limit: Option<&'static str> = partition.limit.map(limit_name),
    }
}

const fn limit_name(limit: QueueLimit) -> &'static str {
    match limit {
        QueueLimit::Rate => "rate",
        QueueLimit::Concurrency => "concurrency",
        QueueLimit::Tenants => "tenants",
        _ => "unknown",
    }
}

fn limit_text(name: &str) -> String {
    match name {
        "tenants" => "each tenant with a waiting message is at its limit, or has its share of the workers".to_owned(),
        setting => format!("the {setting} is at its limit"),
    }
}

row! {
    pub(super) struct Stats(found: QueueDescription) {
        topic: String = found.topic,
        group: String = found.group,
        settings: SettingsRow = SettingsRow(found.settings),
        workers: Option<u32> = found.workers,
        total: Counts = Counts::sum(found.partitions.iter().map(Counts::new)),
        partitions: Vec<PartitionRow> = found.partitions.into_iter().map(PartitionRow::new).collect(),
    }
}

impl Stats {
    /// Leaves out that there is no worker, for a queue that needs none.
    pub(super) fn without_lack_of_workers(mut self) -> Self {
        self.partitions.iter_mut().for_each(|row| row.lacks_workers = false);
        self
    }

    /// Describes why partitions deliver no messages.
    fn warnings(&self) -> String {
        let mut warnings: Vec<(String, Vec<String>)> = Vec::new();
        for row in &self.partitions {
            let full = "the window is full: no new messages are read until some are done";
            let reasons =
                row.pause.as_ref().map(PauseRow::text).into_iter().chain(row.is_full.then(|| full.to_owned()));
            let reasons = reasons.chain(row.limit.map(limit_text));
            for reason in reasons.chain(row.lacks_workers.then(|| "no worker is connected".to_owned())) {
                match warnings.iter_mut().find(|(known, _)| *known == reason) {
                    Some((_, partitions)) => partitions.push(row.partition.to_string()),
                    None => warnings.push((reason, vec![row.partition.to_string()])),
                }
            }
        }
        let lines = warnings.iter().map(|(reason, partitions)| {
            let plural = if partitions.len() == 1 { "" } else { "s" };
            format!("partition{plural} {}: {reason}\n", partitions.join(", "))
        });
        let text: String = lines.collect();
        if text.is_empty() { text } else { text + "\n" }
    }
}

impl Report for Stats {
    fn table(&self, page: Page) -> String {
        let mut table = Table::new(HEADINGS).idle(["BLOCKED", "DELAYED", "RESTING", "UNSEEN", "DROPPED", "TRIMMED"]);
        for row in &self.partitions {
            let workers = row.connected_workers.unwrap_or(row.workers);
            let rest = [workers.into(), row.oldest_offset.into(), row.oldest_age_ms.map(rounded_duration).into()];
            table.row(cells(row.partition, row.counts.0.map(Value::from), rest));
        }
        if self.partitions.len() > 1 {
            table.row(cells("all", self.total.0.map(Value::from), [self.workers.into(), Value::Null, Value::Null]));
        }
        format!("{}{}", page.wrap(&self.warnings()), table.render(page))
    }
}

/// Returns the cells of a line: a count for each state but `waiting`.
fn cells(name: impl Into<Value>, counts: [Value; STATES.len()], rest: [Value; 3]) -> Vec<Value> {
    iter::once(name.into()).chain(counts.into_iter().skip(1)).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(partition: u32, pause: Option<PauseRow>) -> PartitionRow {
        PartitionRow {
            partition,
            counts: Counts([6, 1, 0, 5, 0, 0, 2, 3, 40, 0, 0]),
            workers: 1,
            connected_workers: Some(1),
            lacks_workers: false,
            is_full: false,
            pause,
            oldest_offset: Some(7),
            oldest_age_ms: Some(65_000),
            done_ranges: 2,
            log_end: Some(60),
            limit: None,
        }
    }

    fn stats(partitions: Vec<PartitionRow>) -> Stats {
        let total = Counts::sum(partitions.iter().map(|row| row.counts));
        Stats {
            topic: "orders".into(),
            group: "billing".into(),
            settings: SettingsRow::default(),
            workers: Some(1),
            total,
            partitions,
        }
    }

    #[test]
    fn partitions_have_a_line_each_and_one_together() {
        let table = "\
PARTITION  READY  BLOCKED  DELAYED  RESTING  UNSEEN  LEASED  DEAD  ACKED  DROPPED  TRIMMED  WORKERS  OLDEST  AGE
0          1      0        5        0        0       2       3     40     0        0        1        7       1m 5s
1          1      0        5        0        0       2       3     40     0        0        1        7       1m 5s
all        2      0        10       0        0       4       6     80     0        0        1        -       -
";
        assert_eq!(stats(vec![partition(0, None), partition(1, None)]).table(Page::PLAIN), table);
        assert_eq!(stats(vec![partition(0, None)]).table(Page::PLAIN).lines().count(), 2);
    }

    #[test]
    fn a_group_that_hands_out_nothing_says_so_first() {
        let pause =
            |by, reason: &str| Some(PauseRow { by, at: "2026-01-31T08:00:00.000Z".into(), reason: reason.into() });
        let broken = || pause("breaker", "95 of 100 attempts failed");
        let mut full = partition(2, pause("operator", ""));
        full.is_full = true;
        let shown = stats(vec![partition(0, broken()), partition(1, broken()), full]).table(Page::PLAIN);
        let said = "\
partitions 0, 1: paused by the breaker: nearly everything failed, which looks like an outage, since \
2026-01-31T08:00:00.000Z (95 of 100 attempts failed)
partition 2: paused manually, since 2026-01-31T08:00:00.000Z
partition 2: the window is full: no new messages are read until some are done

PARTITION";
        assert!(shown.starts_with(said), "{shown}");
    }

    #[test]
    fn programs_get_all_of_it() {
        let json = serde_json::to_string(&stats(vec![partition(0, None)])).unwrap();
        assert!(json.starts_with(r#"{"topic":"orders","group":"billing","settings":{"lease_ms":null,"#), "{json}");
        let row = concat!(
            r#""partitions":[{"partition":0,"waiting":6,"ready":1,"blocked":0,"delayed":5,"resting":0,"unseen":0,"#,
            r#""leased":2,"dead":3,"acked":40,"dropped":0,"trimmed":0,"workers":1,"connected_workers":1,"#,
            r#""is_full":false,"pause":null,"oldest_offset":7,"oldest_age_ms":65000,"done_ranges":2,"log_end":60,"#,
            r#""limit":null}]}"#
        );
        assert!(json.ends_with(row), "{json}");
    }
}
