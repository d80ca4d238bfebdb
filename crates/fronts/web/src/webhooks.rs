//! Finds a webhook by its name.

use axum::http::StatusCode;
use highwater_proto::v1;

use crate::client::Client;
use crate::problem::{Problem, Result};

/// Returns a webhook, or the problem with the status 404.
pub async fn existing_webhook(client: &Client, name: &str) -> Result<v1::Webhook> {
    let webhooks = client.list_webhooks(v1::ListWebhooksRequest {}).await?.webhooks;
    let unknown = || Problem::new(StatusCode::NOT_FOUND, "unknown-webhook", format!("there is no webhook '{name}'"));
    webhooks.into_iter().find(|webhook| webhook.name == name).ok_or_else(unknown)
}
