//! Reads the log ahead for a queue group, and extracts from the batches what the engine needs about each message.
//!
//! Invariant: the reported range was read completely, because the engine concludes that an offset without a message in
//! it never had one. An unreadable record is reported with its reason and does not hold up other records.

use std::time::Duration;

use bytes::Bytes;
use highwater_groups::queue::lease_table::Ahead;
use highwater_groups::queue::{GroupId, Reason, Scan, TrimCause, Unreadable};
use highwater_types::batch::{BatchError, BatchHeader, each_record};
use highwater_types::{Offset, OffsetRange};

use super::headers::ScannedGroup;
use super::index::{Indexed, index};
use crate::partition::{Decompressed, ReadError, Reader, RecordsError, decode_batches};

/// The most bytes for each read.
const BYTES_MAX: usize = 1 << 20;

/// The reason for reading a part of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Its messages are next.
    InOrder,
    /// It has messages that are wanted ahead of their turn.
    Ahead(Ahead),
    /// Its priorities and tenants are not known yet.
    Index,
}

/// The result of a scan.
pub(crate) enum Scanned {
    /// The part of the range that was read.
    Read(Scan),
    /// The index of the part that was read, and the size of that part in bytes.
    Indexed(Indexed, u64),
    /// The start of the log, which is after the start of the range.
    Trimmed(Offset, TrimCause),
    /// The read failed, or returned nothing although the range is committed.
    Nothing,
}

/// Reads the start of a range for a queue group, as much of it as one read returns, unless `retained` has it already.
pub(super) async fn scan(
    reader: Reader,
    name: ScannedGroup,
    (purpose, wanted): (Purpose, OffsetRange),
    retained: Option<Scan>,
    in_holes: Option<Scan>,
) -> (GroupId, Purpose, Scanned) {
    let group = name.group.clone();
    let scanned = match (retained, purpose) {
        (Some(scan), Purpose::Index) => Ok(Scanned::Indexed(Indexed::of_scan(&scan), 0)),
        (Some(scan), _) => Ok(Scanned::Read(scan)),
        (None, _) => read(&reader, name, purpose, wanted).await,
    };
    let scanned = match scanned {
        Ok(Scanned::Read(scan)) => Scanned::Read(with_copies(scan, in_holes)),
        Ok(scanned) => scanned,
        Err(RecordsError::Read(ReadError::OffsetOutOfRange { valid, .. })) if valid.start > wanted.start => {
            Scanned::Trimmed(valid.start, reader.deleted_below.cause_of(valid.start))
        }
        // Health reports this once for all queue groups.
        Err(RecordsError::Read(error)) if error.is_of_these_records() => Scanned::Nothing,
        Err(error) => {
            tracing::warn!(partition = reader.replica.group(), %group, offset = %wanted.start, %error,
                "could not read the log for a queue group; retrying soon");
            Scanned::Nothing
        }
    };
    (group, purpose, scanned)
}

/// Adds the messages that only retained copies have, which would otherwise count as absent.
fn with_copies(mut scan: Scan, copies: Option<Scan>) -> Scan {
    let Some(copies) = copies else { return scan };
    let range = scan.range.intersection(copies.range);
    scan.messages.extend(copies.messages);
    scan.messages.retain(|message| range.contains(message.offset));
    scan.messages.sort_by_key(|message| message.offset);
    scan.messages.dedup_by_key(|message| message.offset);
    Scan { range, ..scan }
}

async fn read(
    reader: &Reader,
    name: ScannedGroup,
    purpose: Purpose,
    wanted: OffsetRange,
) -> Result<Scanned, RecordsError> {
    // A few delayed messages that are due must not load a megabyte around them.
    let bytes_max =
        usize::try_from(wanted.len()).map_or(BYTES_MAX, |count| count.saturating_mul(BYTES_MAX / 64).min(BYTES_MAX));
    let read = reader.read_messages(wanted.start, bytes_max, name.reads_uncommitted, Duration::MAX).await?;
    // Millions of offsets may be without records. They are reported at once.
    let first = read.batches.first().and_then(|batch| BatchHeader::read(batch).ok());
    let empty_below = first
        .map_or(wanted.start, |first| if first.record_count == 0 { first.next_offset() } else { first.base_offset });
    let range = OffsetRange::new(wanted.start, read.next_offset.min(wanted.end.max(empty_below)).max(wanted.start));
    if range.is_empty() {
        return Ok(Scanned::Nothing);
    }
    let mut batches = read.batches;
    batches.retain(|batch| !BatchHeader::read(batch).is_ok_and(|head| head.base_offset >= range.end));
    let bytes = u64::try_from(batches.iter().map(Bytes::len).sum::<usize>()).unwrap_or(u64::MAX);
    let decode = move |batches| match purpose {
        Purpose::Index => index(batches, range, &name).map(|index| Scanned::Indexed(index, bytes)),
        Purpose::InOrder | Purpose::Ahead(_) => taken(batches, range, &name).map(Scanned::Read),
    };
    Ok(decode_batches(batches, decode).await.map_err(|_| RecordsError::BrokenOff)??)
}

