//! Simulated disk in memory. It keeps written and durable data apart, fails on request, and can lose power between any
//! two calls. The same seed and the same calls give the same result, byte for byte.
//!
//! Owns: the simulated medium and its faults. Never: accesses a real file, reads a clock, or is more forgiving than a
//! real disk: a name that was not synced is lost even if its file was synced, each sector of a page survives a crash
//! separately, `syncfs` leaves overwritten pages in the cache of the device, and a killed process syncs nothing.
//!
//! A crash invalidates all handles. [`SimDisk::reboot`] returns a new [`SimDisk`] for the restarted machine. Every call
//! on a handle from before the crash fails (see [`is_crash`]).

mod contents;
mod handle;
mod names;
mod plan;
mod random;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use self::contents::FileData;
use self::handle::{SimFile, SimLock};
use self::names::{Names, Node};
pub use self::plan::{CrashMode, Fault, FaultRates};
use self::plan::{Kind, Plan};
pub(crate) use self::random::Random;
use super::{DirEntry, Disk, DiskFile, DiskLock, DiskSpace};
use crate::locks::lock;

/// Capacity in bytes that a disk without a configured capacity reports.
const DEFAULT_CAPACITY_BYTES: u64 = 1 << 40;

/// Error of every call after the power was cut.
#[derive(Debug, thiserror::Error)]
#[error("the simulated machine has lost its power")]
struct Crashed;

fn crashed() -> io::Error {
    io::Error::other(Crashed)
}

/// Returns whether `error` was caused by a crash of the simulated machine.
pub fn is_crash(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|inner| inner.is::<Crashed>())
}

fn input_output_error() -> io::Error {
    rustix::io::Errno::IO.into()
}

/// The simulated disk as one boot of the machine sees it; clones belong to the same boot.
#[derive(Clone, Debug)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
    boot: u64,
}

impl SimDisk {
    /// Creates an empty disk. All random choices derive from `seed`.
    pub fn new(seed: u64) -> Self {
        let state = State {
            names: Names::new(),
            random: Random::new(seed),
            plan: Plan::default(),
            boot: 0,
            page_cache: 0,
            has_power: true,
            locks: BTreeSet::new(),
            capacity_bytes: None,
            last_written: None,
            in_device: Vec::new(),
        };
        Self { state: Arc::new(Mutex::new(state)), boot: 0 }
    }

    /// Cuts the power now.
    pub fn crash(&self, mode: CrashMode) {
        lock(&self.state).crash(mode);
    }

    /// Cuts the power in the `nth` changing call from now on (1 is the next call). A sync is interrupted before it has
    /// an effect. Any other call takes effect, but `mode` decides how much of the pending data survives.
    pub fn crash_at(&self, nth: u64, mode: CrashMode) {
        lock(&self.state).plan.schedule_crash(nth, mode);
    }

    /// Returns whether the power of this boot was cut.
    pub fn is_crashed(&self) -> bool {
        let state = lock(&self.state);
        state.boot != self.boot || !state.has_power
    }

    /// Restarts the machine with the contents of the medium and without planned faults. If the machine is still
    /// running, first cuts the power ([`CrashMode::LosePending`]).
    #[must_use]
    pub fn reboot(&self) -> Self {
        let mut state = lock(&self.state);
        if state.has_power {
            state.crash(CrashMode::LosePending);
        }
        state.boot += 1;
        state.has_power = true;
        state.plan.clear();
        Self { state: Arc::clone(&self.state), boot: state.boot }
    }

    /// Returns the number of calls so far that can change what a crash leaves. [`SimDisk::crash_at`] counts the same
    /// calls.
    pub fn operations(&self) -> u64 {
        lock(&self.state).plan.operations
    }

    /// Makes the `nth` call of the matching kind from now on fail with `fault` (1 is the next call).
    pub fn schedule(&self, fault: Fault, nth: u64) {
        lock(&self.state).plan.schedule(fault, nth);
    }

    /// Makes calls fail at random from now on.
    pub fn set_rates(&self, rates: FaultRates) {
        lock(&self.state).plan.rates = rates;
    }

    /// Cancels planned faults, a planned crash, and random faults.
    pub fn clear_faults(&self) {
        lock(&self.state).plan.clear();
    }

    /// Limits the disk's capacity, in bytes; `None` removes the limit. Existing data is kept.
    pub fn set_capacity(&self, capacity_bytes: Option<u64>) {
        lock(&self.state).capacity_bytes = capacity_bytes;
    }

    /// Limits the disk's capacity to what is used, so that no space is free.
    pub fn fill(&self) {
        let mut state = lock(&self.state);
        state.capacity_bytes = Some(state.names.reserved_bytes());
    }

