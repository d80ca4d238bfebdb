//! Decisions about SQS queues.
//!
//! Invariants:
//! - A queue and its own topic are created in one entry, and deleted in one entry. An adopted topic is neither changed nor
//!   deleted.
//! - The topic of a queue has one partition.

use std::sync::Arc;

use highwater_types::{FeatureLevel, TopicId, TopicName, limits};

use super::topology::SEGMENT_BYTES;
use super::{done, subscriptions, topics, unchanged};
use crate::{
    CommandError, Context, CreateTopic, Decision, MetadataImage, MetadataRecord, MoveProgress, Reply, SQS_GROUP,
    Setting, SqsCommand, SqsQueue, is_internal,
};

pub(super) fn decide(image: &MetadataImage, command: &SqsCommand, context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::ELEVEN, "an SQS queue")?;
    match command {
        SqsCommand::Create(queue) => create(image, queue, context),
        SqsCommand::Replace(queue) => replace(image, queue),
        SqsCommand::Delete(topic) => delete(image, *topic),
        SqsCommand::Advance(progress) => advance(image, progress),
        SqsCommand::Subscribe { binding, webhook } => subscriptions::add_endpoint(image, binding, webhook, context),
        SqsCommand::EnsureSigningKey(key) => {
            context.require(image, FeatureLevel::SEVENTEEN, "a signed envelope")?;
            done(Vec::from_iter(image.signing_key().is_none().then(|| MetadataRecord::SigningKeySet(Arc::clone(key)))))
        }
    }
}

pub(super) fn create(image: &MetadataImage, asked: &SqsQueue, context: &Context) -> Result<Decision, CommandError> {
    let (name, existing) = (&asked.name, image.topic(&asked.name));
    if image.sqs_queue(name.as_str()).is_some() || existing.is_some() != asked.is_adopted {
        return outdated();
    }
    let unfit = |reason| Err(CommandError::TopicUnfitForSqs { name: name.clone(), reason });
    let (topic, mut records) = match existing {
        _ if is_internal(name) => return unfit("is reserved for the server"),
        Some(topic) if topic.partition_count() > 1 => return unfit("has more than one partition"),
        Some(topic) if image.topology().queue_of_topic(topic.id).is_some() => return unfit("holds an AMQP queue"),
        Some(topic) => (topic.id, Vec::new()),
        None => (context.topic_id, topics::create(image, &own_topic(name), None, context)?.records),
    };
    records.push(MetadataRecord::SqsQueueSet(Arc::new(SqsQueue { topic, ..asked.clone() })));
    done(records)
}

fn own_topic(name: &TopicName) -> CreateTopic {
    let settings = [
        // The envelope of SNS can be several times as large as its message.
        (Setting::MaxMessageBytes, limits::BATCH_BYTES_MAX.to_string()),
        (Setting::RetentionMs, "unlimited".to_owned()),
        (Setting::RetentionQueues, format!("ack:{SQS_GROUP}")),
        (Setting::SegmentBytes, SEGMENT_BYTES.to_string()),
    ];
    let settings = settings.map(|(setting, value)| (setting.to_string(), value)).into();
    CreateTopic { name: name.clone(), partitions: 1, replicas: 0, settings, is_validate_only: false }
}

fn replace(image: &MetadataImage, next: &Arc<SqsQueue>) -> Result<Decision, CommandError> {
    // Queues that adopt one topic after each other differ only in the time of their creation.
    match image.sqs_queue(next.name.as_str()).filter(|now| (now.topic, now.created_at) == (next.topic, next.created_at))
    {
        Some(now) if now == next => unchanged(),
        Some(now) if now.version + 1 == next.version => done(vec![MetadataRecord::SqsQueueSet(Arc::clone(next))]),
        _ => outdated(),
    }
}

fn delete(image: &MetadataImage, topic: TopicId) -> Result<Decision, CommandError> {
    match image.topic_by_id(topic).zip(image.sqs_queue_of_topic(topic)) {
        Some((_, queue)) if queue.is_adopted => {
            done(vec![MetadataRecord::SqsQueueDeleted { name: queue.name.clone() }])
        }
        Some((topic, _)) => done(topics::deletion(image, topic)),
        None => unchanged(),
    }
}

fn advance(image: &MetadataImage, progress: &MoveProgress) -> Result<Decision, CommandError> {
    match image.sqs_queue(progress.queue.as_str()).and_then(|queue| queue.active_move_task()) {
        Some(task) if task.id == progress.task && task.moved < progress.moved => {
            done(vec![MetadataRecord::SqsMoveAdvanced(progress.clone())])
        }
        _ => outdated(),
    }
}

fn outdated() -> Result<Decision, CommandError> {
    Ok(Decision { records: Vec::new(), reply: Reply::Outdated })
}
