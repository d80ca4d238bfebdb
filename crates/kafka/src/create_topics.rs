//! `CreateTopics`: creates topics.

use std::sync::Arc;

use highwater_service::topics::{self, CreateTopic, Topic};
use highwater_types::TopicId;

use super::call::Call;
use super::context::Context;
use super::describe_configs::of_topic;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Reader, Writer};

struct NewTopic {
    name: String,
    partitions: i32,
    replicas: i16,
    has_assignments: bool,
    settings: Vec<(String, Option<String>)>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (mut topics, is_validate_only) = read(&mut call.body)?;
    let repeated = take_repeated(&mut topics, |topic| topic.name.clone());
    let mut results = Vec::with_capacity(topics.len());
    for request in topics {
        let name = request.name.clone();
        results.push((name, create(request, is_validate_only, context).await));
    }
    results.extend(repeated.into_iter().map(|name| (name, named_again())));
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (name, created)| write(body, version, &name, &created));
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader) -> Result<(Vec<NewTopic>, bool), Malformed> {
    let topics = body.structs(|body| {
        let (name, partitions, replicas) = (body.text()?, body.i32()?, body.i16()?);
        let assignments = body.structs(|body| {
            let _partition = body.i32()?;
            body.array(Reader::i32).map(drop)
        })?;
        let settings = body.structs(|body| Ok((body.text()?, body.nullable_text()?)))?;
        Ok(NewTopic { name, partitions, replicas, has_assignments: !assignments.is_empty(), settings })
    })?;
    let _timeout_ms = body.i32()?;
    let is_validate_only = body.bool()?;
    body.tags()?;
    Ok((topics, is_validate_only))
}

async fn create(request: NewTopic, is_validate_only: bool, context: &Context) -> Result<Arc<Topic>, Refusal> {
    let NewTopic { name, partitions, replicas, has_assignments, settings } = request;
    let name = topics::check_new_name(&context.service, &name)?;
    if has_assignments {
        let message = "the server assigns replicas itself; give the numbers of partitions and replicas instead";
        return Err(Refusal::new(KafkaCode::INVALID_REPLICA_ASSIGNMENT, message));
    }
    let partitions = count(partitions, KafkaCode::INVALID_PARTITIONS)?;
    let replicas = count(replicas.into(), KafkaCode::INVALID_REPLICATION_FACTOR)?;
    // A setting without a value gets its default.
    let mut settings: Vec<_> = settings.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    settings.sort_unstable();
    let request = CreateTopic { name, partitions, replicas, settings, is_validate_only };
    Ok(topics::create(&context.service, request).await?)
}

/// Converts a count: -1 means the server's default, which the controller expects as 0.
fn count(requested: i32, code: KafkaCode) -> Result<u32, Refusal> {
    match requested {
        -1 => Ok(0),
        1.. => Ok(requested.unsigned_abs()),
        _ => Err(Refusal::new(code, format!("{requested} is invalid: use a positive number or -1, the default"))),
    }
}

fn write(body: &mut Writer, version: i16, name: &str, created: &Result<Arc<Topic>, Refusal>) {
    let topic = created.as_ref().ok();
    body.text(name);
    if version >= 7 {
        body.topic_id(topic.map_or(TopicId::from_bytes([0; 16]), |topic| topic.id));
    }
    body.i16(code_of(created));
    body.nullable_text(message_of(created));
    if version >= 5 {
        let number = |count: Option<u32>| count.and_then(|count| i32::try_from(count).ok()).unwrap_or(-1);
        body.i32(number(topic.map(|topic| topic.partition_count())));
        body.i16(i16::try_from(number(topic.map(|topic| topic.replicas))).unwrap_or(-1));
        // Never null, because that crashes a widely used client.
        let settings = topic.map(|topic| of_topic(topic));
        body.structs(settings.unwrap_or_default(), |body, setting| {
            body.text(setting.name);
            body.nullable_text(Some(&setting.value));
            body.bool(setting.is_read_only);
            body.i8(setting.source.number());
            body.bool(false);
        });
    }
}
