//! Stores publications in a partition. Those that arrive together share a batch, from whichever channels they come.
//!
//! Invariant: no publication overtakes one of its link that has found the disk full and is tried again.

use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use highwater_broker::planted::{Bug, is_planted};
use highwater_broker::raft::ProposalGuard;
use highwater_routing::extensions::expiration_ms;
use highwater_routing::message::Message;
use highwater_routing::topology::{QUEUE_GROUP, Queue, QueueKind, QueueOptions};
use highwater_runtime::admission::ByteBudget;
use highwater_types::batch::{BatchBuilder, BatchError, Compression};
use highwater_types::queue::{PRIORITY_LEVEL_MAX, headers};
use highwater_types::{ErrorCode, FeatureLevel, Timestamp, TopicPartition};

use super::attached::{Attached, Receipt};
use super::duplicates::{PUBLICATION, id_of};
use super::held_back::HeldBack;
use super::not_here;
use crate::append::{AppendOptions, PendingAppend, Room};
use crate::forward::is_elsewhere;
use crate::local_replica::LocalReplica;
use crate::messaging::protocol::{LinkId, Publication, Stored, WhenFull};
use crate::queues::FROM_SOURCE;
use crate::service::Service;
use crate::{ApiError, Result};

/// The size at which a batch is closed. A reader of one message decodes its whole batch.
const BATCH_BYTES: usize = 128 << 10;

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

pub(super) struct Appender {
    service: Service,
    pub(super) replica: LocalReplica,
    /// The queue that the messages are for, unless they are for the topic itself.
    queue: Option<Arc<Queue>>,
    /// The latest death among the dead letters that have come as repetitions.
    pub(super) repeated_until: Option<Timestamp>,
    in_flight: VecDeque<(PendingAppend, Vec<Incoming>)>,
    pub(super) held_back: HeldBack,
    /// Keeps the batches of publishers in order at a full disk.
    guard: ProposalGuard,
    /// The same for the latest attempt of each mover.
    move_guards: BTreeMap<LinkId, ProposalGuard>,
}

impl Appender {
    /// Fails unless this node leads the partition.
    pub(super) fn open(service: &Service, id: TopicPartition, queue: Option<Arc<Queue>>) -> Result<Self> {
        let topic = service.router.image().topic_by_id(id.topic).cloned().ok_or_else(not_here)?;
        let handle = service.router.open_partition(id).ok_or_else(not_here)?;
        let replica = LocalReplica { topic, partition: id.partition, handle };
        replica.check_leader()?;
        let (repeated_until, in_flight, held_back, guard, move_guards) = Default::default();
        Ok(Self { service: service.clone(), replica, queue, repeated_until, in_flight, held_back, guard, move_guards })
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
        self.remove_duplicates(incoming, links).await
    }

    pub(super) async fn append(&mut self, incoming: Vec<Incoming>, links: &Attached) -> Result<()> {
        // The settings may have changed.
        self.replica.topic =
            self.service.router.image().topic_by_id(self.replica.topic.id).cloned().ok_or_else(not_here)?;
        let mut rest = incoming.into_iter();
        while let Some(first) = rest.as_slice().first() {
            let room = self.room_for(first);
            let memory = links.copies_of(first.link);
            let (count, bytes) = self.next_batch(rest.as_slice());
            let batch: Vec<Incoming> = rest.by_ref().take(count).collect();
            match self.queue(&batch, bytes, room, memory).await {
                Ok(pending) => self.in_flight.push_back((pending, batch)),
                Err(error) => self.answer(batch, Err(error), links)?,
            }
        }
        Ok(())
    }

    /// Returns the rules for a batch that begins with this publication.
    fn room_for(&mut self, first: &Incoming) -> Room {
        let Some(link) = first.mover() else { return Room { is_move: false, guard: Some(self.guard.clone()) } };
        if first.publication.sequence == 0 {
            self.move_guards.remove(&link);
        }
        Room { is_move: true, guard: Some(self.move_guards.entry(link).or_default().clone()) }
    }

    /// Returns the number of messages for the next batch, and about their size. A message that the topic may refuse gets a
    /// batch of its own, and so do the messages of each mover.
    fn next_batch(&self, messages: &[Incoming]) -> (usize, usize) {
        // A record has the headers of its message twice, and once as text.
        let bytes_max = BATCH_BYTES.min(self.replica.message_bytes_max() / 8);
        let needs_key = self.replica.topic.settings.is_compacted();
        let (mut count, mut bytes) = (0, 0);
        let mover = messages.first().and_then(Incoming::mover);
        for message in
            messages.iter().take_while(|one| one.mover() == mover).map(|incoming| &incoming.publication.message)
        {
            let size = if needs_key && message.routing_key.is_empty() { bytes_max } else { message.size() };
            if count > 0 && bytes + size > bytes_max {
                break;
            }
            (count, bytes) = (count + 1, bytes + size);
        }
        (count, bytes)
    }

    async fn queue(
        &mut self,
        batch: &[Incoming],
        bytes: usize,
        room: Room,
        memory: &ByteBudget,
    ) -> Result<PendingAppend> {
        // A channel's permit covers a message once, for all its queues. The partition returns this one by itself, so hosts
        // cannot wait for each other.
        let permit = memory.acquire(bytes.min(memory.total())).await?;
        let options = AppendOptions::of_queue(permit, room);
        self.replica.append(&self.service, self.encode(batch, bytes)?, options).await
    }

    fn encode(&self, batch: &[Incoming], bytes: usize) -> Result<Bytes, BatchError> {
        let (mut builder, now) = (BatchBuilder::with_capacity(Compression::None, bytes), self.service.clock.now());
        let (mut found, mut headers) = (Vec::new(), Vec::new());
        let level = self.replica.handle.replica().feature_level();
        for incoming in batch {
            let message = &incoming.publication.message;
            as_stored(message, self.has_keys()).record_headers(&mut found);
            incoming.own_headers(now, self.replica.topic.name.as_str(), self.queue.as_deref(), level, &mut found);
            headers.clear();
            headers.extend(found.drain(..).map(|(name, value)| (name, Some(value))));
            let key = Some(message.routing_key.as_bytes()).filter(|key| self.has_keys() && !key.is_empty());
            builder.append(now, key, Some(&message.body), &headers)?;
        }
        builder.finish()
    }

    /// Confirms the batches that are decided. Is ready when none is in flight.
    pub(super) fn poll_confirm(&mut self, context: &mut Context<'_>, links: &Attached) -> Poll<Result<()>> {
        while let Some((pending, _)) = self.in_flight.front_mut() {
            let result = ready!(Pin::new(pending).poll(context));
            let batch = self.in_flight.pop_front().map(|(_, batch)| batch).unwrap_or_default();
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
        links.confirm(&receipts, &result.map_or_else(|error| self.failure(error), |()| Ok(Stored::Yes {}))?);
        Ok(())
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
