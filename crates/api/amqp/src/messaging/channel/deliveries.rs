//! Passes messages on to the client within its prefetch and its quota, numbers them, and settles them by these numbers.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::traces::{Delivered, TRACEPARENT};
use highwater_api_relay::protocol::{Address, Answer, Call, ConsumerId, Item, NO_CONSUMER, Request, Verdict};
use highwater_groups::queue::limits::{ANNOTATIONS_BYTES_MAX, BACKOFF_MS_MAX};
use highwater_proto::v1;
use highwater_routing::message::Message;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::table::Table;
use highwater_routing::topology::{Queue, QueueId};
use highwater_runtime::admission::BytePermit;
use highwater_types::{FeatureLevel, LogIndex, Offset, Operation, QuotaKind, Timestamp};
use tokio::time::{Sleep, sleep};

use super::streams::Streamed;
use super::{Channel, Event, Transaction};
use crate::messaging::Result;
use crate::messaging::operate::check_not_stream;

/// The time after which consumers that have lost their permission are checked again, in case it is back.
const REFUSED_PAUSE: Duration = Duration::from_secs(1);

/// The most queues for whose dead letters a `get` or a count waits.
const REFUSED_QUEUES_MAX: usize = 8;

/// The most unsettled messages of a channel whose consumers have credit.
const UNSETTLED_MAX: usize = 100_000;
/// The same for a consumer of a stream whose prefetch has been set to 0.
const STREAM_UNACKED_MAX: u64 = 65_535;

/// A message for the client.
#[derive(Debug)]
pub struct Delivery {
    /// Its number in the channel, from 1.
    pub tag: u64,
    /// True if it may have been delivered before.
    pub is_redelivered: bool,
    /// The number of its deliveries that have failed, or may have.
    pub failures: u32,
    pub message: Arc<Message>,
    /// The front keeps this until the message is written.
    pub permit: Option<BytePermit>,
}

/// What a client decides about a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settlement {
    /// It is done.
    Ack,
    /// It goes back to its place in the queue, and the delivery counts as failed.
    Requeue,
    /// It goes back without a failure.
    Return,
    /// It goes back as if it had not been delivered, because the client has not worked on it.
    Release,
    /// It is dead.
    Reject,
}

/// Where an unacked message is from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Origin {
    Queue(Address, Offset, ConsumerId),
    Stream(ConsumerId),
}

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    /// The most unacked messages of each consumer; 0 means no limit.
    pub(super) prefetch: u16,
    /// The same for the whole channel.
    shared_prefetch: u16,
    last_tag: u64,
    pub(super) unacked: BTreeMap<u64, Origin>,
    /// The number of messages that consumers have, including those whose acks wait for a commit.
    with_consumers: usize,
    /// The queues whose messages the channel has refused since it last waited for their dead letters. A requeue can cause
    /// some too, by the queue's length or delivery limit.
    refused_in: BTreeSet<Address>,
    /// Messages that have arrived for consumers.
    counted: VecDeque<(Address, Item)>,
    /// Direct replies, to which no prefetch applies.
    uncounted: VecDeque<(Address, Item)>,
    pause: Option<Pin<Box<Sleep>>>,
    /// The revision of the metadata by which the consumers were last found to be allowed.
    allowed_by: Option<LogIndex>,
    /// True while the client takes no deliveries.
    pub(super) is_suspended: bool,
    /// The consumers that wait for [`Event::Drained`].
    pub(super) draining: BTreeSet<ConsumerId>,
}

impl Channel {
    /// Limits the unacked messages of each consumer, or of the whole channel. It applies to running consumers too.
    pub fn set_prefetch(&mut self, count: u16, is_global: bool) {
        let Deliveries { prefetch, shared_prefetch, .. } = &mut self.deliveries;
        *(if is_global { &mut *shared_prefetch } else { &mut *prefetch }) = count;
        let lowest = [*prefetch, *shared_prefetch].into_iter().filter(|limit| *limit > 0).min();
        self.links.set_prefetch(lowest.unwrap_or(0).into());
        (if is_global { &self.info.shared_prefetch } else { &self.info.prefetch }).store(count, Ordering::Relaxed);
        self.connection.with_info(|info| {
            info.consumers
                .iter_mut()
                .filter(|one| one.channel == self.info.number)
                .for_each(|one| one.prefetch = *prefetch);
        });
    }

