//! The errors of transactions.

use std::time::Duration;

use highwater_types::ErrorCode;

use crate::consumer::ConsumeError;
use crate::producer::{ProduceError, SendError};
use crate::request::RequestError;

/// The reason why a transaction, or the start of its producer, failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TransactionError {
    /// The producer's settings do not allow transactions.
    #[error("a transactional producer needs Acks::Quorum and idempotence; leave both at their defaults")]
    Settings,
    /// A newer producer has the same transactional ID. This one cannot be used any more.
    #[error("a newer producer has taken over the transactional ID '{id}'; stop this one, or give each its own ID")]
    Fenced {
        /// The transactional ID.
        id: String,
    },
    /// The cluster aborted the transaction, at its timeout or at an operator's request.
    #[error("the transaction of '{id}' was aborted at its timeout of {timeout:?}, or by an operator; begin a new one")]
    Aborted {
        /// The transactional ID.
        id: String,
        /// The timeout of the producer's transactions.
        timeout: Duration,
    },
    /// The consumer lost a partition that the transaction had read from, or could not rejoin its group in time.
    #[error("the consumer lost its partitions in group '{group}', so nothing was committed; begin a new transaction")]
    PartitionsLost {
        /// The consumer group.
        group: String,
    },
    /// The commit got no answer, or was cancelled. The transaction takes effect as a whole or not at all. Neither its
    /// producer nor its consumer can be used any more.
    #[error("the last transaction of '{id}' may have been committed; create the producer and its consumer again")]
    OutcomeUnknown {
        /// The transactional ID.
        id: String,
        /// The failure of the request, if this is the result of the commit itself.
        source: Option<RequestError>,
    },
    /// A call of `send` was cancelled, so the transaction lacks a record.
    #[error("a send was cancelled, so the transaction cannot be committed; begin a new one")]
    SendCancelled,
    /// A record was not accepted.
    #[error(transparent)]
    Send(#[from] SendError),
    /// A record was accepted, but not acknowledged.
    #[error(transparent)]
    Produce(#[from] ProduceError),
    /// The consumer commits automatically, or has ended.
    #[error(transparent)]
    Consumer(#[from] ConsumeError),
    /// A request failed, for example for lack of a permission, or because the server is too old.
    #[error(transparent)]
    Request(#[from] RequestError),
}

impl TransactionError {
    /// Returns whether nothing was committed, and the same work may succeed in a new transaction of the same producer.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Aborted { .. } | Self::PartitionsLost { .. } | Self::SendCancelled => true,
            Self::Settings | Self::Fenced { .. } | Self::OutcomeUnknown { .. } | Self::Consumer(_) => false,
            Self::Send(error) => error.is_retryable(),
            Self::Produce(error) => error.is_retryable(),
            Self::Request(error) => error.is_retryable(),
        }
    }

    /// Returns whether the server refused a request because the transaction had already ended.
    pub(super) fn is_transaction_over(&self) -> bool {
        let code = match self {
            Self::Produce(error) => error.code(),
            Self::Request(error) => error.code(),
            _ => None,
        };
        matches!(code, Some(ErrorCode::ProducerFenced | ErrorCode::TransactionNotOpen))
    }
}
