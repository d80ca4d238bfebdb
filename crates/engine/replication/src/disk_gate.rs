//! The disk gate: decides whether the disk has room for more records.
//!
//! Owns: the floor of free bytes, and whether the disk is below it. The node measures the disk (`node::disk_watch`) and
//! updates the gate; the produce path checks the gate before it accepts a batch.
//!
//! Why: votes, metadata, checkpoints and deletes need room too, and a definite refusal before the disk is full is
//! better than an error in the middle of a write. Below the floor, records are refused, while reads and deletes
//! continue. Once there is room again, records are accepted again, without a restart.
//!
//! For a topic whose share of the disk is used up, the disk is full earlier, with all that follows from that.
//!
//! Two kinds of records may use a part of the floor (`overdraft`), and the gate also knows the full disks of other nodes
//! (`others`). The reasons are in `docs/adr/171`.

mod others;
mod overdraft;

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use highwater_storage::disk::DiskSpace;
use highwater_types::{NodeId, TopicId};

pub use self::others::FullDisk;
use self::others::Others;
use self::overdraft::Overdraft;

const GIB: u64 = 1 << 30;

/// The gate that admits records. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct DiskGate(Arc<State>);

struct State {
    floor_bytes: u64,
    free_bytes: AtomicU64,
    total_bytes: AtomicU64,
    /// The bytes of records that may be appended before the next measurement.
    credit: AtomicU64,
    full_topics: RwLock<Arc<BTreeSet<TopicId>>>,
    overdraft: Mutex<Overdraft>,
    others: RwLock<Others>,
}

/// The disk has fewer free bytes than its floor. Nothing was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the disk has {free_bytes} bytes free, below the minimum of {floor_bytes} for accepting records \
     (data.free_bytes_min); free space, shorten a retention, or delete topics"
)]
pub struct BelowFloor {
    pub free_bytes: u64,
    pub floor_bytes: u64,
}

/// The reason why the disk takes no records of a topic. Nothing was stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoRoom {
    /// It takes those of no topic.
    #[error(transparent)]
    BelowFloor(#[from] BelowFloor),
    #[error(
        "the topic, together with the others of its creator, has used up its share of the disk, which is 19/20 of the \
         space that other data leaves; free space, shorten a retention, or delete topics"
    )]
    Share,
    #[error(
        "the disk of node {0} is full, and the partition has no majority without it; free space there, shorten a \
         retention, or delete topics"
    )]
    Majority(NodeId),
    #[error(
        "moved messages have used their part of the free space; free space, or consume or purge the queues \
         that they go to"
    )]
    Moves,
}

impl DiskGate {
    /// Returns 5% of a filesystem, and at least 1 GiB.
    pub fn default_floor_bytes(total_bytes: u64) -> u64 {
        (total_bytes / 20).max(GIB)
    }

    /// Creates a gate for a disk with the given space.
    pub fn new(floor_bytes: Option<u64>, space: DiskSpace) -> Self {
        let floor_bytes = floor_bytes.unwrap_or_else(|| Self::default_floor_bytes(space.total_bytes));
        let (free_bytes, total_bytes) = (AtomicU64::new(space.free_bytes), AtomicU64::new(space.total_bytes));
        let (credit, full_topics, overdraft, others) = Default::default();
        let gate =
            Self(Arc::new(State { floor_bytes, free_bytes, total_bytes, credit, full_topics, overdraft, others }));
        gate.observe(space);
        gate
    }

    /// Creates a gate that never closes.
    pub fn without_floor() -> Self {
        Self::new(Some(0), DiskSpace { free_bytes: 1, total_bytes: 1 })
    }

    /// Checks whether records may be accepted.
    ///
    /// # Errors
    /// [`BelowFloor`] if they may not.
    pub fn check(&self) -> Result<(), BelowFloor> {
        let (free_bytes, floor_bytes) = (self.free_bytes(), self.0.floor_bytes);
        if free_bytes < floor_bytes { Err(BelowFloor { free_bytes, floor_bytes }) } else { Ok(()) }
    }

    /// Checks whether records of a topic may be accepted.
    ///
    /// # Errors
    /// [`NoRoom`] if they may not.
    pub fn check_topic(&self, topic: TopicId) -> Result<(), NoRoom> {
        self.check()?;
        let is_full = self.0.full_topics.read().unwrap_or_else(PoisonError::into_inner).contains(&topic);
        if is_full { Err(NoRoom::Share) } else { Ok(()) }
    }

    /// Returns whether records of any topic are refused.
    pub fn refuses_some(&self) -> bool {
        self.check().is_err() || !self.full_topics().is_empty()
    }

