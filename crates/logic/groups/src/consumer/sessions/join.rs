//! Joining: decides who may become a member, under which id, and whether that starts a rebalance.

use bytes::Bytes;
use std::collections::BTreeSet;

use super::Sessions;
use super::live::{LiveGroup, Phase};
use super::step::Step;
use super::{incremental, rebalance};
use crate::consumer::assignor::Assignor;
use crate::consumer::command::{Answer, InvalidJoin, JoinError, JoinGroup, Joined, MemberError};
use crate::consumer::ids::{InstanceId, MemberId, ProtocolType, Ticket};
use crate::consumer::image::GroupsImage;
use crate::consumer::limits;
use crate::consumer::member::{Assignment, Member, Protocol};
use crate::consumer::record::GroupRecord;

impl Sessions {
    pub(super) fn join(&mut self, image: &GroupsImage, step: &mut Step<'_>, ticket: Ticket, command: JoinGroup) {
        if let Err(refused) = check(step, &command) {
            return step.answer_now(ticket, Answer::Join(Err(refused)));
        }
        let id = command.group.clone();
        if let (false, Some(member)) = (self.knows(image, &id), &command.member) {
            let (member, instance) = (Some(member.clone()), command.instance.clone());
            let unknown = MemberError::UnknownMember { group: id, member, instance };
            return step.answer(ticket, Answer::Join(Err(unknown.into())));
        }
        let group = self.make_live_within_cap(image, &id);
        if let Err(refused) = group.and_then(|group| join(group, step, ticket, command)) {
            step.answer(ticket, Answer::Join(Err(refused)));
        }
        self.reschedule(&id);
    }
}

/// Checks the parts of a request that do not depend on the state of the consumer group.
fn check(step: &Step<'_>, command: &JoinGroup) -> Result<(), JoinError> {
    let (given, min) = (command.session_timeout_ms, step.config.session_timeout_ms_min);
    let max = step.config.session_timeout_ms_max;
    if given < min || given > max {
        return Err(JoinError::InvalidSessionTimeout { given, min, max });
    }
    let invalid = |reason| Err(JoinError::Invalid { group: command.group.clone(), reason });
    if command.protocol_type.is_incremental() {
        return Err(JoinError::InconsistentProtocol(command.group.clone()));
    }
    if command.protocols.is_empty() {
        return invalid(InvalidJoin::NoProtocol);
    }
    if command.protocols.len() > limits::MEMBER_PROTOCOLS_MAX {
        return invalid(InvalidJoin::TooManyProtocols(command.protocols.len()));
    }
    if command.protocol_type.is_session() {
        if command.protocols.iter().any(|protocol| Assignor::from_name(protocol.name.as_str()).is_none()) {
            return invalid(InvalidJoin::UnknownAssignor);
        }
        if command.subscription.is_none() {
            return invalid(InvalidJoin::NoSubscription);
        }
    }
    let protocols = command.protocols.iter().map(|protocol| protocol.name.as_str().len() + protocol.metadata.len());
    let topics = command.subscription.as_ref().map_or(0, Vec::len);
    let bytes = protocols.sum::<usize>() + topics * 16 + command.owned.len() * 20;
    match bytes > limits::MEMBER_BYTES_MAX {
        true => invalid(InvalidJoin::TooLarge(bytes)),
        false => Ok(()),
    }
}

fn join(group: &mut LiveGroup, step: &mut Step<'_>, ticket: Ticket, command: JoinGroup) -> Result<(), JoinError> {
    let name = command.instance.as_ref().map_or(command.client.id.as_str(), InstanceId::as_str);
    let fresh = MemberId::fresh(name, step.context.nonce);
    let (id, replaces) = match (&command.member, &command.instance) {
        (Some(id), None) if group.reserved.contains_key(id) => (id.clone(), None),
        (Some(id), instance) => {
            group.identify(id, instance.as_ref())?;
            (id.clone(), Some(id.clone()))
        }
        (None, Some(instance)) => (fresh, group.statics.get(instance).cloned()),
        (None, None) if command.needs_known_id => {
            check_member_count(group, step)?;
            check_compatible(group, step, None, &member(fresh.clone(), &command), &command)?;
            group.reserved.insert(fresh.clone(), step.now().plus_ms(command.session_timeout_ms.into()));
            return Err(JoinError::MemberIdRequired { group: group.id.clone(), member: fresh });
        }
        (None, None) => (fresh, None),
    };
    if group.is_incremental() {
        let new = member(id, &command);
        check_compatible(group, step, replaces.as_ref(), &new, &command)?;
        let joined = incremental::classic::join(group, step, replaces.as_ref(), new)?;
        step.answer(ticket, Answer::Join(Ok(joined)));
        return Ok(());
    }
    match replaces {
        None => add_member(group, step, ticket, id, command),
        Some(old) if old == id => rejoin(group, step, ticket, &id, command),
        Some(old) => restart_static_member(group, step, ticket, &old, id, command),
    }
}

