//! Sends pending bytes to the disk in pieces, so that other writes find its queue short (`docs/adr/016`).
//!
//! Never: makes anything durable. It only leaves less to do for the sync that follows.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;

use super::{DirtyFile, SMALL_WRITE_BYTES_MAX, Shared};
use crate::error::{FileError, FileStep};
use crate::locks::lock;
use crate::poison::Poisoned;

/// At least this fraction of the bytes is kept in the disk's queue. A fixed size would limit a disk that is fast but far away.
const QUEUED_ONE_IN: u64 = 32;

/// Returns the number of bytes whose write-back has not begun.
pub(super) fn unwritten_bytes(dirty: &DirtyFile) -> u64 {
    let range = dirty.file.unwritten();
    range.end - range.start
}

/// Returns how many of these bytes a paced write keeps in the disk's queue.
pub(super) fn paced_room(bytes: u64, queued_bytes_min: u64) -> u64 {
    queued_bytes_min.max(bytes / QUEUED_ONE_IN)
}

/// Returns what a write costs the disk, in bytes.
fn cost(piece: &Range<u64>) -> u64 {
    (piece.end - piece.start).max(SMALL_WRITE_BYTES_MAX)
}

impl Shared {
    /// Has the disk begin with all pending bytes of the files at once. A failure poisons the data directory.
    pub(super) fn start_write_back(&self, files: &[DirtyFile]) -> Result<(), Poisoned> {
        let start = |dirty: &DirtyFile| dirty.file.start_write_back(dirty.file.unwritten());
        files.iter().try_for_each(|dirty| self.check_write_back(dirty, start(dirty)))
    }

    /// Writes the pending bytes of the files, and keeps only a part of them in the disk's queue, but no less than
    /// `queued_bytes_min`. Blocks. A failure poisons the data directory.
    pub(super) fn pace_write_back(&self, files: &[DirtyFile], queued_bytes_min: u64) -> Result<(), Poisoned> {
        let room = paced_room(files.iter().map(unwritten_bytes).sum(), queued_bytes_min);
        let (mut queued, mut queued_bytes) = (VecDeque::new(), 0);
        for dirty in files {
            let mut rest = dirty.file.unwritten();
            while !rest.is_empty() {
                // With two pieces in its queue, the disk does not wait for this thread.
                let piece = rest.start..rest.end.min(rest.start + room / 2);
                queued_bytes += cost(&piece);
                while let Some((oldest, piece)) = queued.pop_front_if(|_| queued_bytes > room) {
                    queued_bytes -= cost(&piece);
                    self.await_piece(oldest, piece)?;
                }
                self.check_write_back(dirty, dirty.file.start_write_back(piece.clone()))?;
                rest.start = piece.end;
                queued.push_back((dirty, piece));
            }
        }
        queued.into_iter().try_for_each(|(dirty, piece)| self.await_piece(dirty, piece))
    }

    fn await_piece(&self, dirty: &DirtyFile, piece: Range<u64>) -> Result<(), Poisoned> {
        lock(&self.counts).paced_writes += 1;
        self.check_write_back(dirty, dirty.file.await_write_back(piece))
    }

    fn check_write_back(&self, dirty: &DirtyFile, result: io::Result<()>) -> Result<(), Poisoned> {
        result.map_err(|error| self.poison.set(FileError::io(FileStep::Sync, &dirty.path)(error)))
    }
}

#[cfg(test)]
mod tests;
