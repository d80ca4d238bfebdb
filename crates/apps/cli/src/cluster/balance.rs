//! `highwater cluster balance` and `cluster autopilot`. The names of the JSON keys are a contract.

use highwater_client::{Admin, BalancePlan, PlannedMove};
use serde_json::json;

use super::wait::{Remaining, WaitArgs};
use crate::error::CliError;
use crate::output::{OutputArgs, Page, Report, Table, numbers, row};
use crate::text::{count, size};

/// The most steps in a table.
const SHOWN_MAX: usize = 20;

pub(super) async fn run(admin: &Admin, is_dry_run: bool, wait: WaitArgs) -> Result<(), CliError> {
    wait.output.print(&Plan::new(admin.balance_with_plan(is_dry_run).await?, is_dry_run))?;
    if is_dry_run { Ok(()) } else { wait.until_done(|| remaining(admin)).await }
}

pub(super) async fn stop(admin: &Admin, wait: WaitArgs) -> Result<(), CliError> {
    admin.stop_balance().await?;
    let begun = "the balance is stopped; moves in progress are finished".to_owned();
    wait.report(|| remaining(admin), begun, "the balance is stopped, and no partition moves".to_owned()).await
}

pub(super) async fn set_autopilot(admin: &Admin, state: &str, output: OutputArgs) -> Result<(), CliError> {
    let is_on = state == "on";
    admin.set_autopilot(is_on).await?;
    output.done(format_args!("the autopilot is {state}"), &json!({"autopilot": is_on}))
}

/// Checks whether partitions are still moving, or the cluster plans further moves.
async fn remaining(admin: &Admin) -> Remaining {
    let topics = admin.list_topics().await?;
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    let moving = partitions.filter(|partition| !partition.target.is_empty()).count();
    let plan = admin.balance_with_plan(true).await?;
    // Measurements change, so only the cluster can tell that it has finished.
    if moving == 0 && !plan.is_running.unwrap_or(!plan.moves.is_empty()) {
        return Ok(None);
    }
    let left = left(plan.moves_left.max(plan.moves.len() as u64), plan.bytes_left);
    Ok(Some(format!("{} moving; {left} left", count(moving, "partition"))))
}

fn left(moves: u64, bytes: u64) -> String {
    format!("{} and {} to copy", count(moves, "step"), size(bytes))
}

row! {
    struct Plan(plan: BalancePlan, is_dry_run: bool) {
        begun: bool = !is_dry_run && !plan.moves.is_empty(),
        running: Option<bool> = plan.is_running,
        moves_left: u64 = plan.moves_left.max(plan.moves.len() as u64),
        bytes_left: u64 = plan.bytes_left,
        moves: Vec<MoveRow> = plan.moves.into_iter().map(MoveRow::new).collect(),
    }
}

row! {
    struct MoveRow(planned: PlannedMove) {
        topic: String = planned.topic,
        partition: u32 = planned.partition.get(),
        from: Vec<u64> = numbers(&planned.from),
        to: Vec<u64> = numbers(&planned.to),
        bytes: u64 = planned.bytes,
        reason: String = planned.reason,
    }
}

impl Report for Plan {
    fn table(&self, page: Page) -> String {
        let left = left(self.moves_left, self.bytes_left);
        if self.moves.is_empty() && self.moves_left > 0 {
            return format!("the next steps follow from the moves in progress: {left}\n");
        }
        if self.moves.is_empty() {
            return "replicas and leaders are spread evenly; nothing to do\n".to_owned();
        }
        let what = match (self.begun, self.running) {
            (true, _) => "started; more steps follow when these are done",
            (false, Some(true)) => "in progress; these are the next steps",
            (false, _) => "these would be the first steps",
        };
        let shown = self.moves.iter().take(SHOWN_MAX);
        let rows = shown.map(|row| (&row.topic, row.partition, &row.from, &row.to, size(row.bytes), &row.reason));
        let table = Table::new(["TOPIC", "PARTITION", "FROM", "TO", "COPIES", "BECAUSE"]).keys(2).wrap(["TOPIC"]);
        format!("{what}\n\n{}\nin all about {left}\n", table.rows(rows).render(page))
    }
}