fn add_member(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    ticket: Ticket,
    id: MemberId,
    command: JoinGroup,
) -> Result<(), JoinError> {
    if !group.reserved.contains_key(&id) {
        check_member_count(group, step)?;
    }
    let mut member = member(id.clone(), &command);
    // The server has not assigned any partitions to this id yet.
    member.owned.clear();
    check_compatible(group, step, None, &member, &command)?;
    group.reserved.remove(&id);
    group.protocol_type = Some(command.protocol_type);
    group.add(member, step.now()).joining = Some(ticket);
    rebalance::begin(group, step);
    rebalance::try_finish(group, step);
    Ok(())
}

/// Handles a join by a known member. It joins the next generation, or it lost the answer to its previous request.
fn rejoin(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    ticket: Ticket,
    id: &MemberId,
    command: JoinGroup,
) -> Result<(), JoinError> {
    let new = member(id.clone(), &command);
    check_compatible(group, step, Some(id), &new, &command)?;
    let leads = group.leader.as_ref() == Some(id);
    let Some(entry) = group.members.get(id) else { return Ok(()) };
    let has_changed = entry.member.protocols != new.protocols
        || entry.member.subscription != new.subscription
        || entry.member.has_revoked(&new.owned);
    let wants_rebalance = match group.phase {
        Phase::Stable => has_changed || leads,
        Phase::Completing => has_changed,
        Phase::Preparing(_) | Phase::Empty | Phase::Dead => true,
    };
    if !wants_rebalance {
        let joined = group.joined(id);
        if let Some(entry) = group.members.get_mut(id) {
            entry.restart_session(step.now());
        }
        step.answer(ticket, Answer::Join(Ok(joined)));
        return Ok(());
    }
    join_next_generation(group, step, ticket, id, new);
    Ok(())
}

/// Handles the restart of a static member, which gets a new id. A client that still uses the old id is fenced.
fn restart_static_member(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    ticket: Ticket,
    old: &MemberId,
    fresh: MemberId,
    command: JoinGroup,
) -> Result<(), JoinError> {
    let new = member(fresh.clone(), &command);
    check_compatible(group, step, Some(old), &new, &command)?;
    let Some(entry) = group.members.get(old) else { return Ok(()) };
    // The metadata of its protocols may list the partitions that it holds, so it is not compared; the subscription is.
    let is_same = entry.member.subscription == new.subscription && !entry.member.has_revoked(&new.owned);
    let led = group.leader.as_ref() == Some(old);
    rename(group, step, old, new.clone());
    if group.phase == Phase::Stable && is_same && rebalance::choose_protocol(group) == group.protocol {
        let joined = joined_in_place(group, old, &fresh, led, command.can_skip_assignment);
        step.answer(ticket, Answer::Join(Ok(joined)));
        return Ok(());
    }
    join_next_generation(group, step, ticket, &fresh, new);
    Ok(())
}

/// Returns the answer to a static member that continues in the same generation. A former leader must not assign again:
/// clients that support it get `skip_assignment`, others see the old id as the leader.
fn joined_in_place(group: &LiveGroup, old: &MemberId, new: &MemberId, led: bool, can_skip: bool) -> Joined {
    match (led, can_skip) {
        (true, true) => Joined { skip_assignment: true, ..group.joined(new) },
        (true, false) => Joined { leader: Some(old.clone()), members: Vec::new(), ..group.joined(new) },
        (false, _) => group.joined(new),
    }
}

/// Moves a static member to its new id; it keeps its assignment.
fn rename(group: &mut LiveGroup, step: &mut Step<'_>, old: &MemberId, new: Member) {
    let Some(mut entry) = group.members.remove(old) else { return };
    let instance = new.instance.clone();
    if let Some(instance) = &instance {
        let (group, instance) = (group.id.clone(), instance.clone());
        entry.refuse(step, &MemberError::FencedInstance { group, instance });
    }
    let id = new.id.clone();
    entry.member.id = id.clone();
    entry.member.update(new);
    entry.revocation_deadline = None;
    entry.restart_session(step.now());
    if group.leader.as_ref() == Some(old) {
        group.leader = Some(id.clone());
    }
    if entry.is_recorded {
        let (group, old, member) = (group.id.clone(), old.clone(), entry.member.clone());
        step.record(GroupRecord::MemberReplaced { group, old, member });
    }
    group.statics.extend(instance.map(|instance| (instance, id.clone())));
    group.members.insert(id, entry);
}

