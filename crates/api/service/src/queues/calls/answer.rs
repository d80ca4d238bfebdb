//! What the leader of a queue does for a call.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use highwater_broker::partition::IdempotencyKey;
use highwater_broker::queues::QueueError;
use highwater_groups::queue::command::{MoveError, SettleError};
use highwater_groups::queue::{AckToken, Batching, Outcome, Reason, Stall, Terms};
use highwater_metadata::SQS_GROUP;
use highwater_proto::v1;
use highwater_types::{ErrorCode, Offset, wire};

use super::{Ask, Attendance, Call, Counts, Delivery, FORMAT, Proto, Reply, Take, Verdict, decode};
use crate::append::{AppendOptions, Room};
use crate::local_replica::LocalReplica;
use crate::produce::plain::batch_of;
use crate::queues::{Declared, LocalQueue, Records, Taken, Taking, records};
use crate::{ApiError, Budget, Result, Service};

pub(super) const ABANDONED: &str = "the worker's connection ended";
/// With a lease of length 0, messages are leased for this long while their records are read.
const LOOK_MS: u64 = 5_000;

struct Leader<'a> {
    service: &'a Service,
    replica: LocalReplica,
    queue: LocalQueue,
    declared: Option<Declared>,
    /// True for a count on a standby, which gets a queue group from its source before or after the definition.
    counts_copy: bool,
}

/// Answers the call of another node.
pub(crate) async fn answer_to_wire(service: &Service, request: Bytes) -> Result<Bytes> {
    let mut ask: Ask = decode(&request)?;
    ask.complete();
    Ok(wire::encode(FORMAT, &answer(service, &ask).await?))
}

/// Fails unless this node leads the queue.
pub(super) async fn answer(service: &Service, ask: &Ask) -> Result<Reply> {
    // This node may not know a new topic yet, so only the caller can tell that one is deleted.
    let topic = service.router.image().topic_by_id(ask.topic).cloned().ok_or(QueueError::NotLeader { leader: None })?;
    let replica = LocalReplica::find(service, &topic.name, ask.partition)?;
    replica.check_leader()?;
    let queue = match ask.names.clone() {
        Some((group, worker)) => LocalQueue::new(replica.handle.clone(), group, worker),
        None => LocalQueue::of_node(replica.handle.clone(), SQS_GROUP)?,
    };
    let declared = Declared::of(&service.router.image(), ask.topic, queue.group.as_str());
    let counts_copy = matches!(ask.call, Call::Count) && service.router.image().is_on_standby(ask.topic);
    if let Some(declared) = declared.as_ref().filter(|_| !counts_copy) {
        Box::pin(service.declare_group(declared, &queue, ask.partition, |config| config)).await?;
    }
    if let Some(is_pinned) = ask.poller {
        queue.note_poll(is_pinned);
    }
    Leader { service, replica, queue, declared, counts_copy }.answer(ask).await
}

