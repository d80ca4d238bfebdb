//! Publishes one message, whose value is the body, or many.

use std::collections::BTreeMap;

use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use highwater_proto::v1;
use highwater_service::TRACEPARENT;
use highwater_service::{Publish, Published};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, PRIORITY, TTL};
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Path, Query, header_text, parse_json, without_byte_order_mark};
use crate::body;
use crate::client::Client;
use crate::message::{new_header, parse_header};
use crate::problem::{Problem, Result};
use crate::value::{self, CONTENT_TYPE};

/// The most messages and headers of a batch together. Each takes far more memory than its few bytes in the body.
const BATCH_PARTS_MAX: usize = 20_000;
/// What `curl -d` calls every body.
const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct MessageOptions {
    /// Messages with the same key go to the same partition, and keep their order.
    key: Option<String>,
    /// The partition, instead of the one that the key maps to.
    partition: Option<u32>,
    /// A header of the message, as `NAME=VALUE`; may be repeated.
    #[serde(default)]
    header: Vec<String>,
    /// Queues deliver the message after this time, such as `5m`.
    delay: Option<String>,
    /// Queues deliver the message from this time on, such as `2026-01-31T08:00:00Z`.
    deliver_at: Option<String>,
    /// In queues the message expires after this time.
    ttl: Option<String>,
    /// From 0 to 9; queues deliver 9 first.
    priority: Option<String>,
}

/// The position of a message in its topic.
#[derive(Serialize, ToSchema)]
pub(super) struct Stored {
    partition: u32,
    offset: u64,
    /// True if an earlier request with the same `Idempotency-Key` stored it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    duplicate: bool,
}

impl From<Published> for Stored {
    fn from(Published { partition, offset, is_duplicate }: Published) -> Self {
        Self { partition, offset, duplicate: is_duplicate }
    }
}

/// Publishes the body as one message.
#[utoipa::path(
    post, path = "/v1/topics/{topic}/messages", tag = "messages",
    params(("topic" = String, Path), MessageOptions, ("Idempotency-Key" = Option<String>, Header)),
    request_body(content((serde_json::Value = "application/json"), (String = "text/plain"), ("*/*"))),
    responses((status = 201, description = "A majority of the replicas has the message on disk.", body = Stored)),
)]
pub(super) async fn publish(
    client: Client,
    Path(topic): Path<String>,
    Query(options): Query<MessageOptions>,
    request: Request,
) -> Result<(StatusCode, Json<Stored>)> {
    let message = one_message(&client, topic, options, request).await?;
    Ok((StatusCode::CREATED, Json(client.publish_one(message).await?.into())))
}

/// Reads a request whose body is the value of a message.
pub(super) async fn one_message(
    client: &Client,
    topic: String,
    options: MessageOptions,
    request: Request,
) -> Result<Publish> {
    let (head, body) = request.into_parts();
    let (mut value, permit) = body::with_messages(&client.context, body).await?;
    let content_type = header_text(&head.headers, CONTENT_TYPE)?.filter(|content_type| *content_type != FORM);
    if content_type.is_some_and(value::is_json) {
        value = value.slice_ref(without_byte_order_mark(&value));
        let checked = serde_json::from_slice::<IgnoredAny>(&value);
        checked.map_err(|error| {
            Problem::invalid(format!("request body is declared as JSON, but is not valid JSON: {error}"))
        })?;
    }
    let MessageOptions { key, partition, header, delay, deliver_at, ttl, priority } = options;
    let mut headers = trace_headers(&head.headers)?;
    headers.extend(content_type.map(|content_type| new_header(CONTENT_TYPE, content_type)).transpose()?);
    for (name, value) in [(DELAY, delay), (DELIVER_AT, deliver_at), (TTL, ttl), (PRIORITY, priority)] {
        headers.extend(value.map(|value| new_header(name, &value)).transpose()?);
    }
    for text in header {
        headers.push(parse_header(&text)?);
    }
    let record = v1::Record { key: key.map(Bytes::from), value: Some(value), headers, ..Default::default() };
    Ok(Publish { topic, messages: vec![(partition, record)], idempotency_key: idempotency_key(&head.headers)?, permit })
}

/// Returns the trace context of a request, which travels on with its messages.
fn trace_headers(headers: &HeaderMap) -> Result<Vec<v1::Header>> {
    /// Longer values are invalid by W3C's rules, and a batch would have each many times.
    const VALUE_BYTES_MAX: usize = 512;
    let mut found = Vec::new();
    for name in [TRACEPARENT, "tracestate"] {
        let value = header_text(headers, name)?.filter(|value| value.len() <= VALUE_BYTES_MAX);
        found.extend(value.map(|value| new_header(name, value)).transpose()?);
    }
    Ok(found)
}

