//! Stores publications in a partition. Those that arrive together share a batch, from whichever channels they come.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_routing::extensions::expiration_ms;
use highwater_routing::topology::{QueueKind, QueueOptions};
use highwater_types::batch::{BatchBuilder, BatchError, Compression};
use highwater_types::queue::{PRIORITY_LEVEL_MAX, headers};
use highwater_types::{ErrorCode, Timestamp, TopicPartition};

use super::attached::{Attached, Receipt};
use super::duplicates::{PUBLICATION, id_of};
use super::not_here;
use crate::append::{Acks, AppendOptions, FirstSequence, PendingAppend};
use crate::forward::is_elsewhere;
use crate::local_replica::LocalReplica;
use crate::messaging::protocol::{LinkId, Publication, Stored};
use crate::service::Service;
use crate::{ApiError, Budget, Result};

/// The size at which a batch is closed. A reader of one message decodes its whole batch.
const BATCH_BYTES: usize = 128 << 10;

/// A publication, with what the options of its queue make of it.
pub(super) struct Incoming {
    pub(super) link: LinkId,
    pub(super) publication: Publication,
    /// Counts from the end of the delay.
    pub(super) ttl_ms: Option<u64>,
    pub(super) priority: Option<u8>,
}

impl Incoming {
    pub(super) fn new(link: LinkId, publication: Publication, options: &QueueOptions) -> Self {
        let message = &publication.message;
        let ttl_ms = expiration_ms(message).ok().flatten().into_iter().chain(options.message_ttl_ms).min();
        let priority = match (options.max_priority, message.properties.priority) {
            (Some(max), given) => Some(given.unwrap_or(0).min(max)),
            (None, Some(given)) if options.kind == QueueKind::Quorum => Some(given.min(PRIORITY_LEVEL_MAX)),
            (None, _) => None,
        };
        Self { link, publication, ttl_ms, priority }
    }

    pub(super) const fn receipt(&self) -> Receipt {
        (self.link, self.publication.sequence)
    }

    pub(super) fn deliver_at(&self, now: Timestamp) -> Option<Timestamp> {
        (self.publication.delay_ms > 0).then(|| now.plus_ms(self.publication.delay_ms))
    }

    /// Returns the time from now until the message expires.
    pub(super) fn lifetime_ms(&self) -> Option<u64> {
        self.ttl_ms.map(|ttl_ms| ttl_ms.saturating_add(self.publication.delay_ms))
    }

    fn record_headers(&self, now: Timestamp, out: &mut Vec<(Cow<'static, str>, Bytes)>) {
        self.publication.message.record_headers(out);
        let own = [
            (headers::DELIVER_AT, self.deliver_at(now).map(|at| at.as_ms().to_string())),
            (headers::TTL, self.lifetime_ms().map(|ms| ms.to_string())),
            (headers::PRIORITY_LEVEL, self.priority.map(|level| level.to_string())),
        ];
        out.extend(own.into_iter().filter_map(|(name, value)| Some((name.into(), value?.into()))));
        out.push((PUBLICATION.into(), id_of(&self.publication.stamp)));
    }
}

pub(super) struct Appender {
    service: Service,
    pub(super) replica: LocalReplica,
    /// True if the routing key becomes the key of the record.
    has_keys: bool,
    /// The latest death among the dead letters that have come as repetitions.
    pub(super) repeated_until: Option<Timestamp>,
    in_flight: VecDeque<(PendingAppend, Vec<Receipt>)>,
}

impl Appender {
    /// Fails unless this node leads the partition.
    pub(super) fn open(service: &Service, id: TopicPartition, has_keys: bool) -> Result<Self> {
        let topic = service.router.image().topic_by_id(id.topic).cloned().ok_or_else(not_here)?;
        let handle = service.router.open_partition(id).ok_or_else(not_here)?;
        let replica = LocalReplica { topic, partition: id.partition, handle };
        replica.check_leader()?;
        Ok(Self { service: service.clone(), replica, has_keys, repeated_until: None, in_flight: VecDeque::new() })
    }

