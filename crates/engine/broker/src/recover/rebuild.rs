//! Writes a log anew: its intact entries, gaps and blank entries in place of the others, and a checkpoint of the result.
//!
//! Every entry keeps its index, because checkpoints, queues and manifests refer to it. Where the bucket has the records of a
//! hole, the new log begins after that hole, and nothing is lost.

use bytes::Bytes;
use highwater_groups::consumer::{self, GroupsImage};
use highwater_groups::transaction::Phase;
use highwater_metadata::{MetadataImage, record};
use highwater_storage::inspect::Piece;
use highwater_storage::{Boundary, Entry, EntryKind, Log, LogOptions, NewEntry};
use highwater_tier::Manifest;
use highwater_types::batch::{self, BatchHeader};
use highwater_types::{EntryId, LogIndex, Offset, OffsetRange, Term, Timestamp};

use super::scan::Scan;
use super::{Group, Mode, Outcome, RecoverError, Result, StoppedNode};
use crate::controller::MetadataState;
use crate::coordinator;
use crate::partition::salvage::Tables;
use crate::peer::ClusterLevel;
use crate::raft::{GroupState, offline};

struct Rebuild<'a> {
    node: &'a StoppedNode,
    scan: &'a Scan,
    /// `None` in a dry run.
    log: Option<Log>,
    state: Box<dyn GroupState>,
    /// Empty unless the log has records.
    tables: Tables,
    /// The position after which the new log begins.
    start: Option<(EntryId, Offset)>,
    next: EntryId,
    next_offset: Offset,
    /// The time of the last batch. A later one in a gap would delay retention.
    time: Timestamp,
    has_lost_state: bool,
    /// The number of intact records that are dropped, because their commit is not proven.
    withheld: u64,
    outcome: Outcome,
}

impl StoppedNode {
    /// Replaces a log by one that has this node as its only member, in a term above `known_term`. Also returns its state.
    pub(super) fn rebuild(
        &self,
        group: Group<'_>,
        scan: &Scan,
        known_term: u64,
        mode: Mode,
    ) -> Result<(Outcome, Bytes)> {
        let manifest = self.manifest(group)?.unwrap_or_default();
        let term =
            self.new_term(group.key, known_term.max(manifest.term).max(scan.last.unwrap_or_default().term.get()))?;
        let mut rebuild = Rebuild::new(self, group, scan, &manifest)?;
        if mode == Mode::Change {
            rebuild.log = Some(self.begin_copy(group, scan.bytes)?);
            offline::begin_term(&self.data, group.key, term, self.identity.node)?;
        }
        rebuild.copy(term)?;
        rebuild.end(group, term, manifest.committed)?;
        let state = rebuild.state.encode();
        if let Some(log) = &rebuild.log {
            rebuild.start.map_or(Ok(()), |(id, _)| log.purge_through(id))?;
            offline::write_checkpoint(log, rebuild.boundary(), state.clone())?;
            log.close()?;
            self.data.replace_log(group.key)?;
        }
        Ok((rebuild.outcome, state))
    }

    fn begin_copy(&self, group: Group<'_>, needed: u64) -> Result<Log> {
        let free = self.data.space()?.free_bytes;
        if free < needed {
            return Err(RecoverError::NoSpace { of: group.name(), needed, free });
        }
        let mut options = LogOptions::default();
        options.segment_bytes_max =
            group.topic.map_or(options.segment_bytes_max, |topic| topic.settings.segment_bytes());
        Ok(self.data.begin_replacement(group.key, options)?)
    }
}

/// Returns the batches that skip a range, each with its number of offsets.
pub(crate) fn gaps(mut offsets: OffsetRange, time: Timestamp) -> impl Iterator<Item = (Bytes, u32)> {
    std::iter::from_fn(move || {
        let gap = batch::gap(offsets, time)?;
        let count = BatchHeader::read(&gap).ok()?.last_offset_delta + 1;
        offsets.start = offsets.start.saturating_add(count.into());
        Some((gap, count))
    })
}

