//! The table of the partitions of this node. One task changes it, and the router reads it.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use highwater_types::TopicPartition;

use super::Open;
use super::dormant::{Dormant, PartitionSummary, Wanted};

/// Its order is the same in every run, as the simulation needs. Clients cannot choose the keys, so a fixed hash is safe.
type ByPartition<T> = HashMap<TopicPartition, T, BuildHasherDefault<DefaultHasher>>;

/// By topic id, because a topic that is created again under the same name is a different one. No partition is in both maps.
#[derive(Debug, Default)]
pub(crate) struct PartitionTable {
    /// The Raft groups that run.
    pub(crate) open: ByPartition<Open>,
    pub(crate) dormant: ByPartition<Dormant>,
    pub(crate) wanted: Wanted,
}

impl PartitionTable {
    /// Returns a Raft group for a request. If it is dormant, it is opened for the next attempt.
    pub(super) fn for_use(&self, id: TopicPartition) -> Option<&Open> {
        let found = self.open.get(&id);
        match found {
            Some(Open::Partition(handle)) => handle.note_use(),
            Some(Open::Coordinator(_)) => {}
            None if self.dormant.contains_key(&id) => self.wanted.add(id),
            None => {}
        }
        found
    }

    /// Notes a use of a partition, and returns whether it has to be opened for that.
    pub(super) fn wake(&self, id: TopicPartition) -> bool {
        self.for_use(id).is_none() && self.dormant.contains_key(&id)
    }

    pub(crate) fn contains(&self, id: TopicPartition) -> bool {
        self.open.contains_key(&id) || self.dormant.contains_key(&id)
    }

    pub(crate) fn summaries(&self) -> impl Iterator<Item = (TopicPartition, &Arc<PartitionSummary>)> {
        self.dormant.iter().filter_map(|(id, dormant)| Some((*id, dormant.summary.as_ref()?)))
    }
}
