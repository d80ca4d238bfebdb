//! Scan of a segment's file before any of its contents are trusted.
//!
//! Owns: distinguishing a torn tail from damage. Never: maps the file (a disk error must be returned here, not raise a
//! signal), or changes it.
//!
//! Bytes after the last valid frame are a torn tail that was never acknowledged, with two exceptions: they lie below
//! the durable end in the manifest, or a later valid frame says that this position was durable when that frame was
//! written. Then they are damage, and nothing is dropped.

use std::path::Path;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use highwater_types::batch::BatchHeader;
use highwater_types::{EntryId, LogIndex, Offset};

use super::SEGMENT_BYTES_LIMIT;
use super::error::CorruptCause;
use super::index::{Index, Point};
use super::manifest::SegmentEnd;
use super::segment_header::{FoundHeader, SEGMENT_HEADER_BYTES_MIN, SegmentHeader, SegmentHeaderError};
use crate::disk::{DiskFile, ZEROS};
use crate::entry::{EntryKind, MembershipEntry};
use crate::error::{FileError, FileStep};
use crate::files::file_buffer;
use crate::frame::{self, FRAME_ALIGN, FRAME_HEADER_BYTES, FrameError, FrameHeader, NewerFrame};
use crate::joined::Joined;
use crate::locks::lock;
use crate::planted::{Bug, is_planted};

/// Number of bytes per read.
const WINDOW_BYTES: usize = 1024 * 1024;
/// Number of bytes per read at the start of a file, and in its empty rest. Thousands of logs may have little else, and a
/// large buffer costs each of them more than its reads.
const SMALL_WINDOW_BYTES: usize = 32 * 1024;
/// Number of bytes per read if only the header of a segment is needed: a log can have thousands of segments.
const HEADER_WINDOW_BYTES: usize = 4096;
/// The size beyond which the frames of different scans take turns.
const LARGE_FRAME_BYTES: usize = 2 * WINDOW_BYTES;

/// Reads a file piece by piece into a buffer of bounded size.
pub(crate) struct Window {
    file: Arc<dyn DiskFile>,
    path: Arc<Path>,
    size: u64,
    /// Minimum number of bytes per read. At the start of the file, reads are smaller.
    step: usize,
    start: u64,
    bytes: Vec<u8>,
}

impl Window {
    pub(crate) fn new(file: &Arc<dyn DiskFile>, path: &Arc<Path>) -> Result<Self, FileError> {
        let (file, path) = (Arc::clone(file), Arc::clone(path));
        let mut window = Self { file, path, size: 0, step: WINDOW_BYTES, start: 0, bytes: Vec::new() };
        window.update_size()?;
        Ok(window)
    }

    /// Creates a window for reading the header of a segment.
    pub(super) fn of_header(file: &Arc<dyn DiskFile>, path: &Arc<Path>) -> Result<Self, FileError> {
        Ok(Self { step: HEADER_WINDOW_BYTES, ..Self::new(file, path)? })
    }

    /// Sets the minimum number of bytes per read.
    pub(super) const fn set_step(&mut self, bytes: usize) {
        self.step = bytes;
    }

    /// Has the window read into an empty `buffer`, and returns the one that it has used so far.
    pub(super) const fn replace_buffer(&mut self, buffer: Vec<u8>) -> Vec<u8> {
        std::mem::replace(&mut self.bytes, buffer)
    }

    /// Reads the length of the file again, which a server may be extending.
    pub(crate) fn update_size(&mut self) -> Result<(), FileError> {
        self.size = self.file.size().map_err(FileError::io(FileStep::Read, &self.path))?;
        Ok(())
    }

    /// Discards the buffer, so that bytes written since then are read.
    pub(crate) fn clear(&mut self) {
        self.bytes.clear();
    }

    pub(crate) const fn size(&self) -> u64 {
        self.size
    }

