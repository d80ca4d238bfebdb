//! A queue with a declaration in the metadata is one thing: its topic, its group, its settings and its dead-letter target.
//! Deleting, purging and configuring it come here, from whichever side they are asked.

use std::sync::Arc;

use highwater_groups::queue::{Backoff, OnExpiry, Order, QueueConfig};
use highwater_metadata::{MetadataImage, SQS_GROUP, SqsQueue, Topic};
use highwater_proto::v1;
use highwater_routing::topology::{QUEUE_GROUP, Queue, QueueKind, QueueOptions};
use highwater_types::queue::settings::ATTEMPTS_MAX;
use highwater_types::{FeatureLevel, TopicId, TopicName};

use crate::sqs::SqsService;
use crate::topology::VirtualHost;
use crate::{ApiError, Result, Service};

/// The queue that a queue group belongs to.
#[derive(Clone)]
pub(crate) enum Declared {
    Amqp(Arc<Queue>),
    Sqs(Arc<SqsQueue>),
}

impl Declared {
    pub(crate) fn of(image: &MetadataImage, topic: TopicId, group: &str) -> Option<Self> {
        match group {
            QUEUE_GROUP => image
                .topology()
                .queue_of_topic(topic)
                .filter(|it| it.options.kind != QueueKind::Stream)
                .cloned()
                .map(Self::Amqp),
            SQS_GROUP => image.sqs_queue_of_topic(topic).cloned().map(Self::Sqs),
            _ => None,
        }
    }

    /// Returns the name by which its clients know it.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Amqp(queue) => &queue.name,
            Self::Sqs(queue) => queue.name.as_str(),
        }
    }

    /// Returns whether its topic existed before it, and so outlives it.
    pub(super) fn is_adopted(&self) -> bool {
        match self {
            Self::Amqp(queue) => queue.is_adopted(),
            Self::Sqs(queue) => queue.is_adopted,
        }
    }

    /// Returns the topic with its messages.
    pub(super) fn topic<'a>(&self, image: &'a MetadataImage) -> Option<&'a TopicName> {
        let id = match self {
            Self::Amqp(queue) => queue.topic().filter(|_| queue.options.kind != QueueKind::Stream)?,
            Self::Sqs(queue) => queue.topic,
        };
        Some(&image.topic_by_id(id)?.name)
    }

    /// Returns the queue with a name in the same protocol and virtual host.
    pub(super) fn neighbour(&self, image: &MetadataImage, name: &str) -> Option<Self> {
        match self {
            Self::Amqp(queue) => image.topology().queue(&queue.vhost, name).cloned().map(Self::Amqp),
            Self::Sqs(_) => image.sqs_queue(name).cloned().map(Self::Sqs),
        }
    }

    /// Returns whether its dead letters can reach the queue with a name.
    pub(super) fn dies_into(&self, image: &MetadataImage, name: &str) -> bool {
        self.dead_letter_queues(image).iter().any(|target| target.name() == name)
    }

    /// Returns the other queues that its dead letters can reach.
    pub(super) fn dead_letter_queues(&self, image: &MetadataImage) -> Vec<Self> {
        let mut queues: Vec<Self> = match self {
            Self::Amqp(queue) => image.topology().dead_letter_queues(queue).into_iter().map(Self::Amqp).collect(),
            Self::Sqs(queue) => Vec::from_iter(image.redrive_target(queue).cloned().map(Self::Sqs)),
        };
        queues.retain(|other| other.name() != self.name());
        queues
    }

    pub(crate) fn config(&self, existing: Option<QueueConfig>) -> QueueConfig {
        match self {
            Self::Amqp(queue) => of_named(existing, &queue.options),
            Self::Sqs(queue) => of_sqs(existing, queue),
        }
    }

    /// Returns whether a purge also takes the messages that workers have, and the dead ones.
    pub(super) const fn purges_all(&self) -> bool {
        matches!(self, Self::Sqs(_))
    }

    const fn protocol(&self) -> &'static str {
        match self {
            Self::Amqp(_) => "AMQP",
            Self::Sqs(_) => "SQS",
        }
    }

    /// Returns a changed setting that the declaration would undo, with advice.
    fn conflict(&self, now: &QueueConfig, next: &QueueConfig) -> Option<(&'static str, &'static str)> {
        let (attempts, on_expiry) = (now.attempts_max != next.attempts_max, now.on_expiry != next.on_expiry);
        let settings: &[_] = match self {
            Self::Amqp(queue) => &[
                (
                    attempts && (queue.options.delivery_limit.is_some() || queue.options.retry.is_some()),
                    "max-attempts",
                    "it follows from x-delivery-limit, or from a policy",
                ),
                (on_expiry, "on-expiry", "it follows from its dead-letter exchange"),
            ],
            Self::Sqs(queue) => &[
                (attempts && queue.is_for_endpoint, "max-attempts", "set the DeliveryPolicy of its subscription"),
                (
                    now.lease_ms != next.lease_ms && !next.lease_ms.is_multiple_of(1_000),
                    "lease",
                    "it has to be whole seconds",
                ),
                (attempts && queue.redrive.is_none(), "max-attempts", "give it a dead-letter queue first"),
                (now.order != next.order, "order", "create a queue of the other type instead"),
                (on_expiry, "on-expiry", "it always drops expired messages"),
            ],
        };
        settings.iter().find(|(differs, ..)| *differs).map(|(_, setting, advice)| (*setting, *advice))
    }
}

