//! Only a leader can tell whether a follower is in sync, so each node reports the [lagging](super::lagging) followers of its
//! leaders to all others once a second.
//!
//! A replica is reported once it has lagged in two rounds in a row, because each election makes one lag for a moment.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::{ControlRequest, LagReport, LagReportTaken, LaggingNode};
use highwater_types::{FeatureLevel, NodeId};
use tokio::time::{sleep_until, timeout_at};

use super::lagging::{Lag, Scope};
use super::{ClusterDescription, wire};
use crate::partition::partition_of;
use crate::planted::{Bug, is_planted};
use crate::raft::PeerNetwork;
use crate::router::Held;

const ROUND: Duration = Duration::from_secs(1);
/// A node that lags in more of the sender's partitions is reported for all of them, which limits the size of a report.
const PARTITIONS_MAX: usize = 10_000;

impl ClusterDescription {
    pub(crate) fn take_lag_report(&self, from: NodeId, report: &LagReport) -> LagReportTaken {
        self.known_lags.note_report(from, from_wire(from, report), self.clock.instant());
        LagReportTaken {}
    }

    /// Reports to all nodes which followers of this node's leaders lag. Never returns.
    pub(crate) async fn report_lags(self, network: PeerNetwork) {
        self.router.until(|image| image.feature_level() >= FeatureLevel::AUTOPILOT && image.nodes().count() > 1).await;
        let mut last_found = BTreeSet::new();
        loop {
            let next_round = self.clock.instant() + ROUND;
            if self.router.image().topics().all(|topic| topic.is_internal()) {
                self.known_lags.note_no_topics(next_round);
            }
            let found = self.find_lags(&network);
            let report = to_wire(found.intersection(&last_found).copied());
            last_found = found;
            self.take_lag_report(self.router.node(), &report);
            let report = if is_planted(Bug::LagNotReported) { LagReport::default() } else { report };
            let request = ControlRequest { kind: Some(Ask::LagReport(report)) };
            // A request waits for its link, so a node that is about to connect gets this report.
            let others = self.router.other_nodes();
            let asked = others.into_iter().map(|node| self.peers.ask(node, request.clone()));
            let _repeated_in_the_next_round = timeout_at(next_round, join_all(asked)).await;
            sleep_until(next_round).await;
        }
    }

    /// Visits only the Raft groups that are awake. The followers of the others have all entries, or their nodes are silent.
    fn find_lags(&self, network: &PeerNetwork) -> BTreeSet<Lag> {
        let all = Scope::LedBy(self.router.node());
        let silent = self.router.other_nodes().into_iter().filter(|node| self.is_silent(*node));
        let mut lags: BTreeSet<Lag> = silent.map(|node| (node, all)).collect();
        for partition in network.awake_leaders().into_iter().map(partition_of) {
            let Some(handle) = self.router.held_partition(partition).and_then(Held::open) else { continue };
            let status = handle.replica().status();
            for peer in &status.peers {
                if !peer.following(status.last_index).is_in_sync() && !lags.contains(&(peer.node, all)) {
                    lags.insert((peer.node, Scope::Partition(partition)));
                }
            }
        }
        lags
    }
}

/// A node has either partitions among the lags, or all that this node leads.
fn to_wire(lags: impl Iterator<Item = Lag>) -> LagReport {
    let mut by_node = BTreeMap::<NodeId, Vec<_>>::new();
    for (node, scope) in lags {
        let keys = by_node.entry(node).or_default();
        if let Scope::Partition(partition) = scope {
            keys.push(wire::key(partition));
        }
    }
    let mut report = LagReport::default();
    for (node, mut keys) in by_node {
        if keys.len() > PARTITIONS_MAX {
            keys.clear();
        }
        report.nodes.push(LaggingNode { node: node.get(), keys });
    }
    report
}

fn from_wire(from: NodeId, report: &LagReport) -> BTreeSet<Lag> {
    let mut lags = BTreeSet::new();
    for lagging in &report.nodes {
        let node = NodeId::new(lagging.node);
        if lagging.keys.is_empty() {
            lags.insert((node, Scope::LedBy(from)));
        }
        let partitions = lagging.keys.iter().filter_map(|key| wire::partition(key));
        lags.extend(partitions.map(|partition| (node, Scope::Partition(partition))));
    }
    lags
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, TopicId, TopicPartition};

    use super::*;

    const SENDER: NodeId = NodeId::new(1);
    const BEHIND: NodeId = NodeId::new(3);

    #[test]
    fn a_node_that_lags_in_very_many_partitions_is_reported_for_all() {
        let partition =
            |number| TopicPartition { topic: TopicId::from_bytes([7; 16]), partition: PartitionId::new(number) };
        let lags = |count| (0..).take(count).map(|number| (BEHIND, Scope::Partition(partition(number))));
        assert_eq!(from_wire(SENDER, &to_wire(lags(PARTITIONS_MAX))), lags(PARTITIONS_MAX).collect());
        assert_eq!(from_wire(SENDER, &to_wire(lags(PARTITIONS_MAX + 1))), [(BEHIND, Scope::LedBy(SENDER))].into());
    }
}
