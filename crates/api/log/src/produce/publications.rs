//! The records that a worker publishes with an ack: one batch for each partition, stored in a transaction.

use std::collections::BTreeMap;

use futures_util::future::try_join_all;
use highwater_api_core::{ApiError, Budget, Result};
use highwater_broker::partition::Acks;
use highwater_broker::router::RouteError;
use highwater_groups::transaction::Transaction;
use highwater_proto::v1;
use highwater_types::batch::ProducerStamp;
use highwater_types::{PartitionId, QuotaKind, Sequence, TopicName, TopicPartition};

use super::CheckedBatch;
use crate::LogService;

pub(crate) struct Publications(Vec<CheckedBatch>);

impl Publications {
    /// Sorts records into batches, and checks them.
    pub(crate) async fn check(service: &LogService, publications: &[v1::Publication]) -> Result<Self> {
        let mut by_partition = BTreeMap::<_, Vec<v1::Record>>::new();
        for v1::Publication { topic, partition, record } in publications {
            let record = record
                .clone()
                .ok_or_else(|| ApiError::invalid("a publish request must contain at least one record"))?;
            let name = TopicName::new(topic)?;
            service.learn_of_topic(&name).await;
            let count = service.router.topic(&name)?.partition_count();
            let partition =
                partition.map_or_else(|| service.state().partition_chooser.of_record(&record, count), PartitionId::new);
            // A partition that cannot take a marker would keep the transaction from ending.
            if let Err(error @ (RouteError::Internal { .. } | RouteError::UnknownPartition { .. })) =
                service.router.partition(&name, partition)
            {
                return Err(error.into());
            }
            by_partition.entry((topic.clone(), partition.get())).or_default().push(record);
        }
        let mut batches = Vec::with_capacity(by_partition.len());
        for ((topic, partition), records) in by_partition {
            let payload = v1::produce_request::Payload::Records(v1::PlainRecords { records });
            let (id, batch) = service.batch_of(&topic, Some(partition), Some(payload), "").await?;
            service.pay(QuotaKind::ProducerByteRate, || batch.bytes().len()).await;
            let idempotency_key = String::new();
            let transactional_id = String::new();
            batches.push(CheckedBatch { topic, id, batch, acks: Acks::Quorum, idempotency_key, transactional_id });
        }
        Ok(Self(batches))
    }

    pub(crate) fn partitions(&self) -> Vec<TopicPartition> {
        self.0.iter().map(|batch| batch.id).collect()
    }

    /// Stores the batches, as the only ones of the transaction's epoch. A repeat stores none twice.
    pub(crate) async fn store(&self, service: &LogService, transaction: &Transaction) -> Result<()> {
        let Transaction { id, producer, .. } = transaction;
        let stamp = ProducerStamp { id: producer.id, epoch: producer.epoch, first_sequence: Sequence::new(0) };
        let stored = self.0.iter().cloned().map(|checked| async move {
            let permit = service.budget(Budget::ProduceRequests).acquire(checked.batch.bytes().len()).await?;
            let batch = checked.batch.in_transaction(stamp);
            let transactional_id = id.to_string();
            service.append(CheckedBatch { batch, transactional_id, ..checked }, permit, true).await
        });
        try_join_all(stored).await.map(drop)
    }
}
