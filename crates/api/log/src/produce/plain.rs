//! Plain records, for clients that cannot encode batches: encodes them as one uncompressed batch.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use highwater_api_core::error::{ApiError, Result};
use highwater_proto::v1;
use highwater_types::batch::{BatchBuilder, Compression, ValidBatch};
use highwater_types::{PartitionId, Timestamp, partitioner};

/// The most bytes of a record in a batch beside its key, value and headers: lengths, deltas, attributes.
const RECORD_OVERHEAD_BYTES: usize = 32;
/// The most bytes of the two lengths of a header.
const HEADER_OVERHEAD_BYTES: usize = 8;

/// Returns a size that a record does not exceed in a batch.
pub fn bytes_at_most(record: &v1::Record) -> usize {
    let bytes = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|header| header.name.len() + bytes(&header.value) + HEADER_OVERHEAD_BYTES);
    bytes(&record.key) + bytes(&record.value) + headers.sum::<usize>() + RECORD_OVERHEAD_BYTES
}

/// Encodes records as a batch; records without a timestamp get `now`.
pub fn batch_of(records: &[v1::Record], now: Timestamp) -> Result<ValidBatch> {
    if records.is_empty() {
        return Err(ApiError::invalid("the request contains no records"));
    }
    let size = records.iter().map(bytes_at_most).sum();
    let mut builder = BatchBuilder::with_capacity(Compression::None, size);
    for record in records {
        let timestamp = record.timestamp_ms.map_or(now, Timestamp::from_ms);
        let headers: Vec<_> = record.headers.iter().map(|header| (&header.name, header.value.as_ref())).collect();
        builder.append(timestamp, record.key.as_deref(), record.value.as_deref(), &headers)?;
    }
    Ok(builder.finish_valid()?)
}

/// Chooses the partition of records that name none. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartitionChooser(Arc<AtomicU32>);

impl PartitionChooser {
    /// Chooses by the key that all records share, if they have one.
    pub(super) fn choose(&self, records: &[v1::Record], idempotency_key: &str, partitions: u32) -> Result<PartitionId> {
        let key = records.first().and_then(|record| record.key.as_ref());
        if records.iter().any(|record| record.key.as_ref() != key) {
            let message =
                "the records have different keys, so they have no common partition; specify one, or split them";
            return Err(ApiError::invalid(message));
        }
        Ok(match key {
            Some(key) => partitioner::partition_of(key, partitions),
            None => self.keyless(idempotency_key, partitions),
        })
    }

    /// Chooses the partition of one record.
    pub(super) fn of_record(&self, record: &v1::Record, partitions: u32) -> PartitionId {
        record
            .key
            .as_ref()
            .map_or_else(|| self.keyless("", partitions), |key| partitioner::partition_of(key, partitions))
    }

    /// Chooses by the idempotency key, so that a retry goes to the same partition, or else round-robin.
    pub(super) fn keyless(&self, idempotency_key: &str, partitions: u32) -> PartitionId {
        match idempotency_key {
            "" => PartitionId::new(self.0.fetch_add(1, Ordering::Relaxed) % partitions.max(1)),
            key => partitioner::partition_of(key.as_bytes(), partitions),
        }
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::batch::records;
    use highwater_types::limits;

    use super::*;

    fn record(key: Option<&'static str>, value: &'static str) -> v1::Record {
        v1::Record { key: key.map(Bytes::from), value: Some(Bytes::from(value)), ..v1::Record::default() }
    }

    #[test]
    fn a_batch_of_plain_records_is_one_that_a_broker_takes() {
        let mut first = record(Some("k"), "v");
        first.timestamp_ms = Some(5);
        first.headers = vec![v1::Header { name: "h".to_owned(), value: None }];
        let bytes = batch_of(&[first, record(None, "")], Timestamp::from_ms(9)).unwrap().into_bytes();
        let batch = ValidBatch::check(bytes, limits::BATCH_BYTES_MAX).unwrap();
        let got: Vec<_> = records(batch.into_bytes()).unwrap().map(Result::unwrap).collect();
        assert_eq!((got[0].timestamp.as_ms(), got[1].timestamp.as_ms()), (5, 9));
        assert_eq!((got[0].headers.len(), got[1].key.as_ref()), (1, None));
        assert_eq!(got[1].value, Some(Bytes::new()), "empty is not absent");
        assert!(batch_of(&[], Timestamp::default()).is_err());
    }

    #[test]
    fn records_without_a_partition_go_by_key_or_in_turn() {
        let chooser = PartitionChooser::default();
        let keyed = [record(Some("a"), "1"), record(Some("a"), "2")];
        assert_eq!(chooser.choose(&keyed, "", 7).unwrap(), partitioner::partition_of(b"a", 7));
        let in_turn: Vec<_> = (0..4).map(|_| chooser.choose(&[record(None, "")], "", 3).unwrap().get()).collect();
        assert_eq!(in_turn, [0, 1, 2, 0]);
        assert!(chooser.choose(&[record(Some("a"), "1"), record(Some("b"), "2")], "", 7).is_err());
        assert!(chooser.choose(&[record(Some("a"), "1"), record(None, "2")], "", 7).is_err());
    }
}
