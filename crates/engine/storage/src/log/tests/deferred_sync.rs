//! Tests of appends that are released before their sync.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_types::batch::{ProducerStamp, ValidBatch};
use highwater_types::{ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::small_segments;
use crate::disk::sim::{CrashMode, Fault, SimDisk};
use crate::testing::{NOW, batch, data_dir, entry, with_every_crash};
use crate::{DataDir, DataDirOptions, DeferredSync, EntryKind, Log, LogKey, LogOptions};

struct Machine {
    data: DataDir,
    log: Log,
    /// The indexes of the entries that were released, in that order.
    released: Arc<Mutex<Vec<u64>>>,
}

impl Machine {
    fn start(disk: &SimDisk) -> Self {
        let options = DataDirOptions { starts_flusher: false, ..DataDirOptions::default() };
        let data = data_dir(Arc::new(disk.clone()), Path::new("/data"), options).unwrap();
        let deferred_sync = Some(DeferredSync { records_max: 5, delay_max: Duration::from_secs(1) });
        let (log, _) =
            data.open_log(LogKey::new([9; 16], 1), LogOptions { deferred_sync, ..small_segments() }).unwrap();
        Self { data, log, released: Arc::default() }
    }

    /// Returns a machine whose second entry was released and not synced.
    fn with_a_backlog(disk: &SimDisk) -> Self {
        let machine = Self::start(disk);
        assert!(!machine.produce(), "there is no mark yet");
        machine.work();
        assert!(machine.produce());
        machine
    }

    /// Appends an entry, and returns whether it was released at once.
    fn append(&self, kind: EntryKind, payload: bytes::Bytes) -> bool {
        let (index, released) = (self.log.state().last.map_or(0, |last| last.index.get() + 1), self.released.clone());
        let note = move |outcome: Result<(), _>| released.lock().unwrap().extend(outcome.map(|()| index));
        let _may_have_crashed = self.log.append(&[entry(1, index, kind, payload)], NOW, Some(Box::new(note)));
        self.released.lock().unwrap().contains(&index)
    }

    fn produce(&self) -> bool {
        self.append(EntryKind::Data, batch([(0, vec![1; 50])]))
    }

    fn work(&self) {
        self.data.background().run_pending();
        self.data.flusher().run_round();
    }
}

#[test]
fn a_kill_loses_nothing_and_a_power_loss_nothing_without_a_mark_above_it() {
    let mut losses = 0;
    with_every_crash(3, |mode, seed, nth| {
        let disk = SimDisk::new(seed);
        let machine = Machine::start(&disk);
        disk.crash_at(nth, mode);
        for step in 0..40 {
            machine.produce();
            if step % 3 == seed {
                machine.work();
            }
        }
        let _may_have_crashed = machine.log.close();
        let (released, was_cut) = (machine.released.lock().unwrap().len() as u64, disk.is_crashed());
        disk.crash(mode);
        let Machine { log, .. } = Machine::start(&disk.reboot());
        assert!(log.lost_below().is_none() || (was_cut && mode != CrashMode::KeepAll));
        assert!(log.lost_below().unwrap_or(log.state().log_end).get() >= released, "{mode:?}, seed {seed}, call {nth}");
        losses += u32::from(log.state().log_end.get() < released);
        was_cut
    });
    assert!(losses > 100, "only {losses} crashes lost records");
}

#[test]
fn the_sync_begins_after_so_many_records() {
    let machine = Machine::with_a_backlog(&SimDisk::new(1));
    for durable in [1, 1, 1, 6] {
        assert!(machine.produce());
        machine.work();
        assert_eq!(machine.log.flushed().unwrap().next_offset.get(), durable);
    }
}

#[test]
fn queues_and_transactions_wait_for_their_sync_and_nothing_overtakes_them() {
    let stamp =
        ProducerStamp { id: ProducerId::new(1), epoch: ProducerEpoch::new(0), first_sequence: Sequence::new(0) };
    let transactional = ValidBatch::check(batch([(0, vec![1])]), usize::MAX).unwrap().in_transaction(stamp);
    for (kind, payload) in [(EntryKind::GroupDelta, "ack".into()), (EntryKind::Data, transactional.into_bytes())] {
        let machine = Machine::with_a_backlog(&SimDisk::new(1));
        assert!(!machine.append(kind, payload) && !machine.produce());
        machine.work();
        assert!(machine.produce());
        assert_eq!(*machine.released.lock().unwrap(), [0, 1, 2, 3, 4]);
    }
}

#[test]
fn a_log_that_was_idle_has_lost_nothing() {
    let disk = SimDisk::new(1);
    let machine = Machine::with_a_backlog(&disk);
    machine.log.request_sync();
    machine.work();
    machine.log.maintain(Timestamp::from_ms(30_000)).unwrap();
    assert_eq!(Machine::start(&disk.reboot()).log.lost_below(), None);
}

#[test]
fn a_failed_sync_counts_as_a_power_loss_until_the_recovery_ends() {
    let disk = SimDisk::new(1);
    let machine = Machine::with_a_backlog(&disk);
    disk.schedule(Fault::SyncError, 1);
    assert!(machine.log.close().is_err());
    drop(machine);
    Machine::start(&disk).log.close().unwrap();

    let machine = Machine::start(&disk);
    assert!(machine.log.lost_below().is_some());
    machine.log.end_recovery().unwrap();
    assert_eq!(Machine::start(&disk.reboot()).log.lost_below(), None);
}

/// Returns the logs of a topic whose first batches are synced, and whose marks are due.
fn topic(data: &DataDir, partitions: u32) -> Vec<Log> {
    let deferred_sync = Some(DeferredSync { records_max: u64::MAX, delay_max: Duration::from_secs(1) });
    let options = LogOptions { deferred_sync, ..LogOptions::default() };
    let open = |number| data.open_log(LogKey::new([7; 16], number), options.clone()).unwrap().0;
    let logs: Vec<Log> = (0..partitions).map(open).collect();
    assert!(!logs.iter().any(defers));
    data.flusher().run_round();
    logs
}

/// Appends a batch, and returns whether its sync is deferred.
fn defers(log: &Log) -> bool {
    let index = log.state().last.map_or(0, |last| last.index.get() + 1);
    let appended = log.append(&[entry(1, index, EntryKind::Data, batch([(0, vec![1])]))], NOW, None);
    appended.is_ok_and(|appended| appended.sync_within.is_some())
}

#[test]
fn the_marks_of_many_logs_share_one_sync() {
    let Machine { data, .. } = Machine::start(&SimDisk::new(1));
    let logs = topic(&data, 50);
    let before = data.flusher().counts().filesystem_syncs;
    data.background().run_pending();
    assert_eq!(data.flusher().counts().filesystem_syncs - before, 1);
    assert!(logs.iter().all(defers));
}

#[test]
fn no_log_defers_a_sync_before_the_shared_sync_has_made_its_mark_durable() {
    for partitions in [2, 6] {
        with_every_crash(2, |mode, seed, nth| {
            let disk = SimDisk::new(seed);
            let Machine { data, .. } = Machine::start(&disk);
            let logs = topic(&data, partitions);
            disk.crash_at(nth, mode);
            data.background().run_pending();
            let deferring: Vec<LogKey> = logs.iter().filter(|log| defers(log)).map(Log::key).collect();
            let was_cut = disk.is_crashed();
            assert!(was_cut || deferring.len() == logs.len());
            disk.crash(mode);
            let Machine { data, .. } = Machine::start(&disk.reboot());
            for key in deferring {
                let (log, _) = data.open_log(key, LogOptions::default()).unwrap();
                assert!(
                    log.lost_below().unwrap_or(log.state().log_end).get() >= 2,
                    "{mode:?}, seed {seed}, call {nth}"
                );
            }
            was_cut
        });
    }
}
