//! Tests and deletes webhooks.

use axum::http::StatusCode;
use highwater_notation::text::rounded_duration;
use highwater_proto::v1;
use highwater_web::problem::{Problem, Result};
use highwater_web::webhooks::existing_webhook;
use maud::html;
use serde::Deserialize;

use crate::action::{Action, Preview};
use crate::client::Client;
use crate::command::Command;
use crate::layout::Section;
use crate::pages::Webhook;

#[derive(Deserialize)]
pub(crate) struct TestWebhook {
    name: String,
}

impl Action for TestWebhook {
    const PATH: &'static str = "/console/webhook/test";
    const SECTION: Section = Section::Webhooks;

    fn command(&self) -> String {
        Command::new("webhook test", &[&self.name]).line()
    }

    fn next(&self) -> String {
        Webhook::address(&self.name)
    }

    async fn run(&self, client: &Client) -> Result<String> {
        let call =
            client.test_webhook(v1::TestWebhookRequest { name: self.name.clone() }).await?.call.unwrap_or_default();
        let (status, duration) = (call.status(), rounded_duration(call.duration_ms.max(1)));
        match call.error {
            None => Ok(format!("The test call succeeded: HTTP {status} after {duration}.")),
            // Not 502, for which a proxy would show its own page.
            Some(reason) => Err(Problem::new(StatusCode::FAILED_DEPENDENCY, "the-test-call-failed", reason)),
        }
    }
}

#[derive(Deserialize)]
pub(crate) struct DeleteWebhook {
    name: String,
}

impl Action for DeleteWebhook {
    const PATH: &'static str = "/console/webhook/delete";
    const SECTION: Section = Section::Webhooks;

    fn command(&self) -> String {
        Command::new("webhook delete", &[&self.name]).flag("yes", true).line()
    }

    async fn preview(&self, client: &Client) -> Result<Option<Preview>> {
        let webhook = existing_webhook(client, &self.name).await?;
        let body = html! {
            p.notice.bad { b { (self.name) } " is deleted permanently, with its secret and its headers." }
            @if let Some(topic) = &webhook.sns_topic {
                p { "That ends its subscription to the SNS topic " b { (topic) } ", and deletes the messages that wait." }
            } @else {
                p { "Its queue " b { (webhook.group) } " stays, with the messages that wait and the dead letters." }
            }
        };
        Ok(Some(Preview { order: "Delete the webhook".to_owned(), body }))
    }

    async fn run(&self, client: &Client) -> Result<String> {
        client.delete_webhook(v1::DeleteWebhookRequest { name: self.name.clone() }).await?;
        Ok(format!("Deleted {}.", self.name))
    }
}
