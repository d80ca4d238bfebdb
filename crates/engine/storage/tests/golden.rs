//! Reads a log in format version 1, which every later build must support.
//!
//! `write_the_golden_log` created the files under `golden/v1`. They are never written again; a new format gets a folder
//! of its own.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)] // a test

use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::testing::{self, TestLog};
use highwater_storage::{EntryKind, LogKey, LogOptions, NewEntry, OpenLogError};
use highwater_types::batch::{BatchBuilder, Compression, NO_HEADERS, records};
use highwater_types::{EntryId, LogIndex, Offset, Timestamp};

const KEY: LogKey = LogKey::new(*b"golden-log-key-1", 3);

fn golden() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/v1")
}

fn open(dir: &Path) -> Result<TestLog, OpenLogError> {
    let options = LogOptions {
        segment_bytes_max: 1536,
        index_interval_bytes: 256,
        allocate_bytes_min: 512,
        allocate_bytes_max: 512,
        ..LogOptions::default()
    };
    TestLog::open(Arc::new(OsDisk::new()), dir, KEY, options)
}

/// Returns an entry of the golden log. The log had 40 entries with several memberships, was purged through 5 and
/// truncated from 38.
fn entry(index: u64) -> NewEntry {
    let (kind, payload) = match index % 8 {
        1 => (EntryKind::Blank, Bytes::new()),
        2 => (EntryKind::Membership, format!("members as of {index}").into()),
        3 => (EntryKind::GroupDelta, format!("delta {index}").into()),
        4 => (EntryKind::Metadata, format!("metadata {index}").into()),
        _ => (EntryKind::Data, batch(index)),
    };
    testing::entry(index / 10 + 1, index, kind, payload)
}

fn batch(index: u64) -> Bytes {
    let mut builder = BatchBuilder::new(Compression::None);
    for nth in 0..=index % 3 {
        let time = Timestamp::from_ms(i64::try_from(index * 1000 + nth).unwrap());
        builder.append(time, Some(b"key"), Some(format!("value {index}.{nth}").as_bytes()), NO_HEADERS).unwrap();
    }
    builder.finish().unwrap()
}

/// Copies the golden log, so that a test can change it.
fn copy() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for file in std::fs::read_dir(golden()).unwrap() {
        let file = file.unwrap();
        std::fs::copy(file.path(), dir.path().join(file.file_name())).unwrap();
    }
    dir
}

#[test]
#[ignore = "writes the fixture; run it once for a new format, never for an old one"]
fn write_the_golden_log() {
    let dir = golden();
    let TestLog { log, flusher, .. } = open(&dir).unwrap();
    for index in 0..40 {
        log.append(&[entry(index)], Timestamp::from_ms(1_700_000_000_000), None).unwrap();
        flusher.run_round();
    }
    log.purge_through(EntryId::new(1, 5)).unwrap();
    log.truncate_from(LogIndex::new(38)).unwrap();
    log.append(&[entry(38)], Timestamp::from_ms(1_700_000_000_000), None).unwrap();
    log.write_checkpoint(b"the state machine of format 1").unwrap();
    log.close().unwrap();
}

