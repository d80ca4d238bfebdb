//! Dead letters: lists them with their attempts, redrives them, or drops them.

use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use highwater_web::client::{Client, MoveDead};
use highwater_web::dead_letters::{DeadLetter, parse_place, place_text};
use highwater_web::message::Message;
use highwater_web::problem::{Problem, Result};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Query, count};
use super::queues::{Named, QueuePath};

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
