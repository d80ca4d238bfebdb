//! The queue group of a webhook: creates it, and reads its settings and counts.

use highwater_api_core::error::{ApiError, Result};
use highwater_groups::queue::{GroupId, QueueConfig};
use highwater_metadata::Webhook;
use highwater_proto::v1;
use highwater_types::ErrorCode;

use super::policy;
use super::policy::CallPolicy;
use crate::{LocalQueue, QueueService};

impl QueueService {
    /// Creates the queue group of a webhook again if it was deleted. A worker's stream would create it with the few
    /// retries of an ordinary group. That of a subscription follows from its queue.
    pub async fn prepare_webhook(&self, name: &str) -> Result<()> {
        let webhook = self.webhook(name)?;
        if let Some(queue) = self.router.image().sqs_queue(name).filter(|queue| queue.is_for_endpoint) {
            return self.sqs_counts(queue).await.map(drop);
        }
        match self.queue_config(webhook.topic.as_str(), &GroupId::new(&webhook.group)?).await? {
            Some(_) => Ok(()),
            None => self.create_webhook_queue(&webhook, true, false).await,
        }
    }

    /// Creates the queue group in the partitions that lack it. An existing group keeps its settings.
    pub(super) async fn create_webhook_queue(&self, webhook: &Webhook, is_new: bool, from_end: bool) -> Result<()> {
        let topic = webhook.topic.to_string();
        let group = webhook.group.clone();
        let settings = is_new.then(policy::new_group);
        let request = v1::SetQueueRequest { topic, group, settings, from_end, if_missing: true, ..Default::default() };
        self.set_queue(request).await.map(drop)
    }

    /// Returns a webhook that this node runs, with the settings of its queue group in the first partition.
    pub fn webhook_policy(&self, name: &str) -> Result<CallPolicy> {
        let webhook = self.webhook(name)?;
        let config = LocalQueue::of_node(self.partition(webhook.topic.as_str(), 0)?, &webhook.group)?.config();
        let is_of_subscription = self.router.image().is_for_endpoint(name);
        Ok(CallPolicy { config: config.ok_or_else(|| no_group(&webhook))?, is_of_subscription, webhook })
    }

    /// Refuses the deletion of a webhook's queue group.
    pub fn check_no_webhook(&self, topic: &str, group: &str) -> Result<()> {
        match self.router.image().webhooks().any(|it| it.topic.as_str() == topic && it.group == group) {
            true => Err(ApiError::invalid(format!(
                "a webhook uses the queue group '{group}', and would send its messages again; delete the webhook first"
            ))),
            false => Ok(()),
        }
    }

    /// Refuses settings of a queue group that would end the calls of one of its webhooks before their timeout.
    pub(crate) fn check_webhook_timeouts(&self, topic: &str, group: &GroupId, config: &QueueConfig) -> Result<()> {
        let image = self.router.image();
        let is_its = |webhook: &&Webhook| webhook.topic.as_str() == topic && webhook.group == group.as_str();
        image.webhooks().filter(is_its).try_for_each(|webhook| policy::check_timeout(webhook, config))
    }

    pub(super) async fn webhook_queue(&self, webhook: &Webhook) -> Result<v1::WebhookQueue> {
        let topic = webhook.topic.to_string();
        let group = webhook.group.clone();
        let config = self.queue_config(&topic, &GroupId::new(&group)?).await?.ok_or_else(|| no_group(webhook))?;
        let partitions =
            self.describe_queue(v1::DescribeQueueRequest { topic, group, partition: None }).await?.partitions;
        let sum = |count: fn(&v1::QueuePartition) -> u64| -> u64 { partitions.iter().map(count).sum() };
        Ok(v1::WebhookQueue {
            backlog: sum(|partition| partition.waiting + partition.leased),
            dead: sum(|partition| partition.dead),
            acked: sum(|partition| partition.acked),
            attempts_max: config.attempts_max,
            retry_period_ms: policy::retry_period_ms(&config),
            paused: partitions.iter().find_map(|partition| Some(partition.pause.as_ref()?.reason.clone())),
        })
    }
}

fn no_group(Webhook { name, group, .. }: &Webhook) -> ApiError {
    ApiError::new(ErrorCode::UnknownGroup, format!("the queue group '{group}' of the webhook '{name}' was deleted"))
}
