//! Recovers an open segment with arbitrary bytes after its first frame, as a crash might leave them: first unchanged,
//! and then as frames with correct lengths and checksums, which the fuzzer would rarely find.
//!
//! Finds panics, hangs, and broken guarantees: a log that opens can be read to its end without a gap, contains the
//! durable entry, and opens again with the same result. A dump of the segment terminates.
#![no_main]

use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock};

use highwater_storage::disk::Disk;
use highwater_storage::disk::sim::SimDisk;
use highwater_storage::log::{SegmentHeader, SegmentNumber};
use highwater_storage::testing::{TestLog, checksum, entry, read_file, write_file};
use highwater_storage::{EntryKind, LogKey, LogOptions, OpenLogError, inspect};
use highwater_types::LogIndex;
use libfuzzer_sys::fuzz_target;

const DIR: &str = "/log";
const BYTES_MAX: usize = 16 * 1024;

/// A log with one durable entry.
struct Before {
    manifest: Vec<u8>,
    segment: Vec<u8>,
    salt: u32,
}

static BEFORE: LazyLock<Before> = LazyLock::new(|| {
    let disk = SimDisk::new(1);
    let running = open(&disk).expect("a new log");
    running.append(&[entry(1, 0, EntryKind::Metadata, "durable")]).expect("append");
    running.flusher.run_round();
    let mut segment = read_file(&disk, &segment_path());
    let found = SegmentHeader::decode(&segment).expect("a header");
    segment.truncate(usize::try_from(found.first_position).expect("small") + 48);
    Before { manifest: read_file(&disk, &manifest_path()), segment, salt: found.salt }
});

fuzz_target!(|data: &[u8]| {
    let data = data.get(..BYTES_MAX).unwrap_or(data);
    recover(data);
    recover(&seal(data));
});

fn segment_path() -> PathBuf {
    SegmentNumber::FIRST.segment_path(Path::new(DIR))
}

fn manifest_path() -> PathBuf {
    Path::new(DIR).join("manifest")
}

fn open(disk: &SimDisk) -> Result<TestLog, OpenLogError> {
    TestLog::open(Arc::new(disk.clone()), Path::new(DIR), LogKey::new([1; 16], 0), LogOptions::default())
}

fn recover(data: &[u8]) {
    let disk = SimDisk::new(1);
    disk.create_dir_all(Path::new(DIR)).expect("folder");
    write_file(&disk, &manifest_path(), &BEFORE.manifest);
    write_file(&disk, &segment_path(), &[&BEFORE.segment[..], data].concat());
    assert!(inspect::segment(&disk, &segment_path()).expect("dump").count() <= BYTES_MAX / 8);
    let Ok(TestLog { log, .. }) = open(&disk) else { return };
    let entries = log.read_entries(LogIndex::new(0), LogIndex::new(u64::MAX), usize::MAX).expect("read");
    assert_eq!(entries.first().map(|entry| entry.id.index.get()), Some(0));
    assert!(entries.is_sorted_by(|one, next| one.next_index() == next.id.index));
    assert_eq!(entries.first().map(|entry| &entry.payload[..]), Some(&b"durable"[..]));
    let last = log.state().last;
    let end = entries.last().map(|entry| (entry.id.term, entry.next_index()));
    assert_eq!(end, last.map(|last| (last.term, last.index.next())));
    drop(log);
    let again = open(&disk).expect("a log that was recovered opens again");
    assert_eq!(again.log.state().last, last);
}

/// Returns the same bytes as frames. Each consists of 1 byte for the length, then the frame's fields from byte 8 on and
/// its payload.
fn seal(data: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut rest = data;
    while let Some((length, tail)) = rest.split_first() {
        let length = (32 + usize::from(*length)).min(tail.len());
        let (body, tail) = tail.split_at(length);
        rest = tail;
        let length = u32::try_from(body.len() + 4).expect("small");
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(&checksum(BEFORE.salt, &[body]).to_le_bytes());
        out.extend_from_slice(body);
        out.resize(out.len().next_multiple_of(8), 0);
    }
    out
}
