//! Finds the topics that have used up their share of this node's disk, closes the gate for them, and reports them.

use std::collections::BTreeMap;

use highwater_metadata::TopicHolder;
use highwater_types::shares::is_within_share;
use highwater_types::{TopicId, TopicPartition};

use crate::cluster_description::ClusterDescription;
use crate::controller::health::NodeProblem;
use crate::router::{self, Router};
use crate::runtime::blocking;

/// The most holders that health names.
const NAMED_MAX: usize = 10;
/// How far moves may always exceed a share: two segments of a queue, because they free whole ones.
const MOVED_BYTES_MIN: u64 = 32 << 20;

pub(super) struct DiskShares {
    pub(super) router: Router,
    pub(super) description: ClusterDescription,
}

#[derive(Default)]
struct Held {
    bytes: u64,
    topics: Vec<TopicId>,
}

impl DiskShares {
    /// Applies the last measurement of the gate.
    pub(super) async fn update(&self) {
        let gate = self.router.disk_gate();
        let free = gate.room_bytes();
        // Counting visits all partitions, so it is left out while even all used space would fit into one share.
        let is_scarce = free > 0 && !is_within_share(gate.total_bytes().saturating_sub(gate.free_bytes()), free);
        let mut full = BTreeMap::new();
        if is_scarce {
            // It takes the lock of each log, which a writer may hold while it waits for the disk.
            let router = self.router.clone();
            let Ok(counted) = blocking(move || holders(&router)).await else { return };
            full = counted;
        }
        full.retain(|_, held| !is_within_share(held.bytes, free));
        if full.is_empty() && gate.full_topics().is_empty() {
            return;
        }
        let text = |(holder, Held { bytes, .. }): (&TopicHolder, &Held)| {
            format!("{holder} has used up its share of the disk with {} MiB: its records are refused", bytes >> 20)
        };
        self.description.set_problems(&NodeProblem::DISK_SHARE, full.iter().take(NAMED_MAX).map(text).collect());
        let closed = full.values().filter(|held| !takes_moves(held.bytes, free));
        gate.set_closed_topics(closed.flat_map(|held| held.topics.iter().copied()).collect());
        gate.set_full_topics(full.into_values().flat_map(|held| held.topics).collect());
    }
}

/// Moves may take half of what a share leaves to the other users, so that a fan-out of dead letters does not take all of it.
fn takes_moves(held: u64, free: u64) -> bool {
    let moved = free.max(MOVED_BYTES_MIN);
    is_within_share(held.saturating_sub(moved), free.saturating_add(moved))
}

fn holders(router: &Router) -> BTreeMap<TopicHolder, Held> {
    let image = router.image();
    let allocated = |(id, held): (TopicPartition, router::Held)| {
        let handle = held.open()?;
        Some((id, handle.scope().call(|| handle.allocated_bytes()).unwrap_or(0)))
    };
    // A partition that is opened or closed meanwhile counts once.
    let mut sizes = BTreeMap::from_iter(router.dormant_sizes());
    sizes.extend(router.held_partitions().into_iter().filter_map(allocated));
    let mut holders = BTreeMap::<_, Held>::new();
    for (id, bytes) in sizes {
        // Without logins, every client may delete the topics of the others anyway.
        if let Some(topic) = image.topic_by_id(id.topic).filter(|it| it.creator.is_some() || image.has_admin()) {
            let held = holders.entry(topic.holder()).or_default();
            held.bytes += bytes;
            held.topics.push(id.topic);
        }
    }
    holders
}
