//! The lock and the sorted set of a name, in the notes of a partition without records.
//!
//! | key | value |
//! |---|---|
//! | `l` | the end of the lock, and its token |
//! | `m`, the SHA-256 of a member | its score |
//! | `s`, a score, a member | nothing |
//!
//! Numbers have 8 bytes, big-endian.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_groups::queue::notes::{Note, Notes};
use highwater_types::Timestamp;
use ring::digest::{SHA256, digest};

use super::Leader;
use super::expiry::{Plan, note_of};
use crate::streams::StreamReply;
use crate::streams::calls::{ValueCall, ValueKind};
use crate::streams::keys::VALUE_BYTES_MAX;
use crate::{ApiError, Result};

const LOCK: Bytes = Bytes::from_static(b"l");
/// How long the topic of an unused name stays, because creating one takes far longer than a lock.
const UNUSED_MS: u64 = 10 * 60 * 1_000;

impl Leader<'_> {
    pub(super) async fn value(&self, call: &ValueCall) -> Result<StreamReply> {
        let (clock, notes) = (&self.service.clock, || self.replica.handle.notes());
        match call {
            ValueCall::Kind {} => Ok(StreamReply { kind: kind(&notes(), clock.now()), ..StreamReply::default() }),
            ValueCall::Count { min, max } => {
                Ok(StreamReply::counted(members(&notes(), *min).take_while(|(score, _)| score <= max).count() as u64))
            }
            ValueCall::Lock { token, ms } => self.change_notes(&|notes| Ok(lock(notes, token, *ms, clock.now()))).await,
            ValueCall::Unlock { token } => self.change_notes(&|notes| Ok(unlock(notes, token, clock.now()))).await,
            ValueCall::Insert { members, keeps_scores } => {
                self.change_notes(&|notes| Ok(insert(notes, members, *keeps_scores))).await
            }
            ValueCall::PopLowest { count } => self.change_notes(&|notes| pop_lowest(notes, *count, clock.now())).await,
        }
    }
}

pub(super) fn is_in_use(notes: &Notes, now: Timestamp) -> bool {
    kind(notes, now).is_some()
}

fn kind(notes: &Notes, now: Timestamp) -> Option<ValueKind> {
    holder(notes, now).map(|_| ValueKind::Lock).or_else(|| members(notes, 0).next().map(|_| ValueKind::SortedSet))
}

/// Returns the token of the lock, unless it is free.
fn holder(notes: &Notes, now: Timestamp) -> Option<&[u8]> {
    let (end, token) = notes.get(&LOCK)?.split_first_chunk()?;
    (now.as_ms() < i64::from_be_bytes(*end)).then_some(token)
}

fn lock(notes: &Notes, token: &[u8], ms: Option<u64>, now: Timestamp) -> Plan {
    if holder(notes, now).is_some() {
        return Plan::default();
    }
    let end = ms.map_or(Timestamp::MAX, |ms| now.plus_ms(ms));
    let notes =
        vec![(LOCK, Some([&end.as_ms().to_be_bytes(), token].concat().into())), note_of(Some(end.plus_ms(UNUSED_MS)))];
    // Workers have to go on while a full disk drains, so only a large token needs room.
    Plan { rests_on: vec![LOCK], notes, needs_room: token.len() > 1_024, reply: StreamReply::counted(true) }
}

fn unlock(notes: &Notes, token: &[u8], now: Timestamp) -> Plan {
    if holder(notes, now) != Some(token) {
        return Plan::default();
    }
    let notes = vec![(LOCK, None), note_of(Some(now.plus_ms(UNUSED_MS)))];
    Plan { rests_on: vec![LOCK], notes, needs_room: false, reply: StreamReply::counted(true) }
}

fn key_of(member: &[u8]) -> Bytes {
    [b"m", digest(&SHA256, member).as_ref()].concat().into()
}

fn place_of(score: u64, member: &[u8]) -> Bytes {
    [b"s", &score.to_be_bytes()[..], member].concat().into()
}

/// Returns the members from a score on, in order.
fn members(notes: &Notes, min: u64) -> impl Iterator<Item = (u64, Bytes)> {
    notes.range(place_of(min, &[])..Bytes::from_static(b"t")).filter_map(|(place, _)| {
        let (score, member) = place.get(1..)?.split_first_chunk()?;
        Some((u64::from_be_bytes(*score), place.slice_ref(member)))
    })
}

fn insert(notes: &Notes, members: &[(u64, Bytes)], keeps_scores: bool) -> Plan {
    let mut scores = BTreeMap::new();
    for (score, member) in members {
        scores.entry(member).and_modify(|first| *first = if keeps_scores { *first } else { *score }).or_insert(*score);
    }
    let mut plan = Plan { needs_room: true, ..Plan::default() };
    for (member, score) in scores {
        let key = key_of(member);
        let old = notes.get(&key).and_then(|old| old.first_chunk().copied()).map(u64::from_be_bytes);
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

fn pop_lowest(notes: &Notes, count: usize, now: Timestamp) -> Result<Plan> {
    let lowest: Vec<_> = members(notes, 0).take(count).collect();
    if lowest.iter().map(|(_, member)| member.len() + 64).sum::<usize>() > VALUE_BYTES_MAX {
        return Err(ApiError::invalid(format!("the members exceed {VALUE_BYTES_MAX} bytes; ask for fewer")));
    }
    let rests_on: Vec<Bytes> = lowest.iter().map(|(_, member)| key_of(member)).collect();
    let places = lowest.iter().map(|(score, member)| place_of(*score, member));
    let mut removed: Vec<Note> = places.chain(rests_on.iter().cloned()).map(|key| (key, None)).collect();
    removed.extend((!lowest.is_empty()).then(|| note_of(Some(now.plus_ms(UNUSED_MS)))));
    Ok(Plan {
        rests_on,
        notes: removed,
        needs_room: false,
        reply: StreamReply { members: lowest, ..StreamReply::default() },
    })
}
