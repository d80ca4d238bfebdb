//! Replaces keys and values that have a schema by their JSON, for showing and searching them.

use highwater_proto::v1;
use highwater_schemas::Part;
use highwater_web::value::{JSON, Value};

use crate::client::Client;

/// The headers that say what became of a key and a value. Their parentheses tell them from those of the record.
const DECODED: [&str; 2] = ["(key decoded from)", "(value decoded from)"];
const NOT_DECODED: [&str; 2] = ["(key not decoded)", "(value not decoded)"];

impl Client {
    /// Returns a record as a page shows it; `None` if that is the record itself.
    pub(super) async fn decoded(&self, topic: &str, record: &v1::Record) -> Option<v1::Record> {
        let (decoder, mut shown) = (Some(&self.console.options.schemas).filter(|it| it.is_on())?, None);
        let parts = [(Part::Key, &record.key), (Part::Value, &record.value)]
            .into_iter()
            .zip(DECODED.into_iter().zip(NOT_DECODED));
        for ((part, bytes), (decoded, not_decoded)) in parts {
            let header =
                record.headers.iter().rfind(|header| header.name == part.header()).and_then(|it| it.value.as_ref());
            let Some(bytes) = bytes else { continue };
            let Some(result) = decoder.decode(topic, part, bytes, header).await else { continue };
            let shown = shown.get_or_insert_with(|| record.clone());
            let (name, note) = match result {
                Ok(found) => {
                    *(if part == Part::Key { &mut shown.key } else { &mut shown.value }) = Some(found.json.into());
                    (decoded, format!("{}, {} bytes", found.origin, bytes.len()))
                }
                Err(reason) => (not_decoded, reason),
            };
            shown.headers.insert(0, v1::Header { name: name.to_owned(), value: Some(note.into()) });
        }
        shown
    }

    pub(super) async fn decode(&self, topic: &str, record: Option<&mut v1::Record>) {
        if let Some(record) = record
            && let Some(shown) = self.decoded(topic, record).await
        {
            *record = shown;
        }
    }
}

/// Returns the value of a record that may have been decoded, whatever type its producer has named.
pub(super) fn value_of(record: &v1::Record) -> Option<Value<'_>> {
    match record.headers.first().is_some_and(|header| header.name == DECODED[1]) {
        true => Some(Value::new(record.value.as_deref()?, JSON)),
        false => Value::of_record(record),
    }
}
