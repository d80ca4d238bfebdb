//! Lists, creates, describes and deletes topics.

use std::collections::{BTreeMap, HashMap};

use axum::http::StatusCode;
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::problem::{Problem, Result};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::extract::{Json, NoOptions, Path, Query};

#[derive(Serialize, ToSchema)]
pub(super) struct Topics {
    topics: Vec<ListedTopic>,
}

#[derive(Serialize, ToSchema)]
struct ListedTopic {
    name: String,
    partitions: u32,
    replicas: u32,
    /// Null while a partition has no leader, like `size_bytes`.
    messages: Option<u64>,
    size_bytes: Option<u64>,
    /// The disk space of all files of one replica of each partition.
    disk_bytes: Option<u64>,
}

/// Lists the topics.
#[utoipa::path(get, path = "/v1/topics", tag = "topics", responses((status = 200, description = "Sorted.", body = Topics)))]
pub(super) async fn list_topics(client: Client) -> Result<Json<Topics>> {
    let topics = client.summary(false).await?.topics.into_iter().map(|(name, counts)| {
        let (messages, size_bytes) = (counts.leaderless == 0).then_some((counts.records, counts.size_bytes)).unzip();
        ListedTopic {
            name: name.to_string(),
            partitions: counts.partitions,
            replicas: counts.replicas,
            messages,
            size_bytes,
            disk_bytes: size_bytes.and(Some(counts.disk_bytes)),
        }
    });
    Ok(Json(Topics { topics: topics.collect() }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewTopic {
    name: String,
    partitions: Option<u32>,
    replicas: Option<u32>,
    /// Such as `{"retention.ms": "3d"}`.
    #[serde(default)]
    settings: HashMap<String, String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Topic {
    name: String,
    partitions: Vec<Partition>,
    /// Differs from that of an earlier topic with the same name.
    id: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    settings: BTreeMap<String, String>,
}

#[derive(Serialize, ToSchema)]
struct Partition {
    partition: u32,
    leader: Option<u64>,
    replicas: Vec<u64>,
    log_start: Option<i64>,
    high_watermark: Option<i64>,
    size_bytes: Option<u64>,
    /// The disk space of all files of one replica.
    disk_bytes: Option<u64>,
    /// The oldest open transaction, at which readers wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    open_transaction: Option<OpenTransaction>,
    /// The part in the bucket, if the topic uses tiered storage.
    #[serde(skip_serializing_if = "Option::is_none")]
    remote: Option<RemotePart>,
}

#[derive(Serialize, ToSchema)]
struct RemotePart {
    /// The first offset that is not uploaded.
    uploaded_end: i64,
    /// The first offset on the leader's disk.
    local_start: i64,
    size_bytes: u64,
    /// The number of records that are not uploaded.
    waiting_records: u64,
}

#[derive(Serialize, ToSchema)]
struct OpenTransaction {
    /// Null if the user may not describe it.
    transactional_id: Option<String>,
    first_offset: i64,
    open_ms: u64,
}

impl Topic {
    fn new(topic: Option<v1::Topic>, settings: Vec<v1::ConfigValue>) -> Self {
        let v1::Topic { name, id, partitions, .. } = topic.unwrap_or_default();
        let open = |v1::OpenTransaction { transactional_id, first_offset, open_ms }| OpenTransaction {
            transactional_id: Some(transactional_id).filter(|id| !id.is_empty()),
            first_offset,
            open_ms,
        };
        let remote = |v1::RemotePart { uploaded_end, local_start, size_bytes, waiting_records }| RemotePart {
            uploaded_end,
            local_start,
            size_bytes,
            waiting_records,
        };
        let partition = |described: v1::Partition| {
            let v1::Partition {
                partition, leader, replicas, log_start, high_watermark, size_bytes, disk_bytes, ..
            } = described;
            let (open_transaction, remote) = (described.open_transaction.map(open), described.remote.map(remote));
            Partition {
                partition,
                leader,
                replicas,
                log_start,
                high_watermark,
                size_bytes,
                disk_bytes,
                open_transaction,
                remote,
            }
        };
        let settings = settings.into_iter().map(|setting| (setting.name, setting.value)).collect();
        Self { name, partitions: partitions.into_iter().map(partition).collect(), id, settings }
    }
}

/// Creates a topic.
#[utoipa::path(
    post, path = "/v1/topics", tag = "topics", request_body = NewTopic,
    responses((status = 201, description = "The topic is ready for messages.", body = Topic)),
)]
pub(super) async fn create_topic(client: Client, Json(new): Json<NewTopic>) -> Result<(StatusCode, Json<Topic>)> {
    if new.partitions == Some(0) || new.replicas == Some(0) {
        return Err(Problem::invalid("a topic must have at least one partition and one replica"));
    }
    let (partitions, replicas) = (new.partitions.unwrap_or(0), new.replicas.unwrap_or(0));
    let request =
        v1::CreateTopicRequest { name: new.name, partitions, replicas, config: new.settings, validate_only: false };
    Ok((StatusCode::CREATED, Json(Topic::new(client.create_topic(request).await?.topic, Vec::new()))))
}

/// Describes a topic.
#[utoipa::path(
    get, path = "/v1/topics/{topic}", tag = "topics", params(("topic" = String, Path)),
    responses((status = 200, description = "The topic's partitions and settings.", body = Topic)),
)]
pub(super) async fn describe_topic(client: Client, Path(topic): Path<String>) -> Result<Json<Topic>> {
    let answer = client.describe_topic(v1::DescribeTopicRequest { name: topic }).await?;
    Ok(Json(Topic::new(answer.topic, answer.config)))
}

/// Deletes a topic with its messages, queue groups, schedules and webhooks.
#[utoipa::path(
    delete, path = "/v1/topics/{topic}", tag = "topics", params(("topic" = String, Path)),
    responses((status = 204, description = "Deleted.")),
)]
pub(super) async fn delete_topic(client: Client, Path(topic): Path<String>, _: Query<NoOptions>) -> Result<StatusCode> {
    client.delete_topic(v1::DeleteTopicRequest { name: topic }).await?;
    Ok(StatusCode::NO_CONTENT)
}
