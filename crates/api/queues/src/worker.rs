//! A worker of a queue on any node. It keeps no state, and starts no task.
//!
//! Invariant: memory is reserved before messages are leased, so that no lease runs out and no relay stalls for lack of it.

mod gather;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use futures_util::future::{BoxFuture, join_all};
use highwater_api_core::Result;
use highwater_api_core::forward::is_elsewhere;
use highwater_api_core::traces::Delivered;
use highwater_api_relay::Proto;
use highwater_broker::planted::{Bug, is_planted};
use highwater_groups::queue::{AckToken, GroupId, Terms, WorkerId};
use highwater_metadata::Topic;
use highwater_proto::v1;
use highwater_runtime::admission::BytePermit;
use highwater_types::{FeatureLevel, PartitionId, QuotaKind, TopicName};

use crate::calls::{Delivery, LeaderCall, Remove, SetLeases, Settle, Take, TakeReply, Verdict, Verdicts};
use crate::limits::ANSWER_BYTES;
use crate::local::NO_NAME;
use crate::outcomes::{partition_of, refused};
use crate::{QueueService, token};

/// The names in a call that concerns no queue group. Each addition to a stream is such a call, so they are created once.
static NO_NAMES: LazyLock<Result<(GroupId, WorkerId)>> =
    LazyLock::new(|| Ok((GroupId::new(NO_NAME)?, WorkerId::new(NO_NAME)?)));

/// The most messages of one answer.
pub(crate) const MESSAGES_MAX: usize = 1_000;
const RESERVED_BYTES_MIN: usize = 4 << 10;

/// A client that may take the messages of a queue.
#[derive(Clone, Debug)]
pub struct Worker {
    pub(crate) service: QueueService,
    pub(crate) topic: Arc<Topic>,
    pub(crate) group: GroupId,
    pub(crate) name: WorkerId,
    pub terms: Terms,
    /// The id under which the client may repeat its request, to get the same messages.
    pub repeat_id: Option<String>,
    /// Its only partition, if it has named one.
    pub(crate) partition: Option<u32>,
    /// How overviews count it.
    pub(crate) is_pinned: bool,
    pub(crate) is_polling: bool,
    pub(crate) is_anonymous: bool,
}

/// The answer to [`Worker::receive`].
#[derive(Debug, Default)]
pub struct Deliveries {
    pub messages: Vec<Delivery>,
    /// Covers their memory, and has to be held until they are sent.
    pub permit: Option<BytePermit>,
    /// True if there are none because of a limit of messages in flight.
    pub is_over_limit: bool,
    /// True if there are none because the next one has not arrived from the bucket, or is damaged.
    pub is_next_unreadable: bool,
    pub(crate) bytes: usize,
}

impl Delivery {
    /// Returns an outcome of this message for [`Worker::settle`].
    pub fn outcome(&self, kind: v1::outcome::Kind) -> v1::Outcome {
        token::outcome(self.partition, self.token, kind)
    }
}

/// Returns the name under which the node itself works on a queue group.
pub(crate) fn own_name(group: &str) -> Result<WorkerId> {
    Ok(WorkerId::new(group).or_else(|_| WorkerId::new("node"))?)
}

impl Worker {
    /// An empty name is generated.
    pub(crate) fn new(
        service: &QueueService,
        topic: &str,
        group: &str,
        name: &str,
        partition: Option<u32>,
    ) -> Result<Self> {
        let worker = Self::observer(service, topic, group, name, partition)?;
        service.check_not_on_standby(worker.topic.id).map(|()| worker)
    }

    /// Returns one that only counts, which a standby allows.
    pub(crate) fn observer(
        service: &QueueService,
        topic: &str,
        group: &str,
        name: &str,
        partition: Option<u32>,
    ) -> Result<Self> {
        let generated = || WorkerId::new(&format!("worker-{}", service.clock.unique_id().simple()));
        Ok(Self {
            service: service.clone(),
            group: GroupId::new(group)?,
            name: if name.is_empty() { generated() } else { WorkerId::new(name) }?,
            topic: service.router.topic(&TopicName::new(topic)?)?,
            terms: Terms::default(),
            repeat_id: None,
            partition,
            is_pinned: partition.is_some(),
            is_polling: false,
            is_anonymous: name.is_empty(),
        })
    }

