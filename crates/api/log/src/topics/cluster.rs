//! The cluster as this node knows it: its metadata, its controller, the leaders of partitions, and the disk usage of
//! this node.

use std::sync::Arc;

use highwater_broker::cluster_description::LaggingReplicas;
pub use highwater_broker::cluster_description::Leaders;
use highwater_metadata::{MetadataImage, NodeState};
use highwater_types::{LeaderEpoch, NodeId, NodeUuid, Term, Timestamp, TopicName, TopicPartition};

use crate::LogService;

/// The disk that this node stores its data on, and the replicas there.
#[derive(Clone, Debug)]
pub struct DiskUsage {
    /// The size of the filesystem, in bytes.
    pub total_bytes: u64,
    /// Its free space, in bytes.
    pub free_bytes: u64,
    /// True while the node is being decommissioned, and so takes no new replicas.
    pub is_leaving: bool,
    /// The replicas of clients' topics.
    pub replicas: Vec<ReplicaUsage>,
}

/// The disk usage of a replica.
#[derive(Clone, Debug)]
pub struct ReplicaUsage {
    pub topic: TopicName,
    /// The partition.
    pub id: TopicPartition,
    /// The size of the log, in bytes.
    pub size_bytes: u64,
    /// The number of records that are known to be committed but are missing in the log.
    pub lag_records: u64,
}

/// The nodes of the cluster at one moment, which every client may know.
#[derive(Clone, Debug)]
pub struct ClusterView {
    image: Arc<MetadataImage>,
    lagging: Option<LaggingReplicas>,
    /// The node that answers.
    pub own: NodeId,
    /// The node that is the controller, if it is known.
    pub controller: Option<NodeId>,
}

#[derive(Clone, Copy, Debug)]
pub struct NodeView<'a> {
    pub id: NodeId,
    /// Its address for Kafka's clients of the requested listener, HOST:PORT, if it has one.
    pub kafka_address: Option<&'a str>,
    /// Its rack; empty if it has none.
    pub rack: &'a str,
    /// Whether the controller has stopped hearing from it.
    pub is_fenced: bool,
}

impl ClusterView {
    pub fn of(service: &LogService) -> Self {
        let lagging = service.cluster_description.lagging_replicas();
        Self { image: service.router.image(), lagging, own: service.router.node(), controller: controller(service) }
    }

    /// Returns the id of the cluster, once it has one.
    pub fn id(&self) -> Option<String> {
        self.image.cluster().map(|cluster| cluster.to_string())
    }

    /// Returns the nodes, with their addresses for a listener; `None` is the main listener.
    pub fn nodes(&self, listener: Option<&str>) -> Vec<NodeView<'_>> {
        let nodes = self.image.members().map(|member| {
            let node = &member.registration;
            let address = listener.map_or(Some(&node.kafka_address), |name| node.kafka_listeners.get(name));
            let kafka_address = address.map(String::as_str).filter(|address| !address.is_empty());
            NodeView { id: node.node, kafka_address, rack: &node.rack, is_fenced: member.is_fenced }
        });
        nodes.collect()
    }

    /// Returns the id of a node's data directory.
    pub fn directory_of(&self, node: NodeId) -> Option<NodeUuid> {
        self.image.node(node).map(|node| node.uuid)
    }

    /// Returns whether a node belongs to the cluster and is not fenced.
    pub fn is_available(&self, node: NodeId) -> bool {
        self.image.is_available(node)
    }

    /// Returns whether the replica of a partition on a node is available, and does not lag behind its leader.
    pub fn is_in_sync(&self, partition: TopicPartition, leader: Option<NodeId>, node: NodeId) -> bool {
        let lags = self.lagging.as_ref().is_some_and(|lagging| lagging.contains(partition, leader, node));
        self.is_available(node) && !lags
    }
}

fn controller(service: &LogService) -> Option<NodeId> {
    service.controller_leadership.borrow().leader
}

/// Returns the leaders of partitions, as far as they are known.
pub async fn leaders(service: &LogService, partitions: impl IntoIterator<Item = TopicPartition>) -> Leaders {
    service.cluster_description.leaders(partitions).await
}

/// Returns the disk usage of this node.
pub fn disk_usage(service: &LogService) -> DiskUsage {
    let image = service.router.image();
    let replicas = service.router.held_partitions().into_iter().filter_map(|(id, held)| {
        let topic = image.topic_by_id(id.topic).filter(|topic| !topic.is_internal())?;
        let marks = held.watermarks();
        let lag_records = marks.committed.records_since(marks.log_end);
        Some(ReplicaUsage { topic: topic.name.clone(), id, size_bytes: held.size_bytes(), lag_records })
    });
    let gate = service.router.disk_gate();
    let is_leaving = image.member(service.router.node()).is_some_and(|own| own.state == NodeState::Decommissioning);
    DiskUsage {
        total_bytes: gate.total_bytes(),
        free_bytes: gate.free_bytes(),
        is_leaving,
        replicas: replicas.collect(),
    }
}

/// The Raft group of the metadata, as its leader sees it.
#[derive(Clone, Debug)]
pub struct Quorum {
    /// The controller.
    pub leader: NodeId,
    /// Its term.
    pub epoch: LeaderEpoch,
    /// The number of committed entries.
    pub committed_entries: u64,
    /// All replicas, the leader first.
    pub members: Vec<QuorumMember>,
}

/// A replica of the metadata.
#[derive(Clone, Copy, Debug)]
pub struct QuorumMember {
    pub node: NodeId,
    /// Whether it votes.
    pub is_voter: bool,
    /// The number of entries that it is known to have.
    pub entries: u64,
    /// When it last answered the leader.
    pub heard_at: Option<Timestamp>,
}

/// Returns the Raft group of the metadata; `None` if its leader does not answer.
pub async fn quorum(service: &LogService) -> Option<Quorum> {
    let leader = controller(service)?;
    let led = service.cluster_description.metadata_replica(leader).await.filter(|led| led.is_leader)?;
    let now = service.clock.now();
    let own = QuorumMember { node: leader, is_voter: true, entries: led.last_index + 1, heard_at: Some(now) };
    let peers = led.peers.iter().map(|peer| QuorumMember {
        node: NodeId::new(peer.node),
        is_voter: peer.is_voter,
        entries: peer.matched_index.map_or(0, |index| index + 1),
        heard_at: peer.heard_ms.map(|ago| Timestamp::from_ms(now.as_ms().saturating_sub_unsigned(ago))),
    });
    let members = std::iter::once(own).chain(peers).collect();
    Some(Quorum { leader, epoch: Term::new(led.term).into(), committed_entries: led.committed_index + 1, members })
}
