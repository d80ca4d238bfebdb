//! Tests of the data directory: refused starts, foreign files, and interrupted starts.
#![allow(clippy::disallowed_methods)] // the two processes synchronise through a real file

use std::io::Read;
use std::process::{Command, Stdio};

use highwater_types::{EntryId, LogIndex};

use super::*;
use crate::disk::os::OsDisk;
use crate::disk::sim::{Fault, SimDisk};
use crate::entry::{EntryKind, NewEntry};
use crate::log::{Log, LogOptions, OpenLogError};
use crate::testing::{NOW, claim_version, edit_file, entry, identity, with_every_crash, write_file};

const DIR: &str = "/data/highwater";
const BY_HAND: DataDirOptions = DataDirOptions {
    pool: None,
    may_create: true,
    sync_filesystem: SyncFilesystem::Auto,
    starts_flusher: false,
    open_segments_max: usize::MAX,
};
const MUST_BE_THERE: DataDirOptions = DataDirOptions { may_create: false, ..BY_HAND };

fn dir() -> &'static Path {
    Path::new(DIR)
}

fn open(disk: &SimDisk) -> Result<DataDir, OpenError> {
    DataDir::open(Arc::new(disk.clone()), dir(), BY_HAND)
}

/// Creates a directory in use, with an identity, a log with a file in it, and its vote.
fn used(seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let data_dir = open(&disk).unwrap();
    data_dir.set_identity(identity(1)).unwrap();
    make_log(&data_dir, key(1)).unwrap();
    data_dir.votes().save(key(1), bytes::Bytes::from_static(b"vote"), Box::new(|outcome| outcome.unwrap()));
    data_dir.flusher().run_round();
    drop(data_dir);
    disk
}

/// Opens a directory with an identity, and a log in it.
fn open_log(disk: &SimDisk, options: LogOptions) -> (DataDir, Log) {
    let data_dir = open(disk).unwrap();
    data_dir.set_identity(identity(1)).unwrap();
    let (log, _) = data_dir.open_log(key(1), options).unwrap();
    (data_dir, log)
}

/// Creates the folder of a log with a file in it.
fn make_log(data_dir: &DataDir, key: LogKey) -> std::io::Result<()> {
    let folder = data_dir.log_path(key);
    data_dir.disk().create_dir_all(&folder)?;
    data_dir.disk().create(&folder.join("segment"))?;
    data_dir.disk().sync_dir(&folder)
}

fn blank(index: u64) -> NewEntry {
    entry(1, index, EntryKind::Blank, "")
}

fn last_index(log: &Log) -> u64 {
    log.state().last.unwrap().index.get()
}

fn key(number: u32) -> LogKey {
    LogKey::new([7; 16], number)
}

#[track_caller]
fn refused(disk: &SimDisk, parts: &[&str]) -> OpenError {
    let error = open(disk).unwrap_err();
    let text = error.to_string();
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
    error
}

#[test]
fn a_new_directory_is_made_and_found_again() {
    let disk = SimDisk::new(1);
    let data_dir = open(&disk).unwrap();
    assert!(data_dir.report().is_new && data_dir.identity().is_none() && data_dir.logs().unwrap().is_empty());
    drop(data_dir);
    let data_dir = open(&disk.reboot()).unwrap();
    assert_eq!(*data_dir.report(), DataDirReport::default(), "it is durable when open returns");
    assert!(data_dir.space().unwrap().total_bytes > 0);
}

#[test]
fn the_lock_is_held_until_the_last_user_of_the_flusher_is_gone() {
    let disk = SimDisk::new(1);
    let data_dir = open(&disk).unwrap();
    let of_a_log = Arc::clone(data_dir.flusher());
    drop(data_dir);
    let error = refused(&disk, &[DIR, "in use by another highwater process"]);
    assert!(matches!(error, OpenError::Locked(_)));
    drop(of_a_log);
    open(&disk).unwrap();
}

const HOLDS_THE_LOCK: &str = "HIGHWATER_TEST_HOLD_LOCK_OF";

/// Runs in the second process of the next test and does nothing by itself.
#[test]
fn second_process_holds_the_lock() {
    let Some(path) = std::env::var_os(HOLDS_THE_LOCK) else { return };
    let held = DataDir::open(Arc::new(OsDisk::new()), Path::new(&path), DataDirOptions::default()).unwrap();
    std::fs::write(Path::new(&path).with_extension("ready"), b"").unwrap();
    // Wait until the parent closes the pipe or kills this process.
    std::io::stdin().read_to_end(&mut Vec::new()).unwrap();
    drop(held);
}

