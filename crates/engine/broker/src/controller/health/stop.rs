//! Finds what would stand still if one node stopped: Raft groups whose other voters in sync are no majority.
//!
//! Never: reports groups of one or two voters. They stand still whenever a voter stops, however long one waits.

use std::collections::BTreeMap;

use highwater_metadata::MetadataImage;
use highwater_storage::LogKey;
use highwater_types::NodeId;

use super::{Checks, Critical, METADATA_LOG, NodeReport, Problem, following, has_stopped_for_good, log_key};

/// The number of voters from which on a group can go on without one of them.
const VOTERS_MIN: usize = 3;

/// Returns the groups that would lose their majority if this node stopped now, each as a problem.
pub fn problems_without(node: NodeId, image: &MetadataImage, reports: &BTreeMap<NodeId, NodeReport>) -> Vec<Problem> {
    let mut checks = Checks::new(image, reports, None);
    if image.members().len() >= VOTERS_MIN {
        checks.majority_without(node, METADATA_LOG, "the cluster's metadata");
    }
    for (id, topic, assignment) in image.partitions() {
        // Only restarts bring stopped replicas back, so these must not hold them up.
        let stopped = checks.stopped_on(log_key(id));
        if stopped.contains(&node) || has_stopped_for_good(assignment, stopped.len()) {
            continue;
        }
        if assignment.replicas.len() >= VOTERS_MIN && assignment.holds(node) {
            let name = format!("partition {} of topic '{}'", id.partition, topic.name);
            checks.majority_without(node, log_key(id), &name);
        }
    }
    checks.finish()
}

impl Checks<'_> {
    /// Returns whether a node runs and is not about to stop. The leader of a group notices that only after seconds.
    fn stays(&self, node: NodeId) -> bool {
        self.reports.get(&node).is_some_and(|report| report.replicas.is_some() && !report.is_leaving)
    }

    fn majority_without(&mut self, node: NodeId, key: LogKey, name: &str) {
        let Some((leader, seen)) = self.leader(key) else {
            let advice = "wait until it has one, or bring back its nodes that are down";
            return self.note(Critical, "leader-missing", format!("{name} has no leader"), advice);
        };
        let voters = &seen.voters;
        if voters.len() < VOTERS_MIN || !voters.contains(&node.get()) {
            return;
        }
        let recovering: Vec<u64> =
            self.replicas(key).into_iter().filter(|(_, of)| of.is_recovering).map(|(on, _)| on.get()).collect();
        let is_in_sync = |voter: &u64| {
            let peer = seen.peers.iter().find(|peer| peer.node == *voter);
            *voter == leader.get() || peer.is_some_and(|peer| following(peer).is_in_sync())
        };
        let left = voters.iter().filter(|voter| **voter != node.get() && !recovering.contains(voter));
        let left = left.filter(|voter| is_in_sync(voter) && self.stays(NodeId::new(**voter))).count();
        if left <= voters.len() / 2 {
            let text = format!("without node {node}, {name} would have {left} of {} replicas in sync", voters.len());
            let advice = "wait while the others catch up, or bring back those that are down";
            self.note(Critical, "majority-at-stake", text, advice);
        }
    }
}
