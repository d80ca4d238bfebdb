//! What is left of a damaged log: its intact entries in order, and the holes between them.
//!
//! A frame has its index, and a batch its offset. So what follows a hole tells which indexes and offsets it took.
//!
//! Invariant: the pieces have consecutive indexes and offsets, and their terms do not decrease.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use highwater_types::{EntryId, LogIndex, Offset, OffsetRange};

use super::{FrameDump, SegmentDump, segment};
use crate::disk::Disk;
use crate::frame::FrameError;
use crate::log::manifest::{Manifest, SegmentFacts, Tail};
use crate::log::{FileName, SegmentHeader, SegmentHeaderError};
use crate::{Boundary, DataDir, Entry, EntryKind, FileError, LogKey, MembershipEntry, OpenLogError, files};

/// The most offsets that one entry takes.
const ENTRY_OFFSETS_MAX: u64 = 1 << 31;

/// A part of a log.
#[derive(Clone, Debug)]
pub enum Piece {
    /// An intact entry.
    Entry(Entry),
    /// Entries that cannot be read.
    Hole {
        /// Their number.
        entries: u64,
        /// The offsets that they took.
        offsets: OffsetRange,
    },
}

/// The files of a log that is not open.
#[derive(Debug)]
pub struct Remains {
    disk: Arc<dyn Disk>,
    /// In the order of their entries.
    parts: Vec<Part>,
    /// The position after which the entries begin; `None` if none were purged.
    pub start: Option<Boundary>,
    /// False if the log may have had entries after the last piece.
    pub is_end_known: bool,
}

/// A segment that exists, or that the manifest lists.
#[derive(Debug)]
struct Part {
    /// `None` if the file is missing or belongs elsewhere.
    path: Option<PathBuf>,
    header: Option<SegmentHeader>,
    facts: Option<SegmentFacts>,
    base: (LogIndex, Offset),
    /// The position after its last entry, if that is known. Later frames were truncated.
    end: Option<(LogIndex, Offset)>,
}

impl Remains {
    /// Finds the segments of a log: by its manifest, and without one by their headers.
    ///
    /// # Errors
    /// When the disk fails, or a file has a newer format.
    pub fn find(data: &DataDir, key: LogKey) -> Result<Self, OpenLogError> {
        let (disk, dir) = (Arc::clone(data.disk()), data.log_path(key));
        let manifest = match Manifest::read(&*disk, &dir.join(FileName::Manifest.to_string())) {
            Err(error) if error.is_damage() => None,
            read => read?.filter(|manifest| manifest.key == key),
        };
        let listed = |facts: &SegmentFacts| Part {
            path: None,
            header: None,
            facts: Some(*facts),
            base: (facts.base_index, facts.base_offset),
            end: None,
        };
        let mut parts: Vec<Part> = manifest.iter().flat_map(|manifest| &manifest.segments).map(listed).collect();
        let listed_end = parts.last().and_then(Part::listed_end);
        for file in files::list(&*disk, &dir)? {
            let Some(FileName::Segment(number)) = FileName::parse(&file.name) else { continue };
            let path = number.segment_path(&dir);
            let header = match segment(&*disk, &path)?.header {
                Err(error @ SegmentHeaderError::Newer(_)) => return Err(OpenLogError::header(&path, error)),
                Ok(header) if (header.key, header.number) != (key, number) => continue,
                header => header.ok(),
            };
            // The manifest may be older than the log.
            let is_later =
                |base| manifest.as_ref().is_none_or(|it| number >= it.next_segment && Some(base) >= listed_end);
            if let Some(part) = parts.iter_mut().find(|part| part.facts.is_some_and(|facts| facts.number == number)) {
                (part.path, part.header) = (Some(path), header);
            } else if let Some(base) =
                header.as_ref().map(|it| (it.base_index, it.base_offset)).filter(|it| is_later(*it))
            {
                parts.push(Part { path: Some(path), header, facts: None, base, end: None });
            }
        }
        parts.sort_by_key(|part| part.base.0);
        let is_end_known = manifest.as_ref().is_some_and(|manifest| manifest.tail != Tail::Open)
            && parts.iter().all(|part| part.facts.is_some())
            && !data.is_incomplete(key);
        let mut end = listed_end.filter(|_| is_end_known);
        parts.iter_mut().rev().for_each(|part| part.end = end.replace(part.base));
        let start = start_of(manifest, parts.first().and_then(|part| part.header.clone()));
        Ok(Self { disk, parts, start, is_end_known })
    }

    /// Reads the log from [`Remains::start`] on.
    pub fn pieces(&self) -> Pieces<'_> {
        Pieces {
            disk: &*self.disk,
            parts: self.parts.iter(),
            current: None,
            ready: VecDeque::new(),
            unplaced: Vec::new(),
            last: self.start.as_ref().map(|start| start.id),
            next_offset: self.start.as_ref().map_or(Offset::ZERO, |start| start.next_offset),
            membership: self.start.as_ref().and_then(|start| start.membership.clone()),
        }
    }
}

impl Part {
    fn listed_end(&self) -> Option<(LogIndex, Offset)> {
        self.facts.map(|facts| (facts.end.last.index.next(), facts.end.next_offset))
    }
}

fn start_of(manifest: Option<Manifest>, first: Option<SegmentHeader>) -> Option<Boundary> {
    if let Some(Manifest { purged, log_start, membership, .. }) = manifest {
        return Some(Boundary { id: purged?, next_offset: log_start, membership });
    }
    let SegmentHeader { previous, base_offset, membership, .. } = first?;
    Some(Boundary { id: previous?, next_offset: base_offset, membership })
}

