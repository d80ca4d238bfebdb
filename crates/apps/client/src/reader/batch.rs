//! The results of a reader: batches as they are stored, and the records in them.
//!
//! A batch may begin before the reader's position and end after its limit; records outside are never returned. Keys and
//! values are slices of the batch, so a record that is kept keeps its whole batch in memory.

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::batch::{self, BatchError, BatchHeader, EachRecord, RecordHeader, verify_crc};
use highwater_types::{Offset, PartitionId, Timestamp, TopicName};

use super::error::ReadError;
use crate::topic_partition::TopicPartitionName;

/// A record that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReadRecord {
    /// The topic.
    pub topic: TopicName,
    /// The partition.
    pub partition: PartitionId,
    /// The record's offset in its partition.
    pub offset: Offset,
    /// The time that the producer set, or the time when the server stored the record, depending on the topic's
    /// settings.
    pub timestamp: Timestamp,
    /// The key; `None` is null, which is not the same as empty.
    pub key: Option<Bytes>,
    /// The value; `None` is null: a tombstone.
    pub value: Option<Bytes>,
    /// The headers in their order; a name may occur more than once.
    pub headers: Vec<RecordHeader>,
}

impl ReadRecord {
    /// Returns the value of the first header with this name.
    ///
    /// ```
    /// fn trace(record: &highwater_client::ReadRecord) -> Option<&[u8]> {
    ///     record.header("trace")
    /// }
    /// # let _ = trace;
    /// ```
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.iter().find(|header| header.name.as_str() == name)?.value.as_deref()
    }

    /// Converts a single record; returns `None` if its offset is invalid.
    pub(crate) fn from_wire(topic: &TopicName, partition: PartitionId, record: v1::Record) -> Option<Self> {
        let header = |header: v1::Header| RecordHeader { name: header.name.into(), value: header.value };
        Some(Self {
            topic: topic.clone(),
            partition,
            offset: Offset::from_wire(record.offset)?,
            timestamp: Timestamp::from_ms(record.timestamp_ms.unwrap_or_default()),
            key: record.key,
            value: record.value,
            headers: record.headers.into_iter().map(header).collect(),
        })
    }
}

/// A record batch as it is stored, checked but not decoded.
#[derive(Clone, Debug)]
pub struct ReadBatch {
    topic: TopicName,
    header: BatchHeader,
    bytes: Bytes,
    partition: PartitionId,
    /// The records of this batch that the reader returns are those from `from` and before `until`.
    from: Offset,
    until: Offset,
}

impl ReadBatch {
    /// Checks a batch that the server sent; returns `None` if it contains no record for this reader.
    fn check(
        topic: &TopicName,
        partition: PartitionId,
        bytes: Bytes,
        from: Offset,
        until: Option<Offset>,
        verify_checksum: bool,
    ) -> Result<Option<Self>, BatchError> {
        let header = BatchHeader::read(&bytes)?;
        if header.total_bytes > bytes.len() {
            return Err(BatchError::Truncated { bytes: bytes.len(), bytes_needed: header.total_bytes });
        }
        if header.total_bytes < bytes.len() {
            return Err(BatchError::TrailingBytes { bytes: bytes.len() - header.total_bytes });
        }
        if verify_checksum && !verify_crc(&bytes) {
            return Err(checksum_error(&bytes, &header));
        }
        let until = until.unwrap_or(Offset::MAX);
        // A control batch is a marker for transactional readers; it takes up offsets but contains no records.
        if header.is_control || header.next_offset() <= from || header.base_offset >= until {
            return Ok(None);
        }
        Ok(Some(Self { topic: topic.clone(), header, bytes, partition, from, until }))
    }

    /// Returns the topic.
    #[must_use]
    pub fn topic(&self) -> &TopicName {
        &self.topic
    }

    /// Returns the partition.
    #[must_use]
    pub fn partition(&self) -> PartitionId {
        self.partition
    }

    /// Returns the batch header.
    #[must_use]
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the bytes as stored: one Kafka batch of format 2. It may contain records outside of the requested range.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Returns the offset of the first record of this batch that is in the requested range.
    pub(crate) fn first_offset(&self) -> Offset {
        self.from.max(self.header.base_offset)
    }

    /// Returns the offset after the last record of this batch that is in the requested range.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.header.next_offset().min(self.until)
    }

    /// Returns the records in the requested range, decompressed if necessary. An unreadable record yields an error in
    /// its place, and the iteration continues after it.
    ///
    /// # Errors
    /// Fails if the batch as a whole cannot be decoded.
    ///
    /// ```
    /// use highwater_client::{ReadBatch, ReadError};
    /// fn value_bytes(batch: &ReadBatch) -> Result<usize, ReadError> {
    ///     let mut bytes = 0;
    ///     for record in batch.records()? {
    ///         bytes += record?.value.map_or(0, |value| value.len());
    ///     }
    ///     Ok(bytes)
    /// }
    /// # let _ = value_bytes;
    /// ```
    pub fn records(&self) -> Result<ReadRecords, ReadError> {
        let (topic, partition) = (&self.topic, self.partition);
        let failed = |source| ReadError::Batch { topic: topic.clone(), partition, offset: self.from, source };
        let records = batch::each_record(self.bytes.clone()).map_err(failed)?;
        Ok(ReadRecords { records, last_problem: None, next: self.first_offset(), batch: self.clone() })
    }

    /// Returns the same batch without the records before `from`.
    pub(crate) fn starting_at(mut self, from: Offset) -> Self {
        self.from = self.from.max(from);
        self
    }

    fn error(&self, offset: Offset, source: BatchError) -> ReadError {
        ReadError::Unreadable { topic: self.topic.clone(), partition: self.partition, offset, source }
    }
}

