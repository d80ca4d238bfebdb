//! The records of a sorted set: one for each `ZADD`, written after its notes. A standby and a bucket get records at once and
//! notes only with the acks, so a job that has just moved into a set would otherwise be lost (`docs/adr/198`).
//!
//! Invariant: the notes include the records before the offset in [`INCLUDED`]. After a failover or a restore, that note stays
//! behind until the later records are added again.
//!
//! A standby that finds records deleted saves the members of the source's set in their place. They are added first.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_api_core::Result;
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_queues::LocalQueue;
use highwater_broker::partition::{SAVED_MEMBER_NOTES, View, keys_beginning_with};
use highwater_groups::queue::limits::NOTES_BYTES_MAX;
use highwater_groups::queue::notes::{Note, Notes};
use highwater_proto::v1;
use highwater_types::{Offset, OffsetRange, RecordId};

use super::expiry::Plan;
use super::log::offset_of;
use super::values::{insert, member_at};
use super::{Leader, Log, trim};
use crate::RedisService;
use crate::streams::calls::InsertMembers;
use crate::streams::values::{VALUE_BYTES_MAX, member_bytes};
use crate::streams::{Keep, References, Trim};

/// It sorts after the members, so a standby that adopts notes in several steps gets it last.
const INCLUDED: Bytes = Bytes::from_static(b"u");
/// The time for which a record is kept, so that a standby can copy it. A bucket gets deleted records too.
const KEPT_MS: i64 = 60_000;
/// The time after a record by which a removal that has overlapped with it is committed.
const OVERLAP_MAX: Duration = Duration::from_millis(100);
/// The most records that one step adds again.
const RECORDS_MAX: usize = 1_000;

fn included_below(notes: &Notes) -> Offset {
    let bytes = notes.get(&INCLUDED).and_then(|note| note.first_chunk().copied());
    bytes.and_then(|bytes| Offset::new(u64::from_be_bytes(bytes))).unwrap_or_default()
}

fn note_of(included_below: Offset) -> Note {
    (INCLUDED, Some(Bytes::copy_from_slice(&included_below.get().to_be_bytes())))
}

/// Adds the members that a set lacks, and deletes its old records. Returns whether it lacks none.
pub(super) async fn look_after(service: &RedisService, replica: &LocalReplica) -> Result<bool> {
    let queue = LocalQueue::without_group(replica.handle.clone())?;
    let leader = Leader { service, replica, queue: &queue };
    if !leader.add_lacking().await? {
        return Ok(false);
    }
    if Log::of_stream(&replica.handle).length() > 0 {
        leader.include_records(replica.handle.watermarks().committed).await?;
        leader.delete_old_records().await?;
    }
    Ok(true)
}

/// Notes soon that the set includes a new record, unless a later change does. Its members may have been removed before it
/// was stored, and would come back even after an orderly stop.
pub(super) fn after_record(service: &RedisService, replica: &LocalReplica) {
    let end = replica.handle.watermarks().committed;
    let node = service.as_node();
    let replica = replica.clone();
    service.shutdown.spawn_background(async move {
        tokio::time::sleep(OVERLAP_MAX).await;
        let included = async {
            let queue = LocalQueue::without_group(replica.handle.clone())?;
            Leader { service: &node, replica: &replica, queue: &queue }.include_records(end).await
        };
        let _left_to_the_sweep = replica.handle.scope().run(included).await;
    });
}

