//! The journal of a data directory: one sync for the small writes of a round to many logs (`docs/adr/016`).
//!
//! Appends go to their segments as always. The round also writes a copy of them to the journal, and syncs only that.
//! The segments are written back and synced later, with the appends of many rounds, and a start writes the copies to
//! them again.
//!
//! ```text
//!   current ── full, or at maintenance ──► old ── its segments are synced ──► emptied: the spare ──► current
//! ```
//!
//! Never: is needed. Without a file or without room, a round syncs the segments themselves.
//!
//! Invariants:
//! - A file is emptied or removed only after every segment with a copy in it was synced.
//! - No copy outlives its log, because a later log with the same key has segments with the same names.

mod block;
mod catch_up;
mod file;
mod replay;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

use self::catch_up::Lag;
use self::file::JournalFile;
use super::syncs::UNHURRIED_FILES_MAX;
use super::{DIRTY_FILES_MAX, Flusher, SegmentFile, Shared};
use crate::background::{Background, BackgroundTask};
use crate::error::FileError;
use crate::locks::lock;
use crate::log::SegmentNumber;
use crate::log_key::LogKey;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;

/// The name of a file of the journal in the data directory, before its number.
const JOURNAL: &str = "journal.";
/// A sync of one file costs about as much as this many files add to a sync of the filesystem.
const FILES_PER_SYNC: usize = 8;

/// A file is removed after this many maintenances, because its unused part may hold records that were deleted since.
const FILE_AGE_MAX: u64 = 12;

#[derive(Clone, Copy, Debug)]
pub struct JournalOptions {
    /// A number that clients cannot guess, so that no record can pass for a block of the journal.
    pub nonce: u64,
    /// The maximum size of each of the two files.
    pub file_bytes_max: u64,
}

impl JournalOptions {
    /// Returns the options of a node.
    pub const fn new(nonce: u64) -> Self {
        Self { nonce, file_bytes_max: 64 << 20 }
    }
}

/// A copy of all bytes of a segment that are not durable yet.
#[derive(Debug)]
pub struct PendingCopy {
    pub(crate) key: LogKey,
    pub(crate) segment: SegmentNumber,
    pub(crate) position: u64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) file: Arc<SegmentFile>,
}

#[derive(Default)]
pub(super) struct Journal {
    is_enabled: AtomicBool,
    /// Held while a block is written and synced.
    state: Mutex<Option<State>>,
    /// Held while the old file is emptied. Taken before `state`.
    emptying: Mutex<()>,
}

struct State {
    options: JournalOptions,
    /// The thread that writes segments back and empties a full file, and the task for it.
    background: (Weak<Background>, Weak<Shared>),
    is_task_queued: bool,
    lag: Lag,
    current: Option<Part>,
    other: Other,
    /// The number of generations that were given, and of maintenances.
    generations: u64,
    maintenances: u64,
}

/// The second file.
#[derive(Default)]
enum Other {
    #[default]
    None,
    Old(Part),
    Emptying,
    Spare(Part),
}

/// A file, and the segments that rely on it.
struct Part {
    file: JournalFile,
    segments: BTreeMap<(LogKey, u64), Arc<SegmentFile>>,
    /// The number of maintenances at its creation.
    created: u64,
}

/// The reason why a file is emptied.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Full,
    Maintenance,
    Removal,
}

impl State {
    const fn next_generation(&mut self) -> u64 {
        self.generations += 1;
        self.options.nonce.wrapping_add(self.generations)
    }

    /// Makes the current file the old one, unless there is one. Returns whether it did.
    fn rotate(&mut self) -> bool {
        let Some(old) = self.current.take_if(|_| matches!(self.other, Other::None | Other::Spare(_))) else {
            return false;
        };
        if let Other::Spare(spare) = std::mem::replace(&mut self.other, Other::Old(old)) {
            self.current = Some(spare);
        }
        true
    }

    fn queue_task(&mut self) {
        if !std::mem::replace(&mut self.is_task_queued, true)
            && let Some(background) = self.background.0.upgrade()
        {
            background.submit_slow(self.background.1.clone());
        }
    }

