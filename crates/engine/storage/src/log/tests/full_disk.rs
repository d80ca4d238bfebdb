//! Tests with a full disk: appends are refused without a change or the log is poisoned, and reserved space stays
//! usable.

use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Duration;

use highwater_types::{EntryId, LogIndex};

use super::damage::{append, data, open, read_all};
use super::small_segments;
use crate::disk::Disk as _;
use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::log::{AppendError, LogError, ReserveError};
use crate::testing::{NOW, TestLog, data_dir};
use crate::{DataDir, DataDirOptions, Log, LogKey, OnDurable, framed_bytes};

#[test]
fn a_full_disk_is_a_definite_refusal_and_passes() {
    let disk = SimDisk::new(6);
    let running = open(&disk).unwrap();
    append(&running, 0..4);
    disk.fill();
    assert!(matches!(running.log.reserve(9000), Err(ReserveError::NoSpace(_))));
    let mut next = 4;
    let refused = loop {
        match running.append(&[data(next)]) {
            Ok(_) => next += 1,
            Err(error) => break error,
        }
    };
    assert!(matches!(refused, AppendError::NoSpace(_)), "{refused}");
    assert!(running.log.poisoned().is_none());
    assert_eq!(running.log.state().last.unwrap().index.get() + 1, next, "a refusal changes nothing");
    assert_eq!(read_all(&running.log).unwrap().len() as u64, next);
    disk.set_capacity(None);
    running.log.reserve(9000).unwrap();
    append(&running, next..next + 20);
    assert_eq!(read_all(&running.log).unwrap().len() as u64, next + 20);
}

#[test]
fn reserved_space_is_there_when_the_disk_is_full() {
    // The second case is far more than the 2048 bytes of a segment.
    for used_bytes in [1500, 6000] {
        let disk = SimDisk::new(8);
        let running = open(&disk).unwrap();
        append(&running, 0..9);
        running.log.reserve(6000).unwrap();
        disk.fill();
        let (mut bytes, mut next) = (0, 9);
        while bytes + framed_bytes(data(next).payload.len()) <= used_bytes {
            bytes += framed_bytes(data(next).payload.len());
            running.append(&[data(next)]).unwrap();
            next += 1;
        }
        assert!(next > 14);
        assert_eq!(read_all(&running.log).unwrap().len() as u64, next);
        disk.set_capacity(None);
        append(&running, next..next + 30);
        drop(running);
        assert_eq!(read_all(&open(&disk).unwrap().log).unwrap().len() as u64, next + 30);
    }
}

type Step = fn(&TestLog) -> Result<(), LogError>;

/// Some filesystems notice a full disk only during a sync. It is then unknown whether the change is on the disk. If the
/// log continued as if it were not, it could lose entries that it acknowledges later.
#[test]
fn a_sync_that_found_no_space_is_no_refusal_but_final() {
    let steps: [Step; 3] = [
        |running| running.log.truncate_from(LogIndex::new(5)),
        |running| running.log.purge_through(EntryId::new(1, 3)),
        |running| running.log.close(),
    ];
    for step in steps {
        for nth in 1..=2 {
            let disk = SimDisk::new(3);
            let running = open(&disk).unwrap();
            append(&running, 0..8);
            disk.schedule(Fault::SyncNoSpace, nth);
            let failed = step(&running);
            assert!(matches!(failed, Err(LogError::Poisoned(_))), "sync {nth}: {failed:?}");
            assert!(running.append(&[data(8)]).is_err());
            disk.crash(CrashMode::KeepAll);
            open(&disk.reboot()).unwrap();
        }
    }
}

/// Retention removes whole segments, so a larger one would keep more than a topic allows.
#[test]
fn neither_a_large_reservation_nor_a_large_append_exceeds_the_segment_size() {
    for (reserved, per_append) in [(20_000, 1), (20_000, 7), (20_000, 60), (0, 60)] {
        let disk = SimDisk::new(8);
        let running = open(&disk).unwrap();
        running.log.reserve(reserved).unwrap();
        let entries: Vec<_> = (0..60).map(data).collect();
        for some in entries.chunks(per_append) {
            running.append(some).unwrap();
        }
        running.flusher.run_round();
        let sizes: Vec<u64> = running.log.inner.segments().iter().map(|segment| segment.readable()).collect();
        assert!(sizes.len() > 5 && sizes.iter().all(|bytes| *bytes <= 2048), "{reserved}, {per_append}: {sizes:?}");
        assert_eq!(read_all(&open(&disk.reboot()).unwrap().log).unwrap().len(), 60);
    }
}

#[test]
fn a_reservation_moves_on_to_the_next_segment() {
    let disk = SimDisk::new(8);
    let running = open(&disk).unwrap();
    let entries: Vec<_> = (0..60).map(data).collect();
    running.log.reserve(entries.iter().map(|entry| framed_bytes(entry.payload.len())).sum()).unwrap();
    running.append(&entries[..30]).unwrap();
    disk.fill();
    running.append(&entries[30..]).unwrap();
    assert_eq!(read_all(&running.log).unwrap().len(), 60);
}

