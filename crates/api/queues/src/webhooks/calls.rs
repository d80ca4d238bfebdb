//! The last calls of a webhook, and test calls. The node that runs the webhook answers both, so that any node gives the
//! same list, and a test takes the path of real calls.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{Target, Traffic};
use highwater_metadata::Webhook;
use highwater_proto::{methods, v1};
use highwater_types::{ErrorCode, FeatureLevel};

use crate::QueueService;

/// The time that another node has for a test call beyond the webhook's timeout.
const TEST_MARGIN: Duration = Duration::from_secs(15);

/// The part of a node that makes the HTTP requests of webhooks.
pub trait WebhookCaller: Debug + Send + Sync {
    /// Refuses a URL that this node would not call. The error does not quote it.
    fn check_url(&self, url: &str) -> Result<(), String>;

    /// Returns the last calls of a webhook by this node, the one that ended last first.
    fn last_calls(&self, name: &str) -> Vec<v1::WebhookCall>;

    /// Makes a call without a message.
    fn test<'a>(&'a self, webhook: &'a Webhook) -> BoxFuture<'a, v1::WebhookCall>;
}

impl QueueService {
    /// Returns the last calls of a webhook.
    pub async fn list_webhook_calls(
        &self,
        request: v1::ListWebhookCallsRequest,
    ) -> Result<v1::ListWebhookCallsResponse> {
        self.require(FeatureLevel::SEVEN, "the list of a webhook's calls")?;
        let webhook = &self.called_webhook(&request.name)?;
        let local = || async move {
            Ok(v1::ListWebhookCallsResponse { calls: self.caller_of(webhook)?.last_calls(&webhook.name) })
        };
        let first = self.partition_id(webhook.topic.as_str(), 0)?;
        self.at_leader(first, self.may_ask_others(), methods::LIST_WEBHOOK_CALLS, &request, local).await
    }

    /// Makes a test call. A call that fails is a result, and not an error.
    pub async fn test_webhook(&self, request: v1::TestWebhookRequest) -> Result<v1::TestWebhookResponse> {
        self.require(FeatureLevel::SEVEN, "the test of a webhook")?;
        let webhook = self.called_webhook(&request.name)?;
        let limit = Duration::from_millis(webhook.timeout_ms) + TEST_MARGIN;
        let mut search = self.search(self.partition_id(webhook.topic.as_str(), 0)?, self.may_ask_others());
        let test = async {
            loop {
                let result = match search.next().await? {
                    Target::Local => self.test_here(&webhook).await,
                    Target::Leader(leader) => {
                        self.nodes().call(&leader, Traffic::Other, methods::TEST_WEBHOOK, request.clone(), limit).await
                    }
                };
                if let Some(answer) = search.result(result)? {
                    return Ok(answer);
                }
            }
        };
        tokio::select! {
            answer = test => answer,
            () = self.shutdown.requested() => {
                Err(ApiError::new(ErrorCode::OutcomeUnknown, "the node is shutting down, and cancelled the test call"))
            }
        }
    }

    async fn test_here(&self, webhook: &Webhook) -> Result<v1::TestWebhookResponse> {
        Ok(v1::TestWebhookResponse { call: Some(self.caller_of(webhook)?.test(webhook).await) })
    }

    /// Returns a webhook. A node that forwards a request knows the webhook, so it retries until this one does too.
    fn called_webhook(&self, name: &str) -> Result<Webhook> {
        self.webhook(name).map_err(|error| match self.may_ask_others() {
            true => error,
            false => ApiError::new(ErrorCode::LeaderUnavailable, error.message),
        })
    }

    /// Returns the caller of this node if it runs the webhook.
    fn caller_of(&self, webhook: &Webhook) -> Result<&Arc<dyn WebhookCaller>> {
        self.led_partition(webhook.topic.as_str(), 0)?;
        self.webhook_caller()
    }

    pub fn webhook_caller(&self) -> Result<&Arc<dyn WebhookCaller>> {
        self.state()
            .webhook_caller
            .get()
            .ok_or_else(|| ApiError::new(ErrorCode::Unsupported, "this node does not run webhooks"))
    }

    /// Sets what makes the HTTP requests of this node's webhooks. Only the first one counts.
    pub fn set_webhook_caller(&self, caller: Arc<dyn WebhookCaller>) {
        self.state().webhook_caller.get_or_init(|| caller);
    }
}
