//! Transactions: those of Kafka's producers, and those that nodes run for queue workers.

use highwater_proto::v1;
use highwater_types::{PartitionId, Timestamp};

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::wire_structs;

/// The newest transaction of a producer.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The name of the producer.
    pub transactional_id: String,
    /// As Kafka names it: `Empty`, `Ongoing`, `PrepareCommit`, `PrepareAbort`, `CompleteCommit` or `CompleteAbort`.
    pub state: String,
    /// The id in the producer's batches.
    pub producer_id: i64,
    /// The epoch in the producer's batches.
    pub producer_epoch: i32,
    /// When it began.
    pub began_at: Timestamp,
    /// The time after which it is aborted, in milliseconds.
    pub timeout_ms: u64,
    /// The partitions in which it has not ended.
    pub partitions: Vec<TransactionPartition>,
}

/// A partition whose readers wait for the end of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionPartition {
    /// The topic; `__groups` for the offsets of a consumer group.
    pub topic: String,
    /// The partition.
    pub partition: PartitionId,
}

wire_structs! {
    Transaction => TransactionDescription {
        transactional_id, state, producer_id, producer_epoch, began_at = began_at_ms, timeout_ms, partitions,
    }
    TransactionPartition => TransactionPartition { topic, partition }
}

impl Admin {
    /// Returns the transactions that have not ended, oldest first.
    ///
    /// # Errors
    /// Fails if the request fails.
    pub async fn list_transactions(&self) -> Result<Vec<TransactionDescription>, RequestError> {
        self.call(RetryPolicy::Idempotent, v1::ListTransactionsRequest {}, |answer| answer.transactions).await
    }

    /// Returns the newest transaction of a producer.
    ///
    /// # Errors
    /// Fails if no producer has this id, or if the request fails.
    pub async fn describe_transaction(&self, transactional_id: &str) -> Result<TransactionDescription, RequestError> {
        let message = v1::DescribeTransactionRequest { transactional_id: transactional_id.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer.transaction.unwrap_or_default()).await
    }

    /// Aborts the open transaction of a producer, as its timeout would.
    ///
    /// # Errors
    /// Fails if the producer has none, or if the request fails.
    pub async fn abort_transaction(&self, transactional_id: &str) -> Result<(), RequestError> {
        let message = v1::AbortTransactionRequest { transactional_id: transactional_id.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, |_| ()).await
    }
}
