//! `OffsetCommit` and `TxnOffsetCommit`: commit the offsets of a consumer group.

use std::collections::HashMap;

use highwater_service::error::ApiError;
use highwater_service::kafka_groups::{OffsetAndMetadata, OffsetCommitRequest, OffsetError};
use highwater_service::transactions::Producer;
use highwater_types::{ErrorCode, LeaderEpoch, Offset, Operation, TopicPartition};

use super::{coordinator, identity, refused};
use crate::api::Api;
use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::transactions::{self, read_producer};
use crate::wire::{ByTopic, Malformed, Reader, Writer};

/// The request, except for its offsets.
struct Fields {
    group: String,
    generation: i32,
    member: String,
    instance: Option<String>,
    retention_ms: i64,
    within: Option<InTransaction>,
}

struct InTransaction {
    id: String,
    producer: Producer,
    may_add: bool,
}

struct Partition {
    index: i32,
    offset: i64,
    epoch: i32,
    metadata: Option<String>,
}

/// The id of a partition in a commit, or why the commit is invalid.
type Located = (i32, Result<TopicPartition, Refusal>);

type Offsets = Vec<(TopicPartition, OffsetAndMetadata)>;

/// The partitions whose offset was refused.
type Refusals = HashMap<TopicPartition, Refusal>;

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let (version, is_transactional) = (call.version, call.api == Api::TxnOffsetCommit);
    let read = if is_transactional { read_in_transaction } else { read };
    let (fields, topics) = read(&mut call.body, version)?;
    let (located, offsets) = locate(topics, context);
    let committed = commit(&fields, offsets, context).await;
    let mut body = call.writer();
    if version >= 3 || is_transactional {
        body.i32(0);
    }
    body.topics(located, |body, (partition, located)| {
        body.i32(partition);
        body.i16(code_of(&located.and_then(|at| result_of(&committed, at))));
    });
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<(Fields, ByTopic<Partition>), Malformed> {
    let (group, generation, member) = (body.text()?, body.i32()?, body.text()?);
    let instance = if version >= 7 { body.nullable_text()? } else { None };
    let retention_ms = if (2..=4).contains(&version) { body.i64()? } else { -1 };
    Ok((Fields { group, generation, member, instance, retention_ms, within: None }, read_offsets(body, version >= 6)?))
}

fn read_in_transaction(body: &mut Reader, version: i16) -> Result<(Fields, ByTopic<Partition>), Malformed> {
    let (id, group, producer) = (body.text()?, body.text()?, read_producer(body)?);
    let (generation, member, instance) =
        if version >= 3 { (body.i32()?, body.text()?, body.nullable_text()?) } else { (-1, String::new(), None) };
    let within = Some(InTransaction { id, producer, may_add: version >= 5 });
    Ok((Fields { group, generation, member, instance, retention_ms: -1, within }, read_offsets(body, version >= 2)?))
}

fn read_offsets(body: &mut Reader, has_epochs: bool) -> Result<ByTopic<Partition>, Malformed> {
    let topics = body.topics(|body| {
        let (index, offset) = (body.i32()?, body.i64()?);
        let epoch = if has_epochs { body.i32()? } else { -1 };
        Ok(Partition { index, offset, epoch, metadata: body.nullable_text()? })
    })?;
    body.tags()?;
    Ok(topics)
}

/// Finds the partitions, and returns the offsets of those that exist.
fn locate(topics: ByTopic<Partition>, context: &Context) -> (ByTopic<Located>, Offsets) {
    let mut offsets = Vec::new();
    let mut locate = |topic: &str, partition: Partition| {
        let at = context.partition_at(Operation::Read, topic, partition.index)?;
        let negative = || ApiError::new(ErrorCode::OffsetOutOfRange, "an offset cannot be negative");
        let offset = Offset::from_wire(partition.offset).ok_or_else(negative)?;
        let leader_epoch = Some(partition.epoch).filter(|epoch| *epoch >= 0).map(LeaderEpoch::new);
        let metadata = partition.metadata.unwrap_or_default();
        offsets.push((at, OffsetAndMetadata { offset, leader_epoch, metadata }));
        Ok(at)
    };
    let mut located = Vec::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let of_topic = partitions.into_iter().map(|partition| (partition.index, locate(&topic, partition))).collect();
        located.push((topic, of_topic));
    }
    (located, offsets)
}

async fn commit(fields: &Fields, offsets: Offsets, context: &Context) -> Result<Refusals, Refusal> {
    let (group, coordinator) = coordinator(context, Operation::Read, &fields.group).await?;
    // Without a generation the commit is not made as a member, whatever member id the request has.
    let member = || identity(&fields.member, fields.instance.as_deref(), fields.generation);
    let by = (fields.generation >= 0).then(member).transpose()?;
    let retention_ms = u64::try_from(fields.retention_ms).ok();
    let within = match &fields.within {
        Some(InTransaction { id, producer, may_add }) => {
            let joined = context.service.join_offsets(id, *producer, &group, *may_add).await;
            Some(joined.map_err(transactions::refused(false))?)
        }
        None => None,
    };
    let request = OffsetCommitRequest { group, by, retention_ms, offsets, is_beginning: false };
    match coordinator.commit_offsets(request, within).await {
        Ok(refused) => Ok(refused.into_iter().map(|refused| (refused.at, refusal_of(refused.error))).collect()),
        // For Kafka's clients the group is fine, but they are not among its members.
        Err(failure) if failure.code == ErrorCode::GroupNotEmpty => {
            Err(Refusal::new(KafkaCode::UNKNOWN_MEMBER_ID, failure.message))
        }
        Err(failure) => Err(refused(failure)),
    }
}

fn refusal_of(error: OffsetError) -> Refusal {
    match error {
        OffsetError::MetadataTooLarge { .. } => Refusal::new(KafkaCode::OFFSET_METADATA_TOO_LARGE, error.to_string()),
        OffsetError::Subscribed { .. } => refused(error),
    }
}

fn result_of(committed: &Result<Refusals, Refusal>, at: TopicPartition) -> Result<(), Refusal> {
    match committed {
        Ok(refused) => refused.get(&at).map_or(Ok(()), |refusal| Err(refusal.clone())),
        Err(refusal) => Err(refusal.clone()),
    }
}