const KEYS: [LogKey; 2] = [LogKey::new([5; 16], 0), LogKey::new([5; 16], 1)];

fn start(disk: &SimDisk) -> (DataDir, [Log; 2]) {
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
    let logs = KEYS.map(|key| data.open_log(key, small_segments()).unwrap().0);
    (data, logs)
}

/// Fills the disk, and again when the reserve was released for a checkpoint.
fn fill_twice(disk: &SimDisk, log: &Log) {
    disk.fill();
    log.write_checkpoint(b"state").unwrap();
    disk.fill();
}

fn tell(sender: &SyncSender<&'static str>, what: &'static str) -> OnDurable {
    let sender = sender.clone();
    Box::new(move |outcome| sender.send(if outcome.is_ok() { what } else { "failed" }).unwrap())
}

#[test]
fn a_manifest_without_space_delays_its_log_and_the_votes_until_there_is_some() {
    let (disk, (sender, told)) = (SimDisk::new(1), sync_channel(8));
    let (dir, [new, old]) = start(&disk);
    old.append(&[data(0)], NOW, None).unwrap();
    dir.flusher().flush().unwrap();
    new.reserve(500).unwrap();
    fill_twice(&disk, &old);

    new.append(&[data(0)], NOW, Some(tell(&sender, "first"))).unwrap();
    dir.votes().save(KEYS[0], "vote".into(), tell(&sender, "vote"));
    assert!(dir.flusher().flush().unwrap_err().is_disk_full());
    new.append(&[data(1)], NOW, Some(tell(&sender, "second"))).unwrap();
    old.append(&[data(1)], NOW, Some(tell(&sender, "other log"))).unwrap();
    dir.flusher().run_round();
    assert_eq!((Vec::from_iter(told.try_iter()), new.flushed()), (vec!["other log"], None));

    disk.set_capacity(None);
    dir.flusher().start_thread().unwrap();
    let rest = [(); 3].map(|()| told.recv_timeout(Duration::from_secs(20)).unwrap());
    assert_eq!(rest, ["first", "second", "vote"]);
    let (dir, [new, _]) = start(&disk.reboot());
    assert_eq!((read_all(&new).unwrap().len(), dir.votes().get(KEYS[0]).unwrap()), (2, "vote".into()));
}

#[test]
fn a_log_that_waits_for_space_can_be_deleted() {
    let disk = SimDisk::new(1);
    let (dir, [new, old]) = start(&disk);
    new.reserve(500).unwrap();
    fill_twice(&disk, &old);
    new.append(&[data(0)], NOW, Some(Box::new(|_| panic!("it was never durable")))).unwrap();
    dir.flusher().run_round();
    assert!(matches!(new.close(), Err(LogError::NoSpace(_))));
    dir.delete_log(KEYS[0]).unwrap();
    dir.flusher().flush().unwrap();
}

#[test]
fn a_start_after_a_power_loss_needs_no_space() {
    for seed in 0..40 {
        let disk = SimDisk::new(seed);
        let (dir, [log, _]) = start(&disk);
        log.append(&[data(0)], NOW, None).unwrap();
        dir.votes().save(KEYS[0], "vote".into(), Box::new(drop));
        dir.flusher().flush().unwrap();
        log.append(&[data(1), data(2), data(3), data(4)], NOW, None).unwrap();
        disk.remove(Path::new("/data/reserve")).unwrap();
        disk.sync_dir(Path::new("/data")).unwrap();
        disk.crash(CrashMode::KeepSome);
        let disk = disk.reboot();
        disk.fill();
        let (dir, [log, _]) = start(&disk);
        let found = read_all(&log).unwrap().len();
        assert!(found > 0 && dir.votes().get(KEYS[0]).unwrap() == "vote", "seed {seed}");

        disk.set_capacity(None);
        log.append(&[data(found as u64)], NOW, None).unwrap();
        dir.flusher().flush().unwrap();
        assert_eq!(read_all(&start(&disk.reboot()).1[0]).unwrap().len(), found + 1, "seed {seed}");
    }
}

#[test]
fn an_append_fails_if_its_next_segment_fails_for_another_reason_than_space() {
    let disk = SimDisk::new(8);
    let running = open(&disk).unwrap();
    running.log.reserve(20_000).unwrap();
    let taken = crate::locks::lock(&running.log.inner.writer).prepared.as_ref().unwrap().number.next();
    disk.create_dir_all(&taken.segment_path(&running.log.inner.dir)).unwrap();
    let appended = running.append(&(0..60).map(data).collect::<Vec<_>>());
    assert!(matches!(appended, Err(AppendError::Poisoned(_))) && running.log.state().last.is_none());
}