    /// Makes everything durable, as an orderly shutdown of the machine does. This is not counted as a call.
    pub fn settle(&self) {
        let mut state = lock(&self.state);
        state.write_back();
        state.flush_device();
    }

    /// Damages the medium: flips bit `bit` of the byte at `position`.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when the file does not exist, [`ErrorKind::InvalidInput`] when it is shorter.
    pub fn flip_bit(&self, path: &Path, position: u64, bit: u8) -> io::Result<()> {
        let file = lock(&self.state).names.file(path)?;
        let mut data = lock(&file);
        if position >= data.bytes() {
            return Err(ErrorKind::InvalidInput.into());
        }
        data.flip_bit(position, bit);
        Ok(())
    }

    /// Damages the medium: reverts the 4 KiB page at `position` to its contents before the newest sync.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when the file does not exist, [`ErrorKind::InvalidInput`] when the page was not synced
    /// since it was last reverted.
    pub fn make_stale(&self, path: &Path, position: u64) -> io::Result<()> {
        let file = lock(&self.state).names.file(path)?;
        if lock(&file).make_stale(position) { Ok(()) } else { Err(ErrorKind::InvalidInput.into()) }
    }

    /// Damages the medium: truncates the file to `bytes`, as another program might.
    ///
    /// # Errors
    /// [`ErrorKind::NotFound`] when the file does not exist.
    pub fn cut(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let file = lock(&self.state).names.file(path)?;
        lock(&file).cut(bytes);
        Ok(())
    }

    /// Runs a call that changes names, unless the power is off or is cut by this call.
    fn change<T>(&self, call: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        lock(&self.state).operate(self.boot, Kind::Other, |state, _| call(state))
    }

    /// Runs a call that changes nothing.
    fn look<T>(&self, call: impl FnOnce(&State) -> io::Result<T>) -> io::Result<T> {
        let state = lock(&self.state);
        state.alive(self.boot)?;
        call(&state)
    }

    fn file(&self, data: Arc<Mutex<FileData>>, is_writable: bool) -> Arc<dyn DiskFile> {
        Arc::new(SimFile { state: Arc::clone(&self.state), data, boot: self.boot, is_writable })
    }
}

#[derive(Debug)]
struct State {
    names: Names,
    random: Random,
    plan: Plan,
    boot: u64,
    /// Counts the crashes but those that keep everything, which stand for a killed process.
    page_cache: u64,
    has_power: bool,
    locks: BTreeSet<PathBuf>,
    capacity_bytes: Option<u64>,
    /// File of the newest write, if it was not synced since.
    last_written: Option<Arc<Mutex<FileData>>>,
    /// The files with pages in the volatile cache of the device.
    in_device: Vec<Arc<Mutex<FileData>>>,
}

impl State {
    fn alive(&self, boot: u64) -> io::Result<()> {
        if self.has_power && self.boot == boot { Ok(()) } else { Err(crashed()) }
    }

    /// Counts a call and runs it, with the fault that is due, unless the power is cut.
    fn operate<T>(
        &mut self,
        boot: u64,
        kind: Kind,
        call: impl FnOnce(&mut Self, Option<Fault>) -> io::Result<T>,
    ) -> io::Result<T> {
        self.alive(boot)?;
        let fault = self.plan.count(kind).or_else(|| self.fault_by_chance(kind));
        let crash = self.plan.crash_due();
        if let Some(mode) = crash.filter(|_| kind == Kind::Sync) {
            self.crash(mode);
            return Err(crashed());
        }
        let result = call(self, fault);
        if let Some(mode) = crash {
            self.crash(mode);
            return Err(crashed());
        }
        result
    }

    /// Runs a sync: `sync` if it has an effect, `fail` if it returns an error.
    fn sync(
        &mut self,
        boot: u64,
        sync: impl FnOnce(&mut Self) -> io::Result<()>,
        fail: impl FnOnce(&mut Self),
    ) -> io::Result<()> {
        self.operate(boot, Kind::Sync, |state, fault| match fault {
            None => sync(state),
            Some(Fault::SyncLost) => Ok(()),
            Some(fault) => {
                fail(state);
                Err(if fault == Fault::SyncNoSpace { ErrorKind::StorageFull.into() } else { input_output_error() })
            }
        })
    }

    fn write_back(&mut self) {
        self.in_device = self.names.files().into_iter().filter(|file| lock(file).write_back()).collect();
        self.names.sync_all();
        self.last_written = None;
    }

    fn flush_device(&mut self) {
        self.in_device.drain(..).for_each(|file| lock(&file).flush_device());
    }

