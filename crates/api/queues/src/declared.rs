//! A queue with a declaration in the metadata is one thing: its topic, its group, its settings and its dead-letter target.
//! Deleting, purging and configuring it come here, from whichever side they are asked.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result};
use highwater_api_topology::Declarations;
use highwater_groups::queue::{Backoff, GroupId, OnExpiry, Order, QueueConfig};
use highwater_metadata::{MetadataImage, SQS_GROUP, SqsQueue, Topic};
use highwater_proto::v1;
use highwater_routing::refusal::Refusal;
use highwater_routing::topology::{Queue, QueueKind, Request};
use highwater_types::queue::settings::ATTEMPTS_MAX;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicId, TopicName, TopicPartition};

use crate::calls::FindAssignees;
use crate::local::NO_NAME;
use crate::{LocalQueue, QueueService, Worker, tenants};
use highwater_api_log::topics::partitions_of;

/// The queue that a queue group belongs to, as the protocol that has defined it knows it. The workers of the other
/// protocol may use it too, but decide nothing about its settings.
#[derive(Clone)]
pub enum Declared {
    Amqp(Arc<Queue>),
    Sqs(Arc<SqsQueue>),
}

impl Declared {
    pub fn of(image: &MetadataImage, topic: TopicId, group: &str) -> Option<Self> {
        match group {
            SQS_GROUP => image.sqs_queue_of_topic(topic).cloned().map(Self::Sqs),
            _ => {
                let queue = image.topology().queue_at(topic, group)?;
                (queue.options.kind != QueueKind::Stream).then(|| Self::Amqp(Arc::clone(queue)))
            }
        }
    }

    /// Returns the definition of a named queue; `None` if that is SQS's, and has been deleted.
    pub fn of_named(image: &MetadataImage, queue: &Arc<Queue>) -> Option<Self> {
        if queue.is_defined_by_sqs() {
            return image.sqs_queue_of(queue).cloned().map(Self::Sqs);
        }
        Some(Self::Amqp(Arc::clone(queue)))
    }

    pub fn group(&self) -> &str {
        match self {
            Self::Amqp(queue) => queue.group(),
            Self::Sqs(queue) => queue.group(),
        }
    }

    /// Returns the attributes with which SQS's clients use it, if they can.
    fn for_sqs<'a>(&'a self, image: &'a MetadataImage) -> Option<&'a Arc<SqsQueue>> {
        match self {
            Self::Amqp(queue) => image.sqs_queue_of(queue),
            Self::Sqs(queue) => Some(queue),
        }
    }

    /// Returns the declaration with which AMQP's clients use it, if they can.
    pub(crate) fn for_amqp<'a>(&'a self, image: &'a MetadataImage) -> Option<&'a Arc<Queue>> {
        match self {
            Self::Amqp(queue) => Some(queue),
            Self::Sqs(queue) => image.topology().queue_at(queue.topic, SQS_GROUP),
        }
    }

    /// Returns this queue in the protocol by which the queue `origin` would send dead letters to it.
    pub(crate) fn as_target_of(&self, image: &MetadataImage, origin: &str) -> Self {
        match self.for_amqp(image) {
            Some(queue) if self.neighbour(image, origin).is_none() => Self::Amqp(Arc::clone(queue)),
            _ => self.clone(),
        }
    }

    /// Returns the name by which its clients know it.
    pub fn name(&self) -> &str {
        match self {
            Self::Amqp(queue) => &queue.name,
            Self::Sqs(queue) => queue.name.as_str(),
        }
    }

    pub fn is_attached(&self) -> bool {
        matches!(self, Self::Amqp(queue) if queue.is_attached())
    }

    /// Returns whether its topic existed before it, and so outlives it.
    pub(crate) fn is_adopted(&self) -> bool {
        match self {
            Self::Amqp(queue) => queue.is_adopted(),
            Self::Sqs(queue) => queue.is_adopted,
        }
    }

