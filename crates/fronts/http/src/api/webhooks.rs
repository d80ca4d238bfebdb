//! Lists, sets, tests and deletes webhooks, and rotates their secrets.

use std::collections::HashMap;

use axum::http::StatusCode;
use highwater_notation::text::count;
use highwater_proto::v1;
use highwater_web::client::Client;
use highwater_web::message;
use highwater_web::problem::Result;
use highwater_web::webhooks::existing_webhook;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::extract::{Json, NoOptions, Path, Period, Query};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewWebhook {
    topic: String,
    /// The URL that receives each message by `POST`.
    url: String,
    /// Its queue group; by default the name of the webhook. A new group retries for about three days.
    group: Option<String>,
    /// `whsec_` and 24 to 64 bytes in base64. By default the current secret, or a new one.
    secret: Option<String>,
    /// The maximum number of concurrent calls: 8 by default, up to 256.
    parallel: Option<u32>,
    /// The timeout of a call: `15s` by default, up to `15m`.
    timeout: Option<Period>,
    /// Headers for each call, such as `Authorization`. Their values are never shown. By default the current ones.
    headers: Option<HashMap<String, String>>,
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
    /// The names of its own headers.
    header_names: Vec<String>,
    /// After a rotation: the time until which calls also have an earlier signature.
    #[serde(skip_serializing_if = "Option::is_none")]
    overlap_until: Option<String>,
    /// The SNS topic, if the webhook is one of its subscriptions.
    #[serde(skip_serializing_if = "Option::is_none")]
    sns_topic: Option<String>,
    /// Only in the response to `PUT`: the messages that are already in the topic and will be sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    backlog: Option<u64>,
    /// Only in the response to `PUT`: advice about the backlog, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    notice: Option<String>,
}

impl From<v1::Webhook> for Webhook {
    fn from(webhook: v1::Webhook) -> Self {
        let v1::Webhook { name, topic, group, url, parallel, timeout_ms, header_names, overlap_until_ms, sns_topic } =
            webhook;
        let (overlap_until, secret, backlog, notice) = (overlap_until_ms.map(message::time), None, None, None);
        Self {
            name,
            topic,
            group,
            url,
            parallel,
            timeout_ms,
            secret,
            header_names,
            overlap_until,
            sns_topic,
            backlog,
            notice,
        }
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
    let webhooks = client.list_webhooks(v1::ListWebhooksRequest {}).await?.webhooks;
    Ok(Json(Webhooks { webhooks: webhooks.into_iter().map(Into::into).collect() }))
}

/// Describes a webhook.
#[utoipa::path(
    get, path = "/v1/webhooks/{name}", tag = "webhooks", params(("name" = String, Path)),
    responses((status = 200, description = "The webhook, without its secret.", body = Webhook)),
)]
pub(super) async fn describe_webhook(client: Client, Path(name): Path<String>) -> Result<Json<Webhook>> {
    Ok(Json(existing_webhook(&client, &name).await?.into()))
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
    let NewWebhook { topic, url, group, secret, parallel, timeout, headers, from_end } = new;
    let (timeout_ms, headers) = (timeout.map(Period::ms), headers.map(|values| v1::WebhookHeaders { values }));
    let request = v1::SetWebhookRequest {
        name,
        topic,
        url,
        group,
        secret,
        parallel,
        timeout_ms,
        from_end,
        headers,
        must_be_new: false,
    };
    let set = client.set_webhook(request).await?;
    let (webhook, backlog) = (set.webhook.unwrap_or_default(), set.queue.unwrap_or_default().backlog);
    let notice = (backlog > 0 && (set.is_new || set.is_group_new)).then(|| {
        let v1::Webhook { topic, group, .. } = &webhook;
        let why = if from_end && !set.is_group_new { ", because from_end does not move an existing group" } else { "" };
        format!(
            "the webhook will send {} from before it was created{why}; to send only new messages, delete the webhook \
             and the queue {topic}/{group}, and create the webhook with from_end set to true",
            count(backlog, "message")
        )
    });
    let status = if set.is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(Webhook { secret: set.secret, backlog: Some(backlog), notice, ..webhook.into() })))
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
    existing_webhook(&client, &name).await?;
    client.delete_webhook(v1::DeleteWebhookRequest { name }).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Rotation {
    /// `whsec_` and 24 to 64 bytes in base64. By default a new one is generated.
    secret: Option<String>,
    /// How long calls are also signed with earlier secrets: `24h` by default, up to `30d`.
    overlap: Option<Period>,
}

/// Replaces the secret of a webhook.
#[utoipa::path(
    post, path = "/v1/webhooks/{name}/rotate", tag = "webhooks", params(("name" = String, Path)), request_body = Rotation,
    responses((status = 200, description = "The webhook, with its secret if that was generated.", body = Webhook)),
)]
pub(super) async fn rotate_webhook_secret(
    client: Client,
    Path(name): Path<String>,
    Json(Rotation { secret, overlap }): Json<Rotation>,
) -> Result<Json<Webhook>> {
    existing_webhook(&client, &name).await?;
    let request = v1::RotateWebhookSecretRequest { name, secret, overlap_ms: overlap.map(Period::ms) };
    let rotated = client.rotate_webhook_secret(request).await?;
    Ok(Json(Webhook { secret: rotated.secret, ..rotated.webhook.unwrap_or_default().into() }))
}

/// A call that has ended.
#[derive(Serialize, ToSchema)]
pub(super) struct WebhookCall {
    /// The value of its header `webhook-id`.
    id: String,
    /// Its start.
    time: String,
    duration_ms: u64,
    /// Null in a test call, like `offset` and `attempt`.
    partition: Option<u32>,
    offset: Option<i64>,
    attempt: Option<u32>,
    /// The HTTP status; null if there was no response.
    status: Option<u32>,
    /// Why the call failed; null if it succeeded.
    error: Option<String>,
}

impl From<v1::WebhookCall> for WebhookCall {
    fn from(call: v1::WebhookCall) -> Self {
        let v1::WebhookCall { id, at_ms, duration_ms, partition, offset, attempt, status, error } = call;
        Self { id, time: message::time(at_ms), duration_ms, partition, offset, attempt, status, error }
    }
}

#[derive(Serialize, ToSchema)]
pub(super) struct WebhookCalls {
    calls: Vec<WebhookCall>,
}

/// Lists the last calls of a webhook.
#[utoipa::path(
    get, path = "/v1/webhooks/{name}/calls", tag = "webhooks", params(("name" = String, Path)),
    responses((status = 200, description = "Up to 50, the newest first.", body = WebhookCalls)),
)]
pub(super) async fn list_webhook_calls(
    client: Client,
    Path(name): Path<String>,
    _: Query<NoOptions>,
) -> Result<Json<WebhookCalls>> {
    existing_webhook(&client, &name).await?;
    let calls = client.list_webhook_calls(v1::ListWebhookCallsRequest { name }).await?.calls;
    Ok(Json(WebhookCalls { calls: calls.into_iter().map(Into::into).collect() }))
}

/// Makes a test call, and waits for its end.
#[utoipa::path(
    post, path = "/v1/webhooks/{name}/test", tag = "webhooks", params(("name" = String, Path)),
    responses((status = 200, description = "The call, whether it succeeded or failed.", body = WebhookCall)),
)]
pub(super) async fn test_webhook(
    client: Client,
    Path(name): Path<String>,
    _: Json<NoOptions>,
) -> Result<Json<WebhookCall>> {
    existing_webhook(&client, &name).await?;
    Ok(Json(client.test_webhook(v1::TestWebhookRequest { name }).await?.call.unwrap_or_default().into()))
}
