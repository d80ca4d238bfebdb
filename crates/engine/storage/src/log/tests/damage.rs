//! Damage tests: damage to durable data is found and reported with the file's name, and disk errors are passed on.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use highwater_types::{LogIndex, Offset, Timestamp};

use super::small_segments;
use crate::disk::Disk;
use crate::disk::sim::{CrashMode, Fault, Random, SimDisk};
use crate::locks::lock;
use crate::log::{AppendError, CorruptCause, Log, LogError, OpenLogError, ReadError, SegmentHeader, SegmentNumber};
use crate::planted::{Bug, plant};
use crate::sealed_file::{self, FileKind};
use crate::testing::{NOW, TestLog, batch, checksum, claim_version, edit_file, entry, read_file};
use crate::{Entry, EntryKind, LogKey, LogOptions, NewEntry, inspect};

const DIR: &str = "/log";
const KEY: LogKey = LogKey::new([5; 16], 2);

pub(super) fn open_with(disk: &SimDisk, options: LogOptions) -> Result<TestLog, OpenLogError> {
    TestLog::open(Arc::new(disk.clone()), Path::new(DIR), KEY, options)
}

pub(super) fn open(disk: &SimDisk) -> Result<TestLog, OpenLogError> {
    open_with(disk, small_segments())
}

pub(super) fn data(index: u64) -> NewEntry {
    let value = vec![b'v'; 30 + usize::try_from(index % 40).unwrap()];
    entry(1, index, EntryKind::Data, batch((0..=index % 3).map(|_| (1, value.clone()))))
}

pub(super) fn append(running: &TestLog, indexes: Range<u64>) {
    for index in indexes {
        let entry = if index % 11 == 3 { entry(1, index, EntryKind::Membership, "members") } else { data(index) };
        running.append(&[entry]).unwrap();
        // Run one round per entry, so that later frames say that earlier ones are durable.
        running.flusher.run_round();
    }
}

pub(super) fn read_all(log: &Log) -> Result<Vec<Entry>, ReadError> {
    log.read_entries(LogIndex::new(0), LogIndex::new(u64::MAX), usize::MAX)
}

/// Returns the files in the log's folder whose names end with `suffix`.
fn files(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    let names = disk.list(Path::new(DIR)).unwrap().into_iter().map(|entry| entry.name);
    names.filter(|name| name.ends_with(suffix)).map(|name| Path::new(DIR).join(name)).collect()
}

pub(super) fn segments(disk: &SimDisk) -> Vec<PathBuf> {
    files(disk, ".segment")
}

fn last_index(running: &TestLog) -> u64 {
    running.log.state().last.unwrap().index.get()
}

/// Returns the part of each segment that a later frame or the manifest proves to have been durable.
fn durable_ranges(disk: &SimDisk, is_clean: bool) -> Vec<(PathBuf, u64)> {
    let files = segments(disk);
    let count = files.len();
    let ends = files.into_iter().enumerate().map(|(nth, path)| {
        let frames: Vec<_> = inspect::segment(disk, &path).unwrap().map(Result::unwrap).collect();
        let last = frames.last().unwrap();
        // Unless the log was closed, nothing proves that the entries of the last round were durable.
        let is_proven = is_clean || nth + 1 < count;
        let end = last.position + if is_proven { last.header.unwrap().frame_bytes() } else { 0 };
        (path, end)
    });
    ends.collect()
}

/// Flips single bits in durable data. Each flip must be detected, and no damaged data may be served.
fn flip_bits(seed: u64, flips: u32, is_clean: bool) {
    let disk = SimDisk::new(seed);
    let running = open(&disk).unwrap();
    append(&running, 0..60);
    // The open segment also needs some frames, so that it can be damaged too.
    let frames_of_active = || inspect::segment(&disk, &segments(&disk).pop().unwrap()).unwrap().count();
    (60..).take_while(|_| frames_of_active() < 6).for_each(|index| append(&running, index..index + 1));
    if is_clean {
        running.log.close().unwrap();
    }
    let written = read_all(&running.log).unwrap();
    drop(running);
    let ranges = durable_ranges(&disk, is_clean);
    assert!(ranges.len() > 3, "damage must be tried in sealed segments too");
    let mut chance = Random::new(seed);
    for _ in 0..flips {
        let (path, end) = &ranges[usize::try_from(chance.below(ranges.len() as u64)).unwrap()];
        let position = chance.below(*end);
        let bit = u8::try_from(chance.below(8)).unwrap();
        disk.flip_bit(path, position, bit).unwrap();
        let place = format!("bit {bit} of byte {position} in {}", path.display());
        let message = match open(&disk) {
            Err(error) => error.to_string(),
            Ok(running) => {
                let served = read_all(&running.log);
                assert_eq!(running.log.state().last, written.last().map(|entry| entry.id), "LOST entries: {place}");
                served.expect_err(&format!("SERVED although damaged: {place}")).to_string()
            }
        };
        assert!(message.contains(&*path.file_name().unwrap().to_string_lossy()), "{place}: {message}");
        disk.flip_bit(path, position, bit).unwrap();
    }
    assert_eq!(read_all(&open(&disk).unwrap().log).unwrap(), written, "opening a damaged log must not change it");
}

