//! Tests that compressed batches are checked like uncompressed ones, and refused if readers could not decode them.

use super::*;
use crate::ErrorCode;

const CODECS: [Compression; 4] = [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];

/// Builds a compressed batch with `records` as its data and a record count of `count`.
fn packed(compression: Compression, count: u32, records: &[u8]) -> Bytes {
    let mut compressed = Vec::new();
    compression::compress(compression, records, &mut compressed).unwrap();
    let batch = with_records(&sample(compression), &compressed);
    edited(&batch, |bytes| {
        bytes[23..27].copy_from_slice(&(count - 1).to_be_bytes());
        bytes[57..61].copy_from_slice(&count.to_be_bytes());
    })
}

/// Encodes a record with a value of `value_bytes` zeros, and `headers` headers of two bytes each.
fn record(offset_delta: u32, value_bytes: usize, headers: usize) -> Vec<u8> {
    fn put(value: usize, out: &mut Vec<u8>) {
        let mut room = [0; 10];
        let length = cursor::write_varlong(i64::try_from(value).unwrap(), &mut room);
        out.extend_from_slice(&room[..length]);
    }
    let mut body = vec![0, 0];
    put(offset_delta as usize, &mut body);
    body.push(0x01);
    put(value_bytes, &mut body);
    body.resize(body.len() + value_bytes, 0);
    put(headers, &mut body);
    body.resize(body.len() + 2 * headers, 0);
    let mut record = Vec::new();
    put(body.len(), &mut record);
    record.append(&mut body);
    record
}

fn refusal(batch: Bytes) -> BatchError {
    check(batch).map(|batch| *batch.header()).unwrap_err()
}

#[test]
fn many_records_and_large_ones_pass_under_every_codec() {
    let small: Vec<u8> = (0..20_000).flat_map(|index| record(index, 20, 1)).collect();
    let large: Vec<u8> = (0..3).flat_map(|index| record(index, 2_000_000, 0)).collect();
    for compression in CODECS {
        assert_eq!(check(packed(compression, 20_000, &small)).unwrap().header().record_count, 20_000, "{compression}");
        assert!(check(packed(compression, 3, &large)).is_ok(), "{compression}");
    }
}

#[test]
fn what_no_reader_takes_is_refused() {
    let too_many = limits::RECORD_HEADERS_MAX + 1;
    let too_large = limits::RECORD_BYTES_MAX + 1;
    let bomb: Vec<u8> = (0..9).flat_map(|index| record(index, 8 << 20, 0)).collect();
    for compression in CODECS {
        let problem = RecordProblem::HeaderCount { count: 1_025 };
        let refused = refusal(packed(compression, 1, &record(0, 5, too_many)));
        assert_eq!(refused, BatchError::Record { index: 0, problem }, "{compression}");
        let refused = refusal(packed(compression, 2, &[record(0, 5, 0), record(1, too_large, 0)].concat()));
        assert!(
            matches!(refused, BatchError::Record { index: 1, problem: RecordProblem::TooLarge { .. } }),
            "{compression}: {refused}"
        );
        assert_eq!(refused.code(), ErrorCode::BatchTooLarge);
        let bytes_max = limits::BATCH_DECOMPRESSED_BYTES_MAX;
        let refused = refusal(packed(compression, 9, &bomb));
        assert_eq!(refused, BatchError::DecompressedTooLarge { bytes_max }, "{compression}");
    }
}

#[test]
fn only_a_topic_for_large_batches_takes_a_record_that_older_clients_cannot_read() {
    let batch = packed(Compression::Lz4, 1, &record(0, 16 << 20, 0));
    let open = |bytes_max| PackedBatch::check(batch.clone(), bytes_max).unwrap().open();
    assert_eq!(open(limits::BATCH_BYTES_COMPATIBLE).unwrap_err().code(), ErrorCode::BatchTooLarge);
    assert!(open(limits::BATCH_BYTES_COMPATIBLE + 1).is_ok());
}

#[test]
fn what_is_not_as_the_header_says_is_refused() {
    let two = [record(0, 5, 0), record(1, 5, 0)].concat();
    for compression in CODECS {
        assert!(check(packed(compression, 2, &two)).is_ok(), "{compression}");
        let refused = refusal(packed(compression, 1, &two));
        assert_eq!(refused, BatchError::TrailingRecordBytes { bytes: two.len() / 2 }, "{compression}");
        let refused = refusal(packed(compression, 3, &two));
        assert_eq!(refused, BatchError::Record { index: 2, problem: RecordProblem::Truncated }, "{compression}");
        let swapped = [record(1, 5, 0), record(0, 5, 0)].concat();
        let problem = RecordProblem::OffsetDelta { offset_delta: 1 };
        assert_eq!(refusal(packed(compression, 2, &swapped)), BatchError::Record { index: 0, problem });
        let garbage = with_records(&sample(compression), b"\xfe\xff these are no compressed records");
        let refused = refusal(garbage.clone());
        assert!(matches!(refused, BatchError::Decompress { .. }), "{refused}");
        assert_eq!(refused.code(), ErrorCode::CorruptBatch);
        assert_eq!(records(garbage).unwrap_err(), refused, "reading a stored batch returns the same error");
    }
}

#[test]
fn a_large_batch_is_left_for_later() {
    let records: Vec<u8> = (0..10).flat_map(|index| record(index, 10_000, 0)).collect();
    for compression in CODECS {
        let batch = PackedBatch::check(packed(compression, 10, &records), limits::BATCH_BYTES_MAX).unwrap();
        assert!(batch.open_small(99_999).unwrap().is_none(), "{compression}");
        assert!(batch.open_small(200_000).unwrap().is_some(), "{compression}");
        assert!(batch.open().is_ok(), "{compression}");
    }
    let plain = PackedBatch::check(sample(Compression::None), 1_000).unwrap();
    assert!(plain.open_small(0).unwrap().is_some());
}

/// Returns the offsets that a reader gets for a batch, each with whether its record is readable.
fn each(batch: Bytes) -> Vec<(u64, bool)> {
    each_record(batch).unwrap().map(|(offset, record)| (offset.get(), record.is_ok())).collect()
}

#[test]
fn what_is_in_a_log_already_is_read_but_for_what_cannot_be() {
    let headers = record(1, 5, limits::RECORD_HEADERS_MAX + 1);
    let records = [record(0, 5, 0), headers, record(2, 5, 0)].concat();
    let bomb: Vec<u8> = (0..9).flat_map(|index| record(index, 8 << 20, 0)).collect();
    for compression in CODECS {
        assert_eq!(each(packed(compression, 3, &records)), [(0, true), (1, false), (2, true)], "{compression}");
        assert!(each(packed(compression, 9, &bomb)).iter().all(|(_, is_there)| !is_there), "{compression}");
        let more = [record(0, 5, 0), record(1, 5, 0)].concat();
        assert_eq!(each(packed(compression, 1, &more)), [(0, true)], "{compression}");
    }
}
