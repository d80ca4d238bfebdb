//! `highwater dlq show`: dead messages in full, with every recorded attempt.

use highwater_client::{DeadMessage, RecordHeader};
use highwater_notation::shown::printable_lines;

use super::DeadMessages;
use super::list::DeadRow;
use crate::error::CliError;
use crate::output::{OutputForm, Page, Table, print_json, row, write_stdout};
use crate::queue::status::StatusRow;
use crate::record_json::{DecodedFields, JsonHeaders, OwnedJsonBytes};
use crate::schemas::Schemas;
use crate::text::{lossy, rounded_duration, time};

row! {
    /// A dead message with its record.
    struct Shown(message: &DeadMessage, decoded: DecodedFields) {
        #[serde(flatten)]
        dead: DeadRow = DeadRow::new(message, StatusRow::new(&message.status)),
        timestamp: Option<String> = message.record.as_ref().map(|record| time(record.timestamp)),
        headers: JsonHeaders<Vec<RecordHeader>> =
            JsonHeaders(message.record.as_ref().map(|record| record.headers.clone()).unwrap_or_default()),
        /// `null` if the record has no value, or the topic no longer has the record.
        value: Option<OwnedJsonBytes> = OwnedJsonBytes::value_of(message.record.as_ref()),
        #[serde(flatten)]
        decoded: DecodedFields = decoded,
    }
}

impl Shown {
    fn text(&self, page: Page) -> String {
        let DeadRow { partition, offset, key, cause, dead_at, attempts, died_in, topic } = &self.dead;
        let mut head = Table::default();
        head.row(("message", format!("{topic}-{partition} {offset}")));
        head.row(("dead since", format!("{} ({cause})", dead_at.as_deref().unwrap_or("-"))));
        died_in.iter().for_each(|queue| head.row(("died in", queue)));
        head.row(("time", &self.timestamp));
        head.row(("key", key.as_ref().map(OwnedJsonBytes::text)));
        // The properties of AMQP are binary, and the other headers show them.
        for header in self.headers.0.iter().filter(|header| header.name.as_str() != "amqp.properties") {
            let value = lossy(header.value.as_deref().unwrap_or_default());
            head.row(("header", format!("{}={}", header.name.as_str(), value)));
        }
        let attempts = attempts.iter().map(|attempt| {
            let duration = rounded_duration(attempt.duration_ms);
            (attempt.number, &attempt.at, duration, &attempt.worker, &attempt.reason)
        });
        let attempts = Table::new(["ATTEMPT", "AT", "TOOK", "WORKER", "REASON"]).wrap(["REASON"]).rows(attempts);
        let value = self.value.as_ref().map_or_else(|| "-".to_owned(), |value| lossy(&value.0));
        let value = self.decoded.decoded.as_ref().map_or(value, |json| json.get().to_owned());
        let value = printable_lines(&value);
        format!("{}\n{}\n{value}\n", head.render(page), attempts.render(page))
    }
}

/// Prints the selected messages.
pub(super) async fn run(dead: &DeadMessages, max: u64, mut schemas: Schemas, form: OutputForm) -> Result<(), CliError> {
    let (mut messages, mut is_first) = (dead.read(max).await?, true);
    while let Some(message) = messages.next().await? {
        let shown = Shown::new(&message, DecodedFields::of(schemas.decode(message.record.as_ref()).await));
        match form {
            OutputForm::Json => print_json(&shown)?,
            OutputForm::Table => {
                write_stdout(&format!("{}{}", if is_first { "" } else { "\n" }, shown.text(Page::stdout())))?
            }
        }
        is_first = false;
    }
    if is_first { Err(CliError::NotThere(format!("{} has no such dead message", dead.queue))) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queue::status::AttemptRow;

    fn shown() -> Shown {
        Shown {
            dead: DeadRow {
                partition: 0,
                offset: 5,
                attempts: vec![AttemptRow::example(1, 1_200, "no\npaper")],
                key: None,
                cause: "rejected",
                died_in: None,
                topic: "orders".to_owned(),
                dead_at: Some("2026-01-31T09:00:00.000Z".to_owned()),
            },
            timestamp: Some("2026-01-31T07:00:00.000Z".to_owned()),
            headers: JsonHeaders(vec![RecordHeader { name: "tenant".to_owned().into(), value: Some("acme".into()) }]),
            value: Some(OwnedJsonBytes::of(b"one tea")),
            decoded: DecodedFields::default(),
        }
    }

    #[test]
    fn a_dead_message_is_shown_whole() {
        let text = "\
message     orders-0 5
dead since  2026-01-31T09:00:00.000Z (rejected)
time        2026-01-31T07:00:00.000Z
key         -
header      tenant=acme

ATTEMPT  AT                        TOOK  WORKER  REASON
1        2026-01-31T08:00:00.000Z  1s    w-1     no paper

one tea
";
        assert_eq!(shown().text(Page::PLAIN), text);
        let json = serde_json::to_string(&shown()).unwrap();
        let end = r#""timestamp":"2026-01-31T07:00:00.000Z","headers":{"tenant":"acme"},"value":"one tea"}"#;
        assert!(json.starts_with(r#"{"partition":0,"offset":5,"attempts":["#) && json.ends_with(end), "{json}");
    }
}
