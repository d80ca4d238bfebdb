//! `CreatePartitions`: adds partitions to topics.

use highwater_proto::v1;
use highwater_service::topics::{TopicChange, TopicChangeError, check_name};

use super::assignments::{node_ids, of_placement};
use super::call::Call;
use super::context::Context;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::Fault;
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Reader, Writer};

struct NewPartitions {
    name: String,
    count: i32,
    /// The nodes of each new partition, if the client chooses them.
    assignments: Vec<Vec<i32>>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (mut topics, is_validate_only) = read(&mut call.body)?;
    let repeated = take_repeated(&mut topics, |topic| topic.name.clone());
    let (mut named, mut changes) = (Vec::with_capacity(topics.len()), Vec::with_capacity(topics.len()));
    for request in topics {
        // An invalid name is reported before a missing permission.
        let fault = check_name(&request.name).map(|_| {
            let (change, fault) = change_of(&request, is_validate_only);
            changes.push(change);
            fault
        });
        named.push((request, fault));
    }
    let mut altered = context.client.alter_topics(changes).await.into_iter();
    let result = |(request, fault): (NewPartitions, Result<Fault, _>)| {
        let added = match fault {
            Ok(fault) => altered.next()?.map_err(|error| refusal_of(error, fault, &request)),
            Err(invalid) => Err(Refusal::from(invalid)),
        };
        Some((request.name, added))
    };
    let mut results: Vec<_> = named.into_iter().filter_map(result).collect();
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
            let nodes = body.array(Reader::i32)?;
            body.tags().map(|()| nodes)
        })?;
        Ok(NewPartitions { name, count, assignments: assignments.unwrap_or_default() })
    })?;
    let _timeout_ms = body.i32()?;
    let is_validate_only = body.bool()?;
    body.tags()?;
    Ok((topics, is_validate_only))
}

fn change_of(request: &NewPartitions, is_validate_only: bool) -> (TopicChange, Fault) {
    let (checked, fault) = Fault::split(request.assignments.iter().map(|nodes| node_ids(nodes)).collect());
    let nodes: Vec<_> = checked.clone().unwrap_or_default();
    let partitions = Some(u32::try_from(request.count).unwrap_or(0));
    let request = v1::AlterTopicRequest { name: request.name.clone(), partitions, ..v1::AlterTopicRequest::default() };
    (TopicChange { request, edits: Vec::new(), nodes, must_grow: true, is_validate_only, fault: checked.err() }, fault)
}

fn refusal_of(
    error: TopicChangeError,
    fault: Fault,
    NewPartitions { count, assignments, .. }: &NewPartitions,
) -> Refusal {
    match error.is_not_growing {
        true => Refusal::new(KafkaCode::INVALID_PARTITIONS, format!("{}, not changed to {count}", error.failure)),
        false => of_placement(fault.of_topic(error.failure), !assignments.is_empty()),
    }
}
