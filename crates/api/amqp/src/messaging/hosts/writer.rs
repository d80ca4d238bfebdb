//! Stores publications in a partition. Those that arrive together share a batch, from whichever channels they come.
//!
//! Invariant: no publication overtakes one of its link that has found the disk full and is tried again.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_api_core::forward::is_elsewhere;
use highwater_api_core::{ApiError, Result};
use highwater_api_log::append::{AppendOptions, Offered, PendingAppend, Room};
use highwater_api_log::appender::{Appender, Fill, Record, Shape};
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_log::transactions::Admission;
use highwater_api_queues::FROM_SOURCE;
use highwater_api_relay::protocol::{LinkId, Publication, Stored, WhenFull};
use highwater_broker::planted::{Bug, is_planted};
use highwater_broker::raft::ProposalGuard;
use highwater_groups::queue::Priority;
use highwater_groups::transaction::Transaction;
use highwater_routing::extensions::expiration_ms;
use highwater_routing::message::Message;
use highwater_routing::topology::{QUEUE_GROUP, Queue, QueueKind, QueueOptions};
use highwater_types::batch::ProducerStamp;
use highwater_types::queue::{PRIORITY_LEVEL_MAX, headers};
use highwater_types::{ErrorCode, FeatureLevel, Sequence, Timestamp, TopicPartition};

use super::attached::{Attached, Receipt};
use super::duplicates::{PUBLICATION, id_of};
use super::held_back::HeldBack;
use super::not_here;
use crate::AmqpService;

/// The size at which a batch is closed. A reader of one message decodes its whole batch.
const BATCH_BYTES: usize = 128 << 10;

/// The refusals of a batch whose transaction has timed out, or has lost an earlier batch.
const OF_TRANSACTION: [ErrorCode; 4] = [
    ErrorCode::TransactionNotOpen,
    ErrorCode::ProducerFenced,
    ErrorCode::OutOfOrderSequence,
    ErrorCode::UnknownProducer,
];

/// A publication, with what the options of its queue make of it.
pub(super) struct Incoming {
    pub(super) link: LinkId,
    pub(super) publication: Publication,
    /// Counts from the end of the delay.
    pub(super) ttl_ms: Option<u64>,
    /// True if its queue has a time to live, which must not apply to the other queue groups of the topic.
    has_queue_ttl: bool,
    pub(super) priority: Option<u8>,
}

/// Returns the time to live that a message has in a queue.
pub(super) fn ttl_ms_of(message: &Message, options: &QueueOptions) -> Option<u64> {
    expiration_ms(message).ok().flatten().into_iter().chain(options.message_ttl_ms).min()
}

/// Returns what a record keeps of a message. Only a queue can need the hidden keys again, for a dead letter.
pub(super) fn as_stored(message: &Message, has_keys: bool) -> Cow<'_, Message> {
    let mut stored = Cow::Borrowed(message);
    if has_keys && message.has_hidden_keys() {
        stored.to_mut().remove_hidden_keys();
    }
    stored
}

impl Incoming {
    pub(super) fn new(link: LinkId, publication: Publication, options: &QueueOptions) -> Self {
        let message = &publication.message;
        let ttl_ms = ttl_ms_of(message, options);
        let priority = match (options.max_priority, message.properties.priority) {
            (Some(max), None) if message.properties.original.is_some() => Some(Priority::DEFAULT.get().min(max)),
            (Some(max), given) => Some(given.unwrap_or(0).min(max)),
            (None, Some(given)) if options.kind == QueueKind::Quorum => Some(given.min(PRIORITY_LEVEL_MAX)),
            (None, _) => None,
        };
        Self { link, publication, ttl_ms, has_queue_ttl: options.message_ttl_ms.is_some(), priority }
    }

    pub(super) const fn receipt(&self) -> Receipt {
        (self.link, self.publication.sequence)
    }

    pub(super) fn waits_for_room(&self) -> bool {
        self.publication.when_full == WhenFull::Wait
    }