fn taken(batches: Vec<Bytes>, range: OffsetRange, name: &ScannedGroup) -> Result<Scan, BatchError> {
    let heads = batches.iter().filter_map(|batch| BatchHeader::read(batch).ok());
    let (bytes, records) = heads.fold((0, 0), |(bytes, records), head| {
        (bytes + head.total_bytes as u64, records + u64::from(head.record_count))
    });
    let mut scan = Scan { range, record_bytes: bytes / records.max(1), ..Scan::default() };
    let mut decompressed = Decompressed::default();
    for bytes in batches {
        let head = BatchHeader::read(&bytes)?;
        if decompressed.is_enough() {
            scan.range.end = head.base_offset;
            break;
        }
        each_record(bytes)?.visit(range, |offset, record| {
            decompressed.count_view(&head, record.as_ref().ok().copied());
            match record {
                Ok(record) => scan.messages.extend(name.message_of(record)),
                Err(error) => scan.unreadable.push(unreadable(offset, &error)),
            }
        });
    }
    Ok(scan)
}

/// Describes an unreadable record to the engine.
pub(super) fn unreadable(offset: Offset, error: &BatchError) -> Unreadable {
    Unreadable { offset, reason: Reason::new(&error.to_string()) }
}

#[cfg(test)]
mod tests {
    use highwater_groups::queue::{Change, QueueConfig, QueueRecord, QueuesImage};
    use highwater_types::Timestamp;
    use highwater_types::batch::{BatchBuilder, Compression, HEADER_BYTES, NO_HEADERS};

    use super::*;
    use crate::queues::retained::scan_holes;

    fn scanned_group() -> ScannedGroup {
        let group = GroupId::new("g").unwrap();
        ScannedGroup::new("t".into(), group, &QueueConfig::default())
    }

    #[test]
    fn a_saved_message_in_a_hole_is_found_without_a_failover() {
        let at = |number| Offset::new(number).unwrap();
        let name = scanned_group();
        let mut builder = BatchBuilder::new(Compression::None);
        builder.append(Timestamp::from_ms(1), None, Some(b"saved"), NO_HEADERS).unwrap();
        let record = builder.finish().unwrap();
        let mut image = QueuesImage::default();
        for change in [
            Change::Configured { config: Box::default(), start: at(0) },
            Change::Retained { offset: at(0), record: record.clone() },
            Change::Retained { offset: at(7), record },
        ] {
            image.replay(&QueueRecord { group: name.group.clone(), change });
        }
        let copies = scan_holes(image.queue(&name.group).unwrap(), &name, OffsetRange::new(at(0), at(4)), at(0));
        let scan = with_copies(Scan { range: OffsetRange::new(at(0), at(9)), ..Scan::default() }, copies);
        assert_eq!(scan.messages.iter().map(|it| it.offset).collect::<Vec<_>>(), [at(0)]);
        assert_eq!(scan.range.end, at(7), "the next saved message must not count as absent");
    }

    #[test]
    fn what_cannot_be_read_is_told_with_its_reason() {
        let mut builder = BatchBuilder::new(Compression::Zstd);
        for _ in 0..3 {
            builder.append(Timestamp::from_ms(1), None, Some(b"value"), NO_HEADERS).unwrap();
        }
        let mut bytes = builder.finish().unwrap().to_vec();
        bytes[HEADER_BYTES] ^= 0xff;
        let range = OffsetRange::new(Offset::new(1).unwrap(), Offset::new(3).unwrap());
        let name = scanned_group();
        let scan = taken(vec![bytes.into()], range, &name).unwrap();
        let offsets: Vec<u64> = scan.unreadable.iter().map(|unreadable| unreadable.offset.get()).collect();
        assert_eq!((scan.range, scan.messages.len(), offsets), (range, 0, vec![1, 2]));
        assert!(scan.unreadable[0].reason.as_str().contains("decompress"), "{:?}", scan.unreadable);
    }
}
