//! `AlterPartitionReassignments`: moves partitions to other nodes, or cancels a move.
//!
//! Success means that the move is scheduled, not that it is complete.

use highwater_service::ApiError;
use highwater_service::topics::{Move, ReassignmentError, ReassignmentFault};

use super::assignments::node_ids;
use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::cluster_refusal;
use super::wire::{Malformed, Reader, Writer};

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let _timeout_ms = call.body.i32()?;
    let may_resize = if version >= 1 { call.body.bool()? } else { true };
    // The partitions with their new nodes, the preferred leader first. Without nodes, a move is cancelled.
    let topics = call.body.topics(|body| Ok((body.i32()?, body.nullable_array(Reader::i32)?)))?;
    call.body.tags()?;
    let moves =
        topics.iter().flat_map(|(topic, partitions)| partitions.iter().map(move |one| move_of(topic, one, may_resize)));
    let moves: Vec<Move> = moves.collect();
    let mut checked = context.client.alter_reassignments(moves).await.map_err(cluster_refusal);
    // If the whole request is refused, the answer lists no partitions.
    let mut results = Vec::new();
    if let Ok(altered) = &mut checked {
        let mut altered = altered.drain(..).map(|result| result.map_err(|error| refusal_of(error, may_resize)));
        for (topic, partitions) in topics {
            let numbers = partitions.into_iter().map(|(number, _)| number);
            results.push((topic, numbers.zip(&mut altered).collect::<Vec<_>>()));
        }
    }
    let mut body = call.writer();
    body.i32(0);
    if version >= 1 {
        body.bool(may_resize);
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

fn move_of(topic: &str, (partition, nodes): &(i32, Option<Vec<i32>>), may_resize: bool) -> Move {
    let target = nodes.as_ref().map(|nodes| node_ids(nodes).map_err(|refusal| ApiError::invalid(refusal.message)));
    Move { topic: topic.to_owned(), partition: *partition, target, may_resize }
}

fn refusal_of(error: ReassignmentError, may_resize: bool) -> Refusal {
    let code = match error.fault {
        Some(ReassignmentFault::InProgress) => KafkaCode::REASSIGNMENT_IN_PROGRESS,
        Some(ReassignmentFault::NotInProgress) => KafkaCode::NO_REASSIGNMENT_IN_PROGRESS,
        Some(ReassignmentFault::ReplicationFactor) if !may_resize => KafkaCode::INVALID_REPLICATION_FACTOR,
        Some(ReassignmentFault::ReplicationFactor | ReassignmentFault::Nodes) => KafkaCode::INVALID_REPLICA_ASSIGNMENT,
        None => return error.failure.into(),
    };
    Refusal::new(code, error.failure.message)
}