    pub(super) async fn append(&mut self, mut rest: &[Incoming], links: &Attached) -> Result<()> {
        // The settings may have changed.
        self.replica.topic =
            self.service.router.image().topic_by_id(self.replica.topic.id).cloned().ok_or_else(not_here)?;
        while !rest.is_empty() {
            let (count, bytes) = self.next_batch(rest);
            let (batch, after) = rest.split_at(count);
            let receipts: Vec<Receipt> = batch.iter().map(Incoming::receipt).collect();
            match self.queue(batch, bytes).await {
                Ok(pending) => self.in_flight.push_back((pending, receipts)),
                Err(error) => links.confirm(&receipts, &self.failure(error)?),
            }
            rest = after;
        }
        Ok(())
    }

    /// Returns the number of messages for the next batch, and about their size. A message that the topic may refuse gets a
    /// batch of its own.
    fn next_batch(&self, messages: &[Incoming]) -> (usize, usize) {
        // A record has the headers of its message twice, and once as text.
        let bytes_max = BATCH_BYTES.min(self.replica.message_bytes_max() / 8);
        let needs_key = self.replica.topic.settings.is_compacted();
        let (mut count, mut bytes) = (0, 0);
        for message in messages.iter().map(|incoming| &incoming.publication.message) {
            let size = if needs_key && message.routing_key.is_empty() { bytes_max } else { message.size() };
            if count > 0 && bytes + size > bytes_max {
                break;
            }
            (count, bytes) = (count + 1, bytes + size);
        }
        (count, bytes)
    }

    async fn queue(&mut self, batch: &[Incoming], bytes: usize) -> Result<PendingAppend> {
        // The channels hold the permits.
        let permit = self.service.budget(Budget::ProduceRequests).acquire(0).await?;
        let options =
            AppendOptions { first_sequence: FirstSequence::Zero, acks: Acks::Quorum, permit, transaction: None };
        self.replica.append(&self.service, self.encode(batch, bytes)?, options).await
    }

    fn encode(&self, batch: &[Incoming], bytes: usize) -> Result<Bytes, BatchError> {
        let (mut builder, now) = (BatchBuilder::with_capacity(Compression::None, bytes), self.service.clock.now());
        let (mut found, mut headers) = (Vec::new(), Vec::new());
        for incoming in batch {
            incoming.record_headers(now, &mut found);
            headers.clear();
            headers.extend(found.drain(..).map(|(name, value)| (name, Some(value))));
            let message = &incoming.publication.message;
            let key = Some(message.routing_key.as_bytes()).filter(|key| self.has_keys && !key.is_empty());
            builder.append(now, key, Some(&message.body), &headers)?;
        }
        builder.finish()
    }

    /// Confirms the batches that are decided. Is ready when none is in flight.
    pub(super) fn poll_confirm(&mut self, context: &mut Context<'_>, links: &Attached) -> Poll<Result<()>> {
        while let Some((pending, _)) = self.in_flight.front_mut() {
            let result = ready!(Pin::new(pending).poll(context));
            let receipts = self.in_flight.pop_front().map(|(_, receipts)| receipts).unwrap_or_default();
            links.confirm(&receipts, &result.map_or_else(|error| self.failure(error), |_| Ok(Stored::Yes {}))?);
        }
        Poll::Ready(Ok(()))
    }

    /// Returns the outcome for an error, or the error itself if the next leader has to get the messages.
    fn failure(&self, error: ApiError) -> Result<Stored> {
        match is_elsewhere(&error) || error.code == ErrorCode::OutcomeUnknown {
            true => Err(error),
            false => Ok(Stored::Failed {
                is_of_message: error.is_of_records(),
                reason: format!("topic '{}' refused the message: {error}", self.replica.topic.name),
            }),
        }
    }
}
