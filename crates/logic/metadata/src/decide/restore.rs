//! Decisions about restored topics, and about the remains of deleted ones.

use std::sync::Arc;

use highwater_types::TopicId;

use super::{done, topics, unchanged};
use crate::node::NodeRegistration;
use crate::{
    CommandError, Context, Decision, MetadataImage, MetadataRecord, Origin, Remains, RemainsCommand, Reply, Setting,
    Topic,
};

pub(super) fn decide(
    image: &MetadataImage,
    id: TopicId,
    command: &RemainsCommand,
    context: &Context,
) -> Result<Decision, CommandError> {
    let forgotten = MetadataRecord::RemainsForgotten { topic: id };
    match (command, image.remains_of(id)) {
        (RemainsCommand::Restore { name, .. }, _) if image.topic(name).is_some() => {
            Err(CommandError::TopicExists { name: name.clone() })
        }
        (RemainsCommand::Restore { name, origin }, Some(Remains { topic, is_expired: false, .. })) => {
            super::sharing::check_name(image, name)?;
            let origin = Some(Arc::new(origin.clone()));
            let topic =
                Topic { id: context.topic_id, name: name.clone(), origin, mirrored: None, ..Topic::clone(topic) };
            let topic = placed(image, topic, context)?;
            let records = vec![forgotten, MetadataRecord::TopicCreated(topic.clone())];
            Ok(Decision { records, reply: Reply::Topic(Arc::new(topic)) })
        }
        (RemainsCommand::Restore { name, .. }, _) => Err(CommandError::NotRestorable { name: name.clone() }),
        (RemainsCommand::Expire, Some(remains)) if !remains.is_expired => {
            done(vec![MetadataRecord::RemainsSet(Remains { is_expired: true, ..remains.clone() })])
        }
        (RemainsCommand::Forget, Some(Remains { is_expired: true, .. })) => done(vec![forgotten]),
        (RemainsCommand::Expire | RemainsCommand::Forget, _) => unchanged(),
    }
}

/// Adds the remains of the topics that a decision deletes. Only a cluster of feature level 12 has a bucket.
pub(super) fn with_remains(image: &MetadataImage, mut decision: Decision, context: &Context) -> Decision {
    let remains = |record: &MetadataRecord| {
        let MetadataRecord::TopicDeleted { topic } = record else { return None };
        let topic = Arc::clone(image.shared_bucket().and(image.topic_by_id(*topic))?);
        let is_tiered = topic.settings.tiering().is_some();
        let has_objects = is_tiered || topic.settings.deletes_remote() || topic.origin.is_some();
        has_objects.then_some(MetadataRecord::RemainsSet(Remains {
            topic,
            deleted_at: context.now,
            is_expired: !is_tiered,
        }))
    };
    let added: Vec<_> = decision.records.iter().filter_map(remains).collect();
    decision.records.extend(added);
    decision
}

/// Completes the records that form a cluster: places the topics of a restored image on its nodes.
pub(super) fn form(
    image: &MetadataImage,
    mut records: Vec<MetadataRecord>,
    context: &Context,
) -> Result<Decision, CommandError> {
    let (mut formed, mut context) = (MetadataImage::default(), context.clone());
    // The restore has checked the limit. A refusal here would leave the cluster unformed.
    context.policy.replicas_per_node_max = usize::MAX;
    records.iter().for_each(|record| formed.replay(record));
    for node in formed.nodes().cloned().collect::<Vec<_>>() {
        formed.replay(&MetadataRecord::NodeRegistered(NodeRegistration { replicas_max: None, ..node }));
    }
    for topic in image.topics() {
        let record = MetadataRecord::TopicCreated(placed(&formed, Topic::clone(topic), &context)?);
        formed.replay(&record);
        records.push(record);
    }
    done(records)
}

/// Gives a restored topic its nodes, and no more replicas than there are nodes.
fn placed(image: &MetadataImage, mut topic: Topic, context: &Context) -> Result<Topic, CommandError> {
    let wanted = topic.wanted_replicas.unwrap_or(topic.replicas);
    topic.replicas = topic.replicas.min(topics::staying_count(image));
    topic.wanted_replicas = topics::still_wanted(image, wanted, topic.replicas);
    if topics::check_in_sync(&topic.settings, topic.replicas).is_err() {
        topic.settings.unset(Setting::MinInsyncReplicas);
    }
    let partitions = topics::place(image, None, context).place(topic.partition_count(), topic.replicas)?;
    let origin = topic.origin.take().map(|origin| Origin { partitions: partitions.clone(), ..Origin::clone(&origin) });
    Ok(Topic { partitions, origin: origin.map(Arc::new), ..topic })
}
