//! Tests of rewriting: after any crash or full disk the log has the old segments or the new one, and goes on.

use bytes::Bytes;
use highwater_types::LogIndex;
use highwater_types::batch::retain;

use super::damage::{append, open, read_all};
use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::testing::{NOW, TestLog, with_every_crash};
use crate::{Entry, EntryKind, Fate, LogError, Rewritable};

fn thinned(batch: &Bytes) -> Option<Bytes> {
    retain(batch, |record| record.offset.get() % 3 == 0).unwrap()
}

fn thin(entry: &Entry) -> Fate {
    thinned(&entry.payload).map_or(Fate::Keep, Fate::Replace)
}

/// Returns a log, two of its segments, and its entries before and after these are thinned.
fn prepared(disk: &SimDisk) -> (TestLog, Vec<Rewritable>, [Vec<Entry>; 2]) {
    let running = open(disk).unwrap();
    append(&running, 0..45);
    // Prepares the file of the next segment, whose number is then below that of the rewritten one.
    running.log.reserve(3_000).unwrap();
    let run = running.log.rewritable(NOW)[1..3].to_vec();
    let old = read_all(&running.log).unwrap();
    let mut new = old.clone();
    let offsets = run[0].base_offset..run[1].sealed.next_offset;
    for entry in new.iter_mut().filter(|entry| entry.kind == EntryKind::Data && offsets.contains(&entry.base_offset)) {
        entry.payload = thinned(&entry.payload).unwrap_or(entry.payload.clone());
    }
    assert_ne!(old, new);
    (running, run, [old, new])
}

#[test]
fn a_crash_at_any_step_leaves_the_old_segments_or_the_new_one() {
    with_every_crash(3, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        let (running, run, [old, new]) = prepared(&disk);
        disk.crash_at(nth, mode);
        let (is_done, was_cut) = (running.log.rewrite(&run, thin).is_ok(), disk.is_crashed());
        disk.crash(mode);
        let reopened = open(&disk.reboot()).unwrap();
        let found = read_all(&reopened.log).unwrap();
        assert!(found == new || (found == old && !is_done), "{mode:?}, seed {seed}, call {nth}");
        append(&reopened, 45..70);
        was_cut
    });
}

#[test]
fn a_full_disk_changes_nothing_and_later_segments_get_numbers_of_their_own() {
    let disk = SimDisk::new(1);
    let (running, run, [old, new]) = prepared(&disk);
    let bytes = running.log.state().size_bytes;
    disk.fill();
    assert!(matches!(running.log.rewrite(&run, thin), Err(LogError::NoSpace(_))));
    assert_eq!(read_all(&running.log).unwrap(), old);
    disk.set_capacity(None);
    assert!(running.log.rewrite(&run, thin).unwrap());
    assert!(running.log.state().size_bytes < bytes);
    append(&running, 45..120);
    assert_eq!(read_all(&open(&disk.reboot()).unwrap().log).unwrap()[..45], new);
}

#[test]
fn a_large_file_goes_to_the_disk_in_pieces_and_the_failure_of_one_keeps_the_old_segments() {
    let disk = SimDisk::new(1);
    let (running, run, [old, _]) = prepared(&disk);
    let mut large = Some(Bytes::from(vec![7; 1 << 20]));
    // Without pieces, a rewrite waits for the disk less often.
    disk.schedule(Fault::SyncError, 12);
    assert!(running.log.rewrite(&run, |_| large.take().map_or(Fate::Keep, Fate::Replace)).is_err());
    disk.crash(CrashMode::LosePending);
    assert_eq!(read_all(&open(&disk.reboot()).unwrap().log).unwrap(), old);
}

#[test]
fn entries_that_are_dropped_meanwhile_do_not_come_back() {
    let (running, run, [old, _]) = prepared(&SimDisk::new(1));
    let kept = run[1].last_index.get();
    let cutting = |entry: &Entry| running.log.truncate_from(LogIndex::new(kept)).map_or(Fate::Keep, |()| thin(entry));
    assert!(!running.log.rewrite(&run, cutting).unwrap());
    assert_eq!(read_all(&running.log).unwrap(), old[..usize::try_from(kept).unwrap()]);
}
