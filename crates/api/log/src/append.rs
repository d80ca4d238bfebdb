//! Appends batches, for every protocol: checks a batch against the settings of its topic, sets its timestamps, and
//! queues it at the partition.
//!
//! Never: copies a batch, except for topics that use the node's time (`LogAppendTime`), as those of streams do.
//!
//! Invariant: the batches of one caller enter the log of a partition in the order of its calls.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_api_core::error::{ApiError, BadRecords};
use highwater_api_core::traces::Publishing;
pub(crate) use highwater_broker::partition::AppendAck;
pub use highwater_broker::partition::{Acks, FirstSequence, Room};
use highwater_broker::partition::{
    AppendError, AppendTicket, Conditions, IdempotencyKey, SequenceError, decode_batches,
};
use highwater_groups::transaction::Producer;
use highwater_runtime::admission::BytePermit;
use highwater_types::batch::{BatchError, Compression, ValidBatch, each_key};
use highwater_types::{ErrorCode, Timestamp};

use crate::LogService;
use crate::local_replica::LocalReplica;
use crate::stream_topics::Foreign;
use crate::timestamps::{Timed, timed};
use crate::transactions::Admission;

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
    /// For a transactional batch: the result of [`LogService::admit_to_transaction`].
    pub transaction: Option<Admission>,
    /// The rules for a full disk. No request of a client chooses them.
    pub room: Room,
}

impl AppendOptions {
    /// Returns the options for a batch that the node has made of a queue's messages.
    pub const fn of_queue(permit: BytePermit, room: Room) -> Self {
        Self { first_sequence: FirstSequence::Zero, acks: Acks::Quorum, permit, transaction: None, room }
    }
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
    /// The reason why the partition is going to refuse the batch, if only the coordinator knows it.
    refusal: Option<Box<ApiError>>,
}

impl From<AppendTicket> for PendingAppend {
    fn from(ticket: AppendTicket) -> Self {
        Self { ticket, stamped_at: None, span: Publishing::default(), refusal: None }
    }
}

impl Future for PendingAppend {
    type Output = Result<AppendAck, ApiError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let outcome = ready!(Pin::new(&mut self.ticket).poll(context));
        let outcome = outcome.map_err(|error| {
            // The producer must not retry such a batch while later ones are stored: it would take it for stored too.
            let is_final = matches!(error, AppendError::Sequence(SequenceError::Ended { .. }));
            let refusal = self.refusal.take().filter(|refusal| !(is_final && refusal.code.is_retryable()));
            refusal.map_or_else(|| error.into(), |refusal| *refusal)
        });
        self.span.end(&outcome);
        Poll::Ready(outcome)
    }
}

/// A batch for [`LocalReplica::append`].
#[derive(Debug)]
pub enum Offered {
    /// A client has encoded it.
    Received(Bytes),
    /// This node has encoded it, so only its size is checked.
    Built(ValidBatch),
}

impl Offered {
    const fn bytes(&self) -> &Bytes {
        match self {
            Self::Received(bytes) => bytes,
            Self::Built(batch) => batch.bytes(),
        }
    }
}

impl LocalReplica {
    /// Checks a batch, and queues it. Waits for the check of a large batch, and for room in the
    /// partition's queue, which is the back-pressure.
    pub async fn append(
        &self,
        service: &LogService,
        batch: Offered,
        options: AppendOptions,
    ) -> Result<PendingAppend, ApiError> {
        let mut span = service.tracer().publish(self.topic.name.as_str(), self.partition, Some(batch.bytes()));
        let queued = async {
            service.check_not_audit(&self.topic.name)?;
            let bytes_max = self.message_bytes_max();
            let batch = match batch {
                Offered::Received(bytes) => service.intake().check(bytes, bytes_max, service.holder()).await?,
                Offered::Built(batch) => batch.within(bytes_max)?,
            };
            service.check_batch_headers(&self.topic, &batch).await?;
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

    /// Queues a batch that the intake has accepted, for callers that decide between
    /// the two steps to which node the batch goes.
    pub async fn append_checked(
        &self,
        service: &LogService,
        batch: ValidBatch,
        key: Option<IdempotencyKey>,
        options: AppendOptions,
    ) -> Result<PendingAppend, ApiError> {
        self.check_writable()?;
        let AppendOptions { first_sequence, acks, permit, transaction, room } = options;
        let transaction = transaction.map(|admission| admission.to(self.id()));
        // A batch that the coordinator has refused goes to the partition too, which then lets no later one overtake it.
        let (transaction, refusal, acks) = match (Producer::of(batch.header()), transaction) {
            (None, _) => (None, None, acks),
            (Some(producer), Some(Ok(open))) if open.producer == producer => (Some(open), None, Acks::Quorum),
            (Some(_), Some(Err(refusal))) => (None, Some(Box::new(refusal)), Acks::Quorum),
            (Some(_), _) => return Err(BatchError::Transactional.into()),
        };
        let conditions = Conditions { first_sequence, key, transaction, room, ..Conditions::default() };
        let pending = self.append_if(service, batch, conditions, acks, permit).await?;
        Ok(PendingAppend { refusal, ..pending })
    }

    /// Queues a batch for a topic that is writable, on conditions that the partition checks.
    pub async fn append_if(
        &self,
        service: &LogService,
        batch: ValidBatch,
        conditions: Conditions,
        acks: Acks,
        permit: BytePermit,
    ) -> Result<PendingAppend, ApiError> {
        if self.topic.settings.stream_name().is_some() {
            let (ticket, at) =
                service.state().stream_order.append(service, self, Foreign { batch, conditions, acks, permit }).await?;
            return Ok(PendingAppend { stamped_at: Some(at), ..ticket.into() });
        }
        let keyed = if self.topic.settings.is_compacted() { self.check_keys(service, &batch).await } else { Ok(()) };
        let rules = self.topic.settings.timestamps();
        let times = service.clock.candidates().map(|time| time.plus_ms(service.clock.lead_ms()));
        let Timed { batch, stamped_at } = match (timed(service.in_node_time(batch), rules, times).await, keyed) {
            (Err(untimely), Err(keyless)) => return Err(untimely.and(&keyless)),
            (timed, keyed) => keyed.and(timed)?,
        };
        let ticket = self.handle.append_from(conditions, batch, acks, Some(permit)).await?;
        Ok(PendingAppend { stamped_at, ..ticket.into() })
    }

    /// Refuses a batch with a record that has no key, because compaction could never remove it.
    async fn check_keys(&self, service: &LogService, batch: &ValidBatch) -> Result<(), ApiError> {
        let _place = match batch.header().compression {
            Compression::None => None,
            _ => Some(service.intake().place(service.holder()).await?),
        };
        let keyless = decode_batches(vec![batch.bytes().clone()], |batches| {
            let mut has_keys = Vec::new();
            let walked =
                batches.iter().try_for_each(|batch| each_key(batch, |record| has_keys.push(record.key.is_some())));
            walked.map(|()| (0..).zip(has_keys).filter_map(|(index, has_key)| (!has_key).then_some(index)).collect())
        });
        let keyless: BadRecords = keyless.await.map_err(|_| ApiError::shutting_down())??;
        let Some(index) = keyless.first() else { return Ok(()) };
        let message = format!("record {index} has no key, and topic '{}' is compacted; give it one", self.topic.name);
        Err(ApiError::new(ErrorCode::InvalidBatch, message).caused_by(keyless))
    }
}
