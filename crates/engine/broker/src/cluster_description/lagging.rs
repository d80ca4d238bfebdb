//! The replicas that are not in sync, as every node knows them without a request: from the [reports](super::lag_reports) of
//! the leaders, and from its own links.
//!
//! A replica about which a node cannot know yet counts as lagging, because tools restart the next node once none does.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use highwater_types::{FeatureLevel, NodeId, TopicPartition};
use tokio::time::Instant;

use super::ClusterDescription;
use crate::decisions::SharedImage;
use crate::raft::IN_SYNC_TIME;

/// The time for which a report counts, and for which a link is new. Within it, a leader that has just been elected, or that
/// has slept, finds out which of its followers lag, and reports them.
const HELD_FOR: Duration = Duration::from_secs(5);

/// The partitions in which a node lags.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Scope {
    Partition(TopicPartition),
    LedBy(NodeId),
}

pub(super) type Lag = (NodeId, Scope);

#[derive(Clone, Debug, Default)]
struct Known {
    /// The time until which the last report of each node counts.
    reporters: BTreeMap<NodeId, Instant>,
    /// The time until which each lag counts.
    lags: BTreeMap<Lag, Instant>,
    /// Links that were opened before this are older than the first topic, so their nodes have missed nothing.
    without_topics_until: Option<Instant>,
}

/// Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct KnownLags(SharedImage<Arc<Known>>);

impl KnownLags {
    pub(super) fn note_report(&self, from: NodeId, lags: BTreeSet<Lag>, now: Instant) {
        let mut shared = self.0.lock();
        let known = Arc::make_mut(&mut shared);
        known.reporters.retain(|_, until| now < *until);
        known.reporters.insert(from, now + HELD_FOR);
        known.lags.retain(|_, until| now < *until);
        known.lags.extend(lags.into_iter().map(|lag| (lag, now + HELD_FOR)));
    }

    pub(super) fn note_no_topics(&self, until: Instant) {
        Arc::make_mut(&mut self.0.lock()).without_topics_until = Some(until);
    }
}

/// The replicas that were not in sync at one moment.
#[derive(Clone, Debug)]
pub struct LaggingReplicas {
    known: Arc<Known>,
    /// The nodes that are silent, or whose link to this one is new because one of the two has just started or returned.
    uncertain: BTreeSet<NodeId>,
    now: Instant,
}

impl LaggingReplicas {
    /// Returns whether the replica of a partition on a node lags behind its leader, or may do so.
    pub fn contains(&self, partition: TopicPartition, leader: Option<NodeId>, node: NodeId) -> bool {
        let Some(leader) = leader else { return true };
        if leader == node {
            return false;
        }
        let counts = |until: Option<&Instant>| until.is_some_and(|until| self.now < *until);
        let is_reported = |scope: Scope| counts(self.known.lags.get(&(node, scope)));
        let is_leader_heard = !self.uncertain.contains(&leader) && counts(self.known.reporters.get(&leader));
        !is_leader_heard
            || self.uncertain.contains(&node)
            || is_reported(Scope::Partition(partition))
            || is_reported(Scope::LedBy(leader))
    }
}

impl ClusterDescription {
    /// Returns `None` while some nodes may be too old to report.
    pub fn lagging_replicas(&self) -> Option<LaggingReplicas> {
        if self.router.image().feature_level() < FeatureLevel::AUTOPILOT {
            return None;
        }
        let known = Arc::clone(&self.known_lags.0.lock());
        let now = self.clock.instant();
        let is_new = |since: Instant| now < since + HELD_FOR && Some(since) > known.without_topics_until;
        let is_uncertain =
            |node: &NodeId| self.is_silent(*node) || self.peers.connected_since(*node).is_some_and(is_new);
        let uncertain = self.router.other_nodes().into_iter().filter(is_uncertain).collect();
        Some(LaggingReplicas { known, uncertain, now })
    }

    pub(super) fn is_silent(&self, node: NodeId) -> bool {
        !self.peers.is_connected(node) || self.peers.heard(node).is_none_or(|silence| silence > IN_SYNC_TIME)
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{PartitionId, TopicId};

    use super::*;
    use crate::clock::Clock;

    const OWN: NodeId = NodeId::new(1);
    const LEADER: NodeId = NodeId::new(2);
    const THIRD: NodeId = NodeId::new(3);
    const PARTITION: TopicPartition =
        TopicPartition { topic: TopicId::from_bytes([7; 16]), partition: PartitionId::new(0) };

    fn lagging(known: &KnownLags, uncertain: &[NodeId], leader: NodeId, now: Instant) -> Vec<NodeId> {
        let uncertain = uncertain.iter().copied().collect();
        let all = LaggingReplicas { known: Arc::clone(&known.0.lock()), uncertain, now };
        [OWN, LEADER, THIRD].into_iter().filter(|node| all.contains(PARTITION, Some(leader), *node)).collect()
    }

    #[test]
    fn a_node_that_one_leader_does_not_hear_lags_only_behind_that_leader() {
        let now = Clock::system().instant();
        let known = KnownLags::default();
        known.note_report(OWN, BTreeSet::new(), now);
        known.note_report(LEADER, BTreeSet::from([(THIRD, Scope::LedBy(LEADER))]), now);
        assert_eq!(lagging(&known, &[], LEADER, now), [THIRD]);
        assert_eq!(lagging(&known, &[], OWN, now), []);
    }

    #[test]
    fn a_lag_outlasts_the_restart_of_the_leader_that_has_reported_it() {
        let now = Clock::system().instant();
        let known = KnownLags::default();
        known.note_report(LEADER, BTreeSet::from([(THIRD, Scope::Partition(PARTITION))]), now);
        let later = now + HELD_FOR / 2;
        known.note_report(LEADER, BTreeSet::new(), later);
        known.note_report(OWN, BTreeSet::new(), later);
        assert_eq!(lagging(&known, &[], OWN, later), [THIRD]);
        assert!(!lagging(&known, &[], THIRD, later).contains(&THIRD), "a leader is in sync");
        assert_eq!(lagging(&known, &[], OWN, now + HELD_FOR), []);
    }

    #[test]
    fn a_replica_lags_while_this_node_cannot_know() {
        let now = Clock::system().instant();
        let known = KnownLags::default();
        assert_eq!(lagging(&known, &[], LEADER, now), [OWN, THIRD], "before the first report");
        known.note_report(LEADER, BTreeSet::new(), now);
        assert_eq!(lagging(&known, &[], LEADER, now), []);
        assert_eq!(lagging(&known, &[], LEADER, now + HELD_FOR), [OWN, THIRD], "after a pause");
        assert_eq!(lagging(&known, &[LEADER], LEADER, now), [OWN, THIRD]);
        assert_eq!(lagging(&known, &[THIRD], LEADER, now), [THIRD]);
    }

    #[test]
    fn a_lag_is_not_forgotten_while_no_leader_reports() {
        let now = Clock::system().instant();
        let known = KnownLags::default();
        known.note_report(LEADER, BTreeSet::from([(THIRD, Scope::Partition(PARTITION))]), now);
        let later = now + 2 * HELD_FOR;
        assert!(lagging(&known, &[LEADER], LEADER, later).contains(&THIRD), "the leader is silent");
        let all = LaggingReplicas { known: Arc::clone(&known.0.lock()), uncertain: BTreeSet::new(), now: later };
        assert!(all.contains(PARTITION, None, THIRD), "no leader is known");
    }
}
