//! An open transaction, with or without a consumer.
//!
//! Invariant: a commit is requested only after every record and every offset was acknowledged.

use std::sync::Arc;

use super::{State, TransactionError, TransactionalProducer};
use crate::consumer::{ConsumeError, Consumer};
use crate::producer::Producer;
use crate::reader::{ReadBatch, ReadRecord};
use crate::record::Record;

/// Records that become visible together; created by [`TransactionalProducer::begin`]. Dropping it aborts it.
#[derive(Debug)]
#[must_use = "a transaction is aborted unless `commit` is called"]
pub struct Transaction<'a> {
    owner: &'a mut TransactionalProducer,
    records: Producer,
    /// The reason why a record is missing from the transaction.
    failure: Option<TransactionError>,
}

impl<'a> Transaction<'a> {
    pub(super) fn new(owner: &'a mut TransactionalProducer, records: Producer) -> Self {
        Self { owner, records, failure: None }
    }

    /// Adds a record, without waiting until it is stored. If the record fails, or this call is cancelled, the commit
    /// fails.
    ///
    /// # Errors
    /// Fails if this record, or an earlier one of the transaction, was not accepted.
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<(), TransactionError> {
        self.check_complete()?;
        self.owner.state = State::Open;
        self.failure = Some(TransactionError::SendCancelled);
        self.failure = self.records.send(topic, record).await.err().map(TransactionError::Send);
        self.check_complete()
    }

    /// Waits until all records are stored, and commits them. Readers see them a moment later.
    ///
    /// # Errors
    /// If [`TransactionError::is_retryable`] is true, nothing was committed, and the next transaction can begin.
    pub async fn commit(mut self) -> Result<(), TransactionError> {
        self.commit_with(None).await
    }

    /// Discards the records.
    ///
    /// # Errors
    /// Fails if the producer is fenced or the cluster cannot be reached. The records are never committed in any case.
    pub async fn abort(self) -> Result<(), TransactionError> {
        self.owner.abort_open().await
    }

    fn check_complete(&self) -> Result<(), TransactionError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    async fn commit_with(&mut self, consumer: Option<&Consumer>) -> Result<(), TransactionError> {
        match self.store(consumer).await {
            Ok(()) if self.owner.state == State::Idle => Ok(()),
            Ok(()) => self.owner.commit_open().await,
            Err(cause) => Err(self.owner.abort_after(cause).await),
        }
    }

    /// Waits until the records and the consumer's offsets are stored.
    async fn store(&mut self, consumer: Option<&Consumer>) -> Result<(), TransactionError> {
        self.check_complete()?;
        self.records.close().await?;
        let Some(consumer) = consumer else { return Ok(()) };
        let state_before = std::mem::replace(&mut self.owner.state, State::Open);
        let scope = &self.owner.scope;
        let has_offsets = consumer.add_offsets_to_transaction(&scope.client, &scope.id, scope.producer()).await?;
        if !has_offsets {
            self.owner.state = state_before;
        }
        Ok(())
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        if self.owner.state != State::Open {
            return;
        }
        // Readers wait for an open transaction. If this attempt fails, the next `begin` or the timeout ends it.
        let Ok(runtime) = tokio::runtime::Handle::try_current() else { return };
        let scope = Arc::clone(&self.owner.scope);
        runtime.spawn(async move {
            if let Err(error) = scope.end(false).await {
                tracing::debug!(transactional_id = %scope.id, %error, "could not abort a dropped transaction");
            }
        });
    }
}

/// A transaction that reads from a consumer and writes results; created by [`TransactionalProducer::begin_with`].
///
/// The commit includes the offsets of all records that were read through the transaction. If it fails, is aborted or is
/// dropped, the group reads those records again.
#[derive(Debug)]
#[must_use = "a transaction is aborted unless `commit` is called"]
pub struct ConsumerTransaction<'a> {
    transaction: Transaction<'a>,
    consumer: &'a mut Consumer,
    is_committed: bool,
}

impl<'a> ConsumerTransaction<'a> {
    pub(super) fn new(transaction: Transaction<'a>, consumer: &'a mut Consumer) -> Result<Self, TransactionError> {
        consumer.begin_transaction()?;
        Ok(Self { transaction, consumer, is_committed: false })
    }

    /// Returns the next record, as [`Consumer::next_record`] does.
    pub async fn next_record(&mut self) -> Option<Result<ReadRecord, ConsumeError>> {
        self.consumer.next_record().await
    }

    /// Returns the next batch, as [`Consumer::next_batch`] does.
    pub async fn next_batch(&mut self) -> Option<Result<ReadBatch, ConsumeError>> {
        self.consumer.next_batch().await
    }

    /// Adds a record.
    ///
    /// # Errors
    /// The same as for [`Transaction::send`].
    pub async fn send(&mut self, topic: &str, record: Record) -> Result<(), TransactionError> {
        self.transaction.send(topic, record).await
    }

    /// Commits the records that were sent, together with the offsets of those that were read.
    ///
    /// # Errors
    /// The same as for [`Transaction::commit`]. If the producer is fenced or the outcome is unknown, the consumer ends.
    pub async fn commit(mut self) -> Result<(), TransactionError> {
        self.transaction.commit_with(Some(self.consumer)).await?;
        self.is_committed = true;
        Ok(())
    }

    /// Discards the records that were sent, and sets the consumer back to the first record that was read.
    ///
    /// # Errors
    /// The same as for [`Transaction::abort`].
    pub async fn abort(self) -> Result<(), TransactionError> {
        self.transaction.owner.abort_open().await
    }
}

impl Drop for ConsumerTransaction<'_> {
    fn drop(&mut self) {
        match self.transaction.owner.state {
            State::Idle | State::Open => self.consumer.end_transaction(self.is_committed),
            State::Committing | State::Fenced => self.consumer.abandon(),
        }
    }
}