#[test]
fn two_processes_cannot_use_one_directory_and_a_killed_one_lets_go() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("data");
    let mut other = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "data_dir::tests::second_process_holds_the_lock"])
        .env(HOLDS_THE_LOCK, &path)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    while !path.with_extension("ready").exists() {
        assert!(other.try_wait().unwrap().is_none(), "the other process has ended");
        std::thread::yield_now();
    }
    let open = || DataDir::open(Arc::new(OsDisk::new()), &path, DataDirOptions::default());
    let error = open().unwrap_err();
    assert!(matches!(error, OpenError::Locked(_)), "{error}");
    assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    other.kill().unwrap();
    other.wait().unwrap();
    let data_dir = open().unwrap();
    assert!(!data_dir.report().is_new);
}

#[test]
fn a_directory_joins_with_one_uuid_whenever_the_power_goes() {
    let uuid = |byte| NodeUuid::from_bytes([byte; 16]);
    let disk = SimDisk::new(3);
    let data_dir = open(&disk).unwrap();
    assert_eq!(data_dir.joining_uuid(uuid(1)).unwrap(), uuid(1));
    assert_eq!(data_dir.joining_uuid(uuid(2)).unwrap(), uuid(1));
    drop(data_dir);
    let data_dir = open(&disk.reboot()).unwrap();
    assert_eq!(data_dir.joining_uuid(uuid(3)).unwrap(), uuid(1));
    assert_eq!(data_dir.identity(), None);
    assert_eq!(data_dir.report().foreign, Vec::<PathBuf>::new());
}

#[test]
fn an_identity_is_set_once() {
    let disk = SimDisk::new(1);
    let data_dir = open(&disk).unwrap();
    data_dir.set_identity(identity(1)).unwrap();
    data_dir.set_identity(identity(1)).unwrap();
    let error = data_dir.set_identity(identity(2)).unwrap_err().to_string();
    assert!(
        error.contains("/data/highwater/identity") && error.contains("node 1") && error.contains("node 2"),
        "{error}"
    );
    drop(data_dir);
    assert_eq!(open(&disk.reboot()).unwrap().identity(), Some(identity(1)));
}

#[test]
fn foreign_names_are_left_alone_and_reported() {
    let disk = used(1);
    write_file(&disk, &dir().join("notes.txt"), b"mine");
    write_file(&disk, &dir().join("logs/readme"), b"mine");
    disk.create_dir_all(&dir().join("lost+found")).unwrap();
    disk.create_dir_all(&dir().join("logs/not-a-log")).unwrap();
    let data_dir = open(&disk).unwrap();
    let expected = ["lost+found", "notes.txt", "logs/not-a-log", "logs/readme"].map(|name| dir().join(name));
    assert_eq!(data_dir.report().foreign, expected);
    assert_eq!(data_dir.logs().unwrap(), [key(1)]);
    for name in expected {
        assert!(disk.list(name.parent().unwrap()).unwrap().iter().any(|entry| name.ends_with(&entry.name)));
    }
}

#[test]
fn an_empty_folder_where_data_must_be_is_not_a_new_node() {
    let disk = SimDisk::new(1);
    let open_existing = |disk: &SimDisk| DataDir::open(Arc::new(disk.clone()), dir(), MUST_BE_THERE);
    assert!(matches!(open_existing(&disk).unwrap_err(), OpenError::NotThere(_)));
    disk.create_dir_all(dir()).unwrap();
    let error = open_existing(&disk).unwrap_err();
    assert!(error.to_string().contains("is its disk mounted?"), "{error}");
    assert!(disk.list(dir()).unwrap().is_empty(), "no file was created");
    drop(open(&disk).unwrap());
    open_existing(&disk).unwrap();
}

