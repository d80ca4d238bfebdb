//! Plan of the faults and crashes that a test chooses, by call number or by rate.

use std::collections::BTreeMap;

/// State of the simulated medium after the power was cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashMode {
    /// All pending data is lost.
    LosePending,
    /// A random part of the pending data survives: each sector of 512 bytes, each file length, and a prefix of the name
    /// changes, chosen by the seed.
    KeepSome,
    /// All pending data survives, except that the newest write is cut at a random byte.
    TearLastWrite,
    /// Only the process is killed: all pending data survives, and is still pending.
    KeepAll,
}

impl CrashMode {
    /// All modes, for tests that try each of them.
    pub const ALL: [Self; 4] = [Self::LosePending, Self::KeepSome, Self::TearLastWrite, Self::KeepAll];
}

/// Failure of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// A write fails with EIO after a part of it was written.
    WriteError,
    /// A read fails with EIO.
    ReadError,
    /// A sync (of a file, a folder or the filesystem) or a write-back fails with EIO. As on Linux, the pending data then counts
    /// as written: the next sync returns `Ok`, but the data is lost in a crash.
    SyncError,
    /// Like `SyncError`, but with ENOSPC, as on a filesystem that allocates space only during write-back.
    SyncNoSpace,
    /// A sync returns `Ok` without doing anything, like a disk that lies. The pending data stays pending.
    SyncLost,
}

/// Rates of random failures, per million calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FaultRates {
    /// Rate of [`Fault::WriteError`] among writes.
    pub write_errors: u32,
    /// Rate of [`Fault::ReadError`] among reads.
    pub read_errors: u32,
    /// Rate of [`Fault::SyncError`] among syncs.
    pub sync_errors: u32,
    /// Rate of [`Fault::SyncLost`] among syncs.
    pub syncs_lost: u32,
}

/// Kind of a call. Each kind is counted separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Write,
    Read,
    Sync,
    /// Changes names or reserves space. Fails only because of a crash or a full disk.
    Other,
}

impl Fault {
    fn kind(self) -> Kind {
        match self {
            Self::WriteError => Kind::Write,
            Self::ReadError => Kind::Read,
            Self::SyncError | Self::SyncNoSpace | Self::SyncLost => Kind::Sync,
        }
    }
}

/// Planned faults, and the call counts at which they are due.
#[derive(Debug, Default)]
pub(super) struct Plan {
    done: BTreeMap<Kind, u64>,
    due: BTreeMap<(Kind, u64), Fault>,
    /// The number of calls so far that can change what a crash leaves.
    pub(super) operations: u64,
    crash: Option<(u64, CrashMode)>,
    pub(super) rates: FaultRates,
}

impl Plan {
    /// Plans `fault` for the `nth` call of its kind from now on; 1 is the next call.
    pub(super) fn schedule(&mut self, fault: Fault, nth: u64) {
        let kind = fault.kind();
        let done = self.done.get(&kind).copied().unwrap_or(0);
        self.due.insert((kind, done + nth.max(1)), fault);
    }

    /// Plans a crash in the `nth` changing call from now on; 1 is the next call.
    pub(super) fn schedule_crash(&mut self, nth: u64, mode: CrashMode) {
        self.crash = Some((self.operations + nth.max(1), mode));
    }

    /// Cancels everything that is planned.
    pub(super) fn clear(&mut self) {
        self.due.clear();
        self.crash = None;
        self.rates = FaultRates::default();
    }

    /// Counts a call and returns the fault that is planned for it.
    pub(super) fn count(&mut self, kind: Kind) -> Option<Fault> {
        if kind != Kind::Read {
            self.operations += 1;
        }
        let done = self.done.entry(kind).or_default();
        *done += 1;
        self.due.remove(&(kind, *done))
    }

    /// Returns the crash that is due at the call that was just counted.
    pub(super) fn crash_due(&mut self) -> Option<CrashMode> {
        let (_, mode) = self.crash.take_if(|(at, _)| *at <= self.operations)?;
        Some(mode)
    }
}
