//! The lock and the sorted set of a name, in the notes of a partition.
//!
//! | key | value |
//! |---|---|
//! | `l` | the end of the lock, and its token |
//! | `m`, the SHA-256 of a member | its score |
//! | `s`, a score, a member | nothing |
//! | `?`, a score, a member | nothing; a standby has saved it |
//! | `u` | an offset; see [`additions`](super::additions) |
//!
//! Numbers have 8 bytes, big-endian.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::{MEMBER_NOTES, keys_beginning_with};
use highwater_groups::queue::notes::Notes;
use highwater_types::Timestamp;
use ring::digest::{SHA256, digest};

use super::Leader;
use super::expiry::{Plan, note_of};
use crate::streams::calls::{
    CountMembers, Counted, Done, ExtendLock, FindKind, FindKindReply, FindMember, InsertMembers, Members, PopLowest,
    ReadLock, ReadLockReply, ReleaseLock, RemoveMembers, TakeLock, ValueSize,
};
use crate::streams::values::{VALUE_BYTES_MAX, member_bytes};
use crate::streams::{Lock, MemberRange, ValueKind};

const LOCK: Bytes = Bytes::from_static(b"l");
/// How long the topic of an unused name stays, because creating one takes far longer than a lock.
const UNUSED_MS: u64 = 10 * 60 * 1_000;

impl Leader<'_> {
    fn now(&self) -> Timestamp {
        self.service.clock.now()
    }

    async fn change_values<R>(&self, plan: &(dyn Fn(&Notes) -> Result<Plan<R>> + Sync)) -> Result<R> {
        let with_offset = |notes: &Notes| {
            let mut plan = plan(notes)?;
            if !plan.notes.is_empty() {
                plan.notes.extend(self.included_note(notes));
            }
            Ok(plan)
        };
        self.change_notes(&with_offset).await
    }

    pub(in crate::streams) async fn find_kind(&self, _: &FindKind) -> Result<FindKindReply> {
        Ok(FindKindReply { kind: kind(&self.replica.handle.notes(), self.now()) })
    }

    pub(in crate::streams) async fn value_size(&self, _: &ValueSize) -> Result<Counted> {
        let notes = self.replica.handle.notes();
        let bytes = if is_in_use(&notes, self.now()) { notes.bytes() } else { 0 };
        Ok(Counted { count: bytes as u64 })
    }

    pub(in crate::streams) async fn take_lock(&self, call: &TakeLock) -> Result<Done> {
        self.change_values(&|notes| Ok(lock(notes, &call.token, call.ms, self.now()))).await
    }

    pub(in crate::streams) async fn release_lock(&self, call: &ReleaseLock) -> Result<Done> {
        self.change_values(&|notes| Ok(unlock(notes, &call.token, self.now()))).await
    }

    pub(in crate::streams) async fn extend_lock(&self, call: &ExtendLock) -> Result<Done> {
        self.change_values(&|notes| Ok(extend(notes, &call.token, call.ms, call.is_added, self.now()))).await
    }

    pub(in crate::streams) async fn read_lock(&self, _: &ReadLock) -> Result<ReadLockReply> {
        Ok(ReadLockReply { lock: held_lock(&self.replica.handle.notes(), self.now()) })
    }

    pub(in crate::streams) async fn insert_members(&self, call: &InsertMembers) -> Result<Counted> {
        // Its record would be refused afterwards.
        self.replica.check_writable()?;
        self.change_values(&|notes| Ok(insert(notes, &call.members, call.keeps_scores))).await
    }

    pub(in crate::streams) async fn count_members(&self, call: &CountMembers) -> Result<Counted> {
        let notes = self.replica.handle.notes();
        let count = members(&notes, call.min).take_while(|(score, _)| *score <= call.max).count();
        Ok(Counted { count: count as u64 })
    }

    pub(in crate::streams) async fn pop_members(&self, call: &PopLowest) -> Result<Members> {
        self.change_values(&|notes| pop_lowest(notes, call.count, self.now())).await
    }

    pub(in crate::streams) async fn select_members(&self, range: &MemberRange) -> Result<Members> {
        Ok(Members { members: select(&self.replica.handle.notes(), range)? })
    }

    pub(in crate::streams) async fn find_member(&self, call: &FindMember) -> Result<Members> {
        let score = score_at(&self.replica.handle.notes(), &key_of(&call.member));
        Ok(Members { members: Vec::from_iter(score.map(|score| (score, Bytes::new()))) })
    }

    pub(in crate::streams) async fn remove_members(&self, call: &RemoveMembers) -> Result<Counted> {
        self.change_values(&|notes| Ok(remove(notes, &call.members, self.now()))).await
    }
}

