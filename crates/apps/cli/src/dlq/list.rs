//! `highwater dlq list`: dead messages, one line each, or the queue groups that have some.
//!
//! Owns: the JSON of a dead message, which is a contract: one object per line, printed as the messages arrive.

use std::cmp::Reverse;

use highwater_client::{Admin, DeadFilter, DeadMessage, RequestError};
use highwater_service::queues::is_declared_kind;
use highwater_types::TopicName;

use super::DeadMessages;
use crate::console::remark;
use crate::error::CliError;
use crate::output::{OutputForm, Page, Table, print_json, row, write_stdout};
use crate::queue::list::{self, QueueRow};
use crate::queue::status::{AttemptRow, StatusRow};
use crate::record_json::OwnedJsonBytes;

/// The maximum number of rows in a table without `--max`.
const TABLE_MAX: u64 = 100;
/// The messages of one request that only serves to count them.
const COUNTED_AT_ONCE: u32 = 1_000;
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
        /// Only for a message that waits in a dead-letter queue.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub(super) died_in: Option<String> = status.died_in,
        pub(super) topic: String = message.topic.to_string(),
    }
}

/// Prints the queue groups that have dead messages or could not be counted, those with the most first.
pub(super) async fn overview(admin: &Admin, topic: Option<&TopicName>, form: OutputForm) -> Result<(), CliError> {
    let mut queues = list::overview(admin, topic).await?;
    // The list of all queues has the dead-letter queues themselves.
    if topic.is_some() {
        for queue in &mut queues {
            match count_moved(admin, queue).await {
                Ok(moved) => queue.dead = queue.dead.map(|held| held + moved),
                Err(error) => {
                    remark(format_args!("the count of {:?} lacks its dead-letter queues: {error}", queue.name))
                }
            }
        }
    }
    queues.retain(|queue| queue.dead != Some(0));
    queues.sort_by_key(|queue| Reverse(queue.dead));
    if form == OutputForm::Json {
        return queues.iter().try_for_each(print_json);
    }
    if queues.is_empty() {
        return write_stdout(NONE);
    }
    let rows = queues.iter().map(|queue| (&queue.name, queue.shown_topic(), &queue.kind, queue.dead, queue.workers));
    let table = Table::new(["QUEUE", "TOPIC", "KIND", "DEAD", "WORKERS"]).keys(2).wrap(["QUEUE", "TOPIC"]).rows(rows);
    write_stdout(&table.render(Page::stdout()))?;
    remark("'highwater dlq list QUEUE' lists the messages");
    Ok(())
}

/// Counts the dead letters of a queue that wait in its dead-letter queues, which other queues may share.
async fn count_moved(admin: &Admin, queue: &QueueRow) -> Result<u64, RequestError> {
    if !queue.kind.as_deref().is_some_and(is_declared_kind) {
        return Ok(0);
    }
    let setup = admin.describe_queue_setup(&queue.topic, &queue.group).await?;
    if setup.dead_letter_queues.is_empty() {
        return Ok(0);
    }
    let mut pages = admin.dead_messages(&queue.topic, &queue.group, DeadFilter::new(), COUNTED_AT_ONCE, false).await?;
    let mut moved = 0;
    while let Some(page) = pages.next_page().await? {
        moved += page.iter().filter(|message| message.topic.as_str() != queue.topic).count() as u64;
    }
    Ok(moved)
}

/// Prints the selected messages.
pub(super) async fn run(dead: &DeadMessages, max: Option<u64>, form: OutputForm) -> Result<(), CliError> {
    let is_json = form == OutputForm::Json;
    let (mut messages, mut rows) =
        (dead.read(max.unwrap_or(if is_json { u64::MAX } else { TABLE_MAX })).await?, Vec::new());
    while let Some(message) = messages.next().await? {
        let row = DeadRow::new(&message, StatusRow::new(&message.status));
        if is_json { print_json(&row)? } else { rows.push(row) }
    }
    if is_json {
        return Ok(());
    }
    if rows.len() as u64 == TABLE_MAX && max.is_none() {
        remark(format_args!("only the first {TABLE_MAX} are shown; use --max for more"));
    }
    write_stdout(&table(&rows, Page::stdout()))
}

fn table(rows: &[DeadRow], page: Page) -> String {
    if rows.is_empty() {
        return NONE.to_owned();
    }
    let table = Table::new([
        "PARTITION",
        "OFFSET",
        "TOPIC",
        "DIED IN",
        "ATTEMPTS",
        "CAUSE",
        "DEAD SINCE",
        "KEY",
        "LAST REASON",
    ]);
    let mut table = table.keys(2).cut(["KEY", "LAST REASON"]);
    if rows.iter().all(|row| row.died_in.is_none()) {
        table = table.hide(["TOPIC", "DIED IN"]);
    }
    for row in rows {
        // The journal keeps only the newest attempts; the number of the last one is the total.
        let attempts = row.attempts.last().map_or(0, |attempt| attempt.number);
        let reason = row.attempts.last().map(|attempt| &attempt.reason);
        let key = row.key.as_ref().map(OwnedJsonBytes::text);
        table.row((
            row.partition,
            row.offset,
            &row.topic,
            &row.died_in,
            attempts,
            row.cause,
            &row.dead_at,
            key,
            reason,
        ));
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
            died_in: None,
            topic: "orders".to_owned(),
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
            r#""dead_at":"2026-01-31T09:00:00.000Z","topic":"orders"}"#
        );
        assert_eq!(json, expected);
    }
}
