//! Stores messages. Those of a standard queue are published like any record; a FIFO queue deduplicates each one.

use std::fmt::Write;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_broker::partition::IdempotencyKey;
use highwater_metadata::SqsQueue;
use highwater_proto::v1;
use highwater_types::QuotaKind;
use ring::digest::{SHA256, digest};

use super::calls::{Call, Record};
use super::leader::Leader;
use super::{Message, NewMessage, Sent, receipt, record};
use crate::append::{Acks, AppendOptions, FirstSequence};
use crate::produce::plain::{batch_of, bytes_at_most};
use crate::{ApiError, Budget, Publish, Result, Service};

/// Returns a name for the messages among which the deduplication id of this one counts.
pub(super) type Scope<'a> = &'a (dyn Fn(&Message) -> String + Sync);

/// Returns the id with which a body is deduplicated by its content.
pub(super) fn content_id(body: &str) -> String {
    digest(&SHA256, body.as_bytes()).as_ref().iter().fold(String::new(), |mut text, byte| {
        let _a_string_has_room = write!(text, "{byte:02x}");
        text
    })
}

/// Returns the key under which a record is stored once.
pub(super) fn key_of(scope: &str, id: &str) -> Bytes {
    // No idempotency key of another protocol has this byte, and no id has a space.
    let text = [b"\xFF", scope.as_bytes(), b" ", id.as_bytes()].concat();
    Bytes::copy_from_slice(digest(&SHA256, &text).as_ref())
}

impl Service {
    /// Stores checked messages, and charges them to the client's quota. The caller holds the permit for their bytes. After
    /// an error, some of the first ones may be stored.
    pub(super) fn sqs_store<'a>(
        &'a self,
        queue: &'a SqsQueue,
        messages: Vec<NewMessage>,
    ) -> BoxFuture<'a, Result<Vec<Sent>>> {
        self.sqs_store_within(queue, messages, None)
    }

    /// Does the same. With a scope, any queue deduplicates the messages, and does so within that scope.
    pub(super) fn sqs_store_within<'a>(
        &'a self,
        queue: &'a SqsQueue,
        messages: Vec<NewMessage>,
        scope: Option<Scope<'a>>,
    ) -> BoxFuture<'a, Result<Vec<Sent>>> {
        Box::pin(async move {
            let to_record = |message: Message, delay_s: Option<i64>| {
                record::to_record(queue, message, delay_s.unwrap_or(queue.delay_s.into()), self.login().name())
            };
            let offsets = if queue.is_fifo || scope.is_some() {
                let keyed = |NewMessage { mut message, .. }| {
                    let of_queue = || message.group.clone().filter(|_| queue.deduplicates_by_group).unwrap_or_default();
                    let scope = scope.map_or_else(of_queue, |scope| scope(&message));
                    (
                        key_of(&scope, message.deduplication_id.get_or_insert_with(|| content_id(&message.body))),
                        Record(to_record(message, None)),
                    )
                };
                let records: Vec<_> = messages.into_iter().map(keyed).collect();
                self.pay(QuotaKind::ProducerByteRate, || {
                    records.iter().map(|(_, record)| bytes_at_most(&record.0)).sum()
                })
                .await;
                self.sqs_call(queue, Call::Store { records }).await?.offsets
            } else {
                self.publish_to(
                    queue,
                    messages.into_iter().map(|new| (Some(0), to_record(new.message, new.delay_s))).collect(),
                )
                .await?
            };
            Ok(offsets.into_iter().map(|offset| receipt::sent(queue, offset)).collect())
        })
    }

    async fn publish_to(&self, queue: &SqsQueue, messages: Vec<(Option<u32>, v1::Record)>) -> Result<Vec<u64>> {
        let permit = self.budget(Budget::ProduceRequests).acquire(0).await?;
        let request = Publish { topic: queue.name.to_string(), messages, idempotency_key: String::new(), permit };
        match request.messages.len() {
            1 => Ok(vec![self.publish_one(request).await?.offset]),
            _ => self.publish(request).await?.into_iter().map(|published| Ok(published?.offset)).collect(),
        }
    }
}

impl Leader<'_> {
    /// Stores each record as a batch of its own, because a key belongs to a batch. They share a sync.
    pub(super) async fn store_once(&self, records: &[(Bytes, Record)]) -> Result<Vec<u64>> {
        let (service, now) = (self.service, self.service.clock.now());
        let (mut batches, mut pending, mut offsets) = (Vec::new(), Vec::new(), Vec::new());
        for (key, record) in records {
            let key =
                key.first_chunk().copied().ok_or_else(|| ApiError::invalid("the key of a record is too short"))?;
            let batch = batch_of(std::slice::from_ref(&record.0), now)?;
            let batch = service.intake.check(batch, self.replica.message_bytes_max(), service.holder()).await?;
            batches.push((
                IdempotencyKey::brief(key),
                batch,
                service.budget(Budget::ProduceRequests).acquire(0).await?,
            ));
        }
        for (key, batch, permit) in batches {
            let options =
                AppendOptions { first_sequence: FirstSequence::Zero, acks: Acks::Quorum, permit, transaction: None };
            pending.push(self.replica.append_checked(service, batch, Some(key), options).await?);
        }
        for append in pending {
            offsets.push(append.await?.base_offset.unwrap_or_default().get());
        }
        Ok(offsets)
    }
}