#[test]
fn a_missing_damaged_or_newer_file_is_refused_by_name() {
    type Change = fn(&SimDisk, &Path);
    let changes: [(Change, &str); 4] = [
        (|disk, path| disk.remove(path).unwrap(), "is missing"),
        (|disk, path| disk.flip_bit(path, 20, 1).unwrap(), "is damaged"),
        (|disk, path| disk.cut(path, 25).unwrap(), "bytes and has 25"),
        (
            |disk, path| edit_file(disk, path, |bytes| claim_version(bytes, 3, 16)),
            "has format version 3, this build reads up to ",
        ),
    ];
    // The tests of the vote file cover its newer version.
    for (part, count) in [(FORMAT, 4), (IDENTITY, 4), (VOTES, 3)] {
        for (change, words) in &changes[..count] {
            let disk = used(1);
            change(&disk, &dir().join(part));
            refused(&disk, &[&format!("/data/highwater/{part} "), words]);
        }
    }
    for (part, newest) in [(FORMAT, "reads up to 2"), (IDENTITY, "reads up to 1")] {
        let disk = used(1);
        changes[3].0(&disk, &dir().join(part));
        refused(&disk, &[newest]);
    }
}

#[test]
fn a_used_directory_without_some_parts_is_not_taken_for_a_new_one() {
    // Without format and identity, the logs and the votes still show that the directory was used.
    for parts in [&[LOGS][..], &[FORMAT, IDENTITY], &[FORMAT, IDENTITY, VOTES]] {
        let disk = used(1);
        for part in parts {
            if disk.remove(&dir().join(part)).is_err() {
                disk.remove_dir_all(&dir().join(part)).unwrap();
            }
        }
        refused(&disk, &[&format!("/data/highwater/{} is missing", parts[0])]);
    }
}

#[test]
fn a_deleted_log_takes_its_vote_along_and_stays_deleted() {
    let disk = used(1);
    let data_dir = open(&disk).unwrap();
    make_log(&data_dir, key(2)).unwrap();
    data_dir.delete_log(key(1)).unwrap();
    data_dir.delete_log(key(9)).unwrap();
    assert_eq!(data_dir.logs().unwrap(), [key(2)]);
    data_dir.flusher().run_round();
    drop(data_dir);
    let data_dir = open(&disk.reboot()).unwrap();
    assert_eq!((data_dir.logs().unwrap(), data_dir.votes().get(key(1))), (vec![key(2)], None));
    assert!(data_dir.report().foreign.is_empty());
}

/// Cuts the power in every call of a first start, a deletion and a restart. The next start always works, and a log is
/// either complete or gone.
#[test]
fn every_interrupted_start_and_deletion_is_finished_by_the_next() {
    let run = |disk: &SimDisk| -> Option<()> {
        let data_dir = open(disk).ok()?;
        data_dir.set_identity(identity(1)).ok()?;
        make_log(&data_dir, key(1)).ok()?;
        data_dir.delete_log(key(1)).ok()?;
        data_dir.flusher().run_round();
        drop(data_dir);
        open(disk).ok().map(drop)
    };
    with_every_crash(30, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        disk.crash_at(nth, mode);
        let finished = run(&disk);
        let was_cut = disk.is_crashed();
        assert_eq!(finished.is_some(), !was_cut);
        let data_dir = open(&disk.reboot()).unwrap_or_else(|error| panic!("{mode:?} {seed} {nth}: {error}"));
        assert!(data_dir.report().foreign.is_empty(), "{:?}", data_dir.report());
        data_dir.set_identity(identity(1)).unwrap();
        assert!(was_cut || data_dir.logs().unwrap().is_empty());
        was_cut
    });
}

#[test]
fn a_log_that_nobody_holds_any_more_is_flushed_and_lets_go_of_the_lock() {
    let disk = SimDisk::new(1);
    let (data_dir, log) = open_log(&disk, LogOptions::default());
    log.append(&[blank(1)], NOW, None).unwrap();
    drop((log, data_dir));
    let (data_dir, log) = open_log(&disk, LogOptions::default());
    assert_eq!(last_index(&log), 1);
    assert_eq!(data_dir.logs().unwrap(), [key(1)]);
}