    /// Returns its link if it comes from the log of another queue.
    fn mover(&self) -> Option<LinkId> {
        (self.publication.when_full == WhenFull::Overdraw).then_some(self.link)
    }

    /// Returns its transaction, and the number of the earlier records of that in the partition.
    fn transaction(&self) -> Option<(&Transaction, u32)> {
        let staging = self.publication.staging.as_ref()?;
        Some((staging.transaction.as_ref()?, staging.position))
    }

    pub(super) fn deliver_at(&self, now: Timestamp) -> Option<Timestamp> {
        (self.publication.delay_ms > 0).then(|| now.plus_ms(self.publication.delay_ms))
    }

    /// Returns the time from now until the message expires.
    pub(super) fn lifetime_ms(&self) -> Option<u64> {
        self.ttl_ms.map(|ttl_ms| ttl_ms.saturating_add(self.publication.delay_ms))
    }

    /// Appends the headers that the queue adds to those of the message.
    fn own_headers(
        &self,
        now: Timestamp,
        topic: &str,
        queue: Option<&Queue>,
        level: FeatureLevel,
        out: &mut Vec<(Cow<'static, str>, Bytes)>,
    ) {
        let group = queue.map_or(QUEUE_GROUP, Queue::group);
        let is_attached = queue.is_some_and(Queue::is_attached);
        let Publication { message, delay_ms, .. } = &self.publication;
        let mut for_all_ms = self.lifetime_ms();
        let mut for_queue_ms = None;
        if self.has_queue_ttl && level >= FeatureLevel::DELETION_RULE && !is_planted(Bug::QueueTtlShared) {
            for_queue_ms = self.lifetime_ms();
            for_all_ms = expiration_ms(message).ok().flatten().map(|ms| ms.saturating_add(*delay_ms));
        }
        let own = [
            (headers::DELIVER_AT, self.deliver_at(now).map(|at| at.as_ms().to_string())),
            (headers::TTL, for_all_ms.map(|ms| ms.to_string())),
            (headers::GROUP_TTL, for_queue_ms.map(|ms| format!("{topic}/{group}/{ms}"))),
            (headers::QUEUE, is_attached.then(|| headers::queue_address(topic, group))),
            (headers::PRIORITY_LEVEL, self.priority.map(|level| level.to_string())),
            (FROM_SOURCE, message.properties.is_from_failover.then(|| "true".to_owned())),
        ];
        out.extend(own.into_iter().filter_map(|(name, value)| Some((name.into(), value?.into()))));
        out.push((PUBLICATION.into(), id_of(&self.publication.stamp)));
    }
}

pub(super) struct LogWriter {
    service: AmqpService,
    pub(super) replica: LocalReplica,
    /// The queue that the messages are for, unless they are for the topic itself.
    queue: Option<Arc<Queue>>,
    /// The latest death among the dead letters that have come as repetitions.
    pub(super) repeated_until: Option<Timestamp>,
    appender: Appender<Vec<Incoming>, PendingAppend>,
    pub(super) held_back: HeldBack,
    /// Keeps the batches of publishers in order at a full disk.
    guard: ProposalGuard,
    /// The same for the latest attempt of each mover.
    move_guards: BTreeMap<LinkId, ProposalGuard>,
}

impl LogWriter {
    /// Fails unless this node leads the partition.
    pub(super) fn open(service: &AmqpService, id: TopicPartition, queue: Option<Arc<Queue>>) -> Result<Self> {
        let topic = service.router.image().topic_by_id(id.topic).cloned().ok_or_else(not_here)?;
        let handle = service.router.open_partition(id).ok_or_else(not_here)?;
        let replica = LocalReplica { topic, partition: id.partition, handle };
        replica.check_leader()?;
        Ok(Self {
            service: service.clone(),
            replica,
            queue,
            repeated_until: None,
            appender: Appender::default(),
            held_back: HeldBack::default(),
            guard: ProposalGuard::default(),
            move_guards: BTreeMap::new(),
        })
    }

