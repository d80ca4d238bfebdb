//! A flush round, and the thread that runs one after the other. The invariants are those of [`super`].

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use super::gather::{self, Gather};
use super::lane::take_small;
use super::{DIRTY_FILES_MAX, DirtyFile, Flushable, PendingCopy, Shared};
use crate::locks::lock;
use crate::poison::Poisoned;

/// The pause after which an idle flusher tries again what has found the disk full.
const SPACE_PAUSE: Duration = Duration::from_millis(100);

/// Sources taken by one round.
#[derive(Default)]
pub(super) struct Round {
    votes: Vec<Arc<dyn Flushable>>,
    is_journaled: bool,
    large_writes: usize,
    has_large: bool,
    /// True if small writes were released ahead of the others.
    has_passed: bool,
    logs: Vec<Arc<dyn Flushable>>,
    /// The sources that have left the round for lack of space.
    postponed_logs: Vec<Arc<dyn Flushable>>,
    postponed_votes: Vec<Arc<dyn Flushable>>,
}

/// Takes the sources that were postponed, and then those that were announced.
fn take_sources(
    postponed: &mut Vec<Weak<dyn Flushable>>,
    announced: &mut Vec<Arc<dyn Flushable>>,
) -> Vec<Arc<dyn Flushable>> {
    announced.splice(..0, postponed.drain(..).filter_map(|source| source.upgrade()));
    std::mem::take(announced)
}

impl Round {
    pub(super) fn lacks_space(&self) -> bool {
        !(self.postponed_logs.is_empty() && self.postponed_votes.is_empty())
    }

    fn in_order(&self) -> impl Iterator<Item = &Arc<dyn Flushable>> {
        self.logs.iter().chain(&self.votes)
    }
}

impl Shared {
    /// Main loop of the thread: runs rounds while there is work, otherwise sleeps.
    pub(super) fn run(&self) {
        let mut gather = Gather::default();
        loop {
            {
                let mut queue = lock(&self.queue);
                if queue.is_empty() && !queue.is_stopping {
                    queue.waits_briefly = true;
                    let waited = self.woken.wait_timeout(queue, gather::IDLE_AFTER);
                    queue = waited.unwrap_or_else(std::sync::PoisonError::into_inner).0;
                    queue.waits_briefly = false;
                    if queue.is_empty() {
                        gather.reset();
                        self.holding.is_wanted.store(gather.pauses_max() > 0, Ordering::Relaxed);
                    }
                }
                while queue.is_empty() && !queue.is_stopping && !queue.waits_for_space() {
                    queue = self.woken.wait(queue).unwrap_or_else(std::sync::PoisonError::into_inner);
                }
                if queue.is_empty() {
                    if queue.is_stopping {
                        return;
                    }
                    drop(self.woken.wait_timeout(queue, SPACE_PAUSE));
                }
            }
            self.await_writes(&gather);
            self.run_round(|round| {
                gather.note(round.logs.iter().map(|log| Arc::as_ptr(log).addr()));
                gather.note_large(round.large_writes, round.is_journaled);
                self.holding.is_wanted.store(gather.pauses_max() > 0, Ordering::Relaxed);
            });
        }
    }

    /// Waits while the round is held, and has the disk begin with the large writes meanwhile.
    fn await_writes(&self, gather: &Gather) {
        let mut started = 0;
        for _ in 0..gather.pauses_max() {
            let large = lock(&self.queue).large.get(started..).unwrap_or_default().to_vec();
            if started == 0 && !large.is_empty() {
                self.open_lane();
            }
            started += large.len();
            let files: Vec<DirtyFile> = large.iter().filter_map(|file| Some(file.upgrade()?.dirty())).collect();
            let _the_round_reports_it = self.write_back_early(&files);
            let queue = lock(&self.queue);
            if queue.is_complete || !self.holding.is_held.load(Ordering::Relaxed) {
                return;
            }
            drop(self.woken.wait_timeout(queue, gather::PAUSE));
        }
    }

    /// Runs one round and calls `see` with it before the sources are released. Returns whether anything was pending.
    pub(super) fn run_round(&self, see: impl FnOnce(&Round)) -> bool {
        let _one_at_a_time = lock(&self.round);
        let mut round = Round::default();
        let outcome = match catch_unwind(AssertUnwindSafe(|| self.make_durable(&mut round))) {
            Ok(outcome) => outcome,
            Err(_panic) => Err(self.poison.set("the flush round panicked; see the log")),
        };
        see(&round);
        let did_something = round.has_passed || round.in_order().next().is_some();
        self.release(&round.logs, &outcome);
        self.release(&round.votes, &outcome);
        if round.lacks_space() {
            self.postpone(&round);
        }
        if outcome.is_ok()
            && !round.is_journaled
            && round.logs.len() <= DIRTY_FILES_MAX
            && lock(&self.queue).is_empty()
            && let Err(error) = round.logs.iter().try_for_each(|log| log.use_idle_time())
        {
            self.poison.set(error);
        }
        did_something
    }

