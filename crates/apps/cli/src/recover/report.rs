//! The output of `highwater recover`: what is lost, log by log.

use highwater_broker::recover::{Outcome, Plan};
use highwater_types::OffsetRange;

use crate::output::{Page, Report, numbers, row};

row! {
    pub(super) struct Losses(outcomes: &[Outcome], plan: Option<&Plan>) {
        nodes_left: Vec<u64> = numbers(&plan.map(Plan::survivors).unwrap_or_default()),
        nodes_removed: Vec<u64> = numbers(&plan.map(Plan::lost).unwrap_or_default()),
        logs: Vec<LogRow> = outcomes.iter().map(LogRow::new).collect(),
    }
}

row! {
    struct LogRow(outcome: &Outcome) {
        name: String = outcome.name.clone(),
        cause: String = outcome.cause.clone(),
        changed: bool = outcome.is_changed,
        lost: Vec<RangeRow> = outcome.lost.iter().map(RangeRow::new).collect(),
        skipped: Option<RangeRow> = outcome.skipped.as_ref().map(RangeRow::new),
        notes: Vec<String> = outcome.notes.clone(),
    }
}

row! {
    struct RangeRow(range: &OffsetRange) {
        missing_from: u64 = range.start.get(),
        continues_at: u64 = range.end.get(),
    }
}

impl LogRow {
    fn lines(&self) -> Vec<String> {
        let lost = |range: &RangeRow| {
            format!("the records at offsets {} to {} are lost", range.missing_from, range.continues_at - 1)
        };
        let mut lines: Vec<String> = self.lost.iter().map(lost).collect();
        if let Some(RangeRow { missing_from, continues_at }) = self.skipped {
            lines.push(format!("any records from offset {missing_from} on are lost; it continues at {continues_at}"));
        }
        lines.extend_from_slice(&self.notes);
        if lines.is_empty() {
            lines.push("nothing is lost".to_owned());
        }
        lines
    }
}

impl Report for Losses {
    fn table(&self, _: Page) -> String {
        let mut text = String::new();
        for (title, nodes) in
            [("nodes that are left", &self.nodes_left), ("nodes that are removed", &self.nodes_removed)]
        {
            if !nodes.is_empty() {
                text += &format!("{title}: {}\n", crate::text::list(nodes));
            }
        }
        for log in &self.logs {
            text += &format!("{}: {}\n  {}\n", log.name, log.cause, log.lines().join("\n  "));
        }
        if self.logs.iter().any(|log| log.skipped.is_some()) {
            text += "If a partition had passed the offset at which it continues, offsets are given twice; then raise --skip.\n";
        }
        text
    }
}
