//! `ListPartitionReassignments`: lists the partitions that are moving, with their old and new nodes.

use std::collections::{BTreeMap, BTreeSet};

use highwater_service::topics::{Assignment, cluster};
use highwater_types::{NodeId, Operation, TopicPartition};

use super::call::Call;
use super::context::{Context, partition_number};
use super::error::{code_of, message_of};
use super::metadata::write_nodes;
use super::wire::{Malformed, Reader, Writer};

/// A moving partition.
struct Moving {
    partition: i32,
    /// All current and future replicas, the future ones first.
    replicas: Vec<NodeId>,
    added: Vec<NodeId>,
    removed: Vec<NodeId>,
}

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let _timeout_ms = call.body.i32()?;
    let topics = call.body.nullable_array(Reader::topic_partitions)?;
    call.body.tags()?;
    let requested = topics.map(|topics| context.existing(&topics).collect());
    let checked = context.check_cluster(Operation::Describe);
    let moving = if checked.is_ok() { moving(requested.as_ref(), context) } else { BTreeMap::new() };
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&checked));
    body.nullable_text(message_of(&checked));
    body.topics(moving, |body, moving| {
        body.i32(moving.partition);
        write_nodes(body, &moving.replicas);
        write_nodes(body, &moving.added);
        write_nodes(body, &moving.removed);
    });
    body.tags();
    Ok(body)
}

/// Returns the requested partitions that are moving, by topic; `None` means all.
fn moving(requested: Option<&BTreeSet<TopicPartition>>, context: &Context) -> BTreeMap<String, Vec<Moving>> {
    let mut found: BTreeMap<String, Vec<Moving>> = BTreeMap::new();
    for (at, topic, assignment) in cluster::metadata(&context.service).partitions() {
        if assignment.is_moving() && !topic.is_internal() && requested.is_none_or(|requested| requested.contains(&at)) {
            found.entry(topic.name.to_string()).or_default().push(of(partition_number(at.partition), assignment));
        }
    }
    found
}

fn of(partition: i32, assignment: &Assignment) -> Moving {
    let wanted = assignment.target_replicas();
    let removed: Vec<NodeId> = assignment.replicas.iter().copied().filter(|node| !wanted.contains(node)).collect();
    let replicas = wanted.iter().chain(&removed).copied().collect();
    Moving { partition, replicas, added: assignment.added().collect(), removed }
}
