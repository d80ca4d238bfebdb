//! Reads a segment whose header is damaged.
//!
//! The header's checksum seeds those of the frames. A CRC can be run backwards, so each intact frame reveals that seed.

use super::SegmentDump;
use crate::codec::field;
use crate::error::FileError;
use crate::frame::{FRAME_ALIGN, FRAME_HEADER_BYTES, FrameHeader};
use crate::log::manifest::SegmentFacts;

/// The polynomial of CRC-32, with its bits reversed.
const POLYNOMIAL: u32 = 0xedb8_8320;

impl SegmentDump {
    /// Continues at the first frame that has an index of this segment, and whose seed the next frame confirms.
    pub(super) fn start_without_header(&mut self, facts: &SegmentFacts) -> Result<(), FileError> {
        let indexes = facts.base_index..=facts.end.last.index;
        for at in (0..self.window.size()).step_by(FRAME_ALIGN) {
            let header = FrameHeader::read(self.window.get(at, FRAME_HEADER_BYTES)?).ok();
            let Some(header) = header.filter(|header| indexes.contains(&header.id.index)) else { continue };
            let Some(salt) = seed_of(&header, self.window.frame(at)?) else { continue };
            if FrameHeader::verify(self.window.frame(at + header.aligned_bytes())?, salt).is_ok() {
                (self.salt, self.position, self.is_over) = (salt, at, false);
                break;
            }
        }
        Ok(())
    }
}

/// Returns the only seed with which the checksum of a frame matches.
fn seed_of(header: &FrameHeader, frame: &[u8]) -> Option<u32> {
    let checksum = u32::from_le_bytes(field(frame, 4)?);
    let checked = frame.get(8..FRAME_HEADER_BYTES + header.payload_bytes as usize)?;
    let undo_bit = |state: u32, _| if state >> 31 == 1 { ((state ^ POLYNOMIAL) << 1) | 1 } else { state << 1 };
    Some(!checked.iter().rev().fold(!checksum, |state, byte| (0..8).fold(state, undo_bit) ^ u32::from(*byte)))
}
