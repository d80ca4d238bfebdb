//! Keeps one user from taking all replicas of the cluster or of a node, or the last memory, by whichever command.

use highwater_routing::topology::Change;
use highwater_types::shares::may_hold;
use highwater_types::{TopicId, UserName};

use crate::image::Holdings;
use crate::{CommandError, Context, MetadataImage, MetadataRecord, Topic, TopicHolder};

/// Returns the creator of a new topic. Administrators create topics for others, so each of theirs has its own share.
pub(super) fn creator(image: &MetadataImage, context: &Context) -> Option<UserName> {
    context.user.clone().filter(|name| !image.user(name).is_some_and(|user| user.is_admin))
}

/// Refuses the records of a user's command if they take a topic's holder beyond its share.
pub(super) fn check(before: &MetadataImage, records: &[MetadataRecord], context: &Context) -> Result<(), CommandError> {
    check_definitions(before, records, context)?;
    let mut changed = records.iter().filter_map(topic_that_may_grow).peekable();
    if context.user.is_none() || changed.peek().is_none() {
        return Ok(());
    }
    let mut after = before.clone();
    records.iter().for_each(|record| after.replay(record));
    let per_node_max = after.members().map(|member| member.replicas_max(&context.policy)).min().unwrap_or(0);
    let total = replicas_max(&after, context);
    for topic in changed.filter_map(|id| after.topic_by_id(id)) {
        if !fits(topic, before, &after, context) {
            return Err(CommandError::ReplicaShare { holder: topic.holder(), per_node_max });
        }
        let wanted = after.holdings_with(topic).wanted;
        if !context.policy.memory.allows(wanted, total) && wanted > before.holdings_with(topic).wanted {
            return Err(CommandError::MemoryShort { holder: topic.holder(), what: "replicas" });
        }
    }
    Ok(())
}

fn check_definitions(image: &MetadataImage, records: &[MetadataRecord], context: &Context) -> Result<(), CommandError> {
    if let Some(user) = &context.user
        && records.iter().any(adds_to_definitions)
        && !image.topology().may_grow(user, context.policy.memory)
    {
        let holder = TopicHolder::User(user.clone());
        return Err(CommandError::MemoryShort { holder, what: "exchanges, queues and bindings" });
    }
    Ok(())
}

const fn adds_to_definitions(record: &MetadataRecord) -> bool {
    let MetadataRecord::Topology(change) = record else { return false };
    matches!(
        change,
        Change::ExchangeDeclared { .. }
            | Change::ExchangeAltered { .. }
            | Change::QueueDeclared(_)
            | Change::Bound { .. }
    )
}

fn fits(topic: &Topic, before: &MetadataImage, after: &MetadataImage, context: &Context) -> bool {
    // Otherwise each topic of another holder that the sender may enlarge would give it one more share.
    let sender = context.user.as_ref().filter(|_| context.user != topic.creator);
    let besides = sender.map(|user| after.holdings_of(user)).unwrap_or_default();
    let (had, has) = (before.holdings_with(topic), after.holdings_with(topic));
    let fits = |count: &dyn Fn(&Holdings) -> usize, total| {
        count(&has) <= count(&had) || may_hold(count(&has) + count(&besides), count(after.holdings()), total)
    };
    fits(&|held| held.wanted, replicas_max(after, context))
        && after
            .members()
            .all(|member| fits(&|held| held.of(member.node()).replicas, member.replicas_max(&context.policy)))
}

/// Returns the most replicas of all nodes together.
fn replicas_max(image: &MetadataImage, context: &Context) -> usize {
    image.members().map(|member| member.replicas_max(&context.policy)).fold(0, usize::saturating_add)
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
