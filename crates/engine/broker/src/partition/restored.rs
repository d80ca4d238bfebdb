//! The state with which a restored partition begins. It has no producers, no idempotency keys and no open transaction.

use std::sync::Arc;

use bytes::Bytes;
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Change, DropCause, QueueRecord, QueuesImage};
use highwater_tier::{Catalog, Manifest};
use highwater_types::wire::{self, DecodeError};
use highwater_types::{LogIndex, Offset, OffsetRange};

use super::deletions::DeletedBelow;
use super::state::{PartitionState, SharedProducers};
use super::transactions::{self, Transactions};
use super::{EXPIRED_NOTE, EXPIRY_NOTE, PartitionHandle, ProducerLimits};
use crate::queues::SharedQueues;
use crate::raft::GroupState;
use crate::restore::QueueGroups;

/// What the metadata says about a topic that is restored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    Open,
    /// The copy of a mirror.
    Copy,
    /// It was deleted, and comes back open.
    Deleted,
}

impl PartitionHandle {
    /// Returns the manifest by which the partition comes back without records: its end, and empty queues.
    pub(crate) fn outline(&self) -> Manifest {
        let committed = *self.reader.committed.borrow();
        let queues = outline_of(&self.queues.image(), committed);
        let gaps = self.remembered_gaps().iter().map(|gap| (gap.start, gap.end)).collect();
        Manifest { term: self.leadership().term.get(), committed, queues, gaps, ..Manifest::default() }
    }
}

/// Encodes the notes and the empty queues of an image. Its revision tells a restore whether they are newer than a manifest.
fn outline_of(image: &QueuesImage, end: Offset) -> Bytes {
    if image.revision().is_some() { image.emptied(end).to_bytes() } else { Bytes::new() }
}

/// Returns the offsets that come back.
pub(crate) fn records(manifest: &Manifest) -> OffsetRange {
    let readable = |offset: Option<Offset>| offset.unwrap_or_default().max(manifest.log_start);
    OffsetRange::new(readable(manifest.catalog.start()), readable(manifest.catalog.end()))
}

/// Returns the queues as they were stored.
pub(crate) fn queues(manifest: &Manifest) -> Result<QueuesImage, DecodeError> {
    decode_queues(&manifest.queues)
}

pub(super) fn decode_queues(bytes: &Bytes) -> Result<QueuesImage, DecodeError> {
    if bytes.is_empty() { Ok(QueuesImage::default()) } else { QueuesImage::from_bytes(bytes) }
}

/// Applies a change of the partition that no log entry has. The image keeps its revision, or gets the first one.
pub(super) fn amend(queues: &mut QueuesImage, change: Change) {
    amend_with(queues, &[QueueRecord::of_partition(change)]);
}

fn amend_with(queues: &mut QueuesImage, records: &[QueueRecord]) {
    if !records.is_empty() && !queues.replay_entry(LogIndex::new(0), records) {
        records.iter().for_each(|record| queues.replay(record));
    }
}

/// Returns the queues with which a partition continues. The stored ones are older than its first offset, its `outline` and the
/// metadata.
pub(crate) fn continued_queues(
    manifest: &Manifest,
    outline: &Manifest,
    groups: &QueueGroups,
    continues_at: Offset,
    role: Role,
) -> Result<QueuesImage, DecodeError> {
    let OffsetRange { start, end } = records(manifest);
    let outline = queues(outline)?;
    let mut image = queues(manifest)?;
    // Settings need not wait for any records, and an old time to live would delete those that the newer one keeps.
    let newer = Some(&outline).filter(|outline| outline.revision() > image.revision());
    let setup = groups.records_for(&image, newer, start);
    amend_with(&mut image, &setup);
    if let Some(newer) = newer {
        amend(&mut image, Change::Noted { notes: vec![(EXPIRY_NOTE, newer.notes().get(&EXPIRY_NOTE).cloned())] });
    }
    image = without(image, OffsetRange::new(Offset::ZERO, manifest.log_start));
    image = without(image, OffsetRange::new(end, continues_at));
    if role != Role::Copy && image.source_end().is_some() {
        // The standby has taken over since, and no mirror would release the queues again.
        for (start, end) in &manifest.gaps {
            image = without(image, OffsetRange::new(*start, *end));
        }
        amend(&mut image, Change::Following { source_end: None, delivered_below: Some(end) });
    }
    let last_id = outline.erased().last_id();
    if last_id > image.erased().last_id() {
        amend(&mut image, Change::Erased { erasure: Erasure { last_id, ..Erasure::default() } });
    }
    if role == Role::Deleted && image.notes().get(&EXPIRY_NOTE).is_some() {
        // It would be deleted again at once.
        amend(&mut image, Change::Noted { notes: vec![(EXPIRY_NOTE, None), (EXPIRED_NOTE, None)] });
    }
    Ok(image)
}

