//! Header of a batch, the 61 bytes before the records: its layout, reading, writing, and the broker's stamp.
//!
//! All numbers are big endian. Reading does not check the header against the records; `valid.rs` does that.

use super::compression::Compression;
use super::crc;
use super::cursor::Cursor;
use super::error::BatchError;
use crate::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

/// Size of a batch's header in bytes.
pub const HEADER_BYTES: usize = 61;

/// Number of bytes that the length field does not count: the base offset and the length itself.
const PREFIX_BYTES: usize = 12;
const MAGIC: i8 = 2;

const COMPRESSION_MASK: u16 = 0b111;
const LOG_APPEND_TIME: u16 = 1 << 3;
const TRANSACTIONAL: u16 = 1 << 4;
const CONTROL: u16 = 1 << 5;
const DELETE_HORIZON: u16 = 1 << 6;
const RESERVED: u16 = !(COMPRESSION_MASK | LOG_APPEND_TIME | TRANSACTIONAL | CONTROL | DELETE_HORIZON);

/// Fields of a batch header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchHeader {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Size of the whole batch in bytes, including the header.
    pub total_bytes: usize,
    /// Epoch of the leader that stored the batch; -1 in a batch from a client.
    pub leader_epoch: LeaderEpoch,
    /// Stored checksum.
    pub crc: u32,
    /// Compression of the records.
    pub compression: Compression,
    /// True if a broker set the timestamp. Every record then has the timestamp `max_timestamp`.
    pub log_append_time: bool,
    /// True if the batch belongs to a transaction.
    pub is_transactional: bool,
    /// True if the batch is a marker for readers and contains no data.
    pub is_control: bool,
    /// True if `base_timestamp` is the time from which on compaction may remove the tombstones of the batch. The
    /// timestamps of the records are still relative to it. Only a broker sets this.
    pub has_delete_horizon: bool,
    /// Offset of the last record minus the base offset.
    pub last_offset_delta: u32,
    /// Timestamp of the first record. The records store their timestamps relative to it.
    pub base_timestamp: Timestamp,
    /// Largest timestamp of all records, as claimed by the writer of the batch.
    pub max_timestamp: Timestamp,
    /// Producer of an idempotent batch; `None` if the batch is not idempotent.
    pub producer: Option<ProducerStamp>,
    /// Number of records.
    pub record_count: u32,
}

/// Producer of a batch, and the sequence of its first record among the producer's records in the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerStamp {
    /// Id of the producer.
    pub id: ProducerId,
    /// Epoch of the producer.
    pub epoch: ProducerEpoch,
    /// Sequence of the first record in the batch.
    pub first_sequence: Sequence,
}

impl ProducerStamp {
    /// Returns the sequence of the last record of a batch with this last offset delta.
    #[must_use]
    pub fn last_sequence(&self, last_offset_delta: u32) -> Sequence {
        self.first_sequence.wrapping_add(last_offset_delta)
    }

    /// Decodes the three fields. Without an id, the batch has no producer, and epoch and sequence are ignored:
    /// widespread Kafka clients set them to 0 then.
    fn from_wire(id: i64, epoch: i16, sequence: i32, is_control: bool) -> Result<Option<Self>, BatchError> {
        match id {
            -1 => Ok(None),
            0.. if epoch >= 0 && (sequence >= 0 || is_control) => Ok(Some(Self {
                id: ProducerId::new(id),
                epoch: ProducerEpoch::new(epoch),
                first_sequence: Sequence::new(sequence),
            })),
            _ => Err(BatchError::BadProducer { id, epoch, sequence }),
        }
    }
}

/// The encoded fields, in their order.
#[derive(Clone, Copy)]
struct Fields {
    base_offset: i64,
    length: i32,
    leader_epoch: i32,
    magic: i8,
    crc: u32,
    attributes: u16,
    last_offset_delta: i32,
    base_timestamp: i64,
    max_timestamp: i64,
    producer_id: i64,
    producer_epoch: i16,
    first_sequence: i32,
    record_count: i32,
}

