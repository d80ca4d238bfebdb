//! Writes the segments that rely on the journal back while it fills, in large pieces and at a pace that lets rounds pass.
//!
//! Otherwise their sync would find all that a file of the journal holds, and so would each sync of the filesystem.

use std::sync::Arc;

use super::{Other, SegmentFile, Shared};
use crate::flush::DirtyFile;
use crate::flush::write_back::unwritten_bytes;
use crate::poison::Poisoned;

/// A write-back is due when the average segment has gained this much, and all of them together [`BYTES_DUE_MIN`].
const SEGMENT_BYTES_DUE: u64 = 128 << 10;
const BYTES_DUE_MIN: u64 = 1 << 20;
/// A segment with less is left to its sync, because the operation would cost about as much as its bytes.
const SEGMENT_BYTES_MIN: u64 = 48 << 10;
/// A cloud's default volume writes this in 4 ms. With less in its queue, the segments would fall behind the journal.
const QUEUED_BYTES_MIN: u64 = 512 << 10;
/// The most write-backs before a sync. Each finds what was appended during the one before it.
const WRITE_BACKS_MAX: usize = 3;

/// The bytes that were copied to the journal since the last write-back began.
#[derive(Default)]
pub(super) struct Lag(u64);

impl Lag {
    /// Returns whether a write-back is due.
    pub(super) fn grow(&mut self, bytes: u64, segments: usize) -> bool {
        self.0 += bytes;
        self.0 >= BYTES_DUE_MIN.max(SEGMENT_BYTES_DUE * segments as u64)
    }
}

impl Shared {
    /// Writes the segments of the current file back, unless the other file is being emptied, which does the same.
    pub(super) fn catch_up(&self) -> Result<(), Poisoned> {
        let segments = self.with_journal(|state| {
            state.lag = Lag::default();
            let current = state.current.as_ref().filter(|_| !matches!(state.other, Other::Emptying));
            current.iter().flat_map(|part| part.segments.values().cloned()).collect::<Vec<_>>()
        });
        let mut segments = segments.unwrap_or_default();
        self.write_segments_back(&segments)?;
        // Appends to new space cannot be copied before it is durable, and now a sync has the least to wait for.
        segments.retain(|segment| segment.has_new_space());
        self.catch_up_before_sync(&segments)?;
        self.sync_segments(&segments)
    }

    pub(super) fn catch_up_before_sync(&self, segments: &[Arc<SegmentFile>]) -> Result<(), Poisoned> {
        for _ in 0..WRITE_BACKS_MAX {
            if !self.write_segments_back(segments)? {
                break;
            }
        }
        Ok(())
    }

    /// Returns whether any segment had enough bytes.
    fn write_segments_back(&self, segments: &[Arc<SegmentFile>]) -> Result<bool, Poisoned> {
        self.poison.check()?;
        let is_worth_it = |dirty: &DirtyFile| unwritten_bytes(dirty) >= SEGMENT_BYTES_MIN;
        let files: Vec<DirtyFile> = segments.iter().map(SegmentFile::dirty).filter(is_worth_it).collect();
        self.pace_write_back(&files, QUEUED_BYTES_MIN)?;
        Ok(!files.is_empty())
    }
}
