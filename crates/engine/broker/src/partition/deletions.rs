//! Deletes all records of a partition below an offset, on every replica.
//!
//! Owns: the offset below which records were deleted, the log entry that carries it, and the proposal of that entry.
//!
//! Never: cuts the log. Once the entry is applied, no read goes below the offset; retention removes the bytes later, in
//! whole segments.
//!
//! Invariants: the offset is a function of the committed entries alone, only moves forward, and never goes beyond the
//! high watermark at the time of the request. It may lie inside a batch; that batch is still read whole.
//!
//! The payload of the entry: a format byte (1), then the offset in 8 bytes, little endian.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use highwater_groups::queue::TrimCause;
use highwater_groups::queue::erased::Erased;
use highwater_storage::EntryKind;
use highwater_types::{Holes, Offset, OffsetRange, Watermark};

use super::error::{DeleteError, ReadError};
use super::own_entries::OwnEntries;
use super::read::Reader;
use crate::decisions::SharedImage;
use crate::raft::ProposeError;

const FORMAT: u8 = 1;
const PAYLOAD_BYTES: usize = 1 + size_of::<u64>();

/// The first offset that clients have not deleted. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeletedBelow(Arc<Deleted>);

#[derive(Debug, Default)]
struct Deleted {
    below: Watermark,
    /// No single record from here on is erased.
    scattered_end: Watermark,
    scattered: SharedImage<Holes>,
}

impl DeletedBelow {
    pub(crate) fn get(&self) -> Offset {
        self.0.below.get()
    }

    /// Returns why the log begins at an offset.
    pub(crate) fn cause_of(&self, log_start: Offset) -> TrimCause {
        if self.get() >= log_start { TrimCause::Request } else { TrimCause::Retention }
    }

    pub(super) fn advance(&self, offset: Offset) {
        // Requests may overtake each other; the furthest offset wins.
        let _moved = self.0.below.advance(offset);
    }

    /// Takes what the image of the queues says about erased records.
    pub(super) fn follow(&self, erased: &Erased) {
        if let Some(last) = erased.ranges().last() {
            let _moved = self.0.scattered_end.advance(last.end);
        }
        if self.scattered_end() > self.get() {
            *self.0.scattered.lock() = super::erased::holes_of(erased);
        }
        self.advance(erased.below());
    }

    pub(super) fn scattered_end(&self) -> Offset {
        self.0.scattered_end.get()
    }

    /// Returns the erased records above the first offset.
    pub(super) fn scattered(&self) -> Holes {
        if self.scattered_end() > self.get() { self.0.scattered.lock().clone() } else { Holes::default() }
    }
}

/// Encodes the payload of a deletion entry.
fn encode(offset: Offset) -> Bytes {
    let mut payload = BytesMut::with_capacity(PAYLOAD_BYTES);
    payload.put_u8(FORMAT);
    payload.put_u64_le(offset.get());
    payload.freeze()
}

/// Decodes the payload of a deletion entry; `None` when the format is unknown or the bytes are malformed.
pub(super) fn decode(payload: &[u8]) -> Option<Offset> {
    match payload.split_first()? {
        (&FORMAT, offset) => Offset::new(u64::from_le_bytes(offset.try_into().ok()?)),
        _ => None,
    }
}

impl OwnEntries {
    /// Deletes all records below `offset`. Returns the first remaining offset once the deletion is committed.
    pub(super) async fn delete_below(&self, reader: &Reader, offset: Offset) -> Result<Offset, DeleteError> {
        let led = *reader.leadership.borrow();
        if !led.serves_writes {
            return Err(DeleteError::NotLeader { leader: led.other_leader() });
        }
        let known = *reader.committed.borrow();
        // A deposed leader that does not know it yet has an old high watermark, so the quorum has to confirm the end.
        let end = if offset > known { reader.confirmed_end().await? } else { known };
        let valid = OffsetRange::new(reader.log_start(), end);
        if offset > valid.end {
            return Err(DeleteError::OffsetOutOfRange { offset, valid });
        }
        if offset <= valid.start {
            return Ok(valid.start);
        }
        self.commit(reader, led.term, EntryKind::RecordsDeleted, encode(offset)).await?;
        Ok(reader.log_start())
    }
}

impl From<ReadError> for DeleteError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Stopped => Self::Stopped,
            ReadError::NotLeader { leader } => Self::NotLeader { leader },
            ReadError::OffsetOutOfRange { .. }
            | ReadError::Storage(_)
            | ReadError::Bucket(_)
            | ReadError::Downloading => Self::NotLeader { leader: None },
        }
    }
}

impl From<ProposeError> for DeleteError {
    fn from(error: ProposeError) -> Self {
        match error {
            ProposeError::NotLeader { leader } => Self::NotLeader { leader },
            ProposeError::Stopped => Self::Stopped,
            ProposeError::OutcomeUnknown => Self::OutcomeUnknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_says_where_records_begin_and_bytes_that_are_none_say_nothing() {
        let offset = Offset::new(0x0102_0304).unwrap();
        let payload = encode(offset);
        assert_eq!(&payload[..], [1, 4, 3, 2, 1, 0, 0, 0, 0], "on disk for ever");
        assert_eq!(decode(&payload), Some(offset));
        for bad in
            [&[][..], &[2, 0, 0, 0, 0, 0, 0, 0, 0], &payload[..8], &[1, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]]
        {
            assert_eq!(decode(bad), None, "{bad:?}");
        }
    }
}
