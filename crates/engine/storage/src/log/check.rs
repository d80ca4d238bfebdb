//! Checks sealed segments on the device, piece by piece, and remembers which of them are damaged.
//!
//! Never: holds a file or a segment between two pieces, so retention and compaction do not wait for a check.

use std::sync::RwLock;

use highwater_types::{LogIndex, OffsetRange, message};

use super::scan::{Window, read_header};
use super::segment::{Segment, read, write};
use super::{Corrupt, CorruptCause, Inner, Log, LogError, SegmentNumber};
use crate::error::{FileError, FileStep, lacks_descriptors};
use crate::frame::{FrameError, FrameHeader};
use crate::locks::lock;
use crate::spare::Spare;

/// The size of a read. What a piece leaves of its last read is read again for the next piece.
const READ_BYTES: usize = 256 << 10;

static BUFFER: Spare = Spare::new();

/// The place at which a check continues. The default is the start of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckPlace {
    /// The first entry of the segment.
    pub index: LogIndex,
    /// Tells the segment from one that has replaced it.
    salt: u32,
    position: u64,
}

message! { CheckPlace { index = 1, salt = 2, position = 3 } }

/// The result of checking a piece.
#[derive(Clone, Copy, Debug)]
pub struct Checked {
    /// The size of the piece.
    pub bytes: u64,
    /// The beginning of the next piece.
    pub next: CheckPlace,
}

/// How far the repair of a segment has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairState {
    /// It may succeed at any moment.
    Due,
    /// It will not succeed soon.
    Stuck,
    /// The other replicas are sound, but retention has removed the damaged entry there.
    PurgedElsewhere,
    /// The segment was repaired or removed.
    Gone,
}

/// A sealed segment in which damage was found.
#[derive(Clone, Debug)]
pub struct DamagedSegment {
    /// The number of its file.
    pub number: SegmentNumber,
    pub offsets: OffsetRange,
    /// Its last entry.
    pub last_index: LogIndex,
    /// The first damage that was found.
    pub damage: Corrupt,
    /// The place at which a check finds that damage again.
    pub place: CheckPlace,
    /// How far its repair has come.
    pub state: RepairState,
}

impl Log {
    /// Returns the last entry of the sealed segments.
    pub fn last_sealed(&self) -> Option<LogIndex> {
        self.inner.view().segments.iter().rfind(|segment| segment.is_sealed()).map(|last| last.end().last.index)
    }

    /// Reads about `bytes` of a sealed segment from the device, and notes any damage. Returns `None` after the last
    /// sealed segment. Blocks.
    ///
    /// # Errors
    /// When the log is closed, or too many files are open.
    pub fn check(&self, place: CheckPlace, bytes: u64) -> Result<Option<Checked>, LogError> {
        let view = self.inner.view();
        let nth = view.segments.partition_point(|segment| segment.end().last.index < place.index);
        let Some(segment) = view.segments.get(nth).filter(|segment| segment.is_sealed()) else { return Ok(None) };
        let (index, salt, end) = (segment.header.base_index, segment.salt, segment.end());
        let after = CheckPlace { index: end.last.index.next(), ..CheckPlace::default() };
        let start = match place.position {
            _ if index > place.index => 0,
            // The segment was just written anew. If the check began again, compaction could keep it here for ever.
            1.. if salt != place.salt => return Ok(Some(Checked { bytes: 0, next: after })),
            position => position,
        };
        let mut position = start;
        let found = self.verify(segment, &mut position, start.saturating_add(bytes).min(end.position));
        self.inner.check_open(&lock(&self.inner.writer))?;
        let cause = match found {
            Ok(cause) => cause,
            Err(FileError::Io { source, .. }) if source.kind() == std::io::ErrorKind::NotFound => {
                Some(CorruptCause::Missing)
            }
            Err(FileError::Io { source, .. }) if !lacks_descriptors(&source) => Some(CorruptCause::Unreadable),
            Err(error) => return Err(error.into()),
        };
        if let Some(cause) = cause {
            self.note_damage(&Corrupt::new(&segment.path, position, cause));
        }
        let next =
            if cause.is_none() && position < end.position { CheckPlace { index, salt, position } } else { after };
        Ok(Some(Checked { bytes: position - start, next }))
    }

