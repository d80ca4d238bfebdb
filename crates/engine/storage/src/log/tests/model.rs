//! Compares the log with a simple model, and cuts the power at every call that changes the disk.
//!
//! A seed determines the operations of a scenario and all their arguments. The scenario runs once to count the changing
//! disk calls. Then it runs again for each of these calls and each [`CrashMode`], with a power cut at that call. After
//! each cut the log is opened again, compared with the model, and used further.
//!
//! The test checks that:
//! - Every open succeeds.
//! - Every entry that was released as durable is there, byte for byte, at the same index and offset.
//! - Other entries may be missing, but the remaining ones are a prefix of what was appended.
//! - A truncation, purge, reset or rewrite that returned has taken effect. One that was interrupted has either taken
//!   effect or not.
//! - The vote is not older than the last one that was released, and every append made before it is there.

#![allow(clippy::cast_possible_truncation)] // the numbers are small

mod expected;
mod world;

use std::error::Error;
use std::panic::{catch_unwind, resume_unwind};
use std::path::Path;
use std::sync::Arc;

use self::world::World;
use super::small_segments;
use crate::disk::sim::{CrashMode, FaultRates, Random, SimDisk};
use crate::planted::{Bug, plant};
use crate::testing::{NOW, data_dir, entry};
use crate::{DataDir, DataDirOptions, EntryKind, JournalOptions, Log, LogKey, LogOptions, PoolOptions, RecoveryReport};

const KEY: LogKey = LogKey::new([5; 16], 2);

/// The scenarios from this seed on have a journal.
const WITH_JOURNAL: u64 = 1_000_000_000;
/// Those from this seed on have a pool too, which the larger appends take.
const WITH_POOL: u64 = 2 * WITH_JOURNAL;

type Outcome = Result<(), Box<dyn Error>>;

/// An open log on a simulated machine.
struct Machine {
    data_dir: DataDir,
    log: Log,
    report: RecoveryReport,
    /// A second log, without which no round would use the journal.
    companion: Option<Log>,
    /// The size of a log that has sealed segments to recycle.
    spare_bytes: u64,
}

impl Machine {
    fn start(disk: &SimDisk, seed: u64) -> Result<Self, Box<dyn Error>> {
        // With one descriptor, the active segment and the next one take it from each other, and are opened again.
        let has_journal = seed >= WITH_JOURNAL;
        let open_segments_max = if has_journal { 3 } else { 1 };
        // The pool is so small that it is often full, and that most reads miss it.
        let pool = PoolOptions::forced(16 << 10, 150);
        let pool = if seed >= WITH_POOL { Some(pool) } else { None };
        let options = DataDirOptions { starts_flusher: false, open_segments_max, pool, ..DataDirOptions::default() };
        let data_dir = data_dir(Arc::new(disk.clone()), Path::new("/data"), options)?;
        // Direct writes need whole blocks.
        let blocks = LogOptions { segment_bytes_max: 8192, allocate_bytes_min: 4096, ..small_segments() };
        let (log, report) = data_dir.open_log(KEY, if pool.is_some() { blocks } else { small_segments() })?;
        let companion = has_journal
            .then(|| {
                data_dir
                    .open_log(LogKey::new([6; 16], 0), LogOptions { allocate_bytes_min: 8192, ..LogOptions::default() })
            })
            .transpose()?;
        if has_journal {
            // A file holds two blocks.
            data_dir.enable_journal(JournalOptions { nonce: seed, file_bytes_max: 16 << 10 })?;
        }
        let spare_bytes = if pool.is_some() { 18_000 } else { 5_000 };
        Ok(Self { data_dir, log, report, companion: companion.map(|(log, _)| log), spare_bytes })
    }

    fn append_to_companion(&self, kind: EntryKind, bytes: usize) -> Outcome {
        if let Some(log) = &self.companion {
            let index = log.state().last.map_or(0, |last| last.index.next().get());
            log.append(&[entry(1, index, kind, vec![7; bytes])], NOW, None)?;
        }
        Ok(())
    }

    fn run_round(&self) -> Outcome {
        self.append_to_companion(EntryKind::Blank, 0)?;
        self.data_dir.flusher().run_round();
        Ok(self.data_dir.flusher().poison().check()?)
    }

    /// Starts a machine that has no reason to fail.
    fn must_start(disk: &SimDisk, seed: u64) -> Self {
        Self::start(disk, seed).unwrap_or_else(|error| panic!("REFUSED without a fault: {error}"))
    }
}

/// Counts rare events, to detect scenarios that no longer cause them: torn tails, files left over, scans, rolled
/// segments, logs that lost entries which were not durable, and crashes on a recycled file.
type Seen = [u64; 6];

