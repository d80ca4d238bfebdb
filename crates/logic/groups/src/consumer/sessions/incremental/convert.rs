//! Converts a running group: it is incremental from the first member of the consumer protocol until the last has left.

use std::collections::BTreeSet;

use highwater_types::{PartitionId, TopicPartition};

use super::target;
use crate::consumer::assignor::Assignor;
use crate::consumer::command::{Answer, ConsumerError, Context};
use crate::consumer::consumer_protocol::{ByName, read_assignment, read_subscription};
use crate::consumer::ids::ProtocolType;
use crate::consumer::limits;
use crate::consumer::member::{Assignment, Member, Progress};
use crate::consumer::sessions::live::{LiveGroup, Phase};
use crate::consumer::sessions::rebalance;
use crate::consumer::sessions::step::Step;

/// Makes a group incremental, in whatever phase it is. Its members keep their partitions, and their generation as their
/// epoch. Changes nothing if the server cannot tell what they read.
pub(super) fn upgrade(group: &mut LiveGroup, step: &mut Step<'_>) -> Result<(), ConsumerError> {
    let has_consumers = !group.has_members() || group.protocol_type == Some(ProtocolType::consumers());
    let members: Option<Vec<_>> = group.members.values().map(|it| converted(group, &it.member, step.context)).collect();
    let members = members.filter(|members| has_consumers && fit_into_a_record(members));
    let members = members.ok_or_else(|| ConsumerError::OtherKind(group.id.clone()))?;
    rebalance::refuse_syncs(group, step);
    let superseded = group.superseded();
    for member in members {
        let Some(entry) = group.members.get_mut(&member.id).filter(|entry| entry.is_recorded) else {
            // It is in no generation yet, and begins again.
            group.remove(&member.id, step);
            continue;
        };
        entry.member = member;
        if let Some(ticket) = entry.joining.take() {
            entry.restart_session(step.now());
            step.answer(ticket, Answer::Join(Err(superseded.clone())));
        }
    }
    (group.protocol_type, group.protocol, group.leader) = (Some(ProtocolType::incremental()), None, None);
    (group.phase, group.is_recorded) = (Phase::Stable, true);
    group.advance();
    rebalance::record_generation(group, step, true);
    super::resume(group);
    Ok(())
}

/// Makes a group classic if all its members are, and returns whether it did. They keep their epochs until the join round
/// ends, so that they can still commit.
pub(super) fn downgrade_if_classic(group: &mut LiveGroup, step: &mut Step<'_>) -> bool {
    if !group.members.values().all(|entry| entry.member.is_classic()) {
        return false;
    }
    (group.protocol_type, group.protocol) = (Some(ProtocolType::consumers()), rebalance::choose_protocol(group));
    rebalance::begin(group, step);
    group.advance();
    rebalance::record_generation(group, step, false);
    true
}

/// Takes the topics of a classic member from its metadata, and returns the partitions that it read when it joined.
pub(super) fn read_metadata(member: &mut Member, context: &Context<'_>) -> Option<Vec<TopicPartition>> {
    let (topics, reads) = read_subscription(&member.protocols.first()?.metadata)?;
    member.interest.set_topics(topics);
    member.subscription = Some(target::subscription(member, &[], context));
    Some(resolve(reads, context))
}

/// Returns a classic member as an incremental group has it.
fn converted(group: &LiveGroup, classic: &Member, context: &Context<'_>) -> Option<Member> {
    let mut member = classic.clone();
    let reads = read_metadata(&mut member, context)?;
    member.assignment = Assignment::Partitions(match &classic.assignment {
        // The group was incremental until this join round began.
        Assignment::Partitions(partitions) => partitions.clone(),
        Assignment::Opaque(bytes) if bytes.is_empty() => reads.clone(),
        Assignment::Opaque(bytes) => {
            let (assigned, has_user_data) = read_assignment(bytes)?;
            // The members of a custom assignor, such as that of Kafka Streams, depend on the data that it attaches.
            let is_usual = group.protocol.as_ref().is_some_and(|name| Assignor::from_name(name.as_str()).is_some());
            (is_usual || !has_user_data).then(|| resolve(assigned, context))?
        }
    });
    member.owned = reads;
    let held = member.may_own();
    member.owned = held.iter().copied().filter(|at| !member.is_assigned(*at)).collect();
    member.progress = Progress::starting_at(classic.progress.epoch.unwrap_or(group.generation), held);
    Some(member)
}

fn fit_into_a_record(members: &[Member]) -> bool {
    let bytes: usize = members.iter().map(Member::record_bytes).sum();
    bytes <= limits::GROUP_MEMBERS_BYTES_MAX + limits::GROUP_ASSIGNMENTS_BYTES_MAX
}

/// Returns the partitions of those topics that exist, sorted.
fn resolve(named: ByName, context: &Context<'_>) -> Vec<TopicPartition> {
    let mut found = BTreeSet::new();
    for (name, numbers) in named {
        let Some(topic) = (context.topic_id)(&name) else { continue };
        let numbers = numbers.into_iter().filter_map(|number| u32::try_from(number).ok());
        found.extend(numbers.map(|number| TopicPartition { topic, partition: PartitionId::new(number) }));
    }
    found.into_iter().collect()
}
