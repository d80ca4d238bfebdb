//! `highwater dlq list`: dead messages, one line each, or the queue groups that have some.
//!
//! Owns: the JSON of a dead message, which is a contract: one object per line, printed as the messages arrive.

use std::cmp::Reverse;

use highwater_client::{Admin, DeadMessage};
use highwater_types::TopicName;

use super::DeadMessages;
use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputForm, Page, Table, print_json, row, write_stdout};
use crate::queue::list;
use crate::queue::status::{AttemptRow, StatusRow};
use crate::record_json::OwnedJsonBytes;

/// The maximum number of rows in a table without `--max`.
const TABLE_MAX: u64 = 100;
const NONE: &str = "there are no dead messages\n";

row! {
    /// A dead message as a line of JSON.
    pub(super) struct DeadRow(message: &DeadMessage, status: StatusRow) {
        pub(super) partition: u32 = message.partition.get(),
        pub(super) offset: u64 = message.offset.get(),
        pub(super) attempts: Vec<AttemptRow> = status.attempts,
        pub(super) key: Option<OwnedJsonBytes> = OwnedJsonBytes::key_of(message.record.as_ref()),
        pub(super) cause: &'static str = status.cause.unwrap_or("unknown"),
        pub(super) dead_at: Option<String> = status.dead_at,
    }
}

/// Prints the queue groups that have dead messages or could not be counted, those with the most first.
pub(super) async fn overview(admin: &Admin, topic: Option<&TopicName>, form: OutputForm) -> Result<(), CliError> {
    let mut queues = list::overview(admin, topic).await?;
    queues.retain(|queue| queue.dead != Some(0));
    queues.sort_by_key(|queue| Reverse(queue.dead));
    if form == OutputForm::Json {
        return queues.iter().try_for_each(print_json);
    }
    if queues.is_empty() {
        return write_stdout(NONE.as_bytes());
    }
    let rows = queues.iter().map(|queue| (&queue.topic, &queue.group, queue.dead, queue.workers));
    let table = Table::new(["TOPIC", "GROUP", "DEAD", "WORKERS"]).keys(2).wrap(["TOPIC", "GROUP"]).rows(rows);
    write_stdout(table.render(Page::stdout()).as_bytes())?;
    remark("'highwater dlq list TOPIC --group GROUP' lists the messages");
    Ok(())
}

/// Prints the selected messages.
pub(super) async fn run(dead: &DeadMessages, max: Option<u64>, form: OutputForm) -> Result<(), CliError> {
    let row = |message: &DeadMessage| DeadRow::new(message, StatusRow::new(&message.status));
    if form == OutputForm::Json {
        return dead.print_each(max.unwrap_or(u64::MAX), |message| print_json(&row(message))).await.map(drop);
    }
    let mut rows = Vec::new();
    let add = |message: &DeadMessage| {
        rows.push(row(message));
        Ok(())
    };
    if dead.print_each(max.unwrap_or(TABLE_MAX), add).await? == TABLE_MAX && max.is_none() {
        remark(format_args!("only the first {TABLE_MAX} are shown; use --max for more"));
    }
    write_stdout(table(&rows, Page::stdout()).as_bytes())
}

fn table(rows: &[DeadRow], page: Page) -> String {
    if rows.is_empty() {
        return NONE.to_owned();
    }
    let table = Table::new(["PARTITION", "OFFSET", "ATTEMPTS", "CAUSE", "DEAD SINCE", "KEY", "LAST REASON"]);
    let mut table = table.keys(2).cut(["KEY", "LAST REASON"]);
    for row in rows {
        // The journal keeps only the newest attempts; the number of the last one is the total.
        let attempts = row.attempts.last().map_or(0, |attempt| attempt.number);
        let reason = row.attempts.last().map(|attempt| &attempt.reason);
        let key = row.key.as_ref().map(OwnedJsonBytes::text);
        table.row((row.partition, row.offset, attempts, row.cause, &row.dead_at, key, reason));
    }
    table.render(page)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row() -> DeadRow {
        DeadRow {
            partition: 1,
            offset: 17,
            attempts: vec![AttemptRow::example(4, 12, "no paper"), AttemptRow::example(5, 12, "no\nink")],
            key: Some(OwnedJsonBytes::of(b"anna")),
            cause: "attempts",
            dead_at: Some("2026-01-31T09:00:00.000Z".to_owned()),
        }
    }

    #[test]
    fn the_dead_have_a_line_each() {
        let shown = "\
PARTITION  OFFSET  ATTEMPTS  CAUSE     DEAD SINCE                KEY   LAST REASON
1          17      5         attempts  2026-01-31T09:00:00.000Z  anna  no ink
";
        assert_eq!(table(&[row()], Page::PLAIN), shown);
        assert_eq!(table(&[], Page::PLAIN), "there are no dead messages\n");
    }

    #[test]
    fn the_names_of_the_keys_are_a_contract() {
        let json = serde_json::to_string(&row()).unwrap();
        let expected = concat!(
            r#"{"partition":1,"offset":17,"attempts":[{"number":4,"worker":"w-1","at":"2026-01-31T08:00:00.000Z","#,
            r#""duration_ms":12,"reason":"no paper"},{"number":5,"worker":"w-1","at":"2026-01-31T08:00:00.000Z","#,
            r#""duration_ms":12,"reason":"no\nink"}],"key":"anna","cause":"attempts","#,
            r#""dead_at":"2026-01-31T09:00:00.000Z"}"#
        );
        assert_eq!(json, expected);
    }
}
