//! What operators ask about queues of every protocol: their consumers, their history, replay, and where a message is.

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::dead_letters::History;
use highwater_web::message::{Message, time};
use highwater_web::problem::{Problem, Result};
use highwater_web::replaying::{Replay, cursor_text};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::connections::Connection;
use super::extract::{Json, Path, Period, Query, count};
use super::queues::{Named, QueuePath, QueueState};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct NameOptions {
    /// Only AMQP queues of this virtual host.
    vhost: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Setup {
    #[serde(flatten)]
    queue: QueueState,
    consumers: Vec<Consumer>,
    /// The bindings of an AMQP queue, or the subscriptions of an SQS queue.
    bindings: Vec<Binding>,
    /// The queues that its dead letters can reach.
    dead_letter_queues: Vec<String>,
    /// Whether finished messages are kept for a replay, and for how long; null means without a time limit.
    keeps_history: bool,
    history_ms: Option<u64>,
    /// The nodes whose consumers may be missing.
    silent_nodes: Vec<u64>,
}

#[derive(Serialize, ToSchema)]
struct Consumer {
    name: String,
    unacked: u64,
    /// With unacked messages: for how long it has settled none.
    silent_ms: u64,
    stuck: bool,
    connections: Vec<Connection>,
}

#[derive(Serialize, ToSchema)]
struct Binding {
    /// The exchange, or the SNS topic.
    source: String,
    routing_key: String,
    #[schema(value_type = Object)]
    arguments: serde_json::Value,
}

/// Finds a queue by its name, and shows its state, its consumers and its bindings.
#[utoipa::path(
    get, path = "/v1/queues/{name}", tag = "queues", params(("name" = String, Path), NameOptions),
    responses((status = 200, description = "The one queue with this name.", body = Setup)),
)]
pub(super) async fn find_queue(
    client: Client,
    Path(name): Path<String>,
    Query(options): Query<NameOptions>,
) -> Result<Json<Setup>> {
    let v1::QueueListing { topic, group, .. } =
        client.lookup_queue(v1::LookupQueueRequest { name, vhost: options.vhost }).await?;
    let setup = client.describe_queue_setup(v1::DescribeQueueSetupRequest { topic, group }).await?;
    let consumers =
        setup.consumers.into_iter().map(|v1::QueueConsumer { name, unacked, silent_ms, is_stuck, connections }| {
            Consumer {
                name,
                unacked,
                silent_ms,
                stuck: is_stuck,
                connections: connections.into_iter().map(Connection::of).collect(),
            }
        });
    let bindings = setup.bindings.into_iter().map(|v1::Binding { source, routing_key, arguments, .. }| Binding {
        source,
        routing_key,
        arguments: highwater_json::read(&arguments).unwrap_or_default(),
    });
    let v1::QueueSetup { dead_letter_queues, keeps_history, history_ms, silent_nodes, .. } = setup;
    let (queue, consumers, bindings) =
        (QueueState::of(setup.queue.unwrap_or_default()), consumers.collect(), bindings.collect());
    Ok(Json(Setup { queue, consumers, bindings, dead_letter_queues, keeps_history, history_ms, silent_nodes }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Keep {
    /// How long finished messages are kept. `0s` frees them.
    keep: Period,
}

/// Has a queue keep its finished messages, so that they can be replayed.
#[utoipa::path(
    put, path = "/v1/queues/{topic}/{group}/history", tag = "queues", params(QueuePath), request_body = Keep,
    responses((status = 204, description = "Changed.")),
)]
pub(super) async fn set_history(
    client: Client,
    Named(queue): Named,
    Json(Keep { keep }): Json<Keep>,
) -> Result<StatusCode> {
    client
        .set_queue_history(v1::SetQueueHistoryRequest { topic: queue.topic, group: queue.group, keep_ms: keep.ms() })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Serialize, ToSchema)]
pub(super) struct Replayed {
    messages: u64,
    /// The messages in the range that the conditions exclude, that are not finished, and that ended in another way.
    unmatched: u64,
    unfinished: u64,
    other_endings: u64,
    /// Set if older messages of the range are no longer kept.
    history_starts_at: Option<String>,
    /// If set, repeat the request with this as its `cursor`.
    next: Option<String>,
    dry_run: bool,
}

