//! Consumer groups: their lag, and their offsets for readers that choose partitions themselves.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use highwater_proto::v1;
use highwater_service::ApiError;
use highwater_web::client::Client;
use highwater_web::groups::state_name;
use highwater_web::problem::Result;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::extract::{Json, Path};

#[derive(Serialize, ToSchema)]
pub(super) struct Groups {
    groups: Vec<ListedGroup>,
    /// What the list lacks. Empty if it is complete.
    omissions: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct ListedGroup {
    name: String,
    members: u32,
    /// The lag in messages, by topic.
    lag_records: BTreeMap<String, u64>,
}

/// Lists the consumer groups with their lag.
#[utoipa::path(get, path = "/v1/groups", tag = "groups", responses((status = 200, description = "Sorted.", body = Groups)))]
pub(super) async fn list_groups(client: Client) -> Result<Json<Groups>> {
    let summary = client.summary_of_counts(true).await?;
    let omissions = summary.group_omissions();
    let groups = summary.groups.into_iter();
    let groups =
        groups.map(|(name, counts)| ListedGroup { name, members: counts.members, lag_records: counts.lag_records });
    Ok(Json(Groups { groups: groups.collect(), omissions }))
}

#[derive(Serialize, ToSchema)]
pub(super) struct Group {
    name: String,
    /// `empty`, `rebalancing` or `stable`.
    state: &'static str,
    partitions: Vec<GroupPartition>,
}

#[derive(Serialize, ToSchema)]
struct GroupPartition {
    topic: String,
    partition: u32,
    /// The offset of the next message that the group reads.
    offset: Option<i64>,
    lag_records: Option<u64>,
    /// The age of the first unread message.
    lag_ms: Option<u64>,
    /// The member that reads it.
    member: Option<String>,
}

/// Describes a consumer group.
#[utoipa::path(
    get, path = "/v1/groups/{group}", tag = "groups", params(("group" = String, Path)),
    responses((status = 200, description = "The group's offsets and lag.", body = Group)),
)]
pub(super) async fn describe_group(client: Client, Path(group): Path<String>) -> Result<Json<Group>> {
    let group = client.describe_group(v1::DescribeGroupRequest { group }).await?.group.unwrap_or_default();
    let partition = |v1::GroupOffset { topic, partition, offset, lag_records, lag_ms, member_id, .. }| {
        let member = Some(member_id).filter(|member| !member.is_empty());
        GroupPartition { topic, partition, offset, lag_records, lag_ms, member }
    };
    let state = state_name(group.state());
    Ok(Json(Group { name: group.group, state, partitions: group.offsets.into_iter().map(partition).collect() }))
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Commit {
    topic: String,
    partition: u32,
    /// The offset of the next message to read.
    offset: i64,
}

/// Commits an offset for a consumer group without members.
#[utoipa::path(
    post, path = "/v1/groups/{group}/commit", tag = "groups", params(("group" = String, Path)), request_body = Commit,
    responses((status = 204, description = "Stored.")),
)]
pub(super) async fn commit_offsets(
    client: Client,
    Path(group): Path<String>,
    Json(commit): Json<Commit>,
) -> Result<StatusCode> {
    let Commit { topic, partition, offset } = commit;
    let offsets = vec![v1::OffsetCommit { topic, partition, offset, ..Default::default() }];
    let answer = client.commit_offsets(v1::CommitOffsetsRequest { group, offsets, of_share_group: false }).await?;
    match answer.refused.into_iter().find_map(|refused| refused.error) {
        Some(error) => Err(ApiError::from_message(error).into()),
        None => Ok(StatusCode::NO_CONTENT),
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Seek {
    topic: String,
    /// By default all.
    partition: Option<u32>,
    /// `start`, `end`, an offset, or a time such as `2026-01-31T08:00:00Z` or `-15m`.
    to: String,
    /// Seeks even if the group has members.
    #[serde(default)]
    force: bool,
    /// Only shows the changes.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct SeekChanges {
    changes: Vec<SeekChange>,
    dry_run: bool,
}

#[derive(Serialize, ToSchema)]
struct SeekChange {
    partition: u32,
    from: Option<i64>,
    to: i64,
}

/// Sets where a consumer group continues, to replay or to skip messages.
#[utoipa::path(
    post, path = "/v1/groups/{group}/seek", tag = "groups", params(("group" = String, Path)), request_body = Seek,
    responses((status = 200, description = "The changed offsets.", body = SeekChanges)),
)]
pub(super) async fn seek_group(
    client: Client,
    Path(group): Path<String>,
    Json(seek): Json<Seek>,
) -> Result<Json<SeekChanges>> {
    let Seek { topic, partition, to, force, dry_run } = seek;
    let targets =
        vec![v1::SeekTarget { topic, partition, to: Some(v1::seek_target::To::Position(client.position(&to)?)) }];
    let answer = client.seek_group(v1::SeekGroupRequest { group, targets, force, validate_only: dry_run }).await?;
    let change = |v1::SeekChange { partition, from, to, .. }| SeekChange { partition, from, to };
    Ok(Json(SeekChanges { changes: answer.changes.into_iter().map(change).collect(), dry_run }))
}
