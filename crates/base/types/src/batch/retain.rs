//! Removes records from a stored batch, for compaction.
//!
//! Invariant: the batch keeps its offsets, producer, sequences, flags and times, and each remaining record its bytes.

use std::borrow::Cow;

use bytes::Bytes;

use super::cursor::Cursor;
use super::record::RawRecord;
use super::{BatchError, BatchHeader, Compression, HEADER_BYTES, compression};
use crate::{Offset, limits};

/// What compaction has to know of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordKey<'a> {
    /// The offset of the record.
    pub offset: Offset,
    /// Its key.
    pub key: Option<&'a [u8]>,
    /// True if it has no value, and so deletes its key.
    pub is_tombstone: bool,
}

/// Calls `visit` for each record of a batch.
///
/// # Errors
/// When the batch cannot be decoded.
pub fn each_key(batch: &[u8], mut visit: impl FnMut(RecordKey<'_>)) -> Result<(), BatchError> {
    let (header, records) = open(batch)?;
    walk(&header, &records, |record, _| visit(record))
}

/// Returns the batch with only the records that `keeps` accepts; `None` if it accepts all.
///
/// # Errors
/// When the batch cannot be decoded.
pub fn retain(batch: &[u8], mut keeps: impl FnMut(RecordKey<'_>) -> bool) -> Result<Option<Bytes>, BatchError> {
    let (header, records) = open(batch)?;
    let mut kept = Vec::new();
    walk(&header, &records, |record, bytes| kept.extend(keeps(record).then_some(bytes)))?;
    let record_count = u32::try_from(kept.len()).unwrap_or(u32::MAX);
    if record_count == header.record_count {
        return Ok(None);
    }
    let compression = if kept.is_empty() { Compression::None } else { header.compression };
    let mut out = Vec::with_capacity(batch.len());
    out.resize(HEADER_BYTES, 0);
    match compression {
        Compression::None => kept.iter().for_each(|record| out.extend_from_slice(record)),
        _ => compression::compress(compression, &kept.concat(), &mut out)?,
    }
    let header = BatchHeader { total_bytes: out.len(), compression, record_count, ..header };
    let too_large = BatchError::TooLarge { bytes: out.len(), bytes_max: limits::BATCH_BYTES_MAX };
    header.write(&mut out).ok_or(too_large)?;
    Ok(Some(out.into()))
}

/// Returns a batch without records, producer and flags that takes the same offsets as another one.
#[must_use]
pub fn empty_batch(like: BatchHeader) -> Option<Bytes> {
    let plain = BatchHeader { is_control: false, is_transactional: false, producer: None, ..like };
    let mut out = vec![0; HEADER_BYTES];
    BatchHeader { total_bytes: HEADER_BYTES, compression: Compression::None, record_count: 0, ..plain }
        .write(&mut out)?;
    Some(out.into())
}

fn open(batch: &[u8]) -> Result<(BatchHeader, Cow<'_, [u8]>), BatchError> {
    let (header, stored) = (BatchHeader::read(batch)?, batch.get(HEADER_BYTES..).unwrap_or_default());
    let records = match header.compression {
        Compression::None => stored.into(),
        codec => compression::decompress(codec, stored, limits::BATCH_DECOMPRESSED_BYTES_MAX)?.into(),
    };
    Ok((header, records))
}

/// Calls `visit` with each record and its encoding.
fn walk<'a>(
    header: &BatchHeader,
    mut rest: &'a [u8],
    mut visit: impl FnMut(RecordKey<'_>, &'a [u8]),
) -> Result<(), BatchError> {
    for index in 0..header.record_count {
        let mut cursor = Cursor::new(rest);
        let raw = RawRecord::take(&mut cursor).map_err(|problem| BatchError::Record { index, problem })?;
        let (bytes, after) = rest.split_at(rest.len() - cursor.remaining());
        let offset = header.base_offset.saturating_add(raw.offset_delta.unsigned_abs().into());
        visit(RecordKey { offset, key: raw.key, is_tombstone: raw.value.is_none() }, bytes);
        rest = after;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::batch::{BatchBuilder, records, verify_crc};

    #[test]
    fn remaining_records_are_unchanged_and_the_batch_keeps_its_offsets() {
        for compression in Compression::ALL.iter().copied() {
            let mut builder = BatchBuilder::new(compression);
            for n in 0..5_u8 {
                builder.append(Timestamp::from_ms(n.into()), Some(&[n]), Some(b"v"), &[("h", Some([n]))]).unwrap();
            }
            let whole = builder.finish().unwrap();
            let decoded = |batch: &Bytes| records(batch.clone()).unwrap().map(Result::unwrap).collect::<Vec<_>>();
            let all = decoded(&whole);
            assert_eq!(retain(&whole, |_| true), Ok(None));

            let odd = retain(&whole, |record| record.offset.get() % 2 == 1).unwrap().unwrap();
            assert_eq!(decoded(&odd), [all[1].clone(), all[3].clone()]);
            let empty = retain(&odd, |_| false).unwrap().unwrap();
            assert_eq!(empty.len(), HEADER_BYTES);
            for batch in [odd, empty] {
                assert!(verify_crc(&batch));
                assert_eq!(BatchHeader::read(&batch).unwrap().next_offset().get(), 5);
            }
        }
    }
}
