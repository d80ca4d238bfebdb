//! Decisions about the queues that share a topic, have several partitions, or serve both AMQP and SQS.
//!
//! Invariants:
//! - No queue on a topic with several partitions has a setting that needs one partition.
//! - No queue on a topic with attached queues has a length limit. It would count their messages until it has read them.
//! - No queue that SQS's clients can use is deleted because AMQP's clients have stopped using it.
//! - An attached queue has no name of another topic, because the rules about both would be the same.
//! - Both protocols lose a queue in the same entry.

use std::sync::Arc;

use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::table::Table;
use highwater_routing::topology::{
    Binding, Change, DEFAULT_VHOST, FIFO_SUFFIX, Queue, QueueKind, deduplicates_by_group,
};
use highwater_types::{FeatureLevel, Operation, TopicName};

use super::topics;
use super::topology::not_declared;
use crate::{Access, CommandError, Context, MetadataImage, MetadataRecord, SqsQueue, Topic, queue_names};

/// Returns the topic to which a new queue is attached.
pub(super) fn topic_to_attach<'a>(
    image: &'a MetadataImage,
    queue: &Queue,
    topic: &str,
) -> Result<&'a Arc<Topic>, Refusal> {
    let Some(topic) = image.topic_named(topic).filter(|topic| !topic.is_internal()) else {
        return Err(not_declared(
            RefusalKind::NotFound,
            queue,
            format!("there is no topic '{topic}'; create it first"),
        ));
    };
    let name = queue.name.as_str();
    let is_plain = queue_names::of_queue(DEFAULT_VHOST, name) == name && !queue_names::is_rewritten(name);
    let reason = if !is_plain || name.ends_with(FIFO_SUFFIX) {
        format!("the name of an attached queue has to be valid for a topic, and cannot end in '{FIFO_SUFFIX}'")
    } else if image.sqs_queue(name).is_some() || image.topic_named(name).is_some_and(|other| other.id != topic.id) {
        "another topic or an SQS queue has this name; choose another one".to_owned()
    } else if image.webhooks().any(|webhook| webhook.topic == topic.name && webhook.group == name) {
        "a webhook uses the queue group with this name; choose another one".to_owned()
    } else if let Some(route) = forbidden_route(image, name, topic) {
        format!("{route}; remove that, or choose another name")
    } else if let Some((other, limit)) =
        image.topology().queues_on(topic.id).find_map(|it| Some((it, it.length_limit()?)))
    {
        format!("{other} has '{limit}', which would also count the messages of this queue; remove that limit")
    } else {
        return Ok(topic);
    };
    Err(not_declared(RefusalKind::PreconditionFailed, queue, reason))
}

/// Describes a route that was made to a name while that stood for no topic, and would now lead into one without a check.
fn forbidden_route(image: &MetadataImage, name: &str, topic: &Topic) -> Option<String> {
    if let Some(subscription) = image.topology().subscriptions_of(name).next() {
        return Some(format!("the SNS topic '{}' has a subscription for this name", subscription.source));
    }
    let writing = Access::topic(Operation::Write, topic.name.as_str());
    for queue in image.topology().queues_in(DEFAULT_VHOST).filter(|queue| queue.may_die_into(name)) {
        let Some(user) = queue.creator.0.as_deref() else { continue };
        if !image.user(user).is_some_and(|user| user.is_admin) && !image.allows(user, None, &writing) {
            return Some(format!(
                "{queue} can send dead letters to this name, and its creator '{user}' may not write to topic '{}'",
                topic.name
            ));
        }
    }
    None
}

/// Returns the record that lets SQS's clients use a new attached queue.
pub(super) fn for_sqs(queue: &Queue, topic: &Topic, context: &Context) -> Result<MetadataRecord, Refusal> {
    let name = TopicName::new(&queue.name).map_err(|error| not_declared(RefusalKind::Internal, queue, error))?;
    let mut attributes = SqsQueue::new(name, context.now);
    attributes.topic = topic.id;
    attributes.is_adopted = true;
    attributes.named_group = Some(queue.group().to_owned());
    Ok(MetadataRecord::SqsQueueSet(Arc::new(attributes)))
}

/// What restricts the settings of a queue.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Circumstances {
    partitions: u32,
    serves_sqs: bool,
    topic_has_attached_queues: bool,
}

impl Circumstances {
    const UNRESTRICTED: Self = Self { partitions: 1, serves_sqs: false, topic_has_attached_queues: false };

    pub(super) const fn of_new_topic(partitions: u32) -> Self {
        Self { partitions, ..Self::UNRESTRICTED }
    }

    /// The queue need not be in the metadata yet.
    pub(super) fn of(image: &MetadataImage, queue: &Queue, topic: &Topic) -> Self {
        let mut all_queues = image.topology().queues_on(topic.id).map(Arc::as_ref).chain([queue]);
        Self {
            partitions: topic.partition_count(),
            serves_sqs: queue.is_attached() || image.sqs_queue_of(queue).is_some(),
            topic_has_attached_queues: all_queues.any(Queue::is_attached),
        }
    }

    pub(super) fn allow_everything(self) -> bool {
        self == Self::UNRESTRICTED
    }