    /// Returns the caller of the leader of a stream, with the names of a queue group and a worker if the call concerns those.
    pub fn of_stream(
        service: &QueueService,
        topic: Arc<Topic>,
        names: Option<(GroupId, WorkerId)>,
        is_polling: bool,
    ) -> Result<Self> {
        if is_polling {
            service.check_not_on_standby(topic.id)?;
        }
        let (group, name) = match names {
            Some(names) => names,
            None => NO_NAMES.clone()?,
        };
        let service = service.clone();
        let terms = Terms::default();
        Ok(Self {
            service,
            topic,
            group,
            name,
            terms,
            repeat_id: None,
            partition: None,
            is_pinned: false,
            is_polling,
            is_anonymous: false,
        })
    }

    /// Returns a worker that gets messages only while this node leads, and whose leases are not handed over.
    pub fn beside_leader(self, name: &str, terms: Terms) -> Result<Self> {
        Ok(Self { name: WorkerId::new(name)?, terms: Terms { settles_by_offset: true, ..terms }, ..self })
    }

    /// Returns the worker of a client without a stream, which overviews count for a while after each of its calls.
    pub fn polling(self) -> Self {
        Self { is_polling: true, ..self }
    }

    pub fn topic(&self) -> &Topic {
        &self.topic
    }

