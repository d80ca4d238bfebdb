//! The transactional producer: runs one transaction after the other, each with its own epoch and its own [`Producer`].
//!
//! Invariant: a transaction begins only when the outcome of the one before it is known. The state is set before each
//! request, so this also holds if the program cancels a call.

mod error;
mod scope;
mod transaction;

use std::sync::Arc;
use std::time::Duration;

use highwater_types::ErrorCode;

use super::{Acks, Producer, ProducerBuilder};
use crate::consumer::Consumer;

pub use error::TransactionError;
pub(super) use scope::TransactionScope;
pub use transaction::{ConsumerTransaction, Transaction};

/// The settings of a [`TransactionalProducer`]; created by [`ProducerBuilder::transactional`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct TransactionalProducerBuilder {
    settings: ProducerBuilder,
    id: String,
    timeout: Duration,
}

impl ProducerBuilder {
    /// Makes the producer transactional. Give each running instance of a program its own ID, and keep that ID across
    /// restarts: a new producer fences the earlier one with the same ID, and aborts its open transaction.
    pub fn transactional(self, id: impl Into<String>) -> TransactionalProducerBuilder {
        TransactionalProducerBuilder { settings: self, id: id.into(), timeout: Duration::from_secs(60) }
    }
}

impl TransactionalProducerBuilder {
    /// Sets how long after its first record the cluster aborts a transaction. Default: 60 seconds. A longer delivery
    /// timeout is lowered to this time.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Starts the producer, once the transaction of its predecessor has ended.
    ///
    /// # Errors
    /// Fails if a setting is invalid, if the user may not write with this ID, or if the cluster is unreachable or too old.
    pub async fn build(self) -> Result<TransactionalProducer, TransactionError> {
        let Self { mut settings, id, timeout } = self;
        if settings.acks != Acks::Quorum || !settings.is_idempotent {
            return Err(TransactionError::Settings);
        }
        settings.delivery_timeout = settings.delivery_timeout.min(timeout);
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let scope = TransactionScope::first(settings.client.clone(), id, timeout_ms).await?;
        Ok(TransactionalProducer { settings, timeout, scope: Arc::new(scope), state: State::Idle })
    }
}

/// Writes records in transactions, which take effect as a whole or not at all.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), highwater_client::TransactionError> {
/// use highwater_client::Record;
///
/// let mut producer = client.producer().transactional("shop-1").build().await?;
/// let mut transaction = producer.begin().await?;
/// transaction.send("orders", Record::new("order 7")).await?;
/// transaction.send("invoices", Record::new("invoice 7")).await?;
/// transaction.commit().await
/// # }
/// ```
#[derive(Debug)]
pub struct TransactionalProducer {
    settings: ProducerBuilder,
    timeout: Duration,
    scope: Arc<TransactionScope>,
    state: State,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Nothing was sent with the current epoch.
    Idle,
    /// The transaction may be open at the coordinator.
    Open,
    /// A commit was requested, and its outcome is not known.
    Committing,
    Fenced,
}

impl TransactionalProducer {
    /// Begins a transaction.
    ///
    /// # Errors
    /// Fails if the producer is fenced, if its last commit has an unknown outcome, or if a transaction that failed or
    /// was dropped cannot be aborted.
    pub async fn begin(&mut self) -> Result<Transaction<'_>, TransactionError> {
        self.abort_open().await?;
        let records = Producer::new(self.settings.clone(), Some(Arc::clone(&self.scope)));
        Ok(Transaction::new(self, records))
    }

    /// Begins a transaction that also reads from a consumer, and commits the offsets of what it has read.
    ///
    /// # Errors
    /// The same as for [`TransactionalProducer::begin`]. Also fails if the consumer has ended, or was not built with
    /// [`Commit::Manual`](crate::Commit::Manual).
    pub async fn begin_with<'a>(
        &'a mut self,
        consumer: &'a mut Consumer,
    ) -> Result<ConsumerTransaction<'a>, TransactionError> {
        ConsumerTransaction::new(self.begin().await?, consumer)
    }

    /// Aborts the transaction if one may be open.
    async fn abort_open(&mut self) -> Result<(), TransactionError> {
        match self.state {
            State::Idle => Ok(()),
            State::Fenced => Err(self.fenced()),
            State::Committing => Err(TransactionError::OutcomeUnknown { id: self.scope.id.clone(), source: None }),
            State::Open => match self.scope.end(false).await {
                Ok(next) => {
                    self.advance(next);
                    Ok(())
                }
                Err(error) if error.code() == Some(ErrorCode::ProducerFenced) => {
                    self.state = State::Fenced;
                    Err(self.fenced())
                }
                Err(error) => Err(error.into()),
            },
        }
    }

    /// Commits the transaction, all of whose records and offsets are stored.
    async fn commit_open(&mut self) -> Result<(), TransactionError> {
        self.state = State::Committing;
        match self.scope.end(true).await {
            Ok(next) => {
                self.advance(next);
                Ok(())
            }
            Err(error) if error.code() == Some(ErrorCode::ProducerFenced) => {
                self.state = State::Open;
                Err(self.abort_after(error.into()).await)
            }
            // The coordinator accepts an abort only if no attempt of the commit has reached it.
            Err(error) => match self.scope.end(false).await {
                Ok(next) => {
                    self.advance(next);
                    Err(error.into())
                }
                Err(_) => Err(TransactionError::OutcomeUnknown { id: self.scope.id.clone(), source: Some(error) }),
            },
        }
    }

    /// Aborts a failed transaction, and returns the best explanation. A timeout and a newer producer cause the same
    /// refusal; only the answer to the abort tells them apart.
    async fn abort_after(&mut self, cause: TransactionError) -> TransactionError {
        match self.abort_open().await {
            Err(fenced @ TransactionError::Fenced { .. }) => fenced,
            Ok(()) if cause.is_transaction_over() => {
                TransactionError::Aborted { id: self.scope.id.clone(), timeout: self.timeout }
            }
            _ => cause,
        }
    }

    fn advance(&mut self, next: TransactionScope) {
        self.scope = Arc::new(next);
        self.state = State::Idle;
    }

    fn fenced(&self) -> TransactionError {
        TransactionError::Fenced { id: self.scope.id.clone() }
    }
}