/// Returns the state before the gap, after the index of the last entry that it includes. It has the objects of `catalog`,
/// which are none if the records are copied into the log.
pub(crate) fn state(manifest: &Manifest, catalog: &Catalog, image: QueuesImage) -> Result<(u64, Bytes), DecodeError> {
    let (limits, queues, deleted_below) = (ProducerLimits::default(), SharedQueues::default(), DeletedBelow::default());
    let end = records(manifest).end;
    deleted_below.advance(manifest.log_start);
    *queues.lock() = image;
    let index = queues.lock().revision().map_or(0, LogIndex::get);
    let state = PartitionState::new(SharedProducers::new(limits), queues, deleted_below, limits);
    *state.catalog().lock() = Arc::new(Catalog { metadata: None, ..catalog.clone() });
    if !manifest.transactions.is_empty() {
        *state.transactions().lock() =
            wire::decode::<Transactions>(transactions::FORMAT, &manifest.transactions)?.below(end);
    }
    for (start, gap_end) in manifest.gaps.iter().filter(|(start, _)| *start < end) {
        state.gaps().lock().add(OffsetRange::new(*start, end.min(*gap_end)));
    }
    Ok((index, state.encode()))
}

fn without(mut queues: QueuesImage, lost: OffsetRange) -> QueuesImage {
    let records: Vec<QueueRecord> = endings(&queues, lost).collect();
    records.iter().for_each(|record| queues.replay(record));
    queues
}

/// Returns the records that end the leases, and the messages whose records are lost. A retry or a redrive of one could never
/// be delivered.
pub(super) fn endings(queues: &QueuesImage, lost: OffsetRange) -> impl Iterator<Item = QueueRecord> {
    queues.queues().flat_map(move |(group, queue)| {
        let ranges =
            queue.unfinished_in_log(lost.end).map(|range| range.intersection(lost)).filter(|range| !range.is_empty());
        let dropped = Change::Dropped { cause: DropCause::Absent, ranges: ranges.collect() };
        [dropped, Change::HandedOver { handover: None }].map(|change| QueueRecord { group: group.clone(), change })
    })
}

#[cfg(test)]
mod tests {
    use highwater_groups::queue::{DeathCause, GroupId};
    use highwater_types::Timestamp;

    use super::*;

    #[test]
    fn a_dead_letter_stays_only_with_its_record() {
        let (group, mut stored) = (GroupId::new("mail").unwrap(), QueuesImage::default());
        let [uploaded, lost, retained, end] = [1, 5, 6, 100].map(|value| Offset::new(value).unwrap());
        let mut replay = |change| stored.replay(&QueueRecord { group: group.clone(), change });
        replay(Change::Configured { config: Box::default(), start: Offset::ZERO });
        for offset in [uploaded, lost, retained] {
            replay(Change::Died {
                offset,
                attempts: 1,
                cause: DeathCause::Rejected,
                at: Timestamp::default(),
                attempt: None,
            });
        }
        replay(Change::Retained { offset: retained, record: Bytes::from_static(b"record") });
        let restored = without(stored, OffsetRange::new(lost, end));
        let queue = restored.queue(&group).unwrap();
        assert!(queue.dead(OffsetRange::new(Offset::ZERO, end)).map(|(offset, _)| offset).eq([uploaded, retained]));
        assert!(!queue.is_done(Offset::ZERO) && !queue.is_done(end));
    }
}
