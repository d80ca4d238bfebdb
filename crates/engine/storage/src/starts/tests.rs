//! Tests that the history of a directory contains every mark that it sent to other nodes, and that older copies lack
//! it.

use std::path::Path;
use std::sync::Arc;

use highwater_types::Timestamp;
use proptest::prelude::*;

use super::*;
use crate::disk::Disk;
use crate::disk::sim::{CrashMode, SimDisk};
use crate::error::{FileError, FileStep};
use crate::flush::{Flusher, SyncFilesystem};

/// A directory or a copy of one, with the numbers of the events that led to it.
#[derive(Clone, Debug, Default)]
struct Directory {
    starts: Starts,
    events: Vec<usize>,
    is_running: bool,
}

#[derive(Clone, Debug)]
enum Step {
    Start(usize),
    Beat(usize),
    Copy(usize),
    /// A directory sends its newest mark to a witness.
    Tell(usize, usize),
    Gossip(usize, usize),
}

fn step() -> impl Strategy<Value = Step> {
    let place = || 0..8_usize;
    prop_oneof![
        place().prop_map(Step::Start),
        place().prop_map(Step::Beat),
        place().prop_map(Step::Copy),
        (place(), place()).prop_map(|(from, to)| Step::Tell(from, to)),
        (place(), place()).prop_map(|(from, to)| Step::Gossip(from, to)),
    ]
}

const NODE: NodeId = NodeId::new(2);
const WITNESSES: usize = 3;

proptest! {
    #[test]
    fn a_directory_has_what_is_remembered_exactly_if_it_was_there(steps in prop::collection::vec(step(), 1..60)) {
        let mut directories = vec![Directory::default()];
        let mut witnesses = vec![Starts::default(); WITNESSES];
        // Event that created each mark.
        let mut made = BTreeMap::new();
        for (event, step) in steps.into_iter().enumerate() {
            let count = directories.len();
            match step {
                Step::Start(at) | Step::Beat(at) => {
                    let begins = matches!(step, Step::Start(_));
                    let directory = &mut directories[at % count];
                    if !begins && !directory.is_running {
                        continue;
                    }
                    let starts = std::mem::take(&mut directory.starts);
                    let nonce = u128::try_from(event).unwrap().to_le_bytes();
                    directory.starts = if begins { starts.with_start(nonce) } else { starts.with_beat() };
                    directory.is_running = true;
                    directory.events.push(event);
                    made.insert(directory.starts.newest().unwrap(), event);
                }
                // A running directory can be copied too. The copy does not run until it is started.
                Step::Copy(at) => directories.push(Directory { is_running: false, ..directories[at % count].clone() }),
                Step::Tell(from, to) => {
                    if let Some(mark) = directories[from % count].starts.newest() {
                        witnesses[to % WITNESSES].remember(NODE, mark);
                    }
                }
                Step::Gossip(from, to) => {
                    for mark in witnesses[from % WITNESSES].of(NODE).to_vec() {
                        witnesses[to % WITNESSES].remember(NODE, mark);
                    }
                }
            }
            for mark in witnesses.iter().flat_map(|witness| witness.of(NODE)) {
                for directory in &directories {
                    let was_there = directory.events.contains(&made[mark]);
                    prop_assert_eq!(directory.starts.holds(*mark), was_there, "{} in {:?}", mark, directory);
                }
            }
        }
    }
}

#[test]
fn the_history_has_an_end() {
    let nonce = [7; 16];
    let starts = (0..STARTS_MAX + 10).fold(Starts::default(), |starts, _| starts.with_start(nonce));
    assert_eq!(starts.last(usize::MAX).count(), STARTS_MAX);
    assert_eq!(starts.newest().unwrap().number, u64::try_from(STARTS_MAX).unwrap() + 10);
    let forgotten = StartMark { number: 3, beat: 900, nonce: [1; 16] };
    assert!(starts.holds(forgotten), "marks older than the history count as contained");
    assert!(!Starts::default().holds(forgotten), "an empty history contains no mark");
}

fn try_begin(disk: &SimDisk, nonce: u8) -> Result<StartFile, FileError> {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let dir = Path::new("/data");
    disk.create_dir_all(dir).map_err(FileError::io(FileStep::CreateDir, dir))?;
    let flusher = Flusher::new(Arc::clone(&disk), dir, SyncFilesystem::Never, Arc::default());
    StartFile::begin(&disk, &dir.join("starts"), &Arc::new(flusher), [nonce; 16], Timestamp::from_ms(5))
}

fn begin(disk: &SimDisk, nonce: u8) -> StartFile {
    try_begin(disk, nonce).unwrap()
}

#[test]
fn what_others_may_be_told_survives_every_crash() {
    for (mode, call) in CrashMode::ALL.into_iter().flat_map(|mode| (1..25).map(move |call| (mode, call))) {
        let mut disk = SimDisk::new(call);
        let mut told = Vec::new();
        for life in 1..5 {
            disk.crash_at(call, mode);
            // Write beats until the power is cut.
            if let Ok(file) = try_begin(&disk, life) {
                told.extend(file.with(Starts::newest));
                while file.beat(Timestamp::from_ms(6)).is_ok() {
                    told.extend(file.with(Starts::newest));
                }
            }
            disk = disk.reboot();
            disk.clear_faults();
            let file = begin(&disk, life + 100);
            let is_there = told.iter().all(|mark| file.with(|starts| starts.holds(*mark)));
            assert!(is_there, "{mode:?} at call {call} of life {life}: {told:?}");
            disk = disk.reboot();
        }
        assert!(call < 20 || told.len() > 8, "{mode:?} at call {call}: {told:?}");
    }
}

#[test]
fn a_new_start_of_another_node_has_to_be_written_and_a_beat_can_wait() {
    let file = begin(&SimDisk::new(1), 1);
    let mark = |number, beat| StartMark { number, beat, nonce: [3; 16] };
    for (mark, can_wait) in [(mark(1, 0), false), (mark(1, 7), true), (mark(2, 0), false)] {
        file.note(|starts| starts.confirm(NODE, mark));
        assert_eq!(file.has_all_starts(), can_wait, "{mark}");
        file.beat(Timestamp::from_ms(6)).unwrap();
        assert!(file.has_all_starts());
    }
}

#[test]
fn a_file_grows_with_the_nodes_and_one_damaged_place_is_no_loss() {
    let disk = SimDisk::new(1);
    let file = begin(&disk, 1);
    for node in 1..200 {
        file.note(|starts| starts.remember(NodeId::new(node), StartMark { number: 1, beat: node, nonce: [1; 16] }));
        file.beat(Timestamp::from_ms(7)).unwrap();
    }
    drop(file);
    let path = Path::new("/data/starts");
    let contents = read(&disk, Path::new("/data")).unwrap().unwrap();
    assert_eq!((contents.starts.others().count(), contents.at.as_ms()), (199, 7));
    disk.flip_bit(path, 30, 1).unwrap();
    let told = StartMark { number: 1, beat: 199, nonce: [1; 16] };
    assert!(read(&disk, Path::new("/data")).unwrap().unwrap().starts.holds(told));
    let half = disk.open(path).unwrap().size().unwrap() / 2;
    disk.flip_bit(path, half + 30, 1).unwrap();
    assert!(read(&disk, Path::new("/data")).unwrap_err().is_damage());
    let anew = begin(&disk, 2).with(Starts::newest).unwrap();
    assert_eq!((anew.number, anew.beat), (1, 0), "other nodes would refuse it");
}
