//! Appends batches, for every protocol: checks a batch against the settings of its topic, sets its timestamps, and
//! queues it at the partition.
//!
//! Never: copies a batch, except for topics that use the node's time (`LogAppendTime`).
//!
//! Invariant: the batches of one caller enter the log of a partition in the order of its calls.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_types::batch::ValidBatch;
use highwater_types::{ProducerEpoch, ProducerId, Timestamp};

use super::Service;
use super::error::ApiError;
use super::local_replica::LocalReplica;
use super::timestamps::{Timed, timed};
use crate::admission::BytePermit;
use crate::partition::{AppendTicket, IdempotencyKey};
use crate::traces::Publishing;

pub use crate::partition::{Acks, AppendAck, FirstSequence};

/// The conditions of an append.
#[derive(Debug)]
pub struct AppendOptions {
    /// The first sequence that is accepted from an idempotent producer that the partition does not know. Kafka's
    /// clients and Highwater's own have different rules.
    pub first_sequence: FirstSequence,
    /// The condition on which the append is acknowledged.
    pub acks: Acks,
    /// Covers the bytes of the batch, and is held until the batch is decided.
    pub permit: BytePermit,
}

/// A batch in the partition's queue. Resolves when the batch is acknowledged or refused. Dropping it does not cancel the
/// append.
#[derive(Debug)]
#[must_use = "the outcome says whether the batch was stored"]
pub struct PendingAppend {
    ticket: AppendTicket,
    /// The timestamp that all records got, if the topic uses the node's time.
    pub stamped_at: Option<Timestamp>,
    span: Publishing,
}

impl Future for PendingAppend {
    type Output = Result<AppendAck, ApiError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = ready!(Pin::new(&mut self.ticket).poll(context)).map_err(ApiError::from);
        self.span.end(&outcome);
        Poll::Ready(outcome)
    }
}

impl LocalReplica {
    /// Checks a batch as it was received, and queues it. Waits for the check of a large batch, and for room in the
    /// partition's queue, which is the back-pressure.
    pub async fn append(
        &self,
        service: &Service,
        batch: Bytes,
        options: AppendOptions,
    ) -> Result<PendingAppend, ApiError> {
        let mut span = service.traces.publish(None, self.topic.name.as_str(), self.partition, Some(&batch));
        let queued = async {
            let batch = service.intake.check(batch, self.message_bytes_max()).await?;
            self.append_checked(service, batch, None, options).await
        };
        match queued.await {
            Ok(pending) => Ok(PendingAppend { span, ..pending }),
            Err(error) => {
                span.refused(&error);
                Err(error)
            }
        }
    }

    /// Queues a batch that [`Intake::check`](super::intake::Intake::check) has accepted, for callers that decide between
    /// the two steps to which node the batch goes.
    pub async fn append_checked(
        &self,
        service: &Service,
        batch: ValidBatch,
        key: Option<IdempotencyKey>,
        options: AppendOptions,
    ) -> Result<PendingAppend, ApiError> {
        let AppendOptions { first_sequence, acks, permit } = options;
        let rules = self.topic.settings.timestamps();
        let Timed { batch, stamped_at } = timed(batch, rules, service.clock.now()).await?;
        let ticket = self.handle.append_from(first_sequence, key, batch, acks, permit).await?;
        Ok(PendingAppend { ticket, stamped_at, span: Publishing::default() })
    }
}

/// Allocates an id for an idempotent producer.
pub async fn allocate_producer_id(service: &Service) -> Result<(ProducerId, ProducerEpoch), ApiError> {
    Ok(service.controller.allocate_producer_id().await?)
}
