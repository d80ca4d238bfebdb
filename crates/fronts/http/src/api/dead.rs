//! Dead letters: lists them with their attempts, redrives them, or drops them.

use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Query, count};
use super::queues::{Named, QueuePath};
use crate::client::{Client, MoveDead};
use crate::message::{Message, time};
use crate::problem::{Problem, Result};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct DeadOptions {
    /// Only messages whose last failure reason contains this text.
    reason: Option<String>,
    key: Option<String>,
    partition: Option<u32>,
    /// The first offset. With `partition`, use it to fetch the next page.
    from: Option<i64>,
    /// The maximum number of messages: 100 by default, up to 500.
    max: Option<u32>,
    /// Only messages that died in the queue with this name.
    died_in: Option<String>,
    /// A condition, such as `cause=rejected and .total>100`. If it is repeated, all must hold.
    #[serde(default, rename = "where")]
    conditions: Vec<String>,
    /// The `next` of the previous answer.
    cursor: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct DeadLetters<'a> {
    /// Ordered by partition and offset. Those in dead-letter queues come last.
    dead: Vec<DeadLetter<'a>>,
    has_more: bool,
    /// The `cursor` for the next page.
    next: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(crate) struct DeadLetter<'a> {
    /// The topic of the dead-letter queue that has it. Missing for the topic of the request.
    #[serde(skip_serializing_if = "str::is_empty")]
    topic: &'a str,
    partition: u32,
    offset: i64,
    #[serde(flatten)]
    history: Option<History<'a>>,
    /// Null if the topic no longer has it.
    message: Option<Message<'a>>,
}

impl<'a> DeadLetter<'a> {
    pub(crate) fn of(dead: &'a v1::DeadMessage, form: fn(u32, &'a v1::Record) -> Message<'a>) -> Self {
        let (history, message) =
            (dead.status.as_ref().map(History::of), dead.record.as_ref().map(|it| form(dead.partition, it)));
        Self { topic: &dead.topic, partition: dead.partition, offset: dead.offset, history, message }
    }
}

/// Writes a place among dead letters as `PARTITION:OFFSET`, followed by `:TOPIC` in a dead-letter queue.
pub(crate) fn place_text(topic: &str, partition: u32, offset: i64) -> String {
    format!("{partition}:{offset}{}{topic}", if topic.is_empty() { "" } else { ":" })
}

pub(crate) fn parse_place(text: &str) -> Option<v1::DeadCursor> {
    let mut parts = text.splitn(3, ':');
    let (partition, offset) = (parts.next()?.parse().ok()?, parts.next()?.parse().ok()?);
    Some(v1::DeadCursor { topic: parts.next().unwrap_or_default().to_owned(), partition, offset, started_at_ms: 0 })
}

/// The failure history of a message.
#[derive(Serialize, ToSchema)]
pub(crate) struct History<'a> {
    /// Why it is dead: `attempts`, `rejected` or `expired`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    died_at: Option<String>,
    /// The queue in which it died, if it waits in a dead-letter queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    died_in: Option<&'a str>,
    /// The newest 16 failed attempts, oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attempts: Vec<Attempt<'a>>,
}

#[derive(Serialize, ToSchema)]
struct Attempt<'a> {
    number: u32,
    worker: &'a str,
    started_at: String,
    duration_ms: u64,
    reason: &'a str,
}

impl<'a> History<'a> {
    pub(crate) fn of(status: &'a v1::MessageStatus) -> Self {
        let attempts = status.journal.iter().map(|v1::QueueAttempt { worker, at_ms, duration_ms, reason, number }| {
            Attempt { number: *number, worker, started_at: time(*at_ms), duration_ms: *duration_ms, reason }
        });
        let (cause, died_at) = status.death.map(|death| (cause_name(death.cause()), time(death.at_ms))).unzip();
        Self {
            cause,
            died_at,
            died_in: status.died_in.as_deref().filter(|name| !name.is_empty()),
            attempts: attempts.collect(),
        }
    }
}

const fn cause_name(cause: v1::DeathCause) -> &'static str {
    match cause {
        v1::DeathCause::Unspecified => "unknown",
        v1::DeathCause::Attempts => "attempts",
        v1::DeathCause::Rejected => "rejected",
        v1::DeathCause::Expired => "expired",
    }
}