#[test]
fn every_flipped_bit_is_found_after_a_clean_close() {
    flip_bits(1, 300, true);
}

#[test]
fn every_flipped_bit_is_found_after_a_kill() {
    flip_bits(2, 300, false);
}

#[test]
fn a_recovery_that_cuts_at_any_bad_frame_is_caught() {
    plant(Some(Bug::CutAtAnyBadFrame));
    let caught = std::panic::catch_unwind(|| flip_bits(2, 300, false));
    plant(None);
    let cause = caught.expect_err("the injected bug was not caught");
    let text = cause.downcast_ref::<String>().cloned().unwrap_or_default();
    assert!(text.contains("LOST"), "caught for another reason: {text}");
}

/// Creates a log with a few segments that was not closed.
fn damaged() -> SimDisk {
    let disk = SimDisk::new(7);
    append(&open(&disk).unwrap(), 0..60);
    disk
}

#[track_caller]
fn assert_refused(disk: &SimDisk, words: &[&str]) {
    let message = open(disk).map(|_| ()).expect_err("a refusal").to_string();
    for word in words {
        assert!(message.contains(word), "{word:?} is not in {message:?}");
    }
}

#[test]
fn a_bad_manifest_is_refused_by_name() {
    let path = Path::new(DIR).join("manifest");
    for (change, words) in [
        ((|bytes| bytes[40] ^= 1) as fn(&mut Vec<u8>), "damaged"),
        (|bytes| bytes.truncate(30), "damaged"),
        (Vec::clear, "damaged"),
        (|bytes| bytes[0] = b'?', "damaged"),
        (|bytes| claim_version(bytes, 3, 16), "format version 3"),
    ] {
        let disk = damaged();
        edit_file(&disk, &path, change);
        assert_refused(&disk, &["/log/manifest", words]);
    }
    let disk = damaged();
    disk.remove(&path).unwrap();
    assert_refused(&disk, &["/log/manifest", "missing"]);
}

#[test]
fn a_manifest_of_another_log_is_refused() {
    let disk = damaged();
    let path = Path::new(DIR).join("manifest");
    let sealed = sealed_file::read(&disk, &path, FileKind::Manifest).unwrap().unwrap();
    let mut other = sealed.payload.to_vec();
    other[0] ^= 1;
    sealed_file::write(&disk, &path, FileKind::Manifest, &other).unwrap();
    assert_refused(&disk, &["/log/manifest", "another log"]);
}

fn make_header_newer(segment: &mut [u8]) {
    let header_bytes = SegmentHeader::header_bytes(segment).unwrap();
    claim_version(&mut segment[..header_bytes], 9, 16);
}

#[test]
fn a_bad_segment_is_refused_by_name() {
    type Change = fn(&SimDisk, &Path);
    let changes: [(Change, &[&str]); 5] = [
        (|disk, path| disk.cut(path, 900).unwrap(), &["900 bytes"]),
        (|disk, path| disk.remove(path).unwrap(), &["missing"]),
        (|disk, path| edit_file(disk, path, |bytes| bytes[50] ^= 4), &["header"]),
        (|disk, path| edit_file(disk, path, |bytes| make_header_newer(bytes)), &["format version 9", "newer"]),
        (|disk, path| edit_file(disk, path, |bytes| *bytes = read_file(disk, &segments(disk)[1])), &["not the one"]),
    ];
    for (change, words) in changes {
        let disk = damaged();
        change(&disk, &SegmentNumber::FIRST.segment_path(Path::new(DIR)));
        assert_refused(&disk, &["00000000000000000001.segment"]);
        assert_refused(&disk, words);
    }
}

