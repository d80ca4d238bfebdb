//! Notifies the fronts of this node at once when a consumer group rebalances, before the next heartbeat of a member.
//!
//! Never: carries more than a hint. A member whose front misses it gets the same information with its next heartbeat.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use highwater_groups::consumer::GroupId;
use tokio::sync::watch;

/// The number of watched consumer groups at which those without a watcher are removed.
const SWEEP_AT: usize = 1_024;

/// The watches of a coordinator's consumer groups. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct RebalanceNotifier(Arc<Mutex<BTreeMap<GroupId, watch::Sender<()>>>>);

impl RebalanceNotifier {
    /// Returns a watch that changes when the consumer group rebalances.
    pub(super) fn subscribe(&self, group: &GroupId) -> watch::Receiver<()> {
        let mut watches = self.lock();
        if watches.len() >= SWEEP_AT && !watches.contains_key(group) {
            watches.retain(|_, watch| watch.receiver_count() > 0);
        }
        watches.entry(group.clone()).or_insert_with(|| watch::Sender::new(())).subscribe()
    }

    pub(super) fn notify(&self, groups: &[GroupId]) {
        if groups.is_empty() {
            return;
        }
        let watches = self.lock();
        groups.iter().filter_map(|group| watches.get(group)).for_each(|watch| watch.send_replace(()));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, watch::Sender<()>>> {
        // Every change is a single step, so a panic cannot leave the map inconsistent.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
