//! Finds the queues whose tenants compete for workers, and runs rounds for each while that lasts.
//!
//! Any node that leads a partition with waiting tenants may decide for the queue. It does not begin while another node
//! does, and of two that have begun together, the one with the higher id stops. Until then, both give starts, which
//! replace each other.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use highwater_api_core::locked;
use highwater_api_queues::usage::groups_with_waiting_tenants;
use highwater_groups::queue::usage::LONG_LEASE_MS;
use highwater_types::{FeatureLevel, NodeId};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use crate::FairnessService;
use crate::service::QueueKey;
use crate::sharing::{Report, Sharing};

const ROUND: Duration = Duration::from_millis(LONG_LEASE_MS);
/// The interval at which a node looks for such queues, and the time after which it takes over from a silent node.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

impl FairnessService {
    /// Shares the workers of the queues of which this node leads a partition.
    pub async fn share_workers(self) {
        let mut running = BTreeSet::new();
        let mut rounds = FuturesUnordered::new();
        let mut looks = interval(LOOK_INTERVAL);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                biased;
                Some(queue) = rounds.next() => drop(running.remove(&queue)),
                _ = looks.tick() => {
                    let mut queues = self.unattended_queues();
                    queues.retain(|queue| running.insert(queue.clone()));
                    rounds.extend(queues.into_iter().map(|queue| self.run_rounds(queue)));
                }
            }
        }
    }

    /// Returns the queues with several partitions that have waiting tenants here, and about which no other node asks.
    fn unattended_queues(&self) -> BTreeSet<QueueKey> {
        let now = self.clock.instant();
        locked(&self.state().asked).retain(|_, at| now.duration_since(*at) < LOOK_INTERVAL);
        let mut queues = BTreeSet::new();
        if !self.is_at(FeatureLevel::QUEUE_LIMITS) {
            return queues;
        }
        let image = self.router.image();
        let waiting = self.router.open_partitions_where(|id, handle| {
            image.topic_by_id(id.topic).is_some_and(|topic| topic.partition_count() > 1)
                && !groups_with_waiting_tenants(handle).is_empty()
                && handle.leadership().serves_writes
        });
        for (id, handle) in waiting {
            let groups = groups_with_waiting_tenants(&handle);
            queues.extend(groups.into_iter().map(|group| (id.topic, group)));
        }
        queues.retain(|queue| self.lowest_caller(queue).is_none());
        queues
    }

    /// Returns the lowest id among the nodes that have asked about a queue lately.
    fn lowest_caller(&self, queue: &QueueKey) -> Option<NodeId> {
        let asked = locked(&self.state().asked);
        let ((asked_about, node), _) = asked.range((queue.clone(), NodeId::default())..).next()?;
        (asked_about == queue).then_some(*node)
    }

    async fn run_rounds(&self, queue: QueueKey) -> QueueKey {
        let mut sharing = Sharing::default();
        loop {
            let next_round: Instant = self.clock.instant() + ROUND;
            self.run_round(&queue, &mut sharing).await;
            if !sharing.is_contended() {
                return queue;
            }
            sleep_until(next_round).await;
            if self.lowest_caller(&queue).is_some_and(|node| node < self.router.node()) {
                return queue;
            }
        }
    }

    async fn run_round(&self, queue: &QueueKey, sharing: &mut Sharing) {
        let usages = self.usage_everywhere(queue).await;
        let mut reports: Vec<&Report> = usages.iter().flat_map(|usage| &usage.reports).collect();
        reports.sort_by_key(|report| report.partition);
        let held_before = sharing.held_count();
        let mut starts = sharing.decide(&reports);
        let held = sharing.held_count();
        if held != held_before {
            let (topic, group) = queue;
            tracing::debug!(%topic, %group, held, "the number of tenants that are held back for others has changed");
        }
        if held == 0 && held_before == 0 {
            return;
        }
        let mut calls = Vec::new();
        for usage in &usages {
            let own = usage.reports.iter().filter_map(|report| starts.remove_entry(&report.partition));
            calls.push(self.hold_back_at(usage.node, queue, own.collect()));
        }
        join_all(calls).await;
    }
}
