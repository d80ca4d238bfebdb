//! The file that a rewrite fills: its frames, its index and its end.
//!
//! Owns: where one run of joined entries ends and the next begins.

use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;

use highwater_types::Timestamp;

use crate::disk::DiskFile;
use crate::entry::EntryKind;
use crate::error::{FileError, FileStep};
use crate::flush::{sync_beside_appends, write_in_pieces};
use crate::frame::{FRAME_ALIGN, FrameHeader};
use crate::joined::Joined;
use crate::log::cursor::Frame;
use crate::log::index::{Index, Point};
use crate::log::manifest::SegmentEnd;
use crate::log::segment_header::{FoundHeader, SegmentHeader};

/// The file is written and synced in pieces of this size, so that a sync of the filesystem finds little of it.
const PIECE_BYTES: usize = 2 << 20;

/// The file that is being written.
pub(super) struct NewFile {
    pub(super) path: Arc<Path>,
    pub(super) found: FoundHeader,
    pub(super) index: Index,
    pub(super) interval_bytes: u32,
    /// End of the frames that were added, without `run`.
    pub(super) end: SegmentEnd,
    file: Arc<dyn DiskFile>,
    written: u64,
    piece: Vec<u8>,
    /// The frame of the run that further entries may still join.
    run: Option<Frame>,
}

impl NewFile {
    pub(super) fn new(path: Arc<Path>, file: Arc<dyn DiskFile>, header: SegmentHeader, interval_bytes: u32) -> Self {
        let encoded = header.encode();
        let end = SegmentEnd {
            position: encoded.bytes.len() as u64,
            last: header.previous.unwrap_or_default(),
            next_offset: header.base_offset,
            max_timestamp: None,
            membership_position: None,
        };
        let found = FoundHeader { header, first_position: end.position, salt: encoded.salt };
        let (index, piece) = (Index::default(), encoded.bytes.to_vec());
        Self { path, found, index, interval_bytes, end, file, written: 0, piece, run: None }
    }

    /// Adds the entries of a frame to the current run, or begins a run with them. Returns false if they take more
    /// offsets than any run can.
    pub(super) fn join(&mut self, frame: &Frame, max_timestamp: Option<Timestamp>) -> bool {
        let own = Joined { last: frame.last().index, next_offset: frame.next_offset(), max_timestamp };
        let longer = self.run.filter(|run| run.header.id.term == frame.header.id.term).and_then(|run| {
            let max_timestamp = run.joined?.max_timestamp.max(max_timestamp);
            run_from(&run, Joined { max_timestamp, ..own })
        });
        if longer.is_none() {
            self.end_run();
        }
        self.run = longer.or_else(|| run_from(frame, own));
        self.run.is_some()
    }

    /// Adds the frame of the current run, if there is one.
    pub(super) fn end_run(&mut self) {
        if let Some(run @ Frame { joined: Some(joined), .. }) = self.run.take() {
            self.push(&run, &joined.encode(), joined.max_timestamp);
        }
    }

    /// Adds a frame with this payload.
    pub(super) fn push(&mut self, frame: &Frame, payload: &[u8], max_timestamp: Option<Timestamp>) {
        self.end_run();
        let SegmentEnd { position, max_timestamp: max_timestamp_before, .. } = self.end;
        let point = Point { offset: frame.base_offset, max_timestamp_before, index: frame.header.id.index, position };
        self.index.offer(point, self.interval_bytes);
        let payload_bytes = u32::try_from(payload.len()).unwrap_or(u32::MAX);
        // Recovery refuses a file that the manifest does not list if its frames claim that some of them were durable.
        let header = FrameHeader { durable_through: 0, payload_bytes, ..frame.header };
        self.piece.extend_from_slice(&header.encode(self.found.salt, &[payload]));
        self.piece.extend_from_slice(payload);
        self.piece.resize(self.piece.len().next_multiple_of(FRAME_ALIGN), 0);
        let is_membership = header.kind == EntryKind::Membership;
        self.end = SegmentEnd {
            position: position + header.aligned_bytes(),
            last: frame.last(),
            next_offset: frame.next_offset(),
            max_timestamp: max_timestamp_before.max(max_timestamp),
            membership_position: if is_membership { Some(position) } else { self.end.membership_position },
        };
    }

    pub(super) fn has_whole_piece(&self) -> bool {
        self.piece.len() >= PIECE_BYTES
    }

    /// Writes and syncs the frames that were added since the last call.
    pub(super) fn write_piece(&mut self) -> Result<(), FileError> {
        if self.piece.is_empty() {
            return Ok(());
        }
        let failed = |step| FileError::io(step, &self.path);
        self.file.allocate(self.written..self.end.position).map_err(failed(FileStep::Allocate))?;
        write_in_pieces(&*self.file, self.written, &mut [IoSlice::new(&self.piece)])
            .map_err(failed(FileStep::Write))?;
        sync_beside_appends(&self.path, &*self.file, self.written..self.end.position)?;
        self.written = self.end.position;
        self.piece.clear();
        Ok(())
    }
}

/// Returns the frame of a run that begins where `first` does; `None` if it would have too many entries or offsets.
fn run_from(first: &Frame, joined: Joined) -> Option<Frame> {
    let record_count = joined.offsets_from(first.base_offset).filter(|_| joined.can_begin_at(first.header.id.index))?;
    let header = FrameHeader { kind: EntryKind::Joined, record_count, ..first.header };
    Some(Frame { header, joined: Some(joined), ..*first })
}