impl Fields {
    fn read(bytes: &[u8]) -> Result<Self, BatchError> {
        match Self::take(&mut Cursor::new(bytes)) {
            Some(fields) => Ok(fields),
            None if bytes.is_empty() => Err(BatchError::Empty),
            None => Err(BatchError::Truncated { bytes: bytes.len(), bytes_needed: HEADER_BYTES }),
        }
    }

    fn take(cursor: &mut Cursor<'_>) -> Option<Self> {
        Some(Self {
            base_offset: i64::from_be_bytes(cursor.array()?),
            length: i32::from_be_bytes(cursor.array()?),
            leader_epoch: i32::from_be_bytes(cursor.array()?),
            magic: i8::from_be_bytes(cursor.array()?),
            crc: u32::from_be_bytes(cursor.array()?),
            attributes: u16::from_be_bytes(cursor.array()?),
            last_offset_delta: i32::from_be_bytes(cursor.array()?),
            base_timestamp: i64::from_be_bytes(cursor.array()?),
            max_timestamp: i64::from_be_bytes(cursor.array()?),
            producer_id: i64::from_be_bytes(cursor.array()?),
            producer_epoch: i16::from_be_bytes(cursor.array()?),
            first_sequence: i32::from_be_bytes(cursor.array()?),
            record_count: i32::from_be_bytes(cursor.array()?),
        })
    }
}

/// Returns the total size of the batch at the start of `bytes`, and checks its format. Ignores the other fields, so
/// that a damaged header is reported as a wrong checksum rather than as an invalid value.
pub(super) fn read_total_bytes(bytes: &[u8]) -> Result<usize, BatchError> {
    total_bytes(&Fields::read(bytes)?)
}

fn total_bytes(fields: &Fields) -> Result<usize, BatchError> {
    if fields.magic != MAGIC {
        return Err(BatchError::UnknownMagic { magic: fields.magic });
    }
    usize::try_from(fields.length)
        .ok()
        .and_then(|length| length.checked_add(PREFIX_BYTES))
        .filter(|&total| total >= HEADER_BYTES)
        .ok_or(BatchError::BadLength { length: fields.length })
}

impl BatchHeader {
    /// Reads the header at the start of `bytes`. This is cheap: it checks neither the checksum nor the records, and
    /// `total_bytes` may be larger than `bytes`. Use it for data from the log, and to find the end of a batch.
    ///
    /// # Errors
    /// When `bytes` is shorter than [`HEADER_BYTES`], or a field has an invalid value.
    pub fn read(bytes: &[u8]) -> Result<Self, BatchError> {
        Self::from_fields(&Fields::read(bytes)?)
    }

    fn from_fields(fields: &Fields) -> Result<Self, BatchError> {
        let total_bytes = total_bytes(fields)?;
        if fields.attributes & RESERVED != 0 {
            return Err(BatchError::ReservedAttributes { attributes: fields.attributes });
        }
        let count = fields.record_count;
        let record_count = u32::try_from(count).map_err(|_| BatchError::BadRecordCount { count })?;
        let last_offset_delta = u32::try_from(fields.last_offset_delta)
            .map_err(|_| BatchError::BadLastOffsetDelta { last_offset_delta: fields.last_offset_delta, count })?;
        let base_offset = Offset::from_wire(fields.base_offset)
            .filter(|base| base.checked_add(u64::from(last_offset_delta) + 1).is_some())
            .ok_or(BatchError::BadBaseOffset { base_offset: fields.base_offset })?;
        Ok(Self {
            base_offset,
            total_bytes,
            leader_epoch: LeaderEpoch::new(fields.leader_epoch),
            crc: fields.crc,
            compression: Compression::from_codec((fields.attributes & COMPRESSION_MASK) as u8)?,
            log_append_time: fields.attributes & LOG_APPEND_TIME != 0,
            is_transactional: fields.attributes & TRANSACTIONAL != 0,
            is_control: fields.attributes & CONTROL != 0,
            has_delete_horizon: fields.attributes & DELETE_HORIZON != 0,
            last_offset_delta,
            base_timestamp: Timestamp::from_ms(fields.base_timestamp),
            max_timestamp: Timestamp::from_ms(fields.max_timestamp),
            producer: ProducerStamp::from_wire(
                fields.producer_id,
                fields.producer_epoch,
                fields.first_sequence,
                fields.attributes & CONTROL != 0,
            )?,
            record_count,
        })
    }