/// The broker does not decode compressed batches, so a client can store any bytes in them. A search by time must still
/// find later records.
#[test]
fn a_batch_that_nobody_can_decode_does_not_stop_a_search_by_time() {
    let running = open(&SimDisk::new(1)).unwrap();
    let mut garbled = data(0);
    let mut bytes = garbled.payload.to_vec();
    bytes[22] |= 4; // claims zstd compression
    garbled.payload = bytes.into();
    running.append(&[garbled, data(1)]).unwrap();
    let found = running.log.find_timestamp(Timestamp::from_ms(0)..=Timestamp::MAX, Offset::ZERO, Offset::MAX).unwrap();
    assert_eq!(found, Some((Offset::new(1).unwrap(), Timestamp::from_ms(1))));
}

/// Changes a byte in the header of a frame and updates its checksum. Returns the position of the frame.
fn make_newer(disk: &SimDisk, path: &Path, nth: usize, (at, value): (usize, u8)) -> u64 {
    let mut dump = inspect::segment(disk, path).unwrap();
    let header = dump.header.clone().unwrap().encode();
    let frame = dump.nth(nth).unwrap().unwrap();
    let from = usize::try_from(frame.position).unwrap();
    let end = from + usize::try_from(frame.header.unwrap().frame_bytes()).unwrap();
    edit_file(disk, path, |bytes| {
        bytes[from + at] = value;
        let crc = checksum(header.salt, &[&bytes[from + 8..end]]);
        bytes.splice(from + 4..from + 8, crc.to_le_bytes());
    });
    frame.position
}

/// Position and value of a changed byte, as a later version may write it, and the expected part of the error text.
const NEWER: [((usize, u8), &str); 2] = [((8, 3), "format version 3"), ((9, 200), "kind 200")];

#[test]
fn what_a_newer_version_wrote_is_refused_by_name_and_stays() {
    for (newer, words) in NEWER {
        // Test a frame below the known end of the open segment, and the very last frame, where a torn append would be
        // dropped.
        for is_last in [false, true] {
            let disk = damaged();
            let path = segments(&disk).pop().unwrap();
            let count = inspect::segment(&disk, &path).unwrap().count();
            let position = make_newer(&disk, &path, if is_last { count - 1 } else { 0 }, newer);
            let found = open(&disk).map(|_| ()).unwrap_err();
            assert!(!found.is_damage(), "the log would be quarantined: {found}");
            assert_refused(&disk, &[&path.to_string_lossy(), words, "newer highwater"]);
            let file = disk.open(&path).unwrap();
            let mut there = [0; 10];
            file.read_at(position, &mut there).unwrap();
            assert_eq!(there[newer.0], newer.1, "nothing is dropped");
        }
    }
}

#[test]
fn what_a_newer_version_wrote_behind_a_torn_frame_is_not_dropped() {
    for (newer, words) in NEWER {
        let disk = SimDisk::new(13);
        let running = open(&disk).unwrap();
        append(&running, 0..4);
        // Append both entries in one round, so that no frame says that the previous one was durable.
        running.append(&[data(4), data(5)]).unwrap();
        drop(running);
        let path = segments(&disk).pop().unwrap();
        make_newer(&disk, &path, 5, newer);
        let torn = inspect::segment(&disk, &path).unwrap().nth(4).unwrap().unwrap();
        disk.flip_bit(&path, torn.position + 50, 1).unwrap();
        assert_refused(&disk, &[&path.to_string_lossy(), words]);
    }
}

#[test]
fn what_a_newer_version_wrote_in_a_sealed_segment_is_not_read_as_damage() {
    for (newer, words) in NEWER {
        let disk = damaged();
        make_newer(&disk, &segments(&disk)[1], 0, newer);
        let error = read_all(&open(&disk).unwrap().log).unwrap_err();
        assert!(matches!(error, ReadError::NewerEntry { .. }), "{error}");
        assert!(error.to_string().contains(words), "{error}");
    }
}

#[test]
fn a_manifest_from_the_past_is_refused() {
    let disk = SimDisk::new(9);
    let running = open(&disk).unwrap();
    append(&running, 0..5);
    let path = Path::new(DIR).join("manifest");
    let old = sealed_file::read(&disk, &path, FileKind::Manifest).unwrap().unwrap().payload;
    append(&running, 5..40);
    drop(running);
    sealed_file::write(&disk, &path, FileKind::Manifest, &old).unwrap();
    assert_refused(&disk, &[".segment", "older than the log"]);
}

