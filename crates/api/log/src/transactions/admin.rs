//! Lists, describes and aborts transactions, for operators.

use futures_util::future::try_join_all;
use highwater_api_core::{Result, coordinators};
use highwater_groups::transaction::{Command, Status};
use highwater_metadata::Access;
use highwater_proto::v1;
use highwater_types::{FeatureLevel, Operation, TopicPartition};

use super::Route;
use crate::LogService;

impl LogService {
    /// Lists the transactions of the cluster that have not ended.
    pub async fn list_transactions(&self, _: v1::ListTransactionsRequest) -> Result<v1::ListTransactionsResponse> {
        self.require(FeatureLevel::FIVE, "a transaction")?;
        let Ok(topic) = self.router.topic(&coordinators::topic_name()?) else { return Ok(Default::default()) };
        let coordinators =
            topic.numbered_partitions().map(|(partition, _)| TopicPartition { topic: topic.id, partition });
        let calls: Vec<_> = coordinators.map(|at| self.state().transactions.pending(at)).collect();
        let mut pending = try_join_all(calls).await?.concat();
        pending.sort_by_key(|status| status.began_at);
        Ok(v1::ListTransactionsResponse {
            transactions: pending.iter().filter_map(|status| self.shown(status)).collect(),
        })
    }

    /// Returns the newest transaction of each id that this node coordinates.
    pub fn coordinated_transactions(&self) -> Vec<v1::Transaction> {
        let images = self.router.led_group_images();
        images
            .iter()
            .flat_map(|image| image.transactional_ids().values())
            .filter_map(|status| self.shown(status))
            .collect()
    }

    /// Describes the newest transaction of an id.
    pub async fn describe_transaction(
        &self,
        request: v1::DescribeTransactionRequest,
    ) -> Result<v1::DescribeTransactionResponse> {
        let id = self.transactional_id(&request.transactional_id)?;
        let status = self.coordinate(Route::Forward, &id, Command::Describe).await?;
        Ok(v1::DescribeTransactionResponse { transaction: Some(self.message_of(&status)) })
    }

    /// Aborts the open transaction of an id in all its partitions.
    pub async fn abort_transaction(
        &self,
        request: v1::AbortTransactionRequest,
    ) -> Result<v1::AbortTransactionResponse> {
        self.force_abort(&request.transactional_id).await.map(|()| v1::AbortTransactionResponse {})
    }

    /// Does the same, given the id alone.
    pub async fn force_abort(&self, id: &str) -> Result<()> {
        self.coordinate(Route::Forward, &self.transactional_id(id)?, Command::Abort).await.map(drop)
    }

    fn shown(&self, status: &Status) -> Option<v1::Transaction> {
        let access = Access::transactional_id(Operation::Describe, status.transaction.id.as_str());
        self.may(&access).then(|| self.message_of(status))
    }

    fn message_of(&self, status: &Status) -> v1::Transaction {
        let image = self.router.image();
        let named = |at: &TopicPartition| {
            let topic = image.topic_by_id(at.topic)?.name.to_string();
            let is_visible = self.may(&Access::topic(Operation::Describe, &topic));
            is_visible.then(|| v1::TransactionPartition { topic, partition: at.partition.get() })
        };
        v1::Transaction {
            transactional_id: status.transaction.id.to_string(),
            state: status.phase.name().to_owned(),
            producer_id: status.producer.id.get(),
            producer_epoch: status.producer.epoch.get().into(),
            began_at_ms: status.began_at.as_ms(),
            timeout_ms: status.timeout_ms.into(),
            partitions: status.participants.iter().filter_map(named).collect(),
        }
    }
}
