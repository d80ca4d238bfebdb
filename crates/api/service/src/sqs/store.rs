//! Stores records. Those without a key are published like any other, and the leader deduplicates the rest.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use highwater_metadata::{SqsQueue, Topic};
use highwater_proto::v1;
use highwater_types::protocol_headers::SQS_SENDER;
use highwater_types::queue::headers::{QUEUE, queue_address};
use highwater_types::{FeatureLevel, Operation, PartitionId, QuotaKind, partitioner};
use ring::digest::{SHA256, digest};

use super::{SqsService, record};
use crate::messaging::protocol::Stored;
use crate::produce::plain::{batch_of, bytes_at_most};
use crate::queues::{Proto, Store};
use crate::{Budget, Publish, Published, Result, Service};

#[derive(Debug)]
pub struct NewRecord {
    pub record: v1::Record,
    /// A scope, and an id that is stored once in it within five minutes. All records of a call have one, or none.
    pub key: Option<(String, String)>,
}

/// Where a record is stored.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    pub partition: PartitionId,
    pub offset: u64,
}

/// The position of a record and, if it is a duplicate, its original without the value.
type Outcome = (Position, Option<v1::Record>);

/// Marks a record for an attached queue, so that the other queues of its topic pass over it.
fn address_to(queue: &SqsQueue, topic: &Topic, record: &mut v1::Record) {
    if queue.is_attached() {
        record.headers.push(record::header(QUEUE, queue_address(topic.name.as_str(), queue.group())));
    }
}

/// Returns the key under which a record is stored once.
fn key_of(scope: &str, id: &str) -> Bytes {
    // No idempotency key of another protocol has this byte, and no id has a space.
    let text = [b"\xFF", scope.as_bytes(), b" ", id.as_bytes()].concat();
    Bytes::copy_from_slice(digest(&SHA256, &text).as_ref())
}

impl SqsService {
    /// Returns the positions when a majority has synced the records. The caller holds the permit for their bytes. After an error,
    /// some of the first ones may be stored.
    pub fn send<'a>(&'a self, name: &'a str, records: Vec<NewRecord>) -> BoxFuture<'a, Result<Vec<Position>>> {
        Box::pin(async move {
            let queue = self.queue("send_message", Operation::Write, name)?;
            let outcomes = self.0.sqs_store(&queue, records, false).await?;
            Ok(outcomes.into_iter().map(|(position, _)| position).collect())
        })
    }
}

impl Service {
    pub(super) fn sqs_store<'a>(
        &'a self,
        queue: &'a SqsQueue,
        mut new: Vec<NewRecord>,
        wants_originals: bool,
    ) -> BoxFuture<'a, Result<Vec<Outcome>>> {
        Box::pin(async move {
            let topic = self.sqs_topic(queue)?;
            self.check_not_audit(&topic.name)?;
            for NewRecord { record, .. } in &mut new {
                address_to(queue, &topic, record);
                record.headers.extend(self.login().name().map(|user| record::header(SQS_SENDER, user.to_owned())));
            }
            let key = |(scope, id): &(String, String)| match queue.purges {
                0 => key_of(scope, id),
                purges => key_of(&format!("{scope}\n{purges}"), id),
            };
            let Some(keys) = new.iter().map(|it| it.key.as_ref().map(key)).collect::<Option<Vec<_>>>() else {
                return self.publish_to(&topic, new.into_iter().map(|it| (None, it.record)).collect()).await;
            };
            let (records, tracer): (Vec<_>, _) = (new.into_iter().map(|it| it.record).collect(), self.tracer());
            self.pay(QuotaKind::ProducerByteRate, || records.iter().map(bytes_at_most).sum()).await;
            let batch = tracer.is_on().then(|| batch_of(&records, self.clock.now()).ok()).flatten();
            let mut span = tracer.publish(topic.name.as_str(), PartitionId::new(0), batch.as_ref());
            let tells_originals = wants_originals && self.is_at(FeatureLevel::SEVENTEEN);
            let stored = self.store_once(queue, keys.into_iter().zip(records).collect(), false, tells_originals).await;
            stored.inspect_err(|error| span.refused(error))
        })
    }

    /// Has the leaders store records unless they know their keys. A repetition goes to the partition of its original.
    async fn store_once(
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
    pub(crate) async fn store_copies(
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
        let (mut outcomes, mut step) = (Vec::new(), copies.len());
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

    async fn publish_to(&self, topic: &Topic, messages: Vec<(Option<u32>, v1::Record)>) -> Result<Vec<Outcome>> {
        let permit = self.budget(Budget::ProduceRequests).acquire(0).await?;
        let request = Publish { topic: topic.name.to_string(), messages, idempotency_key: String::new(), permit };
        let outcome = |published: Published| {
            (Position { partition: PartitionId::new(published.partition), offset: published.offset }, None)
        };
        match request.messages.len() {
            1 => Ok(vec![outcome(self.publish_one(request).await?)]),
            _ => self.publish(request).await?.into_iter().map(|published| published.map(outcome)).collect(),
        }
    }
}
