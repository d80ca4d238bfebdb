//! `DescribeLogDirs`: returns the disk usage of this node's replicas. A node has one data directory.

use std::collections::BTreeMap;

use highwater_service::topics::ReplicaUsage;

use super::call::Call;
use super::context::{Context, partition_number};
use super::error::{KafkaCode, code_of};
use super::fault::cluster_refusal;
use super::wire::{Malformed, Reader, Writer};

pub(super) fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let version = call.version;
    let topics = call.body.nullable_array(Reader::topic_partitions)?;
    call.body.tags()?;
    // Partitions that do not exist are left out of the answer; `None` requests all.
    let requested = topics.map(|topics| context.visible_partitions(&topics));
    let checked = context.client.disk_usage().map_err(cluster_refusal);
    // Without the permission, the answer has no directory.
    let disk = checked.as_ref().ok();
    let mut by_topic: BTreeMap<String, Vec<ReplicaUsage>> = BTreeMap::new();
    for replica in disk.iter().flat_map(|disk| &disk.replicas) {
        if requested.as_ref().is_none_or(|requested| requested.contains(&replica.id)) {
            by_topic.entry(replica.topic.to_string()).or_default().push(replica.clone());
        }
    }
    let mut body = call.writer();
    body.i32(0);
    if version >= 3 {
        body.i16(code_of(&checked));
    }
    body.structs(disk.map(|disk| (disk, by_topic)), |body, (disk, by_topic)| {
        body.i16(KafkaCode::NONE.number());
        body.text(&context.front.options.data_dir.to_string_lossy());
        body.topics(by_topic, |body, replica| {
            body.i32(partition_number(replica.id.partition));
            body.i64(number(replica.size_bytes));
            body.i64(number(replica.lag_records));
            // A replica never moves between directories.
            body.bool(false);
        });
        if version >= 4 {
            body.i64(number(disk.total_bytes));
            body.i64(number(disk.free_bytes));
        }
        if version >= 5 {
            // Kafka calls such a directory cordoned.
            body.bool(disk.is_leaving);
        }
    });
    body.tags();
    Ok(body)
}

fn number(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}
