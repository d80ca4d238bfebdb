//! Reads a stored batch even if some of its records are invalid: returns each offset with its record or an error.
//!
//! For readers that must not stop at an invalid record. [`records`] ends at the first error.

use bytes::Bytes;

use super::error::BatchError;
use super::header::BatchHeader;
use super::records::{Record, Records, records};
use super::valid::check_one_batch;
use super::view::RecordView;
use crate::{Offset, OffsetRange};

/// Returns an iterator over the records of `bytes`, which must be exactly one batch. After an invalid record it
/// continues with the next one, unless the position of that one is unknown.
///
/// # Errors
/// When the header cannot be read or `bytes` is not exactly one batch, because the offsets of the batch are then
/// unknown.
pub fn each_record(bytes: Bytes) -> Result<EachRecord, BatchError> {
    let header = BatchHeader::read(&bytes)?;
    check_one_batch(&bytes, header.total_bytes)?;
    Ok(match records(bytes) {
        Ok(records) => EachRecord(State::Reading(records)),
        Err(error) => EachRecord(State::Lost { header, offset_delta: 0, error }),
    })
}

/// Iterator over the offsets of a batch, in order. See [`each_record`].
#[derive(Clone, Debug)]
pub struct EachRecord(State);

#[derive(Clone, Debug)]
enum State {
    Reading(Records),
    /// No record from this offset on can be read.
    Lost {
        header: BatchHeader,
        offset_delta: u32,
        error: BatchError,
    },
}

impl EachRecord {
    /// Returns only the offsets in a range. The other records are not built, so a few of a large batch cost little.
    pub fn within(mut self, range: OffsetRange) -> impl Iterator<Item = (Offset, Result<Record, BatchError>)> {
        if let State::Reading(records) = &mut self.0 {
            records.skip_to(range.start);
        }
        self.skip_while(move |(offset, _)| *offset < range.start).take_while(move |(offset, _)| *offset < range.end)
    }

    /// Returns only some offsets, which are sorted. The records between them are not built.
    pub fn among(mut self, mut offsets: &[Offset]) -> impl Iterator<Item = (Offset, Result<Record, BatchError>)> {
        std::iter::from_fn(move || {
            loop {
                let wanted = *offsets.first()?;
                if let State::Reading(records) = &mut self.0 {
                    records.skip_to(wanted);
                }
                let (offset, record) = self.next()?;
                if offset > wanted {
                    offsets = offsets.get(offsets.partition_point(|it| *it < offset)..)?;
                }
                if let Some(rest) = offsets.strip_prefix(&[offset]) {
                    offsets = rest;
                    return Some((offset, record));
                }
            }
        })
    }

    /// Shows the same offsets as [`EachRecord::within`] to a function, without building their records.
    pub fn visit(mut self, range: OffsetRange, mut visit: impl FnMut(Offset, Result<&RecordView<'_>, BatchError>)) {
        if let State::Reading(records) = &mut self.0 {
            records.skip_to(range.start);
            records.visit_valid(range, |record| visit(record.offset, Ok(record)));
        }
        // The rest of a batch with an invalid record.
        for (offset, record) in self.within(range) {
            match record {
                Ok(record) => visit(offset, Ok(&record.view())),
                Err(error) => visit(offset, Err(error)),
            }
        }
    }
}

impl Iterator for EachRecord {
    type Item = (Offset, Result<Record, BatchError>);

    fn next(&mut self) -> Option<Self::Item> {
        let at = |header: &BatchHeader, delta: u32| header.base_offset.saturating_add(u64::from(delta));
        match &mut self.0 {
            State::Reading(records) => {
                let error = match records.next()? {
                    Ok(record) => return Some((record.offset, Ok(record))),
                    Err(error) => error,
                };
                let (header, offset_delta) = (*records.header(), records.offset_delta_next());
                if offset_delta > header.last_offset_delta {
                    // All records were read; ignore the trailing bytes.
                    return None;
                }
                if !records.pass_over() {
                    let error = error.clone();
                    self.0 = State::Lost { header, offset_delta: offset_delta.saturating_add(1), error };
                }
                Some((at(&header, offset_delta), Err(error)))
            }
            State::Lost { header, offset_delta, error } => {
                let here = *offset_delta;
                if here > header.last_offset_delta {
                    return None;
                }
                *offset_delta = here.saturating_add(1);
                Some((at(header, here), Err(error.clone())))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Timestamp;
    use crate::batch::{BatchBuilder, Compression, HEADER_BYTES, NO_HEADERS};

    fn batch(compression: Compression, values: &[&[u8]]) -> Vec<u8> {
        let mut builder = BatchBuilder::new(compression);
        for value in values {
            builder.append(Timestamp::from_ms(1), None, Some(value), NO_HEADERS).unwrap();
        }
        builder.finish().unwrap().to_vec()
    }

    /// Returns each offset with the value of its record, or `None` if the record cannot be read.
    fn read(bytes: Vec<u8>) -> Vec<(u64, Option<Vec<u8>>)> {
        let each = each_record(bytes.into()).unwrap();
        for start in (0..4).filter_map(Offset::new) {
            let range = OffsetRange::new(start, start.saturating_add(2));
            assert!(each.clone().within(range).eq(each.clone().filter(|(offset, _)| range.contains(*offset))));
        }
        each.map(|(offset, record)| (offset.get(), record.ok().map(|record| record.value.unwrap().to_vec()))).collect()
    }

    #[test]
    fn a_record_that_cannot_be_read_does_not_hide_the_next() {
        let mut bytes = batch(Compression::None, &[b"a", b"b", b"c"]);
        let record_bytes = (bytes.len() - HEADER_BYTES) / 3;
        // The last byte of a record is its number of headers, which is now too high.
        bytes[HEADER_BYTES + 2 * record_bytes - 1] = 0x7e;
        let value = |value: &[u8]| Some(value.to_vec());
        assert_eq!(read(bytes.clone()), [(0, value(b"a")), (1, None), (2, value(b"c"))]);
        // The length of the record now exceeds the batch.
        bytes[HEADER_BYTES + record_bytes] = 0x7e;
        assert_eq!(read(bytes), [(0, value(b"a")), (1, None), (2, None)]);
    }

    #[test]
    fn each_offset_of_a_batch_that_does_not_decompress_says_why() {
        let mut bytes = batch(Compression::Zstd, &[b"a", b"b"]);
        bytes[HEADER_BYTES] ^= 0xff;
        let each: Vec<_> = each_record(bytes.into()).unwrap().collect();
        assert_eq!(each.iter().map(|(offset, _)| offset.get()).collect::<Vec<_>>(), [0, 1]);
        assert!(each.iter().all(|(_, record)| matches!(record, Err(BatchError::Decompress { .. }))), "{each:?}");
    }
}
