//! Decides which replica serves a client that has named its rack: the leader sends it to a follower in that rack, and
//! the follower sends it back when it cannot serve it.
//!
//! Never: lets a follower report an offset as out of range. Each replica applies retention by itself, and a follower may
//! be behind, so only the leader's answer may make a client reset its position.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_api_core::{ApiError, Result, locked};
use highwater_metadata::Member;
use highwater_metadata::node::RACK_BYTES_MAX;
use highwater_types::{ErrorCode, NodeId, Offset, TopicPartition};
use tokio::time::Instant;

use crate::LogService;
use crate::local_replica::LocalReplica;
use crate::topics::ClusterView;

/// The interval at which a follower checks that it is still in sync, for partitions without new records.
pub const FOLLOWER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time for which the leader serves a client that has come back from a follower without progress.
const KEPT_FOR: Duration = Duration::from_secs(30);
/// The most partitions that are remembered for one connection. Forgetting one costs its client a detour.
const REMEMBERED_MAX: usize = 10_000;

/// The rack of a client, and the partitions for which this node has sent the client to a follower. A front keeps it for
/// as long as the connection lasts. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct ReaderRack {
    name: Arc<str>,
    detours: Arc<Mutex<HashMap<TopicPartition, Detour>>>,
}

#[derive(Clone, Copy, Debug)]
enum Detour {
    /// The client was sent to a follower at this offset.
    Began(Offset),
    /// It came back with the same offset at this time: the follower lacks it, or the client cannot reach the follower.
    Failed(Instant),
}

impl ReaderRack {
    /// Returns the rack with this name; `None` if the name is empty, or too long for the rack of a node.
    pub fn new(name: &str) -> Option<Self> {
        (1..=RACK_BYTES_MAX).contains(&name.len()).then(|| Self { name: name.into(), detours: Arc::default() })
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Notes that the client is sent to a follower. Returns false instead if that has just failed.
    fn begin_detour(&self, at: TopicPartition, from: Offset, now: Instant) -> bool {
        let mut detours = locked(&self.detours);
        let next = match detours.remove(&at) {
            Some(Detour::Began(offset)) if offset == from => Detour::Failed(now),
            Some(Detour::Failed(since)) if now < since + KEPT_FOR => Detour::Failed(since),
            _ => Detour::Began(from),
        };
        if detours.len() >= REMEMBERED_MAX {
            detours.clear();
        }
        detours.insert(at, next);
        matches!(next, Detour::Began(_))
    }
}

/// The nodes in the rack of a client, at one moment.
#[derive(Debug)]
pub struct Nearby<'a> {
    rack: &'a ReaderRack,
    own: NodeId,
    /// Whether this node is in the rack, so that its followers serve the client.
    pub is_here: bool,
    /// The nodes in the rack that are neither fenced nor drained, and have an address for the client.
    ready: Vec<NodeId>,
    now: Instant,
}

impl<'a> Nearby<'a> {
    pub fn of(service: &LogService, rack: &'a ReaderRack) -> Self {
        let cluster = ClusterView::of(service);
        let image = service.router.image();
        let mut nodes = cluster.nodes(service.listener());
        nodes.retain(|node| node.rack == rack.name() && node.kafka_address.is_some());
        let ready = nodes.iter().map(|node| node.id).filter(|id| image.member(*id).is_some_and(Member::is_ready));
        let is_here = nodes.iter().any(|node| node.id == cluster.own);
        Self { rack, own: cluster.own, is_here, ready: ready.collect(), now: service.clock.instant() }
    }

    /// Returns the node at which the client is to read a partition from this offset on, unless that is this one.
    pub(super) fn other_node(&self, replica: &LocalReplica, from: Offset) -> Result<Option<NodeId>> {
        if !self.is_here {
            let follower = self.follower(replica, from);
            return Ok(follower.filter(|_| self.rack.begin_detour(replica.id(), from, self.now)));
        }
        if self.serves(replica) { Ok(None) } else { leader_of(replica).map(Some) }
    }

    /// Returns whether a replica in the client's rack leads, or is a follower that can serve the client.
    pub(super) fn serves(&self, replica: &LocalReplica) -> bool {
        replica.handle.leadership().serves_writes
            || (self.holders(replica).any(|node| node == self.own) && replica.handle.replica().admit_reader())
    }

    /// Chooses among the followers of a leading replica. Different partitions prefer different ones.
    fn follower(&self, replica: &LocalReplica, from: Offset) -> Option<NodeId> {
        let in_sync = self.holders(replica).filter(|node| replica.handle.replica().may_send_readers_to(*node));
        let in_sync: Vec<NodeId> = in_sync.collect();
        let chosen = in_sync.get((replica.partition.get() as usize).checked_rem(in_sync.len())?)?;
        let marks = replica.handle.watermarks();
        (marks.log_start..=marks.committed).contains(&from).then_some(*chosen)
    }

    /// Returns the ready nodes that have a replica which a move neither adds nor removes.
    fn holders(&self, replica: &LocalReplica) -> impl Iterator<Item = NodeId> {
        let held = replica.topic.partition(replica.partition);
        let keeps = move |node: &NodeId| {
            held.is_some_and(|held| held.replicas.contains(node) && held.target_replicas().contains(node))
        };
        self.ready.iter().copied().filter(keeps)
    }
}

/// Returns the leader to which a follower sends a client back. Naming it works with more clients than an error does:
/// older versions of librdkafka ask the same follower again for five minutes.
pub(super) fn leader_of(replica: &LocalReplica) -> Result<NodeId> {
    let message = "the replica on this node cannot serve the read, and has no contact to its leader; try another node";
    replica.handle.replica().heard_leader().ok_or_else(|| ApiError::new(ErrorCode::LeaderUnavailable, message))
}

#[cfg(test)]
mod tests {
    use highwater_runtime::clock::Clock;
    use highwater_types::{PartitionId, TopicId};

    use super::*;

    #[test]
    fn a_client_that_comes_back_without_progress_stays_for_a_while() {
        let (rack, start) = (ReaderRack::new("a").unwrap(), Clock::system().instant());
        let at = TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(0) };
        let is_sent =
            |(offset, second)| rack.begin_detour(at, Offset::new(offset).unwrap(), start + Duration::from_secs(second));
        let fetches = [(0, 0), (5, 1), (5, 100), (9, 129), (9, 130)];
        assert_eq!(fetches.map(is_sent), [true, true, false, false, true]);
    }
}
