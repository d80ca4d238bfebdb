//! The cluster and its nodes: their state, and the operator's commands.

use std::time::Duration;

use highwater_proto::v1;
use highwater_types::{NodeId, PartitionId};

use super::Admin;
use crate::request::{RequestError, RetryPolicy, topic_name};
use crate::wire::{WireEnum, wire_enums, wire_structs, wire_values};

/// The cluster, as seen by the node that answered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cluster {
    /// The cluster's id, a UUID.
    pub id: String,
    /// The nodes of the cluster.
    pub nodes: Vec<Node>,
    /// The node that controls the cluster; `None` while no controller is elected.
    pub controller: Option<NodeId>,
    /// The version of the server that answered.
    pub version: String,
    /// The feature level that all nodes support: features that need a higher level are refused until all nodes are
    /// upgraded. `None` from a server that does not know feature levels.
    pub feature_level: Option<u32>,
    /// True if the cluster balances and repairs without an operator.
    pub has_autopilot: bool,
}

/// A node of the cluster. Values that the node did not report are `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Node {
    /// The node's id.
    pub id: NodeId,
    /// The address for clients, as `HOST:PORT`.
    pub address: String,
    /// The address for other nodes, as `HOST:PORT`.
    pub peer_address: String,
    /// The failure domain of the node; empty if none is set.
    pub rack: String,
    /// The state that the operator has set for the node.
    pub state: NodeState,
    /// True if the controller has received no heartbeat from the node for a while.
    pub is_fenced: bool,
    /// True if the node has been fenced for so long that the autopilot rebuilds its replicas on other nodes.
    pub is_lost: bool,
    /// The number of partitions of which the node holds a replica.
    pub replicas: u32,
    /// The number of partitions of which the node is the preferred leader.
    pub preferred_leaders: u32,
    /// The number of partitions that the node leads.
    pub leaders: Option<u32>,
    /// The node's version.
    pub version: Option<String>,
    /// The free space on the data volume, in bytes.
    pub data_free_bytes: Option<u64>,
    /// The time since the node that answered last had contact with this node.
    pub heard: Option<Duration>,
    /// True if the node is a voter of the Raft group for the cluster's metadata.
    pub is_metadata_voter: Option<bool>,
    /// The highest feature level that the node supports.
    pub feature_level: Option<u32>,
}

/// The state that the operator sets for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum NodeState {
    /// The node holds and leads partitions.
    Active,
    /// The node holds partitions but leads none, so it can be stopped without an interruption.
    Draining,
    /// The node's partitions move to other nodes; then it is removed.
    Decommissioning,
}

/// The health of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterHealth {
    /// The problems, the most severe first; empty if the cluster is healthy.
    pub problems: Vec<Problem>,
    /// The states that do not make it unhealthy.
    pub notices: Vec<Notice>,
}

/// A state that may be intended, such as a paused queue.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    /// A description of the state and the affected object.
    pub text: String,
    /// The recommended action if it is not intended.
    pub advice: String,
}

/// A problem of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// The severity of the problem.
    pub severity: Severity,
    /// A description of the problem and the affected object.
    pub text: String,
    /// The recommended action.
    pub advice: String,
    /// The text of the problem from which this one follows, such as a node that is down; empty if there is none.
    pub caused_by: String,
}

/// The severity of a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Severity {
    /// Something works with less redundancy or capacity than intended.
    Warning,
    /// Something does not work, or will stop at the next failure.
    Critical,
}

/// One step of a plan: the replicas of a partition before and after. The first replica is the preferred leader.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PlannedMove {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
    /// The current replicas.
    pub from: Vec<NodeId>,
    /// The replicas after the move.
    pub to: Vec<NodeId>,
    /// The bytes that have to be copied.
    pub bytes: u64,
    /// Why the step is taken, as a text for people.
    pub reason: String,
}

/// What a balance has yet to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BalancePlan {
    /// The next steps.
    pub moves: Vec<PlannedMove>,
    /// True if a balance was in progress before the request; `None` from an older server.
    pub is_running: Option<bool>,
    /// An estimate of the partitions that have yet to move, including those in progress.
    pub moves_left: u64,
    /// An estimate of the bytes that they copy.
    pub bytes_left: u64,
}

