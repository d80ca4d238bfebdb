//! Lists, describes, sets, pauses and deletes queue groups.

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::groups::QueueCounts;
use highwater_web::problem::{Problem, Result};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, NoOptions, Path, Period, Query};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct QueuePath {
    /// The topic, or the name of the queue if the group is `-`.
    pub(super) topic: String,
    /// The queue group.
    pub(super) group: String,
}

/// The queue of a path, with its name resolved.
pub(super) struct Named(pub(super) QueuePath);

impl<S: Send + Sync> FromRequestParts<S> for Named {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, state: &S) -> Result<Self> {
        let Path(path): Path<QueuePath> = Path::from_request_parts(head, state).await?;
        Self::resolve(&Client::of(head)?, path).await
    }
}

impl Named {
    pub(super) async fn resolve(client: &Client, path: QueuePath) -> Result<Self> {
        if path.group != "-" {
            return Ok(Self(path));
        }
        let found = client.lookup_queue(v1::LookupQueueRequest { name: path.topic.clone(), vhost: None }).await;
        // A queue group may have this name too.
        if client.topic_view(&path.topic).is_ok() {
            let listed =
                client.list_queues(v1::ListQueuesRequest { topic: path.topic.clone(), ..Default::default() }).await?;
            if listed.queues.iter().any(|queue| queue.group == path.group) {
                return Ok(Self(path));
            }
        }
        let v1::QueueListing { topic, group, .. } = found?;
        Ok(Self(QueuePath { topic, group }))
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct Queues {
    queues: Vec<ListedQueue>,
    /// What the list lacks. Empty if it is complete.
    omissions: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct ListedQueue {
    #[serde(flatten)]
    queue: QueueState,
    /// The messages that are neither done nor dead.
    open: u64,
    /// The reason, while the group is paused.
    paused: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct QueueState {
    topic: String,
    group: String,
    /// The name by which its clients know it.
    name: String,
    /// `amqp`, `sqs`, `attached`, `redis` or `highwater`.
    kind: String,
    /// The virtual host of an AMQP queue.
    vhost: Option<String>,
    /// The key of the Redis stream that the topic stores. Absent for other topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    stream: Option<String>,
    /// The messages that wait for a worker or a retry.
    due: u64,
    /// Those that are not due yet.
    delayed: u64,
    /// Those that are with a worker.
    leased: u64,
    /// Its dead letters, and those of other queues that wait in it.
    dead: u64,
    /// The workers that are connected, or have polled within a minute. Null while a node is too old to count them.
    workers: Option<u32>,
    /// `paused`, `stuck`, `dead-letters`, `retry`, `no-workers`, `limited`, `idle` or `working`.
    state: String,
    /// For how long the first due message has been due.
    oldest_age_ms: Option<u64>,
    /// Which consumer is stuck.
    attention: Option<String>,
}

impl QueueState {
    pub(super) fn of(
        v1::QueueListing { topic, group, name, kind, vhost, stream, counts, .. }: v1::QueueListing,
    ) -> Self {
        let v1::QueueOverview { due, delayed, leased, dead, workers, state, oldest_age_ms, attention } =
            counts.unwrap_or_default();
        let [vhost, stream, attention] =
            [vhost, stream, attention].map(|text| Some(text).filter(|text| !text.is_empty()));
        Self {
            topic,
            group,
            name,
            kind,
            vhost,
            stream,
            due,
            delayed,
            leased,
            dead,
            workers,
            state,
            oldest_age_ms,
            attention,
        }
    }
}

/// Lists the queue groups.
#[utoipa::path(get, path = "/v1/queues", tag = "queues", responses((status = 200, description = "Sorted.", body = Queues)))]
pub(super) async fn list_queues(client: Client) -> Result<Json<Queues>> {
    let summary = client.summary_with_delays(false).await?;
    let omissions = summary.omissions();
    let queues = summary.queues.into_values().map(|it| {
        let queue = QueueState::of(v1::QueueListing { counts: Some(it.overview()), ..it.listing });
        ListedQueue { queue, open: it.open, paused: it.pause }
    });
    Ok(Json(Queues { queues: queues.collect(), omissions }))
}

/// Counts the messages of a queue group.
#[utoipa::path(
    get, path = "/v1/queues/{topic}/{group}", tag = "queues", params(QueuePath),
    responses((status = 200, description = "The number of messages in each state.", body = QueueCounts)),
)]
pub(super) async fn describe_queue(client: Client, Named(queue): Named) -> Result<Json<QueueCounts>> {
    let request = v1::DescribeQueueRequest { topic: queue.topic, group: queue.group, partition: None };
    Ok(Json(QueueCounts::of(&client.describe_queue(request).await?)))
}

/// Omitted settings are unchanged.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct QueueSettings {
    /// How long a worker may keep a message.
    lease: Option<Period>,
    /// The failed attempts after which a message is dead.
    max_attempts: Option<u32>,
    backoff: Option<Backoff>,
    order: Option<Order>,
    /// The maximum rate of deliveries, divided among the partitions: `off`, or such as `100/s`, `5/10m` or, with a burst,
    /// `1000/h:50`.
    rate: Option<String>,
    /// The maximum number of leased messages, divided among the partitions; 0 is no limit.
    concurrency: Option<u32>,
    /// The header that holds the tenant of a message, or `default`.
    tenant_header: Option<String>,
    /// Like `rate`, for each tenant in each partition.
    tenant_rate: Option<String>,
    /// Like `concurrency`, for each tenant in each partition.
    tenant_concurrency: Option<u32>,
    /// How long newer messages keep replacing a waiting one with their key; `0s` disables this.
    replace_within: Option<Period>,
    /// A new group skips the messages that are already in the topic.
    #[serde(default)]
    from_end: bool,
}

/// The back-off after a failed attempt, which doubles from `first` up to `max`.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct Backoff {
    first: Period,
    max: Period,
}

