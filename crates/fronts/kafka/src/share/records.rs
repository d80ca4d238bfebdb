//! `ShareFetch` and `ShareAcknowledge`, which is the same request without the fields for new records.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_service::{
    AckBatch, AckKind, ApiError, Decoded, ShareAnswer, ShareEpoch, ShareFetch, SharePartition, ShareRequest,
    ShareResult, ShareSessions,
};
use highwater_types::TopicId;

use crate::api::Api;
use crate::call::{Call, throttle_ms};
use crate::context::Context;
use crate::error::{KafkaCode, Refusal, code_of, message_of};
use crate::rejection::rejected;
use crate::wire::{Malformed, Reader, Writer};

/// The values of `share.acquire.mode`.
const BATCH_OPTIMIZED: i8 = 0;
const RECORD_LIMIT: i8 = 1;

/// The first offset, the last offset, and the types.
type RawBatch = (i64, i64, Bytes);

pub(crate) async fn answer(
    mut call: Call,
    context: &Context,
    sessions: &mut ShareSessions,
) -> Result<Writer, Malformed> {
    let is_fetch = call.api == Api::ShareFetch;
    let result = match read(&mut call.body, call.version, is_fetch)? {
        Ok(mut request) => {
            if let Some(fetch) = &mut request.fetch {
                fetch.wait = fetch.wait.min(call.wait_max);
            }
            context.client.share_records(sessions, &request).await.map_err(rejected)
        }
        Err(error) => Err(error.into()),
    };
    let mut body = call.writer();
    body.i32(throttle_ms(&context.client));
    body.i16(code_of(&result));
    body.nullable_text(message_of(&result));
    let ShareAnswer { lock_ms, partitions } = result.unwrap_or(ShareAnswer { lock_ms: 0, partitions: BTreeMap::new() });
    if is_fetch || call.version >= 2 {
        body.i32(i32::try_from(lock_ms).unwrap_or(i32::MAX));
    }
    let mut topics: BTreeMap<TopicId, Vec<(i32, ShareResult)>> = BTreeMap::new();
    for ((topic, partition), result) in partitions {
        topics.entry(topic).or_default().push((partition, result));
    }
    body.structs(topics, |body, (topic, partitions)| {
        body.topic_id(topic);
        body.structs(partitions, |body, (partition, result)| write_partition(body, is_fetch, partition, result));
    });
    // The addresses of other leaders.
    body.empty_array();
    body.tags();
    Ok(body)
}

fn read(body: &mut Reader, version: i16, is_fetch: bool) -> Result<Decoded<ShareRequest>, Malformed> {
    let (group, member) = (body.nullable_text()?, body.nullable_text()?.unwrap_or_default());
    let epoch = match body.i32()? {
        0 => ShareEpoch::Open,
        -1 => ShareEpoch::Close,
        epoch => ShareEpoch::Next(epoch),
    };
    let mut fetch = is_fetch.then(|| read_limits(body)).transpose()?;
    let mode = if is_fetch && version >= 2 { body.i8()? } else { BATCH_OPTIMIZED };
    let renews = version >= 2 && body.bool()?;
    let mut named = read_partitions(body)?;
    if let Some(fetch) = &mut fetch {
        let forgotten = body.structs(|body| {
            let topic = body.topic_id()?;
            body.array(|body| Ok((topic, body.i32()?)))
        })?;
        (fetch.added, fetch.forgotten) = (named.keys().copied().collect(), forgotten.concat());
        fetch.completes_batch = mode == BATCH_OPTIMIZED;
        named.retain(|_, batches| !batches.is_empty());
    }
    body.tags()?;
    let asks_for_records =
        |fetch: &ShareFetch| !fetch.wait.is_zero() || [fetch.bytes_min, fetch.bytes_max, fetch.records_max] != [0; 3];
    Ok(match group {
        None => Err(ApiError::invalid("the request names no group")),
        _ if ![BATCH_OPTIMIZED, RECORD_LIMIT].contains(&mode) => {
            Err(ApiError::invalid(format!("the acquire mode must be 0 or 1, not {mode}")))
        }
        _ if renews && fetch.as_ref().is_some_and(asks_for_records) => {
            Err(ApiError::invalid("a fetch that renews locks must set its wait and its limits to 0"))
        }
        Some(group) => {
            let decode = |batches: Vec<RawBatch>| batches.into_iter().map(|batch| ack_batch(batch, renews)).collect();
            let acks = named.into_iter().map(|(partition, batches)| (partition, decode(batches))).collect();
            Ok(ShareRequest { group, member, epoch, acks, fetch })
        }
    })
}

fn read_limits(body: &mut Reader) -> Result<ShareFetch, Malformed> {
    let wait = Duration::from_millis(body.size()? as u64);
    let (bytes_min, bytes_max, records_max) = (body.size()?, body.size()?, body.size()?);
    // A hint for brokers that keep one lock for a batch. Here each record has its own.
    let _batch_size = body.i32()?;
    Ok(ShareFetch { records_max, bytes_max, bytes_min, wait, ..ShareFetch::default() })
}

fn read_partitions(body: &mut Reader) -> Result<BTreeMap<SharePartition, Vec<RawBatch>>, Malformed> {
    let mut named: BTreeMap<SharePartition, Vec<RawBatch>> = BTreeMap::new();
    body.structs(|body| {
        let topic = body.topic_id()?;
        body.structs(|body| {
            let batches = named.entry((topic, body.i32()?)).or_default();
            // An array of `int8` has the encoding of bytes.
            batches.extend(body.structs(|body| Ok((body.i64()?, body.i64()?, body.bytes()?)))?);
            Ok(())
        })
    })?;
    Ok(named)
}

fn ack_batch((first, last, types): RawBatch, renews: bool) -> Decoded<AckBatch> {
    let kind = |number: &u8| match number {
        0 => Ok(AckKind::Gap),
        1 => Ok(AckKind::Accept),
        2 => Ok(AckKind::Release),
        3 => Ok(AckKind::Reject),
        4 if renews => Ok(AckKind::Renew),
        _ => Err(ApiError::invalid(format!(
            "an acknowledgement's type must be 0 to 3, or 4 with IsRenewAck, not {number}"
        ))),
    };
    Ok(AckBatch { first, last, kinds: types.iter().map(kind).collect::<Decoded<_>>()? })
}

fn write_partition(body: &mut Writer, is_fetch: bool, partition: i32, result: ShareResult) {
    body.i32(partition);
    if is_fetch {
        write_error(body, result.fetch_error.map(rejected), KafkaCode::in_share_fetch);
    }
    write_error(body, result.ack_error.map(rejected), |code| code);
    // No leader and no epoch: the client finds them with `Metadata`.
    body.i32(-1);
    body.i32(-1);
    body.tags();
    if is_fetch {
        body.slices(result.batches);
        body.structs(result.locked, |body, locked| {
            body.i64(locked.offsets.start.to_wire());
            body.i64(locked.offsets.end.to_wire() - 1);
            body.i16(i16::try_from(locked.delivery_count).unwrap_or(i16::MAX));
        });
    }
}

fn write_error(body: &mut Writer, refusal: Option<Refusal>, translate: fn(KafkaCode) -> KafkaCode) {
    let (code, message) = refusal.map(|refusal| (translate(refusal.code), refusal.message)).unzip();
    body.i16(code.unwrap_or(KafkaCode::NONE).number());
    body.nullable_text(message.as_deref());
}
