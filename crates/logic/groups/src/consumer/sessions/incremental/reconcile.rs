//! Moves one member towards its target, whichever protocol it speaks, and records what has changed about it.

use highwater_types::TopicPartition;

use super::{Change, Incremental, target};
use crate::consumer::ids::{GenerationId, MemberId};
use crate::consumer::member::{Assignment, Member};
use crate::consumer::record::GroupRecord;
use crate::consumer::sessions::live::{LiveGroup, LiveMember};
use crate::consumer::sessions::step::Step;
use crate::planted::{Bug, is_planted};

/// Adds a member, or puts it in the place of an earlier one, whose target it inherits. Of the partitions of that one it
/// keeps those that it still reads, which `reads` lists in order.
pub(super) fn admit(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    replaces: Option<&MemberId>,
    mut member: Member,
    reads: &[TopicPartition],
) {
    group.reserved.remove(&member.id);
    let earlier = replaces.and_then(|id| group.remove(id, step));
    // Joining again gains no time for releasing a partition.
    let is_late = |entry: &&LiveMember| entry.member.owned.iter().any(|at| reads.binary_search(at).is_ok());
    let deadline = earlier.as_ref().filter(is_late).and_then(|entry| entry.revocation_deadline);
    let (before, target) = earlier.map(|entry| (entry.member, entry.target)).unzip();
    if let Some(before) = &before {
        member.progress = before.progress.clone();
        member.progress.held_since.retain(|at, _| reads.binary_search(at).is_ok());
    }
    // A static member that was away has no epoch in which it could stay.
    member.progress.epoch.take_if(|epoch| *epoch == GenerationId::AWAY);
    (member.progress.previous_epoch, member.progress.is_fenced) = (None, false);
    member.assignment = Assignment::Partitions(member.progress.held_since.keys().copied().collect());
    let id = member.id.clone();
    let entry = group.add(member, step.now());
    (entry.is_recorded, entry.target, entry.revocation_deadline) = (true, target.unwrap_or_default(), deadline);
    advance(group, step, &id, before.as_ref(), None);
}

/// Lets a member take its next step. `before` is the member as it was before its request, and `known` is the epoch that
/// it keeps if the answer is lost.
pub(super) fn advance(
    group: &mut LiveGroup,
    step: &mut Step<'_>,
    id: &MemberId,
    before: Option<&Member>,
    known: Option<GenerationId>,
) {
    let Some(LiveMember { member, .. }) = group.members.get(id) else { return };
    match before.filter(|before| before.interest == member.interest) {
        Some(before) if before.subscription == member.subscription => {}
        Some(_) => group.incremental.note(Change::Topics),
        None => group.incremental.note(Change::Members),
    }
    target::assign_if_due(group, step);
    let Some(entry) = group.members.get_mut(id) else { return };
    before.into_iter().for_each(|before| group.incremental.release(before));
    if !entry.member.is_away() {
        revoke(entry);
        if entry.member.owned.is_empty() {
            acquire(entry, &group.incremental, group.generation, known);
        }
    }
    entry.member.progress.epoch.get_or_insert(group.generation);
    group.incremental.hold(&entry.member);
    entry.restart_session(step.now());
    if entry.revocation_deadline.is_none() || entry.member.owned.is_empty() {
        entry.await_revocation(step.now());
    }
    if before != Some(&entry.member) {
        let (group, member) = (group.id.clone(), entry.member.clone());
        step.record(match before.filter(|before| before.id != *id) {
            Some(before) => GroupRecord::MemberReplaced { group, old: before.id.clone(), member },
            None => GroupRecord::MemberChanged { group, member },
        });
    }
}

/// Frees the revoked partitions of a member that are not among those that it `reads`, which are sorted.
pub(super) fn release(entry: &mut LiveMember, reads: &[TopicPartition]) {
    let Member { owned, progress, .. } = &mut entry.member;
    for at in owned.extract_if(.., |at| reads.binary_search(at).is_err()) {
        progress.held_since.remove(&at);
    }
    if owned.is_empty() {
        entry.revocation_deadline = None;
    }
}

/// Revokes the partitions that are not in the target. A member that is still releasing others loses only the topics that
/// it no longer reads, so that it can finish while the target keeps changing.
fn revoke(LiveMember { member, target, .. }: &mut LiveMember) {
    let is_releasing = !member.owned.is_empty();
    let stays = |at: &&TopicPartition| member.may_read(at.topic) && (is_releasing || target.binary_search(at).is_ok());
    let (kept, revoked): (Vec<_>, Vec<TopicPartition>) = member.assignment.partitions().iter().partition(stays);
    member.assignment = Assignment::Partitions(kept);
    member.owned.extend(revoked);
    member.owned.sort_unstable();
}

/// Moves a member that has nothing to release to the group's generation, and gives it the free partitions of its target.
fn acquire(entry: &mut LiveMember, state: &Incremental, generation: GenerationId, known: Option<GenerationId>) {
    let free: Vec<_> = entry.missing().filter(|at| state.is_free(at) || is_planted(Bug::GivenBeforeReleased)).collect();
    let Member { progress, assignment, .. } = &mut entry.member;
    if progress.epoch != Some(generation) {
        (progress.previous_epoch, progress.epoch) = (known, Some(generation));
    }
    progress.held_since.extend(free.into_iter().map(|at| (at, generation)));
    *assignment = Assignment::Partitions(progress.held_since.keys().copied().collect());
}
