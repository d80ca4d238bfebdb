//! The ids under which programs log their messages, and where a record has them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_types::protocol_headers::{SNS_MESSAGE_ID, SQS_FIRST_ID, SQS_MESSAGE_ID};
use highwater_types::queue::headers::MESSAGE_ID;
use memchr::memmem;

/// The headers with an id. Celery has that of a task in the last two.
const HEADERS: [&str; 6] = [MESSAGE_ID, SQS_MESSAGE_ID, SQS_FIRST_ID, SNS_MESSAGE_ID, "correlation-id", "id"];
/// How a JSON object begins in base64.
const OBJECT_IN_BASE64: &[u8] = b"eyJ";

/// Returns whether a record has an id. That of a message that was sent to an SQS queue follows from its offset instead.
pub fn has_id<'a>(
    id: &str,
    value: Option<&[u8]>,
    mut headers: impl Iterator<Item = (&'a str, Option<&'a [u8]>)>,
) -> bool {
    headers.any(|(name, value)| value == Some(id.as_bytes()) && HEADERS.contains(&name))
        || value.is_some_and(|value| is_task(value, id))
}

/// Over SQS, Celery sends a task with its headers as JSON in base64.
fn is_task(value: &[u8], id: &str) -> bool {
    let json = value.starts_with(OBJECT_IN_BASE64).then(|| BASE64_STANDARD.decode(value).ok()).flatten();
    let has = |json: &[u8], gap: &str| memmem::find(json, format!("\"id\":{gap}\"{id}\"").as_bytes()).is_some();
    json.is_some_and(|json| has(&json, " ") || has(&json, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_found_whole_and_only_in_its_places() {
        let in_header = |name| has_id("t-1", None, [(name, Some(&b"t-1"[..]))].into_iter());
        assert!(HEADERS.into_iter().all(in_header) && !in_header("parent_id"));
        let task = BASE64_STANDARD.encode(r#"{"headers": {"id": "t-12", "root_id": "t-1"}}"#);
        assert_eq!(["t-12", "t-1"].map(|id| has_id(id, Some(task.as_bytes()), std::iter::empty())), [true, false]);
    }
}
