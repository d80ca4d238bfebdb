//! Exports the messages of a search, as lines of JSON or as CSV.

use std::borrow::Cow;
use std::time::Duration;

use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_proto::v1;
use highwater_runtime as runtime;
use maud::{Markup, html};
use serde::Deserialize;

use super::search::Search;
use super::widgets::{address, number};
use crate::api::parse_form;
use crate::client::Client;
use crate::message::{Headers, Message, time};
use crate::problem::{Problem, Result};
use crate::value::Value;

pub(super) const PATH: &str = "/console/export";
const MESSAGES_MAX: usize = 10_000;
const TIME_LIMIT: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
struct Options {
    format: Format,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Jsonl,
    Csv,
}

pub(super) fn links(Search { topic, partition, from, search, cursor }: &Search) -> Markup {
    let partition = partition.map(|partition| partition.to_string()).unwrap_or_default();
    let link = |format| {
        address(
            PATH,
            &[
                ("format", format),
                ("topic", topic),
                ("partition", &partition),
                ("from", from),
                ("search", search),
                ("cursor", cursor),
            ],
        )
    };
    html! {
        a.button href=(link("jsonl")) { "Export JSON" }
        a.button href=(link("csv")) { "Export CSV" }
        span.muted { "Up to " (number(MESSAGES_MAX as u64)) " from here on." }
    }
}

pub(super) async fn download(client: Client, uri: Uri) -> Response {
    file(&client, uri.query().unwrap_or_default().as_bytes())
        .await
        .unwrap_or_else(|problem| super::refusal(problem, &uri))
}

async fn file(client: &Client, query: &[u8]) -> Result<Response> {
    let (search, Options { format }): (Search, _) = (parse_form(query)?, parse_form(query)?);
    let found = search.run(client, MESSAGES_MAX, TIME_LIMIT).await?;
    let written = runtime::blocking(move || match format {
        Format::Csv => ("csv", "text/csv; charset=utf-8", csv(&found.messages)),
        Format::Jsonl => {
            let lines =
                found.messages.iter().map(|(partition, record)| Message::new(*partition, record).to_line() + "\n");
            ("jsonl", "application/jsonl", Ok(lines.collect::<String>().into_bytes()))
        }
    });
    let (extension, kind, content) = written.await.map_err(Problem::internal)?;
    let part = if found.cursor.is_empty() { "" } else { "-partial" };
    let name = format!("attachment; filename=\"{}{part}.{extension}\"", search.topic);
    Ok(([(header::CONTENT_TYPE, kind), (header::CONTENT_DISPOSITION, &name)], content?).into_response())
}

fn csv(messages: &[(u32, v1::Record)]) -> Result<Vec<u8>> {
    // Without the byte order mark, Excel does not read UTF-8.
    let mut writer = csv::WriterBuilder::new().quote_style(csv::QuoteStyle::Always).from_writer(Vec::from("\u{feff}"));
    writer.write_record(["partition", "offset", "time", "key", "value", "headers"]).map_err(Problem::internal)?;
    for (partition, record) in messages {
        let headers = serde_json::to_string(&Headers(&record.headers)).map_err(Problem::internal)?;
        let key = record.key.as_deref().map(|key| Value::new(key, ""));
        let texts = [key, Value::of_record(record), Some(Value::Text(&headers))].map(cell);
        let place = [partition.to_string(), record.offset.to_string(), time(record.timestamp_ms())];
        writer.write_record(place.into_iter().chain(texts)).map_err(Problem::internal)?;
    }
    writer.into_inner().map_err(Problem::internal)
}

/// Puts an apostrophe wherever a spreadsheet could take what follows for a formula. Spreadsheets that split at
/// semicolons or tabs do not see the quotes of this file, so a cell may also begin after those, and after a line break.
fn cell(value: Option<Value<'_>>) -> String {
    let text: Cow<'_, str> = match value {
        None => "".into(),
        Some(Value::Json(json)) => json.get().into(),
        Some(Value::Text(text)) => text.into(),
        Some(Value::Binary(bytes)) => format!("base64:{}", BASE64_STANDARD.encode(bytes)).into(),
    };
    let is_formula = |part: &str| {
        let part =
            part.trim_start_matches(|letter: char| letter.is_whitespace() || letter.is_control() || letter == '"');
        part.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
    };
    text.split_inclusive([';', '\t', '\r', '\n'])
        .flat_map(|part| [if is_formula(part) { "'" } else { "" }, part])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_cell_is_a_formula() {
        for (text, written) in [
            ("=1+1", "'=1+1"),
            (" @A1", "' @A1"),
            ("\t-2", "\t'-2"),
            ("a;\"=1\n+2", "a;'\"=1\n'+2"),
            ("a=b, -c", "a=b, -c"),
        ] {
            assert_eq!(cell(Some(Value::Text(text))), written);
        }
    }
}