fn join_next_generation(group: &mut LiveGroup, step: &mut Step<'_>, ticket: Ticket, id: &MemberId, new: Member) {
    rebalance::begin(group, step);
    let superseded = group.superseded();
    if let Some(entry) = group.members.get_mut(id) {
        entry.member.update(new);
        entry.revocation_deadline = None;
        if let Some(earlier) = entry.joining.replace(ticket) {
            step.answer(earlier, Answer::Join(Err(superseded)));
        }
    }
    rebalance::try_finish(group, step);
}

pub(super) fn check_member_count(group: &LiveGroup, step: &Step<'_>) -> Result<(), JoinError> {
    let max = step.config.members_max;
    match group.members.len() + group.reserved.len() < max {
        true => Ok(()),
        false => Err(JoinError::GroupFull { group: group.id.clone(), max }),
    }
}

/// Checks that a member shares a protocol with the others, and that the consumer group stays within its caps.
fn check_compatible(
    group: &LiveGroup,
    step: &Step<'_>,
    replaces: Option<&MemberId>,
    new: &Member,
    command: &JoinGroup,
) -> Result<(), JoinError> {
    let expected = if group.is_incremental() { Some(ProtocolType::consumers()) } else { group.protocol_type.clone() };
    let is_same_type = !group.has_members() || expected.as_ref() == Some(&command.protocol_type);
    let classic = || members_except(group, replaces).filter(|other| other.is_classic());
    let is_common = |protocol: &Protocol| classic().all(|other| other.offers(&protocol.name));
    if !is_same_type || !new.protocols.iter().any(is_common) {
        return Err(JoinError::InconsistentProtocol(group.id.clone()));
    }
    check_caps(group, step, replaces, new, command.protocol_type.is_session())
}

fn members_except<'a>(group: &'a LiveGroup, id: Option<&'a MemberId>) -> impl Iterator<Item = &'a Member> {
    group.members.values().map(|entry| &entry.member).filter(move |member| Some(&member.id) != id)
}

/// Checks that the consumer group stays within its caps with a new or changed member.
pub(super) fn check_caps(
    group: &LiveGroup,
    step: &Step<'_>,
    replaces: Option<&MemberId>,
    new: &Member,
    is_assigned_by_server: bool,
) -> Result<(), JoinError> {
    let (id, others) = (|| group.id.clone(), || members_except(group, replaces));
    if new.interest.weight_bytes() > limits::MEMBER_BYTES_MAX {
        return Err(JoinError::Invalid { group: id(), reason: InvalidJoin::TooLarge(new.interest.weight_bytes()) });
    }
    let bytes = others().chain([new]).map(Member::weight_bytes).sum::<usize>();
    if bytes > limits::GROUP_MEMBERS_BYTES_MAX {
        return Err(JoinError::GroupTooLarge(id()));
    }
    if is_assigned_by_server {
        let topics: BTreeSet<_> =
            others().chain([new]).filter_map(|member| member.subscription.as_ref()).flatten().collect();
        let partitions = |topic| usize::try_from((step.context.partitions)(topic)).unwrap_or(usize::MAX);
        let count = topics.into_iter().fold(0, |sum: usize, topic| sum.saturating_add(partitions(*topic)));
        if count > limits::GROUP_PARTITIONS_MAX {
            return Err(JoinError::TooManyPartitions { group: id(), count });
        }
    }
    Ok(())
}

/// Returns the member that a request describes. It copies the metadata, because a slice would keep the whole request in
/// memory.
fn member(id: MemberId, command: &JoinGroup) -> Member {
    let copy = |protocol: &Protocol| Protocol {
        name: protocol.name.clone(),
        metadata: Bytes::copy_from_slice(&protocol.metadata),
    };
    let mut subscription = command.subscription.clone();
    if let Some(topics) = &mut subscription {
        topics.sort_unstable();
        topics.dedup();
    }
    let (mut owned, is_session) = (Vec::new(), command.protocol_type.is_session());
    if is_session {
        owned.clone_from(&command.owned);
        owned.sort_unstable();
        owned.dedup();
    }
    Member {
        session_timeout_ms: command.session_timeout_ms,
        rebalance_timeout_ms: command.rebalance_timeout_ms.max(limits::REBALANCE_TIMEOUT_MS_MIN),
        protocols: command.protocols.iter().map(copy).collect(),
        subscription,
        owned,
        assignment: if is_session { Assignment::Partitions(Vec::new()) } else { Assignment::default() },
        ..Member::new(id, command.instance.clone(), command.client.clone())
    }
}
