//! Describes topics, with what the nodes report about the replicas of their partitions.

use highwater_broker::cluster_description::{Replicas, Role};
use highwater_broker::partition::RemotePart;
use highwater_metadata::{Assignment, Topic};
use highwater_proto::v1;
use highwater_types::{NodeId, PartitionId, TopicPartition};

use crate::AdminService;

/// Describes a topic with what is known of its partitions; with `has_status`, also the status of each replica.
pub(super) fn topic_of(service: &AdminService, topic: &Topic, replicas: &Replicas, has_status: bool) -> v1::Topic {
    let partition = |(partition, assignment): (PartitionId, &Assignment)| {
        let key = TopicPartition { topic: topic.id, partition };
        let remote =
            replicas.best(key).filter(|_| topic.settings.tiering().is_some()).map(|best| remote_of(best.remote));
        v1::Partition { remote, ..partition_of(service, key, assignment, replicas, has_status) }
    };
    v1::Topic {
        name: topic.name.to_string(),
        id: topic.id.to_string(),
        replicas: topic.replicas,
        partitions: topic.numbered_partitions().map(partition).collect(),
        stream: highwater_api_log::stream_topics::key_of(topic).unwrap_or_default().to_owned(),
    }
}

fn partition_of(
    service: &AdminService,
    key: TopicPartition,
    assignment: &Assignment,
    replicas: &Replicas,
    has_status: bool,
) -> v1::Partition {
    let leader = replicas.shown_leader(key, &service.router.image());
    let best = replicas.best(key);
    let numbers = |nodes: &[NodeId]| nodes.iter().map(|node| node.get()).collect::<Vec<_>>();
    let status = |node: NodeId| replica_status_of(key, node, replicas);
    let others = assignment.added();
    let open = best.and_then(|report| report.oldest_transaction.clone()).map(|open| service.shown_transaction(open));
    v1::Partition {
        partition: key.partition.get(),
        leader: leader.map(|(leader, _)| leader.get()),
        leader_epoch: leader.map_or(-1, |(_, epoch)| epoch.get()),
        replicas: numbers(&assignment.replicas),
        log_start: best.map(|report| report.log_start.to_wire()),
        high_watermark: best.map(|report| report.high_watermark.to_wire()),
        size_bytes: best.map(|report| report.size_bytes),
        disk_bytes: best.and_then(|report| report.disk_bytes),
        replica_status: match has_status {
            true => assignment.replicas.iter().copied().chain(others).map(status).collect(),
            false => Vec::new(),
        },
        gaps: best.iter().flat_map(|report| &report.gaps).map(highwater_api_core::convert::gap_to_wire).collect(),
        records: best.map(|report| report.records),
        open_transaction: open.map(|open| v1::OpenTransaction {
            transactional_id: open.transactional_id.unwrap_or_default(),
            first_offset: open.first_offset.to_wire(),
            open_ms: open.open_ms,
        }),
        remote: None,
        preferred_leader: assignment.preferred_leader().map(NodeId::get),
        target: numbers(assignment.target.as_deref().unwrap_or_default()),
    }
}

fn remote_of(RemotePart { offsets, bytes, local_start, waiting_records }: RemotePart) -> v1::RemotePart {
    v1::RemotePart {
        uploaded_end: offsets.end.to_wire(),
        local_start: local_start.to_wire(),
        size_bytes: bytes,
        waiting_records,
    }
}

fn replica_status_of(key: TopicPartition, node: NodeId, replicas: &Replicas) -> v1::ReplicaStatus {
    let status = replicas.health(key, node);
    let role = match status.role {
        None => v1::ReplicaRole::Unspecified,
        Some(Role::Leader) => v1::ReplicaRole::Leader,
        Some(Role::Follower) => v1::ReplicaRole::Follower,
        Some(Role::Learner) => v1::ReplicaRole::Learner,
    };
    v1::ReplicaStatus {
        node: node.get(),
        role: role.into(),
        is_voter: status.is_voter,
        in_sync: status.is_in_sync,
        lag_entries: status.lag_entries,
        lag_records: status.lag_records,
        size_bytes: status.size_bytes,
        is_recovering: status.is_recovering,
    }
}