impl Leader<'_> {
    /// A copy has to stay as its source makes it.
    fn is_copy(&self) -> bool {
        self.replica.topic.as_copy().is_some() || self.replica.handle.source_end().is_some()
    }

    /// Returns the records from before a failover or a restore that the notes may lack.
    fn lacking(&self, notes: &Notes) -> Option<OffsetRange> {
        let handle = &self.replica.handle;
        let start = included_below(notes).max(handle.watermarks().log_start);
        let end = handle.inherited_below();
        (start < end).then(|| OffsetRange::new(start, end))
    }

    /// Returns the note that goes with each change, so that a restore does not add the members again that it has removed.
    pub(super) fn included_note(&self, notes: &Notes) -> Option<Note> {
        let end = self.replica.handle.watermarks().committed;
        // During a failover, a copy takes removals before its lacking members are added.
        let lacks_none = !self.is_copy() && self.lacking(notes).is_none();
        (lacks_none && end > included_below(notes)).then(|| note_of(end))
    }

    /// Writes that note by itself, unless it has reached `end`.
    async fn include_records(&self, end: Offset) -> Result<()> {
        if included_below(&self.replica.handle.notes()) >= end {
            return Ok(());
        }
        let plan = |notes: &Notes| Ok(Plan { notes: Vec::from_iter(self.included_note(notes)), ..Plan::default() });
        Box::pin(self.change_notes(&plan)).await
    }

    /// Adds the members that the notes may lack. Returns false if some may have to wait, for a failover or for room.
    pub(super) async fn add_lacking(&self) -> Result<bool> {
        if self.is_copy() {
            return Ok(false);
        }
        while saved_keys(&self.replica.handle.notes()).next().is_some() {
            if !Box::pin(self.change_notes(&|notes| Ok(plan_for_saved(notes)))).await? {
                return Ok(false);
            }
        }
        while let Some(lacking) = self.lacking(&self.replica.handle.notes()) {
            if !Box::pin(self.add_first_of(lacking)).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns false if the set has no room for the members.
    async fn add_first_of(&self, lacking: OffsetRange) -> Result<bool> {
        let records = self.log().within(View::Committed, lacking, RECORDS_MAX, RecordId::MAX).await?;
        let joined = Joined::of(&records, lacking.end);
        let plan = |notes: &Notes| {
            // Another call has done this step.
            if self.lacking(notes) != Some(lacking) {
                return Ok(Plan { reply: true, ..Plan::default() });
            }
            Ok(joined.plan(notes))
        };
        let has_room = self.change_notes(&plan).await?;
        if has_room && joined.end == lacking.end {
            tracing::info!(topic = %self.replica.topic.name, "a sorted set has its members from before the failover or restore");
        }
        Ok(has_room)
    }

    /// Deletes the old records. The notes must lack none.
    async fn delete_old_records(&self) -> Result<()> {
        let ms = u64::try_from(self.service.clock.now().as_ms().saturating_sub(KEPT_MS)).unwrap_or(0);
        let keep = Keep::From { id: RecordId { ms, sequence: 0 } };
        trim::trim(self.service, self.replica, Trim { keep, lazy_max: None, references: References::Keep }).await?;
        Ok(())
    }
}

fn saved_keys(notes: &Notes) -> impl Iterator<Item = &Bytes> {
    notes.range(keys_beginning_with(SAVED_MEMBER_NOTES)).map(|(key, _)| key)
}

/// Returns the plan that adds the first saved members. Its reply tells whether the set has room.
fn plan_for_saved(notes: &Notes) -> Plan<bool> {
    let mut plan = Plan::default();
    let mut members = Vec::new();
    let mut bytes = 0;
    for key in saved_keys(notes) {
        bytes += member_bytes(key);
        if bytes > VALUE_BYTES_MAX && !plan.notes.is_empty() {
            break;
        }
        members.extend(member_at(key));
        plan.rests_on.push(key.clone());
        plan.notes.push((key.clone(), None));
    }
    add_to(&mut plan, notes, &members, false);
    if_it_fits(plan, notes)
}

fn add_to(plan: &mut Plan<bool>, notes: &Notes, members: &[(u64, Bytes)], keeps_scores: bool) {
    let part = insert(notes, members, keeps_scores);
    plan.rests_on.extend(part.rests_on);
    plan.notes.extend(part.notes);
}

/// Returns the plan with the reply true, or one that changes nothing.
fn if_it_fits(plan: Plan<bool>, notes: &Notes) -> Plan<bool> {
    // The growth is right only if no key is repeated.
    let distinct = Vec::from_iter(BTreeMap::from_iter(plan.notes));
    let growth = notes.growth(&distinct);
    if growth > 0 && notes.bytes() + growth > NOTES_BYTES_MAX {
        return Plan::default();
    }
    Plan { notes: distinct, reply: true, ..plan }
}

/// The members of some records, with no more bytes than one command may have.
struct Joined {
    /// Each with its score, and with true if a score that it has already stays.
    members: BTreeMap<Bytes, (u64, bool)>,
    /// The offset after these records.
    end: Offset,
}

impl Joined {
    /// Takes the first records. `end` is the offset after them if there are none.
    fn of(records: &[v1::Record], end: Offset) -> Self {
        let mut joined = Self { members: BTreeMap::new(), end };
        let mut bytes = 0;
        for record in records {
            // A client of another protocol may have written to the topic.
            let InsertMembers { members, keeps_scores } =
                record.value.as_deref().and_then(InsertMembers::from_record).unwrap_or_default();
            let added_bytes: usize = members.iter().map(|(_, member)| member_bytes(member)).sum();
            if bytes > 0 && bytes + added_bytes > VALUE_BYTES_MAX {
                break;
            }
            joined.end = offset_of(record).saturating_add(1);
            if added_bytes > VALUE_BYTES_MAX {
                continue;
            }
            bytes += added_bytes;
            for (score, member) in members {
                let entry = joined.members.entry(member).or_insert((score, keeps_scores));
                if !keeps_scores {
                    *entry = (score, false);
                }
            }
        }
        joined
    }

    /// The reply tells whether the set has room.
    fn plan(&self, notes: &Notes) -> Plan<bool> {
        let mut plan = Plan { rests_on: vec![INCLUDED], notes: vec![note_of(self.end)], ..Plan::default() };
        for keeps_scores in [false, true] {
            let members = self.members.iter().filter(|(_, (_, keeps))| *keeps == keeps_scores);
            let members: Vec<_> = members.map(|(member, (score, _))| (*score, member.clone())).collect();
            add_to(&mut plan, notes, &members, keeps_scores);
        }
        if_it_fits(plan, notes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_joined_in_order_and_those_of_other_clients_are_passed() {
        let zadd = |score, member: Bytes, keeps_scores| {
            InsertMembers { members: vec![(score, member)], keeps_scores }.to_record()
        };
        let values = [
            zadd(1, "a".into(), true),
            zadd(2, "a".into(), false),
            zadd(3, "a".into(), true),
            Bytes::from("text"),
            zadd(4, "b".into(), true),
            zadd(5, "b".into(), true),
            zadd(6, vec![0; VALUE_BYTES_MAX - 64].into(), true),
        ];
        let record = |(offset, value)| v1::Record { offset, value: Some(value), ..v1::Record::default() };
        let records: Vec<_> = (0..).zip(values).map(record).collect();
        let joined = Joined::of(&records, Offset::MAX);
        assert_eq!(Vec::from_iter(joined.members), [("a".into(), (2, false)), ("b".into(), (4, true))]);
        assert_eq!(joined.end.get(), 6);
        assert_eq!(Joined::of(&records[6..], Offset::MAX).members.len(), 1);
        assert_eq!(records[0].value.as_deref(), Some(&b"\x01\x0A\x05\x08\x01\x12\x01a\x10\x01"[..]));
    }
}
