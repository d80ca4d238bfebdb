//! The webhooks of the cluster, and which node runs each.
//!
//! Managing them needs the permission to alter the cluster, because a webhook makes nodes send messages to any address.

use highwater_groups::queue::GroupId;
use highwater_metadata::{Access, Command, CommandError};
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Operation, TopicId};

use super::error::{ApiError, Result};
use super::{Caller, Service};

pub use highwater_metadata::Webhook;

impl Service {
    /// Creates or replaces a webhook, and creates its queue group if that is missing: at the topic's start, or at its end.
    pub async fn set_webhook(&self, caller: Caller, webhook: Webhook, from_end: bool) -> Result<()> {
        self.check_about(&Access::cluster(Operation::Alter), || format!("webhook:{}", webhook.name))?;
        let (topic, group) = (webhook.topic.to_string(), GroupId::new(&webhook.group)?.to_string());
        let queue = v1::SetQueueRequest { topic, group, from_end, if_missing: true, ..Default::default() };
        self.check_request(&queue)?;
        // Checked here as well, so that a refused webhook leaves no queue group behind.
        self.require(FeatureLevel::FOUR, "a webhook")?;
        if let Some(reason) = webhook.invalid() {
            return Err(ApiError::invalid(CommandError::InvalidWebhook { name: webhook.name, reason }.to_string()));
        }
        self.set_queue(caller, queue).await?;
        self.controller.submit(Command::SetWebhook(webhook)).await?;
        Ok(())
    }

    /// Removes a webhook if it exists. Its queue group stays, with the messages that wait and the dead ones.
    pub async fn delete_webhook(&self, name: String) -> Result<()> {
        self.check_about(&Access::cluster(Operation::Alter), || format!("webhook:{name}"))?;
        self.require(FeatureLevel::FOUR, "a webhook")?;
        self.controller.submit(Command::RemoveWebhook { name }).await?;
        Ok(())
    }

    /// Lists the webhooks, sorted by name. Their addresses may contain secrets, so they are for those who may set them.
    pub fn list_webhooks(&self) -> Result<Vec<Webhook>> {
        let access = Access::cluster(Operation::Alter);
        // A check that passes would stand in the audit as a change.
        if !self.may(&access) {
            self.check(&access)?;
        }
        Ok(self.router.image().webhooks().cloned().collect())
    }

    /// Returns the webhooks that this node has to run: those of the topics whose first partition it leads.
    #[must_use]
    pub fn own_webhooks(&self) -> Vec<(TopicId, Webhook)> {
        let image = self.router.image();
        let own = image.webhooks().filter(|webhook| self.led_partition(webhook.topic.as_str(), 0).is_ok());
        own.filter_map(|webhook| Some((image.topic(&webhook.topic)?.id, webhook.clone()))).collect()
    }
}
