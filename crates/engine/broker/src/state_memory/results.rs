//! Evicts results when a node has too many: those of the largest partitions of the holders with the most.
//!
//! They are not refused, because the message of a refused ack would be processed again.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{sleep, timeout};

use super::{Part, StateMemory};
use crate::router::Router;

/// The least time between two rounds, each of which visits all partitions.
const PAUSE: Duration = Duration::from_millis(50);
/// The longest wait for a partition, and the time after which a surplus is looked at again.
const RETRY: Duration = Duration::from_secs(1);

impl StateMemory {
    fn results_total(&self) -> usize {
        self.0.total / 2
    }

    fn has_surplus(&self) -> bool {
        self.0.result_bytes.load(Ordering::Relaxed) > self.results_total()
    }

    pub(super) fn replace_results(&self, old: usize, new: usize) {
        self.0.result_bytes.fetch_add(new.wrapping_sub(old), Ordering::Relaxed);
        if new > old && self.has_surplus() {
            self.0.has_surplus_results.notify_one();
        }
    }

    /// Runs as long as the node does.
    pub(crate) async fn evict_results(self, router: Router) {
        let mut has_warned = false;
        loop {
            self.0.has_surplus_results.notified().await;
            if !std::mem::replace(&mut has_warned, true) {
                tracing::warn!(
                    bytes = self.results_total(),
                    "the results of jobs have filled their memory, so some are evicted early; raise limits.memory_bytes"
                );
            }
            while self.has_surplus() {
                self.evict_once(&router).await;
                sleep(PAUSE).await;
                let _grown_or_due = timeout(RETRY, self.0.has_surplus_results.notified()).await;
            }
        }
    }

    /// The replicas that follow count too, and their leaders evict for them.
    async fn evict_once(&self, router: &Router) {
        let partitions = router.open_partitions_where(|_, partition| partition.memory().bytes() > 0);
        let mut by_holder = BTreeMap::<_, (Vec<_>, Vec<_>)>::new();
        for (_, partition) in &partitions {
            let Some(charge) = &partition.memory().0 else { continue };
            let (sizes, led) = by_holder.entry(&charge.holder).or_default();
            sizes.push(charge.part(Part::Results).load(Ordering::Relaxed));
            if partition.leadership().serves_writes {
                led.push(partition.queues());
            }
        }
        // With some room, so that the next result does not need the next round.
        let room = self.results_total() / 8 * 7;
        let share = level(by_holder.values().map(|(sizes, _)| sizes.iter().sum()).collect(), room);
        let mut evictions = Vec::new();
        for (sizes, led) in by_holder.into_values() {
            let bytes_max = level(sizes, share);
            for queues in led {
                evictions.extend(queues.with_image(|image| image.eviction_to(bytes_max)).map(|it| queues.amend(it)));
            }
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