    /// Returns the topics whose share of the disk is used up.
    pub fn full_topics(&self) -> Arc<BTreeSet<TopicId>> {
        Arc::clone(&self.0.full_topics.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Replaces them.
    pub fn set_full_topics(&self, topics: BTreeSet<TopicId>) {
        *self.0.full_topics.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(topics);
    }

    /// Returns the free bytes at the last measurement.
    pub fn free_bytes(&self) -> u64 {
        self.0.free_bytes.load(Ordering::Relaxed)
    }

    /// Returns how many of them are above the floor.
    pub fn room_bytes(&self) -> u64 {
        self.free_bytes().saturating_sub(self.0.floor_bytes)
    }

    /// Returns the size of the filesystem.
    pub fn total_bytes(&self) -> u64 {
        self.0.total_bytes.load(Ordering::Relaxed)
    }

    pub fn floor_bytes(&self) -> u64 {
        self.0.floor_bytes
    }

    /// Updates the gate with a new measurement.
    pub fn observe(&self, space: DiskSpace) {
        let free_before = self.0.free_bytes.swap(space.free_bytes, Ordering::Relaxed);
        self.0.total_bytes.store(space.total_bytes, Ordering::Relaxed);
        // Until a batch is committed, later reservations include it again, so it can take twice its size.
        self.0.credit.store(space.free_bytes.saturating_sub(self.0.floor_bytes / 4 * 3) / 2, Ordering::Relaxed);
        self.renew_overdraft(free_before);
    }

    /// Returns how many of the `wanted` bytes may be appended on the strength of one check. Calls `measure` if the last
    /// measurement does not cover them. So records take no more than a quarter of the floor, however fast they come.
    pub fn take_credit(&self, wanted: u64, measure: impl FnOnce() -> Option<DiskSpace>) -> u64 {
        if self.0.floor_bytes == 0 || self.check().is_err() {
            return wanted;
        }
        if self.0.credit.load(Ordering::Relaxed) < wanted
            && let Some(space) = measure()
        {
            self.observe(space);
        }
        let take = |left: u64| Some(left.saturating_sub(wanted));
        self.0.credit.fetch_update(Ordering::Relaxed, Ordering::Relaxed, take).map_or(0, |left| left.min(wanted))
    }
}

impl fmt::Debug for DiskGate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut text = f.debug_struct("DiskGate");
        text.field("floor_bytes", &self.floor_bytes()).field("free_bytes", &self.free_bytes()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn space(free_bytes: u64) -> DiskSpace {
        DiskSpace { free_bytes, total_bytes: 100 * GIB }
    }

    #[test]
    fn the_gate_closes_below_its_floor_and_opens_again() {
        let gate = DiskGate::new(Some(500), space(501));
        assert_eq!(gate.check(), Ok(()));
        gate.clone().observe(space(499));
        assert_eq!(gate.check(), Err(BelowFloor { free_bytes: 499, floor_bytes: 500 }));
        gate.observe(space(500));
        assert_eq!(gate.check(), Ok(()));
    }

    #[test]
    fn a_burst_is_measured_before_it_takes_a_quarter_of_the_floor() {
        let gate = DiskGate::new(Some(400), space(1_000));
        assert_eq!(gate.take_credit(300, || unreachable!("the first measurement covers it")), 300);
        assert_eq!(gate.take_credit(300, || Some(space(500))), 100);
        gate.take_credit(1, || Some(space(399)));
        assert!(gate.check().is_err());
    }

    #[test]
    fn moves_take_a_third_of_what_another_program_has_left_and_again_what_they_free() {
        const MIB: u64 = 1 << 20;
        let (gate, topic) = (DiskGate::new(Some(64 * MIB), space(60 * MIB)), TopicId::from_bytes([1; 16]));
        let settle = |free_mib| (0..2).for_each(|_| gate.observe(space(free_mib * MIB)));
        assert_eq!(gate.move_bytes(), 28 * MIB);
        settle(12);
        assert_eq!(gate.move_bytes(), 4 * MIB);
        gate.admit_move(topic, 3 * MIB).unwrap();
        settle(9);
        assert_eq!((gate.move_bytes(), gate.admit_move(topic, MIB)), (MIB, Err(NoRoom::Moves)));
        settle(12);
        assert_eq!(gate.move_bytes(), 4 * MIB);
    }

    #[test]
    fn the_default_floor_is_a_share_of_the_disk() {
        assert_eq!(DiskGate::new(None, space(0)).floor_bytes(), 5 * GIB);
        let small = DiskSpace { free_bytes: 0, total_bytes: 4 * GIB };
        assert_eq!(DiskGate::new(None, small).floor_bytes(), GIB);
    }
}