    /// Returns whether the routing key becomes the key of the record, as it does everywhere but in a queue.
    pub(super) const fn has_keys(&self) -> bool {
        self.queue.is_none()
    }

    /// Leaves the publications that are to be appended now. Those that were held back come first if there is room again.
    pub(super) async fn select(&mut self, incoming: &mut Vec<Incoming>, links: &Attached) -> Result<()> {
        if self.guard.is_closed() {
            poll_fn(|context| self.poll_confirm(context, links)).await?;
            self.guard = ProposalGuard::default();
        }
        self.move_guards.retain(|link, _| links.contains(*link));
        self.held_back.forget_detached(links);
        if self.held_back.first().is_some() {
            if self.replica.handle.replica().check_room().is_ok() {
                incoming.splice(..0, std::iter::from_fn(|| self.held_back.pop()));
            } else {
                incoming.extract_if(.., |one| one.waits_for_room()).for_each(|one| self.held_back.push(one, links));
            }
        }
        // The search for duplicates does not see the records of an open transaction.
        for repeated in incoming.extract_if(.., |one| one.publication.stamp.is_repeated && one.transaction().is_some())
        {
            let reason = format!("the leader of topic '{}' has changed", self.replica.topic.name);
            links.confirm(&[repeated.receipt()], &Stored::Interrupted { reason, lacks_room: false });
        }
        self.remove_duplicates(incoming, links).await
    }

    pub(super) async fn append(&mut self, incoming: Vec<Incoming>, links: &Attached) -> Result<()> {
        // The settings may have changed.
        self.replica.topic =
            self.service.router.image().topic_by_id(self.replica.topic.id).cloned().ok_or_else(not_here)?;
        let mut rest = incoming.into_iter();
        while let Some(first) = rest.as_slice().first() {
            let room = self.room_for(first);
            let fill = self.next_batch(rest.as_slice());
            // A channel's permit covers a message once, for all its queues. The partition returns this one by itself, so hosts
            // cannot wait for each other.
            let memory = links.copies_of(first.link);
            let permit = memory.acquire(fill.bytes.min(memory.total())).await?;
            self.appender.reserve(fill.bytes);
            self.encode(rest.by_ref().take(fill.count), links)?;
            self.send(AppendOptions::of_queue(permit, room), links).await?;
        }
        Ok(())
    }

    /// Returns the rules for a batch that begins with this publication.
    fn room_for(&mut self, first: &Incoming) -> Room {
        if first.transaction().is_some() {
            // Its sequences keep a transaction in order.
            return Room::default();
        }
        let Some(link) = first.mover() else { return Room { is_move: false, guard: Some(self.guard.clone()) } };
        if first.publication.sequence == 0 {
            self.move_guards.remove(&link);
        }
        Room { is_move: true, guard: Some(self.move_guards.entry(link).or_default().clone()) }
    }

    /// Returns how many of these messages go into the next batch. Those of each mover and of each transaction get batches of
    /// their own.
    fn next_batch(&self, messages: &[Incoming]) -> Fill {
        // A record has the headers of its message twice, and once as text.
        let bytes_max = BATCH_BYTES.min(self.replica.message_bytes_max() / 8);
        let source = |one: &Incoming| (one.mover(), one.transaction().map(|(transaction, _)| transaction.producer));
        let first = messages.first().map(source);
        let shapes = messages.iter().take_while(|one| Some(source(one)) == first).map(|one| self.shape_of(one));
        Fill::of_first(shapes, bytes_max)
    }

    fn shape_of(&self, incoming: &Incoming) -> Shape {
        let message = &incoming.publication.message;
        Shape::in_topic(&self.replica.topic, message.size(), !message.routing_key.is_empty())
    }