#[test]
fn foreign_files_are_left_alone_and_named() {
    let disk = damaged();
    for name in [".DS_Store", "7.segment", "notes.txt"] {
        disk.create(&Path::new(DIR).join(name)).unwrap();
    }
    let running = open(&disk).unwrap();
    let names: Vec<_> = running.report.foreign.iter().map(|path| path.to_string_lossy().into_owned()).collect();
    assert_eq!(names, ["/log/.DS_Store", "/log/7.segment", "/log/notes.txt"]);
    assert!(disk.open(&Path::new(DIR).join("notes.txt")).is_ok());
}

#[test]
fn a_bad_index_is_rebuilt() {
    let disk = SimDisk::new(3);
    let running = open(&disk).unwrap();
    append(&running, 0..60);
    let written = read_all(&running.log).unwrap();
    running.log.close().unwrap();
    drop(running);
    let indexes = files(&disk, ".index");
    assert!(indexes.len() > 3);
    for (nth, path) in indexes.iter().enumerate() {
        match nth % 3 {
            0 => disk.remove(path).unwrap(),
            1 => disk.cut(path, 21).unwrap(),
            _ => disk.flip_bit(path, 45, 2).unwrap(),
        }
    }
    let running = open(&disk).unwrap();
    assert_eq!(read_all(&running.log).unwrap(), written);
    for entry in &written {
        let found = running.log.read_entries(entry.id.index, entry.id.index.next(), 1).unwrap();
        assert_eq!(found, std::slice::from_ref(entry));
    }
}

#[test]
fn an_error_of_the_disk_is_passed_on_and_not_taken_for_damage() {
    let disk = damaged();
    let mut refusals = 0;
    for nth in 1..40 {
        let again = disk.clone();
        again.schedule(Fault::ReadError, nth);
        match open(&again) {
            Err(OpenLogError::File(_)) => refusals += 1,
            Err(other) => panic!("read {nth}: {other}"),
            Ok(running) => assert_eq!(last_index(&running), 59, "read {nth}"),
        }
        again.clear_faults();
    }
    assert!(refusals > 5);
    assert_eq!(last_index(&open(&disk).unwrap()), 59);
}

#[test]
fn a_failed_sync_poisons_and_reads_go_on() {
    let disk = SimDisk::new(4);
    let running = open(&disk).unwrap();
    append(&running, 0..4);
    let heard = Arc::new(Mutex::new(None));
    let tell = Arc::clone(&heard);
    let on_durable = Box::new(move |outcome: Result<(), _>| *lock(&tell) = Some(outcome.is_ok()));
    running.log.append(&[data(4)], NOW, Some(on_durable)).unwrap();
    disk.schedule(Fault::SyncError, 1);
    running.flusher.run_round();
    assert_eq!(*lock(&heard), Some(false), "nothing is acknowledged");
    assert_eq!(running.log.flushed().unwrap().id.index.get(), 3);
    let refused = running.append(&[data(5)]);
    assert!(matches!(refused, Err(AppendError::Poisoned(_))));
    assert!(matches!(running.log.truncate_from(LogIndex::new(2)), Err(LogError::Poisoned(_))));
    assert!(running.log.close().is_err());
    assert_eq!(read_all(&running.log).unwrap().len(), 5);
    // The kernel treats the pages as written although they are not. Only a restart shows what the medium holds.
    disk.crash(CrashMode::LosePending);
    let running = open(&disk.reboot()).unwrap();
    assert_eq!(last_index(&running), 3);
}

#[test]
fn a_failed_write_poisons_and_what_was_acknowledged_stays() {
    let disk = SimDisk::new(5);
    let running = open(&disk).unwrap();
    append(&running, 0..4);
    disk.schedule(Fault::WriteError, 1);
    let failed = running.append(&[data(4)]);
    assert!(matches!(failed, Err(AppendError::Poisoned(_))), "{failed:?}");
    assert!(running.append(&[data(4)]).is_err(), "the write is not retried");
    assert_eq!(read_all(&running.log).unwrap().len(), 4, "no part of it is visible");
    disk.crash(CrashMode::KeepAll);
    assert_eq!(last_index(&open(&disk.reboot()).unwrap()), 3);
}

#[test]
fn a_torn_tail_is_dropped_and_reported() {
    let disk = SimDisk::new(11);
    let running = open(&disk).unwrap();
    append(&running, 0..4);
    running.append(&[data(4), data(5)]).unwrap();
    disk.crash(CrashMode::TearLastWrite);
    let disk = disk.reboot();
    let running = open(&disk).unwrap();
    let torn = running.report.torn_tail.clone().expect("a torn tail");
    assert!(torn.file.ends_with("00000000000000000001.segment") && torn.bytes > 0);
    assert!(last_index(&running) < 5);
    let next = last_index(&running) + 1;
    append(&running, next..next + 3);
    drop(running);
    let again = open(&disk).unwrap();
    assert_eq!(again.report.torn_tail, None, "the tail is dropped only once");
    assert_eq!(last_index(&again), next + 2);
}