    /// Returns the offset after the last record, where the next batch begins.
    #[must_use]
    pub const fn next_offset(&self) -> Offset {
        self.base_offset.saturating_add(self.last_offset_delta as u64 + 1)
    }

    /// Returns whether compaction has removed records from the batch.
    #[must_use]
    pub const fn is_compacted(&self) -> bool {
        self.record_count <= self.last_offset_delta
    }

    pub(super) fn attributes(&self) -> u16 {
        let flag = |is_set: bool, bit: u16| if is_set { bit } else { 0 };
        self.compression as u16
            | flag(self.log_append_time, LOG_APPEND_TIME)
            | flag(self.is_transactional, TRANSACTIONAL)
            | flag(self.is_control, CONTROL)
            | flag(self.has_delete_horizon, DELETE_HORIZON)
    }

    /// Writes the header to the start of a batch, with the checksum. Returns `None` if `batch` is too short or a value
    /// does not fit its field.
    pub(super) fn write(&self, batch: &mut [u8]) -> Option<()> {
        *batch.first_chunk_mut()? = self.encode()?;
        crc::renew(batch).map(drop)
    }

    /// Encodes the header with the current value of `crc`. Returns `None` if a value does not fit its field.
    pub(super) fn encode(&self) -> Option<[u8; HEADER_BYTES]> {
        let length = i32::try_from(self.total_bytes.checked_sub(PREFIX_BYTES)?).ok()?;
        let last_offset_delta = i32::try_from(self.last_offset_delta).ok()?;
        let record_count = i32::try_from(self.record_count).ok()?;
        let producer = self.producer.unwrap_or(ProducerStamp {
            id: ProducerId::NONE,
            epoch: ProducerEpoch::NONE,
            first_sequence: Sequence::NONE,
        });
        let mut bytes = [0; HEADER_BYTES];
        let mut rest = bytes.as_mut_slice();
        for field in [
            &self.base_offset.to_wire().to_be_bytes()[..],
            &length.to_be_bytes(),
            &self.leader_epoch.get().to_be_bytes(),
            &MAGIC.to_be_bytes(),
            &self.crc.to_be_bytes(),
            &self.attributes().to_be_bytes(),
            &last_offset_delta.to_be_bytes(),
            &self.base_timestamp.as_ms().to_be_bytes(),
            &self.max_timestamp.as_ms().to_be_bytes(),
            &producer.id.get().to_be_bytes(),
            &producer.epoch.get().to_be_bytes(),
            &producer.first_sequence.get().to_be_bytes(),
            &record_count.to_be_bytes(),
        ] {
            let (slot, after) = rest.split_at_mut_checked(field.len())?;
            slot.copy_from_slice(field);
            rest = after;
        }
        Some(bytes)
    }
}

/// Returns the first 16 bytes of a batch with the broker's base offset and leader epoch; the length is unchanged. The
/// checksum does not cover these bytes, so it stays valid.
#[must_use]
pub fn stamp(base_offset: Offset, leader_epoch: LeaderEpoch, first16: [u8; 16]) -> [u8; 16] {
    let [_, _, _, _, _, _, _, _, l0, l1, l2, l3, ..] = first16;
    let [b0, b1, b2, b3, b4, b5, b6, b7] = base_offset.to_wire().to_be_bytes();
    let [e0, e1, e2, e3] = leader_epoch.get().to_be_bytes();
    [b0, b1, b2, b3, b4, b5, b6, b7, l0, l1, l2, l3, e0, e1, e2, e3]
}
