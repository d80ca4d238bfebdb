//! The heartbeat of the consumer protocol: a member joins, continues or leaves.

use super::{convert, reconcile, target};
use crate::consumer::command::{
    Answer, ConsumerAnswer, ConsumerChanges, ConsumerError, ConsumerHeartbeat, Context, Identity, MemberError,
};
use crate::consumer::ids::{GenerationId, GroupId, MemberId, ProtocolType, Ticket};
use crate::consumer::image::GroupsImage;
use crate::consumer::limits;
use crate::consumer::member::{Assignment, Member};
use crate::consumer::sessions::join::{check_caps, check_member_count};
use crate::consumer::sessions::live::LiveGroup;
use crate::consumer::sessions::step::Step;
use crate::consumer::sessions::{Sessions, member};

type Result<T, E = ConsumerError> = std::result::Result<T, E>;

impl Sessions {
    pub(in crate::consumer::sessions) fn consumer_heartbeat(
        &mut self,
        image: &GroupsImage,
        step: &mut Step<'_>,
        ticket: Ticket,
        mut command: ConsumerHeartbeat,
    ) {
        if let Some(reason) = fault_of(&command) {
            let refused = ConsumerError::Invalid { group: command.group, reason };
            return step.answer_now(ticket, Answer::Consumer(Err(refused)));
        }
        command.changes.owned.iter_mut().for_each(|owned| owned.sort_unstable());
        let result = self.group_of(image, &command).and_then(|group| match &command.member {
            Some(id) if command.epoch != GenerationId::JOINING => of_member(group, step, id, &command),
            _ => join(group, step, &command),
        });
        // Most heartbeats only postpone a deadline, and need not look at all members for the next one.
        if result.is_err() || !step.decision.records.is_empty() {
            self.reschedule(&command.group);
        }
        step.answer(ticket, Answer::Consumer(result));
    }

    /// Checks a member that fetches offsets. Only incremental groups care who does.
    pub(in crate::consumer::sessions) fn check_epoch(
        &mut self,
        image: &GroupsImage,
        id: &GroupId,
        by: &Identity,
    ) -> Result<(), MemberError> {
        let is_incremental = |kind: &Option<ProtocolType>| kind.as_ref().is_some_and(ProtocolType::is_incremental);
        match (self.live.get_mut(id), image.group(id)) {
            (Some(live), _) if is_incremental(&live.protocol_type) => live.member_of(by).map(drop),
            (None, Some(known)) if is_incremental(&known.protocol_type) => Err(member::unknown(id, by)),
            _ => Ok(()),
        }
    }

    fn group_of(&mut self, image: &GroupsImage, command: &ConsumerHeartbeat) -> Result<&mut LiveGroup> {
        let id = &command.group;
        if command.epoch != GenerationId::JOINING && !self.knows(image, id) {
            return Err(ConsumerError::GroupNotFound(id.clone()));
        }
        Ok(self.make_live_within_cap(image, id)?)
    }
}

/// Returns what is wrong with a request, whatever the state of the consumer group.
fn fault_of(ConsumerHeartbeat { epoch, member, instance, changes, .. }: &ConsumerHeartbeat) -> Option<&'static str> {
    match *epoch {
        GenerationId::JOINING => (!changes.is_full() || changes.owned.iter().flatten().next().is_some())
            .then_some("a member joins with a rebalance timeout, a subscription, and an empty list of partitions"),
        GenerationId::AWAY if instance.is_none() => Some("only a static member can leave and keep its partitions"),
        epoch if epoch < GenerationId::AWAY => Some("the epoch must not be below -2"),
        _ => member.is_none().then_some("it has no member id"),
    }
}

fn join(group: &mut LiveGroup, step: &mut Step<'_>, command: &ConsumerHeartbeat) -> Result<ConsumerAnswer> {
    let fresh = || MemberId::fresh(command.client.id.as_str(), step.context.nonce);
    let id = command.member.clone().unwrap_or_else(fresh);
    let replaces = predecessor(group, &id, command)?;
    let mut member = Member::new(id.clone(), command.instance.clone(), command.client.clone());
    update(&mut member, command, step.context);
    if replaces.is_none() {
        check_member_count(group, step)?;
    }
    check_caps(group, step, replaces.as_ref(), &member, true)?;
    if !group.is_incremental() {
        convert::upgrade(group, step)?;
    }
    reconcile::admit(group, step, replaces.as_ref(), member, &[]);
    Ok(answer(group, &id, command, None))
}

/// Returns the member whose place a joining one takes: itself after it was fenced, or the last one of its instance.
fn predecessor(group: &LiveGroup, id: &MemberId, command: &ConsumerHeartbeat) -> Result<Option<MemberId>> {
    let is_known = group.members.contains_key(id);
    let holder = |instance| Some((instance, &group.members.get(group.statics.get(instance)?)?.member));
    match command.instance.as_ref().and_then(holder).filter(|(_, holder)| holder.id != *id) {
        None => Ok(is_known.then(|| id.clone())),
        // A static member of the classic protocol does not say when it stops.
        Some((_, holder)) if !is_known && (holder.is_away() || holder.is_classic()) => Ok(Some(holder.id.clone())),
        Some((instance, _)) => {
            Err(ConsumerError::UnreleasedInstance { group: group.id.clone(), instance: instance.clone() })
        }
    }
}