    fn fault_by_chance(&mut self, kind: Kind) -> Option<Fault> {
        let rates = self.plan.rates;
        let candidates: &[(u32, Fault)] = match kind {
            Kind::Write => &[(rates.write_errors, Fault::WriteError)],
            Kind::Read => &[(rates.read_errors, Fault::ReadError)],
            Kind::Sync => &[(rates.sync_errors, Fault::SyncError), (rates.syncs_lost, Fault::SyncLost)],
            Kind::Other => &[],
        };
        candidates.iter().find(|(rate, _)| *rate > 0 && self.random.chance(*rate)).map(|(_, fault)| *fault)
    }

    fn crash(&mut self, mode: CrashMode) {
        if !self.has_power {
            return;
        }
        self.has_power = false;
        self.page_cache += u64::from(mode != CrashMode::KeepAll);
        self.locks.clear();
        for file in self.names.files() {
            lock(&file).detach_views();
        }
        if let Some(file) = self.last_written.take().filter(|_| mode == CrashMode::TearLastWrite) {
            lock(&file).tear(&mut self.random);
        }
        // Survival rates of 12.5, 50 and 87.5 percent, since each finds different bugs.
        let per_million = 125_000 * (1 + 3 * u32::try_from(self.random.below(3)).unwrap_or(0));
        for file in self.names.files() {
            let mut file = lock(&file);
            match mode {
                CrashMode::LosePending => file.crash_losing_all(),
                CrashMode::KeepSome => file.crash_keeping_some(&mut self.random, per_million),
                CrashMode::TearLastWrite => file.crash_keeping_all(),
                CrashMode::KeepAll => file.kill(),
            }
        }
        let pending = self.names.pending_changes();
        let kept = match mode {
            CrashMode::LosePending => 0,
            CrashMode::KeepSome => usize::try_from(self.random.below(pending as u64 + 1)).unwrap_or(pending),
            CrashMode::TearLastWrite => pending,
            CrashMode::KeepAll => return,
        };
        self.names.crash(kept);
    }

    /// Fails if `more_bytes` do not fit on the disk.
    fn check_space(&self, more_bytes: u64) -> io::Result<()> {
        match self.capacity_bytes {
            Some(capacity) if more_bytes > 0 && self.names.reserved_bytes() + more_bytes > capacity => {
                Err(ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }
}

impl Disk for SimDisk {
    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(|state| state.names.create_dir_all(dir))
    }

    fn create_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(|state| state.names.create_dir(state.names.place(dir)?).map(drop))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<DirEntry>> {
        self.look(|state| state.names.list(dir))
    }

    fn used_bytes(&self, dir: &Path) -> Option<u64> {
        self.look(|state| state.names.reserved_bytes_in(dir)).ok()
    }

    fn create(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        let data = self.change(|state| {
            let place = state.names.place(path)?;
            if state.names.node(&place).is_some() {
                return Err(ErrorKind::AlreadyExists.into());
            }
            let data = Arc::new(Mutex::new(FileData::default()));
            state.names.set(place, Some(Node::File(Arc::clone(&data))));
            Ok(data)
        })?;
        Ok(self.file(data, true))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.look(|state| state.names.file(path))?, true))
    }

    fn open_read_only(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.look(|state| state.names.file(path))?, false))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(|state| {
            let (from, to) = (state.names.place(from)?, state.names.place(to)?);
            state.names.rename(from, to)
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(|state| {
            state.names.file(path)?;
            let place = state.names.place(path)?;
            state.names.set(place, None);
            Ok(())
        })
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.change(|state| state.names.remove_dir_all(dir))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        lock(&self.state).sync(self.boot, |state| state.names.sync_dir(dir), |_| ())
    }

    fn sync_filesystem(&self, _dir: &Path) -> io::Result<()> {
        let sync = |state: &mut State| {
            state.write_back();
            Ok(())
        };
        let fail = |state: &mut State| state.names.files().iter().for_each(|file| lock(file).sync_failed());
        lock(&self.state).sync(self.boot, sync, fail)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn DiskLock>> {
        self.create(path).map(drop).or_else(|error| match error.kind() {
            ErrorKind::AlreadyExists => Ok(()),
            _ => Err(error),
        })?;
        let mut state = lock(&self.state);
        state.alive(self.boot)?;
        if !state.locks.insert(path.to_owned()) {
            return Err(ErrorKind::WouldBlock.into());
        }
        Ok(Box::new(SimLock { state: Arc::clone(&self.state), path: path.to_owned(), boot: self.boot }))
    }

    fn page_cache_id(&self, _dir: &Path) -> Option<String> {
        Some(lock(&self.state).page_cache.to_string())
    }

    fn space(&self, _dir: &Path) -> io::Result<DiskSpace> {
        self.look(|state| {
            let total_bytes = state.capacity_bytes.unwrap_or(DEFAULT_CAPACITY_BYTES);
            Ok(DiskSpace { free_bytes: total_bytes.saturating_sub(state.names.reserved_bytes()), total_bytes })
        })
    }
}
