//! Moves the clock of a node that was started for tests.

use highwater_web::client::Client;
use highwater_web::message::time;
use highwater_web::problem::Result;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::extract::{Json, Period};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Advance {
    /// How far the clock moves, such as `30s` or `3d`.
    by: Period,
}

#[derive(Serialize, ToSchema)]
pub(super) struct NodeTime {
    now: String,
    /// The same in milliseconds since 1970.
    now_ms: i64,
}

/// Moves the node's clock ahead. Only a node that was started with `highwater dev --test-clock` accepts this.
#[utoipa::path(
    post, path = "/v1/clock/advance", tag = "testing", request_body = Advance,
    responses((status = 200, description = "Delays, back-offs, leases and expiry have caught up.", body = NodeTime)),
)]
pub(super) async fn advance_clock(client: Client, Json(request): Json<Advance>) -> Result<Json<NodeTime>> {
    let now_ms = client.advance_clock(request.by.ms()).await?.as_ms();
    Ok(Json(NodeTime { now: time(now_ms), now_ms }))
}