impl Service {
    pub(crate) fn declared(&self, topic: &str, group: &str) -> Option<Declared> {
        let image = self.router.image();
        Declared::of(&image, image.topic(&TopicName::new(topic).ok()?)?.id, group)
    }

    /// Deletes a queue as its own protocol does, with the same permission. Its group alone would be created again.
    pub(super) async fn delete_declared(&self, declared: &Declared, request: &v1::DeleteQueueRequest) -> Result<()> {
        if !declared.is_adopted() {
            let topic = self.router.topic(&TopicName::new(&request.topic)?)?;
            let obstacle = match self.obstacle_to_deleting(&topic, &request.group).await {
                Err(_) if self.cluster_description.has_stopped_readers(topic.id).await => Some(
                    "the other readers of this queue are unknown, because its partition or a group coordinator has stopped \
                     after a bug; see 'highwater cluster health', or delete the queue for all readers",
                ),
                obstacle => obstacle?,
            };
            if let Some(obstacle) = obstacle {
                return Err(ApiError::invalid(format!("{obstacle} with 'highwater topic delete {}'", topic.name)));
            }
        }
        match declared {
            Declared::Amqp(queue) => Ok(VirtualHost::new(self.clone(), &queue.vhost).remove_queue(queue).await?),
            Declared::Sqs(queue) => SqsService(self.clone()).delete(queue.name.as_str()).await,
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
    pub(super) async fn redeclare(&self, declared: &Declared, settings: &v1::QueueSettings) -> Result<()> {
        let Declared::Sqs(queue) = declared else { return Ok(()) };
        if with_settings(queue, settings) == **queue {
            return Ok(());
        }
        let edit = |queue: &mut SqsQueue| {
            *queue = SqsQueue { modified_at: self.clock.now(), ..with_settings(queue, settings) };
            Ok(())
        };
        SqsService(self.clone()).edit("set_queue_attributes", queue.name.as_str(), "", &edit).await
    }

    /// Returns the settings that carry out a request, or refuses what a declaration would undo.
    pub(super) fn within_declaration(
        &self,
        request: &v1::SetQueueRequest,
        now: &QueueConfig,
        mut next: QueueConfig,
    ) -> Result<QueueConfig> {
        let v1::SetQueueRequest { topic, group, if_missing, settings, .. } = request;
        let Some(declared) = self.declared(topic, group).filter(|_| !if_missing) else { return Ok(next) };
        if let Some((setting, advice)) = declared.conflict(now, &next) {
            let protocol = declared.protocol();
            return Err(ApiError::invalid(format!(
                "the setting '{setting}' belongs to the {protocol} queue '{topic}'; {advice}"
            )));
        }
        if matches!(declared, Declared::Amqp(_)) && (now.attempts_max, now.backoff) != (next.attempts_max, next.backoff)
        {
            self.require(FeatureLevel::THIRTEEN, "a limit of attempts or a back-off for an AMQP queue")?;
        }
        // Nodes below this level forward all settings, whichever the operator has named.
        next.counts_requeues |= matches!(declared, Declared::Amqp(_))
            && self.router.image().feature_level() >= FeatureLevel::THIRTEEN
            && settings.is_some_and(|given| given.attempts_max.is_some() || given.backoff.is_some());
        Ok(next)
    }
}

/// Returns the settings of a queue group with those that follow from the declaration.
fn of_named(existing: Option<QueueConfig>, options: &QueueOptions) -> QueueConfig {
    let defaults = QueueConfig::default();
    let base = existing.unwrap_or(QueueConfig {
        backoff: Backoff::None,
        breaker: None,
        oldest_every: 0,
        worker_in_flight_max: defaults.in_flight_max,
        ..defaults
    });
    let attempts_max = match options.delivery_limit {
        Some(limit) => limit.saturating_add(1),
        // The wait grows with the failures, so they are counted even without a limit.
        None if options.retry.is_some() => u32::MAX,
        None if base.has_high_limit => defaults.attempts_max,
        None => base.attempts_max,
    };
    QueueConfig {
        attempts_max,
        has_high_limit: u64::from(attempts_max) > ATTEMPTS_MAX.max,
        on_expiry: if options.dead_letter_exchange.is_some() { OnExpiry::Dead } else { OnExpiry::Drop },
        ttl_ms: options.message_ttl_ms,
        ..base
    }
}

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
        attempts_max: queue.redrive.as_ref().map_or(1_000, |redrive| redrive.receives_max),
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
