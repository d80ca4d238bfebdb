//! Finds the intact frames of a segment that may be damaged, and copies them for the repair of another replica.
//!
//! Never: reads a frame through a map, where a bad sector would end the process, or trusts an earlier verification.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use highwater_types::{LogIndex, Term};

use super::scan::Window;
use super::segment::Segment;
use super::{Inner, Log};
use crate::disk::BLOCK_BYTES;
use crate::error::{FileError, FileStep};
use crate::files::if_exists;
use crate::frame::{FRAME_ALIGN, FRAME_HEADER_BYTES, FrameHeader};
use crate::{EntryKind, Joined};

/// The seed of the checksums in a copy.
const COPY_SALT: u32 = 0;

/// A frame whose checksum is correct.
#[derive(Clone)]
pub(super) struct Intact {
    pub(super) header: FrameHeader,
    pub(super) payload: Bytes,
    pub(super) joined: Option<Joined>,
}

impl Intact {
    fn verify(bytes: &[u8], salt: u32) -> Option<Self> {
        let header = FrameHeader::verify(bytes, salt).ok()?;
        let payload = Bytes::copy_from_slice(header.payload(bytes));
        let joined =
            if header.kind == EntryKind::Joined { Some(Joined::decode(header.id.index, &payload)?) } else { None };
        Some(Self { header, payload, joined })
    }

    fn last(&self) -> LogIndex {
        self.joined.map_or(self.header.id.index, |joined| joined.last)
    }

    /// Takes frames from a result of [`Log::copy_entries`], up to the one that stands for an entry.
    pub(super) fn take(copy: &mut Bytes, index: LogIndex) -> Option<Self> {
        loop {
            let frame = Self::verify(copy, COPY_SALT).filter(|frame| frame.header.id.index <= index)?;
            copy.advance(FRAME_HEADER_BYTES + frame.payload.len());
            if frame.last() >= index {
                return Some(frame);
            }
        }
    }
}

/// Reads the intact frames of a segment in order.
pub(super) struct IntactFrames {
    segment: Arc<Segment>,
    /// `None` if the file is missing.
    window: Option<Window>,
    position: u64,
    current: Option<Intact>,
}

impl IntactFrames {
    pub(super) fn open(log: &Inner, segment: &Arc<Segment>, position: u64) -> Result<Self, FileError> {
        log.write_tail(segment)?;
        let path = &segment.path;
        let file = if_exists(log.disk.open_read_only(path)).map_err(FileError::io(FileStep::Open, path))?;
        let window = file.map(|file| Window::new(&file, path)).transpose()?;
        Ok(Self { segment: Arc::clone(segment), window, position, current: None })
    }

    /// Returns the frame that stands for an entry, if it is intact. The index must not decrease from call to call.
    pub(super) fn get(&mut self, index: LogIndex) -> Option<Intact> {
        while self.current.as_ref().is_none_or(|frame| frame.last() < index) {
            self.current = Some(self.search()?);
        }
        self.current.clone().filter(|frame| frame.header.id.index <= index)
    }

    fn search(&mut self) -> Option<Intact> {
        let (window, segment) = (self.window.as_mut()?, &*self.segment);
        while self.position < segment.readable().min(window.size()) {
            let read = read_frame(window, segment, self.position).or_else(|_| {
                // The bad block may be anywhere in a large read.
                window.set_step(BLOCK_BYTES);
                read_frame(window, segment, self.position)
            });
            match read {
                Ok(Some(frame)) => {
                    self.position += frame.header.aligned_bytes();
                    return Some(frame);
                }
                Ok(None) => self.position += FRAME_ALIGN as u64,
                Err(_) => self.position = (self.position + 1).next_multiple_of(BLOCK_BYTES as u64),
            }
        }
        None
    }
}

/// Looks at the header first, so that the search through damage rarely computes a checksum.
fn read_frame(window: &mut Window, segment: &Segment, position: u64) -> Result<Option<Intact>, FileError> {
    let fits = FrameHeader::read(window.get(position, FRAME_HEADER_BYTES)?)
        .is_ok_and(|header| (segment.header.base_index..=segment.end().last.index).contains(&header.id.index));
    Ok(if fits { Intact::verify(window.frame(position)?, segment.salt) } else { None })
}

/// Returns the position of a frame shortly before an entry, or else of the first one.
fn position_before(segment: &Segment, index: LogIndex) -> u64 {
    // An index that has to be rebuilt from damaged frames cannot be used.
    segment.find(|point| point.index < index).map_or(segment.first_position, |point| point.position)
}

impl Inner {
    /// Returns the term of an entry in a damaged segment, if it is certain: terms never decrease, so an entry between two
    /// of the same term has that term too.
    pub(super) fn term_among_damage(&self, index: LogIndex) -> Option<Term> {
        let view = self.view();
        let segment = view.segments.get(view.holder_of_index(index)?)?;
        let (mut before, mut after) = (segment.header.previous.unwrap_or_default().term, segment.end().last);
        let mut frames = self.intact_frames_before(segment, index)?;
        while before < after.term
            && let Some(frame) = frames.search()
        {
            if frame.last() >= index {
                after = frame.header.id;
                break;
            }
            before = frame.header.id.term;
        }
        (index <= segment.end().last.index && (after.index <= index || before == after.term)).then_some(after.term)
    }

    /// Returns the frames from an intact one before an entry on, or else all of the segment.
    fn intact_frames_before(&self, segment: &Arc<Segment>, index: LogIndex) -> Option<IntactFrames> {
        let mut frames = IntactFrames::open(self, segment, position_before(segment, index)).ok()?;
        while frames.position > segment.first_position
            && !matches!(read_frame(frames.window.as_mut()?, segment, frames.position), Ok(Some(_)))
        {
            frames.position = segment.find(|point| point.position < frames.position).ok()?.position;
        }
        Some(frames)
    }
}

impl Log {
    /// Copies about `bytes` of consecutive entries for a [`super::Repair`]. The copy is empty if the first one is not
    /// here, or is damaged. Blocks.
    ///
    /// # Errors
    /// When the segment cannot be opened.
    pub fn copy_entries(&self, from: LogIndex, through: LogIndex, bytes: usize) -> Result<Bytes, FileError> {
        let view = self.inner.view();
        let Some(segment) = view.holder_of_index(from).and_then(|nth| view.segments.get(nth)) else {
            return Ok(Bytes::new());
        };
        let start = position_before(segment, from);
        let (mut frames, mut copy, mut next) = (IntactFrames::open(&self.inner, segment, start)?, Vec::new(), from);
        while copy.len() < bytes
            && next <= through
            && let Some(frame) = frames.get(next)
        {
            copy.extend_from_slice(&frame.header.encode(COPY_SALT, &[&frame.payload]));
            copy.extend_from_slice(&frame.payload);
            next = frame.last().next();
        }
        Ok(copy.into())
    }
}
