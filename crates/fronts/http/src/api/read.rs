//! Reads a partition by offset or time, and can wait for messages.

use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::message::Message;
use highwater_web::problem::Result;
use highwater_web::reading;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Path, Period, Query, count, topic_id, wait_ms};

/// The bytes of the log that one request reads, unless a single message is larger.
const BYTES_MAX: u32 = 1 << 20;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct ReadOptions {
    /// `start` (the default), `end`, an offset, or a time such as `2026-01-31T08:00:00Z` or `-15m`.
    from: Option<String>,
    /// The maximum number of messages: 100 by default, up to 10,000.
    max: Option<u32>,
    /// How long to wait for the first message, up to `30s`.
    wait: Option<Period>,
    /// Return every value as `value_base64`, including the white space around JSON.
    base64: Option<bool>,
    /// The `topic_id` of an earlier answer. The answer is then 404 if that topic has been deleted, even if a new one has
    /// its name.
    topic_id: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct Messages<'a> {
    messages: Vec<Message<'a>>,
    /// The value of `from` for the next request.
    next_offset: i64,
    /// The offset that the next published message gets.
    high_watermark: i64,
    /// The topic to which these offsets belong.
    topic_id: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unreadable: Vec<Unreadable>,
}

/// Offsets whose stored batch cannot be decoded, up to but not including `end`.
#[derive(Serialize, ToSchema)]
pub(super) struct Unreadable {
    partition: u32,
    start: i64,
    end: i64,
    reason: String,
}

impl Unreadable {
    pub(super) fn new(partition: u32, range: &v1::UnreadableRange) -> Self {
        Self { partition, start: range.start, end: range.end, reason: range.error.clone().unwrap_or_default().message }
    }
}

/// Reads messages of a partition.
#[utoipa::path(
    get, path = "/v1/topics/{topic}/{partition}/messages", tag = "messages",
    params(("topic" = String, Path), ("partition" = u32, Path), ReadOptions),
    responses((status = 200, description = "The messages in order; none if the wait ended first.", body = Messages)),
)]
pub(super) async fn read(
    client: Client,
    Path((topic, partition)): Path<(String, u32)>,
    Query(options): Query<ReadOptions>,
) -> Result<Response> {
    let (from, max) =
        (client.position(options.from.as_deref().unwrap_or("start"))?, count(options.max, 100, 10_000)? as usize);
    let request = v1::ReadRequest {
        wait_ms_max: wait_ms(options.wait)?,
        topic_id: topic_id(options.topic_id)?,
        ..reading::request(&topic, partition, from, BYTES_MAX)
    };
    let answer = client.read(request).await?;
    let read = &answer.message;
    let next_offset = read.records.get(max).map_or(read.next_offset, |next| next.offset);
    let unreadable = read.unreadable.iter().filter(|range| range.start < next_offset);
    let message = if options.base64 == Some(true) { Message::in_base64 } else { Message::new };
    let messages = Messages {
        messages: read.records.iter().take(max).map(|record| message(partition, record)).collect(),
        next_offset,
        high_watermark: read.high_watermark,
        topic_id: &read.topic_id,
        unreadable: unreadable.map(|range| Unreadable::new(partition, range)).collect(),
    };
    let mut response = Json(messages).into_response();
    if let Some(permit) = answer.permit {
        response.extensions_mut().insert(std::sync::Arc::new(permit));
    }
    Ok(response)
}