/// The resources that a node has used since its process started.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct NodeUsage {
    /// The node.
    pub node: NodeId,
    /// The CPU time, user and system.
    pub cpu: Duration,
    /// The current resident memory, in bytes.
    pub rss_bytes: u64,
    /// The peak resident memory, in bytes.
    pub rss_peak_bytes: u64,
    /// The time since the process started.
    pub uptime: Duration,
    /// The free space on the data volume, in bytes.
    pub data_free_bytes: u64,
    /// An identifier of the process: nodes with the same identifier share its CPU time and memory.
    pub process: String,
}

impl Admin {
    /// Returns the nodes of the cluster, and which node controls it.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn describe_cluster(&self) -> Result<Cluster, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::DescribeClusterRequest {}, |answer| answer).await
    }

    /// Returns the problems of the cluster, the most severe first; empty if it is healthy.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn cluster_health(&self) -> Result<Vec<Problem>, RequestError> {
        Ok(self.cluster_health_with_notices().await?.problems)
    }

    /// Returns the problems of the cluster, and the notices about its queues and its risks.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn cluster_health_with_notices(&self) -> Result<ClusterHealth, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ClusterHealthRequest { without_node: None }, |answer| answer).await
    }

    /// Returns the partitions that would become unavailable if this node stopped now, because their other in-sync
    /// replicas are not a majority. Partitions with one or two replicas do not count.
    ///
    /// If there are none, and the node itself answers, the other nodes do not count on it for some seconds. So of two
    /// nodes that ask at the same time, at most one may stop.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn cluster_health_without(&self, node: NodeId) -> Result<Vec<Problem>, RequestError> {
        Ok(self.cluster_health_without_with_notices(node).await?.problems)
    }

    /// Does the same, and names the topics with one or two replicas on the node in notices.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn cluster_health_without_with_notices(&self, node: NodeId) -> Result<ClusterHealth, RequestError> {
        let message = v1::ClusterHealthRequest { without_node: Some(node.get()) };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the resource usage of the node that answers.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn node_usage(&self) -> Result<NodeUsage, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::NodeUsageRequest { node: None }, |answer| answer).await
    }

    /// Returns the resource usage of a given node, whichever node answers.
    ///
    /// # Errors
    /// Fails if the node does not exist or cannot be reached, or if the request fails.
    pub async fn node_usage_of(&self, node: NodeId) -> Result<NodeUsage, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::NodeUsageRequest { node: Some(node.get()) }, |answer| answer).await
    }

    /// Drains a node, activates it again, or decommissions it. Returns when the state is stored; the cluster then moves
    /// leaders and partitions in the background, and continues after failures.
    ///
    /// # Errors
    /// Fails if the node does not exist, if too few other nodes remain for its replicas, or if the request fails.
    pub async fn set_node_state(&self, node: NodeId, state: NodeState) -> Result<(), RequestError> {
        let message = v1::SetNodeStateRequest { node: node.get(), state: state.to_number() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Moves all replicas of a node to another node, and then removes the first one. Returns when this is decided. The
    /// node to replace may already be gone.
    ///
    /// # Errors
    /// Fails if one of the nodes does not exist, or if the request fails.
    pub async fn replace_node(&self, node: NodeId, by: NodeId) -> Result<(), RequestError> {
        let message = v1::ReplaceNodeRequest { node: node.get(), by: by.get() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }

    /// Removes a node that holds no replicas. Its id is never reused.
    ///
    /// # Errors
    /// Fails if the node does not exist, if it still holds something, or if the request fails.
    pub async fn remove_node(&self, node: NodeId) -> Result<(), RequestError> {
        self.call(RetryPolicy::OnlyIfNotDone, v1::RemoveNodeRequest { node: node.get() }, drop).await
    }

    /// Distributes replicas and leaders evenly over the nodes, and returns the moves that were started. With
    /// `is_validate_only` it only returns the moves that it would start.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn balance(&self, is_validate_only: bool) -> Result<Vec<PlannedMove>, RequestError> {
        Ok(self.balance_with_plan(is_validate_only).await?.moves)
    }

    /// Does the same, and also returns how much is left to do.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn balance_with_plan(&self, is_validate_only: bool) -> Result<BalancePlan, RequestError> {
        let message = v1::BalanceRequest { validate_only: is_validate_only };
        self.call(RetryPolicy::OnlyIfNotDone, message, |answer| answer).await
    }

    /// Stops a balance, also one that the autopilot has begun or is about to begin. Moves in progress are finished.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn stop_balance(&self) -> Result<(), RequestError> {
        self.call(RetryPolicy::Idempotent, v1::StopBalanceRequest {}, drop).await
    }

    /// Lets the cluster balance and repair without an operator, or not.
    ///
    /// # Errors
    /// Fails if some nodes run a version without the autopilot, or if the request fails.
    pub async fn set_autopilot(&self, is_on: bool) -> Result<(), RequestError> {
        self.call(RetryPolicy::Idempotent, v1::SetAutopilotRequest { is_on }, drop).await
    }

    /// Makes another replica of a partition the preferred leader. It takes over as soon as it is in sync.
    ///
    /// # Errors
    /// Fails if the partition does not exist, if the node holds no replica of it, or if the request fails.
    pub async fn transfer_leader(&self, topic: &str, partition: PartitionId, to: NodeId) -> Result<(), RequestError> {
        let topic = topic_name(topic)?.to_string();
        let message = v1::TransferLeaderRequest { topic, partition: partition.get(), to: to.get() };
        self.call(RetryPolicy::Idempotent, message, drop).await
    }

    /// Moves the replicas of a partition to these nodes; the first becomes the preferred leader. Returns when this is
    /// decided.
    ///
    /// # Errors
    /// Fails if the partition or a node does not exist, if the number of nodes differs from the topic's number of
    /// replicas, or if the request fails.
    pub async fn move_replicas(
        &self,
        topic: &str,
        partition: PartitionId,
        replicas: &[NodeId],
    ) -> Result<(), RequestError> {
        let topic = topic_name(topic)?.to_string();
        let replicas = replicas.iter().map(|node| node.get()).collect();
        let message = v1::MoveReplicasRequest { topic, partition: partition.get(), replicas };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }

    /// Cancels the move of a partition, which returns to the nodes that it had. Returns when this is decided.
    ///
    /// # Errors
    /// Fails if the partition does not exist or is not moving, if the move only removes replicas, or if the request
    /// fails.
    pub async fn cancel_move(&self, topic: &str, partition: PartitionId) -> Result<(), RequestError> {
        let message = v1::CancelMoveRequest { topic: topic_name(topic)?.to_string(), partition: partition.get() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }
}