#[test]
fn a_log_is_not_opened_twice_at_once() {
    let disk = SimDisk::new(1);
    let data_dir = open(&disk).unwrap();
    data_dir.set_identity(identity(1)).unwrap();
    let open_log = || data_dir.open_log(key(9), LogOptions::default()).map(|(log, _)| log);
    let log = open_log().unwrap();
    let refused = open_log().map(|_| ()).unwrap_err();
    assert!(matches!(refused, OpenLogError::AlreadyOpen(_)), "{refused}");
    assert!(refused.to_string().contains(&key(9).to_string()), "{refused}");
    // The flusher may hold the last handle of a log. Opening the log again first runs a flush round.
    log.append(&[blank(0)], NOW, None).unwrap();
    drop(log);
    let again = open_log().unwrap();
    assert_eq!(last_index(&again), 0);
    // Nothing is written through a closed log, so it can be opened again while readers still use it.
    again.close().unwrap();
    let third = open_log().unwrap();
    assert_eq!(third.state().last, again.state().last);
    third.close().unwrap();
    data_dir.delete_log(key(9)).unwrap();
    assert_eq!(open_log().unwrap().state().last, None);
}

#[test]
#[should_panic(expected = "the identity of a data directory must be set")]
fn a_log_of_nobody_is_our_own_mistake() {
    drop(open(&SimDisk::new(1)).unwrap().open_log(key(1), LogOptions::default()));
}

/// After a failed sync the page cache contains entries that the medium lacks. The next process must not treat them as
/// durable just because its own sync returns `Ok`.
#[test]
fn a_restart_after_a_failed_sync_makes_the_tail_durable_again() {
    // Use several pages, so that the next entry does not make all of them dirty again.
    let large = |index| entry(1, index, EntryKind::Metadata, vec![7; 20_000]);
    for durable_before in 0..3 {
        let disk = SimDisk::new(1);
        let (data_dir, log) = open_log(&disk, LogOptions::default());
        for index in 1..=durable_before {
            log.append(&[large(index)], NOW, None).unwrap();
            data_dir.flusher().run_round();
        }
        log.append(&[large(durable_before + 1)], NOW, None).unwrap();
        disk.schedule(Fault::SyncError, 1);
        data_dir.flusher().run_round();
        assert!(data_dir.flusher().poisoned().is_some());
        drop((log, data_dir));
        let (data_dir, log) = open_log(&disk, LogOptions::default());
        // If the first sync of a segment failed, no manifest lists the segment. Its entries are gone, which is allowed.
        let next = log.state().last.map_or(1, |last| last.index.get() + 1);
        assert_eq!(next, if durable_before == 0 { 1 } else { durable_before + 2 }, "the page cache still contains it");
        log.append(&[blank(next)], NOW, None).unwrap();
        data_dir.flusher().run_round();
        assert_eq!(log.flushed().unwrap().id.index.get(), next);
        drop((log, data_dir));
        let (_data_dir, log) = open_log(&disk.reboot(), LogOptions::default());
        assert_eq!(last_index(&log), next);
        assert_eq!(log.read_entries(LogIndex::new(1), LogIndex::new(next + 1), 1 << 20).unwrap().len() as u64, next);
    }
}

#[test]
fn on_a_full_disk_a_checkpoint_and_a_purge_go_on_and_make_room() {
    let disk = SimDisk::new(1);
    disk.set_capacity(Some(64 << 20));
    let options = LogOptions { segment_bytes_max: 64 << 10, ..LogOptions::default() };
    let (data_dir, log) = open_log(&disk, options.clone());
    let append = |index| log.append(&[entry(1, index, EntryKind::Metadata, vec![1; 10_000])], NOW, None).unwrap();
    for index in 0..50 {
        append(index);
    }
    data_dir.flusher().run_round();
    disk.fill();
    log.write_checkpoint(&[7; 100_000]).unwrap();
    log.purge_through(EntryId::new(1, 20)).unwrap();
    append(50);
    // The reserve is created again once there is space, and released again when the disk is full.
    disk.set_capacity(Some(64 << 20));
    log.maintain(NOW).unwrap();
    disk.fill();
    log.purge_through(EntryId::new(1, 40)).unwrap();
    drop((log, data_dir));
    assert_eq!(last_index(&open_log(&disk, options).1), 50);
}

#[test]
fn a_flush_round_that_must_write_a_manifest_on_a_full_disk_does_not_poison() {
    let disk = SimDisk::new(1);
    disk.set_capacity(Some(64 << 20));
    let (data_dir, log) = open_log(&disk, LogOptions::default());
    log.append(&[blank(0)], NOW, None).unwrap();
    disk.fill();
    data_dir.flusher().run_round();
    assert_eq!(data_dir.flusher().poisoned(), None);
    assert_eq!(log.flushed().unwrap().id.index.get(), 0);
}
