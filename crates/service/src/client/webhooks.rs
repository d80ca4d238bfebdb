//! The operations on webhooks. They need the permission to alter the cluster, because a webhook makes nodes send messages
//! to any address, and its address may contain a secret.

use futures_util::future::BoxFuture;
use highwater_metadata::Access;
use highwater_types::{Operation, TopicId};

use super::Client;
use crate::Result;
use crate::webhooks::Webhook;

impl Client {
    /// Creates or replaces a webhook, and creates its queue group if that is missing: at the topic's start, or at its end.
    pub fn set_webhook(&self, webhook: Webhook, from_end: bool) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let needs = [
                Access::cluster(Operation::Alter),
                Access::group(Operation::Read, &webhook.group),
                Access::topic(Operation::Read, webhook.topic.as_str()),
            ];
            let grant = self.0.authorize("set_webhook", &needs, &|| format!("webhook:{}", webhook.name))?;
            grant.end(self.0.set_webhook(webhook, from_end).await)
        })
    }

    /// Removes a webhook if it exists. Its queue group stays, with the messages that wait and the dead ones.
    pub fn delete_webhook(&self, name: String) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let needs = [Access::cluster(Operation::Alter)];
            let grant = self.0.authorize("delete_webhook", &needs, &|| format!("webhook:{name}"))?;
            grant.end(self.0.delete_webhook(name).await)
        })
    }

    /// Lists the webhooks, sorted by name.
    pub fn list_webhooks(&self) -> Result<Vec<Webhook>> {
        self.0.check("list_webhooks", &Access::cluster(Operation::Alter))?;
        Ok(self.0.router.image().webhooks().cloned().collect())
    }

    /// Returns the webhooks that this node has to run: those of the topics whose first partition it leads.
    pub fn own_webhooks(&self) -> Result<Vec<(TopicId, Webhook)>> {
        self.0.check("list_webhooks", &Access::cluster(Operation::Alter))?;
        Ok(self.0.own_webhooks())
    }
}
