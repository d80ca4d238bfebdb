//! Keeps one user from taking all replicas of the cluster or of a node, by whichever command it gets them.

use highwater_types::shares::may_hold;
use highwater_types::{TopicId, UserName};

use crate::image::Holdings;
use crate::{CommandError, Context, MetadataImage, MetadataRecord, Topic};

/// Returns the creator of a new topic. Administrators create topics for others, so each of theirs has its own share.
pub(super) fn creator(image: &MetadataImage, context: &Context) -> Option<UserName> {
    context.user.clone().filter(|name| !image.user(name).is_some_and(|user| user.is_admin))
}

/// Refuses the records of a user's command if they take a topic's holder beyond its share.
pub(super) fn check(before: &MetadataImage, records: &[MetadataRecord], context: &Context) -> Result<(), CommandError> {
    let mut changed = records.iter().filter_map(topic_that_may_grow).peekable();
    if context.user.is_none() || changed.peek().is_none() {
        return Ok(());
    }
    let mut after = before.clone();
    records.iter().for_each(|record| after.replay(record));
    let per_node_max = context.policy.replicas_per_node_max;
    match changed.filter_map(|id| after.topic_by_id(id)).find(|topic| !fits(topic, before, &after, context)) {
        Some(topic) => Err(CommandError::ReplicaShare { holder: topic.holder(), per_node_max }),
        None => Ok(()),
    }
}

fn fits(topic: &Topic, before: &MetadataImage, after: &MetadataImage, context: &Context) -> bool {
    // Otherwise each topic of another holder that the sender may enlarge would give it one more share.
    let sender = context.user.as_ref().filter(|_| context.user != topic.creator);
    let (besides, per_node_max) =
        (sender.map(|user| after.holdings_of(user)).unwrap_or_default(), context.policy.replicas_per_node_max);
    let (had, has) = (before.holdings_with(topic), after.holdings_with(topic));
    let fits = |count: &dyn Fn(&Holdings) -> usize, total| {
        count(&has) <= count(&had) || may_hold(count(&has) + count(&besides), count(after.holdings()), total)
    };
    fits(&|held| held.wanted, per_node_max.saturating_mul(after.members().len()))
        && after.members().all(|member| fits(&|held| held.of(member.node()).replicas, per_node_max))
}

/// Leaves out moves, which only those can ask for who may alter the cluster.
const fn topic_that_may_grow(record: &MetadataRecord) -> Option<TopicId> {
    match record {
        MetadataRecord::TopicCreated(Topic { id: topic, .. })
        | MetadataRecord::PartitionsAdded { topic, .. }
        | MetadataRecord::TopicReplicasSet { topic, .. } => Some(*topic),
        _ => None,
    }
}