    /// Fetches one message, with the number of those that still wait.
    pub fn get<'a>(&'a mut self, queue: &'a str, needs_ack: bool) -> BoxFuture<'a, Result<Option<(Delivery, u64)>>> {
        Box::pin(async move {
            let queue = self.connection.virtual_host().queue_for("get", Operation::Read, queue)?;
            check_not_stream(&queue, Misuse::GetOnStream)?;
            queue
                .topic()
                .into_iter()
                .for_each(|id| self.service.note_poll(id, queue.group(), self.connection.client()));
            while let Some(pause) = self.service.consumer_pause().filter(|_| !self.service.shutdown.is_requested()) {
                sleep(pause).await;
            }
            // A loop that refuses the messages of one queue must not wait for each dead letter.
            self.await_dead_letters(Some(queue.id)).await;
            let (mut address, mut answer) = self.get_from_any(&queue).await?;
            if answer.item.is_none() && !answer.is_refused && self.await_dead_letters(None).await {
                (address, answer) = self.get_from_any(&queue).await?;
            }
            if answer.is_refused {
                let text = format!(
                    "no memory for a message of {queue}: the user's consumers do not read what was sent to them; close them, or lower their prefetch"
                );
                return Err(Refusal::new(RefusalKind::ResourceLimit, text));
            }
            let Some(item) = answer.item else { return Ok(None) };
            let permit = poll_fn(|context| self.memory.poll_take(context, item.bytes)).await;
            Ok(Some((self.pass_on(address, item, needs_ack, permit), answer.status.ready)))
        })
    }

    /// Asks the partitions in turn until one has a message. The answer counts what waits in all of them.
    async fn get_from_any(&mut self, queue: &Queue) -> Result<(Address, Answer)> {
        let count = self.service.router.image().partition_count_of(queue);
        self.get_turn = self.get_turn.wrapping_add(1);
        let first = u32::try_from(self.get_turn % u64::from(count)).unwrap_or(0);
        let mut found = (Address::of(queue.id, first), Answer::default());
        let mut ready = 0;
        for partition in (first..count).chain(0..first) {
            let has_outcome = found.1.item.is_some() || found.1.is_refused;
            let request = if has_outcome { Call::Status { is_use: false } } else { Call::Get {} };
            let answer = self.links.call_queue(queue, partition, request).await?;
            ready += answer.status.ready;
            if !has_outcome {
                found = (Address::of(queue.id, partition), answer);
            }
        }
        found.1.status.ready = ready;
        Ok(found)
    }

    /// Lets the dead letters that the channel has caused arrive, apart from those of one queue, because programs look for
    /// them at once. Returns whether there may have been any.
    pub(super) async fn await_dead_letters(&mut self, except: Option<QueueId>) -> bool {
        let is_awaited = |address: &Address| except.is_none() || address.queue() != except;
        let queues: Vec<_> = self.deliveries.refused_in.extract_if(.., is_awaited).collect();
        if queues.is_empty() || !self.service.is_at(FeatureLevel::SEVENTEEN) {
            return false;
        }
        for address in queues {
            let _concerns_another_queue = self.links.call(address, Call::Drain {}).await;
        }
        true
    }

    /// Settles a message, or with `is_multiple` all up to it; the tag 0 then stands for all.
    pub fn settle(&mut self, tag: u64, is_multiple: bool, settlement: Settlement) -> Result<()> {
        let settled = self.take_unacked(tag, is_multiple)?;
        match &mut self.transaction {
            Some(transaction) => transaction.settle(settled, settlement)?,
            None => self.apply(settled, settlement),
        }
        Ok(())
    }

    /// Settles several messages at once, or else when a transaction is committed.
    pub fn settle_all(
        &mut self,
        tags: &[u64],
        settlement: Settlement,
        transaction: Option<&mut Transaction>,
    ) -> Result<()> {
        let unacked = &mut self.deliveries.unacked;
        let settled: Vec<_> = tags.iter().filter_map(|tag| unacked.remove_entry(tag)).collect();
        let Some(transaction) = transaction else {
            self.apply(settled, settlement);
            return Ok(());
        };
        let is_late = settled.len() < tags.len();
        transaction.settle(settled, settlement)?;
        if is_late {
            let text = "a message of the transaction was taken back after the consumer timeout; settle messages sooner";
            return Err(Refusal::new(RefusalKind::PreconditionFailed, text));
        }
        Ok(())
    }