    fn holds(&self, key: LogKey) -> bool {
        let holds = |part: &Part| part.segments.range((key, 0)..=(key, u64::MAX)).next().is_some();
        self.current.as_ref().is_some_and(holds) || matches!(&self.other, Other::Old(old) if holds(old))
    }
}

impl Flusher {
    /// Lets rounds use the journal from now on. A second call has no effect.
    pub(crate) fn enable_journal(&self, options: JournalOptions, background: &Arc<Background>) {
        let background = (Arc::downgrade(background), Arc::downgrade(&self.shared));
        let state = State {
            options,
            background,
            is_task_queued: false,
            lag: Lag::default(),
            current: None,
            other: Other::None,
            generations: 0,
            maintenances: 0,
        };
        lock(&self.shared.journal.state).get_or_insert(state);
        self.shared.journal.is_enabled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn has_journal(&self) -> bool {
        self.shared.journal.is_enabled.load(Ordering::Relaxed)
    }

    /// Syncs the segments that rely on the journal, and removes a file that is unused or old. Call it regularly. Blocks.
    ///
    /// # Errors
    /// Final: the directory is poisoned.
    pub fn maintain_journal(&self) -> Result<(), Poisoned> {
        let _one_at_a_time = lock(&self.shared.journal.emptying);
        self.shared.with_journal(|state| state.maintenances += 1);
        self.shared.empty_current(Occasion::Maintenance)
    }

    /// Syncs the segments that rely on the journal, and removes its files. Blocks.
    ///
    /// # Errors
    /// Final: the directory is poisoned.
    pub fn remove_journal(&self) -> Result<(), Poisoned> {
        let _one_at_a_time = lock(&self.shared.journal.emptying);
        // The first call makes the spare the current file.
        self.shared.empty_current(Occasion::Removal)?;
        self.shared.empty_current(Occasion::Removal)
    }

    /// Closes the files of the journal and leaves them to the next start. Its segments would otherwise keep the flusher alive.
    pub(crate) fn abandon_journal(&self) {
        let state = lock(&self.shared.journal.state).take();
        drop(state);
    }

    /// Makes sure that the journal has no copy for a log that is closed. Blocks.
    pub(crate) fn remove_from_journal(&self, key: LogKey) -> Result<(), Poisoned> {
        let _one_at_a_time = lock(&self.shared.journal.emptying);
        match self.shared.with_journal(|state| state.holds(key)) {
            Some(true) => self.shared.empty_current(Occasion::Full),
            // After a failure, a file may be left whose segments are no longer known.
            _ => self.shared.poison.check(),
        }
    }
}

impl Shared {
    fn with_journal<T>(&self, work: impl FnOnce(&mut State) -> T) -> Option<T> {
        lock(&self.journal.state).as_mut().map(work)
    }

    /// Makes the copies durable in the journal, if that saves syncs in a round that also has to sync `others` files.
    /// Returns whether it did.
    pub(super) fn write_journal(&self, copies: &[PendingCopy], others: usize) -> Result<bool, FileError> {
        let syncs_all_anyway = others > DIRTY_FILES_MAX.max(copies.len() / FILES_PER_SYNC)
            && self.may_sync_filesystem.load(Ordering::Relaxed);
        // A single segment gains only if its sync would include the appends of earlier rounds.
        let is_held = |copy: &PendingCopy| self.with_journal(|state| state.holds(copy.key)) == Some(true);
        if syncs_all_anyway || (copies.len() <= 1 && !copies.iter().any(is_held)) {
            return Ok(false);
        }
        self.write_to_journal(copies)
    }

