//! Publishes one message, whose value is the body, or many.

pub(super) mod batch;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use bytes::Bytes;
use highwater_notation::json::check_depth;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_runtime::blocking;
use highwater_service::TRACEPARENT;
use highwater_service::{Publish, Published};
use highwater_types::queue::headers::{DELAY, DELIVER_AT, PRIORITY, TTL};
use highwater_types::text_file::without_mark;
use highwater_web::body;
use highwater_web::client::Client;
use highwater_web::message::{new_header, parse_header};
use highwater_web::problem::{Problem, Result};
use highwater_web::value::{self, CONTENT_TYPE};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use self::batch::{Batch, NewMessage};
use super::extract::{Json, Path, Query, header_text, invalid_json};

/// A larger batch is parsed on another thread, because it can take a tenth of a second and more.
const INLINE_BATCH_BYTES_MAX: usize = 4 << 20;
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
    fn from(Published { partition, offset, is_duplicate, .. }: Published) -> Self {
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
    let (mut value, permit) = read_body(client, &topic, body).await?;
    let content_type = header_text(&head.headers, CONTENT_TYPE)?.filter(|content_type| *content_type != FORM);
    if content_type.is_some_and(value::is_json) {
        value = value.slice_ref(without_mark(&value));
        check_json(&value)?;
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

/// Reads a body with messages. If it is too large, the refusal also names the topic's limit, which is usually lower.
async fn read_body(client: &Client, topic: &str, body: Body) -> Result<(Bytes, BytePermit)> {
    client.check_publish(topic)?;
    body::with_messages(client, body).await.map_err(|mut problem| {
        if problem.status() == StatusCode::PAYLOAD_TOO_LARGE
            && let Ok(view) = client.topic_view(topic)
        {
            let bytes_max = view.message_bytes_max();
            problem.detail +=
                &format!("; topic '{topic}' allows {bytes_max} for a message (setting max.message.bytes)");
        }
        problem
    })
}

fn check_json(body: &[u8]) -> Result<()> {
    highwater_json::check(body).map_err(|error| {
        let cause = invalid_json(body, &error);
        Problem::invalid(format!("request body is declared as JSON, but is not valid JSON: {cause}"))
    })?;
    check_depth(body).map_err(Problem::invalid)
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
    post, path = "/v1/topics/{topic}/batch", tag = "messages",
    request_body(content((Batch = "application/json"), (NewMessage = "application/jsonl"))),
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
    let (body, permit) = read_body(&client, &topic, body).await?;
    let trace = trace_headers(&head.headers)?;
    let idempotency_key = idempotency_key(&head.headers)?;
    let is_large = body.len() > INLINE_BATCH_BYTES_MAX;
    // The permit goes along, because the work goes on if the client leaves.
    let read = move || batch::records(&head, &body, &trace).map(|messages| (messages, permit));
    let (messages, permit) = if is_large { blocking(read).await.map_err(Problem::internal)?? } else { read()? };
    let outcomes = client.publish(Publish { topic, messages, idempotency_key, permit }).await?;
    let outcomes: Vec<Result<_>> = outcomes.into_iter().map(|outcome| Ok(outcome?)).collect();
    let status = Problem::status_of_many(StatusCode::CREATED, outcomes.iter().map(|outcome| outcome.as_ref().err()))?;
    let results = outcomes.into_iter().map(|outcome| match outcome {
        Ok(published) => BatchResult::Stored(published.into()),
        Err(error) => BatchResult::Failed { error },
    });
    Ok((status, Json(BatchResults { results: results.collect() })))
}