fn add(seen: &mut Seen, other: Seen) {
    seen.iter_mut().zip(other).for_each(|(seen, other)| *seen += other);
}

/// Compares the log after a restart with the model. Returns the rare events.
fn settle(world: &mut World, machine: &Machine) -> Seen {
    let report = &machine.report;
    let is_cut_short = world.settle(machine);
    [report.torn_tail.is_some(), !report.removed.is_empty(), report.scanned_bytes > 0, false, is_cut_short, false]
        .map(u64::from)
}

/// Runs the scenario of `seed`, with a power cut in the `cut`th changing call and possibly further cuts later. Returns
/// the number of changing disk calls, and the rare events.
fn run(seed: u64, cut: Option<(u64, CrashMode)>) -> (u64, Seen) {
    let mut disk = SimDisk::new(seed);
    let mut world = World::new(seed);
    let mut later = Random::new(seed ^ cut.map_or(0, |(at, mode)| at * 4 + mode as u64));
    if let Some((at, mode)) = cut {
        disk.crash_at(at, mode);
    }
    let mut seen = Seen::default();
    for boot in 0..3 {
        let Ok(machine) = Machine::start(&disk, seed) else {
            assert!(disk.is_crashed(), "REFUSED: {:?}", Machine::start(&disk, seed).err());
            disk = disk.reboot();
            continue;
        };
        // Only calls of the first boot count as crash points.
        if boot > 0 {
            add(&mut seen, settle(&mut world, &machine));
            if later.below(2) == 0 {
                let mode = CrashMode::ALL[later.below(4) as usize];
                disk.crash_at(later.below(40) + 1, mode);
            }
        }
        if boot == 0
            && seed.is_multiple_of(2)
            && let Err(error) = world.leave_spares(&machine)
        {
            assert!(disk.is_crashed(), "an error without a fault: {error}");
        }
        let steps = if boot == 0 { 40 } else { 12 };
        for _ in 0..steps {
            // Background work does not report a failure.
            if disk.is_crashed() {
                break;
            }
            if let Err(error) = world.step(&machine) {
                assert!(disk.is_crashed(), "an error without a fault: {error}");
                break;
            }
        }
        if boot == 0 && cut.is_none() {
            return (disk.operations(), seen);
        }
        seen[5] += u64::from(super::recycle::is_on_a_recycled_file(&machine.log));
        seen[3] += u64::from(machine.log.state().size_bytes > small_segments().segment_bytes_max);
        if !disk.is_crashed() && later.below(2) == 0 && machine.log.close().is_ok() {
            world.listen();
            world.model.safe_below = world.model.next_index();
        }
        disk.crash(CrashMode::ALL[later.below(4) as usize]);
        drop(machine);
        world.listen();
        disk = disk.reboot();
    }
    add(&mut seen, settle(&mut world, &Machine::must_start(&disk, seed)));
    (disk.operations(), seen)
}

/// Runs the scenario of `seed` on a disk with random failures. After each failure, the process or the whole machine
/// restarts. Returns the number of failures.
fn run_with_faults(seed: u64) -> u64 {
    let rates = FaultRates { write_errors: 4_000, read_errors: 4_000, sync_errors: 25_000, syncs_lost: 0 };
    let mut disk = SimDisk::new(seed);
    let mut world = World::new(seed);
    let mut random = Random::new(!seed);
    let mut failures = 0;
    for boot in 0..5 {
        if boot > 0 && random.below(2) == 0 {
            disk.set_rates(rates);
        }
        let machine = Machine::start(&disk, seed).unwrap_or_else(|_| {
            failures += 1;
            disk.clear_faults();
            // Only the process restarts, so the page cache may still hold data that was never written.
            Machine::must_start(&disk, seed)
        });
        disk.clear_faults();
        if boot > 0 {
            world.settle(&machine);
        }
        disk.set_rates(rates);
        failures += u64::from((0..30).any(|_| world.step(&machine).is_err()));
        disk.clear_faults();
        drop(machine);
        world.listen();
        if random.below(2) == 0 {
            disk.crash(CrashMode::ALL[random.below(4) as usize]);
            disk = disk.reboot();
        }
    }
    world.settle(&Machine::must_start(&disk.reboot(), seed));
    failures
}

