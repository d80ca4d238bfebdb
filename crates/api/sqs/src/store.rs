//! Stores records. Those without a key are published like any other, and the leader deduplicates the rest.

use futures_util::future::BoxFuture;
use highwater_api_core::{Budget, Result};
use highwater_api_log::produce::plain::{batch_of, bytes_at_most};
use highwater_api_log::{Publish, Published};
use highwater_api_queues::sqs_queues::{Outcome, Position, address_to, key_of, record};
use highwater_metadata::{SqsQueue, Topic};
use highwater_proto::v1;
use highwater_types::batch::ValidBatch;
use highwater_types::protocol_headers::SQS_SENDER;
use highwater_types::{FeatureLevel, Operation, PartitionId, QuotaKind};

use crate::{SqsOperations, SqsService};

#[derive(Debug)]
pub struct NewRecord {
    pub record: v1::Record,
    /// A scope, and an id that is stored once in it within five minutes. All records of a call have one, or none.
    pub key: Option<(String, String)>,
}

impl SqsOperations {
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

impl SqsService {
    pub(crate) fn sqs_store<'a>(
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
            let mut span =
                tracer.publish(topic.name.as_str(), PartitionId::new(0), batch.as_ref().map(ValidBatch::bytes));
            let tells_originals = wants_originals && self.is_at(FeatureLevel::SEVENTEEN);
            let stored = self.store_once(queue, keys.into_iter().zip(records).collect(), false, tells_originals).await;
            stored.inspect_err(|error| span.refused(error))
        })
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
