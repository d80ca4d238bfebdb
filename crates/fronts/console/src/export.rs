//! Downloads: the messages or the dead letters of a search, as lines of JSON or as CSV, and the value of one message.

use std::time::Duration;

use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use highwater_notation::cell;
use highwater_notation::shown::{printable, printable_lines};
use highwater_proto::v1;
use highwater_runtime as runtime;
use highwater_web::dead_letters::DeadLetter;
use highwater_web::form::parse_form;
use highwater_web::message::{Headers, Message, time};
use highwater_web::problem::{Problem, Result};
use highwater_web::value::Value;
use maud::{Markup, html};
use serde::Deserialize;

use super::dead_search::{DeadSearch, Reason, died_at_ms};
use super::pages;
use super::search::Search;
use super::widgets::{address, number};
use crate::client::Client;

pub(super) const PATH: &str = "/console/export";
pub(super) const DEAD_PATH: &str = "/console/dead-letters/export";
pub(super) const VALUE_PATH: &str = "/console/message/value";
const MESSAGES_MAX: usize = 10_000;
const TIME_LIMIT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Options {
    format: Format,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Jsonl,
    Csv,
}

pub(super) fn links(Search { topic, partition, from, search, cursor }: &Search) -> Markup {
    let partition = partition.map(|partition| partition.to_string()).unwrap_or_default();
    buttons(
        PATH,
        &[("topic", topic), ("partition", &partition), ("from", from), ("search", search), ("cursor", cursor)],
    )
}

pub(super) fn dead_links(DeadSearch { topic, group, reasons, search, cursor }: &DeadSearch) -> Markup {
    let query = [("topic", topic.as_str()), ("group", group), ("search", search), ("cursor", cursor)];
    buttons(DEAD_PATH, &[&query[..], &reasons.fields()].concat())
}

fn buttons(path: &str, query: &[(&str, &str)]) -> Markup {
    let link = |format: &str| address(path, &[&[("format", format)], query].concat());
    html! {
        a.button href=(link("jsonl")) { "Export JSON" }
        a.button href=(link("csv")) { "Export CSV" }
        span.muted { "Up to " (number(MESSAGES_MAX as u64)) " from here on." }
    }
}

pub(super) async fn download(client: Client, uri: Uri) -> Response {
    messages(&client, query(&uri)).await.unwrap_or_else(|problem| crate::routes::refusal(problem, &uri))
}

pub(super) async fn download_dead(client: Client, uri: Uri) -> Response {
    dead_letters(&client, query(&uri)).await.unwrap_or_else(|problem| crate::routes::refusal(problem, &uri))
}

pub(super) async fn download_value(client: Client, uri: Uri) -> Response {
    value(&client, query(&uri)).await.unwrap_or_else(|problem| crate::routes::refusal(problem, &uri))
}

fn query(uri: &Uri) -> &[u8] {
    uri.query().unwrap_or_default().as_bytes()
}

async fn messages(client: &Client, query: &[u8]) -> Result<Response> {
    let (search, Options { format }): (Search, _) = (parse_form(query)?, parse_form(query)?);
    let mut found = search.run_as(true, client, MESSAGES_MAX, TIME_LIMIT).await?;
    // An import stores the lines in their order, so the oldest comes first.
    if search.from.trim().is_empty() {
        found.messages.reverse();
    }
    let written = runtime::blocking(move || {
        let messages = found.messages.iter();
        match format {
            Format::Csv => csv(&[], messages.map(|(partition, record)| cells(*partition, record.offset, Some(record)))),
            Format::Jsonl => {
                Ok(lines(messages.map(|(partition, record)| Message::exact(*partition, record).to_line())))
            }
        }
    });
    Ok(format.file(&search.topic, &found.cursor, written.await.map_err(Problem::internal)??))
}

async fn dead_letters(client: &Client, query: &[u8]) -> Result<Response> {
    let (search, Options { format }): (DeadSearch, _) = (parse_form(query)?, parse_form(query)?);
    let found = search.run(true, client, MESSAGES_MAX, TIME_LIMIT).await?;
    let written = runtime::blocking(move || match format {
        Format::Csv => csv(&["died", "attempts", "reason"], found.messages.iter().map(dead_cells)),
        Format::Jsonl => Ok(lines(found.messages.iter().map(dead_line))),
    });
    let name = format!("{}-dead-letters", search.topic);
    Ok(format.file(&name, &found.cursor, written.await.map_err(Problem::internal)??))
}