/// Handles the heartbeat of a member that has joined before.
fn of_member(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    id: &MemberId,
    command: &ConsumerHeartbeat,
) -> Result<ConsumerAnswer> {
    group.identify(id, command.instance.as_ref())?;
    let Some(entry) = group.members.get_mut(id).filter(|entry| !entry.member.is_classic()) else {
        return Err(group.unknown(Some(id), None).into());
    };
    let before = entry.member.clone();
    match command.epoch {
        GenerationId::LEAVING => member::remove_members(group, step, vec![id.clone()]),
        GenerationId::AWAY => {
            reconcile::release(entry, &[]);
            (entry.member.progress.epoch, entry.member.progress.previous_epoch) = (Some(GenerationId::AWAY), None);
            reconcile::advance(group, step, id, Some(&before), None);
        }
        _ => return stay(group, step, &before, command),
    }
    Ok(ConsumerAnswer { member: id.clone(), epoch: command.epoch, interval_ms: 0, assignment: None })
}

fn stay(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    before: &Member,
    command: &ConsumerHeartbeat,
) -> Result<ConsumerAnswer> {
    let (id, owned) = (&before.id, &command.changes.owned);
    let reads_its_own =
        owned.as_ref().is_some_and(|it| it.iter().all(|at| before.progress.held_since.contains_key(at)));
    let has_lost_answer = before.progress.previous_epoch == Some(command.epoch) && reads_its_own;
    if before.progress.epoch != Some(command.epoch) && !has_lost_answer {
        return Err(ConsumerError::FencedEpoch { group: group.id.clone(), member: id.clone(), given: command.epoch });
    }
    let mut member = before.clone();
    update(&mut member, command, step.context);
    if member != *before {
        check_caps(group, step, Some(id), &member, true)?;
        if let Some(pattern) = &member.interest.pattern {
            target::share_matches(group, pattern, &command.changes.matched);
        }
    }
    if let Some(entry) = group.members.get_mut(id) {
        entry.member = member;
        // The report that came with the request before counts as well: a member that never began to read a partition sees
        // no reason to report that it has stopped.
        let earlier = std::mem::replace(&mut entry.reported, owned.clone());
        if let Some(reads) = owned.as_ref().or(earlier.as_ref()) {
            reconcile::release(entry, reads);
        }
    }
    reconcile::advance(group, step, id, Some(before), Some(command.epoch));
    let is_in_doubt = has_lost_answer || command.changes.is_full();
    Ok(answer(group, id, command, (!is_in_doubt).then_some(&before.assignment)))
}

/// Takes over the values of a heartbeat.
fn update(member: &mut Member, command: &ConsumerHeartbeat, context: &Context<'_>) {
    let ConsumerChanges { rebalance_timeout_ms, topics, pattern, matched, assignor, rack, .. } = &command.changes;
    (member.client, member.session_timeout_ms) = (command.client.clone(), command.session_timeout_ms);
    member.rebalance_timeout_ms =
        rebalance_timeout_ms.unwrap_or(member.rebalance_timeout_ms).max(limits::REBALANCE_TIMEOUT_MS_MIN);
    let interest = &mut member.interest;
    if let Some(topics) = topics {
        interest.set_topics(topics.clone());
    }
    interest.pattern = pattern.clone().or(interest.pattern.take()).filter(|pattern| !pattern.is_empty());
    interest.assignor = assignor.or(interest.assignor);
    interest.rack = rack.clone().or(interest.rack.take());
    member.subscription = Some(target::subscription(member, matched, context));
}

/// Returns the answer to a member, with its assignment unless that is the `known` one.
fn answer(group: &LiveGroup, id: &MemberId, command: &ConsumerHeartbeat, known: Option<&Assignment>) -> ConsumerAnswer {
    let entry = group.members.get(id);
    let is_waiting = group.incremental.change.is_some() || entry.is_some_and(|entry| entry.missing().next().is_some());
    // One millisecond for each member keeps a group below a thousand heartbeats a second.
    let soon_ms = u32::try_from(group.members.len()).unwrap_or(u32::MAX).max(limits::WAITING_INTERVAL_MS_MIN);
    let assignment = entry.map(|entry| &entry.member.assignment).filter(|assignment| Some(*assignment) != known);
    ConsumerAnswer {
        member: id.clone(),
        epoch: entry.and_then(|entry| entry.member.progress.epoch).unwrap_or(group.generation),
        interval_ms: if is_waiting { soon_ms.min(command.interval_ms) } else { command.interval_ms },
        assignment: assignment.map(|assignment| assignment.partitions().to_vec()),
    }
}