#[test]
fn format_1_reads_as_it_was_written() {
    let dir = copy();
    let running = open(dir.path()).unwrap();
    let TestLog { log, report, .. } = &running;
    assert!(report.was_clean && report.scanned_bytes == 0 && report.foreign.is_empty(), "{report:?}");
    let entries = log.read_entries(LogIndex::new(6), LogIndex::new(99), usize::MAX).unwrap();
    let mut offset = log.state().log_start;
    assert_eq!(entries.len(), 33);
    for (read, index) in entries.iter().zip(6..) {
        let written = entry(index);
        assert_eq!((read.id, read.kind, read.base_offset), (written.id, written.kind, offset));
        offset = read.next_offset();
        if written.kind == EntryKind::Data {
            let (read, written) = (records(read.payload.clone()).unwrap(), records(written.payload).unwrap());
            let value = |record: highwater_types::batch::Record| (record.timestamp, record.key, record.value);
            assert!(read.map(|record| value(record.unwrap())).eq(written.map(|record| value(record.unwrap()))));
        } else {
            assert_eq!(read.payload, written.payload);
        }
    }
    let state = log.state();
    assert_eq!((state.purged, state.last), (Some(EntryId::new(1, 5)), Some(EntryId::new(4, 38))));
    assert_eq!((state.log_start.get(), state.log_end), (4, offset));
    assert_eq!(log.read_checkpoint().unwrap().as_deref(), Some(&b"the state machine of format 1"[..]));
    let found = log.find_timestamp(Timestamp::from_ms(22_001)..=Timestamp::MAX, Offset::ZERO, Offset::MAX).unwrap();
    assert_eq!(found.map(|(_, time)| time.as_ms()), Some(22_001));
    let boundary = running.sealed_end().unwrap();
    assert_eq!(boundary.membership, Some((EntryId::new(4, 34), Bytes::from_static(b"members as of 34"))));
}

#[test]
fn format_1_is_gone_on_with() {
    let dir = copy();
    let TestLog { log, flusher, .. } = open(dir.path()).unwrap();
    for index in 39..60 {
        log.append(&[entry(index)], Timestamp::from_ms(1_700_000_000_001), None).unwrap();
    }
    flusher.run_round();
    drop(log);
    let TestLog { log, report, .. } = open(dir.path()).unwrap();
    assert!(!report.was_clean);
    assert_eq!(log.read_entries(LogIndex::new(6), LogIndex::new(99), usize::MAX).unwrap().len(), 54);
}

/// Opens and reads a changed copy, which must fail. Returns the error text.
fn refusal(change: impl FnOnce(&Path)) -> String {
    let dir = copy();
    change(dir.path());
    match open(dir.path()) {
        Err(refusal) => refusal.to_string(),
        Ok(TestLog { log, .. }) => {
            let read = log.read_entries(LogIndex::new(6), LogIndex::new(99), usize::MAX);
            read.expect_err("damage must not be served").to_string()
        }
    }
}

fn edit(path: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = std::fs::read(path).unwrap();
    change(&mut bytes);
    std::fs::write(path, bytes).unwrap();
}

/// Returns the files of a log whose names end with `suffix`, sorted.
fn files(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<_> = files.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

#[test]
fn damaged_copies_are_refused_by_name() {
    for (suffix, change, words) in [
        ("manifest", (|path| edit(path, |bytes| bytes[60] ^= 0x10)) as fn(&Path), "manifest is damaged"),
        ("manifest", |path| edit(path, |bytes| bytes.truncate(100)), "manifest is damaged"),
        (".segment", |path| edit(path, |bytes| bytes[700] ^= 0x10), "checksum"),
        (".segment", |path| edit(path, |bytes| bytes.truncate(700)), "700 bytes"),
        (".segment", |path| std::fs::remove_file(path).unwrap(), "missing"),
    ] {
        let name = files(&golden(), suffix)[0].file_name().unwrap().to_string_lossy().into_owned();
        let refused = refusal(|dir| change(&dir.join(&name)));
        assert!(refused.contains(&name) && refused.contains(words), "{refused}");
    }
    let checkpoint = copy();
    edit(&checkpoint.path().join("checkpoint"), |bytes| bytes.truncate(30));
    let refused = open(checkpoint.path()).unwrap().log.read_checkpoint().unwrap_err().to_string();
    assert!(refused.contains("checkpoint is damaged"), "{refused}");
}

#[test]
fn damaged_indexes_are_rebuilt() {
    let dir = copy();
    let indexes = files(dir.path(), ".index");
    assert!(indexes.len() > 2);
    indexes.iter().for_each(|path| edit(path, |bytes| bytes[41] ^= 1));
    let TestLog { log, .. } = open(dir.path()).unwrap();
    for index in 6..39 {
        let (from, below) = (LogIndex::new(index), LogIndex::new(index + 1));
        assert_eq!(log.read_entries(from, below, 1).unwrap()[0].id, entry(index).id);
    }
}