fn idempotency_key(headers: &HeaderMap) -> Result<String> {
    match header_text(headers, "idempotency-key")?.map(|key| key.trim_matches('"')) {
        Some("") => Err(Problem::invalid("the header Idempotency-Key is empty")),
        key => Ok(key.unwrap_or_default().to_owned()),
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Batch<'a> {
    /// At most 20,000 messages and headers together.
    #[serde(borrow, deserialize_with = "bounded")]
    messages: Vec<NewMessage<'a>>,
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct NewMessage<'a> {
    key: Option<String>,
    partition: Option<u32>,
    /// A string is stored as text, anything else as JSON; null means no value.
    #[serde(borrow)]
    #[schema(value_type = Option<serde_json::Value>)]
    value: Option<&'a RawValue>,
    /// Any bytes, instead of `value`.
    value_base64: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
}

fn bounded<'de: 'a, 'a, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<NewMessage<'a>>, D::Error> {
    struct Messages;

    impl<'de> Visitor<'de> for Messages {
        type Value = Vec<NewMessage<'de>>;

        fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str("a list of messages")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Self::Value, A::Error> {
            let (mut messages, mut parts) = (Vec::new(), 0);
            while let Some(message) = list.next_element::<NewMessage<'de>>()? {
                parts += 1 + message.headers.len();
                if parts > BATCH_PARTS_MAX {
                    return Err(A::Error::custom(format!(
                        "batch exceeds the limit of {BATCH_PARTS_MAX} messages and headers"
                    )));
                }
                messages.push(message);
            }
            Ok(messages)
        }
    }

    deserializer.deserialize_seq(Messages)
}

impl NewMessage<'_> {
    fn into_record(self, body: &Bytes, mut headers: Vec<v1::Header>) -> Result<(Option<u32>, v1::Record)> {
        let (value, content_type) = value::from_fields(body, self.value, self.value_base64.as_deref())?.unzip();
        let has_own_type = self.headers.keys().any(|name| name.eq_ignore_ascii_case(CONTENT_TYPE));
        if let Some(content_type) = content_type.filter(|content_type| !content_type.is_empty() && !has_own_type) {
            headers.push(new_header(CONTENT_TYPE, content_type)?);
        }
        for (name, value) in &self.headers {
            headers.push(new_header(name, value)?);
        }
        Ok((self.partition, v1::Record { key: self.key.map(Bytes::from), value, headers, ..Default::default() }))
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct BatchResults {
    /// One for each message, in their order.
    results: Vec<BatchResult>,
}

#[derive(Serialize, ToSchema)]
#[serde(untagged)]
enum BatchResult {
    Stored(Stored),
    Failed { error: Problem },
}

/// Publishes many messages.
#[utoipa::path(
    post, path = "/v1/topics/{topic}/batch", tag = "messages", request_body = Batch,
    params(("topic" = String, Path), ("Idempotency-Key" = Option<String>, Header)),
    responses(
        (status = 201, description = "All messages are stored.", body = BatchResults),
        (status = 207, description = "Some messages failed.", body = BatchResults),
    ),
)]
pub(super) async fn publish_batch(
    client: Client,
    Path(topic): Path<String>,
    request: Request,
) -> Result<(StatusCode, Json<BatchResults>)> {
    let (head, body) = request.into_parts();
    let (body, permit) = body::with_messages(&client.context, body).await?;
    let (Batch { messages }, trace) = (parse_json(&head, &body)?, trace_headers(&head.headers)?);
    let records = messages.into_iter().enumerate().map(|(index, message)| {
        let record = message.into_record(&body, trace.clone());
        record.map_err(|problem| Problem::invalid(format!("messages[{index}]: {}", problem.detail)))
    });
    let (messages, idempotency_key) = (records.collect::<Result<_>>()?, idempotency_key(&head.headers)?);
    let outcomes = client.publish(Publish { topic, messages, idempotency_key, permit }).await?;
    let outcomes: Vec<Result<_>> = outcomes.into_iter().map(|outcome| Ok(outcome?)).collect();
    let status = Problem::status_of_many(StatusCode::CREATED, outcomes.iter().map(|outcome| outcome.as_ref().err()))?;
    let results = outcomes.into_iter().map(|outcome| match outcome {
        Ok(published) => BatchResult::Stored(published.into()),
        Err(error) => BatchResult::Failed { error },
    });
    Ok((status, Json(BatchResults { results: results.collect() })))
}