impl Leader<'_> {
    /// Each future is boxed by itself, so that a waiting call is small.
    fn answer<'a>(&'a self, ask: &'a Ask) -> BoxFuture<'a, Result<Reply>> {
        match &ask.call {
            Call::Store { records, is_move, tells_originals } => {
                Box::pin(self.store_once(records, *is_move, *tells_originals))
            }
            Call::Take(take) => Box::pin(self.take(take, ask.poller.is_some())),
            Call::Wait { wait_ms, awaited } => Box::pin(self.wait(Duration::from_millis(*wait_ms), *awaited)),
            Call::Remove { tokens } => Box::pin(self.remove(tokens)),
            Call::SetLeases { leases } => Box::pin(self.set_leases(leases)),
            Call::Count => Box::pin(self.count()),
            Call::Purge => Box::pin(async { self.queue.purge_all().await.map(|_| Reply::default()) }),
            Call::Settle { outcomes } => Box::pin(async {
                let settled = self.service.settle_reported(self.replica.id(), &self.queue, outcomes).await?;
                Ok(Reply { settled: settled.into_iter().map(Proto).collect(), ..Reply::default() })
            }),
            Call::Abandon { tokens } => Box::pin(async {
                let lost = Outcome::Lost { reason: Reason::new(ABANDONED) };
                self.queue.settle(tokens.iter().map(|token| (*token, lost.clone())).collect()).await?.await?;
                Ok(Reply::default())
            }),
            Call::Attend(attendance) => Box::pin(self.attend(attendance)),
            Call::Stream(call) => Box::pin(async {
                let reply = crate::streams::answer(self.service, &self.replica, &self.queue, call).await?;
                Ok(Reply { stream: Some(Box::new(reply)), ..Reply::default() })
            }),
        }
    }

    async fn take(&self, take: &Take, is_poll: bool) -> Result<Reply> {
        let terms =
            Terms { lease_ms: take.terms.lease_ms.map(|ms| if ms == 0 { LOOK_MS } else { ms }), ..take.terms.clone() };
        if let Some(id) = &take.repeat_id
            && let Some(reply) = Box::pin(self.repeat(id, take)).await?
        {
            return Ok(reply);
        }
        if take.max == 0 {
            return Ok(Reply::default());
        }
        let (mut taking, mut records) =
            (Taking::default(), Records::within(take.bytes_max, self.replica.topic.name.as_str()));
        self.queue.take_more(&mut taking, take.max, &terms, &mut records).await?;
        // A single request gets what was sent before it. An inspection waits until the queue has read that.
        if is_poll
            && taking.stall == Some(Stall::Unscanned)
            && (taking.len() == 0 || terms.batching == Batching::WithFollowers)
        {
            self.queue.abandon(std::mem::take(&mut taking)).await;
            records.take();
            self.queue.until_scanned().await?;
            self.queue.take_more(&mut taking, take.max, &terms, &mut records).await?;
        }
        let taken = self.queue.confirm(taking).await?;
        if let Some(id) = take.repeat_id.as_ref().filter(|_| !taken.leases.is_empty()) {
            let given = (taken.leases.clone(), records.bytes);
            let now = self.service.clock.instant() + self.service.clock.lead();
            self.service.repeats.note(self.replica.id(), id, given, now);
        }
        let reply = self.reply_of(taken, records, &terms);
        if reply.deliveries.is_empty()
            && let Some(declared) = &self.declared
        {
            // Programs expect a message in the dead-letter queue once a receive has passed it over.
            self.service.await_mover(declared, self.replica.id(), &self.queue).await;
        } else if take.terms.lease_ms == Some(0) {
            self.set_leases(&reply.deliveries.iter().map(|delivery| (delivery.token, 0)).collect::<Vec<_>>()).await?;
        }
        Ok(reply)
    }

    /// Answers a repeated request with those of its messages that it still has, and begins their leases anew.
    async fn repeat(&self, id: &str, take: &Take) -> Result<Option<Reply>> {
        let topic = &self.replica.topic;
        let now = self.service.clock.instant() + self.service.clock.lead();
        let Some(given) = self.service.repeats.get(self.replica.id(), id, now) else { return Ok(None) };
        if given.bytes > take.bytes_max {
            return Ok(Some(Reply { next_bytes: given.bytes, ..Reply::default() }));
        }
        let mut records = Records::within(take.bytes_max, topic.name.as_str());
        let lease_ms = take.terms.lease_ms.unwrap_or(0);
        let taken = self.queue.take_again(given.leases, lease_ms, &mut records).await?;
        Ok((!taken.leases.is_empty()).then(|| self.reply_of(taken, records, &take.terms)))
    }

    fn reply_of(&self, Taken { leases, stall, awaited }: Taken, mut records: Records, terms: &Terms) -> Reply {
        let (partition, bytes) = (self.replica.partition, records.bytes);
        let lease_ms = terms.lease_ms.or_else(|| Some(self.queue.config()?.lease_ms)).unwrap_or(0);
        let deliveries = leases.iter().zip(records.take()).map(|(lease, body)| {
            let (record, first_attempt_at) = (Proto(body.into_record().unwrap_or_default()), lease.first_attempt_at);
            Delivery { record, token: lease.token, attempt: lease.attempt, first_attempt_at, partition, lease_ms }
        });
        Reply {
            deliveries: deliveries.collect(),
            is_over_limit: leases.is_empty() && matches!(stall, Some(Stall::GroupCap | Stall::WorkerCap)),
            is_drained: awaited.is_some() || stall.is_some_and(|stall| stall != Stall::WorkerCap),
            is_held_back: stall == Some(Stall::WorkerCap),
            bytes,
            next_bytes: records.next_bytes,
            awaited,
            ..Reply::default()
        }
    }

    async fn wait(&self, wait: Duration, awaited: Option<Offset>) -> Result<Reply> {
        let count = || {
            self.queue.inspect(
                |leases, queue, context| if leases.has_message(queue, context) { leases.ready_count() } else { 0 },
            )
        };
        let next = async {
            if let Some(offset) = awaited {
                self.queue.download(offset).await;
            }
            match self.queue.next_ready().await?.await {
                Ok(ready) => Ok(ready),
                // This fails with the reason.
                Err(_) => count().await,
            }
        };
        let ready = tokio::select! {
            biased;
            ready = count(), if wait.is_zero() => ready?,
            () = self.service.shutdown.requested() => return Err(ApiError::shutting_down()),
            error = self.until_deposed() => return Err(error),
            ready = tokio::time::timeout(wait, next), if !wait.is_zero() => ready.unwrap_or(Ok(0))?,
        };
        Ok(Reply { ready, ..Reply::default() })
    }

    async fn attend(&self, Attendance { streams, pinned_streams, pollers }: &Attendance) -> Result<Reply> {
        pollers.iter().for_each(|name| self.replica.handle.queues().activity().polled(&self.queue.group, name, false));
        if *streams > 0 {
            let _counted = self.queue.attend(*streams, *pinned_streams);
            self.until_deposed().await;
        }
        Ok(Reply::default())
    }

    async fn until_deposed(&self) -> ApiError {
        let leader = self
            .replica
            .handle
            .leaderships()
            .wait_for(|led| !led.serves_writes)
            .await
            .ok()
            .and_then(|led| led.other_leader());
        QueueError::NotLeader { leader }.into()
    }

    async fn remove(&self, tokens: &[AckToken]) -> Result<Reply> {
        let verdict = |result| match result {
            Ok(()) => Verdict::Done,
            Err(MoveError::Leased) => Verdict::Superseded,
            Err(_) => Verdict::Unknown,
        };
        Ok(Reply { verdicts: self.queue.remove(tokens).await?.into_iter().map(verdict).collect(), ..Reply::default() })
    }

    async fn set_leases(&self, leases: &[(AckToken, u64)]) -> Result<Reply> {
        let verdict = |result| match result {
            Ok(_) => Verdict::Done,
            Err(SettleError::Stale | SettleError::Foreign) => Verdict::NotInFlight,
            Err(SettleError::Done | SettleError::Dead) => Verdict::Gone,
            Err(SettleError::TooLong { .. }) => Verdict::TooLong,
        };
        let results = self
            .queue
            .settle(leases.iter().map(|(token, ms)| (*token, Outcome::Hide { ms: *ms })).collect())
            .await?
            .await?;
        Ok(Reply { verdicts: results.into_iter().map(verdict).collect(), ..Reply::default() })
    }

    async fn count(&self) -> Result<Reply> {
        let (stats, _) = match self.queue.stats().await {
            // A failover at this moment would deliver every record.
            Err(error) if self.counts_copy && error.code == ErrorCode::UnknownGroup => {
                let counts = Counts { visible: self.replica.handle.record_count(), ..Counts::default() };
                return Ok(Reply { counts: Some(counts), ..Reply::default() });
            }
            stats => stats?,
        };
        let has_mover = matches!(self.declared, Some(Declared::Sqs(_)));
        let stalled = if has_mover && self.service.is_mover_late(self.replica.id()) { stats.dead } else { 0 };
        let counts = Counts {
            visible: stats.unseen + (stats.ready + stats.blocked) as u64,
            in_flight: (stats.leased + stats.settling + stats.resting + stalled) as u64,
            delayed: stats.delayed as u64,
        };
        Ok(Reply { counts: Some(counts), ..Reply::default() })
    }

    /// Stores each record as a batch of its own, because a key belongs to a batch. They share a sync.
    async fn store_once(
        &self,
        records: &[(Bytes, Proto<v1::Record>)],
        is_move: bool,
        tells_originals: bool,
    ) -> Result<Reply> {
        self.service.check_not_audit(&self.replica.topic.name)?;
        let (service, now) = (self.service, self.service.clock.now());
        let (mut batches, mut pending, mut offsets) = (Vec::new(), Vec::new(), Vec::new());
        for (key, record) in records {
            let key =
                key.first_chunk().copied().ok_or_else(|| ApiError::invalid("the key of a record is too short"))?;
            let batch = batch_of(std::slice::from_ref(&record.0), now)?;
            let batch = service.intake.check(batch, self.replica.message_bytes_max(), service.holder()).await?;
            batches.push((
                IdempotencyKey::brief(key),
                batch,
                service.budget(Budget::ProduceRequests).acquire(0).await?,
            ));
        }
        let room = Room { is_move, guard: Some(Default::default()) };
        for (key, batch, permit) in batches {
            let options = AppendOptions::of_queue(permit, room.clone());
            pending.push(self.replica.append_checked(service, batch, Some(key), options).await?);
        }
        let mut earlier = BTreeSet::new();
        for append in pending {
            let stored = append.await?;
            offsets.push(stored.base_offset.unwrap_or_default().get());
            earlier.extend(stored.base_offset.filter(|_| stored.duplicate && tells_originals));
        }
        let mut originals = Vec::new();
        for offset in earlier {
            let (found, _) =
                records::read_in_time(&self.replica.handle, &[offset], Duration::ZERO).await.unwrap_or_default();
            originals.extend(found.into_values().map(|record| Proto(v1::Record { value: None, ..record })));
        }
        Ok(Reply { offsets, originals, ..Reply::default() })
    }
}