pub(super) fn is_in_use(notes: &Notes, now: Timestamp) -> bool {
    kind(notes, now).is_some()
}

fn kind(notes: &Notes, now: Timestamp) -> Option<ValueKind> {
    held_lock(notes, now).map(|_| ValueKind::Lock).or_else(|| members(notes, 0).next().map(|_| ValueKind::SortedSet))
}

/// Returns the lock, unless it is free.
fn held_lock(notes: &Notes, now: Timestamp) -> Option<Lock> {
    let note = notes.get(&LOCK)?;
    let (end, token) = note.split_first_chunk()?;
    let end = Timestamp::from_ms(i64::from_be_bytes(*end));
    if end <= now {
        return None;
    }
    Some(Lock { token: note.slice_ref(token), expires_at: (end < Timestamp::MAX).then_some(end) })
}

fn lock(notes: &Notes, token: &[u8], ms: Option<u64>, now: Timestamp) -> Plan<Done> {
    if held_lock(notes, now).is_some() {
        return Plan::default();
    }
    hold_until(token, ms.map_or(Timestamp::MAX, |ms| now.plus_ms(ms)))
}

fn extend(notes: &Notes, token: &[u8], ms: u64, is_added: bool, now: Timestamp) -> Plan<Done> {
    let Some(lock) = held_lock(notes, now).filter(|lock| lock.token == token) else { return Plan::default() };
    let start = if is_added { lock.expires_at } else { Some(now) };
    // Nothing can be added to a lock without an end.
    let Some(start) = start else { return Plan::default() };
    // The token is stored already, and its holder must not lose the lock to a full disk.
    Plan { needs_room: false, ..hold_until(token, start.plus_ms(ms)) }
}

fn hold_until(token: &[u8], end: Timestamp) -> Plan<Done> {
    let notes =
        vec![(LOCK, Some([&end.as_ms().to_be_bytes(), token].concat().into())), note_of(Some(end.plus_ms(UNUSED_MS)))];
    // Workers have to go on while a full disk drains, so only a large token needs room.
    Plan { rests_on: vec![LOCK], notes, needs_room: token.len() > 1_024, reply: Done { is_done: true } }
}

fn unlock(notes: &Notes, token: &[u8], now: Timestamp) -> Plan<Done> {
    if held_lock(notes, now).is_none_or(|lock| lock.token != token) {
        return Plan::default();
    }
    let notes = vec![(LOCK, None), note_of(Some(now.plus_ms(UNUSED_MS)))];
    Plan { rests_on: vec![LOCK], notes, needs_room: false, reply: Done { is_done: true } }
}

fn key_of(member: &[u8]) -> Bytes {
    [b"m", digest(&SHA256, member).as_ref()].concat().into()
}

fn score_at(notes: &Notes, key: &[u8]) -> Option<u64> {
    notes.get(key)?.first_chunk().copied().map(u64::from_be_bytes)
}

fn place_of(score: u64, member: &[u8]) -> Bytes {
    [&[MEMBER_NOTES], &score.to_be_bytes()[..], member].concat().into()
}

/// Returns the members from a score on, in order.
fn members(notes: &Notes, min: u64) -> impl Iterator<Item = (u64, Bytes)> {
    let end = keys_beginning_with(MEMBER_NOTES).end;
    notes.range(place_of(min, &[])..end).filter_map(|(place, _)| member_at(place))
}

/// Returns the score and the member in a key.
pub(super) fn member_at(place: &Bytes) -> Option<(u64, Bytes)> {
    let (score, member) = place.get(1..)?.split_first_chunk()?;
    Some((u64::from_be_bytes(*score), place.slice_ref(member)))
}

pub(super) fn insert(notes: &Notes, members: &[(u64, Bytes)], keeps_scores: bool) -> Plan<Counted> {
    let mut scores = BTreeMap::new();
    for (score, member) in members {
        scores.entry(member).and_modify(|first| *first = if keeps_scores { *first } else { *score }).or_insert(*score);
    }
    let mut plan = Plan { needs_room: true, ..Plan::<Counted>::default() };
    for (member, score) in scores {
        let key = key_of(member);
        let old = score_at(notes, &key);
        plan.reply.count += u64::from(old.is_none());
        if old.is_none_or(|old| !keeps_scores && old != score) {
            plan.notes.extend(old.map(|old| (place_of(old, member), None)));
            let value = Bytes::copy_from_slice(&score.to_be_bytes());
            plan.notes.extend([
                (key.clone(), Some(value)),
                (place_of(score, member), Some(Bytes::new())),
                note_of(None),
            ]);
        }
        plan.rests_on.push(key);
    }
    plan
}

