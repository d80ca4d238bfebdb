//! Purges a queue group.

use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::problem::Result;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Query};
use super::queues::{Named, QueuePath};

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct PurgeOptions {
    /// Only counts the messages.
    #[serde(default)]
    dry_run: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Purged {
    messages: u64,
    dry_run: bool,
}

/// Cancels all messages that wait in a queue group. Dead letters and messages that a worker has stay.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/purge", tag = "queues", params(QueuePath, PurgeOptions),
    responses((status = 200, description = "The number of messages.", body = Purged)),
)]
pub(super) async fn purge_queue(
    client: Client,
    Named(QueuePath { topic, group }): Named,
    Query(PurgeOptions { dry_run }): Query<PurgeOptions>,
) -> Result<Json<Purged>> {
    let request = v1::PurgeQueueRequest { topic, group, partition: None, validate_only: dry_run };
    Ok(Json(Purged { messages: client.purge_queue(request).await?.purged, dry_run }))
}
