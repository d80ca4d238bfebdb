//! Rebalances: from the first join to a generation in which each member has its assignment.
//!
//! ```text
//!   Empty ──► PreparingRebalance ──► CompletingRebalance ──► Stable        the group's leader assigns
//!                 ▲        └────────────────────────────────►  │           the server assigns
//!                 └────────────────────────────────────────────┘           a member joins, leaves or changes
//! ```

use std::collections::{BTreeMap, BTreeSet};

use super::live::{InitialDelay, JoinRound, LiveGroup, LiveMember, Phase};
use super::step::Step;
use crate::consumer::assignor::{Assignor, Reader};
use crate::consumer::command::Answer;
use crate::consumer::ids::{MemberId, ProtocolName};
use crate::consumer::limits;
use crate::consumer::member::{Assignment, Member};
use crate::consumer::record::{Generation, GroupRecord};

/// Starts a join round for the next generation, unless one is in progress.
pub(super) fn begin(group: &mut LiveGroup, step: &mut Step<'_>) {
    let (now, delay_ms) = (step.now(), step.config.initial_rebalance_delay_ms);
    let deadline = group.rebalance_deadline(now);
    match &mut group.phase {
        Phase::Preparing(JoinRound { delay: Some(delay), .. }) => delay.has_new = true,
        Phase::Preparing(_) => {}
        Phase::Empty | Phase::Dead => {
            let until = now.plus_ms(delay_ms).min(deadline);
            let delay = (delay_ms > 0).then_some(InitialDelay { until, has_new: false });
            group.phase = Phase::Preparing(JoinRound { deadline, delay });
        }
        Phase::Stable | Phase::Completing => {
            refuse_syncs(group, step);
            step.decision.began.push(group.id.clone());
            group.phase = Phase::Preparing(JoinRound { deadline, delay: None });
        }
    }
}

pub(super) fn refuse_syncs(group: &mut LiveGroup, step: &mut Step<'_>) {
    let (refused, now) = (group.rebalancing(), step.now());
    for member in group.members.values_mut() {
        if let Some(ticket) = member.syncing.take() {
            member.restart_session(now);
            step.answer(ticket, Answer::Sync(Err(refused.clone())));
        }
        member.revocation_deadline = None;
    }
    group.sync_deadline = None;
}

/// Ends the join round if no member is missing.
pub(super) fn try_finish(group: &mut LiveGroup, step: &mut Step<'_>) {
    let Phase::Preparing(JoinRound { delay, .. }) = group.phase else { return };
    let is_complete = group.reserved.is_empty() && group.members.values().all(|member| member.joining.is_some());
    if !group.has_members() || (delay.is_none() && is_complete) {
        finish(group, step);
    }
}

/// Ends the join round. Dynamic members that have not joined are removed; static ones stay until their session expires.
pub(super) fn finish(group: &mut LiveGroup, step: &mut Step<'_>) {
    let is_out = |member: &LiveMember| member.joining.is_none() && member.member.instance.is_none();
    let out = group.members.values().filter(|member| is_out(member)).map(|member| member.member.id.clone());
    let out: Vec<_> = out.collect::<Vec<_>>().iter().filter_map(|id| group.remove(id, step)).collect();
    if group.members.values().all(|member| member.joining.is_none()) {
        record_removals(group, step, &out);
        return end_without_joins(group, step);
    }
    group.advance();
    group.protocol = choose_protocol(group);
    group.leader = choose_leader(group);
    match group.is_assigned_by_server() {
        true => assign(group, step),
        false => group.members.values_mut().for_each(|entry| entry.member.await_leader()),
    }
    start(group, step);
}

/// Handles a round in which no member has joined: the consumer group is empty, or its static members are away and may
/// return.
fn end_without_joins(group: &mut LiveGroup, step: &Step<'_>) {
    let deadline = group.rebalance_deadline(step.now());
    group.check_at = step.now().plus_ms(limits::SETTLE_MS);
    group.phase = match group.has_members() {
        true => Phase::Preparing(JoinRound { deadline, delay: None }),
        false => Phase::Empty,
    };
}

/// Records that members are gone. When no recorded member is left, an empty generation says so and since when. Members
/// that were in no generation yet leave no record.
pub(super) fn record_removals(group: &mut LiveGroup, step: &mut Step<'_>, taken: &[LiveMember]) {
    let recorded: Vec<_> =
        taken.iter().filter(|taken| taken.is_recorded).map(|taken| taken.member.id.clone()).collect();
    if recorded.is_empty() {
        return;
    }
    if group.has_recorded_members() {
        return step.record(GroupRecord::MembersRemoved { group: group.id.clone(), members: recorded });
    }
    (group.protocol, group.leader, group.sync_deadline) = (None, None, None);
    group.advance();
    record_generation(group, step, true);
}