    /// Adds annotations to an unacked message, which it keeps when it returns or is dead-lettered. If it returns, it is not
    /// delivered before `deliver_at`.
    pub fn annotate(&self, tag: u64, annotations: Table, deliver_at: Option<Timestamp>) -> Result<()> {
        if annotations.size() > ANNOTATIONS_BYTES_MAX / 2 {
            let text = format!("a consumer may add {} KiB of annotations to a message", ANNOTATIONS_BYTES_MAX >> 11);
            return Err(Refusal::new(RefusalKind::PreconditionFailed, text));
        }
        if let Some(Origin::Queue(address, offset, _)) = self.deliveries.unacked.get(&tag) {
            let delay_ms = deliver_at.map(|at| at.ms_since(self.service.clock.now()));
            if delay_ms > Some(BACKOFF_MS_MAX) {
                let text = format!("a consumer may delay a message by {BACKOFF_MS_MAX} ms at most");
                return Err(Refusal::new(RefusalKind::PreconditionFailed, text));
            }
            self.links.tell(*address, Request::Annotate { offset: *offset, annotations, delay_ms });
        }
        Ok(())
    }

    fn take_unacked(&mut self, tag: u64, is_multiple: bool) -> Result<Vec<(u64, Origin)>> {
        let unacked = &mut self.deliveries.unacked;
        let tags = match (tag, is_multiple) {
            (0, true) => 0..=u64::MAX,
            _ if !unacked.contains_key(&tag) && !(1..=self.timeouts.last_expired).contains(&tag) => {
                return Err(Misuse::UnknownDelivery(tag).into());
            }
            (_, true) => 0..=tag,
            (_, false) => tag..=tag,
        };
        Ok(unacked.extract_if(tags, |_, _| true).collect())
    }

    /// Requeues all unacked messages.
    pub fn recover(&mut self) {
        let unacked = std::mem::take(&mut self.deliveries.unacked);
        self.apply(unacked.into_iter().collect(), Settlement::Return);
    }

    pub(super) fn apply(&mut self, settled: Vec<(u64, Origin)>, settlement: Settlement) {
        let verdict = match settlement {
            Settlement::Ack => Verdict::Ack,
            Settlement::Return if self.service.is_at(FeatureLevel::SEVENTEEN) => Verdict::Return,
            Settlement::Requeue | Settlement::Return => Verdict::Requeue,
            Settlement::Release => Verdict::Release,
            Settlement::Reject => Verdict::Reject,
        };
        if !verdict.is_final() {
            settled.iter().for_each(|(_, origin)| self.keep_place_of(*origin));
        }
        let by_host = self.forget(settled);
        if settlement != Settlement::Ack && self.deliveries.refused_in.len() < REFUSED_QUEUES_MAX {
            self.deliveries.refused_in.extend(by_host.keys());
        }
        by_host.into_iter().for_each(|(address, offsets)| self.links.settle(address, verdict, offsets));
    }

    /// Keeps later messages from overtaking one that is returned. JMS stops a consumer before a rollback, and relies on that.
    fn keep_place_of(&mut self, origin: Origin) {
        let Origin::Queue(address, _, id) = origin else { return };
        if self.consumers.get(&id).is_some_and(|it| it.credit == Some(0) && !it.subscription.is_browser) {
            self.recall_surplus(address, id);
        }
    }

    /// Stops counting messages as unacked, and returns them by their hosts.
    pub(super) fn forget(&mut self, settled: Vec<(u64, Origin)>) -> BTreeMap<Address, Vec<Offset>> {
        let mut by_host = BTreeMap::<Address, Vec<Offset>>::new();
        self.info.unacked.fetch_sub(settled.len(), Ordering::Relaxed);
        for (tag, origin) in settled {
            let (Origin::Queue(.., consumer) | Origin::Stream(consumer)) = origin;
            self.timeouts.end(tag);
            self.deliveries.with_consumers -= usize::from(consumer != NO_CONSUMER);
            self.consumers.get(&consumer).into_iter().for_each(|it| _ = it.unacked.fetch_sub(1, Ordering::Relaxed));
            match origin {
                Origin::Queue(address, offset, _) => by_host.entry(address).or_default().push(offset),
                Origin::Stream(_) => {}
            }
        }
        by_host
    }