    /// Returns the topic with its messages.
    pub fn topic<'a>(&self, image: &'a MetadataImage) -> Option<&'a TopicName> {
        let id = match self {
            Self::Amqp(queue) => queue.topic().filter(|_| queue.options.kind != QueueKind::Stream)?,
            Self::Sqs(queue) => queue.topic,
        };
        Some(&image.topic_by_id(id)?.name)
    }

    /// Returns the queue with a name in the same protocol and virtual host.
    pub(crate) fn neighbour(&self, image: &MetadataImage, name: &str) -> Option<Self> {
        match self {
            Self::Amqp(queue) => image.topology().queue(&queue.vhost, name).cloned().map(Self::Amqp),
            Self::Sqs(_) => image.sqs_queue(name).filter(|it| it.named_group.is_none()).cloned().map(Self::Sqs),
        }
    }

    /// Returns whether its dead letters can reach the queue with a name.
    pub(crate) fn dies_into(&self, image: &MetadataImage, name: &str) -> bool {
        self.dead_letter_queues(image).iter().any(|target| target.name() == name)
    }

    /// Returns the other queues that its dead letters can reach.
    pub fn dead_letter_queues(&self, image: &MetadataImage) -> Vec<Self> {
        let mut queues: Vec<Self> = match self {
            Self::Amqp(queue) => image.topology().dead_letter_queues(queue).into_iter().map(Self::Amqp).collect(),
            Self::Sqs(queue) => Vec::from_iter(image.redrive_target(queue).cloned().map(Self::Sqs)),
        };
        queues.retain(|other| other.name() != self.name());
        queues
    }

    /// Returns the settings of a queue in memory.
    pub fn config_in_memory(queue: &Queue) -> QueueConfig {
        of_amqp(None, queue, false)
    }

    pub fn config(&self, image: &MetadataImage, existing: Option<QueueConfig>) -> QueueConfig {
        match self {
            Self::Amqp(queue) => of_amqp(existing, queue, self.for_sqs(image).is_some()),
            Self::Sqs(queue) => of_sqs(existing, queue),
        }
    }

    /// Returns the settings for a further partition, given those that the first one has reported.
    pub(crate) fn config_like(&self, image: &MetadataImage, first: QueueConfig) -> QueueConfig {
        let fresh = self.config(image, None);
        // No request names these flags. They follow from what an operator has chosen.
        let has_limit = first.attempts_max != fresh.attempts_max;
        let counts_requeues = matches!(self, Self::Amqp(_)) && (has_limit || first.backoff != fresh.backoff);
        let retries_without_limit = fresh.retries_without_limit && !has_limit;
        self.config(image, Some(QueueConfig { counts_requeues, retries_without_limit, ..first }))
    }

    /// Returns whether a purge also takes the messages that workers have, and the dead ones.
    pub(crate) const fn purges_all(&self) -> bool {
        matches!(self, Self::Sqs(_))
    }

    const fn protocol(&self) -> &'static str {
        match self {
            Self::Amqp(_) => "AMQP",
            Self::Sqs(_) => "SQS",
        }
    }

    /// Returns a changed setting that the declaration would undo, with advice.
    fn conflict(
        &self,
        image: &MetadataImage,
        now: &QueueConfig,
        next: &QueueConfig,
    ) -> Option<(&'static str, &'static str)> {
        if now.lease_ms != next.lease_ms && !next.lease_ms.is_multiple_of(1_000) && self.for_sqs(image).is_some() {
            return Some(("lease", "it has to be whole seconds"));
        }
        let attempts = now.attempts_max != next.attempts_max;
        let on_expiry = now.on_expiry != next.on_expiry;
        let settings: &[_] = match self {
            Self::Amqp(queue) => &[
                (
                    attempts && (queue.options.delivery_limit.is_some() || queue.options.retry.is_some()),
                    "max-attempts",
                    "it follows from x-delivery-limit, or from a policy",
                ),
                (on_expiry && !chooses_on_expiry(queue), "on-expiry", "it follows from its dead-letter exchange"),
            ],
            Self::Sqs(queue) => &[
                (attempts && queue.is_for_endpoint, "max-attempts", "set the DeliveryPolicy of its subscription"),
                (attempts && queue.redrive.is_none(), "max-attempts", "give it a dead-letter queue first"),
                (now.order != next.order, "order", "create a queue of the other type instead"),
                (on_expiry, "on-expiry", "it always drops expired messages"),
            ],
        };
        settings.iter().find(|(differs, ..)| *differs).map(|(_, setting, advice)| (*setting, *advice))
    }
}

