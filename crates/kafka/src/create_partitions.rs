//! `CreatePartitions`: adds partitions to topics.

use highwater_service::topics::{self, AlterTopic};
use highwater_types::Operation;

use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Reader, Writer};

struct NewPartitions {
    name: String,
    count: i32,
    has_assignments: bool,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (mut topics, is_validate_only) = read(&mut call.body)?;
    let repeated = take_repeated(&mut topics, |topic| topic.name.clone());
    let mut results = Vec::with_capacity(topics.len());
    for request in topics {
        let added = add_partitions(&request, is_validate_only, context).await;
        results.push((request.name, added));
    }
    results.extend(repeated.into_iter().map(|name| (name, named_again())));
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (name, added)| {
        body.text(&name);
        body.i16(code_of(&added));
        body.nullable_text(message_of(&added));
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader) -> Result<(Vec<NewPartitions>, bool), Malformed> {
    let topics = body.structs(|body| {
        let (name, count) = (body.text()?, body.i32()?);
        let assignments = body.nullable_array(|body| {
            let _nodes = body.array(Reader::i32)?;
            body.tags()
        })?;
        Ok(NewPartitions {
            name,
            count,
            has_assignments: assignments.is_some_and(|assignments| !assignments.is_empty()),
        })
    })?;
    let _timeout_ms = body.i32()?;
    let is_validate_only = body.bool()?;
    body.tags()?;
    Ok((topics, is_validate_only))
}

async fn add_partitions(request: &NewPartitions, is_validate_only: bool, context: &Context) -> Result<(), Refusal> {
    let topic = topics::find(&context.service, Operation::Alter, &request.name)?;
    if request.has_assignments {
        let message = "the server assigns replicas itself; omit the assignments";
        return Err(Refusal::new(KafkaCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let (has, wants) = (topic.partition_count(), u32::try_from(request.count).unwrap_or(0));
    if wants <= has {
        let (name, count) = (&topic.name, request.count);
        let message =
            format!("topic '{name}' has {has} partitions; the number can only be increased, not changed to {count}");
        return Err(Refusal::new(KafkaCode::INVALID_PARTITIONS, message));
    }
    let change = AlterTopic { name: topic.name.clone(), set: Vec::new(), unset: Vec::new(), partitions: Some(wants) };
    Ok(topics::alter(&context.service, change, is_validate_only).await?)
}