    /// Returns the messages that are deliverable now, or the first ones that become so.
    pub fn receive(&self, max: usize, wait: Duration) -> BoxFuture<'_, Result<Deliveries>> {
        Box::pin(async move {
            self.service.check_consumer_quota()?;
            let taken = self.service.while_allowed(self.gather(max, wait)).await?;
            let bytes = || taken.messages.iter().map(|it| prost::Message::encoded_len(&it.record.0)).sum();
            self.service.pay(QuotaKind::ConsumerByteRate, bytes).await;
            Ok(taken)
        })
    }

    /// Reports the outcomes of messages, and returns their results in order when a majority has synced them.
    pub fn settle(&self, outcomes: Vec<v1::Outcome>) -> BoxFuture<'_, Vec<v1::Settled>> {
        Box::pin(async move {
            let mut results = vec![v1::Settled::default(); outcomes.len()];
            let mut parts = BTreeMap::<u32, (Vec<_>, Vec<_>)>::new();
            for (outcome, result) in outcomes.into_iter().zip(&mut results) {
                match partition_of(&self.service, &outcome) {
                    Ok(partition) => parts.entry(partition.get()).or_default().extend([(Proto(outcome), result)]),
                    Err(error) => *result = refused(&error),
                }
            }
            let calls: Vec<_> = parts
                .into_iter()
                .map(|(partition, (outcomes, results))| self.settle_in(partition, outcomes, results))
                .collect();
            join_all(calls).await;
            results
        })
    }

    async fn settle_in(&self, partition: u32, outcomes: Vec<Proto<v1::Outcome>>, results: Vec<&mut v1::Settled>) {
        match self.call(partition, Settle { outcomes }).await {
            Ok(reply) => results.into_iter().zip(reply.settled).for_each(|(result, settled)| *result = settled.0),
            Err(error) => results.into_iter().for_each(|result| *result = refused(&error)),
        }
    }

    /// Acks messages, even if their leases have ended.
    pub async fn remove(&self, tokens: Vec<(PartitionId, AckToken)>) -> Result<Vec<Verdict>> {
        let count = tokens.len();
        let removal = self.call_by_partition(tokens, |tokens| Remove { tokens });
        if is_planted(Bug::UnansweredRemovalConfirmed) {
            return Ok(tokio::time::timeout(Duration::from_millis(100), removal)
                .await
                .map_or(vec![Verdict::Done; count], Result::unwrap_or_default));
        }
        removal.await
    }

    /// Sets the rest of leases, in milliseconds. With 0 the attempt has failed.
    pub async fn set_leases(&self, leases: Vec<(PartitionId, (AckToken, u64))>) -> Result<Vec<Verdict>> {
        self.call_by_partition(leases, |leases| SetLeases { leases }).await
    }

    /// Makes one call to each partition with its entries, and returns the verdicts in the order of the entries.
    async fn call_by_partition<T, C: LeaderCall<Reply = Verdicts>>(
        &self,
        entries: Vec<(PartitionId, T)>,
        call: fn(Vec<T>) -> C,
    ) -> Result<Vec<Verdict>> {
        let mut verdicts = vec![Verdict::Unknown; entries.len()];
        let mut parts = BTreeMap::<u32, (Vec<_>, Vec<_>)>::new();
        for ((partition, entry), verdict) in entries.into_iter().zip(&mut verdicts) {
            if partition.get() < self.topic.partition_count() {
                parts.entry(partition.get()).or_default().extend([(entry, verdict)]);
            }
        }
        let mut calls = Vec::new();
        let mut waiting = Vec::new();
        for (partition, (entries, verdicts)) in parts {
            calls.push(self.call(partition, call(entries)));
            waiting.push(verdicts);
        }
        for (reply, verdicts) in join_all(calls).await.into_iter().zip(waiting) {
            for (verdict, answered) in verdicts.into_iter().zip(reply?.verdicts) {
                *verdict = answered;
            }
        }
        Ok(verdicts)
    }

    /// Returns messages that never reached the client. If that fails, their leases end by themselves.
    pub async fn give_back(&self, messages: &[Delivery]) {
        self.settle(messages.iter().map(|it| it.outcome(token::UNSENT)).collect()).await;
    }

    /// Leases and reads messages of one partition. If a whole answer is free, a larger message comes alone. Otherwise the
    /// caller holds memory already, and gets nothing that it would have to wait for.
    pub(crate) async fn take(
        &self,
        partition: u32,
        max: usize,
        free_bytes: usize,
    ) -> Result<(TakeReply, Option<BytePermit>)> {
        let memory = self.service.reader_memory();
        let is_first = free_bytes >= ANSWER_BYTES;
        // The size is not known yet, so each call takes a part of what is free, and most of all from the upper half.
        let available = memory.budget().available();
        let half = memory.budget().total() / 2;
        let mut bytes_max =
            (available.saturating_sub(half) / 2).max(available / 128).max(RESERVED_BYTES_MIN).min(free_bytes);
        loop {
            let permit = if is_first { Some(memory.acquire(bytes_max).await?) } else { memory.try_acquire(bytes_max) };
            let Some(mut permit) = permit else { return Ok(Default::default()) };
            let terms = self.terms.clone();
            let lease_ms = self.terms.lease_ms.unwrap_or(0);
            let is_known = |_: &String| self.service.is_at(FeatureLevel::SEVENTEEN);
            let take =
                Take { max, lease_ms, terms, bytes_max, is_first, repeat_id: self.repeat_id.clone().filter(is_known) };
            let reply = match self.call(partition, take).await {
                Err(error) if is_elsewhere(&error) => TakeReply::without_leader(),
                reply => reply?,
            };
            if reply.deliveries.is_empty()
                && reply.next_bytes > bytes_max
                && (is_first || reply.next_bytes <= free_bytes)
            {
                bytes_max = reply.next_bytes;
                continue;
            }
            permit.shrink_to(reply.bytes);
            return Ok((reply, Some(permit)));
        }
    }

    /// Makes the spans of messages that go to the client.
    pub(crate) fn trace(&self, deliveries: &[Delivery]) {
        for Delivery { record, partition, .. } in deliveries {
            let place = (self.topic.name.as_str(), partition.get());
            self.service.tracer().deliver(place, Some(self.group.as_str()), Delivered::Record(&record.0));
        }
    }

    pub(crate) fn partitions(&self) -> Range<u32> {
        self.partition.map_or(0..self.topic.partition_count(), |only| only..only.saturating_add(1))
    }

    pub(crate) fn to_messages(&self, deliveries: Vec<Delivery>) -> Vec<v1::QueueMessage> {
        let tokens = token::to_wire(deliveries.iter().map(|it| (it.partition, it.token)));
        let message = |(Delivery { record, attempt, partition, lease_ms, .. }, token)| {
            let topic = self.topic.name.as_str().to_owned();
            let partition = partition.get();
            let record = Some(record.0);
            v1::QueueMessage { topic, partition, record, attempt, token, lease_ms }
        };
        deliveries.into_iter().zip(tokens).map(message).collect()
    }
}