/// Returns the number in an environment variable, or `default` if it is not set.
fn from_environment(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |value| value.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Returns how many power cuts to try. CI sets `HIGHWATER_THOROUGH`.
fn crash_points() -> u64 {
    let is_thorough = from_environment("HIGHWATER_THOROUGH", 0) == 1;
    from_environment("HIGHWATER_CRASH_POINTS", if is_thorough { 20_000 } else { 2_000 })
}

/// Calls `run`. If it panics, prints what reproduces the failure first.
fn reproducible<T>(run: impl FnOnce() -> T + std::panic::UnwindSafe, how: impl FnOnce() -> String) -> T {
    catch_unwind(run).unwrap_or_else(|cause| {
        eprintln!("{}", how());
        resume_unwind(cause)
    })
}

/// Runs scenarios until `crash_points` power cuts were tried. Returns the rare events.
fn explore(first_seed: u64, crash_points: u64) -> Seen {
    let mut seen = Seen::default();
    let cuts = (first_seed..).flat_map(|seed| {
        let calls = 1..=run(seed, None).0;
        calls.flat_map(move |at| CrashMode::ALL.map(|mode| (seed, at, mode)))
    });
    for (seed, at, mode) in cuts.take(usize::try_from(crash_points).unwrap()) {
        let how = || format!("HIGHWATER_SEED={seed} fails when the power is cut in call {at}, {mode:?}");
        add(&mut seen, reproducible(|| run(seed, Some((at, mode))).1, how));
    }
    seen
}

#[test]
fn no_cut_of_the_power_loses_what_was_acknowledged() {
    let seed = from_environment("HIGHWATER_SEED", 1);
    let crash_points = crash_points();
    println!("HIGHWATER_SEED={seed} HIGHWATER_CRASH_POINTS={crash_points}");
    let seen = explore(seed, crash_points);
    println!("{crash_points} crash points, nothing lost; rare events: {seen:?}");
    if crash_points >= 20_000 {
        let rarest = seen.into_iter().min();
        assert!(rarest >= Some(crash_points / 100), "the scenarios cause too few rare events: {seen:?}");
    }
}

#[test]
fn no_cut_of_the_power_loses_what_the_journal_acknowledged() {
    let seed = WITH_JOURNAL + from_environment("HIGHWATER_SEED", 1) % WITH_JOURNAL;
    println!("HIGHWATER_SEED={seed}");
    explore(seed, crash_points());
}

#[test]
fn no_cut_of_the_power_loses_what_was_written_from_the_pool() {
    let seed = WITH_POOL + from_environment("HIGHWATER_SEED", 1) % WITH_JOURNAL;
    println!("HIGHWATER_SEED={seed}");
    explore(seed, crash_points());
}

#[test]
fn no_failed_call_loses_what_was_acknowledged() {
    let first = from_environment("HIGHWATER_SEED", 1);
    let run = |seed| {
        reproducible(|| run_with_faults(seed), || format!("HIGHWATER_SEED={seed} fails with random disk errors"))
    };
    let failures: u64 = (first..first + 1500).map(run).sum();
    println!("HIGHWATER_SEED={first}: {failures} failures in 1500 runs, nothing lost");
    assert!(failures > 1500, "the scenarios cause too few rare events");
    let with_journal: u64 = (first..first + 1500).map(|seed| run(WITH_JOURNAL + seed)).sum();
    assert!(with_journal > 1500, "the scenarios with a journal cause too few failures");
    let with_pool: u64 = (first..first + 1500).map(|seed| run(WITH_POOL + seed)).sum();
    assert!(with_pool > 1500, "the scenarios with a pool cause too few failures");
}

/// Checks that the test finds an injected bug. Otherwise a successful run would prove nothing.
#[test]
fn injected_bugs_are_caught() {
    let bugs = [Bug::AckBeforeSync, Bug::AckBeforeManifest, Bug::ForgetTruncation, Bug::AppendBehindTornTail];
    let of_journal = [Bug::JournalEmptiedBeforeSync, Bug::LaneNotSynced].map(|bug| (bug, WITH_JOURNAL));
    let of_pool = [Bug::LastBlockForgotten, Bug::PoolNotWritten].map(|bug| (bug, WITH_POOL));
    for (bug, seed) in bugs.map(|bug| (bug, 1)).into_iter().chain(of_journal).chain(of_pool) {
        plant(Some(bug));
        let caught = catch_unwind(|| explore(seed, 4000));
        plant(None);
        let Err(cause) = caught else { panic!("{bug:?} was injected but not caught") };
        let text = cause.downcast_ref::<String>().cloned().unwrap_or_default();
        let is_for_it = ["LOST", "REFUSED", "Corrupt(", "is damaged at byte"].iter().any(|word| text.contains(word));
        assert!(is_for_it, "{bug:?} was caught for another reason: {text}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_eq!(run(77, None).0, run(77, None).0);
}