impl QueueService {
    pub(crate) fn declared(&self, topic: &str, group: &str) -> Option<Declared> {
        let image = self.router.image();
        Declared::of(&image, image.topic(&TopicName::new(topic).ok()?)?.id, group)
    }

    /// Returns the partitions of a topic; none if it is deleted.
    pub fn partitions_of_topic(&self, topic: TopicId) -> Vec<TopicPartition> {
        self.router.image().topic_by_id(topic).map(|found| partitions_of(found)).unwrap_or_default()
    }

    /// Creates the queue group of a declared queue in a partition that this node leads, or brings its settings up to date.
    /// A further partition gets what an operator has set in the first one.
    pub async fn declare_group(
        &self,
        declared: &Declared,
        local: &LocalQueue,
        partition: PartitionId,
        adjust: impl FnOnce(QueueConfig) -> QueueConfig,
    ) -> Result<()> {
        let mut first = None;
        if partition.get() > 0
            && local.config().is_none()
            && let Some(topic) = declared.topic(&self.router.image()).cloned()
        {
            let node = self.as_node().into_entry_node();
            first = Box::pin(node.first_partition(topic.as_str(), &local.group)).await?;
        }
        let configure = |now: Option<QueueConfig>| {
            let image = self.router.image();
            let before = now.or_else(|| Some(declared.config_like(&image, first.as_ref()?.config)));
            adjust(declared.config(&image, before))
        };
        let tenants = tenants::changes_of(first.as_ref().map_or(&[], |first| &first.tenant_limits))?;
        local.declare(tenants, configure).await
    }

    /// Refuses to give a queue group to a new queue if its present clients could not go on with it.
    pub async fn check_takeover(&self, topic: &str, group: &str) -> Result<()> {
        // The controller refuses an unknown topic and an invalid name, with a reason that names the queue.
        let Ok(id) = GroupId::new(group) else { return Ok(()) };
        if self.router.image().topic_named(topic).is_none() {
            return Ok(());
        }
        if self.declared(topic, group).is_some() || !self.is_at(FeatureLevel::SHARED_QUEUES) {
            return Ok(());
        }
        let node = self.as_node().into_entry_node();
        let replies = Worker::observer(&node, topic, group, NO_NAME, None)?.call_all(FindAssignees {}).await?;
        if replies.iter().any(|reply| reply.has_assignees) {
            return Err(ApiError::invalid(format!(
                "the group '{group}' of topic '{topic}' has consumers that read it as a stream; choose another name"
            )));
        }
        let config = node.queue_config(topic, &id).await?;
        if config.is_some_and(|config| config.share.is_some()) {
            return Err(ApiError::invalid(format!(
                "'{group}' is a share group of topic '{topic}'; choose another name"
            )));
        }
        Ok(())
    }

    /// Deletes the queue group of a queue that has been deleted, if its topic has outlived it.
    pub(crate) async fn delete_group_of_queue(&self, topic: TopicId, group: &str) {
        let Some(topic) = self.router.image().topic_by_id(topic).map(|topic| topic.name.to_string()) else { return };
        let request = v1::DeleteQueueRequest { topic: topic.clone(), group: group.to_owned(), partition: None };
        if let Err(error) = self.delete_group_only(request).await
            && error.code != ErrorCode::UnknownGroup
        {
            tracing::warn!(topic, group, %error, "the queue group of a deleted queue remains; delete it by hand");
        }
    }