/// Returns the entry after which transactional ids get new producer ids, because partitions may have seen later epochs of the
/// old ones. An id stays if its transaction may be committed and still needs markers.
fn forget_transactional_ids(image: &GroupsImage) -> Option<Bytes> {
    let ids = image.transactional_ids().iter();
    let ids = ids.filter(|(_, status)| !matches!(status.phase, Phase::Acking(_) | Phase::Ending { is_commit: true }));
    let records: Vec<_> =
        ids.map(|(id, _)| consumer::record::GroupRecord::TransactionChanged { id: id.clone(), status: None }).collect();
    (!records.is_empty()).then(|| consumer::record::encode(&records))
}

impl<'a> Rebuild<'a> {
    fn new(node: &'a StoppedNode, group: Group<'_>, scan: &'a Scan, manifest: &Manifest) -> Result<Self> {
        let (partition, tables) = Tables::with_state();
        let mut state = match group.topic {
            Some(_) if group.has_records() => partition,
            Some(_) => coordinator::empty_state(),
            None => Box::new(MetadataState::new(ClusterLevel::default()).0),
        };
        if scan.saved.seen.is_some() {
            state.restore(&scan.saved.state)?;
        }
        tables.adopt(manifest)?;
        Ok(Self {
            node,
            scan,
            log: None,
            state,
            tables,
            start: scan.remains.start.as_ref().map(|start| (start.id, start.next_offset)),
            next: EntryId::default(),
            next_offset: Offset::ZERO,
            time: Timestamp::default(),
            has_lost_state: false,
            withheld: 0,
            outcome: Outcome { name: group.name(), is_changed: true, ..Outcome::default() },
        })
    }

    fn copy(&mut self, term: Term) -> Result<()> {
        if self.scan.last.is_none() {
            self.start = Some((EntryId { term, index: self.last_in_state().unwrap_or_default() }, Offset::ZERO));
        }
        if let Some(start) = self.boundary() {
            self.log.as_ref().map_or(Ok(()), |log| log.reset(&start))?;
            (self.next, self.next_offset) = (EntryId { index: start.id.index.next(), ..start.id }, start.next_offset);
            self.has_lost_state = !self.is_saved(start.id.index);
        }
        let mut pieces = self.scan.remains.pieces();
        while let Some(piece) = pieces.read()? {
            match piece {
                Piece::Entry(entry) => self.keep(entry)?,
                Piece::Hole { entries, offsets } => {
                    let last = LogIndex::new(self.next.index.get() + entries - 1);
                    self.has_lost_state |= !self.is_saved(last);
                    if offsets.end <= self.tables.uploaded() || entries > 1 {
                        self.leave_to_bucket(offsets.end)?;
                    }
                    let lost = self.skip_to(offsets.end)?;
                    self.outcome.lost.extend((!lost.is_empty()).then_some(lost));
                    self.pad_through(Some(last))?;
                }
            }
        }
        Ok(())
    }

    fn keep(&mut self, mut entry: Entry) -> Result<()> {
        self.apply(&entry)?;
        if entry.kind == EntryKind::Data
            && let Ok(header) = BatchHeader::read(&entry.payload)
        {
            self.time = header.max_timestamp;
            if self.scan.doubts.covers(&header) {
                let is_committed = self.tables.is_committed(&header).filter(|_| self.is_saved(entry.id.index));
                if is_committed != Some(true) {
                    entry.payload = batch::empty_batch(header).unwrap_or_default();
                }
                self.withheld += is_committed.map_or(header.record_count.into(), |_| 0);
            }
        }
        self.write(entry)
    }

