//! A file of the journal: two copies of a header with its generation, and blocks.
//!
//! A new generation empties the file, because it makes all blocks invalid. The space is then written again, which is
//! synced faster than new space (`docs/adr/010`).
//!
//! Invariant: a block is written only after the one before it is durable.

use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::Arc;

use super::PendingCopy;
use super::block::{self, BLOCK_ALIGN, Row, Table};
use crate::disk::{Disk, DiskFile, ZEROS};
use crate::error::{FileError, FileStep};
use crate::files;
use crate::sealed_file::{self, FileKind};

/// The space of each copy of the header, and the position of the first block.
pub(super) const HEADER_BYTES: usize = BLOCK_ALIGN;
pub(super) const FIRST_BLOCK: usize = 2 * HEADER_BYTES;
const ALLOCATE_BYTES_MIN: u64 = 256 << 10;
/// A file grows only while this many times its new size is free, so that it takes no space that records need.
const FREE_SPACE_FACTOR: u64 = 16;

/// A block up to this size that reaches unwritten space is followed by zeros, so that the next blocks are synced faster.
const SMALL_BLOCK_BYTES: usize = ZEROS.len() / 4;

pub(super) struct JournalFile {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    generation: u64,
    allocated: u64,
    /// The position of the next block.
    end: u64,
    /// The end of the space that has ever been written.
    written: u64,
    previous: Table,
}

impl JournalFile {
    pub(super) fn create(disk: &dyn Disk, path: PathBuf, generation: u64) -> Result<Self, FileError> {
        let file = sealed_file::replace(disk, &path, &mut [IoSlice::new(&header(generation)); 2])?;
        Ok(Self {
            path,
            file,
            generation,
            allocated: 0,
            written: 0,
            end: FIRST_BLOCK as u64,
            previous: Table::default(),
        })
    }

    /// Returns where the file ends with a block of these copies.
    pub(super) fn end_after(&self, copies: &[PendingCopy]) -> u64 {
        self.end + block::unpadded_bytes(copies, &self.previous).next_multiple_of(BLOCK_ALIGN) as u64
    }

    /// Allocates space for a block. Returns whether the file has it.
    pub(super) fn make_room(
        &mut self,
        disk: &dyn Disk,
        copies: &[PendingCopy],
        bytes_max: u64,
    ) -> Result<bool, FileError> {
        let end = self.end_after(copies);
        if end > self.allocated && end <= bytes_max {
            let (grown, dir) =
                (end.next_power_of_two().max(ALLOCATE_BYTES_MIN).min(bytes_max), files::parent(&self.path));
            if disk.space(dir).map_err(FileError::io(FileStep::Space, dir))?.free_bytes >= FREE_SPACE_FACTOR * grown {
                self.file.allocate(self.allocated..grown).map_err(FileError::io(FileStep::Allocate, &self.path))?;
                self.allocated = grown;
            }
        }
        Ok(end <= self.allocated && self.is_writable())
    }

    /// Returns false if a write to its allocated space could find the disk full.
    pub(super) fn is_writable(&self) -> bool {
        !self.file.may_refuse_overwrite()
    }

    /// Writes a block, durably.
    pub(super) fn append(&mut self, copies: &[PendingCopy]) -> Result<(), FileError> {
        let table = Table { position: self.end, rows: copies.iter().map(Row::of).collect() };
        let head = block::encode_head(self.generation, &table, &self.previous);
        let bytes = block::unpadded_bytes(copies, &self.previous);
        let end = self.end_after(copies);
        let ahead = if end > self.written && bytes <= SMALL_BLOCK_BYTES { self.allocated - end } else { 0 };
        let zeros = usize::try_from(ahead).ok().and_then(|ahead| ZEROS.get(..ahead)).unwrap_or(&ZEROS);
        // The kernel would read a page that is written only in part.
        let padding = ZEROS.get(..bytes.next_multiple_of(BLOCK_ALIGN) - bytes).unwrap_or_default();
        let parts = [head.as_slice()]
            .into_iter()
            .chain(copies.iter().map(|copy| copy.bytes.as_slice()))
            .chain([padding, zeros]);
        self.write_durably(self.end, &mut parts.map(IoSlice::new).collect::<Vec<_>>())?;
        (self.end, self.written, self.previous) = (end, self.written.max(end + zeros.len() as u64), table);
        Ok(())
    }

    /// Begins a new generation, durably. A crash can tear only one copy of the header, and either generation will do.
    pub(super) fn empty(&mut self, generation: u64) -> Result<(), FileError> {
        for position in [0, HEADER_BYTES as u64] {
            self.write_durably(position, &mut [IoSlice::new(&header(generation))])?;
        }
        (self.generation, self.end, self.previous) = (generation, FIRST_BLOCK as u64, Table::default());
        Ok(())
    }

    pub(super) fn remove(&self, disk: &dyn Disk) -> Result<(), FileError> {
        files::remove(disk, &self.path)?;
        files::sync_dir(disk, files::parent(&self.path))
    }

    fn write_durably(&self, position: u64, slices: &mut [IoSlice<'_>]) -> Result<(), FileError> {
        self.file.write_at(position, slices).map_err(FileError::io(FileStep::Write, &self.path))?;
        self.file.sync_data().map_err(FileError::io(FileStep::Sync, &self.path))
    }
}

fn header(generation: u64) -> Vec<u8> {
    let mut header = sealed_file::seal(FileKind::Journal, &generation.to_le_bytes());
    header.resize(HEADER_BYTES, 0);
    header
}
