//! Stores records that their leader deduplicates: those of FIFO queues, and the copies that leave another queue.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_api_core::Result;
use highwater_api_relay::Proto;
use highwater_api_relay::protocol::Stored;
use highwater_metadata::{SqsQueue, Topic};
use highwater_proto::v1;
use highwater_types::queue::headers::{QUEUE, queue_address};
use highwater_types::{PartitionId, partitioner};
use ring::digest::{SHA256, digest};

use super::record;
use crate::{QueueService, Store};

/// Where a record is stored.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    pub partition: PartitionId,
    pub offset: u64,
}

/// The position of a record and, if it is a duplicate, its original without the value.
pub type Outcome = (Position, Option<v1::Record>);

/// Marks a record for an attached queue, so that the other queues of its topic pass over it.
pub fn address_to(queue: &SqsQueue, topic: &Topic, record: &mut v1::Record) {
    if queue.is_attached() {
        record.headers.push(record::header(QUEUE, queue_address(topic.name.as_str(), queue.group())));
    }
}

/// Returns the key under which a record is stored once.
pub fn key_of(scope: &str, id: &str) -> Bytes {
    // No idempotency key of another protocol has this byte, and no id has a space.
    let text = [b"\xFF", scope.as_bytes(), b" ", id.as_bytes()].concat();
    Bytes::copy_from_slice(digest(&SHA256, &text).as_ref())
}

impl QueueService {
    /// Has the leaders store records unless they know their keys. A repetition goes to the partition of its original.
    pub async fn store_once(
        &self,
        queue: &SqsQueue,
        records: Vec<(Bytes, v1::Record)>,
        is_move: bool,
        tells_originals: bool,
    ) -> Result<Vec<Outcome>> {
        let worker = self.sqs_worker(queue)?;
        let mut outcomes = vec![Outcome::default(); records.len()];
        let mut parts = BTreeMap::<PartitionId, (Vec<_>, Vec<_>)>::new();
        for ((key, record), outcome) in records.into_iter().zip(&mut outcomes) {
            let partition =
                partitioner::partition_of(record.key.as_ref().unwrap_or(&key), worker.topic.partition_count());
            parts.entry(partition).or_default().extend([((key, Proto(record)), outcome)]);
        }
        let mut calls = Vec::new();
        let mut waiting = Vec::new();
        for (partition, (records, outcomes)) in parts {
            calls.push(worker.call(partition.get(), Store { records, is_move, tells_originals }));
            waiting.push((partition, outcomes));
        }
        for (reply, (partition, outcomes)) in join_all(calls).await.into_iter().zip(waiting) {
            let reply = reply?;
            for (outcome, offset) in outcomes.into_iter().zip(reply.offsets) {
                let original = reply.originals.iter().find(|original| original.0.offset.unsigned_abs() == offset);
                *outcome = (Position { partition, offset }, original.map(|original| original.0.clone()));
            }
        }
        Ok(outcomes)
    }

    /// Stores the copies of records from one partition of another queue. A move that is repeated within five minutes
    /// stores no second one.
    pub async fn store_copies(
        &self,
        source: &SqsQueue,
        partition: PartitionId,
        target: &SqsQueue,
        copies: Vec<v1::Record>,
    ) -> Result<()> {
        let topic = self.sqs_topic(target)?;
        let scope = match partition.get() {
            0 => format!("from {}", source.topic),
            number => format!("from {}/{number}", source.topic),
        };
        let keyed = |copy: v1::Record| {
            let key = key_of(&scope, &copy.offset.to_string());
            let mut copy = if source.is_adopted { record::without_sender(copy) } else { copy };
            address_to(target, &topic, &mut copy);
            (key, copy)
        };
        self.store_once(target, copies.into_iter().map(keyed).collect(), true, false).await.map(drop)
    }

    /// Does the same, and returns an outcome for each. One copy that the target cannot take fails a whole call, so they are
    /// then stored one by one.
    pub(crate) async fn store_each(
        &self,
        source: &SqsQueue,
        partition: PartitionId,
        target: &SqsQueue,
        copies: Vec<v1::Record>,
    ) -> Vec<Stored> {
        let mut outcomes = Vec::new();
        let mut step = copies.len();
        while let Some(next @ [_, ..]) = copies.get(outcomes.len()..outcomes.len() + step) {
            match self.store_copies(source, partition, target, next.to_vec()).await {
                Ok(()) => outcomes.resize(outcomes.len() + step, Stored::Yes {}),
                Err(error) if !error.is_of_records() => outcomes.resize(copies.len(), Stored::failed(error.message)),
                Err(_) if step > 1 => step = 1,
                Err(error) => outcomes.push(Stored::Failed { reason: error.message, is_of_message: true }),
            }
        }
        outcomes
    }
}
