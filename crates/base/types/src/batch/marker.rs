//! The marker that ends a transaction in a partition: a control batch of Kafka with one record.
//!
//! The record has a header with the number of the transaction, which Kafka's clients ignore.

use bytes::Bytes;

use super::{BatchBuilder, BatchError, BatchHeader, Compression, ProducerStamp, ValidBatch, records};
use crate::{ProducerEpoch, ProducerId, Sequence, Timestamp};

/// The keys of the record: a version and a type, two bytes each.
const ABORT: &[u8] = &[0, 0, 0, 0];
const COMMIT: &[u8] = &[0, 0, 0, 1];
/// The value of the record: a version, and an epoch of the coordinator, for which the number stands in.
const VALUE: &[u8] = &[0; 6];
const NUMBER_HEADER: &str = "n";

/// The end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    /// The producer of the transaction.
    pub producer: ProducerId,
    /// The epoch of its batches.
    pub epoch: ProducerEpoch,
    /// The number of the transaction among those of the producer.
    pub number: u64,
    /// False if it is aborted.
    pub is_commit: bool,
}

/// Returns whether a control batch of any broker aborts a transaction.
#[must_use]
pub fn is_abort_marker(batch: &Bytes) -> bool {
    let key = records(batch.clone()).ok().and_then(|mut records| records.next()?.ok()?.key);
    // The type follows the version, which may be a later one.
    key.is_some_and(|key| key.get(2..4) == ABORT.get(2..4))
}

/// Returns a marker that ends no transaction, with the offsets and times of an empty batch. Its record has the first offset.
#[must_use]
pub fn marker_without_producer(empty: BatchHeader) -> Option<Bytes> {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(Timestamp::from_ms(0), Some(COMMIT), Some(VALUE), super::NO_HEADERS).ok()?;
    let mut batch = Vec::from(builder.finish().ok()?);
    BatchHeader { total_bytes: batch.len(), is_control: true, record_count: 1, ..empty }.write(&mut batch)?;
    Some(batch.into())
}

impl Marker {
    /// Encodes the marker.
    ///
    /// # Errors
    /// When `now` is no time that a record can have.
    pub fn to_batch(self, now: Timestamp) -> Result<ValidBatch, BatchError> {
        let (mut builder, key) = (BatchBuilder::new(Compression::None), if self.is_commit { COMMIT } else { ABORT });
        builder.append(now, Some(key), Some(VALUE), &[(NUMBER_HEADER, Some(self.number.to_be_bytes()))])?;
        let batch = ValidBatch::check(builder.finish()?, usize::MAX)?;
        let producer = Some(ProducerStamp { id: self.producer, epoch: self.epoch, first_sequence: Sequence::NONE });
        let header = BatchHeader { is_transactional: true, is_control: true, producer, ..*batch.header() };
        Ok(batch.with_header(header))
    }

    /// Decodes a control batch; `None` if it is no marker.
    #[must_use]
    pub fn read(batch: &Bytes) -> Option<Self> {
        let stamp = BatchHeader::read(batch).ok().filter(|header| header.is_control)?.producer?;
        let record = records(batch.clone()).ok()?.next()?.ok()?;
        let number = u64::from_be_bytes(*record.headers.first()?.value.as_ref()?.first_chunk()?);
        Some(Self { producer: stamp.id, epoch: stamp.epoch, number, is_commit: record.key? == COMMIT })
    }
}