    pub(super) fn release(&self, sources: &[Arc<dyn Flushable>], outcome: &Result<(), Poisoned>) {
        for source in sources {
            // Data that is durable stays durable even if a callback panics, so the remaining sources get the true
            // outcome.
            if catch_unwind(AssertUnwindSafe(|| source.release(outcome.clone()))).is_err() {
                self.poison.set("a callback of the flush round panicked; see the log");
            }
        }
    }

    fn postpone(&self, round: &Round) {
        let again = |sources: &[Arc<dyn Flushable>]| -> Vec<_> {
            sources.iter().filter(|source| source.postpone()).map(Arc::downgrade).collect()
        };
        let (logs, votes) = (again(&round.postponed_logs), again(&round.postponed_votes));
        let mut queue = lock(&self.queue);
        (queue.postponed_logs, queue.postponed_votes) = (logs, votes);
        // Another thread may have run this round.
        self.woken.notify_one();
    }

    /// Has the sources write their metadata, and moves those that find the disk full to `postponed`.
    fn write_metadata(
        &self,
        sources: &mut Vec<Arc<dyn Flushable>>,
        postponed: &mut Vec<Arc<dyn Flushable>>,
    ) -> Result<(), Poisoned> {
        let mut place = 0;
        while let Some(source) = sources.get(place) {
            match source.write_metadata() {
                Ok(()) => place += 1,
                Err(error) => {
                    self.poison_unless_full(&error)?;
                    postponed.push(sources.remove(place));
                }
            }
        }
        Ok(())
    }

    /// Takes everything that is pending. If there are large writes, the small ones pass now, and the lane stays open.
    fn take_pending(&self, round: &mut Round, dirty: &mut Vec<DirtyFile>) -> Vec<PendingCopy> {
        let _turn = self.close_lane();
        round.votes = {
            let queue = &mut *lock(&self.queue);
            take_sources(&mut queue.postponed_votes, &mut queue.votes)
        };
        for source in &round.votes {
            source.take_pending(dirty);
        }
        // Take the logs after the votes: a log that was written before one of these votes was saved is in the queue by
        // now.
        round.has_large = {
            let queue = &mut *lock(&self.queue);
            round.logs = take_sources(&mut queue.postponed_logs, &mut queue.logs);
            round.logs.append(&mut queue.small);
            round.large_writes = std::mem::take(&mut queue.large).len();
            queue.is_complete = false;
            std::mem::take(&mut queue.has_large)
        };
        if round.has_large {
            let (small, copies) = take_small(&mut round.logs);
            round.has_passed = !small.is_empty();
            self.pass(&small, &copies);
            self.open_lane();
        }
        round.logs.iter().filter_map(|source| source.take_pending(dirty)).collect()
    }

    /// Takes everything that is pending and makes it durable. `round` holds all sources that were taken, even after an
    /// error.
    fn make_durable(&self, round: &mut Round) -> Result<(), Poisoned> {
        let mut dirty = Vec::new();
        let copies = self.take_pending(round, &mut dirty);
        self.poison.check()?;
        if round.in_order().next().is_some() {
            lock(&self.counts).rounds += 1;
        }
        round.is_journaled = self.write_journal(&copies, dirty.len()).map_err(|error| self.poison.set(error))?;
        if !round.is_journaled {
            dirty.extend(copies.iter().map(|copy| copy.file.dirty()));
        }
        if round.has_large {
            self.leave_room_for_lane(&dirty)?;
        }
        if !dirty.is_empty() {
            if round.is_journaled { self.sync_files(&dirty) } else { self.sync(&dirty) }?;
        }
        self.write_metadata(&mut round.logs, &mut round.postponed_logs)?;
        if round.lacks_space() {
            // A vote may follow an append that is not durable yet.
            round.postponed_votes = std::mem::take(&mut round.votes);
        }
        self.write_metadata(&mut round.votes, &mut round.postponed_votes)?;
        // A concurrent write may have failed in the middle of the bytes that were taken.
        self.poison.check()
    }
}