/// Delivers finished messages to the workers again. A request takes up to 25 seconds.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/replay", tag = "queues", params(QueuePath), request_body = Replay,
    responses((status = 200, description = "The number of messages.", body = Replayed)),
)]
pub(super) async fn replay(client: Client, Named(queue): Named, Json(replay): Json<Replay>) -> Result<Json<Replayed>> {
    let done = client.replay(replay.request(&client, queue.topic, queue.group)?).await?;
    let v1::ReplayResponse { messages, unmatched, unfinished, other_endings, .. } = done;
    let (history_starts_at, next) = (done.history_starts_at_ms.map(time), done.next.as_ref().map(cursor_text));
    Ok(Json(Replayed {
        messages,
        unmatched,
        unfinished,
        other_endings,
        history_starts_at,
        next,
        dry_run: replay.dry_run,
    }))
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct FindOptions {
    /// The search stops after the topic in which it has found so many messages: 10 by default, up to 1,000.
    max: Option<u32>,
    /// The number of the newest records to search in each partition: 100,000 by default.
    look_back: Option<u64>,
    /// The `next_topic` of the previous answer.
    from_topic: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct Found<'a> {
    messages: Vec<FoundMessage<'a>>,
    topics_searched: u32,
    records_searched: u64,
    /// The topics that have older records than those searched.
    longer_topics: &'a [String],
    /// The topics that could not be searched, with the reasons.
    failures: &'a [String],
    /// Set if topics are left.
    next_topic: Option<&'a str>,
}

#[derive(Serialize, ToSchema)]
struct FoundMessage<'a> {
    topic: &'a str,
    partition: u32,
    offset: i64,
    /// Null if the topic no longer has it.
    message: Option<Message<'a>>,
    queues: Vec<InQueue<'a>>,
}

#[derive(Serialize, ToSchema)]
struct InQueue<'a> {
    name: &'a str,
    group: &'a str,
    /// Such as `ready`, `leased`, `delayed`, `resting`, `dead` or `done`.
    state: String,
    /// With `done`: `acked`, `dropped`, `cancelled`, `expired`, `trimmed`, `skipped` or `forgotten`.
    ending: Option<String>,
    /// With `leased`.
    worker: Option<&'a str>,
    #[serde(flatten)]
    history: History<'a>,
}

/// Searches all topics for the id of a message: that of SQS, SNS, AMQP or Celery, or the header `message-id`.
#[utoipa::path(
    get, path = "/v1/messages/{id}", tag = "messages", params(("id" = String, Path), FindOptions),
    responses((status = 200, description = "The messages with their state in each queue, and how far the search got.", body = Found)),
)]
pub(super) async fn find_message(
    client: Client,
    Path(id): Path<String>,
    Query(options): Query<FindOptions>,
) -> Result<Response> {
    if options.look_back == Some(0) {
        return Err(Problem::invalid("look_back must be at least 1"));
    }
    let (messages_max, look_back) = (count(options.max, 10, 1_000)?, options.look_back.unwrap_or(0));
    let from_topic = options.from_topic.unwrap_or_default();
    let found = client
        .locate_anywhere(v1::LocateAnywhereRequest { message_id: id, messages_max, look_back, from_topic })
        .await?;
    let messages = found.messages.iter().map(|it| FoundMessage {
        topic: &it.topic,
        partition: it.partition,
        offset: it.record.as_ref().map_or(0, |record| record.offset),
        message: it.record.as_ref().filter(|_| !it.is_freed).map(|record| Message::new(it.partition, record)),
        queues: it.groups.iter().filter_map(in_queue).collect(),
    });
    let (longer_topics, failures) = (&found.longer_topics[..], &found.failures[..]);
    let (topics_searched, records_searched) = (found.topics, found.records);
    let next_topic = Some(found.next_topic.as_str()).filter(|topic| !topic.is_empty());
    Ok(Json(Found {
        messages: messages.collect(),
        topics_searched,
        records_searched,
        longer_topics,
        failures,
        next_topic,
    })
    .into_response())
}

fn in_queue(located: &v1::LocatedStatus) -> Option<InQueue<'_>> {
    let status = located.status.as_ref()?;
    let word = |name: &str| name.splitn(3, '_').last().unwrap_or_default().to_ascii_lowercase().replace('_', "-");
    Some(InQueue {
        name: &located.name,
        group: &located.group,
        state: word(status.state().as_str_name()),
        ending: (status.state() == v1::MessageState::Done).then(|| word(status.ending().as_str_name())),
        worker: Some(status.worker.as_str()).filter(|worker| !worker.is_empty()),
        history: History::of(status),
    })
}
