//! Webhooks: queue groups whose worker is a URL, which a node of the cluster calls.

use std::fmt;
use std::time::Duration;

use highwater_proto::v1;
use highwater_types::{Offset, PartitionId, Timestamp};

use super::{Admin, QueueStart};
use crate::request::{RequestError, RetryPolicy, request_within};
use crate::wire::{FromWire, Missing, Required, millis, wire_structs};

/// The longest timeout of a webhook, and so the longest wait for a test call.
const TEST_WAIT: Duration = Duration::from_secs(15 * 60);

/// A webhook, without its secret and the values of its headers.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Webhook {
    /// The name.
    pub name: String,
    /// The topic of its messages.
    pub topic: String,
    /// Its queue group.
    pub group: String,
    /// The URL that receives each message.
    pub url: String,
    /// The maximum number of concurrent calls.
    pub parallel: u32,
    /// The timeout of a call.
    pub timeout: Duration,
    /// The names of the headers that it adds to each call, in lower case.
    pub header_names: Vec<String>,
    /// After a rotation: the time until which calls are also signed with an earlier secret.
    pub overlap_until: Option<Timestamp>,
    /// The SNS topic, if the webhook is one of its subscriptions. That decides about retries, and ends with the webhook.
    pub sns_topic: Option<String>,
}

/// The queue group of a webhook, over all partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebhookQueue {
    /// The messages that are neither done nor dead.
    pub backlog: u64,
    /// The dead letters.
    pub dead: u64,
    /// The messages that were delivered.
    pub acked: u64,
    /// The number of failed calls after which a message is dead.
    pub attempts_max: u32,
    /// The average time from the first to the last of those calls.
    pub retry_period: Duration,
    /// The reason, while the group is paused in any partition.
    pub paused: Option<String>,
}

/// A webhook with its queue group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebhookDescription {
    /// The webhook.
    pub webhook: Webhook,
    /// `None` while a partition has no leader, or does not have the group.
    pub queue: Option<WebhookQueue>,
}

/// A call of a webhook that has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct WebhookCall {
    /// The value of its header `webhook-id`.
    pub id: String,
    /// Its start.
    pub at: Timestamp,
    /// Its duration.
    pub duration: Duration,
    /// The partition of its message; `None` in a test call.
    pub partition: Option<PartitionId>,
    /// The offset of its message; `None` in a test call.
    pub offset: Option<Offset>,
    /// The number of the attempt, from 1; `None` in a test call.
    pub attempt: Option<u32>,
    /// The HTTP status; `None` if there was no response.
    pub status: Option<u32>,
    /// Why the call failed; `None` if it succeeded.
    pub error: Option<String>,
}

/// The result of creating or replacing a webhook.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedWebhook {
    /// The webhook.
    pub webhook: Webhook,
    /// Its queue group just before. The webhook sends its backlog.
    pub queue: WebhookQueue,
    /// Whether the webhook was created.
    pub is_new: bool,
    /// Whether its queue group was created.
    pub is_group_new: bool,
    /// The secret, if this request generated it. It is never returned again.
    pub secret: Option<String>,
}

/// The result of a rotation.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct RotatedSecret {
    /// The webhook, with the end of the overlap.
    pub webhook: Webhook,
    /// The secret, if this request generated it. It is never returned again.
    pub secret: Option<String>,
}

wire_structs! {
    Webhook => Webhook {
        name, topic, group, url, parallel, timeout = timeout_ms, header_names, overlap_until = overlap_until_ms, sns_topic,
    }
    WebhookQueue => WebhookQueue { backlog, dead, acked, attempts_max, retry_period = retry_period_ms, paused }
    WebhookCall => WebhookCall { id, at = at_ms, duration = duration_ms, partition, offset, attempt, status, error }
}

impl FromWire<v1::DescribeWebhookResponse> for WebhookDescription {
    fn from_wire(v1::DescribeWebhookResponse { webhook, queue }: v1::DescribeWebhookResponse) -> Result<Self, Missing> {
        Ok(Self { webhook: required(webhook)?, queue: FromWire::from_wire(queue)? })
    }
}

impl FromWire<v1::SetWebhookResponse> for SavedWebhook {
    fn from_wire(wire: v1::SetWebhookResponse) -> Result<Self, Missing> {
        let v1::SetWebhookResponse { webhook, queue, is_new, is_group_new, secret } = wire;
        let queue = FromWire::from_wire(Required(queue, "the queue group"))?;
        Ok(Self { webhook: required(webhook)?, queue, is_new, is_group_new, secret })
    }
}

impl FromWire<v1::RotateWebhookSecretResponse> for RotatedSecret {
    fn from_wire(wire: v1::RotateWebhookSecretResponse) -> Result<Self, Missing> {
        Ok(Self { webhook: required(wire.webhook)?, secret: wire.secret })
    }
}

fn required(webhook: Option<v1::Webhook>) -> Result<Webhook, Missing> {
    FromWire::from_wire(Required(webhook, "the webhook"))
}

/// The settings of a webhook to create or replace.
#[derive(Clone)]
#[must_use]
pub struct NewWebhook(v1::SetWebhookRequest);

impl fmt::Debug for NewWebhook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewWebhook").field("name", &self.0.name).finish_non_exhaustive()
    }
}

