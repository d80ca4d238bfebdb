//! Members of the classic protocol in an incremental group. Each has join rounds of its own, in which it is never the
//! leader: its join reports what it reads, its sync fetches the result, and its heartbeat says when to join again.

use super::{Change, convert, reconcile, target};
use crate::consumer::command::{
    HeartbeatError, Identity, JoinError, Joined, MemberError, SyncError, SyncGroup, Synced,
};
use crate::consumer::ids::{MemberId, ProtocolType};
use crate::consumer::member::Member;
use crate::consumer::sessions::join::{check_caps, check_member_count};
use crate::consumer::sessions::live::{LiveGroup, LiveMember};
use crate::consumer::sessions::step::Step;

/// Handles a join whose sender is identified, and whose protocols fit the group.
pub(in crate::consumer::sessions) fn join(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    replaces: Option<&MemberId>,
    mut member: Member,
) -> Result<Joined, JoinError> {
    let (id, protocol) = (member.id.clone(), member.protocols.first().map(|protocol| protocol.name.clone()));
    match group.members.get(&id) {
        Some(known) if known.member.is_classic() => member.instance.clone_from(&known.member.instance),
        Some(_) => return Err(group.unknown(Some(&id), None).into()),
        None if replaces.is_some() || group.reserved.contains_key(&id) => {}
        None => check_member_count(group, step)?,
    }
    let reads = convert::read_metadata(&mut member, step.context);
    let reads = reads.ok_or_else(|| JoinError::InconsistentProtocol(group.id.clone()))?;
    check_caps(group, step, replaces, &member, true)?;
    reconcile::admit(group, step, replaces, member, &reads);
    let generation = group.members.get(&id).and_then(|entry| entry.member.progress.epoch).unwrap_or(group.generation);
    // A static member may have replaced the last one of the consumer protocol.
    convert::downgrade_if_classic(group, step);
    Ok(Joined { generation, protocol_type: Some(ProtocolType::consumers()), protocol, ..group.joined(&id) })
}

pub(in crate::consumer::sessions) fn sync(
    group: &mut LiveGroup,
    step: &Step<'_>,
    command: SyncGroup,
) -> Result<Synced, SyncError> {
    let SyncGroup { group: id, by, protocol_type, protocol, .. } = command;
    let generation = group.generation;
    let LiveMember { member, .. } = sender(group, step, &by)?;
    let is_other_type = protocol_type.as_ref().is_some_and(|kind| *kind != ProtocolType::consumers());
    if is_other_type || protocol.as_ref().is_some_and(|name| !member.offers(name)) {
        return Err(SyncError::InconsistentProtocol(id));
    }
    if by.generation < generation && member.owned.is_empty() {
        return Err(SyncError::RebalanceInProgress(id));
    }
    Ok(Synced { generation: by.generation, protocol_type, protocol, assignment: member.assignment.clone() })
}

pub(in crate::consumer::sessions) fn heartbeat(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    by: &Identity,
) -> Result<(), HeartbeatError> {
    // In a classic group the leader watches for new topics, and this group has none.
    let LiveMember { member, .. } = sender(group, step, by)?;
    if member.topics() != target::subscription(member, &[], step.context) {
        group.incremental.note(Change::Topics);
    }
    target::assign_if_due(group, step);
    let Some(entry) = group.members.get_mut(&by.member) else { return Ok(()) };
    // A join may interrupt its reading, so it waits until it can have all partitions that it lacks.
    let can_complete = entry.missing().next().is_some() && entry.missing().all(|at| group.incremental.is_free(&at));
    if entry.member.has_reached(group.generation) && !can_complete {
        return Ok(());
    }
    entry.revocation_deadline.get_or_insert(step.now().plus_ms(entry.member.rebalance_timeout_ms.into()));
    Err(HeartbeatError::RebalanceInProgress(group.id.clone()))
}

/// Returns the sender of a request, and restarts its session timeout.
fn sender<'a>(group: &'a mut LiveGroup, step: &Step<'_>, by: &Identity) -> Result<&'a LiveMember, MemberError> {
    if group.members.get(&by.member).is_some_and(|entry| !entry.member.is_classic()) {
        return Err(group.unknown(Some(&by.member), None));
    }
    let entry = group.member_of(by)?;
    entry.restart_session(step.now());
    Ok(entry)
}