    pub(super) fn arrive(&mut self, address: Address, item: Item) {
        match self.consumers.get(&item.consumer).map(|_| address) {
            Some(_) if self.spread.is_recalled(address, item.consumer) => self.give_back(address, &item),
            Some(_) if self.spread.has(item.consumer) => self.spread.add(address, item),
            Some(Address::Replies { .. }) => self.deliveries.uncounted.push_back((address, item)),
            Some(_) => self.deliveries.counted.push_back((address, item)),
            None => self.give_back(address, &item),
        }
    }

    /// Returns a message that the client has not got to its host.
    pub(super) fn give_back(&mut self, address: Address, item: &Item) {
        self.links.taken(address, item.bytes);
        if !item.is_copy {
            self.links.settle(address, Verdict::Unsent, vec![item.offset]);
        }
    }

    /// Returns how many more messages a consumer may get; `None` if no prefetch applies to it.
    pub(super) fn room_of(&self, id: ConsumerId) -> Option<usize> {
        let consumer = self.consumers.get(&id)?;
        if let Some(credit) = consumer.credit {
            return Some(credit.min(UNSETTLED_MAX.saturating_sub(self.deliveries.with_consumers)));
        }
        if !consumer.needs_ack {
            return None;
        }
        let Deliveries { prefetch, shared_prefetch, with_consumers, .. } = self.deliveries;
        let unacked = usize::try_from(consumer.unacked.load(Ordering::Relaxed)).unwrap_or(usize::MAX);
        let own = (prefetch > 0).then(|| usize::from(prefetch).saturating_sub(unacked));
        let shared = (shared_prefetch > 0).then(|| usize::from(shared_prefetch).saturating_sub(with_consumers));
        own.into_iter().chain(shared).min()
    }

    /// Gives back the messages that have arrived for a consumer that has ended.
    pub(super) fn return_unsent(&mut self) {
        self.memory.leave_line();
        let counted = std::mem::take(&mut self.deliveries.counted);
        let uncounted = std::mem::take(&mut self.deliveries.uncounted);
        counted.into_iter().chain(uncounted).for_each(|(address, item)| self.arrive(address, item));
    }

    pub(super) fn next_delivery(&mut self, context: &mut Context<'_>) -> Option<Event> {
        if self.deliveries.is_suspended {
            return None;
        }
        if let Some(drained) = self.next_drained() {
            return Some(drained);
        }
        if self.is_paused(context) {
            return None;
        }
        let Deliveries { shared_prefetch, with_consumers, last_tag, .. } = &self.deliveries;
        let has_room = *shared_prefetch == 0 || *with_consumers < usize::from(*shared_prefetch);
        let first = *last_tag;
        // The four sources take turns.
        (first..first + 4).find_map(|turn| {
            let source = match turn % 4 {
                0 => &mut self.deliveries.uncounted,
                1 if has_room => &mut self.deliveries.counted,
                2 if has_room => return self.next_of_streams(context),
                3 => return self.next_of_spread(context),
                _ => return None,
            };
            let Poll::Ready(permit) = self.memory.poll_take(context, source.front()?.1.bytes) else { return None };
            let (address, item) = source.pop_front()?;
            self.deliver(address, item, permit)
        })
    }

    pub(super) fn deliver(&mut self, address: Address, item: Item, permit: Option<BytePermit>) -> Option<Event> {
        let (tag, needs_ack) = self.consumers.get_mut(&item.consumer)?.count_delivery();
        Some(Event::Deliver { consumer: tag, delivery: self.pass_on(address, item, needs_ack, permit) })
    }

    /// Returns whether deliveries have to wait for the current rules, or for the client's quota. Other channels may have
    /// used it up.
    fn is_paused(&mut self, context: &mut Context<'_>) -> bool {
        let Deliveries { counted, uncounted, .. } = &self.deliveries;
        if counted.is_empty() && uncounted.is_empty() && self.streams.is_empty() && !self.spread.has_messages() {
            return false;
        }
        if self.service.client_gate.poll_open(context).is_pending() {
            return true;
        }
        while self.deliveries.pause.as_mut().is_none_or(|pause| pause.as_mut().poll(context).is_ready()) {
            let pause = if self.may_consume() { self.service.consumer_pause() } else { Some(REFUSED_PAUSE) };
            self.deliveries.pause = pause.map(|pause| Box::pin(sleep(pause)));
            if pause.is_none() {
                return false;
            }
        }
        true
    }

