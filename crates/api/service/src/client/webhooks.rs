//! The operations that read webhooks, and those of the front that runs them; the changes are in `calls`.
//!
//! All need the permission to alter the cluster, because a webhook makes nodes send messages to any address, and its
//! address may contain a secret. Those here change nothing, so the audit records only their refusals.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_queues::webhooks::{CallPolicy, Webhook, WebhookCaller};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::{Operation, TopicId};

use super::Client;
use crate::Result;

impl Client {
    /// Lists the webhooks, sorted by name.
    pub fn list_webhooks(&self, _: v1::ListWebhooksRequest) -> BoxFuture<'_, Result<v1::ListWebhooksResponse>> {
        Box::pin(async move { self.check_webhooks("list_webhooks").map(|()| self.0.list_webhooks()) })
    }

    /// Describes a webhook and its queue group.
    pub fn describe_webhook(
        &self,
        request: v1::DescribeWebhookRequest,
    ) -> BoxFuture<'_, Result<v1::DescribeWebhookResponse>> {
        Box::pin(async move {
            self.check_webhooks("describe_webhook")?;
            self.0.while_allowed(self.0.describe_webhook(&request.name)).await
        })
    }

    /// Returns the last calls of a webhook, from the node that runs it.
    pub fn list_webhook_calls(
        &self,
        request: v1::ListWebhookCallsRequest,
    ) -> BoxFuture<'_, Result<v1::ListWebhookCallsResponse>> {
        Box::pin(async move {
            self.check_webhooks("list_webhook_calls")?;
            self.0.while_allowed(self.0.list_webhook_calls(request)).await
        })
    }

    /// Names what makes the requests of this node's webhooks. A node has one caller, the first.
    pub fn set_webhook_caller(&self, caller: Arc<dyn WebhookCaller>) -> Result<()> {
        self.check_at_start("run_webhooks")?;
        self.0.set_webhook_caller(caller);
        Ok(())
    }

    /// Checks the permission to alter the cluster. A node may start while it is cut off, when every full check fails.
    pub(super) fn check_at_start(&self, action: &'static str) -> Result<()> {
        let access = Access::cluster(Operation::Alter);
        if self.0.may(&access) { Ok(()) } else { self.0.check(action, &access) }
    }

    /// Returns the webhooks that this node has to run: those of the topics whose first partition it leads.
    pub fn own_webhooks(&self) -> Result<Vec<(TopicId, Webhook)>> {
        self.check_webhooks("run_webhooks")?;
        Ok(self.0.own_webhooks())
    }

    /// Creates the queue group of a webhook again if it was deleted.
    pub fn prepare_webhook<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            self.check_webhooks("run_webhooks")?;
            self.0.prepare_webhook(name).await
        })
    }

    /// Returns the current settings for the calls of a webhook that this node runs.
    pub fn webhook_policy(&self, name: &str) -> Result<CallPolicy> {
        self.check_webhooks("run_webhooks")?;
        self.0.webhook_policy(name)
    }

    fn check_webhooks(&self, action: &'static str) -> Result<()> {
        self.0.check(action, &Access::cluster(Operation::Alter))
    }
}