async fn value(client: &Client, query: &[u8]) -> Result<Response> {
    let message: pages::Message = parse_form(query)?;
    let place = message.place();
    let record = place.locate(client).await?.record.unwrap_or_default();
    let extension = match Value::of_record(&record) {
        Some(Value::Json(_)) => "json",
        Some(Value::Text(_)) => "txt",
        Some(Value::Binary(_)) | None => "bin",
    };
    let name = format!("{}-{}-{}.{extension}", place.topic, place.partition, place.offset);
    // Never the type that the producer named, which a browser might run.
    Ok(attachment(&name, "application/octet-stream", record.value.unwrap_or_default()))
}

impl Format {
    /// Returns the file of a search that stopped at `cursor`.
    fn file(self, name: &str, cursor: &str, content: Vec<u8>) -> Response {
        let (extension, kind) = match self {
            Self::Csv => ("csv", "text/csv; charset=utf-8"),
            Self::Jsonl => ("jsonl", "application/jsonl"),
        };
        let part = if cursor.is_empty() { "" } else { "-partial" };
        attachment(&format!("{name}{part}.{extension}"), kind, content)
    }
}

fn attachment(name: &str, kind: &str, content: impl IntoResponse) -> Response {
    let name = format!("attachment; filename=\"{name}\"");
    ([(header::CONTENT_TYPE, kind), (header::CONTENT_DISPOSITION, &name)], content).into_response()
}

fn lines(lines: impl Iterator<Item = String>) -> Vec<u8> {
    lines.map(|line| line + "\n").collect::<String>().into_bytes()
}

fn dead_line(dead: &v1::DeadMessage) -> String {
    serde_json::to_string(&DeadLetter::of(dead, Message::exact)).unwrap_or_default()
}

/// Writes rows that have the cells of a message, and then those with the further headings.
fn csv(further: &[&str], rows: impl Iterator<Item = Result<Vec<String>>>) -> Result<Vec<u8>> {
    // Without the byte order mark, Excel does not read UTF-8.
    let mut writer = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::Always).from_writer(Vec::from("\u{feff}"));
    writer.write_record(cell::HEADINGS.iter().chain(further)).map_err(Problem::internal)?;
    for row in rows {
        writer.write_record(row?).map_err(Problem::internal)?;
    }
    writer.into_inner().map_err(Problem::internal)
}

fn cells(partition: u32, offset: i64, record: Option<&v1::Record>) -> Result<Vec<String>> {
    let place = [partition.to_string(), offset.to_string()];
    let Some(record) = record else { return Ok([&place[..], &vec![String::new(); 4]].concat()) };
    let headers = serde_json::to_string(&Headers(&record.headers)).map_err(Problem::internal)?;
    let headers = printable(&headers);
    let texts =
        [cell::of_bytes(record.key.as_deref()), cell::of_bytes(record.value.as_deref()), cell::of_text(&headers)];
    Ok(place.into_iter().chain([time(record.timestamp_ms())]).chain(texts).collect())
}

fn dead_cells(dead: &v1::DeadMessage) -> Result<Vec<String>> {
    let mut cells = cells(dead.partition, dead.offset, dead.record.as_ref())?;
    let last = dead.status.as_ref().and_then(|status| status.journal.last());
    let reason = match (Reason::of(dead.status.as_ref()), last) {
        (Reason::Given(_), Some(last)) => last.reason.as_str(),
        (other, _) => other.text(),
    };
    let reason = cell::of_text(&printable_lines(reason));
    cells.extend([time(died_at_ms(dead)), last.map_or(0, |last| last.number).to_string(), reason]);
    Ok(cells)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_of_a_dead_letter_has_no_active_characters() {
        let journal = vec![v1::QueueAttempt { reason: "a\u{1b}[2J\u{202e}\nb".to_owned(), ..Default::default() }];
        let status = Some(v1::MessageStatus { journal, ..Default::default() });
        let cells = dead_cells(&v1::DeadMessage { status, ..Default::default() }).ok().unwrap();
        assert_eq!(cells.last().unwrap(), "a\\u001b[2J\\u202e\nb");
    }
}
