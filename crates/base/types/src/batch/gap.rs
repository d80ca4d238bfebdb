//! The batch that skips offsets whose records may have been lost: a control batch without a record or a producer.
//! Producers cannot send one, and compaction makes none.

use bytes::Bytes;

use super::{BatchHeader, Compression, HEADER_BYTES};
use crate::{LeaderEpoch, Offset, OffsetRange, Timestamp};

/// Returns the batch that skips `offsets`, as many of them as a batch can take; `None` if there are none.
#[must_use]
pub fn gap(offsets: OffsetRange, now: Timestamp) -> Option<Bytes> {
    let header = BatchHeader {
        base_offset: Offset::ZERO,
        total_bytes: HEADER_BYTES,
        leader_epoch: LeaderEpoch::default(),
        crc: 0,
        compression: Compression::None,
        log_append_time: false,
        is_transactional: false,
        is_control: true,
        has_delete_horizon: false,
        last_offset_delta: i32::try_from(offsets.len().checked_sub(1)?).unwrap_or(i32::MAX).unsigned_abs(),
        base_timestamp: now,
        max_timestamp: now,
        producer: None,
        record_count: 0,
    };
    let mut batch = vec![0; HEADER_BYTES];
    header.write(&mut batch)?;
    Some(batch.into())
}

impl BatchHeader {
    /// Returns whether this is the header of a [`gap`].
    #[must_use]
    pub const fn is_gap(&self) -> bool {
        self.is_control && self.record_count == 0
    }
}
