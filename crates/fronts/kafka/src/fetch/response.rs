//! Writes the answer to a fetch: small headers, and between them records as they are in the log.

use std::sync::Arc;

use bytes::Bytes;
use highwater_service::{Fetch, FetchTopic, Fetched, FetchedPartition, Rejection};

use super::session::NO_SESSION;
use crate::context::node_number;
use crate::error::{KafkaCode, Refusal};
use crate::rejection::rejected;
use crate::wire::Writer;

/// The client keeps reading from this node.
const NO_PREFERRED_REPLICA: i32 = -1;

/// Writes an answer with only an error code.
pub(super) fn refused(mut body: Writer, version: i16, code: KafkaCode) -> Writer {
    write_head(&mut body, version, 0, code, NO_SESSION);
    body.empty_array();
    body.tags();
    body
}

/// Writes the answer to a request without a session.
pub(super) fn found(
    mut body: Writer,
    version: i16,
    throttle_ms: i32,
    request: &Fetch,
    results: Vec<Result<Fetched, Rejection>>,
) -> Writer {
    write_head(&mut body, version, throttle_ms, KafkaCode::NONE, NO_SESSION);
    let mut results = results.into_iter();
    body.structs(&request.topics, |body, (topic, partitions)| {
        body.topic(topic);
        body.structs(partitions.iter().zip(results.by_ref()), |body, (partition, result)| {
            write_partition(body, version, partition.partition, result.map_err(rejected));
        });
    });
    body.tags();
    body
}

/// Writes the answer to a request in a session.
pub(super) fn changed(
    mut body: Writer,
    version: i16,
    throttle_ms: i32,
    session_id: i32,
    changes: Vec<FetchedPartition>,
) -> Writer {
    write_head(&mut body, version, throttle_ms, KafkaCode::NONE, session_id);
    let by_topic = changes.chunk_by(|one, next| one.topic == next.topic);
    let topics: Vec<(Arc<FetchTopic>, usize)> =
        by_topic.filter_map(|same| Some((Arc::clone(&same.first()?.topic), same.len()))).collect();
    let mut changes = changes.into_iter();
    body.structs(topics, |body, (topic, count)| {
        body.topic(&topic);
        body.structs(changes.by_ref().take(count), |body, change| {
            write_partition(body, version, change.partition, change.result.map_err(rejected));
        });
    });
    body.tags();
    body
}

fn write_head(body: &mut Writer, version: i16, throttle_ms: i32, code: KafkaCode, session_id: i32) {
    body.i32(throttle_ms);
    if version >= 7 {
        body.i16(code.number());
        body.i32(session_id);
    }
}

fn write_partition(body: &mut Writer, version: i16, partition: i32, result: Result<Fetched, Refusal>) {
    body.i32(partition);
    body.i16(result.as_ref().map_or_else(|refusal| refusal.code.in_fetch(), |_| KafkaCode::NONE).number());
    let (high_watermark, log_start) = match &result {
        Ok(read) => (read.high_watermark.to_wire(), read.log_start.to_wire()),
        Err(_) => (-1, -1),
    };
    body.i64(high_watermark);
    body.i64(result.as_ref().map_or(-1, |read| read.last_stable.to_wire()));
    if version >= 5 {
        body.i64(log_start);
    }
    body.structs(result.as_ref().map_or(&[][..], |read| &read.aborted), |body, (producer, first_offset)| {
        body.i64(producer.get());
        body.i64(first_offset.to_wire());
    });
    if version >= 11 {
        body.i32(result.as_ref().ok().and_then(|read| read.other_node).map_or(NO_PREFERRED_REPLICA, node_number));
    }
    // Empty but never null, because clients drop the whole answer for a null.
    let batches: Vec<Bytes> = result.map(|read| read.batches).unwrap_or_default();
    body.slices(batches);
}
