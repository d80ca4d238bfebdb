//! Evicts results and producers when a node has too many: those of the largest partitions of the holders with the most.
//!
//! Neither is refused. The message of a refused ack would be processed again, and producers never expire.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_types::shares::MemoryState;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{Part, StateMemory};
use crate::partition::PartitionHandle;
use crate::router::Router;
use crate::shortage::Shortage;

/// The least time between two rounds, each of which visits all partitions.
const PAUSE: Duration = Duration::from_millis(50);
/// The longest wait for a partition, and the time after which a surplus is looked at again.
const RETRY: Duration = Duration::from_secs(1);

/// A budget that is kept by evicting.
#[derive(Debug)]
pub(super) struct Evictable {
    part: Part,
    total: usize,
    bytes: AtomicUsize,
    /// The size when the memory became short, to which it is held until that ends.
    bytes_before_shortage: AtomicUsize,
    shortage: Shortage,
    has_warned: AtomicBool,
}

impl Evictable {
    pub(super) const fn new(part: Part, total: usize, shortage: Shortage) -> Self {
        Self {
            part,
            total,
            bytes: AtomicUsize::new(0),
            bytes_before_shortage: AtomicUsize::new(0),
            shortage,
            has_warned: AtomicBool::new(false),
        }
    }

    /// A shortage ends the growth, but does not cost users what they have stored before it.
    fn limit(&self) -> usize {
        let before = self.bytes_before_shortage.load(Ordering::Relaxed);
        self.total.min(before.saturating_add(self.shortage.state().limit(self.total)))
    }

    fn has_surplus(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) > self.limit()
    }

    pub(super) fn replace(&self, old: usize, new: usize, has_surplus: &Notify) {
        self.bytes.fetch_add(new.wrapping_sub(old), Ordering::Relaxed);
        if self.shortage.state() == MemoryState::Enough {
            self.bytes_before_shortage.store(self.bytes.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        if new > old && self.has_surplus() {
            has_surplus.notify_one();
        }
    }

    /// Returns the replicas that have to evict, each with the bytes that it may keep.
    fn cuts(&self, router: &Router, what: &str) -> Vec<(PartitionHandle, usize)> {
        if !self.has_surplus() {
            return Vec::new();
        }
        if !self.has_warned.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                bytes = self.limit(),
                "{what} have filled their memory, so some are evicted early; raise limits.memory_bytes"
            );
        }
        let mut by_holder = BTreeMap::<_, Vec<_>>::new();
        for (_, partition) in router.open_partitions_where(|_, partition| partition.memory().bytes() > 0) {
            let Some(charge) = partition.memory().0.clone() else { continue };
            let size = charge.part(self.part).load(Ordering::Relaxed);
            by_holder.entry(charge.holder.clone()).or_default().push((partition, size));
        }
        // With some room, so that the next one does not need the next round.
        let room = self.limit() / 8 * 7;
        let sums = by_holder.values().map(|partitions| partitions.iter().map(|(_, size)| size).sum());
        let share = level(sums.collect(), room);
        let mut cuts = Vec::new();
        for partitions in by_holder.into_values() {
            let bytes_max = level(partitions.iter().map(|(_, size)| *size).collect(), share);
            let larger = partitions.into_iter().filter(|(_, size)| *size > bytes_max);
            cuts.extend(larger.map(|(partition, _)| (partition, bytes_max)));
        }
        cuts
    }
}

impl StateMemory {
    /// Runs as long as the node does.
    pub(crate) async fn evict(self, router: Router) {
        loop {
            self.0.has_surplus.notified().await;
            while self.0.producers.has_surplus() || self.0.results.has_surplus() {
                for (partition, bytes_max) in self.0.producers.cuts(&router, "the tables of idempotent producers") {
                    partition.evict_producers(bytes_max);
                    tokio::task::yield_now().await;
                }
                self.evict_results(&router).await;
                sleep(PAUSE).await;
                let _grown_or_due = timeout(RETRY, self.0.has_surplus.notified()).await;
            }
        }
    }

    /// The replicas that follow count too, and their leaders evict for them.
    async fn evict_results(&self, router: &Router) {
        let mut cuts = self.0.results.cuts(router, "the results of jobs");
        cuts.retain(|(partition, _)| partition.leadership().serves_writes);
        let mut evictions = Vec::new();
        for (partition, bytes_max) in &cuts {
            let queues = partition.queues();
            evictions.extend(queues.with_image(|image| image.eviction_to(*bytes_max)).map(|it| queues.amend(it)));
        }
        let _done_or_repeated = timeout(RETRY, join_all(evictions)).await;
    }
}

/// Returns the size to which the largest have to be cut so that all fit into `room`.
pub(super) fn level(mut sizes: Vec<usize>, mut room: usize) -> usize {
    sizes.sort_unstable();
    for (place, size) in sizes.iter().enumerate() {
        let equal = room / (sizes.len() - place);
        if *size > equal {
            return equal;
        }
        room -= size;
    }
    usize::MAX
}
