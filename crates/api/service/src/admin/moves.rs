//! The replicas that are being copied: those of moving partitions, and those that are rebuilt or catch up in place.

use highwater_broker::cluster_description::Replicas;
use highwater_metadata::{Assignment, MetadataImage, NodeState, Standing};
use highwater_types::{NodeId, TopicName, TopicPartition};

use crate::AdminService;

/// The moves and the repairs of a cluster.
#[derive(Debug, Default)]
pub struct Moves {
    pub is_balancing: bool,
    pub moves: Vec<PartitionMove>,
    pub repairs: Vec<Repair>,
}

#[derive(Debug)]
pub struct PartitionMove {
    pub topic: TopicName,
    pub partition: u32,
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    pub reason: MoveReason,
    /// The bytes that the new replicas have, and those that they need; `None` while no leader reports.
    pub progress: Option<(u64, u64)>,
}

/// Why a partition moves, as far as its nodes tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MoveReason {
    Lost(NodeId),
    Decommissioning(NodeId),
    ReplicaCount,
    /// A balance, or an operator.
    Placement,
}

/// A replica on a running node that lacks a part of its log.
#[derive(Debug)]
pub struct Repair {
    pub topic: TopicName,
    pub partition: u32,
    pub node: NodeId,
    /// True if it was damaged or has lost power, and false if it only catches up.
    pub is_rebuilt: bool,
    pub lag_records: Option<u64>,
}

impl AdminService {
    pub(crate) async fn moves(&self) -> Moves {
        let replicas = self.cluster_description.replicas(None).await;
        let image = self.router.image();
        let mut found = Moves { is_balancing: image.is_balancing(), ..Moves::default() };
        for (id, topic, held) in image.partitions() {
            let partition = id.partition.get();
            if held.is_moving() {
                found.moves.push(PartitionMove {
                    topic: topic.name.clone(),
                    partition,
                    from: held.replicas.clone(),
                    to: held.target_replicas().to_vec(),
                    reason: reason_of(&image, held),
                    progress: progress_of(&replicas, id, held),
                });
            }
            for node in held.replicas.iter().copied() {
                let health = replicas.health(id, node);
                let is_rebuilt = health.is_recovering == Some(true);
                let is_running = health.is_recovering.is_some();
                if is_rebuilt || is_running && health.is_in_sync == Some(false) {
                    let topic = topic.name.clone();
                    found.repairs.push(Repair { topic, partition, node, is_rebuilt, lag_records: health.lag_records });
                }
            }
        }
        found
    }
}

fn reason_of(image: &MetadataImage, held: &Assignment) -> MoveReason {
    let target = held.target_replicas();
    for member in held.replicas.iter().filter(|node| !target.contains(node)).filter_map(|node| image.member(*node)) {
        if member.state == NodeState::Decommissioning {
            return MoveReason::Decommissioning(member.node());
        }
        if member.standing == Standing::Lost {
            return MoveReason::Lost(member.node());
        }
    }
    if target.len() == held.replicas.len() { MoveReason::Placement } else { MoveReason::ReplicaCount }
}

fn progress_of(replicas: &Replicas, id: TopicPartition, held: &Assignment) -> Option<(u64, u64)> {
    let (_, leader) = replicas.led(id)?;
    let copied = held.added().map(|node| replicas.health(id, node).size_bytes.unwrap_or(0).min(leader.size_bytes));
    Some((copied.sum(), leader.size_bytes * held.added().count() as u64))
}
