//! Tracks which nodes have disk space for records. A node without it leads no partition while another one can.
//!
//! Each node knows its own disk only. The next leader of a partition is queried just before the hand-over. A negative
//! answer is remembered for a while, so that a thousand Raft groups do not repeat the query.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ControlRequest, DescribeReplicas, NodeDescription};
use highwater_types::{NodeId, TopicId};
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
    full: Mutex<BTreeMap<NodeId, Report>>,
}

/// What a node has said about its disk.
#[derive(Debug)]
struct Report {
    at: Instant,
    is_disk_full: bool,
    full_topics: BTreeSet<Bytes>,
}

impl Report {
    fn is_full_for(&self, topic: TopicId) -> bool {
        self.is_disk_full || self.full_topics.contains(topic.to_bytes().as_slice())
    }
}

impl DiskSpace {
    pub(super) fn new(own: DiskGate, peers: Peers, clock: Clock) -> Self {
        Self { own, peers, clock, full: Mutex::default() }
    }

    /// Returns whether the disk of this node is full for any topic.
    pub(super) fn is_scarce_here(&self) -> bool {
        self.own.refuses_some()
    }

    pub(super) fn is_full_here(&self, topic: TopicId) -> bool {
        self.own.check_topic(topic).is_err() && !is_planted(Bug::FullLeaderStays)
    }

    /// Removes the nodes whose disks were full a moment ago.
    pub(super) fn remove_full(&self, nodes: &mut BTreeSet<NodeId>, topic: TopicId) {
        let now = self.clock.instant();
        let mut full = self.full();
        full.retain(|_, report| now.duration_since(report.at) < REMEMBERED_FOR);
        nodes.retain(|node| !full.get(node).is_some_and(|report| report.is_full_for(topic)));
    }

    /// Queries a node, and returns whether it has disk space. A node that does not answer cannot lead either.
    pub(super) async fn is_available_at(&self, node: NodeId, topic: TopicId) -> bool {
        let request = ControlRequest {
            kind: Some(Ask::DescribeReplicas(DescribeReplicas { only_node: true, ..Default::default() })),
        };
        let answer = timeout(ANSWER_TIMEOUT, self.peers.ask(node, request)).await;
        let Ok(Ok(Some(Answer::ReplicasDescribed(described)))) = answer.map(|answer| answer.map(|answer| answer.kind))
        else {
            return false;
        };
        let NodeDescription { is_disk_full, full_topics, .. } = described.node.unwrap_or_default();
        let report = Report { at: self.clock.instant(), is_disk_full, full_topics: full_topics.into_iter().collect() };
        let is_full = report.is_full_for(topic);
        if is_full {
            self.full().insert(node, report);
        }
        !is_full
    }

    fn full(&self) -> MutexGuard<'_, BTreeMap<NodeId, Report>> {
        // Each change is a single step, so a panic elsewhere leaves the map intact.
        self.full.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
