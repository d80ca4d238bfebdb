//! Dead letters: lists them with their attempts, redrives them, or drops them.

use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Path, Query, count};
use super::queues::QueuePath;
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
}

#[derive(Serialize, ToSchema)]
struct DeadLetters<'a> {
    /// Ordered by partition and offset.
    dead: Vec<DeadLetter<'a>>,
    has_more: bool,
}

#[derive(Serialize, ToSchema)]
struct DeadLetter<'a> {
    partition: u32,
    offset: i64,
    #[serde(flatten)]
    history: History<'a>,
    /// Null if the topic no longer has it.
    message: Option<Message<'a>>,
}

/// The failure history of a message.
#[derive(Serialize, ToSchema)]
pub(crate) struct History<'a> {
    /// Why it is dead: `attempts`, `rejected` or `expired`.
    #[serde(skip_serializing_if = "Option::is_none")]
    cause: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    died_at: Option<String>,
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
        Self { cause, died_at, attempts: attempts.collect() }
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
    Path(queue): Path<QueuePath>,
    Query(options): Query<DeadOptions>,
) -> Result<Response> {
    let (QueuePath { topic, group }, DeadOptions { reason, key, partition, from, max }) = (queue, options);
    let filter = Some(v1::DeadFilter { start: from, ..filter(reason, key, partition) });
    let request = v1::ListDeadRequest { topic, group, filter, messages_max: count(max, 100, 500)?, with_records: true };
    let answer = client.list_dead(request).await?;
    let dead = answer.messages.iter().filter_map(|dead| {
        let message = dead.record.as_ref().map(|record| Message::new(dead.partition, record));
        Some(DeadLetter {
            partition: dead.partition,
            offset: dead.offset,
            history: History::of(dead.status.as_ref()?),
            message,
        })
    });
    Ok(Json(DeadLetters { dead: dead.collect(), has_more: answer.has_more }).into_response())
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
}

/// Redrives dead letters: they are delivered again.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/dead/redrive", tag = "dead letters", params(QueuePath),
    request_body = Selection, responses((status = 200, description = "The number affected.", body = Moved)),
)]
pub(super) async fn redrive(
    client: Client,
    Path(queue): Path<QueuePath>,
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
    Path(queue): Path<QueuePath>,
    Json(selection): Json<Selection>,
) -> Result<Json<Moved>> {
    move_dead(&client, highwater_service::Client::drop_dead, queue, selection).await
}

async fn move_dead(client: &Client, call: MoveDead, queue: QueuePath, selection: Selection) -> Result<Json<Moved>> {
    let Selection { reason, key, partition, offset, max, rate, dry_run } = selection;
    if rate == Some(0) {
        return Err(Problem::invalid("rate must be at least 1"));
    }
    let end = offset.map(|offset| offset.saturating_add(1));
    let request = v1::MoveDeadRequest {
        topic: queue.topic,
        group: queue.group,
        filter: Some(v1::DeadFilter { start: offset, end, ..filter(reason, key, partition) }),
        messages_max: count(max, u32::MAX, u32::MAX)?,
        validate_only: dry_run,
        rate: rate.unwrap_or(0),
        from: None,
    };
    let moved = call(client, request).await?;
    Ok(Json(Moved { messages: moved.messages, has_more: moved.has_more, dry_run }))
}
