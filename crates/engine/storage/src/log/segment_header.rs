//! Header of a segment. It holds everything that is needed to use the segment's frames without the rest of the log.
//!
//! Owns: the bytes before the first frame. Never: accesses a file. The header is written once, together with the first
//! frames.
//!
//! Numbers are little endian.
//!
//! | at | bytes | field |
//! |---|---|---|
//! | 0 | 8 | magic `HWSEGMNT` |
//! | 8 | 2 | version = 1 |
//! | 10 | 2 | zero |
//! | 12 | 4 | length of the header, a multiple of 8: the first frame begins there |
//! | 16 | 4 | CRC-32 of bytes 0 to 15 and of byte 20 to the end of the header; seeds the checksums of the frames |
//! | 20 | 20 | log key |
//! | 40 | 8 | segment number |
//! | 48 | 8 | index of the first entry |
//! | 56 | 8 | offset of the first record |
//! | 64 | 8 | creation time, in milliseconds since 1970 |
//! | 72 | 1 | bit 0: an earlier entry exists; bit 1: the membership is present |
//! | 73 | 3 | zero |
//! | 76 | 4 | length of the membership's payload |
//! | 80 | 16 | term and index of the entry before the first |
//! | 96 | 16 | term and index of the latest membership entry before the first entry |
//! | 112 | | that entry's payload, then zeros up to a multiple of 8 |

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

use super::file_name::SegmentNumber;
use crate::codec::{field, get_id, length_on_disk, put_checksum, put_id, take, verified_checksum};
use crate::entry::MembershipEntry;
use crate::frame::FRAME_ALIGN;
use crate::log_key::LogKey;

/// Version that is written, and the newest that is read.
pub(super) const SEGMENT_VERSION: u16 = 1;
/// Maximum length of a membership payload.
pub(super) const MEMBERSHIP_BYTES_MAX: usize = 1024 * 1024;
/// Length of a header without a membership. This many bytes must be read to know the length of any header.
pub(super) const SEGMENT_HEADER_BYTES_MIN: usize = 112;

const MAGIC: [u8; 8] = *b"HWSEGMNT";
const LENGTH_AT: usize = 12;
const CHECKSUM_AT: usize = 16;
const BODY_AT: usize = 20;
const HAS_PREVIOUS: u32 = 1;
const HAS_MEMBERSHIP: u32 = 2;

/// Contents of a segment header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// Key of the log that the segment belongs to.
    pub key: LogKey,
    pub number: SegmentNumber,
    /// Index of its first entry.
    pub base_index: LogIndex,
    /// Offset of its first record.
    pub base_offset: Offset,
    /// Entry before its first one, if there ever was one.
    pub previous: Option<EntryId>,
    /// Latest membership entry before its first entry.
    pub membership: Option<MembershipEntry>,
    /// Creation time.
    pub created: Timestamp,
}

/// Reason why bytes are not a valid segment header.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SegmentHeaderError {
    /// The data ends before the header does.
    #[error("the header of the segment is truncated")]
    Short,
    #[error("it does not begin with the magic bytes of a segment")]
    BadMagic,
    /// The length is outside the valid range.
    #[error("the length of the segment's header is invalid")]
    BadLength,
    #[error("the checksum of the segment's header does not match")]
    BadChecksum,
    /// The checksum matches but the fields are invalid.
    #[error("the segment's header is invalid")]
    BadFields,
    /// A valid header of a newer version.
    #[error("the segment has format version {0}, this build reads up to {SEGMENT_VERSION}")]
    Newer(u16),
}

/// An encoded header and the seed for the checksums of its frames.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedHeader {
    /// The encoded header; its length is a multiple of 8.
    pub bytes: Bytes,
    /// Seed for the checksum of every frame of the segment.
    pub salt: u32,
}

/// A header that was read from a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundHeader {
    pub header: SegmentHeader,
    /// Position of the first frame, which is the length of the header.
    pub first_position: u64,
    /// Seed for the checksum of every frame of the segment.
    pub salt: u32,
}

impl SegmentHeader {
    pub fn encode(&self) -> EncodedHeader {
        let (membership_id, membership) = self.membership.clone().unwrap_or_default();
        let header_bytes = (SEGMENT_HEADER_BYTES_MIN + membership.len()).next_multiple_of(FRAME_ALIGN);
        let mut flags = if self.previous.is_some() { HAS_PREVIOUS } else { 0 };
        flags |= if self.membership.is_some() { HAS_MEMBERSHIP } else { 0 };
        let mut bytes = BytesMut::with_capacity(header_bytes);
        bytes.put_slice(&MAGIC);
        bytes.put_u16_le(SEGMENT_VERSION);
        bytes.put_u16_le(0);
        bytes.put_u32_le(length_on_disk(header_bytes));
        bytes.put_u32_le(0); // the checksum
        bytes.put_slice(&self.key.to_bytes());
        bytes.put_u64_le(self.number.get());
        bytes.put_u64_le(self.base_index.get());
        bytes.put_u64_le(self.base_offset.get());
        bytes.put_i64_le(self.created.as_ms());
        bytes.put_u32_le(flags);
        bytes.put_u32_le(length_on_disk(membership.len()));
        put_id(&mut bytes, self.previous.unwrap_or_default());
        put_id(&mut bytes, membership_id);
        bytes.put_slice(&membership);
        bytes.resize(header_bytes, 0);
        let salt = put_checksum(&mut bytes, CHECKSUM_AT).unwrap_or_default();
        EncodedHeader { bytes: bytes.freeze(), salt }
    }

