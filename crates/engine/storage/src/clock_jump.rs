//! The file `clock`, which exists while the node ignores a jump of the system clock, so that a restart ignores it too.

use std::path::Path;

use highwater_types::{Timestamp, message, wire};

use crate::disk::Disk;
use crate::error::FileError;
use crate::files;
use crate::sealed_file::{self, FileKind};

pub(crate) const CLOCK: &str = "clock";
const FORMAT: u8 = 1;

/// A jump ahead of the system clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ClockJump {
    /// The time that the system clock showed after the jump.
    pub to: Timestamp,
    /// The length of the jump, in milliseconds.
    pub by_ms: u64,
}

message! { ClockJump { to = 1, by_ms = 2 } }

impl ClockJump {
    /// Returns the jump in a data directory, if there is one that can be read. Blocks.
    pub fn read(disk: &dyn Disk, data: &Path) -> Option<Self> {
        let sealed = sealed_file::read(disk, &data.join(CLOCK), FileKind::Clock).ok()??;
        wire::decode(FORMAT, &sealed.payload).ok()
    }

    /// Stores a jump durably, or removes the stored one. Blocks.
    ///
    /// # Errors
    /// When the file cannot be written or removed.
    pub fn write(jump: Option<Self>, disk: &dyn Disk, data: &Path) -> Result<(), FileError> {
        let path = data.join(CLOCK);
        match jump {
            Some(jump) => sealed_file::write(disk, &path, FileKind::Clock, &wire::encode(FORMAT, &jump)),
            None => files::remove(disk, &path).map(drop),
        }
    }
}
