//! Sends pending bytes to the disk in pieces, so that other writes find its queue short (`docs/adr/016`).
//!
//! The pieces make nothing durable. They only leave less to do for the sync that follows.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::ops::Range;
use std::path::Path;

use super::{DirtyFile, SMALL_WRITE_BYTES_MAX, Shared};
use crate::disk::DiskFile;
use crate::error::{FileError, FileStep};
use crate::locks::lock;
use crate::poison::Poisoned;

/// At least this fraction of the bytes is kept in the disk's queue. A fixed size would limit a disk that is fast but far away.
const QUEUED_ONE_IN: u64 = 32;
/// What a write keeps there beside small ones, unless it is very large. A cloud's default volume writes it in 1 ms.
pub(super) const QUEUED_BYTES_MIN: u64 = 2 * PIECE_BYTES_MIN as u64;
const PIECE_BYTES_MIN: usize = 64 << 10;

/// Returns the number of bytes whose write-back has not begun.
pub(super) fn unwritten_bytes(dirty: &DirtyFile) -> u64 {
    let range = dirty.file.unwritten();
    range.end - range.start
}

/// Returns how many of these bytes a paced write keeps in the disk's queue.
pub(super) fn paced_room(bytes: u64, queued_bytes_min: u64) -> u64 {
    queued_bytes_min.max(bytes / QUEUED_ONE_IN)
}

/// Written bytes of a file.
#[derive(Clone)]
struct Part<'a> {
    path: &'a Path,
    file: &'a dyn DiskFile,
    range: Range<u64>,
}

impl<'a> Part<'a> {
    fn unwritten(dirty: &'a DirtyFile) -> Self {
        Self { path: &dirty.path, file: &*dirty.file, range: dirty.file.unwritten() }
    }

    const fn bytes(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// Returns what its write costs the disk, in bytes.
    fn cost(&self) -> u64 {
        self.bytes().max(SMALL_WRITE_BYTES_MAX)
    }

    fn start_write_back(&self) -> Result<(), FileError> {
        self.file.start_write_back(self.range.clone()).map_err(FileError::io(FileStep::Sync, self.path))
    }

    fn await_write_back(&self) -> Result<(), FileError> {
        self.file.await_write_back(self.range.clone()).map_err(FileError::io(FileStep::Sync, self.path))
    }
}

/// Writes the parts back in pieces, and returns their number. Blocks.
fn pace(parts: Vec<Part<'_>>, queued_bytes_min: u64) -> Result<u64, FileError> {
    let room = paced_room(parts.iter().map(Part::bytes).sum(), queued_bytes_min);
    let mut queued = VecDeque::<Part<'_>>::new();
    let mut queued_bytes = 0;
    let mut pieces = 0;
    for mut rest in parts {
        while !rest.range.is_empty() {
            // With two pieces in its queue, the disk does not wait for this thread.
            let end = rest.range.end.min(rest.range.start + room / 2);
            let piece = Part { range: rest.range.start..end, ..rest.clone() };
            rest.range.start = end;
            queued_bytes += piece.cost();
            while let Some(oldest) = queued.pop_front_if(|_| queued_bytes > room) {
                queued_bytes -= oldest.cost();
                oldest.await_write_back()?;
            }
            piece.start_write_back()?;
            queued.push_back(piece);
            pieces += 1;
        }
    }
    queued.iter().try_for_each(Part::await_write_back)?;
    Ok(pieces)
}

/// Writes the bytes for [`sync_beside_appends`]. Linux keeps a large write in folios of up to 2 MiB, and writes each of them
/// back as a whole, so the pieces have to be separate writes.
pub(crate) fn write_in_pieces(file: &dyn DiskFile, mut position: u64, slices: &mut [IoSlice<'_>]) -> io::Result<()> {
    if slices.iter().map(|slice| slice.len() as u64).sum::<u64>() <= QUEUED_BYTES_MIN {
        return file.write_at(position, slices);
    }
    for piece in slices.iter().flat_map(|slice| slice.chunks(PIECE_BYTES_MIN)) {
        file.write_at(position, &mut [IoSlice::new(piece)])?;
        position += piece.len() as u64;
    }
    Ok(())
}

/// Syncs a file that no producer waits for, whose new bytes lie in `range`. Appends get the disk in between. Blocks.
pub(crate) fn sync_beside_appends(path: &Path, file: &dyn DiskFile, range: Range<u64>) -> Result<(), FileError> {
    let part = Part { path, file, range };
    if part.bytes() > QUEUED_BYTES_MIN {
        pace(vec![part], QUEUED_BYTES_MIN)?;
    }
    file.sync_data().map_err(FileError::io(FileStep::Sync, path))
}

impl Shared {
    /// Has the disk begin with all pending bytes of the files at once. A failure poisons the data directory.
    pub(super) fn start_write_back(&self, files: &[DirtyFile]) -> Result<(), Poisoned> {
        let started = files.iter().try_for_each(|dirty| Part::unwritten(dirty).start_write_back());
        started.map_err(|error| self.poison.set(error))
    }

    /// Writes the pending bytes of the files, and keeps only a part of them in the disk's queue, but no less than
    /// `queued_bytes_min`. Blocks. A failure poisons the data directory.
    pub(super) fn pace_write_back(&self, files: &[DirtyFile], queued_bytes_min: u64) -> Result<(), Poisoned> {
        let parts = files.iter().map(Part::unwritten).collect();
        let pieces = pace(parts, queued_bytes_min).map_err(|error| self.poison.set(error))?;
        lock(&self.counts).paced_writes += pieces;
        Ok(())
    }
}

#[cfg(test)]
mod tests;
