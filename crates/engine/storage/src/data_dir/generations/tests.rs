//! Generations of logs: no crash leaves an earlier log or its vote under a new generation.

use bytes::Bytes;

use super::*;
use crate::data_dir::DataDirOptions;
use crate::disk::sim::SimDisk;
use crate::entry::EntryKind;
use crate::log::{Log, LogOptions};
use crate::testing::{NOW, data_dir, entry, with_every_crash};

const KEY: LogKey = LogKey::new([3; 16], 1);
const ADMITTED_AT: EntryId = EntryId::new(4, 70);

fn open(disk: &SimDisk) -> DataDir {
    let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
    data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap()
}

fn log(data: &DataDir) -> Log {
    data.open_log(KEY, LogOptions::default()).unwrap().0
}

/// Creates a data directory with a log of this generation that has an entry and a vote.
fn with_a_log(disk: &SimDisk, number: u32) -> DataDir {
    let data = open(disk);
    data.begin_generation(KEY, number).unwrap();
    let log = log(&data);
    log.admit(number, EntryId::new(1, 0)).unwrap();
    log.append(&[entry(1, 0, EntryKind::Blank, "")], NOW, None).unwrap();
    data.votes().save(KEY, Bytes::from_static(b"vote"), Box::new(drop));
    data.flusher().run_round();
    log.close().unwrap();
    data
}

#[test]
fn no_crash_leaves_an_earlier_log_under_a_new_generation() {
    for earlier in [0, 2] {
        with_every_crash(2, |mode, seed, operations| {
            let disk = SimDisk::new(seed);
            let data = with_a_log(&disk, earlier);
            disk.crash_at(operations, mode);
            let is_done = data.begin_generation(KEY, 5).is_ok()
                && data.open_log(KEY, LogOptions::default()).is_ok_and(|(log, _)| log.admit(5, ADMITTED_AT).is_ok());
            drop(data);
            let data = open(&disk.reboot());
            let found = data.generation(KEY);
            if found.number == 5 {
                assert_eq!((log(&data).state().last, data.votes().get(KEY)), (None, None), "{mode:?} at {operations}");
            } else if data.logs().unwrap().contains(&KEY) {
                assert_eq!(found.number, earlier, "{mode:?} at {operations}");
                assert!(data.votes().get(KEY).is_some(), "{mode:?} at {operations}");
            }
            assert!(!is_done || found.admitted_at == Some(ADMITTED_AT), "{mode:?} at {operations}");
            !is_done
        });
    }
}

#[test]
fn only_the_first_admission_of_the_right_generation_counts() {
    let disk = SimDisk::new(1);
    let data = open(&disk);
    data.begin_generation(KEY, 5).unwrap();
    let log = log(&data);
    assert!(log.admit(3, ADMITTED_AT).unwrap().awaits_admission());
    let admitted = Generation { number: 5, admitted_at: Some(ADMITTED_AT) };
    assert_eq!(log.admit(5, ADMITTED_AT).unwrap(), admitted);
    assert_eq!(log.admit(5, EntryId::new(9, 99)).unwrap(), admitted);
    let names: Vec<String> = disk.list(Path::new("/data/generations")).unwrap().into_iter().map(|it| it.name).collect();
    assert_eq!(names, ["03030303030303030303030303030303-1.5.4.70"]);
}

#[test]
fn a_generation_outlives_a_quarantine_and_ends_with_the_deletion() {
    let disk = SimDisk::new(1);
    let data = with_a_log(&disk, 2);
    let generation = data.generation(KEY);
    data.quarantine_log(KEY, "a test").unwrap();
    drop(data);
    let disk = disk.reboot();
    let data = open(&disk);
    assert!(data.report().foreign.is_empty(), "{:?}", data.report());
    assert_eq!((data.generation(KEY), data.keys_with_generations()), (generation, vec![KEY]));
    data.delete_log(KEY).unwrap();
    drop(data);
    assert_eq!(open(&disk.reboot()).keys_with_generations(), []);
}

#[test]
fn an_adopted_log_keeps_its_entries() {
    let data = with_a_log(&SimDisk::new(1), 0);
    data.adopt_generation(KEY, 3).unwrap();
    let log = log(&data);
    assert_eq!((log.generation().number, log.generation().awaits_admission()), (3, false));
    assert_eq!(log.state().last, Some(EntryId::new(1, 0)));
}