    /// Makes the copies durable in the journal, if there is one with room. Returns whether it did.
    pub(super) fn write_to_journal(&self, copies: &[PendingCopy]) -> Result<bool, FileError> {
        let mut state = lock(&self.journal.state);
        let Some(state) = state.as_mut() else { return Ok(false) };
        let part = match self.part_with_room(state, copies) {
            Ok(Some(part)) => part,
            Err(error) if error.is_failed_sync() => return Err(error),
            // The disk may be full, or the process out of descriptors. Nothing relies on what has failed.
            Ok(None) | Err(_) => return Ok(false),
        };
        for copy in copies {
            copy.file.note_journaled();
            part.segments.entry((copy.key, copy.file.number())).or_insert_with(|| Arc::clone(&copy.file));
        }
        part.file.append(copies)?;
        let (bytes, segments) = (copies.iter().map(|copy| copy.bytes.len() as u64).sum(), part.segments.len());
        if state.lag.grow(bytes, segments) {
            state.queue_task();
        }
        lock(&self.counts).journal_syncs += 1;
        Ok(true)
    }

    fn part_with_room<'s>(
        &self,
        state: &'s mut State,
        copies: &[PendingCopy],
    ) -> Result<Option<&'s mut Part>, FileError> {
        let bytes_max = state.options.file_bytes_max;
        let is_full = |part: &Part| !part.segments.is_empty() && part.file.end_after(copies) > bytes_max;
        if state.current.as_ref().is_some_and(is_full) && state.rotate() {
            state.queue_task();
        }
        if state.current.is_none() {
            let generation = state.next_generation();
            let file = JournalFile::create(
                &*self.disk,
                self.data_dir.join(format!("{JOURNAL}{}", state.generations)),
                generation,
            )?;
            state.current = Some(Part { file, segments: BTreeMap::new(), created: state.maintenances });
        }
        let Some(part) = &mut state.current else { return Ok(None) };
        Ok(part.file.make_room(&*self.disk, copies, bytes_max)?.then_some(part))
    }

    /// Empties the old file, and then the current one. Requires the lock `emptying`.
    fn empty_current(&self, occasion: Occasion) -> Result<(), Poisoned> {
        self.empty_old(occasion)?;
        self.with_journal(State::rotate);
        self.empty_old(occasion)
    }

    /// Requires the lock `emptying`.
    fn empty_old(&self, occasion: Occasion) -> Result<(), Poisoned> {
        self.poison.check()?;
        let taken = self.with_journal(|state| match std::mem::replace(&mut state.other, Other::Emptying) {
            Other::Old(part) => Some((part, state.next_generation(), state.maintenances)),
            other => {
                state.other = other;
                None
            }
        });
        let Some((mut part, generation, maintenances)) = taken.flatten() else { return Ok(()) };
        let segments: Vec<Arc<SegmentFile>> = std::mem::take(&mut part.segments).into_values().collect();
        self.catch_up_before_sync(&segments)?;
        let is_unhurried = occasion == Occasion::Maintenance && segments.len() <= UNHURRIED_FILES_MAX;
        if !is_planted(Bug::JournalEmptiedBeforeSync) {
            segments.chunks(if is_unhurried { 1 } else { usize::MAX }).try_for_each(|some| self.sync_segments(some))?;
        }
        let is_kept = occasion != Occasion::Removal
            && !segments.is_empty()
            && maintenances < part.created + FILE_AGE_MAX
            && part.file.is_writable();
        let emptied = if is_kept { part.file.empty(generation) } else { part.file.remove(&*self.disk) };
        emptied.map_err(|error| self.poison.set(error))?;
        self.with_journal(|state| {
            state.other = Other::None;
            match (is_kept, &state.current) {
                (true, None) => state.current = Some(part),
                (true, Some(_)) => state.other = Other::Spare(part),
                (false, _) => {}
            }
        });
        Ok(())
    }
}

impl BackgroundTask for Shared {
    fn work(&self) {
        let has_old = self.with_journal(|state| {
            state.is_task_queued = false;
            matches!(state.other, Other::Old(_))
        });
        let _poison_reports_it = if has_old == Some(true) {
            let _one_at_a_time = lock(&self.journal.emptying);
            self.empty_old(Occasion::Full)
        } else {
            self.catch_up()
        };
    }
}