    /// Returns why a queue cannot have one of its settings.
    pub(super) fn conflict(self, queue: &Queue) -> Option<String> {
        if self.partitions > 1
            && let Some(setting) = queue.setting_for_one_partition()
        {
            return Some(format!("'{setting}' needs exactly one partition, and the queue has {}", self.partitions));
        }
        if self.topic_has_attached_queues
            && let Some(setting) = queue.length_limit()
        {
            return Some(format!("'{setting}' needs a topic without attached queues"));
        }
        let setting = queue.setting_that_deletes_it().filter(|_| self.serves_sqs)?;
        Some(format!("'{setting}' would delete the queue although SQS's clients use it"))
    }
}

/// Refuses the change of a policy if a queue would get a setting that it cannot have.
pub(super) fn check_policy(image: &MetadataImage, vhost: &str, change: &Change) -> Result<(), Refusal> {
    let mut changed = None;
    for queue in image.topology().queues_in(vhost) {
        let Some(topic) = queue.topic().and_then(|topic| image.topic_by_id(topic)) else { continue };
        let circumstances = Circumstances::of(image, queue, topic);
        if circumstances.allow_everything() {
            continue;
        }
        let changed = changed.get_or_insert_with(|| {
            let mut topology = image.topology().clone();
            topology.apply(change);
            topology
        });
        if let Some(reason) = changed.queue_by_id(queue.id).and_then(|queue| circumstances.conflict(queue)) {
            let text = format!("a policy cannot apply to {queue}: {reason}; change the pattern of that policy");
            return Err(Refusal::new(RefusalKind::PreconditionFailed, text));
        }
    }
    Ok(())
}

/// Refuses further partitions for a topic if one of its queues cannot have them.
pub(super) fn check_may_grow(image: &MetadataImage, topic: &Topic, context: &Context) -> Result<(), CommandError> {
    for queue in image.topology().queues_on(topic.id).filter(|queue| queue.options.kind != QueueKind::Stream) {
        require_partitions(image, context)?;
        if let Some(setting) = queue.setting_for_one_partition() {
            return Err(CommandError::NeedsOnePartition { queue: queue.name.clone(), setting });
        }
    }
    let Some(queue) = image.sqs_queue_of_topic(topic.id) else { return Ok(()) };
    if queue.is_fifo {
        return Err(CommandError::TopicOfFifoQueue { name: topic.name.clone() });
    }
    check_sqs_partitions(image, queue, topic.partition_count() + 1, context)
}

/// Refuses an SQS queue that cannot have this many partitions.
pub(super) fn check_sqs_partitions(
    image: &MetadataImage,
    queue: &SqsQueue,
    partitions: u32,
    context: &Context,
) -> Result<(), CommandError> {
    if partitions == 1 {
        return Ok(());
    }
    require_partitions(image, context)?;
    let name = queue.name.to_string();
    if let Some(setting) = queue.setting_for_one_partition() {
        return Err(CommandError::NeedsOnePartition { queue: name, setting });
    }
    // A subscription can be older than its queue.
    let topology = image.topology();
    let mut topics = topology.subscriptions_of(&name).filter_map(|binding| topology.sns_topic(&binding.source));
    if queue.is_fifo && topics.any(|topic| !deduplicates_by_group(&topic.arguments)) {
        let setting = "a subscription to an SNS topic with the FifoThroughputScope 'Topic'";
        return Err(CommandError::NeedsOnePartition { queue: name.clone(), setting });
    }
    Ok(())
}

/// Refuses a subscription whose queue could not recognize the duplicates of an SNS topic with these arguments. The message
/// group chooses the partition of a FIFO queue, so a duplicate in another group would miss its original.
pub(super) fn check_subscription(image: &MetadataImage, binding: &Binding, arguments: &Table) -> Result<(), Refusal> {
    let Some(queue) = image.sqs_queue(binding.destination.name()) else { return Ok(()) };
    let partitions = image.topic_by_id(queue.topic).map_or(1, |topic| topic.partition_count());
    if !queue.is_fifo || partitions == 1 || deduplicates_by_group(arguments) {
        return Ok(());
    }
    let text = format!(
        "the FIFO queue {} has {partitions} partitions, so the topic {} needs the FifoThroughputScope 'MessageGroup'",
        queue.name, binding.source
    );
    Err(Refusal::new(RefusalKind::PreconditionFailed, text))
}

pub(super) fn require_partitions(image: &MetadataImage, context: &Context) -> Result<(), CommandError> {
    context.require(image, FeatureLevel::SHARED_QUEUES, "a queue with more than one partition")
}

/// Refuses the name of an attached queue for a new topic.
pub(super) fn check_name(image: &MetadataImage, name: &TopicName) -> Result<(), CommandError> {
    if image.topology().queue(DEFAULT_VHOST, name.as_str()).is_some_and(|queue| queue.is_attached()) {
        return Err(CommandError::NameOfAttachedQueue { name: name.clone() });
    }
    Ok(())
}

/// Returns the records that delete what belongs to a named queue: its own topic, and what SQS's clients see of it.
pub(super) fn deleted_with(image: &MetadataImage, queue: &Queue) -> Vec<MetadataRecord> {
    let Some(topic) = queue.topic().and_then(|topic| image.topic_by_id(topic)) else { return Vec::new() };
    if image.owns_topic(queue) {
        return topics::deletion(image, topic);
    }
    let of_sqs = image.sqs_queue_of(queue);
    Vec::from_iter(of_sqs.map(|of_sqs| MetadataRecord::SqsQueueDeleted { name: of_sqs.name.clone() }))
}
