//! The SQS queues of the image.

use std::sync::Arc;

use highwater_routing::topology::{Binding, DEAD_LETTER_QUEUE, DEFAULT_VHOST, QUEUE_GROUP, Queue, QueueKind};
use highwater_types::{FeatureLevel, TopicId};

use super::MetadataImage;
use crate::{MoveProgress, SQS_GROUP, SigningKey, SqsQueue, Topic, Webhook};

impl MetadataImage {
    pub fn sqs_queue(&self, name: &str) -> Option<&Arc<SqsQueue>> {
        self.sqs_queues.get(name)
    }

    /// Returns the queue that SQS has defined on this topic.
    pub fn sqs_queue_of_topic(&self, topic: TopicId) -> Option<&Arc<SqsQueue>> {
        self.sqs_queue(self.topic_by_id(topic)?.name.as_str()).filter(|queue| queue.named_group.is_none())
    }

    /// Returns what SQS's clients see of a named queue, if they can use it.
    pub fn sqs_queue_of(&self, queue: &Queue) -> Option<&Arc<SqsQueue>> {
        let found = self.sqs_queue(&queue.name)?;
        let is_same = queue.topic() == Some(found.topic) && queue.group() == found.group();
        is_same.then_some(found)
    }

    /// Returns whether the topic of a named queue is deleted with it, because it was created for the queue over either protocol.
    pub fn owns_topic(&self, queue: &Queue) -> bool {
        !queue.is_adopted() || self.sqs_queue_of(queue).is_some_and(|of_sqs| !of_sqs.is_adopted)
    }

    /// Returns the named queue that SQS's clients get if they create a queue with this name.
    pub fn named_queue_for_sqs(&self, name: &str) -> Option<&Arc<Queue>> {
        let queue = self.topology.queue(DEFAULT_VHOST, name)?;
        let has_group = queue.topic().is_some() && queue.options.kind != QueueKind::Stream;
        (has_group && self.feature_level() >= FeatureLevel::SHARED_QUEUES).then_some(queue)
    }

    /// Removes the SQS queues of a topic that is deleted.
    pub(super) fn remove_sqs_queues(&mut self, topic: &Topic) {
        let attached = self.topology.queues_on(topic.id).filter(|queue| queue.is_attached());
        for name in attached.map(|queue| queue.name.as_str()).chain([topic.name.as_str()]) {
            // A standby may still have a topic whose name its source has since given to an attached queue.
            if self.sqs_queues.get(name).is_some_and(|queue| queue.topic == topic.id) {
                self.sqs_queues.remove_mut(name);
            }
        }
    }

    /// Returns the queue group of the named queue or SQS queue for which a topic was created.
    pub fn owning_group(&self, topic: TopicId) -> Option<&'static str> {
        if let Some(queue) = self.topology.queue_of_topic(topic) {
            return (!queue.is_adopted() && queue.options.kind != QueueKind::Stream).then_some(QUEUE_GROUP);
        }
        self.sqs_queue_of_topic(topic).is_some_and(|queue| !queue.is_adopted).then_some(SQS_GROUP)
    }

    /// Returns the SQS queues, sorted by name.
    pub fn sqs_queues(&self) -> impl Iterator<Item = &Arc<SqsQueue>> {
        self.sqs_queues.values()
    }

    /// Returns whether the topic or the webhook with this name belongs to the subscription of an HTTP endpoint.
    pub fn is_for_endpoint(&self, name: &str) -> bool {
        self.sqs_queue(name).is_some_and(|queue| queue.is_for_endpoint)
    }

    /// Returns the subscription to an SNS topic whose webhook makes the same calls as this one.
    pub fn subscription_like(&self, topic: &str, webhook: &Webhook) -> Option<&Arc<Binding>> {
        let is_alike = |known: &Webhook| (&known.url, &known.headers) == (&webhook.url, &webhook.headers);
        self.topology.subscriptions(topic).find(|binding| {
            let name = binding.destination.name();
            self.is_for_endpoint(name) && self.webhook(name).is_some_and(is_alike)
        })
    }

    /// Returns the queue for what a subscription cannot deliver, if that exists.
    pub fn dead_letter_queue_of(&self, subscription: &Binding) -> Option<&Arc<SqsQueue>> {
        self.sqs_queue(subscription.text(DEAD_LETTER_QUEUE)?).filter(|queue| !queue.is_for_endpoint)
    }

    /// Returns whether the dead letters of a queue have nowhere to go, now or later.
    pub fn discards_dead_letters(&self, queue: &SqsQueue) -> bool {
        let mut subscriptions = self.topology.subscriptions_of(queue.name.as_str());
        queue.is_for_endpoint && subscriptions.all(|it| it.text(DEAD_LETTER_QUEUE).is_none())
    }

    /// Returns the SNS topic to which the webhook with this name is subscribed.
    pub fn sns_topic_of(&self, webhook: &str) -> Option<&str> {
        Some(&self.topology.subscriptions_of(webhook).next().filter(|_| self.is_for_endpoint(webhook))?.source)
    }

    /// Returns the queue to which the dead letters of a queue move, if that exists.
    pub fn redrive_target(&self, source: &SqsQueue) -> Option<&Arc<SqsQueue>> {
        match source.is_for_endpoint {
            true => self.dead_letter_queue_of(self.topology.subscriptions_of(source.name.as_str()).next()?),
            false => self.sqs_queue(&source.redrive.as_ref()?.target).filter(|target| target.named_group.is_none()),
        }
    }

    pub const fn signing_key(&self) -> Option<&Arc<SigningKey>> {
        self.signing_key.as_ref()
    }

    pub(super) fn set_sqs_queue(&mut self, queue: &Arc<SqsQueue>) {
        if self.by_id.contains_key(&queue.topic) {
            self.sqs_queues.insert_mut(queue.name.to_string(), Arc::clone(queue));
        }
    }

    pub(super) fn advance_sqs_move(&mut self, progress: &MoveProgress) {
        if let Some(queue) = self.sqs_queues.get_mut(progress.queue.as_str()).map(Arc::make_mut)
            && let Some(task) = queue.move_task_mut(&progress.task).filter(|task| task.moved < progress.moved)
        {
            task.moved = progress.moved;
            queue.version += 1;
        }
    }
}
