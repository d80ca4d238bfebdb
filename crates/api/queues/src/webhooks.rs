//! The webhooks of the cluster: their settings, and which node runs each.
//!
//! Owns: every decision about a webhook. The requests themselves are made by a front, which is the node's
//! [`WebhookCaller`].
//!
//! Never: returns a stored secret or the value of a header to a client, or quotes one in an error.

mod calls;
mod policy;
mod queue;
mod settings;

use highwater_api_core::error::{ApiError, Result};
pub use highwater_metadata::Webhook;
use highwater_metadata::{Command, CommandError};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, TopicId};

pub use self::calls::WebhookCaller;
pub use self::policy::CallPolicy;
use crate::QueueService;

impl QueueService {
    /// Deletes a webhook. Its queue group stays, with the messages that wait and the dead ones.
    pub async fn delete_webhook(&self, request: v1::DeleteWebhookRequest) -> Result<v1::DeleteWebhookResponse> {
        self.require(FeatureLevel::FOUR, "a webhook")?;
        self.controller.submit(Command::RemoveWebhook { name: self.webhook(&request.name)?.name }).await?;
        Ok(v1::DeleteWebhookResponse {})
    }

    /// Lists the webhooks, sorted by name.
    pub fn list_webhooks(&self) -> v1::ListWebhooksResponse {
        let webhooks = self.router.image().webhooks().map(|webhook| self.without_secrets(webhook)).collect();
        v1::ListWebhooksResponse { webhooks }
    }

    /// Describes a webhook, and its queue group if all partitions report it.
    pub async fn describe_webhook(&self, name: &str) -> Result<v1::DescribeWebhookResponse> {
        let webhook = self.webhook(name)?;
        let queue = self.webhook_queue(&webhook).await.ok();
        Ok(v1::DescribeWebhookResponse { webhook: Some(self.without_secrets(&webhook)), queue })
    }

    /// Returns the webhooks that this node has to run: those of the topics whose first partition it leads.
    pub fn own_webhooks(&self) -> Vec<(TopicId, Webhook)> {
        let image = self.router.image();
        let own = image.webhooks().filter(|webhook| self.led_partition(webhook.topic.as_str(), 0).is_ok());
        let own = own.filter_map(|webhook| Some((image.topic(&webhook.topic)?.id, webhook.clone())));
        own.filter(|(topic, _)| !image.is_on_standby(*topic)).collect()
    }

    fn webhook(&self, name: &str) -> Result<Webhook> {
        let unknown = || ApiError::invalid(CommandError::UnknownWebhook { name: name.to_owned() }.to_string());
        self.router.image().webhook(name).cloned().ok_or_else(unknown)
    }

    fn without_secrets(&self, webhook: &Webhook) -> v1::Webhook {
        v1::Webhook {
            name: webhook.name.clone(),
            topic: webhook.topic.to_string(),
            group: webhook.group.clone(),
            url: webhook.url.clone(),
            parallel: webhook.parallel,
            timeout_ms: webhook.timeout_ms,
            header_names: webhook.headers.keys().cloned().collect(),
            overlap_until_ms: webhook.overlapping(self.clock.now()).map(|(_, until)| until.as_ms()).max(),
            sns_topic: self.router.image().sns_topic_of(&webhook.name).map(str::to_owned),
        }
    }
}