/// The checked batches of one response.
#[derive(Debug)]
pub(crate) struct CheckedBatches {
    pub(crate) batches: Vec<ReadBatch>,
    /// The offset after the response.
    pub(crate) next: Offset,
    /// The size of all batches of the response, including those without requested records.
    pub(crate) bytes: usize,
    /// The error of a batch that follows `batches` and cannot be read.
    pub(crate) error: Option<ReadError>,
}

impl CheckedBatches {
    /// Checks the batches of a response that should continue at `position`.
    pub(crate) fn new(
        name: &TopicPartitionName,
        position: Offset,
        until: Option<Offset>,
        response: v1::ReadResponse,
        verify_checksums: bool,
    ) -> Self {
        let mut checked = Self { batches: Vec::new(), next: position, bytes: batch_bytes(&response), error: None };
        for batch in response.batches {
            match ReadBatch::check(&name.topic, name.partition, batch, checked.next, until, verify_checksums) {
                Ok(Some(batch)) => {
                    checked.next = batch.next_offset();
                    checked.batches.push(batch);
                }
                Ok(None) => {}
                Err(source) => {
                    let TopicPartitionName { topic, partition } = name.clone();
                    checked.error = Some(ReadError::Batch { topic, partition, offset: checked.next, source });
                    return checked;
                }
            }
        }
        // This can be after the last batch, because control batches also take up offsets.
        let next = Offset::from_wire(response.next_offset).unwrap_or(checked.next);
        checked.next = checked.next.max(next.min(until.unwrap_or(Offset::MAX)));
        checked
    }
}

/// Returns the credit that a response uses.
pub(crate) fn batch_bytes(response: &v1::ReadResponse) -> usize {
    response.batches.iter().map(Bytes::len).sum()
}

/// The records of one [`ReadBatch`], ordered by offset.
#[derive(Clone, Debug)]
pub struct ReadRecords {
    pub(crate) batch: ReadBatch,
    records: EachRecord,
    /// The error of the last unreadable offset: offsets after it with the same error are not reported again.
    last_problem: Option<BatchError>,
    next: Offset,
}

impl ReadRecords {
    /// Returns the offset of the next record, or the one after the last.
    #[must_use]
    pub fn next_offset(&self) -> Offset {
        self.next
    }
}

impl Iterator for ReadRecords {
    type Item = Result<ReadRecord, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some((offset, record)) = self.records.next().filter(|(offset, _)| *offset < self.batch.until) else {
                self.next = self.batch.next_offset();
                return None;
            };
            if offset < self.batch.from {
                continue;
            }
            self.next = offset.saturating_add(1);
            let record = match record {
                Ok(record) => record,
                Err(problem) if self.last_problem.as_ref() == Some(&problem) => continue,
                Err(problem) => {
                    self.last_problem = Some(problem.clone());
                    return Some(Err(self.batch.error(offset, problem)));
                }
            };
            return Some(Ok(ReadRecord {
                topic: self.batch.topic.clone(),
                partition: self.batch.partition,
                offset: record.offset,
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: record.headers,
            }));
        }
    }
}

/// Returns an error with both checksums; the codec only reports that they differ.
fn checksum_error(bytes: &Bytes, header: &BatchHeader) -> BatchError {
    match batch::ValidBatch::check(bytes.clone(), bytes.len()) {
        Err(error @ BatchError::WrongChecksum { .. }) => error,
        _ => BatchError::WrongChecksum { stored: header.crc, computed: 0 },
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::batch::{BatchBuilder, Compression, HEADER_BYTES, NO_HEADERS};

    use super::*;

    fn batch(compression: Compression, damage: impl FnOnce(&mut [u8])) -> ReadBatch {
        let mut builder = BatchBuilder::new(compression);
        for value in [b"a", b"b", b"c"] {
            builder.append(Timestamp::from_ms(1), None, Some(value), NO_HEADERS).unwrap();
        }
        let mut bytes = builder.finish().unwrap().to_vec();
        damage(&mut bytes[HEADER_BYTES..]);
        let topic = TopicName::new("t").unwrap();
        ReadBatch::check(&topic, PartitionId::new(0), bytes.into(), Offset::ZERO, None, false).unwrap().unwrap()
    }

    /// Returns the offsets of the readable records and of the errors, and the next offset.
    fn read(batch: &ReadBatch) -> (Vec<Result<u64, u64>>, u64) {
        let mut records = batch.records().unwrap();
        let each = records.by_ref().map(|record| match record {
            Ok(record) => Ok(record.offset.get()),
            Err(ReadError::Unreadable { offset, .. }) => Err(offset.get()),
            Err(other) => panic!("{other}"),
        });
        (each.collect(), records.next_offset().get())
    }

    #[test]
    fn an_unreadable_record_is_reported_and_skipped() {
        // Damages the second of three records, 9 bytes each: its header count exceeds the bytes that follow.
        let one = batch(Compression::None, |records| records[records.len() / 3 * 2 - 1] = 0x7e);
        assert_eq!(read(&one), (vec![Ok(0), Err(1), Ok(2)], 3));
        let all = batch(Compression::Zstd, |records| records.fill(0xff));
        assert_eq!(read(&all), (vec![Err(0)], 3), "one error for the whole batch");
    }
}