    /// Returns the `length` bytes from `position` on, or fewer at the end of the file.
    pub(crate) fn get(&mut self, position: u64, length: usize) -> Result<&[u8], FileError> {
        let left = usize::try_from(self.size.saturating_sub(position)).unwrap_or(usize::MAX);
        let length = length.min(left);
        let is_inside = position >= self.start && position + length as u64 <= self.start + self.bytes.len() as u64;
        if !is_inside {
            let step = usize::try_from(position).unwrap_or(usize::MAX).max(SMALL_WINDOW_BYTES).min(self.step);
            self.bytes.resize(length.max(step).min(left), 0);
            let read = self.file.read_at(position, &mut self.bytes);
            self.bytes.truncate(*read.as_ref().unwrap_or(&0));
            read.map_err(FileError::io(FileStep::Read, &self.path))?;
            self.start = position;
        }
        let from = usize::try_from(position.saturating_sub(self.start)).unwrap_or(usize::MAX);
        let to = from.saturating_add(length).min(self.bytes.len());
        Ok(self.bytes.get(from..to).unwrap_or_default())
    }

    /// Returns the frame at `position` with its padding, unverified. Returns only the length of a frame header if the
    /// position holds no frame.
    pub(crate) fn frame(&mut self, position: u64) -> Result<&[u8], FileError> {
        let length = self.frame_length(position)?;
        self.get(position, length)
    }

    fn frame_length(&mut self, position: u64) -> Result<usize, FileError> {
        let payload_bytes = frame::payload_bytes(self.get(position, FRAME_HEADER_BYTES)?).unwrap_or(0);
        Ok((FRAME_HEADER_BYTES + payload_bytes as usize).next_multiple_of(FRAME_ALIGN))
    }

    /// Passes the same bytes to `check`. A start scans dozens of logs at once, so only one large frame is in memory at a
    /// time.
    fn check_frame<T>(&mut self, position: u64, check: impl FnOnce(&[u8]) -> T) -> Result<T, FileError> {
        static TURN: Mutex<()> = Mutex::new(());
        let length = self.frame_length(position)?;
        if length <= LARGE_FRAME_BYTES {
            return self.get(position, length).map(check);
        }
        let _turn = lock(&TURN);
        self.bytes = file_buffer(length);
        let checked = self.get(position, length).map(check);
        self.bytes = Vec::new();
        checked
    }
}

pub(crate) fn read_header(window: &mut Window) -> Result<Result<FoundHeader, SegmentHeaderError>, FileError> {
    match SegmentHeader::header_bytes(window.get(0, SEGMENT_HEADER_BYTES_MIN)?) {
        Ok(length) => Ok(SegmentHeader::decode(window.get(0, length)?)),
        Err(error) => Ok(Err(error)),
    }
}

/// Data that follows the last valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rest {
    /// Zeros to the end of the file: nothing more was written.
    Zeros,
    /// An incomplete append that was never acknowledged, with its length.
    Torn {
        bytes: u64,
    },
    Damaged {
        position: u64,
        cause: CorruptCause,
    },
    /// A valid frame that a newer version wrote.
    Newer(NewerFrame),
}

/// Contents of a segment.
#[derive(Debug)]
pub(super) struct Scan {
    /// End of the valid frames; `None` if there are none.
    pub(super) end: Option<SegmentEnd>,
    /// Latest membership entry among them.
    pub(super) membership: Option<MembershipEntry>,
    pub(super) index: Index,
    /// Largest `durable_through` of all frames.
    pub(super) durable_through: u64,
    pub(super) rest: Rest,
}

/// State of a running scan.
struct Scanner {
    salt: u32,
    interval_bytes: u32,
    position: u64,
    index: LogIndex,
    last: Option<EntryId>,
    offset: Offset,
    found: Scan,
}

/// Reads all frames of a segment with this header, and classifies the rest of the file. `mark` is the durable end of
/// the segment according to the manifest.
pub(super) fn scan(
    window: &mut Window,
    FoundHeader { header, first_position, salt }: &FoundHeader,
    mark: Option<&SegmentEnd>,
    interval_bytes: u32,
) -> Result<Scan, FileError> {
    let mut scanner = Scanner {
        salt: *salt,
        interval_bytes,
        position: *first_position,
        index: header.base_index,
        last: header.previous,
        offset: header.base_offset,
        found: Scan { end: None, membership: None, index: Index::default(), durable_through: 0, rest: Rest::Zeros },
    };
    let stop = loop {
        if let Err(stop) = scanner.step(window)? {
            break stop;
        }
        if let Some(cause) = mark.and_then(|mark| scanner.passed(mark)) {
            break Stop::Damage(cause);
        }
    };
    let position = scanner.position;
    if is_planted(Bug::CutAtAnyBadFrame) && !matches!(stop, Stop::Frame(FrameError::End)) {
        scanner.found.rest = Rest::Torn { bytes: 1 };
        return Ok(scanner.found);
    }
    scanner.found.rest = match stop {
        Stop::Damage(cause) => Rest::Damaged { position, cause },
        Stop::Frame(FrameError::Newer(newer)) => Rest::Newer(newer),
        Stop::Frame(cause) if mark.is_some_and(|mark| position < mark.position) => {
            Rest::Damaged { position, cause: CorruptCause::Frame(cause) }
        }
        Stop::Frame(cause) => classify_rest(window, position, scanner.index, *salt, cause)?,
    };
    Ok(scanner.found)
}