    /// Deletes a named queue with its messages and bindings, whether it is in use or not.
    pub fn remove_declared_queue<'a>(
        &'a self,
        vhost: &'a Declarations,
        queue: &'a Queue,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            vhost.change(Request::DeleteQueues { ids: vec![queue.id] }).await?;
            if let (Some(topic), Some(group)) = (queue.topic(), &queue.other_group) {
                self.delete_group_of_queue(topic, group).await;
            }
            Ok(())
        })
    }

    /// Deletes a queue as its own protocol does, with the same permission. Its group alone would be created again.
    pub(crate) async fn delete_declared(&self, declared: &Declared, request: &v1::DeleteQueueRequest) -> Result<()> {
        if declared.is_adopted() {
            return self.delete_definition(declared).await;
        }
        let topic = self.router.topic(&TopicName::new(&request.topic)?)?;
        self.check_no_obstacle(&topic, &request.group).await?;
        if !self.is_at(FeatureLevel::SHARED_QUEUES) || !self.other_readers(&topic).await?.exist {
            return self.delete_definition(declared).await;
        }
        let seal = self.seal_topic(topic.id, &request.group).await?;
        self.check_no_obstacle(&topic, &request.group).await?;
        seal.delete(self.delete_definition(declared)).await
    }

    async fn check_no_obstacle(&self, topic: &Topic, group: &str) -> Result<()> {
        let obstacle = match self.obstacle_to_deleting(topic, group).await {
            Err(_) if self.cluster_description.has_stopped_readers(topic.id).await => Some(
                "the other readers of this queue are unknown, because its partition or a group coordinator has stopped \
                 after a bug; see 'highwater cluster health', or delete the queue for all readers",
            ),
            obstacle => obstacle?,
        };
        match obstacle {
            Some(obstacle) => {
                Err(ApiError::invalid(format!("{obstacle} with 'highwater topic delete {}'", topic.name)))
            }
            None => Ok(()),
        }
    }

    async fn delete_definition(&self, declared: &Declared) -> Result<()> {
        match declared {
            Declared::Amqp(queue) => {
                Ok(self.remove_declared_queue(&Declarations::new(self, &queue.vhost), queue).await?)
            }
            Declared::Sqs(queue) => self.delete_sqs_queue(queue.name.as_str()).await,
        }
    }

    /// Returns why a topic must not go with one of its queue groups. Whoever names one reader does not expect others to go.
    async fn obstacle_to_deleting(&self, topic: &Topic, group: &str) -> Result<Option<&'static str>> {
        let request = v1::ListQueuesRequest { topic: topic.name.to_string(), ..Default::default() };
        let all = self.as_node().list_queues(request).await?;
        if all.queues.iter().any(|other| other.group != group) {
            return Ok(Some("the topic of this queue has other queue groups; delete those first, or all"));
        }
        if self.other_readers(topic).await?.have_unread_records {
            return Ok(Some("a consumer group has not read all messages of this queue; let it finish, or delete them"));
        }
        Ok(None)
    }

    /// Changes those settings in the declaration that it determines, as far as it can express them.
    pub(crate) async fn redeclare(&self, declared: &Declared, settings: &v1::QueueSettings) -> Result<()> {
        let image = self.router.image();
        let Some(queue) = declared.for_sqs(&image) else { return Ok(()) };
        if with_settings(queue, settings) == **queue {
            return Ok(());
        }
        let edit = |queue: &mut SqsQueue| {
            *queue = SqsQueue { modified_at: self.clock.now(), ..with_settings(queue, settings) };
            Ok(())
        };
        self.edit_sqs_queue("set_queue_attributes", queue.name.as_str(), "", &edit).await
    }

    /// Returns the settings that carry out a request, or refuses what a declaration would undo.
    pub(crate) fn within_declaration(
        &self,
        request: &v1::SetQueueRequest,
        now: &QueueConfig,
        mut next: QueueConfig,
    ) -> Result<QueueConfig> {
        let v1::SetQueueRequest { topic, group, if_missing, settings, .. } = request;
        let Some(declared) = self.declared(topic, group).filter(|_| !if_missing) else { return Ok(next) };
        if let Some((setting, advice)) = declared.conflict(&self.router.image(), now, &next) {
            let protocol = declared.protocol();
            let name = if declared.is_attached() { declared.name() } else { topic };
            return Err(ApiError::invalid(format!(
                "the setting '{setting}' belongs to the {protocol} queue '{name}'; {advice}"
            )));
        }
        if matches!(declared, Declared::Amqp(_)) && (now.attempts_max, now.backoff) != (next.attempts_max, next.backoff)
        {
            self.require(FeatureLevel::THIRTEEN, "a limit of attempts or a back-off for an AMQP queue")?;
        }
        // Nodes below this level forward all settings, whichever the operator has named.
        next.counts_requeues |= matches!(declared, Declared::Amqp(_))
            && self.router.image().feature_level() >= FeatureLevel::THIRTEEN
            && settings.as_ref().is_some_and(|given| given.attempts_max.is_some() || given.backoff.is_some());
        Ok(next)
    }
}

