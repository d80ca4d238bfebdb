//! `DescribeTopicPartitions`: lists the leaders and replicas of partitions, in pages.
//!
//! Topics are sorted by name, whatever the order in the request, so that a cursor can mark the start of the next page.

use std::collections::BTreeSet;

use highwater_service::topics::TopicView;
use highwater_types::{NodeId, TopicId, TopicPartition};

use super::call::Call;
use super::context::Context;
use super::error::{Refusal, code_of};
use super::metadata::{View, write_nodes};
use super::operations::of_topic;
use super::wire::{Malformed, Reader, Writer};

/// The maximum number of partitions in an answer, whatever the client requests.
const PARTITIONS_MAX: usize = 2_000;

struct Cursor {
    topic: String,
    partition: i32,
}

struct PageRequest {
    /// The requested topics; empty means all.
    topics: BTreeSet<String>,
    partitions_max: usize,
    from: Option<Cursor>,
}

/// A topic with those of its partitions that are on the page.
struct Part {
    name: String,
    found: Result<TopicView, Refusal>,
    partitions: std::ops::Range<usize>,
}

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let request = read(&mut call.body)?;
    let (parts, next) = page(request, context);
    let partitions = parts.iter().flat_map(partitions_of).map(|(at, _)| at).collect();
    let view = View::of(partitions, call.listener.as_deref(), context).await;
    let mut body = call.writer();
    body.i32(0);
    body.structs_in_turns(parts, |body, part| write(body, &part, &view, context)).await;
    match next {
        None => body.i8(-1),
        Some(next) => {
            body.i8(1);
            body.text(&next.topic);
            body.i32(next.partition);
            body.tags();
        }
    }
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader) -> Result<PageRequest, Malformed> {
    let topics = body.structs(Reader::text)?;
    let partitions_max = usize::try_from(body.i32()?).unwrap_or(0).clamp(1, PARTITIONS_MAX);
    // A nullable struct begins with a byte that is negative for null.
    let from = match body.i8()? {
        ..0 => None,
        _ => {
            let cursor = Cursor { topic: body.text()?, partition: body.i32()? };
            body.tags()?;
            Some(cursor)
        }
    };
    body.tags()?;
    Ok(PageRequest { topics: topics.into_iter().collect(), partitions_max, from })
}

/// Returns the topics and partitions of one page, and the start of the next page.
fn page(request: PageRequest, context: &Context) -> (Vec<Part>, Option<Cursor>) {
    let PageRequest { topics, partitions_max: mut left, from } = request;
    let mut parts = Vec::new();
    for (name, found) in find(topics, context) {
        let (first, is_behind) = match &from {
            Some(from) if from.topic == name => (usize::try_from(from.partition).unwrap_or(0), false),
            Some(from) => (0, name < from.topic),
            None => (0, false),
        };
        if is_behind {
            continue;
        }
        let count = found.as_ref().map_or(0, TopicView::partition_count);
        let partitions = first.min(count)..count.min(first.saturating_add(left));
        if left == 0 && count > 0 {
            return (parts, Some(Cursor { topic: name, partition: 0 }));
        }
        left -= partitions.len();
        let end = partitions.end;
        parts.push(Part { name: name.clone(), found, partitions });
        if end < count {
            return (parts, Some(Cursor { topic: name, partition: i32::try_from(end).unwrap_or(i32::MAX) }));
        }
    }
    (parts, None)
}

fn find(names: BTreeSet<String>, context: &Context) -> Vec<(String, Result<TopicView, Refusal>)> {
    if names.is_empty() {
        return context.client.topic_views().into_iter().map(|topic| (topic.name().to_owned(), Ok(topic))).collect();
    }
    let find = |name: String| {
        let found = context.client.topic_view(&name).map_err(Refusal::from);
        (name, found)
    };
    names.into_iter().map(find).collect()
}

/// Returns the partitions on the page, each with the nodes of its replicas.
fn partitions_of(part: &Part) -> Vec<(TopicPartition, &[NodeId])> {
    let all = part.found.iter().flat_map(TopicView::partitions);
    all.skip(part.partitions.start).take(part.partitions.len()).collect()
}

fn write(body: &mut Writer, part: &Part, view: &View, context: &Context) {
    let topic = part.found.as_ref().ok();
    body.i16(code_of(&part.found));
    body.nullable_text(Some(&part.name));
    body.topic_id(topic.map_or(TopicId::from_bytes([0; 16]), TopicView::id));
    body.bool(false);
    body.structs(partitions_of(part), |body, (at, replicas)| {
        view.write_leader(body, at, true);
        view.write_replicas(body, at, replicas);
        // The eligible leader replicas: none, because only replicas with all records can lead. Never null, because that
        // crashes a widely used client.
        body.empty_array();
        body.empty_array();
        write_nodes(body, &view.offline(replicas));
    });
    body.i32(of_topic(true, &part.name, context));
}
