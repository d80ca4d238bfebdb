//! `OffsetFetch`: returns the committed offsets of consumer groups.
//!
//! For a group that does not exist, every offset is -1 and the answer is no error. Clients rely on this.

use std::collections::{BTreeMap, BTreeSet};

use highwater_service::{GroupFetch, GroupOffsets, MemberIds, Membership};
use highwater_types::LeaderEpoch;
use tokio::task::coop::consume_budget;

use crate::call::Call;
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

pub(crate) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let (groups, needs_stable) = read(&mut call.body, version)?;
    let mut results = Vec::with_capacity(groups.len());
    for group in groups {
        consume_budget().await;
        let found = context.client.fetch_group_offsets(&group, needs_stable).await;
        let found =
            found.map_err(rejected).map_err(|refusal| Refusal { code: refusal.code.in_offset_fetch(), ..refusal });
        results.push((group, found));
    }
    let mut body = call.writer();
    if version >= 3 {
        body.i32(0);
    }
    match version >= 8 {
        true => body.structs(results, |body, (group, found)| {
            body.text(&group.group);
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

fn read(body: &mut Reader, version: i16) -> Result<(Vec<GroupFetch>, bool), Malformed> {
    let groups = match version >= 8 {
        true => body.structs(|body| read_group(body, version))?,
        false => vec![read_group(body, version)?],
    };
    let needs_stable = version >= 7 && body.bool()?;
    body.tags()?;
    Ok((without_repetitions(groups), needs_stable))
}

/// Asks for each offset once, and for all offsets of a group once. An offset may have 4 KiB of metadata.
fn without_repetitions(mut groups: Vec<GroupFetch>) -> Vec<GroupFetch> {
    let mut whole = BTreeSet::new();
    groups.retain(|group| group.topics.is_some() || whole.insert(group.group.clone()));
    let mut seen = BTreeMap::<_, BTreeMap<_, BTreeSet<i32>>>::new();
    for group in &mut groups {
        let of_group = seen.entry(group.group.clone()).or_default();
        for (topic, partitions) in group.topics.iter_mut().flatten() {
            let of_topic = of_group.entry(topic.clone()).or_default();
            partitions.retain(|partition| of_topic.insert(*partition));
        }
    }
    groups
}

fn read_group(body: &mut Reader, version: i16) -> Result<GroupFetch, Malformed> {
    let (group, lists_ids) = (body.text()?, version >= 10);
    let (member, generation) = if version >= 9 { (body.nullable_text()?, body.i32()?) } else { (None, -1) };
    let ids = member.filter(|member| !member.is_empty()).map(|member| MemberIds { member, instance: None });
    let topics = body.nullable_array(|body| {
        let topic = (body.topic(lists_ids)?, body.array(Reader::i32)?);
        body.tags().map(|()| topic)
    })?;
    Ok(GroupFetch { group, by: ids.map(|ids| Membership { ids, generation }), topics, lists_ids })
}

fn write_topics(body: &mut Writer, version: i16, group: GroupFetch, found: Result<GroupOffsets, Refusal>) {
    // Older versions report a failure with each partition.
    let code = found.as_ref().map_or_else(|refusal| refusal.code, |_| KafkaCode::NONE);
    let without_offsets =
        |(topic, partitions): (_, Vec<i32>)| (topic, partitions.into_iter().map(|one| (one, Ok(None))).collect());
    let found = found.unwrap_or_else(|_| group.topics.unwrap_or_default().into_iter().map(without_offsets).collect());
    body.structs(found, |body, (topic, partitions)| {
        body.topic(&topic);
        body.structs(partitions, |body, (partition, offset)| {
            let (code, offset) = match offset {
                Ok(offset) => (code, offset),
                Err(rejection) => (rejected(rejection).code, None),
            };
            body.i32(partition);
            body.i64(offset.as_ref().map_or(-1, |offset| offset.offset));
            if version >= 5 {
                let epoch = offset.as_ref().and_then(|offset| offset.leader_epoch);
                body.i32(epoch.map_or(-1, LeaderEpoch::get));
            }
            body.nullable_text(Some(offset.as_ref().map_or("", |offset| &offset.metadata)));
            body.i16(code.number());
        });
    });
}
