//! Reads a log's files without taking its lock, for `highwater dump`. Works while a server is running.
//!
//! Owns: listing the files of a log, and iterating over the frames of a segment. Never: writes, maps files, or decides
//! which frames are valid entries. A server may be appending, so the last frame may look incomplete.

mod remains;
mod salt;

use std::path::{Path, PathBuf};

use bytes::Bytes;
use highwater_types::batch::{BatchHeader, verify_crc};

pub use self::remains::{Piece, Pieces, Remains};
use crate::disk::Disk;
use crate::entry::EntryKind;
use crate::error::{FileError, FileStep};
use crate::frame::{FRAME_ALIGN, FRAME_HEADER_BYTES, FrameError, FrameHeader};
use crate::joined::Joined;
use crate::log::manifest::{Manifest, SegmentFacts};
use crate::log::scan::{Window, read_header};
use crate::log::{FileName, SegmentHeader, SegmentHeaderError, SegmentNumber};

/// Contents of a log's folder.
#[derive(Debug)]
pub struct LogFiles {
    /// The manifest; `None` if the file does not exist.
    pub manifest: Option<Manifest>,
    /// Segments that exist or should exist: first those in the manifest, in the order of their entries, then the rest
    /// by number.
    pub segments: Vec<SegmentFile>,
    /// Files that do not belong to a log.
    pub foreign: Vec<PathBuf>,
}

/// A segment in the folder of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentFile {
    pub number: SegmentNumber,
    pub path: PathBuf,
    pub exists: bool,
    /// Entry of the segment in the manifest. `None` if it is not listed, because it is prepared for later use, not yet
    /// acknowledged, or dropped.
    pub facts: Option<SegmentFacts>,
}

/// Lists the folder of a log.
///
/// # Errors
/// When the folder or the manifest cannot be read, or the manifest is damaged.
pub fn log_files(disk: &dyn Disk, dir: &Path) -> Result<LogFiles, FileError> {
    let manifest = Manifest::read(disk, &dir.join(FileName::Manifest.to_string()))?;
    let listed = manifest.iter().flat_map(|manifest| manifest.segments.iter().copied());
    let missing = |facts: SegmentFacts| {
        let number = facts.number;
        SegmentFile { number, path: number.segment_path(dir), exists: false, facts: Some(facts) }
    };
    let mut segments: Vec<_> = listed.map(missing).collect();
    let mut foreign = Vec::new();
    for entry in disk.list(dir).map_err(FileError::io(FileStep::List, dir))? {
        let path = dir.join(&entry.name);
        match FileName::parse(&entry.name) {
            Some(FileName::Segment(number)) => match segments.iter_mut().find(|segment| segment.number == number) {
                Some(segment) => segment.exists = true,
                None => segments.push(SegmentFile { number, path, exists: true, facts: None }),
            },
            Some(_) => {}
            None => foreign.push(path),
        }
    }
    segments
        .sort_by_key(|segment| segment.facts.map_or((1, segment.number.get()), |facts| (0, facts.base_index.get())));
    Ok(LogFiles { manifest, segments, foreign })
}

/// Result of reading one position of a segment.
#[derive(Clone, Debug)]
pub struct FrameDump {
    /// Position where the frame begins.
    pub position: u64,
    /// Header of the frame; `Err` if the position holds no valid frame.
    pub header: Result<FrameHeader, FrameError>,
    /// Payload of a valid frame.
    pub payload: Bytes,
    /// Batch header of a valid data frame, if it can be read.
    pub batch: Option<BatchHeader>,
}

impl FrameDump {
    /// Returns the end of the run, if the frame stands for joined entries and its payload can be read.
    pub fn joined(&self) -> Option<Joined> {
        let header = self.header.ok().filter(|header| header.kind == EntryKind::Joined)?;
        Joined::decode(header.id.index, &self.payload)
    }

    /// Returns whether the batch's own checksum matches; `None` if the frame has no batch.
    pub fn is_batch_sound(&self) -> Option<bool> {
        self.batch.as_ref().map(|_| verify_crc(&self.payload))
    }
}

/// Iterator over the frames of a segment. After an invalid frame it continues with the next valid one; it ends where
/// nothing was written.
pub struct SegmentDump {
    window: Window,
    /// Header of the segment. If it cannot be read, no frame can be verified and the iterator is empty.
    pub header: Result<SegmentHeader, SegmentHeaderError>,
    salt: u32,
    position: u64,
    is_over: bool,
}

/// Opens a segment for reading.
///
/// # Errors
/// When the file cannot be read. A damaged header is reported in [`SegmentDump::header`] instead.
pub fn segment(disk: &dyn Disk, path: &Path) -> Result<SegmentDump, FileError> {
    let file = disk.open_read_only(path).map_err(FileError::io(FileStep::Open, path))?;
    let mut window = Window::new(&file, &path.into())?;
    let found = read_header(&mut window)?;
    let (position, salt) = found.as_ref().map_or((0, 0), |found| (found.first_position, found.salt));
    let is_over = found.is_err();
    Ok(SegmentDump { window, header: found.map(|found| found.header), salt, position, is_over })
}

