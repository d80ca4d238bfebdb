//! A batch in the window: its state, its sequence numbers, and what is known about its outcome.

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::batch::{self, BatchBuilder, BatchError, BatchHeader, ProducerStamp, ValidBatch};
use highwater_types::{Offset, ProducerEpoch, ProducerId, Sequence};

use crate::clock::Instant;
use crate::error::{Failure, Outcome, ServerError};
use crate::producer::delivery::Promise;
use crate::producer::error::ProduceError;
use crate::topic_partition::TopicPartitionName;

/// The identity of the producer at one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::producer) struct Identity {
    pub(in crate::producer) id: ProducerId,
    pub(in crate::producer) epoch: ProducerEpoch,
}

impl Identity {
    /// Returns the identity with the next epoch; `None` after the last epoch.
    pub(super) fn next(self) -> Option<Self> {
        let epoch = ProducerEpoch::new(self.epoch.get().checked_add(1)?);
        Some(Self { id: self.id, epoch })
    }
}

#[derive(Debug)]
pub(super) enum EntryState {
    Queued,
    InFlight { correlation: u64, since: Instant },
    Settled(Result<Option<Offset>, ProduceError>),
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) promise: Promise,
    pub(super) batch: Bytes,
    /// The size before compression.
    pub(super) uncompressed_bytes: usize,
    pub(super) record_count: u32,
    pub(super) first_sequence: Sequence,
    pub(super) deadline: Instant,
    pub(super) state: EntryState,
    /// True if an earlier attempt may have been stored.
    pub(super) may_be_stored: bool,
    pub(super) last_failure: Option<Failure>,
}

impl Entry {
    pub(super) fn is_queued(&self) -> bool {
        matches!(self.state, EntryState::Queued)
    }

    pub(super) fn is_in_flight(&self) -> bool {
        matches!(self.state, EntryState::InFlight { .. })
    }

    pub(super) fn outcome(&self) -> Outcome {
        if self.may_be_stored { Outcome::Unknown } else { Outcome::NotDone }
    }

    pub(super) fn fail(&mut self, failure: Failure) {
        self.state = EntryState::Settled(Err(ProduceError::from_failure(&self.promise, failure, self.outcome())));
    }
}

pub(super) fn stamp(identity: Identity, first_sequence: Sequence) -> ProducerStamp {
    ProducerStamp { id: identity.id, epoch: identity.epoch, first_sequence }
}

/// Marks a batch as part of a transaction.
pub(super) fn in_transaction(batch: Bytes, producer: ProducerStamp) -> Result<Bytes, BatchError> {
    Ok(ValidBatch::check(batch, usize::MAX)?.in_transaction(producer).into_bytes())
}

/// Returns the failure of the batches that follow a missing one in a transaction.
pub(super) fn gap_in_transaction() -> Failure {
    Failure::Server(ServerError::from_wire(v1::Error {
        code: v1::ErrorCode::OutOfOrderSequence.into(),
        message: "an earlier batch of the transaction was not stored".to_owned(),
        ..v1::Error::default()
    }))
}

pub(super) fn batch_error(promise: &Promise, source: BatchError) -> ProduceError {
    let TopicPartitionName { topic, partition } = promise.name().clone();
    ProduceError::Batch { topic, partition, source }
}

/// Returns the same records with another stamp. Encodes them again: this is rare, and only the codec knows the layout.
pub(super) fn restamp(batch: &Bytes, producer: ProducerStamp) -> Result<Bytes, BatchError> {
    let header = BatchHeader::read(batch)?;
    let mut builder = BatchBuilder::with_capacity(header.compression, batch.len());
    for record in batch::records(batch.clone())? {
        let record = record?;
        let headers: Vec<_> = record.headers.iter().map(|header| (&header.name, header.value.as_deref())).collect();
        builder.append(record.timestamp, record.key.as_deref(), record.value.as_deref(), &headers)?;
    }
    builder.set_producer(producer);
    builder.finish()
}
