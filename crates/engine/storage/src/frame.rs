//! Frame format: how a segment stores one entry.
//!
//! Owns: the 40 bytes before each payload, and their checksum. Never: accesses a file, or copies a payload.
//!
//! Numbers are little endian and every frame begins at a multiple of 8. A length of zero marks the end of the written
//! frames.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 4 | length of everything after this field, up to the end of the payload |
//! | 4 | 4 | CRC-32 of everything from byte 8 to the end of the payload, seeded with the segment header's checksum |
//! | 8 | 1 | version: 1, or 2 for kinds that the first release does not know |
//! | 9 | 1 | kind |
//! | 10 | 2 | zero |
//! | 12 | 4 | number of offsets that the entry takes |
//! | 16 | 8 | term |
//! | 24 | 8 | index |
//! | 32 | 8 | durable through: one more than the index of the last entry known to be durable when this was written |
//! | 40 | | payload, then zeros up to a multiple of 8 |
//!
//! Length, checksum, version, kind, term and index keep their positions in every later version.
//!
//! The checksum is seeded with the segment's, so a frame is valid only in the segment that it was written to. A stale
//! block of another file, or a payload that contains frames, is never mistaken for a frame.

use bytes::BufMut;
use highwater_types::{EntryId, LogIndex};

use crate::codec::{checksum, field, put_id};
use crate::entry::EntryKind;

/// Number of bytes before the payload.
pub const FRAME_HEADER_BYTES: usize = 40;
/// Every frame begins at a multiple of this many bytes.
pub const FRAME_ALIGN: usize = 8;
/// Newest version that this build reads.
pub const FRAME_VERSION: u8 = 2;
/// Maximum length of a payload. Limits how much recovery reads because of a corrupt length.
pub const PAYLOAD_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Size of the length field, which does not count itself.
const LENGTH_BYTES: usize = 4;
/// Bytes that the length field counts in addition to the payload.
#[allow(clippy::cast_possible_truncation)] // 36
const UNCOUNTED_BYTES: u32 = (FRAME_HEADER_BYTES - LENGTH_BYTES) as u32;
/// Position of the first byte that the checksum covers.
const CHECKED_FROM: usize = 8;

/// Position of the index.
pub(crate) const INDEX_AT: usize = 24;

// A batch of the maximum legal size must fit.
const _: () = assert!(highwater_types::limits::BATCH_BYTES_MAX <= PAYLOAD_BYTES_MAX);
const _: () = assert!(FRAME_HEADER_BYTES.is_multiple_of(FRAME_ALIGN));

/// Rounds up to the next position where a frame may begin.
pub const fn align(bytes: u64) -> u64 {
    bytes.next_multiple_of(FRAME_ALIGN as u64)
}

/// Fields of a frame except its length and checksum, which follow from the payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameHeader {
    pub kind: EntryKind,
    /// Number of offsets that the entry takes.
    pub record_count: u32,
    /// Term and index of the entry.
    pub id: EntryId,
    /// One more than the index of the last entry known to be durable here when this was written; 0 if none was.
    pub durable_through: u64,
    /// Length of the payload.
    pub payload_bytes: u32,
}

/// Reason why a position holds no valid frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    #[error("nothing was written here")]
    End,
    /// The data ends before the frame does.
    #[error("the frame is truncated")]
    Short,
    /// The length is outside the valid range.
    #[error("the length of the frame is invalid")]
    BadLength,
    /// A field has a value that no version writes.
    #[error("the header of the frame is invalid")]
    BadHeader,
    #[error("the checksum of the frame does not match")]
    BadChecksum,
    /// A newer version wrote the frame.
    #[error("the frame {0}")]
    Newer(NewerFrame),
}

/// The part of a frame from a newer version that this build does not support.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NewerFrame {
    #[error("has format version {0}, this build reads up to {FRAME_VERSION}")]
    Version(u8),
    #[error("holds an entry of kind {0}, which this build does not know")]
    Kind(u8),
}

/// Returns the payload length of the frame at the start of `bytes`. Needs only the first four bytes.
///
/// # Errors
/// [`FrameError::End`], [`FrameError::Short`] or [`FrameError::BadLength`].
pub fn payload_bytes(bytes: &[u8]) -> Result<u32, FrameError> {
    let length = u32::from_le_bytes(field(bytes, 0).ok_or(FrameError::Short)?);
    if length == 0 {
        return Err(FrameError::End);
    }
    let payload = (length as usize + LENGTH_BYTES).checked_sub(FRAME_HEADER_BYTES).ok_or(FrameError::BadLength)?;
    if payload > PAYLOAD_BYTES_MAX {
        return Err(FrameError::BadLength);
    }
    u32::try_from(payload).map_err(|_| FrameError::BadLength)
}