    /// Returns the length of the header at the start of `bytes`, before its checksum is verified.
    ///
    /// # Errors
    /// When these are not the first `SEGMENT_HEADER_BYTES_MIN` bytes of a segment.
    pub fn header_bytes(bytes: &[u8]) -> Result<usize, SegmentHeaderError> {
        let fixed = bytes.get(..SEGMENT_HEADER_BYTES_MIN).ok_or(SegmentHeaderError::Short)?;
        if !fixed.starts_with(&MAGIC) {
            return Err(SegmentHeaderError::BadMagic);
        }
        let length = field(fixed, LENGTH_AT).map_or(0, u32::from_le_bytes) as usize;
        let largest = SEGMENT_HEADER_BYTES_MIN + MEMBERSHIP_BYTES_MAX;
        if (SEGMENT_HEADER_BYTES_MIN..=largest).contains(&length) && length.is_multiple_of(FRAME_ALIGN) {
            Ok(length)
        } else {
            Err(SegmentHeaderError::BadLength)
        }
    }

    /// Decodes the header at the start of `bytes`.
    ///
    /// # Errors
    /// The reason why there is no valid header. [`SegmentHeaderError::Newer`] is returned only if the checksum matches.
    pub fn decode(bytes: &[u8]) -> Result<FoundHeader, SegmentHeaderError> {
        let bytes = bytes.get(..Self::header_bytes(bytes)?).ok_or(SegmentHeaderError::Short)?;
        let salt = verified_checksum(bytes, CHECKSUM_AT).ok_or(SegmentHeaderError::BadChecksum)?;
        match field(bytes, MAGIC.len()).map(u16::from_le_bytes) {
            Some(SEGMENT_VERSION) => {}
            Some(version) if version > SEGMENT_VERSION => return Err(SegmentHeaderError::Newer(version)),
            _ => return Err(SegmentHeaderError::BadFields),
        }
        let header = bytes.get(BODY_AT..).and_then(Self::decode_body).ok_or(SegmentHeaderError::BadFields)?;
        Ok(FoundHeader { header, first_position: bytes.len() as u64, salt })
    }

    fn decode_body(mut body: &[u8]) -> Option<Self> {
        let key = LogKey::from_bytes(take(&mut body)?);
        let number = SegmentNumber::new(body.try_get_u64_le().ok()?);
        let base_index = LogIndex::new(body.try_get_u64_le().ok()?);
        let base_offset = Offset::new(body.try_get_u64_le().ok()?)?;
        let created = Timestamp::from_ms(body.try_get_i64_le().ok()?);
        let flags = body.try_get_u32_le().ok()?;
        let membership_bytes = body.try_get_u32_le().ok()? as usize;
        let previous = (flags & HAS_PREVIOUS != 0).then_some(get_id(&mut body)?);
        let membership_id = get_id(&mut body)?;
        let membership = Bytes::copy_from_slice(body.get(..membership_bytes)?);
        let membership = (flags & HAS_MEMBERSHIP != 0).then_some((membership_id, membership));
        let is_known = flags <= HAS_PREVIOUS | HAS_MEMBERSHIP;
        is_known.then_some(Self { key, number, base_index, base_offset, previous, membership, created })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::claim_version;

    fn sample() -> SegmentHeader {
        SegmentHeader {
            key: LogKey::new([7; 16], 3),
            number: SegmentNumber::new(12),
            base_index: LogIndex::new(100),
            base_offset: Offset::new(900).unwrap(),
            previous: Some(EntryId::new(4, 99)),
            membership: Some((EntryId::new(2, 5), Bytes::from_static(b"three voters"))),
            created: Timestamp::from_ms(1_700_000_000_000),
        }
    }

    #[test]
    fn a_header_reads_back() {
        let bare = SegmentHeader { previous: None, membership: None, ..sample() };
        for header in [sample(), bare] {
            let encoded = header.encode();
            assert_eq!(encoded.bytes.len() % 8, 0);
            let found = FoundHeader { header, first_position: encoded.bytes.len() as u64, salt: encoded.salt };
            assert_eq!(SegmentHeader::decode(&encoded.bytes), Ok(found));
        }
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_seen() {
        let bytes = sample().encode().bytes;
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(SegmentHeader::decode(&flipped).is_err(), "bit {bit}");
        }
        for cut in 0..bytes.len() {
            assert_eq!(SegmentHeader::decode(&bytes[..cut]), Err(SegmentHeaderError::Short), "{cut}");
        }
    }

    #[test]
    fn a_newer_version_is_named_only_when_the_checksum_is_right() {
        let mut bytes = sample().encode().bytes.to_vec();
        bytes[8] = 2;
        assert_eq!(SegmentHeader::decode(&bytes), Err(SegmentHeaderError::BadChecksum));
        claim_version(&mut bytes, 2, CHECKSUM_AT);
        assert_eq!(SegmentHeader::decode(&bytes), Err(SegmentHeaderError::Newer(2)));
    }
}
