//! Lists, sets and deletes webhooks.

use axum::http::StatusCode;
use highwater_service::topics::check_name;
use highwater_service::webhooks::Webhook as Stored;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::extract::{Json, NoOptions, Path, Period, Query};
use crate::client::Client;
use crate::problem::{Problem, Result};
use crate::webhooks::signature;

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewWebhook {
    topic: String,
    /// The URL that receives each message by `POST`.
    url: String,
    /// Its queue group; by default the name of the webhook.
    group: Option<String>,
    /// `whsec_` and 24 to 64 bytes in base64. By default the current secret, or a new one.
    secret: Option<String>,
    /// The maximum number of concurrent calls: 8 by default, up to 256.
    parallel: Option<u32>,
    /// The timeout of a call: `15s` by default, and always less than the group's lease.
    timeout: Option<Period>,
    /// A new group skips the messages that are already in the topic.
    #[serde(default)]
    from_end: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Webhook {
    name: String,
    topic: String,
    group: String,
    url: String,
    parallel: u32,
    timeout_ms: u64,
    /// Only in the response to the request that generated it.
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<String>,
}

impl From<Stored> for Webhook {
    fn from(Stored { name, topic, group, url, parallel, timeout_ms, .. }: Stored) -> Self {
        Self { name, topic: topic.to_string(), group, url, parallel, timeout_ms, secret: None }
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct Webhooks {
    webhooks: Vec<Webhook>,
}

/// Lists the webhooks.
#[utoipa::path(
    get, path = "/v1/webhooks", tag = "webhooks", responses((status = 200, description = "Sorted.", body = Webhooks)),
)]
pub(super) async fn list_webhooks(client: Client) -> Result<Json<Webhooks>> {
    Ok(Json(Webhooks { webhooks: client.list_webhooks()?.into_iter().map(Into::into).collect() }))
}

fn find(client: &Client, name: &str) -> Result<Option<Stored>> {
    Ok(client.list_webhooks()?.into_iter().find(|webhook| webhook.name == name))
}

fn existing(client: &Client, name: &str) -> Result<Stored> {
    find(client, name)?
        .ok_or_else(|| Problem::new(StatusCode::NOT_FOUND, "unknown-webhook", format!("there is no webhook '{name}'")))
}

/// Describes a webhook.
#[utoipa::path(
    get, path = "/v1/webhooks/{name}", tag = "webhooks", params(("name" = String, Path)),
    responses((status = 200, description = "The webhook, without its secret.", body = Webhook)),
)]
pub(super) async fn describe_webhook(client: Client, Path(name): Path<String>) -> Result<Json<Webhook>> {
    Ok(Json(existing(&client, &name)?.into()))
}

/// Creates or replaces a webhook.
#[utoipa::path(
    put, path = "/v1/webhooks/{name}", tag = "webhooks", params(("name" = String, Path)), request_body = NewWebhook,
    responses(
        (status = 201, description = "Created.", body = Webhook),
        (status = 200, description = "Replaced.", body = Webhook),
    ),
)]
pub(super) async fn set_webhook(
    client: Client,
    Path(name): Path<String>,
    Json(new): Json<NewWebhook>,
) -> Result<(StatusCode, Json<Webhook>)> {
    let known = find(&client, &name)?;
    client.context.destinations.parse(&new.url).map_err(Problem::invalid)?;
    let status = if known.is_some() { StatusCode::OK } else { StatusCode::CREATED };
    let secret = new.secret.as_deref().map(signature::parse_secret).transpose()?.or(known.map(|known| known.secret));
    let webhook = Stored {
        topic: check_name(&new.topic)?,
        group: new.group.unwrap_or_else(|| name.clone()),
        name,
        url: new.url,
        secret: secret.clone().unwrap_or_else(signature::new_secret),
        parallel: new.parallel.unwrap_or(8),
        timeout_ms: new.timeout.map_or(15_000, Period::ms),
    };
    client.set_webhook(webhook.clone(), new.from_end).await?;
    let secret = secret.is_none().then(|| signature::secret_text(&webhook.secret));
    Ok((status, Json(Webhook { secret, ..webhook.into() })))
}

/// Deletes a webhook. Its queue group stays.
#[utoipa::path(
    delete, path = "/v1/webhooks/{name}", tag = "webhooks", params(("name" = String, Path)),
    responses((status = 204, description = "Deleted.")),
)]
pub(super) async fn delete_webhook(
    client: Client,
    Path(name): Path<String>,
    _: Query<NoOptions>,
) -> Result<StatusCode> {
    client.delete_webhook(existing(&client, &name)?.name).await?;
    Ok(StatusCode::NO_CONTENT)
}
