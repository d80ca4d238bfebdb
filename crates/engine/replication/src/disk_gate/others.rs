//! What a node knows of the disks of the others.
//!
//! Why: a record that no majority can store is not just late. It also holds up every ack behind it in the log, and with them
//! the only way to free space. So the leader refuses it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{PoisonError, RwLockReadGuard, RwLockWriteGuard};

use highwater_types::{NodeId, TopicId};

use super::{DiskGate, NoRoom};

/// The report of a node that refuses some records.
#[derive(Debug)]
pub struct FullDisk {
    /// The topics whose records it refuses; `None` stands for all.
    pub topics: Option<BTreeSet<TopicId>>,
    /// The space that it has left for moves.
    pub move_bytes: u64,
    /// The number of calls of [`DiskGate::review_others`] for which the report holds.
    pub reviews: u32,
}

#[derive(Default)]
pub(super) struct Others {
    full: BTreeMap<NodeId, FullDisk>,
    /// The nodes that cannot be reached; `None` until all nodes report their disks.
    absent: Option<BTreeSet<NodeId>>,
}

impl Others {
    /// `moved` has the size of a move, and is `None` for new records.
    fn is_full(&self, node: NodeId, topic: TopicId, moved: Option<u64>) -> bool {
        self.full.get(&node).is_some_and(|disk| {
            disk.topics.as_ref().is_none_or(|topics| topics.contains(&topic))
                && moved.is_none_or(|bytes| bytes > disk.move_bytes)
        })
    }

    /// Counts the voters that can store records. This node is among them, whatever its disk has.
    fn able(&self, voters: &BTreeSet<NodeId>, topic: TopicId, moved: Option<u64>) -> usize {
        let is_absent = |node| self.absent.as_ref().is_some_and(|absent| absent.contains(node));
        voters.iter().filter(|node| !is_absent(*node) && !self.is_full(**node, topic, moved)).count()
    }
}

impl DiskGate {
    /// Takes the report of another node; `None` if it has room again.
    pub fn note_other(&self, node: NodeId, disk: Option<FullDisk>) {
        let mut others = self.others_mut();
        others.full.remove(&node);
        others.full.extend(disk.map(|disk| (node, disk)));
    }

    /// Forgets old reports, and replaces the nodes that cannot be reached.
    pub fn review_others(&self, absent: BTreeSet<NodeId>) {
        let mut others = self.others_mut();
        others.absent = Some(absent);
        others.full.retain(|_, disk| {
            disk.reviews = disk.reviews.saturating_sub(1);
            disk.reviews > 0
        });
    }

    pub(crate) fn knows_full_others(&self) -> bool {
        !self.others().full.is_empty()
    }

    /// Fails if the full disks of other voters leave no majority for records. A move counts against their reports.
    pub(crate) fn admit_at_others(
        &self,
        voters: &BTreeSet<NodeId>,
        topic: TopicId,
        moved: Option<u64>,
    ) -> Result<(), NoRoom> {
        let mut others = self.others_mut();
        if others.able(voters, topic, moved) <= voters.len() / 2
            && let Some(node) = voters.iter().find(|node| others.is_full(**node, topic, moved))
        {
            return Err(NoRoom::Majority(*node));
        }
        for (_, disk) in others.full.iter_mut().filter(|(node, _)| voters.contains(node)) {
            disk.move_bytes = disk.move_bytes.saturating_sub(moved.unwrap_or(0));
        }
        Ok(())
    }

    /// Returns whether the voters with room have no majority without this one, so that its leader stops taking new records.
    pub(crate) fn is_needed(&self, voters: &BTreeSet<NodeId>, topic: TopicId) -> bool {
        let others = self.others();
        others.absent.is_some() && others.able(voters, topic, None) <= voters.len() / 2 + 1
    }

    fn others(&self) -> RwLockReadGuard<'_, Others> {
        self.0.others.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn others_mut(&self) -> RwLockWriteGuard<'_, Others> {
        self.0.others.write().unwrap_or_else(PoisonError::into_inner)
    }
}
