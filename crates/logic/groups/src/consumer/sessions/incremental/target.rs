//! The targets of an incremental group: the partitions that each member will have when all moves are done.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::TopicId;

use super::Change;
use crate::consumer::assignor::{Reader, ServerAssignor};
use crate::consumer::command::Context;
use crate::consumer::ids::ProtocolName;
use crate::consumer::limits;
use crate::consumer::member::Member;
use crate::consumer::record::GroupRecord;
use crate::consumer::sessions::live::{LiveGroup, LiveMember};
use crate::consumer::sessions::step::Step;

/// Computes the targets if something has changed. A large group then pauses, so that many members that join together do
/// not keep the coordinator from its other groups.
pub(super) fn assign_if_due(group: &mut LiveGroup, step: &mut Step<'_>) {
    let is_due = group.incremental.assign_at <= step.now();
    let Some(change) = group.incremental.change.take_if(|_| is_due) else { return };
    let assignor = choose_assignor(group);
    // Static members keep their place over restarts, and with it their ranges.
    let mut entries: Vec<_> = group.members.values_mut().collect();
    entries.sort_by(|a, b| a.member.instance.cmp(&b.member.instance));
    for LiveMember { member, .. } in &mut entries {
        member.subscription = Some(subscription(member, member.topics(), step.context));
    }
    let read: BTreeSet<_> = entries.iter().flat_map(|entry| entry.member.topics()).collect();
    let counts: BTreeMap<_, _> = read.into_iter().map(|topic| (*topic, (step.context.partitions)(*topic))).collect();
    let readers: Vec<_> = entries.iter().map(|entry| reader(entry)).collect();
    let targets = assignor.target(&readers, &counts);
    let (mut has_moves, mut work) = (false, 0);
    for (entry, target) in entries.into_iter().zip(targets) {
        has_moves |= entry.target != target;
        work += entry.member.topics().len() + target.len();
        entry.target = target;
    }
    group.incremental.assign_at = step.now().plus_ms((work / limits::ASSIGNED_PER_MS) as u64);
    if has_moves || change == Change::Members {
        group.advance();
        group.protocol = ProtocolName::new(assignor.name()).ok();
        let (generation, protocol) = (group.generation, group.protocol.clone());
        step.record(GroupRecord::GenerationRaised { group: group.id.clone(), generation, protocol });
    }
}

fn reader(entry: &LiveMember) -> Reader<'_> {
    Reader { topics: entry.member.topics(), claims: entry.target.clone(), holds: Vec::new() }
}

/// Returns the assignor that most members name; `uniform` in a tie.
fn choose_assignor(group: &LiveGroup) -> ServerAssignor {
    let votes = |assignor| group.members.values().filter(|it| it.member.interest.assignor == Some(assignor)).count();
    match votes(ServerAssignor::Range) > votes(ServerAssignor::Uniform) {
        true => ServerAssignor::Range,
        false => ServerAssignor::Uniform,
    }
}

/// Returns those of `further`, and of the topics that a member names, that exist. Sorted.
pub(super) fn subscription(member: &Member, further: &[TopicId], context: &Context<'_>) -> Vec<TopicId> {
    let named = member.interest.topics.iter().filter_map(|name| (context.topic_id)(name));
    let further = further.iter().copied().filter(|topic| (context.partitions)(*topic) > 0);
    named.chain(further).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Gives the matches of an expression that are new to the group to all members with that expression. Otherwise the first
/// member to notice a topic would get all its partitions, and each further one would move them again. A member that may
/// not see the topic drops it with its next heartbeat, before it gets a partition.
pub(super) fn share_matches(group: &mut LiveGroup, pattern: &str, matched: &[TopicId]) {
    let members = || group.members.values().map(|entry| &entry.member);
    let new: Vec<_> = matched.iter().filter(|topic| !members().any(|member| member.may_read(**topic))).collect();
    let bytes: usize = members().map(|member| member.weight_bytes() + new.len() * size_of::<TopicId>()).sum();
    if new.is_empty() || bytes > limits::GROUP_MEMBERS_BYTES_MAX {
        return;
    }
    for entry in group.members.values_mut().filter(|entry| entry.member.interest.pattern.as_deref() == Some(pattern)) {
        let topics = entry.member.subscription.get_or_insert_default();
        topics.extend(new.iter().copied());
        topics.sort_unstable();
    }
    group.incremental.note(Change::Topics);
}
