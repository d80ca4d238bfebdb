//! Stores records. Those without a key are published like any other, and the leader deduplicates the rest.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_metadata::SqsQueue;
use highwater_proto::v1;
use highwater_types::protocol_headers::SQS_SENDER;
use highwater_types::{FeatureLevel, Operation, PartitionId, QuotaKind};
use ring::digest::{SHA256, digest};

use super::{SqsService, record};
use crate::messaging::protocol::Stored;
use crate::produce::plain::{batch_of, bytes_at_most};
use crate::queues::{Call, Proto, Reply};
use crate::{Budget, Publish, Result, Service};

#[derive(Debug)]
pub struct NewRecord {
    pub record: v1::Record,
    /// A scope, and an id that is stored once in it within five minutes. All records of a call have one, or none.
    pub key: Option<(String, String)>,
}

/// Returns the key under which a record is stored once.
fn key_of(scope: &str, id: &str) -> Bytes {
    // No idempotency key of another protocol has this byte, and no id has a space.
    let text = [b"\xFF", scope.as_bytes(), b" ", id.as_bytes()].concat();
    Bytes::copy_from_slice(digest(&SHA256, &text).as_ref())
}

impl SqsService {
    /// Returns the offsets when a majority has synced the records. The caller holds the permit for their bytes. After an error,
    /// some of the first ones may be stored.
    pub fn send<'a>(&'a self, name: &'a str, records: Vec<NewRecord>) -> BoxFuture<'a, Result<Vec<u64>>> {
        Box::pin(async move {
            let queue = self.queue("send_message", Operation::Write, name)?;
            Ok(self.0.sqs_store(&queue, records, false).await?.offsets)
        })
    }
}

impl Service {
    pub(super) fn sqs_store<'a>(
        &'a self,
        queue: &'a SqsQueue,
        mut new: Vec<NewRecord>,
        wants_originals: bool,
    ) -> BoxFuture<'a, Result<Reply>> {
        Box::pin(async move {
            self.check_not_audit(&queue.name)?;
            for NewRecord { record, .. } in &mut new {
                record.headers.extend(self.login().name().map(|user| record::header(SQS_SENDER, user.to_owned())));
            }
            let key = |(scope, id): &(String, String)| match queue.purges {
                0 => key_of(scope, id),
                purges => key_of(&format!("{scope}\n{purges}"), id),
            };
            let Some(keys) = new.iter().map(|it| it.key.as_ref().map(key)).collect::<Option<Vec<_>>>() else {
                let offsets = self.publish_to(queue, new.into_iter().map(|it| (Some(0), it.record)).collect()).await?;
                return Ok(Reply::stored_at(offsets));
            };
            let (records, tracer): (Vec<_>, _) = (new.into_iter().map(|it| it.record).collect(), self.tracer());
            self.pay(QuotaKind::ProducerByteRate, || records.iter().map(bytes_at_most).sum()).await;
            let batch = tracer.is_on().then(|| batch_of(&records, self.clock.now()).ok()).flatten();
            let mut span = tracer.publish(queue.name.as_str(), PartitionId::new(0), batch.as_ref());
            let call = Call::Store {
                records: keys.into_iter().zip(records.into_iter().map(Proto)).collect(),
                is_move: false,
                tells_originals: wants_originals && self.is_at(FeatureLevel::SEVENTEEN),
            };
            self.sqs_worker(queue)?.call(0, call).await.inspect_err(|error| span.refused(error))
        })
    }

    /// Stores the copies of another queue's records. A move that is repeated within five minutes stores no second one.
    pub(crate) async fn store_copies(
        &self,
        source: &SqsQueue,
        target: &SqsQueue,
        copies: Vec<v1::Record>,
    ) -> Result<()> {
        let keyed = |copy: v1::Record| {
            let key = key_of(&format!("from {}", source.topic), &copy.offset.to_string());
            (key, Proto(if source.is_adopted { record::without_sender(copy) } else { copy }))
        };
        self.sqs_worker(target)?
            .call(
                0,
                Call::Store { records: copies.into_iter().map(keyed).collect(), is_move: true, tells_originals: false },
            )
            .await
            .map(drop)
    }

    /// Does the same, and returns an outcome for each. One copy that the target cannot take fails a whole call, so they are
    /// then stored one by one.
    pub(crate) async fn store_each(
        &self,
        source: &SqsQueue,
        target: &SqsQueue,
        copies: Vec<v1::Record>,
    ) -> Vec<Stored> {
        let (mut outcomes, mut step) = (Vec::new(), copies.len());
        while let Some(next @ [_, ..]) = copies.get(outcomes.len()..outcomes.len() + step) {
            match self.store_copies(source, target, next.to_vec()).await {
                Ok(()) => outcomes.resize(outcomes.len() + step, Stored::Yes {}),
                Err(error) if !error.is_of_records() => outcomes.resize(copies.len(), Stored::failed(error.message)),
                Err(_) if step > 1 => step = 1,
                Err(error) => outcomes.push(Stored::Failed { reason: error.message, is_of_message: true }),
            }
        }
        outcomes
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