    /// Adds publications to the open batch, and refuses those that no record can hold.
    fn encode(&mut self, batch: impl Iterator<Item = Incoming>, links: &Attached) -> Result<()> {
        let now = self.service.clock.now();
        let level = self.replica.handle.replica().feature_level();
        let mut found = Vec::new();
        let mut headers = Vec::new();
        for incoming in batch {
            let message = &incoming.publication.message;
            as_stored(message, self.has_keys()).record_headers(&mut found);
            incoming.own_headers(now, self.replica.topic.name.as_str(), self.queue.as_deref(), level, &mut found);
            headers.clear();
            headers.extend(found.drain(..).map(|(name, value)| (name, Some(value))));
            let has_key = self.has_keys() && !message.routing_key.is_empty();
            let key = has_key.then_some(message.routing_key.as_bytes());
            let record = Record { timestamp: now, key, value: Some(&message.body), headers: &headers };
            match self.appender.add(self.shape_of(&incoming), &record) {
                Ok((_, publications)) => publications.push(incoming),
                Err(error) => self.answer(vec![incoming], Err(error), links)?,
            }
        }
        Ok(())
    }

    /// Queues the open batch at the partition. An error that ends the host does so before a later batch can overtake this one.
    async fn send(&mut self, mut options: AppendOptions, links: &Attached) -> Result<()> {
        let Some((mut batch, publications)) = self.appender.close() else { return Ok(()) };
        if let Some((transaction, position)) = publications.first().and_then(Incoming::transaction) {
            let first_sequence = Sequence::new(position.cast_signed());
            let stamp =
                ProducerStamp { id: transaction.producer.id, epoch: transaction.producer.epoch, first_sequence };
            batch = batch.map(|batch| batch.in_transaction(stamp));
            options.transaction = Some(Admission::of_own(transaction.clone(), self.replica.id()));
        }
        let queued = async { self.replica.append(&self.service, Offered::Built(batch?), options).await };
        match queued.await {
            Ok(pending) => self.appender.track(publications, Ok(pending)),
            Err(error) => self.answer(publications, Err(error), links)?,
        }
        Ok(())
    }

    /// Confirms the batches that are decided. Is ready when none is in flight.
    pub(super) fn poll_confirm(&mut self, context: &mut Context<'_>, links: &Attached) -> Poll<Result<()>> {
        while let Some((batch, result)) = ready!(self.appender.poll_outcome(context)) {
            self.answer(batch, result.map(drop), links)?;
        }
        Poll::Ready(Ok(()))
    }

    /// Reports the outcome of a batch, but keeps the publications that wait for room.
    fn answer(&mut self, mut batch: Vec<Incoming>, result: Result<()>, links: &Attached) -> Result<()> {
        if let Err(error) = &result
            && error.code == ErrorCode::DiskFull
        {
            self.held_back.reason = format!("low on disk for topic '{}': {error}", self.replica.topic.name);
            batch.extract_if(.., |one| one.waits_for_room()).for_each(|one| self.held_back.push(one, links));
        }
        let receipts: Vec<Receipt> = batch.iter().map(Incoming::receipt).collect();
        let outcome = match result {
            Ok(()) => Stored::Yes {},
            Err(error) => self.failure(error, batch.first().is_some_and(|first| first.transaction().is_some()))?,
        };
        links.confirm(&receipts, &outcome);
        Ok(())
    }

    /// Returns the outcome for an error, or the error itself if the next leader has to get the messages.
    fn failure(&self, error: ApiError, is_staged: bool) -> Result<Stored> {
        if is_elsewhere(&error) || error.code == ErrorCode::OutcomeUnknown {
            return Err(error);
        }
        let reason = format!("topic '{}' refused the message: {error}", self.replica.topic.name);
        let lacks_room = error.code == ErrorCode::DiskFull;
        if is_staged && (lacks_room || error.code.is_retryable() || OF_TRANSACTION.contains(&error.code)) {
            return Ok(Stored::Interrupted {
                reason: if lacks_room { self.held_back.reason.clone() } else { reason },
                lacks_room,
            });
        }
        Ok(Stored::Failed { is_of_message: error.is_of_records(), reason })
    }
}
