//! Which nodes are short of memory, as far as this one knows.
//!
//! Why: a follower has to take whatever its leader has accepted. So all nodes store less while one of them is short.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use highwater_types::NodeId;
use highwater_types::shares::MemoryState;

/// Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Shortage(Arc<State>);

#[derive(Debug, Default)]
struct State {
    is_here: AtomicBool,
    /// Whether `others` has a node, so that requests need no lock.
    is_elsewhere: AtomicBool,
    /// The number of reviews for which the report of each node holds.
    others: Mutex<BTreeMap<NodeId, u32>>,
}

impl Shortage {
    /// Returns the state of the cluster.
    pub fn state(&self) -> MemoryState {
        if self.is_here() || self.0.is_elsewhere.load(Ordering::Relaxed) {
            MemoryState::Short
        } else {
            MemoryState::Enough
        }
    }

    /// Returns whether this node is short of memory.
    pub fn is_here(&self) -> bool {
        self.0.is_here.load(Ordering::Relaxed)
    }

    /// Takes the result of a measurement of this node.
    pub fn set_here(&self, is_short: bool) {
        self.0.is_here.store(is_short, Ordering::Relaxed);
    }

    /// Returns the other nodes that are short of memory.
    pub fn other_nodes(&self) -> Vec<NodeId> {
        self.others().keys().copied().collect()
    }

    /// Counts a node as short for so many calls of [`Self::review_others`].
    pub(crate) fn note_other(&self, node: NodeId, reviews: u32) {
        self.change_others(|others| _ = others.insert(node, reviews));
    }

    /// Forgets old reports, so that a node that is gone restricts nobody.
    pub(crate) fn review_others(&self) {
        self.change_others(|others| others.values_mut().for_each(|reviews| *reviews -= 1));
    }

    fn change_others(&self, change: impl FnOnce(&mut BTreeMap<NodeId, u32>)) {
        let mut others = self.others();
        change(&mut others);
        others.retain(|_, reviews| *reviews > 0);
        self.0.is_elsewhere.store(!others.is_empty(), Ordering::Relaxed);
    }

    fn others(&self) -> MutexGuard<'_, BTreeMap<NodeId, u32>> {
        self.0.others.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