#[test]
fn an_offset_that_is_damaged_is_never_served_by_a_jump() {
    let disk = SimDisk::new(12);
    let running = open(&disk).unwrap();
    append(&running, 0..60);
    running.log.close().unwrap();
    let end = running.log.state().log_end;
    drop(running);
    let path = &segments(&disk)[1];
    let frame = inspect::segment(&disk, path).unwrap().nth(3).unwrap().unwrap();
    disk.flip_bit(path, frame.position + 60, 0).unwrap();
    let running = open(&disk).unwrap();
    let mut corrupt = 0;
    for from in 0..end.get() {
        match running.log.read_batches(Offset::new(from).unwrap(), end, 1) {
            Ok(slices) => assert!(slices.batches.iter().all(|bytes| highwater_types::batch::verify_crc(bytes))),
            Err(ReadError::Corrupt(error)) => {
                assert!(matches!(error.cause, CorruptCause::Frame(_)) && error.file == *path);
                corrupt += 1;
            }
            Err(other) => panic!("{other}"),
        }
    }
    assert!(corrupt > 0);
}

#[test]
fn every_flipped_bit_is_found_in_frames_that_this_process_has_written_and_read() {
    let disk = SimDisk::new(1);
    let running = open(&disk).unwrap();
    append(&running, 0..3);
    let read = |from| running.log.read_batches(from, Offset::MAX, usize::MAX).map(|slices| slices.batches);
    let (written, path) = (read(Offset::ZERO).unwrap(), &segments(&disk)[0]);
    let second = inspect::segment(&disk, path).unwrap().nth(1).unwrap().unwrap();
    for (byte, bit) in (0..second.header.unwrap().frame_bytes()).flat_map(|byte| (0..8).map(move |bit| (byte, bit))) {
        disk.flip_bit(path, second.position + byte, bit).unwrap();
        let from = Offset::ZERO.saturating_add(1);
        let lookup = running.log.find_timestamp(Timestamp::from_ms(0)..=Timestamp::MAX, from, Offset::MAX);
        for error in [read(from).err(), read_all(&running.log).err(), lookup.err()] {
            assert!(matches!(error, Some(ReadError::Corrupt(_))), "bit {bit} of byte {byte}: {error:?}");
        }
        assert_eq!(read(Offset::ZERO).unwrap(), written[..1], "the batch before it is served");
        disk.flip_bit(path, second.position + byte, bit).unwrap();
    }
    assert_eq!(read(Offset::ZERO).unwrap(), written);
}

#[test]
fn reads_pass_over_a_damaged_frame_that_they_do_not_need() {
    for index_interval_bytes in [500, 1 << 20] {
        let disk = SimDisk::new(1);
        let running = open_with(&disk, LogOptions { index_interval_bytes, ..small_segments() }).unwrap();
        append(&running, 0..20);
        let (log, written) = (&running.log, read_all(&running.log).unwrap());
        for path in &segments(&disk) {
            let frames: Vec<_> = inspect::segment(&disk, path).into_iter().flatten().map(Result::unwrap).collect();
            // These bytes belong to the length, the number of records, the index and the payload.
            for (frame, byte) in frames.iter().flat_map(|frame| [0, 12, 24, 41].map(|byte| (frame, byte))) {
                disk.flip_bit(path, frame.position + byte, 3).unwrap();
                for entry in &written {
                    let intact = Some(entry.clone()).filter(|entry| entry.id != frame.header.unwrap().id);
                    let read = log.read_entries(entry.id.index, entry.next_index(), 0).ok();
                    assert_eq!(read, intact.clone().map(|entry| vec![entry]), "byte {byte} of {frame:?}");
                    if entry.kind == EntryKind::Data {
                        let read = log.read_batches(entry.base_offset, Offset::MAX, 0).ok().map(|it| it.batches);
                        assert_eq!(read, intact.map(|entry| vec![entry.payload]), "byte {byte} of {frame:?}");
                    }
                }
                disk.flip_bit(path, frame.position + byte, 3).unwrap();
            }
        }
        assert!(!log.damaged_segments().is_empty(), "damage that was passed over is repaired too");
    }
}