/// Limits delivery to one message at a time per key, or per partition.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum Order {
    None,
    Key,
    Partition,
}

/// Creates a queue group, or changes its settings.
#[utoipa::path(
    put, path = "/v1/queues/{topic}/{group}", tag = "queues", params(QueuePath), request_body = QueueSettings,
    responses((status = 201, description = "Created."), (status = 204, description = "Changed.")),
)]
pub(super) async fn set_queue(
    client: Client,
    Named(queue): Named,
    Json(given): Json<QueueSettings>,
) -> Result<StatusCode> {
    let backoff =
        given.backoff.map(|Backoff { first, max }| v1::BackoffExponential { first_ms: first.ms(), cap_ms: max.ms() });
    let order = match given.order {
        None => v1::QueueOrder::Unspecified,
        Some(Order::None) => v1::QueueOrder::None,
        Some(Order::Key) => v1::QueueOrder::Key,
        Some(Order::Partition) => v1::QueueOrder::Partition,
    };
    let settings = Some(v1::QueueSettings {
        lease_ms: given.lease.map(Period::ms),
        attempts_max: given.max_attempts,
        backoff: backoff.map(|backoff| v1::QueueBackoff { kind: Some(v1::queue_backoff::Kind::Exponential(backoff)) }),
        order: order.into(),
        rate: given.rate,
        concurrency: given.concurrency,
        tenant_header: given.tenant_header,
        tenant_rate: given.tenant_rate,
        tenant_concurrency: given.tenant_concurrency,
        replace_within_ms: given.replace_within.map(Period::ms),
        ..Default::default()
    });
    let QueuePath { topic, group } = queue;
    let request = v1::SetQueueRequest { topic, group, settings, from_end: given.from_end, ..Default::default() };
    Ok(if client.set_queue(request).await?.is_new { StatusCode::CREATED } else { StatusCode::NO_CONTENT })
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Pause {
    /// The reason, which is shown with the queue.
    #[serde(default)]
    reason: String,
}

/// Stops the deliveries of a queue group. Workers can still settle the messages that they have.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/pause", tag = "queues", params(QueuePath), request_body = Pause,
    responses((status = 204, description = "Paused.")),
)]
pub(super) async fn pause_queue(
    client: Client,
    Named(QueuePath { topic, group }): Named,
    Json(Pause { reason }): Json<Pause>,
) -> Result<StatusCode> {
    client.pause_queue(v1::PauseQueueRequest { topic, group, reason, partition: None }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Resumes the deliveries of a queue group, whether an operator or the breaker has paused it.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/resume", tag = "queues", params(QueuePath),
    responses((status = 204, description = "Resumed.")),
)]
pub(super) async fn resume_queue(
    client: Client,
    Named(QueuePath { topic, group }): Named,
    _: Json<NoOptions>,
) -> Result<StatusCode> {
    client.resume_queue(v1::ResumeQueueRequest { topic, group, partition: None }).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a queue group. Its messages stay, unless the topic was created for its AMQP or SQS queue.
#[utoipa::path(
    delete, path = "/v1/queues/{topic}/{group}", tag = "queues", params(QueuePath),
    responses((status = 204, description = "Deleted.")),
)]
pub(super) async fn delete_queue(client: Client, Named(queue): Named, _: Query<NoOptions>) -> Result<StatusCode> {
    client.delete_queue(v1::DeleteQueueRequest { topic: queue.topic, group: queue.group, partition: None }).await?;
    Ok(StatusCode::NO_CONTENT)
}
