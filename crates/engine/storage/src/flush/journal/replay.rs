//! The start on a directory with a journal: writes its copies to their segments, and removes it.
//!
//! This happens before any log is opened. It may be repeated in any order, because a byte of a segment never changes.
//!
//! An invalid block without a valid one after it was never acknowledged. Any other one is damage.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::JOURNAL;
use super::block::{self, BLOCK_ALIGN, Row};
use super::file::{FIRST_BLOCK, HEADER_BYTES};
use crate::codec::field;
use crate::disk::DiskFile;
use crate::error::{Damage, FileError, FileStep};
use crate::files::{self, if_exists};
use crate::flush::{DirtyFile, Flusher};
use crate::log::SegmentNumber;
use crate::log_key::LogKey;
use crate::sealed_file::{self, FileKind};

/// A longer file is not one of ours.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// The most segments that are open at a time. They share a sync.
const OPEN_MAX: usize = 64;

/// The copies for each segment. That of a damaged block is `None`.
type Copies<'file> = BTreeMap<(LogKey, SegmentNumber), Vec<(Row, Option<&'file [u8]>)>>;

impl Flusher {
    /// Replays the journal that an earlier process has left. `on_loss` has to record durably that a log lacks bytes whose
    /// copy is damaged.
    pub(crate) fn replay_journal(
        &self,
        log_path: &dyn Fn(LogKey) -> PathBuf,
        on_loss: &dyn Fn(LogKey) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        let (disk, dir) = (&*self.shared.disk, &self.shared.data_dir);
        for entry in files::list(disk, dir)? {
            let (Some(name), path) = (entry.name.strip_prefix(JOURNAL), dir.join(&entry.name)) else { continue };
            if name.parse::<u64>().is_ok() {
                let file = files::read(disk, &path, FILE_BYTES_MAX)?.unwrap_or_default();
                self.restore(&read_copies(&path, &file)?, log_path, on_loss)?;
            }
            if name.trim_end_matches(".tmp").parse::<u64>().is_ok() {
                files::remove(disk, &path)?;
            }
        }
        self.sync_dir(dir)
    }

    fn restore(
        &self,
        copies: &Copies<'_>,
        log_path: &dyn Fn(LogKey) -> PathBuf,
        on_loss: &dyn Fn(LogKey) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        let mut written = Vec::new();
        for ((key, segment), copies) in copies {
            let path = segment.segment_path(&log_path(*key));
            // It was purged. If the manifest still lists it, opening the log reports that.
            let Some(file) = if_exists(self.shared.disk.open(&path)).map_err(FileError::io(FileStep::Open, &path))?
            else {
                continue;
            };
            for (row, copy) in copies {
                // Even bytes that are there are written again (`docs/adr/011`).
                let found = if copy.is_none() { read_intact(&*file, &path, row)? } else { None };
                let write = |bytes| {
                    file.write_at(row.position, &mut [IoSlice::new(bytes)])
                        .map_err(FileError::io(FileStep::Write, &path))
                };
                copy.or(found.as_deref()).map_or_else(|| on_loss(*key), write)?;
            }
            written.push(DirtyFile { path: path.into(), file });
            if written.len() == OPEN_MAX {
                self.sync_restored(&std::mem::take(&mut written))?;
            }
        }
        self.sync_restored(&written)
    }

    fn sync_restored(&self, written: &[DirtyFile]) -> Result<(), FileError> {
        self.shared.sync(written).map_err(self.shared.failed(FileStep::Sync))
    }
}

/// Returns the bytes of a row if they have reached the segment.
fn read_intact(segment: &dyn DiskFile, path: &Path, row: &Row) -> Result<Option<Vec<u8>>, FileError> {
    let mut bytes = vec![0; row.bytes as usize];
    segment.read_at(row.position, &mut bytes).map_err(FileError::io(FileStep::Read, path))?;
    Ok(row.matches(&bytes).then_some(bytes))
}

fn read_copies<'file>(path: &Path, file: &'file Bytes) -> Result<Copies<'file>, FileError> {
    let (generation, mut expected, mut copies) = (read_generation(path, file)?, FIRST_BLOCK, Copies::new());
    let next_from = |from: usize| {
        (from..file.len()).step_by(BLOCK_ALIGN).find_map(|at| Some((at, block::decode(file, at, generation)?)))
    };
    while let Some((position, block)) = next_from(expected) {
        if position != expected && block.previous.position != expected as u64 {
            // Several blocks are damaged, so any log may lack entries.
            return Err(FileError::damaged(path, Damage::BadChecksum(expected as u64)));
        }
        if position != expected {
            tracing::warn!(file = %path.display(), position = expected, "a block of the journal is damaged; checking its logs");
        }
        let damaged = block.previous.rows.into_iter().filter(|_| position != expected).map(|row| (row, None));
        for (row, copy) in damaged.chain(block.copies.into_iter().map(|(row, copy)| (row, Some(copy)))) {
            copies.entry((row.key, row.segment)).or_default().push((row, copy));
        }
        expected = block.end;
    }
    Ok(copies)
}

fn read_generation(path: &Path, file: &Bytes) -> Result<u64, FileError> {
    let read = |at: usize| sealed_file::decode_first(path, FileKind::Journal, &file.slice(at.min(file.len())..));
    let header = read(0).or_else(|error| if error.is_damage() { read(HEADER_BYTES) } else { Err(error) })?;
    let generation = field(&header.payload, 0).map(u64::from_le_bytes);
    generation.ok_or_else(|| FileError::damaged(path, Damage::BadContents("its header has no generation")))
}