/// Starts the new generation and answers its members.
fn start(group: &mut LiveGroup, step: &mut Step<'_>) {
    let now = step.now();
    let is_assigned = group.is_assigned_by_server();
    let mut joined = Vec::new();
    for (id, member) in &mut group.members {
        member.is_recorded = true;
        // An absent static member need not fetch its assignment before its session expires.
        member.has_synced = member.joining.is_none();
        if let Some(ticket) = member.joining.take() {
            member.restart_session(now);
            joined.push((ticket, id.clone()));
        }
    }
    group.is_recorded = true;
    group.phase = if is_assigned { Phase::Stable } else { Phase::Completing };
    group.sync_deadline = Some(group.rebalance_deadline(now));
    record_generation(group, step, is_assigned);
    for (ticket, id) in joined {
        step.answer(ticket, Answer::Join(Ok(group.joined(&id))));
    }
}

/// Ends a generation although its members have not changed: further commits in it are refused, and all members have to
/// join again.
pub(super) fn fence(group: &mut LiveGroup, step: &mut Step<'_>) {
    if !group.has_recorded_members() {
        return;
    }
    if group.is_incremental() {
        return super::incremental::fence(group, step);
    }
    begin(group, step);
    group.advance();
    // Members have epochs of their own if the group was incremental until this join round.
    group.members.values_mut().for_each(|entry| entry.member.progress.epoch = None);
    group.leader = None;
    record_generation(group, step, false);
}

/// Records the current generation with all its members.
pub(super) fn record_generation(group: &LiveGroup, step: &mut Step<'_>, is_assigned: bool) {
    let mut members: Vec<_> = group.members.values().filter(|member| member.is_recorded).collect();
    members.sort_by_key(|member| member.join_number);
    step.record(GroupRecord::GenerationStarted(Generation {
        group: group.id.clone(),
        generation: group.generation,
        protocol_type: group.protocol_type.clone(),
        protocol: group.protocol.clone(),
        leader: group.leader.clone(),
        is_assigned,
        started_at: step.wall(),
        members: members.into_iter().map(|member| member.member.clone()).collect(),
    }));
}

/// Returns the protocol that most members prefer among those that all offer. In a tie the oldest member decides.
pub(super) fn choose_protocol(group: &LiveGroup) -> Option<ProtocolName> {
    let members = || group.members.values().map(|member| &member.member);
    let oldest = group.members.values().min_by_key(|member| member.join_number)?;
    let is_common = |name: &ProtocolName| members().all(|member| member.offers(name));
    let names = oldest.member.protocols.iter().map(|protocol| &protocol.name);
    let common: Vec<_> = names.filter(|name| is_common(name)).collect();
    let choice = |member: &Member| {
        member.protocols.iter().find_map(|protocol| common.iter().position(|name| **name == protocol.name))
    };
    let mut votes = vec![0_usize; common.len()];
    members().filter_map(choice).for_each(|chosen| {
        if let Some(count) = votes.get_mut(chosen) {
            *count += 1;
        }
    });
    // `max_by_key` returns the last of several maxima, so the order is reversed.
    let (chosen, _) = votes.iter().enumerate().rev().max_by_key(|(_, count)| **count)?;
    common.get(chosen).map(|name| (*name).clone())
}

/// Returns the current leader if it has joined again, otherwise the oldest member that has joined.
fn choose_leader(group: &LiveGroup) -> Option<MemberId> {
    if group.is_assigned_by_server() {
        return None;
    }
    let stays = |leader: &&MemberId| group.members.get(*leader).is_some_and(|member| member.joining.is_some());
    let joined = group.members.values().filter(|member| member.joining.is_some());
    let oldest = || joined.min_by_key(|member| member.join_number).map(|member| member.member.id.clone());
    group.leader.as_ref().filter(stays).cloned().or_else(oldest)
}

/// Assigns the partitions on the server.
fn assign(group: &mut LiveGroup, step: &Step<'_>) {
    let name = group.protocol.as_ref().map_or("", ProtocolName::as_str);
    let Some(assignor) = Assignor::from_name(name) else { return };
    let read: BTreeSet<_> =
        group.members.values().filter_map(|entry| entry.member.subscription.as_ref()).flatten().collect();
    let counts: BTreeMap<_, _> = read.into_iter().map(|topic| (*topic, (step.context.partitions)(*topic))).collect();
    let readers: Vec<_> = group.members.values().map(reader).collect();
    let given = assignor.assign(&readers, &counts);
    for (entry, partitions) in group.members.values_mut().zip(given) {
        if entry.joining.is_none() {
            entry.member.owned = entry.member.may_own();
        }
        entry.member.assignment = Assignment::Partitions(partitions);
        entry.await_revocation(step.now());
    }
}

fn reader(entry: &LiveMember) -> Reader<'_> {
    let claims = entry.member.may_own();
    // A member that joined has just said what it holds; an absent one may still hold everything that it ever might.
    let holds = if entry.joining.is_some() { entry.member.owned.clone() } else { claims.clone() };
    Reader { topics: entry.member.topics(), claims, holds }
}
