//! `ListPartitionReassignments`: lists the partitions that are moving, with their old and new nodes.

use std::collections::{BTreeMap, HashSet};

use highwater_service::topics::Reassignment;

use super::call::Call;
use super::context::{Context, partition_number};
use super::error::{code_of, message_of};
use super::fault::cluster_refusal;
use super::metadata::write_nodes;
use super::wire::{Malformed, Reader, Writer};

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let _timeout_ms = call.body.i32()?;
    let topics = call.body.nullable_array(Reader::topic_partitions)?;
    call.body.tags()?;
    let named = topics.iter().flatten().flat_map(|(topic, all)| all.iter().map(|number| (topic.as_str(), *number)));
    let named: HashSet<(&str, i32)> = named.collect();
    let checked = context.client.list_reassignments().map_err(cluster_refusal);
    let mut moving: BTreeMap<String, Vec<&Reassignment>> = BTreeMap::new();
    for one in checked.iter().flatten() {
        if topics.is_none() || named.contains(&(one.topic.as_str(), partition_number(one.id.partition))) {
            moving.entry(one.topic.to_string()).or_default().push(one);
        }
    }
    let mut body = call.writer();
    body.i32(0);
    body.i16(code_of(&checked));
    body.nullable_text(message_of(&checked));
    body.topics(moving, |body, moving| {
        body.i32(partition_number(moving.id.partition));
        // All current and future replicas, the future ones first.
        write_nodes(body, &[moving.target.as_slice(), &moving.removed].concat());
        write_nodes(body, &moving.added);
        write_nodes(body, &moving.removed);
    });
    body.tags();
    Ok(body)
}
