//! `AlterPartitionReassignments`: moves partitions to other nodes, or cancels a move.
//!
//! Success means that the move is scheduled, not that it is complete.

use highwater_service::topics::reassignments::{self, ReassignmentError, ReassignmentFault};
use highwater_types::{NodeId, Operation};

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::wire::{Malformed, Reader, Writer};

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let _timeout_ms = call.body.i32()?;
    let may_change_count = if version >= 1 { call.body.bool()? } else { true };
    // The partitions with their new nodes, the preferred leader first. Without nodes, a move is cancelled.
    let topics = call.body.topics(|body| Ok((body.i32()?, body.nullable_array(Reader::i32)?)))?;
    call.body.tags()?;
    let checked = context.check_cluster(Operation::Alter);
    // If the whole request is refused, the answer lists no partitions.
    let topics = if checked.is_ok() { topics } else { Vec::new() };
    let mut results = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let mut of_topic = Vec::with_capacity(partitions.len());
        for (partition, nodes) in partitions {
            of_topic.push((partition, alter(&topic, partition, nodes, may_change_count, context).await));
        }
        results.push((topic, of_topic));
    }
    let mut body = call.writer();
    body.i32(0);
    if version >= 1 {
        body.bool(may_change_count);
    }
    body.i16(code_of(&checked));
    body.nullable_text(message_of(&checked));
    body.topics(results, |body, (partition, altered)| {
        body.i32(partition);
        body.i16(code_of(&altered));
        body.nullable_text(message_of(&altered));
    });
    body.tags();
    Ok(body)
}

async fn alter(
    topic: &str,
    partition: i32,
    nodes: Option<Vec<i32>>,
    may_change_count: bool,
    context: &Context,
) -> Result<(), Refusal> {
    let at = context.partition_at(Operation::Describe, topic, partition)?;
    let altered = match nodes {
        Some(nodes) => {
            let target = nodes.into_iter().map(node_id).collect::<Result<_, _>>()?;
            reassignments::reassign(&context.service, at, target).await
        }
        None => reassignments::cancel(&context.service, at).await,
    };
    altered.map_err(|error| refusal_of(error, may_change_count))
}

fn refusal_of(error: ReassignmentError, may_change_count: bool) -> Refusal {
    let code = match error.fault {
        Some(ReassignmentFault::InProgress) => KafkaCode::REASSIGNMENT_IN_PROGRESS,
        Some(ReassignmentFault::NotInProgress) => KafkaCode::NO_REASSIGNMENT_IN_PROGRESS,
        Some(ReassignmentFault::ReplicationFactor) if !may_change_count => KafkaCode::INVALID_REPLICATION_FACTOR,
        Some(ReassignmentFault::ReplicationFactor | ReassignmentFault::Nodes) => KafkaCode::INVALID_REPLICA_ASSIGNMENT,
        None => return error.failure.into(),
    };
    Refusal::new(code, error.failure.message)
}

fn node_id(node: i32) -> Result<NodeId, Refusal> {
    let unknown = |_| Refusal::new(KafkaCode::INVALID_REPLICA_ASSIGNMENT, format!("node {node} does not exist"));
    u64::try_from(node).map(NodeId::new).map_err(unknown)
}