/// Collects members for an answer, and stops as soon as there are too many.
fn within_limit(members: impl Iterator<Item = (u64, Bytes)>) -> Result<Vec<(u64, Bytes)>> {
    let mut collected = Vec::new();
    let mut bytes = 0;
    for (score, member) in members {
        bytes += member_bytes(&member);
        if bytes > VALUE_BYTES_MAX {
            return Err(ApiError::invalid(format!("the members exceed {VALUE_BYTES_MAX} bytes; ask for fewer")));
        }
        collected.push((score, member));
    }
    Ok(collected)
}

fn select(notes: &Notes, range: &MemberRange) -> Result<Vec<(u64, Bytes)>> {
    let by_score = || members(notes, range.score_min).take_while(|(score, _)| *score <= range.score_max);
    // A worker that polls for the first few members should not pay for counting all of them.
    let needs_count = range.is_reversed || range.first_rank < 0 || range.last_rank < 0;
    let count = if needs_count { by_score().count() } else { usize::MAX };
    let positions = positions_of(range, count);
    let mut selected = within_limit(by_score().skip(positions.start).take(positions.len()))?;
    if range.is_reversed {
        selected.reverse();
    }
    Ok(selected)
}

/// Returns the positions of the selected ranks among `count` members, counted from the lowest score.
fn positions_of(range: &MemberRange, count: usize) -> Range<usize> {
    let magnitude = |rank: i64| usize::try_from(rank.unsigned_abs()).unwrap_or(usize::MAX);
    let first = magnitude(range.first_rank);
    let last = magnitude(range.last_rank);
    let start = if range.first_rank < 0 { count.saturating_sub(first) } else { first.min(count) };
    let end = if range.last_rank < 0 { count.saturating_sub(last - 1) } else { last.saturating_add(1).min(count) };
    let end = end.max(start);
    if range.is_reversed { count - end..count - start } else { start..end }
}

fn pop_lowest(notes: &Notes, count: usize, now: Timestamp) -> Result<Plan<Members>> {
    let lowest = within_limit(members(notes, 0).take(count))?;
    Ok(removal(&lowest, Members { members: lowest.clone() }, now))
}

fn remove(notes: &Notes, members: &[Bytes], now: Timestamp) -> Plan<Counted> {
    let distinct: BTreeSet<&Bytes> = members.iter().collect();
    let with_score = |member: &Bytes| Some((score_at(notes, &key_of(member))?, member.clone()));
    let found: Vec<_> = distinct.into_iter().filter_map(with_score).collect();
    removal(&found, Counted { count: found.len() as u64 }, now)
}

/// Returns the plan that removes members of the set.
fn removal<R: Default>(members: &[(u64, Bytes)], reply: R, now: Timestamp) -> Plan<R> {
    let mut plan = Plan { reply, ..Plan::default() };
    for (score, member) in members {
        let key = key_of(member);
        plan.notes.push((place_of(*score, member), None));
        plan.notes.push((key.clone(), None));
        plan.rests_on.push(key);
    }
    if !members.is_empty() {
        plan.notes.push(note_of(Some(now.plus_ms(UNUSED_MS))));
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The model numbers each member from both ends, and keeps those whose numbers lie within the ranks.
    #[test]
    fn ranks_count_from_either_end_in_either_direction() {
        let ranks = [i64::MIN, -5, -4, -3, -2, -1, 0, 1, 2, 3, 4, i64::MAX];
        let pairs = ranks.into_iter().flat_map(|first| ranks.map(|last| (first, last)));
        for (first_rank, last_rank) in pairs {
            for (count, is_reversed) in [(0, false), (0, true), (1, true), (4, false), (4, true)] {
                let is_selected = |position: &i64| {
                    let rank = if is_reversed { count - 1 - position } else { *position };
                    let like = |bound: i64| if bound < 0 { rank - count } else { rank };
                    like(first_rank) >= first_rank && like(last_rank) <= last_rank
                };
                let wanted: Vec<_> = (0..count).filter(is_selected).map(|it| usize::try_from(it).unwrap()).collect();
                let range = MemberRange { score_min: 0, score_max: 0, first_rank, last_rank, is_reversed };
                let positions = positions_of(&range, usize::try_from(count).unwrap());
                assert_eq!(Vec::from_iter(positions), wanted, "{range:?} of {count}");
            }
        }
    }
}
