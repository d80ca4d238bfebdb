//! The records that may go below the floor: messages that move from one queue to another, because that frees their
//! originals, and those without which a follower would keep its partition from committing anything.
//!
//! Invariant: moves leave half of the floor, or two thirds of the free space that they have found if that is less. A follower leaves
//! half of what is left then. Their bytes are counted as they are admitted, because a fan-out could write any amount between two
//! measurements.

use std::collections::BTreeSet;
use std::sync::{MutexGuard, PoisonError};

use highwater_types::TopicId;

use super::{DiskGate, NoRoom};

/// The step by which a log may grow beyond what an append needs.
const GROWTH_BYTES: u64 = 32 << 10;
/// What a follower tries to store even if another program has taken all free space.
const LAST_BYTES_MIN: u64 = 1 << 20;

#[derive(Default)]
pub(super) struct Overdraft {
    /// The bytes that were admitted since the last measurement.
    admitted: u64,
    /// Those of the interval before, which that measurement may have missed.
    admitted_before: u64,
    /// The space that would be free without the records that were admitted here, up to the floor.
    found_bytes: u64,
    /// What a follower may still store below the limit of moves, once it has got there.
    last_bytes: Option<u64>,
    /// The topics that are too far beyond their share even for moves.
    closed_topics: BTreeSet<TopicId>,
}

impl Overdraft {
    const fn free_bytes(&self, measured: u64) -> u64 {
        measured.saturating_sub(self.admitted + self.admitted_before)
    }

    fn move_bytes(&self, gate: &DiskGate) -> u64 {
        let kept = (gate.floor_bytes() / 2).min(self.found_bytes / 3 * 2);
        self.free_bytes(gate.free_bytes()).saturating_sub(kept)
    }

    fn admit(&mut self, gate: &DiskGate, bytes: u64) -> bool {
        let fits = gate.floor_bytes() == 0 || bytes + GROWTH_BYTES <= self.move_bytes(gate);
        if fits {
            self.admitted += bytes + GROWTH_BYTES;
        }
        fits
    }
}

impl DiskGate {
    /// Returns the space that is left for moves.
    pub fn move_bytes(&self) -> u64 {
        self.overdraft().move_bytes(self)
    }

    /// Replaces the topics to which no messages may move.
    pub fn set_closed_topics(&self, topics: BTreeSet<TopicId>) {
        self.overdraft().closed_topics = topics;
    }

    /// Takes the space for messages that move to a topic.
    pub(crate) fn admit_move(&self, topic: TopicId, bytes: u64) -> Result<(), NoRoom> {
        let mut overdraft = self.overdraft();
        if overdraft.closed_topics.contains(&topic) {
            return Err(NoRoom::Share);
        }
        if overdraft.admit(self, bytes) { Ok(()) } else { Err(NoRoom::Moves) }
    }

    /// Takes the space for records that have no majority without this follower. Returns whether there is some.
    pub(crate) fn admit_for_majority(&self, bytes: u64) -> bool {
        let mut overdraft = self.overdraft();
        if overdraft.admit(self, bytes) {
            overdraft.last_bytes = None;
            return true;
        }
        let half = (overdraft.free_bytes(self.free_bytes()) / 2).max(LAST_BYTES_MIN);
        let left = overdraft.last_bytes.unwrap_or(half).checked_sub(bytes);
        if left.is_some() {
            overdraft.last_bytes = left;
            overdraft.admitted += bytes;
        }
        left.is_some()
    }

    /// Follows a measurement.
    pub(super) fn renew_overdraft(&self, free_before: u64) {
        let (mut overdraft, free) = (self.overdraft(), self.free_bytes());
        let taken_by_others = overdraft.free_bytes(free_before.min(self.floor_bytes())).saturating_sub(free);
        overdraft.found_bytes = overdraft.found_bytes.saturating_sub(taken_by_others).max(free.min(self.floor_bytes()));
        overdraft.admitted_before = std::mem::take(&mut overdraft.admitted);
        overdraft.last_bytes.take_if(|_| self.check().is_ok());
    }

    fn overdraft(&self) -> MutexGuard<'_, Overdraft> {
        self.0.overdraft.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
