//! The webhooks of the cluster, and which node runs each.

use highwater_groups::queue::GroupId;
pub use highwater_metadata::Webhook;
use highwater_metadata::{Command, CommandError};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, TopicId};

use super::Service;
use super::error::{ApiError, Result};

impl Service {
    /// Creates or replaces a webhook, and creates its queue group if that is missing: at the topic's start, or at its end.
    pub(crate) async fn set_webhook(&self, webhook: Webhook, from_end: bool) -> Result<()> {
        let (topic, group) = (webhook.topic.to_string(), GroupId::new(&webhook.group)?.to_string());
        let queue = v1::SetQueueRequest { topic, group, from_end, if_missing: true, ..Default::default() };
        // Checked here as well, so that a refused webhook leaves no queue group behind.
        self.require(FeatureLevel::FOUR, "a webhook")?;
        if let Some(reason) = webhook.invalid() {
            return Err(ApiError::invalid(CommandError::InvalidWebhook { name: webhook.name, reason }.to_string()));
        }
        self.set_queue(queue).await?;
        self.controller.submit(Command::SetWebhook(webhook)).await?;
        Ok(())
    }

    /// Removes a webhook if it exists. Its queue group stays, with the messages that wait and the dead ones.
    pub(crate) async fn delete_webhook(&self, name: String) -> Result<()> {
        self.require(FeatureLevel::FOUR, "a webhook")?;
        self.controller.submit(Command::RemoveWebhook { name }).await?;
        Ok(())
    }

    /// Returns the webhooks that this node has to run: those of the topics whose first partition it leads.
    pub(crate) fn own_webhooks(&self) -> Vec<(TopicId, Webhook)> {
        let image = self.router.image();
        let own = image.webhooks().filter(|webhook| self.led_partition(webhook.topic.as_str(), 0).is_ok());
        own.filter_map(|webhook| Some((image.topic(&webhook.topic)?.id, webhook.clone()))).collect()
    }
}