    /// Advances `position` over the intact frames that begin before `stop`, and returns what else it has found.
    fn verify(&self, segment: &Segment, position: &mut u64, stop: u64) -> Result<Option<CorruptCause>, FileError> {
        self.inner.write_tail(segment)?;
        let file =
            self.inner.disk.open_uncached(&segment.path).map_err(FileError::io(FileStep::Open, &segment.path))?;
        let mut window = Window::new(&file, &segment.path)?;
        window.set_step(READ_BYTES);
        window.replace_buffer(BUFFER.take());
        let found = verify_frames(&mut window, segment.salt, position, stop);
        BUFFER.put_back(window.replace_buffer(Vec::new()));
        found
    }

    /// Notes damage, and returns how far its repair has come; `None` if it is in the segment that is being written,
    /// which cannot be repaired.
    pub fn note_damage(&self, damage: &Corrupt) -> Option<RepairState> {
        self.inner.note_damage(damage)
    }

    /// Returns the segments in which damage was noted, oldest first.
    pub fn damaged_segments(&self) -> Vec<DamagedSegment> {
        self.inner.view().segments.iter().filter_map(|segment| Some(read(segment.damage.get()?).clone())).collect()
    }

    /// Notes how an attempt to repair a segment has failed.
    pub fn set_repair_state(&self, number: SegmentNumber, state: RepairState) {
        let view = self.inner.view();
        let segment = view.segments.iter().find(|segment| segment.header.number == number);
        if let Some(noted) = segment.and_then(|segment| segment.damage.get()) {
            write(noted).state = state;
        }
    }
}

impl Inner {
    /// Notes damage that has failed no read, so that no reader reports it.
    pub(super) fn note_passed_damage(&self, damage: Corrupt) {
        if self.note_damage(&damage).is_none() {
            lock(&self.background.unsealed_damage).insert(self.key, damage);
        }
    }

    pub(super) fn note_damage(&self, damage: &Corrupt) -> Option<RepairState> {
        let view = self.view();
        let Some(segment) = view.segments.iter().find(|segment| *segment.path == *damage.file) else {
            return Some(RepairState::Gone);
        };
        if !segment.is_sealed() {
            return None;
        }
        let (header, end) = (&segment.header, segment.end());
        let noted = segment.damage.get_or_init(|| {
            Box::new(RwLock::new(DamagedSegment {
                number: header.number,
                offsets: OffsetRange::new(header.base_offset, end.next_offset),
                last_index: end.last.index,
                damage: damage.clone(),
                place: CheckPlace { index: header.base_index, salt: segment.salt, position: damage.position },
                state: RepairState::Due,
            }))
        });
        lock(&self.background.damaged_logs).insert(self.key);
        Some(read(noted).state)
    }
}

fn verify_frames(
    window: &mut Window,
    salt: u32,
    position: &mut u64,
    stop: u64,
) -> Result<Option<CorruptCause>, FileError> {
    if *position == 0 {
        match read_header(window)? {
            Ok(found) if found.salt == salt => *position = found.first_position,
            Ok(_) => return Ok(Some(CorruptCause::WrongHeader)),
            Err(error) => return Ok(Some(CorruptCause::Header(error))),
        }
    }
    while *position < stop {
        let frame = window.frame(*position)?;
        match FrameHeader::verify_padded(frame, salt) {
            Ok(_) | Err(FrameError::Newer(_)) => *position += frame.len() as u64,
            Err(error) => return Ok(Some(CorruptCause::Frame(error))),
        }
    }
    Ok(None)
}
