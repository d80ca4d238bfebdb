//! `OffsetFetch`: returns the committed offsets of consumer groups.
//!
//! For a group that does not exist, every offset is -1 and the answer is no error. Clients rely on this.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use highwater_service::kafka_groups::CommittedOffset;
use highwater_service::topics;
use highwater_types::{LeaderEpoch, Offset, Operation, TopicPartition};

use super::{coordinator, refused};
use crate::call::Call;
use crate::context::{Context, partition_number};
use crate::error::{KafkaCode, Refusal, code_of};
use crate::wire::{ByTopic, Malformed, Reader, Writer};

struct Group {
    id: String,
    /// The requested partitions; `None` means all.
    topics: Option<ByTopic<i32>>,
}

/// The offsets, or the code of a topic that the client may not see.
type Offsets = ByTopic<(i32, Result<Option<CommittedOffset>, KafkaCode>)>;

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (groups, needs_stable) = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(groups.len());
    for group in groups {
        let found = find(&group, needs_stable, context).await;
        let found = found.map_err(|refusal| Refusal { code: refusal.code.in_offset_fetch(), ..refusal });
        results.push((group, found));
    }
    let mut body = call.writer();
    if version >= 3 {
        body.i32(0);
    }
    match version >= 8 {
        true => body.structs(results, |body, (group, found)| {
            body.text(&group.id);
            let code = code_of(&found);
            write_topics(body, version, group, found);
            body.i16(code);
        }),
        false => results.into_iter().for_each(|(group, found)| {
            let code = code_of(&found);
            write_topics(&mut body, version, group, found);
            if version >= 2 {
                body.i16(code);
            }
        }),
    }
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16) -> Result<(Vec<Group>, bool), Malformed> {
    let groups = match version >= 8 {
        true => body.structs(read_group)?,
        false => vec![read_group(body)?],
    };
    let needs_stable = version >= 7 && body.bool()?;
    body.tags()?;
    Ok((groups, needs_stable))
}

fn read_group(body: &mut Reader) -> Result<Group, Malformed> {
    Ok(Group { id: body.text()?, topics: body.nullable_array(Reader::topic_partitions)? })
}

async fn find(group: &Group, needs_stable: bool, context: &Context) -> Result<Offsets, Refusal> {
    let (id, coordinator) = coordinator(context, Operation::Describe, &group.id).await?;
    let partitions = group.topics.as_ref().map(|topics| context.existing(topics).collect());
    let unstable =
        if needs_stable { coordinator.unstable_offsets(&id).await.map_err(refused)? } else { BTreeSet::new() };
    let offsets = coordinator.fetch_offsets(id, partitions).await.map_err(refused)?;
    let Some(topics) = &group.topics else { return Ok(by_topic(offsets, &unstable, context)) };
    let mut known: HashMap<TopicPartition, CommittedOffset> =
        offsets.into_iter().filter_map(|(at, offset)| Some((at, offset?))).collect();
    let mut found = Offsets::with_capacity(topics.len());
    for (topic, partitions) in topics {
        let offset = |partition: &i32| {
            let found = match context.partition_at(Operation::Describe, topic, *partition) {
                Ok(at) => if_stable(&unstable, at, known.remove(&at)),
                Err(refusal) if refusal.code == KafkaCode::TOPIC_AUTHORIZATION_FAILED => Err(refusal.code),
                // A partition that does not exist has no offset.
                Err(_) => Ok(None),
            };
            (*partition, found)
        };
        found.push((topic.clone(), partitions.iter().map(offset).collect()));
    }
    Ok(found)
}

/// Returns all offsets of a group in the topics that the client may see.
fn by_topic(
    offsets: Vec<(TopicPartition, Option<CommittedOffset>)>,
    unstable: &BTreeSet<TopicPartition>,
    context: &Context,
) -> Offsets {
    let mut found: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (at, offset) in offsets {
        if let Ok(topic) = topics::find_by_id(&context.service, Operation::Describe, at.topic) {
            found
                .entry(topic.name.to_string())
                .or_default()
                .push((partition_number(at.partition), if_stable(unstable, at, offset)));
        }
    }
    found.into_iter().collect()
}

fn if_stable<T>(unstable: &BTreeSet<TopicPartition>, at: TopicPartition, offset: T) -> Result<T, KafkaCode> {
    if unstable.contains(&at) { Err(KafkaCode::UNSTABLE_OFFSET_COMMIT) } else { Ok(offset) }
}

fn write_topics(body: &mut Writer, version: i16, group: Group, found: Result<Offsets, Refusal>) {
    // Older versions report a failure with each partition.
    let code = found.as_ref().map_or_else(|refusal| refusal.code, |_| KafkaCode::NONE);
    let without_offsets =
        |(topic, partitions): (String, Vec<i32>)| (topic, partitions.into_iter().map(|one| (one, Ok(None))).collect());
    let found = found.unwrap_or_else(|_| group.topics.unwrap_or_default().into_iter().map(without_offsets).collect());
    body.topics(found, |body, (partition, offset)| {
        let code = offset.as_ref().err().copied().unwrap_or(code);
        let offset = offset.ok().flatten();
        body.i32(partition);
        body.i64(offset.as_ref().map_or(-1, |offset| Offset::to_wire(offset.offset)));
        if version >= 5 {
            let epoch = offset.as_ref().and_then(|offset| offset.leader_epoch);
            body.i32(epoch.map_or(-1, LeaderEpoch::get));
        }
        body.nullable_text(Some(offset.as_ref().map_or("", |offset| &offset.metadata)));
        body.i16(code.number());
    });
}
