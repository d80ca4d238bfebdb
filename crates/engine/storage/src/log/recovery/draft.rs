//! The files of a new log with its first entry, in a folder that does not have the log's name yet.
//!
//! No start reads that folder, so its files need no order among them, and one sync covers those of many logs.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use highwater_types::{Offset, Timestamp};

use super::last::LastSegment;
use super::{Opened, Place, Recovered, RecoveryReport, assemble};
use crate::codec::length_on_disk;
use crate::entry::{EntryKind, MembershipEntry};
use crate::error::{FileError, FileStep};
use crate::flush::DirtyFile;
use crate::frame::{FRAME_ALIGN, FrameHeader};
use crate::log::error::{Corrupt, CorruptCause, OpenLogError};
use crate::log::file_name::{MANIFEST, SegmentNumber};
use crate::log::manifest::{Manifest, SegmentFacts, Tail};
use crate::log::scan::{Scan, Window, scan};
use crate::log::segment_header::{FoundHeader, SegmentHeader};
use crate::log_key::LogKey;
use crate::sealed_file::{self, FileKind};

const NUMBER: SegmentNumber = SegmentNumber::FIRST;

/// A log whose files are written, but not synced.
pub(crate) struct Draft {
    /// The segment and the manifest.
    pub(crate) files: [DirtyFile; 2],
    manifest: Manifest,
    segment: Opened,
    last: LastSegment,
}

impl Draft {
    /// Creates `folder` with the files of the log at `place`.
    pub(crate) fn write(
        place: &Place<'_>,
        folder: &Path,
        first: &MembershipEntry,
        now: Timestamp,
    ) -> Result<Self, OpenLogError> {
        let (disk, path): (_, Arc<Path>) = (&**place.disk, NUMBER.segment_path(folder).into());
        let (found, bytes) = encode_segment(place.key, first, now);
        disk.create_dir(folder).map_err(FileError::io(FileStep::CreateDir, folder))?;
        let file = disk.create(&path).map_err(FileError::io(FileStep::Create, &path))?;
        file.write_at(0, &mut [IoSlice::new(&bytes)]).map_err(FileError::io(FileStep::Write, &path))?;
        // The scan comes before the allocation, so that it has no zeros to read.
        let Scan { end, membership, index, .. } =
            scan(&mut Window::new(&file, &path)?, &found, None, place.options.index_interval_bytes)?;
        let end =
            end.ok_or_else(|| Corrupt::new(&path, found.first_position, CorruptCause::WrongEnd(bytes.len() as u64)))?;
        let synced_space = place.options.allocate_bytes_min.max(end.position);
        file.allocate(0..synced_space).map_err(FileError::io(FileStep::Allocate, &path))?;

        let facts = SegmentFacts { number: NUMBER, base_index: first.0.index, base_offset: Offset::ZERO, end };
        let manifest = Manifest {
            next_segment: NUMBER.next(),
            segments: vec![facts],
            tail: Tail::Open,
            ..Manifest::empty(place.key)
        };
        let (version, payload) = (manifest.version(), manifest.encode());
        let listing = sealed_file::write_unsynced(disk, &folder.join(MANIFEST), FileKind::Manifest, version, &payload)?;
        let (index, unsure) = (Some(index), end.position..end.position);
        Ok(Self {
            files: [DirtyFile { path, file }, listing],
            manifest,
            segment: Opened { facts, path: NUMBER.segment_path(place.dir).into(), found, file_bytes: synced_space },
            last: LastSegment { end, membership, index, is_active: true, unsure, synced_space },
        })
    }

    /// Returns the state of the log, whose files must be durable at `place` by now.
    pub(crate) fn finish(self, place: &Place<'_>) -> Recovered {
        let Self { files: [DirtyFile { file, .. }, _], manifest, segment, last } = self;
        let report = RecoveryReport { is_new: true, ..RecoveryReport::default() };
        assemble(place, manifest, Vec::new(), Some(((segment, file), last)), report)
    }
}

fn encode_segment(key: LogKey, (id, payload): &MembershipEntry, created: Timestamp) -> (FoundHeader, Vec<u8>) {
    let (base_index, base_offset) = (id.index, Offset::ZERO);
    let header =
        SegmentHeader { key, number: NUMBER, base_index, base_offset, previous: None, membership: None, created };
    let (encoded, payload_bytes) = (header.encode(), length_on_disk(payload.len()));
    let frame =
        FrameHeader { kind: EntryKind::Membership, record_count: 0, id: *id, durable_through: 0, payload_bytes };
    let mut bytes = [&*encoded.bytes, &frame.encode(encoded.salt, &[payload]), payload].concat();
    bytes.resize(bytes.len().next_multiple_of(FRAME_ALIGN), 0);
    (FoundHeader { header, first_position: encoded.bytes.len() as u64, salt: encoded.salt }, bytes)
}
