//! The batches of a mirror: those that another broker has stored, and empty ones for the offsets between them.
//!
//! A copy has no producer and belongs to no transaction, so its old producer id cannot collide with one of this cluster. Its
//! records keep their bytes.

use bytes::Bytes;

use super::valid::{check_checksum, check_size};
use super::{BatchError, BatchHeader, HEADER_BYTES, ValidBatch, empty_batch, gap};
use crate::{OffsetRange, Timestamp, limits};

/// The position of the producer's id and epoch in a header.
const PRODUCER_AT: usize = 43;
/// The id -1 and the epoch -2. Readers ignore the epoch of a batch without a producer, and compaction resets it.
const COUNTED: [u8; 10] = [0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFE];

/// What the offsets without records mean in a copied batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absent {
    /// The partition counts them as holes.
    Holes,
    /// They are erased entries of a stream, which the partition counts by the list of those.
    Erased,
}

/// Returns whether a stored batch was copied with [`Absent::Holes`] and has such offsets.
#[must_use]
pub fn has_counted_holes(header: &BatchHeader, batch: &[u8]) -> bool {
    header.is_compacted() && batch.get(PRODUCER_AT..PRODUCER_AT + COUNTED.len()) == Some(&COUNTED)
}

impl ValidBatch {
    /// Checks a batch with committed records that another broker has stored, and returns its copy.
    ///
    /// # Errors
    /// The first check that fails; see [`BatchError`].
    pub fn copy_of(bytes: Bytes, absent: Absent) -> Result<Self, BatchError> {
        check_size(&bytes, limits::BATCH_BYTES_MAX)?;
        check_checksum(&bytes)?;
        let header = BatchHeader::read(&bytes)?;
        if header.is_control {
            return Err(BatchError::Control);
        }
        let count = header.record_count;
        if count == 0 || count as usize > limits::BATCH_RECORDS_MAX || count - 1 > header.last_offset_delta {
            return Err(BatchError::BadRecordCount { count: i32::try_from(count).unwrap_or(i32::MAX) });
        }
        let mut batch = Self { header, bytes, has_trusted_headers: false };
        batch.has_trusted_headers =
            batch.check_records(limits::BATCH_DECOMPRESSED_BYTES_MAX, limits::RECORD_BYTES_MAX)?.has_trusted_headers;
        if header.producer.is_some() || header.is_transactional || header.is_compacted() {
            batch = batch.with_header(BatchHeader { producer: None, is_transactional: false, ..header });
        }
        Ok(batch.with_absent(absent))
    }

    /// Returns a batch without records that takes as many of the offsets as a batch can; `None` if there are none.
    #[must_use]
    pub fn hole(offsets: OffsetRange, at: Timestamp, absent: Absent) -> Option<Self> {
        Some(Self::without_records(empty_batch(*Self::gap(offsets, at)?.header())?)?.with_absent(absent))
    }

    /// Does the same for offsets whose records are lost; see [`gap()`].
    #[must_use]
    pub fn gap(offsets: OffsetRange, now: Timestamp) -> Option<Self> {
        Self::without_records(gap(offsets, now)?)
    }

    fn without_records(bytes: Bytes) -> Option<Self> {
        Some(Self { header: BatchHeader::read(&bytes).ok()?, bytes, has_trusted_headers: false })
    }

    fn with_absent(self, absent: Absent) -> Self {
        if absent == Absent::Erased || !self.header.is_compacted() || self.bytes.len() < HEADER_BYTES {
            return self;
        }
        let mut bytes = Vec::from(self.bytes);
        bytes.splice(PRODUCER_AT..PRODUCER_AT + COUNTED.len(), COUNTED);
        let crc = super::crc::renew(&mut bytes).unwrap_or_default();
        Self { header: BatchHeader { crc, ..self.header }, bytes: bytes.into(), ..self }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, Compression, NO_HEADERS, ProducerStamp, records, retain, verify_crc};
    use crate::{Offset, ProducerEpoch, ProducerId, Sequence};

    fn transactional(compression: Compression) -> Bytes {
        let mut builder = BatchBuilder::new(compression);
        for n in 0..5_u8 {
            builder.append(Timestamp::from_ms(n.into()), Some(&[n]), Some(b"v"), NO_HEADERS).unwrap();
        }
        let (id, epoch, first_sequence) = (ProducerId::new(0), ProducerEpoch::new(0), Sequence::new(0));
        let batch = ValidBatch::check(builder.finish().unwrap(), usize::MAX).unwrap();
        batch.in_transaction(ProducerStamp { id, epoch, first_sequence }).into_bytes()
    }

    #[test]
    fn a_copy_keeps_the_bytes_of_its_records_and_loses_its_producer() {
        for compression in Compression::ALL.iter().copied() {
            let whole = transactional(compression);
            let sparse = retain(&whole, |record| record.offset.get() % 2 == 1).unwrap().unwrap();
            for (original, has_holes) in [(whole, false), (sparse, true)] {
                let copy = ValidBatch::copy_of(original.clone(), Absent::Holes).unwrap();
                let header = BatchHeader::read(copy.bytes()).unwrap();
                assert!(verify_crc(copy.bytes()) && header == *copy.header());
                assert_eq!((header.producer, header.is_transactional), (None, false));
                assert_eq!(copy.bytes()[HEADER_BYTES..], original[HEADER_BYTES..]);
                assert!(records(copy.bytes().clone()).unwrap().eq(records(original.clone()).unwrap()));
                assert_eq!(has_counted_holes(&header, copy.bytes()), has_holes);
                // The copy of a copy is counted only as its own partition wants it.
                let erased = ValidBatch::copy_of(copy.into_bytes(), Absent::Erased).unwrap();
                assert!(!has_counted_holes(erased.header(), erased.bytes()));
            }
        }
    }

    #[test]
    fn records_must_lie_inside_their_batch() {
        let sparse = retain(&transactional(Compression::None), |record| record.offset.get() >= 3).unwrap().unwrap();
        for last_offset_delta in 0..4 {
            let mut bytes = sparse.to_vec();
            BatchHeader { last_offset_delta, ..BatchHeader::read(&sparse).unwrap() }.write(&mut bytes).unwrap();
            assert!(ValidBatch::copy_of(bytes.into(), Absent::Holes).is_err());
        }
    }

    #[test]
    fn a_hole_is_no_gap_and_takes_what_a_batch_can() {
        let range = |end| OffsetRange::new(Offset::ZERO, Offset::new(end).unwrap());
        let hole = |end| ValidBatch::hole(range(end), Timestamp::default(), Absent::Holes);
        let long = hole(1 << 40).unwrap();
        assert!(verify_crc(long.bytes()) && has_counted_holes(long.header(), long.bytes()) && !long.header().is_gap());
        assert_eq!(long.header().next_offset().get(), 1 << 31);
        assert!(hole(0).is_none());
    }
}