/// Lists dead letters with their attempts.
#[utoipa::path(
    get, path = "/v1/queues/{topic}/{group}/dead", tag = "dead letters", params(QueuePath, DeadOptions),
    responses((status = 200, description = "The matching dead letters.", body = DeadLetters)),
)]
pub(super) async fn list_dead(
    client: Client,
    Named(queue): Named,
    Query(options): Query<DeadOptions>,
) -> Result<Response> {
    let QueuePath { topic, group } = queue;
    let DeadOptions { reason, key, partition, from, max, died_in, conditions, cursor } = options;
    let filter = Some(v1::DeadFilter {
        start: from,
        conditions,
        died_in: died_in.unwrap_or_default(),
        ..filter(reason, key, partition)
    });
    let parse =
        |text: String| parse_place(&text).ok_or_else(|| Problem::invalid("cursor must be the 'next' of an answer"));
    let (messages_max, from) = (count(max, 100, 500)?, cursor.map(parse).transpose()?);
    let answer =
        client.list_dead(v1::ListDeadRequest { topic, group, filter, messages_max, with_records: true, from }).await?;
    let dead = answer.messages.iter().map(|dead| DeadLetter::of(dead, Message::new)).collect();
    let next = answer.next.as_ref().map(|next| place_text(&next.topic, next.partition, next.offset));
    Ok(Json(DeadLetters { dead, has_more: answer.has_more, next }).into_response())
}

fn filter(reason: Option<String>, key: Option<String>, partition: Option<u32>) -> v1::DeadFilter {
    v1::DeadFilter { reason: reason.unwrap_or_default(), key: key.map(Into::into), partition, ..Default::default() }
}

/// The dead letters for which all given conditions hold.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Selection {
    /// Only messages whose last failure reason contains this text.
    reason: Option<String>,
    key: Option<String>,
    partition: Option<u32>,
    offset: Option<i64>,
    /// Only messages that died in the queue with this name.
    died_in: Option<String>,
    /// Conditions, such as `cause=rejected and .total>100`.
    #[serde(default, rename = "where")]
    conditions: Vec<String>,
    /// The most messages.
    max: Option<u32>,
    /// The maximum number of messages per second. The request then takes up to 25 seconds.
    rate: Option<u32>,
    /// Only counts them.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Moved {
    messages: u64,
    /// True if more may match: repeat the request.
    has_more: bool,
    dry_run: bool,
    /// The messages that stay in a dead-letter queue because they cannot return, and the reason for one of them.
    left: u64,
    left_because: Option<String>,
}

/// Redrives dead letters: they are delivered again, in the queue in which they died.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/dead/redrive", tag = "dead letters", params(QueuePath),
    request_body = Selection, responses((status = 200, description = "The number affected.", body = Moved)),
)]
pub(super) async fn redrive(
    client: Client,
    Named(queue): Named,
    Json(selection): Json<Selection>,
) -> Result<Json<Moved>> {
    move_dead(&client, highwater_service::Client::redrive, queue, selection).await
}

/// Drops dead letters.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/dead/drop", tag = "dead letters", params(QueuePath),
    request_body = Selection, responses((status = 200, description = "The number affected.", body = Moved)),
)]
pub(super) async fn drop_dead(
    client: Client,
    Named(queue): Named,
    Json(selection): Json<Selection>,
) -> Result<Json<Moved>> {
    move_dead(&client, highwater_service::Client::drop_dead, queue, selection).await
}

async fn move_dead(client: &Client, call: MoveDead, queue: QueuePath, selection: Selection) -> Result<Json<Moved>> {
    let Selection { reason, key, partition, offset, died_in, conditions, max, rate, dry_run } = selection;
    if rate == Some(0) {
        return Err(Problem::invalid("rate must be at least 1"));
    }
    let end = offset.map(|offset| offset.saturating_add(1));
    let request = v1::MoveDeadRequest {
        with_dead_letter_queues: true,
        topic: queue.topic,
        group: queue.group,
        filter: Some(v1::DeadFilter {
            start: offset,
            end,
            conditions,
            died_in: died_in.unwrap_or_default(),
            ..filter(reason, key, partition)
        }),
        messages_max: count(max, u32::MAX, u32::MAX)?,
        validate_only: dry_run,
        rate: rate.unwrap_or(0),
        from: None,
    };
    let moved = call(client, request).await?;
    let left_because = Some(moved.left_because).filter(|text| !text.is_empty());
    Ok(Json(Moved { messages: moved.messages, has_more: moved.has_more, dry_run, left: moved.left, left_because }))
}