wire_structs! {
    DescribeClusterResponse => Cluster { id = cluster_id, nodes, controller, version, feature_level, has_autopilot }
    Node => Node {
        id, address, peer_address, rack, state, is_fenced, replicas, preferred_leaders, leaders, version,
        data_free_bytes, heard = heard_ms, is_metadata_voter, feature_level, is_lost,
    }
    ClusterHealthResponse => ClusterHealth { problems, notices }
    Notice => Notice { text, advice }
    Problem => Problem { severity, text, advice, caused_by }
    PlannedMove => PlannedMove { topic, partition, from, to, bytes, reason }
    BalanceResponse => BalancePlan { moves, is_running, moves_left, bytes_left }
    NodeUsageResponse => NodeUsage {
        node, cpu = cpu_seconds, rss_bytes, rss_peak_bytes, uptime = uptime_seconds, data_free_bytes, process,
    }
}

wire_enums! {
    NodeState { Active, Draining, Decommissioning }
    Severity { Warning, Critical }
}

wire_values! {
    state: i32 => NodeState = Ok(NodeState::from_number(state).unwrap_or(NodeState::Active));
    // A severity that only a newer server knows counts as critical.
    severity: i32 => Severity = Ok(Severity::from_number(severity).unwrap_or(Severity::Critical));
}
