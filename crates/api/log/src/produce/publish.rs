//! Publishes messages that have no partition yet: sorts them into batches, and reports an outcome for each.
//!
//! Invariant: the messages of a partition are stored in their order. After a batch has failed, those behind it in that
//! partition are not sent.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures_util::stream::{self, StreamExt};
use highwater_api_core::error::{ApiError, Result};
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::{ErrorCode, TopicId, TopicName, partitioner};
use ring::digest::{SHA256, digest};

use super::{ProduceCall, outcome_of, plain};
use crate::LogService;

/// The most partitions that one request writes to at the same time.
const PARTITIONS_AT_ONCE: usize = 64;

/// Messages for one topic.
#[derive(Debug)]
pub struct Publish {
    pub topic: String,
    /// The records, each with its partition if the client chose one. Those without a key go to one partition together.
    pub messages: Vec<(Option<u32>, v1::Record)>,
    /// The name under which the request is stored once; empty if it has none.
    pub idempotency_key: String,
    /// The permit for the bytes of the request.
    pub permit: BytePermit,
}

/// The place of a stored message.
#[derive(Clone, Copy, Debug)]
pub struct Published {
    pub topic_id: TopicId,
    pub partition: u32,
    pub offset: u64,
    /// True if an earlier request with the same idempotency key stored it.
    pub is_duplicate: bool,
}

/// Records that go into one batch, with their places in the request.
#[derive(Default)]
struct Batch {
    places: Vec<usize>,
    records: Vec<v1::Record>,
    bytes: usize,
}

impl LogService {
    /// Stores messages, and returns their outcomes in order.
    pub async fn publish(&self, request: Publish) -> Result<Vec<Result<Published>>> {
        let Publish { topic: name, messages, idempotency_key, mut permit } = request;
        let topic = self.router.topic(&TopicName::new(&name)?)?;
        let count = topic.partition_count();
        let bytes_max = topic.settings.message_bytes_max();
        let mut keyless = None;
        let mut by_partition = BTreeMap::<u32, Vec<Batch>>::new();
        for (place, (partition, record)) in messages.into_iter().enumerate() {
            let partition = partition.unwrap_or_else(|| match &record.key {
                Some(key) => partitioner::partition_of(key, count).get(),
                None => {
                    keyless.get_or_insert_with(|| self.state().partition_chooser.keyless(&idempotency_key, count)).get()
                }
            });
            add(by_partition.entry(partition).or_default(), place, record, bytes_max);
        }
        let mut calls = Vec::with_capacity(by_partition.len());
        for (partition, batches) in by_partition {
            let call = |(number, Batch { places, records, bytes })| {
                let request = v1::ProduceRequest {
                    topic: name.clone(),
                    partition: Some(partition),
                    payload: Some(v1::produce_request::Payload::Records(v1::PlainRecords { records })),
                    idempotency_key: key_of_batch(&idempotency_key, number),
                    ..Default::default()
                };
                let permit = permit.split_off(bytes.min(permit.bytes())).ok_or_else(ApiError::shutting_down)?;
                Ok((places, ProduceCall { request, permit }))
            };
            let batches = batches.into_iter().enumerate().map(call).collect::<Result<_>>()?;
            calls.push(Box::pin(self.publish_in_order(topic.id, partition, batches)));
        }
        drop(permit);
        let mut outcomes = stream::iter(calls).buffer_unordered(PARTITIONS_AT_ONCE).concat().await;
        outcomes.sort_unstable_by_key(|(place, _)| *place);
        Ok(outcomes.into_iter().map(|(_, outcome)| outcome).collect())
    }

    async fn publish_in_order(
        &self,
        topic_id: TopicId,
        partition: u32,
        batches: Vec<(Vec<usize>, ProduceCall)>,
    ) -> Vec<(usize, Result<Published>)> {
        let mut outcomes = Vec::new();
        let mut is_held_up = false;
        for (places, call) in batches {
            let ack = match is_held_up {
                true => Err(ApiError::new(ErrorCode::LeaderUnavailable, "not sent, because an earlier message failed")),
                false => self.produce(call).await.and_then(outcome_of),
            };
            // A message that can never be stored holds nothing up.
            is_held_up = ack.as_ref().is_err_and(|error| error.code.is_retryable());
            outcomes.extend((0..).zip(places).map(|(delta, place)| {
                let published = ack.clone().map(|ack| Published {
                    topic_id,
                    partition,
                    offset: ack.base_offset.unwrap_or_default().get() + delta,
                    is_duplicate: ack.duplicate,
                });
                (place, published)
            }));
        }
        outcomes
    }
}

fn add(batches: &mut Vec<Batch>, place: usize, record: v1::Record, bytes_max: usize) {
    let bytes = plain::bytes_at_most(&record);
    if batches.last().is_none_or(|last| highwater_types::batch::HEADER_BYTES + last.bytes + bytes > bytes_max) {
        batches.push(Batch::default());
    }
    if let Some(batch) = batches.last_mut() {
        batch.places.push(place);
        batch.records.push(record);
        batch.bytes += bytes;
    }
}

/// Returns the idempotency key of one of the batches that a request has for a partition.
fn key_of_batch(key: &str, number: usize) -> String {
    match key.is_empty() || number == 0 {
        true => key.to_owned(),
        false => format!("{}/{number}", BASE64_STANDARD.encode(digest(&SHA256, key.as_bytes()))),
    }
}