impl SegmentDump {
    /// Returns the position from which the next frame is read.
    pub const fn position(&self) -> u64 {
        self.position
    }

    fn step(&mut self) -> Result<Option<FrameDump>, FileError> {
        self.window.update_size()?;
        let mut frame = self.read_frame(self.position)?;
        if frame.header.is_err() {
            // A server may have completed the frame since these bytes were read.
            self.window.clear();
            frame = self.read_frame(self.position)?;
        }
        let error = match frame.header {
            Ok(header) => {
                self.position += header.aligned_bytes();
                return Ok(Some(frame));
            }
            Err(error) => error,
        };
        match self.next_valid()? {
            Some(next) => self.position = next,
            None => self.is_over = true,
        }
        let is_end = self.is_over && matches!(error, FrameError::End | FrameError::Short);
        Ok((!is_end).then_some(frame))
    }

    fn read_frame(&mut self, position: u64) -> Result<FrameDump, FileError> {
        let bytes = self.window.frame(position)?;
        let header = FrameHeader::verify(bytes, self.salt);
        let payload = header.map_or_else(|_| Bytes::new(), |header| Bytes::copy_from_slice(header.payload(bytes)));
        let is_data = header.is_ok_and(|header| header.kind == EntryKind::Data);
        let batch = if is_data { BatchHeader::read(&payload).ok() } else { None };
        Ok(FrameDump { position, header, payload, batch })
    }

    /// Finds the next valid frame after an invalid one.
    fn next_valid(&mut self) -> Result<Option<u64>, FileError> {
        let mut at = self.position + FRAME_ALIGN as u64;
        while at < self.window.size() {
            // Check the header's fields first: checking the checksum at every position would read the whole payload
            // each time.
            let is_plausible = FrameHeader::read(self.window.get(at, FRAME_HEADER_BYTES)?).is_ok();
            if is_plausible && self.read_frame(at)?.header.is_ok() {
                return Ok(Some(at));
            }
            at += FRAME_ALIGN as u64;
        }
        Ok(None)
    }
}

impl Iterator for SegmentDump {
    type Item = Result<FrameDump, FileError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.is_over {
            return None;
        }
        let step = self.step();
        self.is_over |= step.is_err();
        step.transpose()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::disk::sim::SimDisk;
    use crate::log::LogOptions;
    use crate::log_key::LogKey;
    use crate::testing::{NOW, TestLog, entry};

    fn written() -> (SimDisk, PathBuf) {
        let (disk, dir) = (SimDisk::new(3), PathBuf::from("/log"));
        let key = LogKey::new([1; 16], 0);
        let written = TestLog::open(Arc::new(disk.clone()), &dir, key, LogOptions::default()).unwrap();
        for index in 0..3 {
            written.append(&[entry(1, index, EntryKind::Metadata, vec![7; 100])]).unwrap();
        }
        written.flusher.run_round();
        (disk, dir)
    }

    #[test]
    fn a_running_log_can_be_looked_at() {
        let (disk, dir) = written();
        let files = log_files(&disk, &dir).unwrap();
        let [only] = &files.segments[..] else { unreachable!("{files:?}") };
        assert!(only.exists && only.facts.is_some());
        let dump = segment(&disk, &only.path).unwrap();
        assert_eq!(dump.header.as_ref().unwrap().created, NOW);
        let frames: Vec<_> = dump.map(Result::unwrap).collect();
        assert_eq!(frames.iter().map(|frame| frame.header.unwrap().id.index.get()).collect::<Vec<_>>(), [0, 1, 2]);
        assert!(frames.iter().all(|frame| frame.payload.len() == 100 && frame.batch.is_none()));
    }

    #[test]
    fn behind_damage_it_goes_on() {
        let (disk, dir) = written();
        let path = SegmentNumber::FIRST.segment_path(&dir);
        let second = segment(&disk, &path).unwrap().nth(1).unwrap().unwrap().position;
        disk.flip_bit(&path, second + 50, 3).unwrap();
        let frames: Vec<_> = segment(&disk, &path).unwrap().map(Result::unwrap).collect();
        let good: Vec<_> = frames.iter().map(|frame| frame.header.is_ok()).collect();
        assert_eq!(good, [true, false, true]);
        assert_eq!(frames[1].position, second);
        disk.flip_bit(&path, 20, 0).unwrap();
        let mut blind = segment(&disk, &path).unwrap();
        assert_eq!(blind.header, Err(SegmentHeaderError::BadChecksum));
        assert!(blind.next().is_none());
    }
}