    /// Adds the entries of the new term.
    fn end(&mut self, group: Group<'_>, term: Term, committed: Offset) -> Result<()> {
        (self.next.term, self.time) = (term, self.node.options.now);
        let reached = committed.max(self.scan.saved.next_offset).max(self.tables.uploaded()).max(self.next_offset);
        self.pad_through(self.last_in_state())?;
        if !self.scan.remains.is_end_known || self.next_offset < reached {
            self.has_lost_state = true;
            if group.has_records() {
                self.leave_to_bucket(reached)?;
                self.outcome.skipped = Some(self.skip_to(reached.saturating_add(self.node.options.skip))?);
            }
        }
        let notes = &mut self.outcome.notes;
        notes.extend(self.has_lost_state.then(|| group.state_loss().to_owned()));
        if self.withheld > 0 {
            notes.push(format!("intact records are dropped, as their transactions may be aborted: {}", self.withheld));
        }
        if self.has_lost_state && group.topic.is_none() {
            let records = self.node.mend_metadata(&MetadataImage::from_bytes(&self.state.encode())?, notes)?;
            self.add(EntryKind::Metadata, (record::encode(&records), 0))?;
        } else if self.has_lost_state
            && !group.has_records()
            && let Some(payload) = forget_transactional_ids(&GroupsImage::from_bytes(&self.state.encode())?)
        {
            self.add(EntryKind::Groups, (payload, 0))?;
        }
        self.add(EntryKind::Membership, (self.membership(), 0))
    }

    /// Skips the offsets up to `end` that are in the bucket, and lets the log begin after them.
    fn leave_to_bucket(&mut self, end: Offset) -> Result<()> {
        for gap in gaps(OffsetRange::new(self.next_offset, end.min(self.tables.uploaded())), self.time) {
            let entry = self.entry(EntryKind::Data, gap);
            self.start = Some((entry.id, entry.next_offset()));
            self.write(entry)?;
        }
        Ok(())
    }

    fn skip_to(&mut self, end: Offset) -> Result<OffsetRange> {
        let offsets = OffsetRange::new(self.next_offset, end);
        if !offsets.is_empty() && self.is_saved(self.next.index) {
            self.tables.note_gap(offsets);
        }
        gaps(offsets, self.time).try_for_each(|gap| self.add(EntryKind::Data, gap))?;
        Ok(offsets)
    }

    fn pad_through(&mut self, last: Option<LogIndex>) -> Result<()> {
        while Some(self.next.index) <= last {
            self.add(EntryKind::Blank, (Bytes::new(), 0))?;
        }
        Ok(())
    }

    fn entry(&self, kind: EntryKind, (payload, record_count): (Bytes, u32)) -> Entry {
        Entry { id: self.next, kind, base_offset: self.next_offset, record_count, payload }
    }

    fn add(&mut self, kind: EntryKind, content: (Bytes, u32)) -> Result<()> {
        let entry = self.entry(kind, content);
        self.apply(&entry)?;
        self.write(entry)
    }

    fn apply(&mut self, entry: &Entry) -> Result<()> {
        match entry.joined() {
            Some(run) => self.has_lost_state |= !self.is_saved(run.last),
            None if self.is_saved(entry.id.index) || matches!(entry.kind, EntryKind::Blank | EntryKind::Membership) => {
            }
            None => self.state.apply(entry)?,
        }
        Ok(())
    }

    fn write(&mut self, entry: Entry) -> Result<()> {
        (self.next, self.next_offset) = (EntryId { index: entry.next_index(), ..entry.id }, entry.next_offset());
        if let Some(log) = &self.log {
            let Entry { id, kind, payload, base_offset, .. } = entry;
            log.append(
                &[NewEntry { id, kind, payload, expected_base_offset: Some(base_offset) }],
                self.node.options.now,
                None,
            )?;
        }
        Ok(())
    }

    /// Returns whether the old checkpoint includes an entry.
    fn is_saved(&self, index: LogIndex) -> bool {
        self.scan.saved.seen.is_some_and(|seen| index <= seen.index)
    }

    /// Returns the last index that a part of the state includes. It would ignore new entries up to there.
    fn last_in_state(&self) -> Option<LogIndex> {
        self.scan.saved.seen.map(|seen| seen.index).max(self.tables.queues_revision())
    }

    fn membership(&self) -> Bytes {
        offline::sole_membership(self.node.identity.node, &[])
    }

    fn boundary(&self) -> Option<Boundary> {
        self.start.map(|(id, next_offset)| Boundary { id, next_offset, membership: Some((id, self.membership())) })
    }
}