impl NewWebhook {
    /// Describes a webhook that sends the messages of a topic to a URL.
    pub fn new(name: impl Into<String>, topic: impl Into<String>, url: impl Into<String>) -> Self {
        Self(v1::SetWebhookRequest { name: name.into(), topic: topic.into(), url: url.into(), ..Default::default() })
    }

    /// Sets its queue group. Default: the name of the webhook.
    pub fn group(self, group: impl Into<String>) -> Self {
        Self(v1::SetWebhookRequest { group: Some(group.into()), ..self.0 })
    }

    /// Sets its secret: `whsec_` and 24 to 64 bytes in base64. Default: the current secret, or a new one.
    pub fn secret(self, secret: impl Into<String>) -> Self {
        Self(v1::SetWebhookRequest { secret: Some(secret.into()), ..self.0 })
    }

    /// Sets the maximum number of concurrent calls, up to 256. Default: 8.
    pub fn parallel(self, calls: u32) -> Self {
        Self(v1::SetWebhookRequest { parallel: Some(calls), ..self.0 })
    }

    /// Sets the timeout of a call, from 100 ms to 15 minutes. Default: 15 seconds.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self(v1::SetWebhookRequest { timeout_ms: Some(millis(timeout)), ..self.0 })
    }

    /// Sets where a new queue group starts. Default: at the oldest message.
    pub fn start(self, start: QueueStart) -> Self {
        Self(v1::SetWebhookRequest { from_end: start == QueueStart::End, ..self.0 })
    }

    /// Sets the headers of each call, such as `Authorization`. Default: the current ones.
    pub fn headers(self, headers: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>) -> Self {
        let values = headers.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        Self(v1::SetWebhookRequest { headers: Some(v1::WebhookHeaders { values }), ..self.0 })
    }
}

impl Admin {
    /// Creates a webhook. If its queue group does not exist, that is created too, and retries for about three days.
    ///
    /// # Errors
    /// Fails if the webhook exists, if the topic does not, if a setting is invalid, if the webhook is to start at the
    /// end although its group exists and has a backlog, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::{NewWebhook, QueueStart};
    /// let webhook = NewWebhook::new("shop", "orders", "https://shop.example.com/orders").start(QueueStart::End);
    /// let secret = admin.create_webhook(webhook).await?.secret;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn create_webhook(&self, webhook: NewWebhook) -> Result<SavedWebhook, RequestError> {
        self.set_webhook(NewWebhook(v1::SetWebhookRequest { must_be_new: true, ..webhook.0 })).await
    }

    /// Creates a webhook, or replaces the one of this name. An existing queue group keeps its position and settings.
    ///
    /// # Errors
    /// Fails if the topic does not exist, if a setting is invalid, or if the request fails.
    pub async fn set_webhook(&self, webhook: NewWebhook) -> Result<SavedWebhook, RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, webhook.0, |answer| answer).await
    }

    /// Deletes a webhook. Its queue group stays.
    ///
    /// # Errors
    /// Fails if there is no such webhook, or if the request fails.
    pub async fn delete_webhook(&self, name: &str) -> Result<(), RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, v1::DeleteWebhookRequest { name: name.to_owned() }, drop).await
    }

    /// Returns all webhooks, sorted by name.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_webhooks(&self) -> Result<Vec<Webhook>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListWebhooksRequest {}, |answer| answer.webhooks).await
    }

    /// Returns a webhook with the state of its queue group.
    ///
    /// # Errors
    /// Fails if there is no such webhook, or if the request fails.
    pub async fn describe_webhook(&self, name: &str) -> Result<WebhookDescription, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::DescribeWebhookRequest { name: name.to_owned() }, |answer| answer).await
    }

    /// Returns the last 50 calls of a webhook, the newest first. The list begins again when another node runs it.
    ///
    /// # Errors
    /// Fails if there is no such webhook, or if the request fails.
    pub async fn list_webhook_calls(&self, name: &str) -> Result<Vec<WebhookCall>, RequestError> {
        let message = v1::ListWebhookCallsRequest { name: name.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.calls).await
    }

    /// Has the cluster make a test call, and waits for up to the webhook's timeout. See [`WebhookCall::error`] for
    /// its result.
    ///
    /// # Errors
    /// Fails if there is no such webhook, or if the request to the cluster fails.
    pub async fn test_webhook(&self, name: &str) -> Result<WebhookCall, RequestError> {
        let (shared, message) = (&self.client.shared, v1::TestWebhookRequest { name: name.to_owned() });
        let timeout = shared.request_timeout + TEST_WAIT;
        let answer = request_within(shared, timeout, TEST_WAIT, RetryPolicy::OnlyIfNotDone, message).await?;
        FromWire::from_wire(Required(answer.call, "the call"))
            .map_err(|missing| RequestError::Incomplete { request: "test_webhook", missing })
    }

    /// Replaces the secret of a webhook with the given one, or a generated one. During the overlap, 24 hours by
    /// default, calls are also signed with the earlier secret.
    ///
    /// # Errors
    /// Fails if there is no such webhook, if the secret or the overlap is invalid, or if the request fails.
    pub async fn rotate_webhook_secret(
        &self,
        name: &str,
        secret: Option<&str>,
        overlap: Option<Duration>,
    ) -> Result<RotatedSecret, RequestError> {
        let (name, secret, overlap_ms) = (name.to_owned(), secret.map(str::to_owned), overlap.map(millis));
        let message = v1::RotateWebhookSecretRequest { name, secret, overlap_ms };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer).await
    }
}
