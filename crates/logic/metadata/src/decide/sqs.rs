//! Decisions about SQS queues.
//!
//! Invariants:
//! - A queue and its own topic are created in one entry, and deleted in one entry. An adopted topic is neither changed nor
//!   deleted.
//! - A queue with the name of a named queue is that queue, unless the named one is a stream or in memory.

use std::sync::Arc;

use highwater_routing::topology::{Change, Queue};
use highwater_types::{FeatureLevel, TopicId, TopicName, limits};

use super::topology::SEGMENT_BYTES;
use super::{done, sharing, subscriptions, topics, unchanged};
use crate::{
    CommandError, Context, CreateTopic, Decision, MetadataImage, MetadataRecord, MoveProgress, Reply, SQS_GROUP,
    Setting, SqsCommand, SqsQueue, is_internal,
};

pub(super) fn decide(image: &MetadataImage, command: &SqsCommand, context: &Context) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::ELEVEN, "an SQS queue")?;
    match command {
        SqsCommand::Create(queue) => create(image, queue, context),
        SqsCommand::Replace(queue) => replace(image, queue, context),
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
    let name = &asked.name;
    let existing = image.topic(name);
    let named = image.named_queue_for_sqs(name.as_str());
    if image.sqs_queue(name.as_str()).is_some()
        || existing.is_some() != asked.is_adopted
        || named.map(|queue| queue.group()) != asked.named_group.as_deref()
    {
        return outdated();
    }
    if let Some(reason) = obstacle(image, asked, named.map(Arc::as_ref)) {
        return Err(CommandError::TopicUnfitForSqs { name: name.clone(), reason });
    }
    let partitions = existing.map_or(asked.initial_partitions.unwrap_or(1), |topic| topic.partition_count());
    sharing::check_sqs_partitions(image, asked, partitions, context)?;
    let (topic, mut records) = match existing {
        Some(topic) => (topic.id, Vec::new()),
        None => (context.topic_id, topics::create(image, &own_topic(name, partitions), None, context)?.records),
    };
    records.push(MetadataRecord::SqsQueueSet(Arc::new(SqsQueue { topic, ..asked.clone() })));
    done(records)
}

/// Returns why a queue cannot have the topic with its name. `named` is the named queue that it would share.
fn obstacle(image: &MetadataImage, asked: &SqsQueue, named: Option<&Queue>) -> Option<&'static str> {
    if is_internal(&asked.name) {
        return Some("the topic of that name is reserved for the server; choose another name");
    }
    let topic = image.topic(&asked.name)?;
    if asked.initial_partitions.is_some_and(|asked| asked != topic.partition_count()) {
        return Some("the topic of that name exists with another number of partitions; remove the attribute");
    }
    match named {
        None if image.topology().queue_of_topic(topic.id).is_some() => {
            Some("the topic of that name holds an AMQP queue or stream; choose another name")
        }
        Some(_) if asked.is_fifo => Some("an AMQP queue has that name, and is no FIFO queue; choose another name"),
        Some(queue) if queue.setting_that_deletes_it().is_some() => {
            Some("the AMQP queue of that name is deleted when AMQP's clients stop using it; choose another name")
        }
        _ => None,
    }
}

fn own_topic(name: &TopicName, partitions: u32) -> CreateTopic {
    let settings = [
        // The envelope of SNS can be several times as large as its message.
        (Setting::MaxMessageBytes, limits::BATCH_BYTES_MAX.to_string()),
        (Setting::RetentionMs, "unlimited".to_owned()),
        (Setting::RetentionQueues, format!("ack:{SQS_GROUP}")),
        (Setting::SegmentBytes, SEGMENT_BYTES.to_string()),
    ];
    let settings = settings.map(|(setting, value)| (setting.to_string(), value)).into();
    CreateTopic { name: name.clone(), partitions, replicas: 0, settings, is_validate_only: false }
}

fn replace(image: &MetadataImage, next: &Arc<SqsQueue>, context: &Context) -> Result<Decision, CommandError> {
    // Queues that adopt one topic after each other differ only in the time of their creation.
    match image.sqs_queue(next.name.as_str()).filter(|now| (now.topic, now.created_at) == (next.topic, next.created_at))
    {
        Some(now) if now == next => unchanged(),
        Some(now) if now.version + 1 == next.version => {
            let partitions = image.topic_by_id(next.topic).map_or(1, |topic| topic.partition_count());
            sharing::check_sqs_partitions(image, next, partitions, context)?;
            done(vec![MetadataRecord::SqsQueueSet(Arc::clone(next))])
        }
        _ => outdated(),
    }
}

fn delete(image: &MetadataImage, topic: TopicId) -> Result<Decision, CommandError> {
    match image.topic_by_id(topic).zip(image.sqs_queue_of_topic(topic)) {
        Some((_, queue)) if queue.is_adopted => {
            let mut records = vec![MetadataRecord::SqsQueueDeleted { name: queue.name.clone() }];
            if let Some(named) = image.topology().queue_at(topic, SQS_GROUP) {
                records.push(MetadataRecord::Topology(Change::QueueDeleted(named.id)));
            }
            done(records)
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
