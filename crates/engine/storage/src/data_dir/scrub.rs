//! The file `scrub`, with which the background check continues after a restart.
//!
//! Never: syncs it. A file that is missing or damaged only makes the check begin again.

use std::io::IoSlice;
use std::path::Path;

use highwater_types::wire::{self, DecodeError, Raw, Value, malformed};
use highwater_types::{Timestamp, message};

use crate::disk::Disk;
use crate::error::{FileError, FileStep};
use crate::log::CheckPlace;
use crate::sealed_file::{self, FileKind};
use crate::{LogKey, files};

pub(super) const SCRUB: &str = "scrub";
const FORMAT: u8 = 1;

/// The progress of the background check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubProgress {
    /// When the latest pass over all logs began.
    pub began: Option<Timestamp>,
    /// Where that pass continues; `None` if it is complete.
    pub next: Option<(LogKey, CheckPlace)>,
    /// When the latest complete pass ended.
    pub completed: Option<Timestamp>,
    /// The damage that is not repaired yet.
    pub damaged: Vec<(LogKey, CheckPlace)>,
}

message! { ScrubProgress { began = 1, next = 2, completed = 3, damaged = 4 } }

impl Value for LogKey {
    fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.to_bytes());
    }

    fn decode(raw: Raw<'_>) -> Result<Self, DecodeError> {
        raw.bytes()?.try_into().map(Self::from_bytes).map_err(malformed)
    }
}

impl ScrubProgress {
    /// Returns the progress in a data directory, if it can be read. Blocks.
    pub fn read(disk: &dyn Disk, data: &Path) -> Option<Self> {
        let sealed = sealed_file::read(disk, &data.join(SCRUB), FileKind::Scrub).ok()??;
        wire::decode(FORMAT, &sealed.payload).ok()
    }

    /// Stores the progress. Blocks.
    ///
    /// # Errors
    /// When the file cannot be written.
    pub fn write(&self, disk: &dyn Disk, data: &Path) -> Result<(), FileError> {
        let (path, bytes) = (data.join(SCRUB), sealed_file::seal(FileKind::Scrub, &wire::encode(FORMAT, self)));
        files::remove(disk, &path)?;
        let file = disk.create(&path).map_err(FileError::io(FileStep::Create, &path))?;
        file.write_at(0, &mut [IoSlice::new(&bytes)]).map_err(FileError::io(FileStep::Write, &path))
    }
}
