//! Joined entries: one frame in place of a run of consecutive entries of one term, whose contents are no longer needed.
//!
//! Owns: the payload of that frame, and the limits of a run. Never: decides which entries are joined.
//!
//! The frame has the id of the first entry, and takes the offsets of all. Its payload, little endian:
//!
//! | bytes | field |
//! |---|---|
//! | 8 | index of the last entry |
//! | 8 | first offset after the run |
//! | 8 | largest timestamp of the batches that it replaces (signed); the smallest number: none |
//!
//! The payload describes only the end of the run. So it also describes the rest of the run from any of its entries on,
//! and a log that has the first entries as they were written can be continued with it.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use highwater_types::batch::{self, BatchHeader, Compression, HEADER_BYTES};
use highwater_types::{LogIndex, Offset, OffsetRange, Term, Timestamp};

/// Maximum number of entries in a run. A run is replicated as a whole, because the offsets of its parts are unknown, and
/// Raft holds each of its entries in memory meanwhile.
pub const JOINED_ENTRIES_MAX: u64 = 16_384;

/// Maximum number of offsets in a run. Readers get a run as one batch, which counts its offsets in signed 32 bits.
const OFFSETS_MAX: u32 = i32::MAX.unsigned_abs();

/// Stands for "no batches". No record has this timestamp.
const NO_TIMESTAMP: i64 = i64::MIN;

/// The end of a run of joined entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Joined {
    /// Index of the last entry.
    pub last: LogIndex,
    /// First offset after the run.
    pub next_offset: Offset,
    /// Largest timestamp of the batches that were joined, by which retention goes; `None` if there were none.
    pub max_timestamp: Option<Timestamp>,
}

impl Joined {
    /// Length of the payload.
    pub const BYTES: usize = 24;

    /// Encodes the payload.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(Self::BYTES);
        out.put_u64_le(self.last.get());
        out.put_u64_le(self.next_offset.get());
        out.put_i64_le(self.max_timestamp.map_or(NO_TIMESTAMP, Timestamp::as_ms));
        out.freeze()
    }

    /// Decodes the payload of a run that begins with the entry `first`; `None` if no run can end like this.
    pub fn decode(first: LogIndex, mut payload: &[u8]) -> Option<Self> {
        let last = LogIndex::new(payload.try_get_u64_le().ok()?);
        let next_offset = Offset::new(payload.try_get_u64_le().ok()?)?;
        let ms = payload.try_get_i64_le().ok()?;
        let joined = Self { last, next_offset, max_timestamp: (ms != NO_TIMESTAMP).then(|| Timestamp::from_ms(ms)) };
        (payload.is_empty() && joined.can_begin_at(first)).then_some(joined)
    }

    /// Returns whether a run with this end can begin with the entry `first`.
    pub(crate) fn can_begin_at(&self, first: LogIndex) -> bool {
        let further = self.last.get().checked_sub(first.get());
        further.is_some_and(|further| further < JOINED_ENTRIES_MAX) && self.last.get() < u64::MAX
    }

    /// Returns the number of offsets that the run takes if it begins at `base_offset`; `None` if it cannot begin there.
    pub(crate) fn offsets_from(&self, base_offset: Offset) -> Option<u32> {
        let offsets = self.next_offset.get().checked_sub(base_offset.get())?;
        u32::try_from(offsets).ok().filter(|offsets| *offsets <= OFFSETS_MAX)
    }

    /// Returns the batch without records that stands for these `offsets` of the run; `None` if there are none.
    pub(crate) fn batch(&self, term: Term, offsets: OffsetRange) -> Option<Bytes> {
        let timestamp = self.max_timestamp.unwrap_or_default();
        batch::empty_batch(BatchHeader {
            base_offset: offsets.start,
            total_bytes: HEADER_BYTES,
            leader_epoch: term.into(),
            crc: 0,
            compression: Compression::None,
            log_append_time: false,
            is_transactional: false,
            is_control: false,
            has_delete_horizon: false,
            last_offset_delta: u32::try_from(offsets.len().checked_sub(1)?).ok()?,
            base_timestamp: timestamp,
            max_timestamp: timestamp,
            producer: None,
            record_count: 0,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_payload_keeps_its_bytes_and_fits_only_the_entries_of_its_run() {
        let next_offset = Offset::new(1 << 40).unwrap();
        let joined = Joined { last: LogIndex::new(20_000), next_offset, max_timestamp: Some(Timestamp::from_ms(-2)) };
        let bytes = joined.encode();
        assert_eq!(bytes[..16], [0x20, 0x4e, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0]);
        assert_eq!(bytes[16..], [0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]);
        let from = |first| Joined::decode(LogIndex::new(first), &bytes);
        assert_eq!([3_616, 3_617, 20_000, 20_001].map(from), [None, Some(joined), Some(joined), None]);
        assert_eq!(Joined::decode(joined.last, &bytes[..23]), None);
        assert_eq!(Joined::decode(joined.last, &[&bytes[..], &[0]].concat()), None);
    }
}