/// A reader of [`Remains`]. Its public fields describe the end of the log once it has returned all pieces.
pub struct Pieces<'a> {
    disk: &'a dyn Disk,
    parts: std::slice::Iter<'a, Part>,
    current: Option<(&'a Part, Option<SegmentDump>)>,
    ready: VecDeque<Piece>,
    /// A hole and what follows it, until an offset is known again.
    unplaced: Vec<Piece>,
    /// The last entry. A hole has the term of the entry before it.
    pub last: Option<EntryId>,
    /// The offset after the last known record.
    pub next_offset: Offset,
    /// The last intact membership.
    pub membership: Option<MembershipEntry>,
}

impl<'a> Pieces<'a> {
    /// Returns the next piece.
    ///
    /// # Errors
    /// When the disk fails, or an entry has a newer format.
    pub fn read(&mut self) -> Result<Option<Piece>, OpenLogError> {
        while self.ready.is_empty() {
            if let Some((part, frames)) = &mut self.current {
                let part = *part;
                match frames.as_mut().and_then(Iterator::next).transpose()? {
                    Some(frame) => self.take(part, frame)?,
                    None => self.leave(part),
                }
            } else if let Some(part) = self.parts.next() {
                self.enter(part)?;
            } else {
                self.reach((self.next_index(), self.next_offset));
                break;
            }
        }
        Ok(self.ready.pop_front())
    }

    fn enter(&mut self, part: &'a Part) -> Result<(), FileError> {
        let mut frames = part.path.as_ref().map(|path| segment(self.disk, path)).transpose()?;
        if let (Some(frames), None, Some(facts)) = (&mut frames, &part.header, &part.facts) {
            frames.start_without_header(facts)?;
        }
        self.reach(part.base);
        self.membership = self.membership.take().max(part.header.as_ref().and_then(|header| header.membership.clone()));
        self.current = Some((part, frames));
        Ok(())
    }

    fn leave(&mut self, part: &Part) {
        self.current = None;
        if let Some(end) = part.end.or(part.listed_end()) {
            self.reach(end);
        }
    }

    /// Takes a frame if it is intact and continues the log.
    fn take(&mut self, part: &Part, frame: FrameDump) -> Result<(), OpenLogError> {
        let header = match frame.header {
            Ok(header) => header,
            Err(FrameError::Newer(newer)) => {
                return Err(OpenLogError::NewerEntry { file: part.path.clone().unwrap_or_default(), newer });
            }
            Err(_) => return Ok(()),
        };
        let (joined, count) = (frame.joined(), u64::from(header.record_count));
        let last = EntryId { index: joined.map_or(header.id.index, |run| run.last), ..header.id };
        let is_behind = self.last.is_some_and(|before| last.index <= before.index || last.term < before.term);
        if is_behind || part.end.is_some_and(|(end, _)| header.id.index >= end) || frame.is_batch_sound() == Some(false)
        {
            return Ok(());
        }
        // The log may begin inside a run of joined entries.
        let id = EntryId { index: header.id.index.max(self.next_index()), ..header.id };
        let end = joined.map(|run| run.next_offset).or(frame.batch.map(|batch| batch.next_offset()));
        let mut entry =
            Entry { id, kind: header.kind, base_offset: self.next_offset, record_count: 0, payload: frame.payload };
        if let Some(end) = end {
            let base = Offset::new(end.get().saturating_sub(count)).filter(|_| id == header.id);
            if !self.reach((id.index, base.unwrap_or(self.next_offset))) {
                return Ok(());
            }
            entry.base_offset = std::mem::replace(&mut self.next_offset, end);
            entry.record_count = u32::try_from(end.records_since(entry.base_offset)).unwrap_or(u32::MAX);
        }
        if entry.kind == EntryKind::Membership {
            self.membership = Some((id, entry.payload.clone()));
        }
        self.skip_to(id.index);
        self.last = Some(last);
        match self.unplaced.is_empty() {
            true => self.ready.push_back(Piece::Entry(entry)),
            false => self.unplaced.push(Piece::Entry(entry)),
        }
        Ok(())
    }

    fn next_index(&self) -> LogIndex {
        self.last.map_or(LogIndex::new(0), |last| last.index.next())
    }

    fn skip_to(&mut self, index: LogIndex) {
        let entries = index.get().saturating_sub(self.next_index().get());
        if entries > 0 {
            self.unplaced.push(Piece::Hole { entries, offsets: OffsetRange::new(self.next_offset, self.next_offset) });
            self.last = Some(EntryId { index: LogIndex::new(index.get() - 1), ..self.last.unwrap_or_default() });
        }
    }

    /// Moves to an entry whose offset is known, and gives the missing offsets to the holes. Returns whether that fits.
    fn reach(&mut self, (index, offset): (LogIndex, Offset)) -> bool {
        if index < self.next_index() || offset < self.next_offset {
            return false;
        }
        self.skip_to(index);
        for mut piece in self.unplaced.drain(..) {
            match &mut piece {
                Piece::Entry(entry) => entry.base_offset = self.next_offset,
                Piece::Hole { entries, offsets } => {
                    let end = self.next_offset.saturating_add(entries.saturating_mul(ENTRY_OFFSETS_MAX)).min(offset);
                    *offsets = OffsetRange::new(std::mem::replace(&mut self.next_offset, end), end);
                }
            }
            self.ready.push_back(piece);
        }
        self.next_offset == offset
    }
}