    /// Returns whether the consumers are allowed by the newest metadata. If not, the connection is about to be closed, but by
    /// another task, which a delivery must not overtake.
    fn may_consume(&mut self) -> bool {
        if self.service.check_contact("consume").is_err() {
            return false;
        }
        let revision = self.service.router.image().revision();
        if revision != self.deliveries.allowed_by && !self.connection.may_consume(self.info.number) {
            return false;
        }
        self.deliveries.allowed_by = revision;
        true
    }

    fn next_of_streams(&mut self, context: &mut Context<'_>) -> Option<Event> {
        for _ in 0..self.streams.len() {
            self.streams.rotate_left(1);
            let id = self.streams.front()?.id;
            let unacked = self.consumers.get(&id)?.unacked.load(Ordering::Relaxed);
            if self.room_of(id).map_or(unacked >= STREAM_UNACKED_MAX, |room| room == 0) {
                continue;
            }
            let Poll::Ready(next) = self.streams.front_mut()?.poll_next(context, &mut self.memory) else { continue };
            return match next {
                Some(Ok(Streamed::Message(message, permit))) => {
                    let (consumer, needs_ack) = self.consumers.get_mut(&id)?.count_delivery();
                    let tag = self.next_tag(message.size());
                    if needs_ack {
                        self.await_ack(tag, Origin::Stream(id));
                    }
                    let delivery = Delivery { tag, is_redelivered: false, failures: 0, message, permit };
                    Some(Event::Deliver { consumer, delivery })
                }
                Some(Ok(Streamed::End)) => self.end_drain(id),
                Some(Err(refusal)) => Some(Event::Failed(refusal)),
                None => self.remove_consumer(id).map(Event::Cancelled),
            };
        }
        None
    }

    fn pass_on(&mut self, address: Address, item: Item, needs_ack: bool, permit: Option<BytePermit>) -> Delivery {
        let tag = self.next_tag(item.bytes);
        self.trace(address, &item);
        self.links.taken(address, item.bytes);
        if needs_ack {
            self.await_ack(tag, Origin::Queue(address, item.offset, item.consumer));
            if let Some(ms) = self.consumers.get(&item.consumer).and_then(|it| it.timeout_ms).or(item.timeout_ms) {
                self.timeouts.start(tag, &self.service.clock, ms);
            }
        } else if !item.is_copy {
            self.links.settle(address, Verdict::Ack, vec![item.offset]);
        }
        Delivery { tag, is_redelivered: item.is_redelivered, failures: item.failures, message: item.message, permit }
    }

    fn await_ack(&mut self, tag: u64, origin: Origin) {
        let (Origin::Queue(.., consumer) | Origin::Stream(consumer)) = origin;
        self.consumers.get(&consumer).into_iter().for_each(|it| _ = it.unacked.fetch_add(1, Ordering::Relaxed));
        self.deliveries.with_consumers += usize::from(consumer != NO_CONSUMER);
        self.info.unacked.fetch_add(1, Ordering::Relaxed);
        self.deliveries.unacked.insert(tag, origin);
    }

    fn trace(&self, address: Address, item: &Item) -> Option<()> {
        let (tracer, Address::Queue { id, partition }) =
            (Some(self.service.tracer()).filter(|it| it.is_on())?, address)
        else {
            return None;
        };
        let value = Some(item.message.properties.headers.as_ref()?.get(TRACEPARENT)?.to_string().into());
        let headers = vec![v1::Header { name: TRACEPARENT.to_owned(), value }];
        let record = v1::Record { offset: item.offset.to_wire(), headers, ..Default::default() };
        let image = self.service.router.image();
        let queue = image.topology().queue_by_id(id)?;
        let name =
            queue.topic().and_then(|topic| image.topic_by_id(topic)).map_or(&*queue.name, |topic| topic.name.as_str());
        tracer.deliver((name, partition.get()), Some(queue.group()), Delivered::Record(&record));
        Some(())
    }

    /// Charges a message to the client's quota, and returns its tag.
    fn next_tag(&mut self, bytes: usize) -> u64 {
        self.service.charge(QuotaKind::ConsumerByteRate, &|| bytes);
        self.deliveries.last_tag += 1;
        self.deliveries.last_tag
    }
}