/// Returns the settings of a queue group with those that follow from the declaration.
fn of_amqp(existing: Option<QueueConfig>, queue: &Queue, serves_sqs: bool) -> QueueConfig {
    let options = &queue.options;
    let defaults = QueueConfig::default();
    let mut base = existing.unwrap_or(QueueConfig {
        backoff: Backoff::None,
        breaker: None,
        oldest_every: 0,
        on_expiry: OnExpiry::Drop,
        worker_in_flight_max: defaults.in_flight_max,
        ..defaults
    });
    // SQS's clients expect a message to return for ever, as AMQP's do, until somebody chooses a limit. An attached queue
    // keeps that of a group which it has taken over.
    let is_limit_chosen = if queue.is_attached() { existing.is_some() } else { base.counts_requeues };
    if serves_sqs && !is_limit_chosen {
        base.attempts_max = RECEIVES_MAX;
        base.retries_without_limit = true;
    }
    let attempts_max = match options.delivery_limit {
        Some(limit) => limit.saturating_add(1),
        // The wait grows with the failures, so they are counted even without a limit.
        None if options.retry.is_some() => u32::MAX,
        None if base.has_high_limit => defaults.attempts_max,
        None => base.attempts_max,
    };
    let on_expiry = match options.dead_letter_exchange {
        Some(_) => OnExpiry::Dead,
        None if chooses_on_expiry(queue) => base.on_expiry,
        None => OnExpiry::Drop,
    };
    QueueConfig {
        attempts_max,
        has_high_limit: u64::from(attempts_max) > ATTEMPTS_MAX.max,
        retries_without_limit: base.retries_without_limit && options.delivery_limit.is_none(),
        on_expiry,
        ttl_ms: options.message_ttl_ms,
        ..base
    }
}

/// Returns whether an operator decides about expired messages, because the queue keeps its dead letters.
fn chooses_on_expiry(queue: &Queue) -> bool {
    queue.is_attached() && queue.options.dead_letter_exchange.is_none()
}

/// The limit of attempts that a queue shows while it has none.
const RECEIVES_MAX: u32 = 1_000;
/// The limit of messages in flight with which an SQS queue begins.
const IN_FLIGHT_MAX: usize = 120_000;

/// Returns the settings of the queue group. Those for which SQS has no attribute stay as an operator has set them.
fn of_sqs(existing: Option<QueueConfig>, queue: &SqsQueue) -> QueueConfig {
    let config = existing.unwrap_or_else(|| QueueConfig {
        backoff: Backoff::None,
        breaker: None,
        in_flight_max: IN_FLIGHT_MAX,
        worker_in_flight_max: IN_FLIGHT_MAX,
        ..QueueConfig::default()
    });
    let lease_ms = u64::from(queue.visibility_s.max(1)) * 1_000;
    QueueConfig {
        lease_ms,
        lease_total_ms_max: config.lease_total_ms_max.max(lease_ms),
        attempts_max: queue.redrive.as_ref().map_or(RECEIVES_MAX, |redrive| redrive.receives_max),
        retries_without_limit: queue.redrive.is_none() && !queue.is_for_endpoint,
        order: if queue.is_fifo { Order::Key } else { Order::None },
        delays_keep_order: queue.is_fifo,
        on_expiry: OnExpiry::Drop,
        ttl_ms: Some(u64::from(queue.retention_s) * 1_000),
        ..config
    }
}

fn with_settings(queue: &SqsQueue, settings: &v1::QueueSettings) -> SqsQueue {
    let mut next = queue.clone();
    next.visibility_s = settings.lease_ms.and_then(|ms| u32::try_from(ms / 1_000).ok()).unwrap_or(next.visibility_s);
    next.redrive
        .iter_mut()
        .for_each(|redrive| redrive.receives_max = settings.attempts_max.unwrap_or(redrive.receives_max));
    next
}
