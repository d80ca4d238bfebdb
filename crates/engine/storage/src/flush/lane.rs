//! The lane: the small writes of quiet logs pass a round that has large ones (`docs/adr/016`).
//!
//! Such a round first makes them durable in the journal and releases them. While it then waits for the disk, a second thread
//! does the same for those that arrive, and the round keeps the disk's queue short for them.
//!
//! Invariants:
//! - A log is in a round or in the lane, never in both, so its callbacks keep their order.
//! - A round takes its sources only between two passes. So every append that precedes one of its votes, or a call of
//!   [`Flusher::run_round`](super::Flusher::run_round), has either passed or is part of the round.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

use super::write_back::{QUEUED_BYTES_MIN, paced_room};
use super::{DirtyFile, Flushable, PendingCopy, Shared};
use crate::locks::lock;
use crate::planted::{Bug, is_planted};
use crate::poison::Poisoned;

/// The number of rounds with large writes that leave room in the disk's queue after a pass.
const PACED_ROUNDS: u32 = 16;

/// What a log expects its pending bytes to need. It is checked again when they are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteSize {
    /// They may take the lane.
    Small,
    Ordinary,
    /// Their round will be slow.
    Large,
}

#[derive(Default)]
pub(super) struct Lane {
    /// Held by the lane's thread during a pass, and by a round while it takes its sources. Locked before the queue.
    turn: Mutex<()>,
    /// Belongs to the lock of the queue.
    pub(super) woken: Condvar,
    /// The number of rounds with large writes during which further passes are expected.
    paced_rounds: AtomicU32,
}

impl Shared {
    /// Lets the lane's thread take small writes until the next round begins.
    pub(super) fn open_lane(&self) {
        let mut queue = lock(&self.queue);
        queue.is_lane_open = true;
        if !queue.small.is_empty() {
            self.lane.woken.notify_one();
        }
    }

    /// Waits for the end of the current pass. No other one begins until the lane is opened again.
    pub(super) fn close_lane(&self) -> MutexGuard<'_, ()> {
        lock(&self.queue).is_lane_open = false;
        lock(&self.lane.turn)
    }

    /// Begins the write-back of large writes. If small ones are expected meanwhile, it leaves them room, and blocks.
    pub(super) fn write_back_early(&self, files: &[DirtyFile]) -> Result<(), Poisoned> {
        match self.lane.paced_rounds.load(Ordering::Relaxed) {
            0 => self.start_write_back(files),
            _ => self.pace_write_back(files, QUEUED_BYTES_MIN),
        }
    }

    /// Returns how many of these bytes may be in the disk's queue at a time.
    pub(super) fn room_in_disk_queue(&self, bytes: u64) -> u64 {
        match self.lane.paced_rounds.load(Ordering::Relaxed) {
            0 => u64::MAX,
            _ => paced_room(bytes, QUEUED_BYTES_MIN),
        }
    }

    /// Writes the files of a round with large writes in pieces, if small writes are expected meanwhile. Blocks.
    pub(super) fn leave_room_for_lane(&self, files: &[DirtyFile]) -> Result<(), Poisoned> {
        let one_less = |rounds: u32| rounds.checked_sub(1);
        match self.lane.paced_rounds.fetch_update(Ordering::Relaxed, Ordering::Relaxed, one_less) {
            Ok(_) => self.pace_write_back(files, QUEUED_BYTES_MIN),
            Err(_) => Ok(()),
        }
    }

    /// Main loop of the lane's thread.
    pub(super) fn run_lane(&self) {
        loop {
            let queue = self.lane.woken.wait_while(lock(&self.queue), |queue| {
                !queue.is_stopping && (!queue.is_lane_open || queue.small.is_empty())
            });
            if queue.unwrap_or_else(PoisonError::into_inner).is_stopping {
                return;
            }
            let _turn = lock(&self.lane.turn);
            let mut logs = {
                let mut queue = lock(&self.queue);
                if queue.is_lane_open { std::mem::take(&mut queue.small) } else { Vec::new() }
            };
            let (small, copies) = take_small(&mut logs);
            if !logs.is_empty() {
                lock(&self.queue).logs.append(&mut logs);
                self.woken.notify_one();
            }
            self.pass(&small, &copies);
        }
    }

    /// Makes the copies of logs durable, and releases the logs.
    pub(super) fn pass(&self, logs: &[Arc<dyn Flushable>], copies: &[PendingCopy]) {
        if !logs.is_empty() {
            let outcome = catch_unwind(AssertUnwindSafe(|| self.sync_copies(copies)));
            lock(&self.counts).lane_passes += 1;
            self.lane.paced_rounds.store(PACED_ROUNDS, Ordering::Relaxed);
            self.release(
                logs,
                &outcome.unwrap_or_else(|_| Err(self.poison.set("the flush lane panicked; see the log"))),
            );
        }
    }

    fn sync_copies(&self, copies: &[PendingCopy]) -> Result<(), Poisoned> {
        self.poison.check()?;
        if !is_planted(Bug::LaneNotSynced) && !self.write_to_journal(copies).map_err(|error| self.poison.set(error))? {
            self.sync(&copies.iter().map(|copy| copy.file.dirty()).collect::<Vec<_>>())?;
        }
        // A concurrent write may have failed in the middle of the bytes that were taken.
        self.poison.check()
    }
}

/// Takes the logs that may use the lane out of a list, with their copies.
pub(super) fn take_small(logs: &mut Vec<Arc<dyn Flushable>>) -> (Vec<Arc<dyn Flushable>>, Vec<PendingCopy>) {
    let mut copies = Vec::new();
    let small = logs.extract_if(.., |log| log.take_small().map(|copy| copies.push(copy)).is_some()).collect();
    (small, copies)
}

#[cfg(test)]
mod tests;