impl FrameHeader {
    /// Reads the fields without checking the checksum.
    ///
    /// # Errors
    /// When the fields are invalid, or `bytes` is shorter than [`FRAME_HEADER_BYTES`].
    pub fn read(bytes: &[u8]) -> Result<Self, FrameError> {
        let payload_bytes = payload_bytes(bytes)?;
        let [version, kind, zero @ ..] = field::<4>(bytes, 8).ok_or(FrameError::Short)?;
        if version > FRAME_VERSION {
            return Err(FrameError::Newer(NewerFrame::Version(version)));
        }
        if version == 0 || kind == 0 || zero != [0, 0] {
            return Err(FrameError::BadHeader);
        }
        let number = |at| field(bytes, at).map(u64::from_le_bytes).ok_or(FrameError::Short);
        Ok(Self {
            kind: EntryKind::from_number(kind).ok_or(FrameError::Newer(NewerFrame::Kind(kind)))?,
            record_count: u32::from_le_bytes(field(bytes, 12).ok_or(FrameError::Short)?),
            id: EntryId::new(number(16)?, number(INDEX_AT)?),
            durable_through: number(32)?,
            payload_bytes,
        })
    }

    /// Returns the index in the header. Works also for a frame that a newer version wrote.
    pub(crate) fn index(bytes: &[u8]) -> Option<LogIndex> {
        field(bytes, INDEX_AT).map(|index| LogIndex::new(u64::from_le_bytes(index)))
    }

    /// Reads and verifies the frame at the start of `bytes`.
    ///
    /// # Errors
    /// The reason why it is not a valid frame. [`FrameError::Newer`] is returned only if the checksum matches.
    pub fn verify(bytes: &[u8], salt: u32) -> Result<Self, FrameError> {
        let payload_bytes = payload_bytes(bytes)?;
        let checked = bytes.get(CHECKED_FROM..FRAME_HEADER_BYTES + payload_bytes as usize).ok_or(FrameError::Short)?;
        let stored = u32::from_le_bytes(field(bytes, 4).ok_or(FrameError::Short)?);
        if checksum(salt, &[checked]) != stored {
            return Err(FrameError::BadChecksum);
        }
        Self::read(bytes)
    }

    /// Like [`Self::verify`], but also checks that the padding after the payload is zero.
    pub(crate) fn verify_padded(bytes: &[u8], salt: u32) -> Result<Self, FrameError> {
        let header = Self::verify(bytes, salt)?;
        let end = FRAME_HEADER_BYTES + header.payload_bytes as usize;
        let mut padding = bytes.iter().take(end.next_multiple_of(FRAME_ALIGN)).skip(end);
        if padding.all(|byte| *byte == 0) { Ok(header) } else { Err(FrameError::BadChecksum) }
    }

    /// Returns the payload of this frame, which begins at the start of `bytes`.
    pub(crate) fn payload<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        bytes.get(FRAME_HEADER_BYTES..FRAME_HEADER_BYTES + self.payload_bytes as usize).unwrap_or_default()
    }

    /// Encodes the 40 bytes before a payload that is given in parts.
    pub fn encode(&self, salt: u32, payload: &[&[u8]]) -> [u8; FRAME_HEADER_BYTES] {
        debug_assert_eq!(payload.iter().map(|part| part.len()).sum::<usize>(), self.payload_bytes as usize);
        let mut checked = [0_u8; FRAME_HEADER_BYTES - CHECKED_FROM];
        let mut out = checked.as_mut_slice();
        out.put_slice(&[self.kind.frame_version(), self.kind.number(), 0, 0]);
        out.put_u32_le(self.record_count);
        put_id(&mut out, self.id);
        out.put_u64_le(self.durable_through);
        let mut bytes = [0_u8; FRAME_HEADER_BYTES];
        let mut out = bytes.as_mut_slice();
        out.put_u32_le(self.payload_bytes + UNCOUNTED_BYTES);
        out.put_u32_le(checksum(checksum(salt, &[&checked]), payload));
        out.put_slice(&checked);
        bytes
    }

    /// Returns the length of header and payload.
    pub const fn frame_bytes(&self) -> u64 {
        FRAME_HEADER_BYTES as u64 + self.payload_bytes as u64
    }

    /// Returns the distance to the position where the next frame may begin.
    pub const fn aligned_bytes(&self) -> u64 {
        align(self.frame_bytes())
    }
}

#[cfg(test)]
mod tests;
