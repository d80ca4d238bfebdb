//! `CreateTopics`: creates topics.

use highwater_proto::v1;
use highwater_service::topics::{CreatedTopic, NewTopic, check_name};
use highwater_types::TopicId;

use super::assignments::{in_order, of_placement};
use super::call::Call;
use super::context::Context;
use super::describe_configs::of_topic;
use super::error::{KafkaCode, Refusal, code_of, message_of};
use super::fault::Fault;
use super::repeated::{named_again, take_repeated};
use super::wire::{Malformed, Reader, Writer};

struct Creation {
    name: String,
    partitions: i32,
    replicas: i16,
    /// The numbers of the partitions with their nodes, if the client chooses those.
    assignments: Vec<(i32, Vec<i32>)>,
    settings: Vec<(String, Option<String>)>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (mut topics, is_validate_only) = read(&mut call.body)?;
    let repeated = take_repeated(&mut topics, |topic| topic.name.clone());
    let (mut named, mut valid) = (Vec::with_capacity(topics.len()), Vec::with_capacity(topics.len()));
    for topic in topics {
        let (name, is_manual) = (topic.name.clone(), !topic.assignments.is_empty());
        // An invalid name is reported before a missing permission.
        let fault = check_name(&name).map(|_| {
            let (topic, fault) = new_topic(topic, is_validate_only);
            valid.push(topic);
            fault
        });
        named.push((name, is_manual, fault));
    }
    let mut created = context.client.create_topics(valid).await.into_iter();
    let result = |(name, is_manual, fault): (String, bool, Result<Fault, _>)| match fault {
        Ok(fault) => Some((name, created.next()?.map_err(|failure| of_placement(fault.of_topic(failure), is_manual)))),
        Err(invalid) => Some((name, Err(Refusal::from(invalid)))),
    };
    let mut results: Vec<_> = named.into_iter().filter_map(result).collect();
    results.extend(repeated.into_iter().map(|name| (name, named_again())));
    let mut body = call.writer();
    body.i32(0);
    body.structs(results, |body, (name, created)| write(body, version, &name, &created));
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader) -> Result<(Vec<Creation>, bool), Malformed> {
    let topics = body.structs(|body| {
        let (name, partitions, replicas) = (body.text()?, body.i32()?, body.i16()?);
        let assignments = body.structs(|body| Ok((body.i32()?, body.array(Reader::i32)?)))?;
        let settings = body.structs(|body| Ok((body.text()?, body.nullable_text()?)))?;
        Ok(Creation { name, partitions, replicas, assignments, settings })
    })?;
    let _timeout_ms = body.i32()?;
    let is_validate_only = body.bool()?;
    body.tags()?;
    Ok((topics, is_validate_only))
}

fn new_topic(topic: Creation, validate_only: bool) -> (NewTopic, Fault) {
    let (layout, fault) = Fault::split(counts_of(&topic).and_then(|counts| Ok((counts, in_order(topic.assignments)?))));
    let ((partitions, replicas), nodes) = layout.clone().unwrap_or_default();
    // A setting without a value gets its default.
    let settings = topic.settings.into_iter().filter_map(|(name, value)| Some((name, value?))).collect();
    let request =
        v1::CreateTopicRequest { name: topic.name, partitions, replicas, validate_only, ..Default::default() };
    (NewTopic { request, settings, nodes, refuses_similar_name: true, fault: layout.err() }, fault)
}

/// Returns the numbers of partitions and of replicas.
fn counts_of(topic: &Creation) -> Result<(u32, u32), Refusal> {
    if !topic.assignments.is_empty() && (topic.partitions, topic.replicas) != (-1, -1) {
        let message = "with an assignment of replicas, the numbers of partitions and replicas must be -1";
        return Err(Refusal::new(KafkaCode::INVALID_REQUEST, message));
    }
    let partitions = count(topic.partitions, KafkaCode::INVALID_PARTITIONS)?;
    Ok((partitions, count(topic.replicas.into(), KafkaCode::INVALID_REPLICATION_FACTOR)?))
}

/// Converts a count: -1 means the server's default, which the controller expects as 0.
fn count(requested: i32, code: KafkaCode) -> Result<u32, Refusal> {
    match requested {
        -1 => Ok(0),
        1.. => Ok(requested.unsigned_abs()),
        _ => Err(Refusal::new(code, format!("{requested} is invalid: use a positive number or -1, the default"))),
    }
}

fn write(body: &mut Writer, version: i16, name: &str, created: &Result<CreatedTopic, Refusal>) {
    let topic = created.as_ref().ok();
    body.text(name);
    if version >= 7 {
        body.topic_id(topic.map_or(TopicId::from_bytes([0; 16]), CreatedTopic::id));
    }
    body.i16(code_of(created));
    body.nullable_text(message_of(created));
    if version >= 5 {
        let number = |count: Option<u32>| count.and_then(|count| i32::try_from(count).ok()).unwrap_or(-1);
        body.i32(number(topic.map(CreatedTopic::partition_count)));
        body.i16(i16::try_from(number(topic.map(CreatedTopic::replicas))).unwrap_or(-1));
        // Never null, because that crashes a widely used client.
        let settings = topic.map(|topic| of_topic(topic.settings()));
        body.structs(settings.unwrap_or_default(), |body, setting| {
            body.text(setting.name);
            body.nullable_text(Some(&setting.value));
            body.bool(setting.is_read_only);
            body.i8(setting.source.number());
            body.bool(false);
        });
    }
}
