//! Tracks which nodes have disk space for records. A node without it leads no partition while another one can.
//!
//! Each node knows its own disk only. The next leader of a partition is queried just before the hand-over. A negative
//! answer is remembered for a while, so that a thousand Raft groups do not repeat the query.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, DescribeReplicas};
use highwater_types::NodeId;
use tokio::time::{Instant, timeout};

use crate::clock::Clock;
use crate::disk_gate::DiskGate;
use crate::peer::Peers;
use crate::planted::{Bug, is_planted};

/// The time for which a full node is not queried again.
const REMEMBERED_FOR: Duration = Duration::from_secs(10);

/// The time in which a node has to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// The knowledge which nodes have disk space for records.
#[derive(Debug)]
pub(super) struct DiskSpace {
    own: DiskGate,
    peers: Peers,
    clock: Clock,
    /// The full nodes, and when they reported it.
    full: Mutex<BTreeMap<NodeId, Instant>>,
}

impl DiskSpace {
    pub(super) fn new(own: DiskGate, peers: Peers, clock: Clock) -> Self {
        Self { own, peers, clock, full: Mutex::default() }
    }

    /// Returns whether the disk of this node is full.
    pub(super) fn is_full_here(&self) -> bool {
        self.own.check().is_err() && !is_planted(Bug::FullLeaderStays)
    }

    /// Removes the nodes whose disks were full a moment ago.
    pub(super) fn remove_full(&self, nodes: &mut BTreeSet<NodeId>) {
        let now = self.clock.instant();
        let mut full = self.full();
        full.retain(|_, reported_at| now.duration_since(*reported_at) < REMEMBERED_FOR);
        nodes.retain(|node| !full.contains_key(node));
    }

    /// Queries a node, and returns whether it has disk space. A node that does not answer cannot lead either.
    pub(super) async fn is_available_at(&self, node: NodeId) -> bool {
        let request = ControlRequest {
            kind: Some(Ask::DescribeReplicas(DescribeReplicas { only_node: true, ..Default::default() })),
        };
        let answer = timeout(ANSWER_TIMEOUT, self.peers.ask(node, request)).await;
        let Ok(Ok(Some(Answer::ReplicasDescribed(described)))) = answer.map(|answer| answer.map(|answer| answer.kind))
        else {
            return false;
        };
        let is_full = described.node.is_some_and(|node| node.is_disk_full);
        if is_full {
            self.full().insert(node, self.clock.instant());
        }
        !is_full
    }

    fn full(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        self.full.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