/// Reason why a scan stopped.
enum Stop {
    /// The position holds no valid frame.
    Frame(FrameError),
    /// The frame is valid but does not belong there.
    Damage(CorruptCause),
}

impl Scanner {
    /// Reads one frame.
    fn step(&mut self, window: &mut Window) -> Result<Result<(), Stop>, FileError> {
        window.check_frame(self.position, |bytes| match FrameHeader::verify_padded(bytes, self.salt) {
            Ok(header) => self.take(&header, header.payload(bytes)).map_err(Stop::Damage),
            Err(error) => Err(Stop::Frame(error)),
        })
    }

    fn take(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<(), CorruptCause> {
        if header.id.index != self.index {
            return Err(CorruptCause::Gap { expected: self.index, found: header.id.index });
        }
        if let Some(last) = self.last.filter(|last| last.term > header.id.term) {
            return Err(CorruptCause::TermWentBack { last: last.term, found: header.id.term });
        }
        let mut end = self.found.end.unwrap_or(SegmentEnd {
            position: self.position,
            last: header.id,
            next_offset: self.offset,
            max_timestamp: None,
            membership_position: None,
        });
        let point = Point {
            offset: self.offset,
            max_timestamp_before: end.max_timestamp,
            index: header.id.index,
            position: self.position,
        };
        self.found.index.offer(point, self.interval_bytes);
        let mut last = header.id;
        if header.kind == EntryKind::Joined {
            let fits = |joined: &Joined| joined.offsets_from(self.offset) == Some(header.record_count);
            let joined = Joined::decode(self.index, payload).filter(fits).ok_or(CorruptCause::NotJoined)?;
            last.index = joined.last;
            end.max_timestamp = end.max_timestamp.max(joined.max_timestamp);
        } else if header.kind == EntryKind::Data {
            let batch = BatchHeader::read(payload).map_err(|_| CorruptCause::NotABatch)?;
            let spans = batch.last_offset_delta.checked_add(1);
            if spans != Some(header.record_count) || batch.total_bytes != payload.len() {
                return Err(CorruptCause::NotABatch);
            }
            if batch.base_offset != self.offset {
                return Err(CorruptCause::OffsetMoved { expected: self.offset, found: batch.base_offset });
            }
            end.max_timestamp = end.max_timestamp.max(Some(batch.max_timestamp));
        } else if header.record_count != 0 {
            return Err(CorruptCause::Frame(FrameError::BadHeader));
        }
        if header.kind == EntryKind::Membership {
            end.membership_position = Some(self.position);
            self.found.membership = Some((header.id, Bytes::copy_from_slice(payload)));
        }
        self.position += header.aligned_bytes();
        self.offset = self.offset.saturating_add(u64::from(header.record_count));
        self.last = Some(last);
        self.index = last.index.next();
        end.position = self.position;
        end.last = last;
        end.next_offset = self.offset;
        self.found.end = Some(end);
        self.found.durable_through = self.found.durable_through.max(header.durable_through);
        Ok(())
    }

    /// Returns an error if the scan has reached the entry at the durable end of the manifest, but position, term or
    /// offset differ.
    fn passed(&self, mark: &SegmentEnd) -> Option<CorruptCause> {
        let end = self.found.end?;
        let reached = end.last.index == mark.last.index;
        let is_same = end.position == mark.position && end.last == mark.last && end.next_offset == mark.next_offset;
        (reached && !is_same).then_some(CorruptCause::WrongEnd(mark.position))
    }
}

/// Classifies the bytes after `position`, where the frame of entry `expected` should be but is not.
fn classify_rest(
    window: &mut Window,
    position: u64,
    expected: LogIndex,
    salt: u32,
    cause: FrameError,
) -> Result<Rest, FileError> {
    if is_zero_from(window, position)? {
        return Ok(Rest::Zeros);
    }
    let mut last_written = None;
    let mut at = position;
    while at < window.size() {
        let bytes = window.get(at, WINDOW_BYTES)?;
        let place = |nth: usize| at + (nth * FRAME_ALIGN) as u64;
        let written = bytes.chunks(FRAME_ALIGN).rposition(|word| word.iter().any(|byte| *byte != 0));
        last_written = written.map(|nth| place(nth + 1).min(at + bytes.len() as u64)).or(last_written);
        // A recycled file has hundreds of megabytes here, so only a word that may be a later index is looked at.
        let is_later = |word: [u8; FRAME_ALIGN]| {
            (1..=SEGMENT_BYTES_LIMIT).contains(&u64::from_le_bytes(word).wrapping_sub(expected.get()))
        };
        let indexes = bytes.as_chunks().0.iter().enumerate().filter(|(_, word)| is_later(**word));
        let candidates: Vec<_> = indexes.map(|(nth, _)| place(nth).saturating_sub(frame::INDEX_AT as u64)).collect();
        let length = bytes.len() as u64;
        for candidate in candidates.into_iter().filter(|candidate| *candidate > position) {
            match witness(window, (position, expected), candidate, salt)? {
                None => {}
                Some(Witness::Durable) => {
                    let cause = CorruptCause::Witnessed { cause, witness: candidate };
                    return Ok(Rest::Damaged { position, cause });
                }
                Some(Witness::Newer(newer)) => return Ok(Rest::Newer(newer)),
            }
        }
        at += length.max(1);
    }
    Ok(last_written.map_or(Rest::Zeros, |end| Rest::Torn { bytes: end - position }))
}

/// Proof from a valid frame after an invalid one.
enum Witness {
    /// The missing entry was durable when this frame was written.
    Durable,
    /// A newer version wrote this frame, so this build cannot decide.
    Newer(NewerFrame),
}

/// Returns what the frame at `position` proves about entry `expected`, which should be at `missing`. Checks the fields
/// of the header first, so that a checksum is rarely computed.
fn witness(
    window: &mut Window,
    (missing, expected): (u64, LogIndex),
    position: u64,
    salt: u32,
) -> Result<Option<Witness>, FileError> {
    let bytes = window.get(position, FRAME_HEADER_BYTES)?;
    let (is_plausible, said) = match FrameHeader::read(bytes) {
        Ok(header) => {
            let is_later = header.id.index > expected && header.durable_through <= header.id.index.get();
            (is_later && header.durable_through > expected.get(), Witness::Durable)
        }
        Err(FrameError::Newer(newer)) => {
            // Each entry between the two positions takes at least a frame header.
            let between_max = (position - missing) / FRAME_HEADER_BYTES as u64;
            let between = FrameHeader::index(bytes).and_then(|index| index.get().checked_sub(expected.get()));
            (between.is_some_and(|between| (1..=between_max).contains(&between)), Witness::Newer(newer))
        }
        Err(_) => return Ok(None),
    };
    if !is_plausible {
        return Ok(None);
    }
    let verified = window.check_frame(position, |bytes| FrameHeader::verify(bytes, salt))?;
    Ok(matches!(verified, Ok(_) | Err(FrameError::Newer(_))).then_some(said))
}

/// Returns whether the file contains only zeros from `position` to its end.
pub(super) fn is_zero_from(window: &Window, mut position: u64) -> Result<bool, FileError> {
    let (file, path) = (Arc::clone(&window.file), Arc::clone(&window.path));
    let mut window = Window { file, path, size: window.size, step: SMALL_WINDOW_BYTES, start: 0, bytes: Vec::new() };
    while position < window.size() {
        let bytes = window.get(position, SMALL_WINDOW_BYTES)?;
        if bytes.is_empty() || !ZEROS.starts_with(bytes) {
            return Ok(bytes.is_empty());
        }
        position += bytes.len() as u64;
    }
    Ok(true)
}
