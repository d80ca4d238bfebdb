//! The limits of a queue group on rate and concurrency, and those of its single tenants.

use axum::http::StatusCode;
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::problem::Result;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, NoOptions, Path, Query};
use super::queues::{Named, QueuePath};

#[derive(Serialize, ToSchema)]
pub(super) struct Limits {
    rate: Option<String>,
    concurrency: Option<u32>,
    tenant_header: Option<String>,
    tenant_rate: Option<String>,
    tenant_concurrency: Option<u32>,
    /// The tenants that have limits of their own.
    tenants: Vec<LimitedTenant>,
    /// Whether a limit holds back deliverable messages now.
    reached: bool,
}

#[derive(Serialize, ToSchema)]
struct LimitedTenant {
    tenant: String,
    /// Null if `tenant_rate` applies.
    rate: Option<String>,
    /// Null if `tenant_concurrency` applies.
    concurrency: Option<u32>,
}

/// Returns the limits of a queue group and of its tenants.
#[utoipa::path(
    get, path = "/v1/queues/{topic}/{group}/limits", tag = "queues", params(QueuePath),
    responses((status = 200, description = "The limits.", body = Limits)),
)]
pub(super) async fn describe_limits(client: Client, Named(QueuePath { topic, group }): Named) -> Result<Json<Limits>> {
    let queue = client.describe_queue(v1::DescribeQueueRequest { topic, group, partition: None }).await?;
    let reached = queue.partitions.iter().any(|partition| partition.limit() != v1::QueueLimit::Unspecified);
    let v1::QueueSettings { rate, concurrency, tenant_header, tenant_rate, tenant_concurrency, .. } =
        queue.settings.unwrap_or_default();
    let listed = |v1::TenantLimits { tenant, rate, concurrency }| LimitedTenant { tenant, rate, concurrency };
    let tenants = queue.tenant_limits.into_iter().map(listed).collect();
    Ok(Json(Limits { rate, concurrency, tenant_header, tenant_rate, tenant_concurrency, tenants, reached }))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct TenantPath {
    /// The topic, or the name of the queue if the group is `-`.
    topic: String,
    /// The queue group.
    group: String,
    /// The value of the tenant's header.
    tenant: String,
}

/// Where a limit is omitted, that of the queue group's settings applies.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct TenantLimits {
    /// `off`, or such as `100/s`, `5/10m` or, with a burst, `1000/h:50`.
    rate: Option<String>,
    /// 0 is no limit.
    concurrency: Option<u32>,
}

/// Replaces the limits that one tenant has in each partition.
#[utoipa::path(
    put, path = "/v1/queues/{topic}/{group}/tenants/{tenant}", tag = "queues", params(TenantPath),
    request_body = TenantLimits, responses((status = 204, description = "Changed.")),
)]
pub(super) async fn set_tenant_limits(
    client: Client,
    Path(path): Path<TenantPath>,
    Json(limits): Json<TenantLimits>,
) -> Result<StatusCode> {
    replace(&client, path, limits).await
}

/// Removes the limits of one tenant, so that those of the queue group's settings apply.
#[utoipa::path(
    delete, path = "/v1/queues/{topic}/{group}/tenants/{tenant}", tag = "queues", params(TenantPath),
    responses((status = 204, description = "Removed.")),
)]
pub(super) async fn remove_tenant_limits(
    client: Client,
    Path(path): Path<TenantPath>,
    _: Query<NoOptions>,
) -> Result<StatusCode> {
    replace(&client, path, TenantLimits::default()).await
}

async fn replace(client: &Client, path: TenantPath, limits: TenantLimits) -> Result<StatusCode> {
    let TenantPath { topic, group, tenant } = path;
    let Named(QueuePath { topic, group }) = Named::resolve(client, QueuePath { topic, group }).await?;
    let TenantLimits { rate, concurrency } = limits;
    let request = v1::SetTenantLimitsRequest { topic, group, partition: None, tenant, rate, concurrency, remove: true };
    client.set_tenant_limits(request).await?;
    Ok(StatusCode::NO_CONTENT)
}
