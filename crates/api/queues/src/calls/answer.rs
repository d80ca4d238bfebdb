//! What the leader of a queue does for a call.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use highwater_api_core::{ApiError, Budget, Result};
use highwater_api_log::append::{AppendOptions, Room};
use highwater_api_log::produce::plain::batch_of;
use highwater_api_relay::Proto;
use highwater_broker::partition::IdempotencyKey;
use highwater_broker::queues::QueueError;
use highwater_groups::queue::command::{MoveError, SettleError};
use highwater_groups::queue::{Batching, Outcome, Reason, Stall, Terms};
use highwater_proto::v1;
use highwater_types::{ErrorCode, RecordId};

use super::leader::Leader;
use super::{
    Abandon, Attend, Count, CountReply, Counts, Delivery, FindAssignees, FindAssigneesReply, Purge, Remove, SetLeases,
    Settle, SettleReply, Store, StoreReply, Take, TakeReply, Verdict, Verdicts, Wait, WaitReply,
};
use crate::{Declared, LocalQueue, Records, Taken, Taking, records};

pub(super) const ABANDONED: &str = "the worker's connection ended";
/// With a lease of length 0, messages are leased for this long while their records are read.
const LOOK_MS: u64 = 5_000;

impl Leader<'_> {
    pub(super) async fn take(&self, take: &Take) -> Result<TakeReply> {
        let take = &if self.is_of_level_11 { Cow::Owned(take.completed()) } else { Cow::Borrowed(take) };
        let terms =
            Terms { lease_ms: take.terms.lease_ms.map(|ms| if ms == 0 { LOOK_MS } else { ms }), ..take.terms.clone() };
        if let Some(id) = &take.repeat_id
            && let Some(reply) = Box::pin(self.repeat(id, take)).await?
        {
            return Ok(reply);
        }
        if take.max == 0 {
            return Ok(TakeReply::default());
        }
        let mut taking = Taking::default();
        let mut records = Records::within(take.bytes_max, self.replica.topic.name.as_str());
        self.queue.take_more(&mut taking, take.max, &terms, &mut records).await?;
        // A single request gets what was sent before it. An inspection waits until the queue has read that.
        if self.is_poll
            && taking.stall == Some(Stall::Unscanned)
            && (taking.is_empty() || terms.batching == Batching::WithFollowers)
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
            self.service.state().repeats.note(self.replica.id(), id, given, now);
        }
        let reply = self.reply_of(taken, records, &terms);
        if reply.deliveries.is_empty()
            && let Some(declared) = &self.declared
        {
            // Programs expect a message in the dead-letter queue once a receive has passed it over.
            self.service.await_mover(declared, self.replica.id(), &self.queue).await;
        } else if take.terms.lease_ms == Some(0) {
            let leases = reply.deliveries.iter().map(|delivery| (delivery.token, 0)).collect();
            self.set_leases(&SetLeases { leases }).await?;
        }
        Ok(reply)
    }

    /// Answers a repeated request with those of its messages that it still has, and begins their leases anew.
    async fn repeat(&self, id: &str, take: &Take) -> Result<Option<TakeReply>> {
        let topic = &self.replica.topic;
        let now = self.service.clock.instant() + self.service.clock.lead();
        let Some(given) = self.service.state().repeats.get(self.replica.id(), id, now) else { return Ok(None) };
        if given.bytes > take.bytes_max {
            return Ok(Some(TakeReply { next_bytes: given.bytes, ..TakeReply::default() }));
        }
        let mut records = Records::within(take.bytes_max, topic.name.as_str());
        let lease_ms = take.terms.lease_ms.unwrap_or(0);
        let taken = self.queue.take_again(given.leases, lease_ms, &mut records).await?;
        Ok((!taken.leases.is_empty()).then(|| self.reply_of(taken, records, &take.terms)))
    }

    fn reply_of(&self, Taken { leases, stall, awaited }: Taken, mut records: Records, terms: &Terms) -> TakeReply {
        let partition = self.replica.partition;
        let bytes = records.bytes;
        let lease_ms = terms.lease_ms.or_else(|| Some(self.queue.config()?.lease_ms)).unwrap_or(0);
        let deliveries = leases.iter().zip(records.take()).map(|(lease, body)| {
            let record = Proto(body.into_record().unwrap_or_default());
            let first_attempt_at = lease.first_attempt_at;
            Delivery { record, token: lease.token, attempt: lease.attempt, first_attempt_at, partition, lease_ms }
        });
        TakeReply {
            deliveries: deliveries.collect(),
            is_over_limit: leases.is_empty() && matches!(stall, Some(Stall::GroupCap | Stall::WorkerCap)),
            is_drained: awaited.is_some() || stall.is_some_and(|stall| stall != Stall::WorkerCap),
            is_held_back: stall == Some(Stall::WorkerCap),
            bytes,
            next_bytes: records.next_bytes,
            awaited,
            ready: 0,
        }
    }

    pub(super) async fn wait(&self, &Wait { wait_ms, awaited }: &Wait) -> Result<WaitReply> {
        let wait = Duration::from_millis(wait_ms);
        let count = || {
            self.queue.inspect(|leases, queue, context| {
                if leases.has_message(queue, context) { leases.available_count(queue, context) } else { 0 }
            })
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
        Ok(WaitReply { ready })
    }

    pub(super) async fn attend(&self, Attend { streams, pinned_streams, pollers }: &Attend) -> Result<()> {
        for name in pollers {
            LocalQueue::new(self.replica.handle.clone(), self.queue.group.clone(), name.clone()).note_poll(false);
        }
        if *streams > 0 {
            let _counted = self.queue.attend(*streams, *pinned_streams);
            self.until_deposed().await;
        }
        Ok(())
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

    pub(super) async fn settle(&self, Settle { outcomes }: &Settle) -> Result<SettleReply> {
        let settled = self.service.settle_reported(self.replica.id(), &self.queue, outcomes).await?;
        Ok(SettleReply { settled: settled.into_iter().map(Proto).collect() })
    }

    pub(super) async fn abandon(&self, Abandon { tokens }: &Abandon) -> Result<()> {
        let lost = Outcome::Lost { reason: Reason::new(ABANDONED) };
        self.queue.settle(tokens.iter().map(|token| (*token, lost.clone())).collect()).await?.await?;
        Ok(())
    }

    pub(super) async fn purge(&self, _: &Purge) -> Result<()> {
        self.queue.purge_all().await.map(drop)
    }

    pub(super) async fn find_assignees(&self, _: &FindAssignees) -> Result<FindAssigneesReply> {
        self.queue.confirm_leader().await?;
        let has_assignees = match self.queue.assignments(RecordId::MIN..=RecordId::MAX, 0, None, 0).await {
            Ok(found) => found.count > 0 || !found.assignees.is_empty(),
            Err(error) if error.code == ErrorCode::UnknownGroup => false,
            Err(error) => return Err(error),
        };
        Ok(FindAssigneesReply { has_assignees })
    }

    pub(super) async fn remove(&self, Remove { tokens }: &Remove) -> Result<Verdicts> {
        let verdict = |result| match result {
            Ok(()) => Verdict::Done,
            Err(MoveError::Leased) => Verdict::Superseded,
            Err(_) => Verdict::Unknown,
        };
        Ok(Verdicts { verdicts: self.queue.remove(tokens).await?.into_iter().map(verdict).collect() })
    }

    pub(super) async fn set_leases(&self, SetLeases { leases }: &SetLeases) -> Result<Verdicts> {
        let verdict = |result| match result {
            Ok(_) => Verdict::Done,
            Err(SettleError::Stale | SettleError::Foreign) => Verdict::NotInFlight,
            Err(SettleError::Done | SettleError::Cancelled | SettleError::Dead) => Verdict::Gone,
            Err(SettleError::TooLong { .. }) => Verdict::TooLong,
        };
        let results = self
            .queue
            .settle(leases.iter().map(|(token, ms)| (*token, Outcome::Hide { ms: *ms })).collect())
            .await?
            .await?;
        Ok(Verdicts { verdicts: results.into_iter().map(verdict).collect() })
    }

    pub(super) async fn count(&self, _: &Count) -> Result<CountReply> {
        let (stats, _) = match self.queue.stats().await {
            // A failover at this moment would deliver every record.
            Err(error) if self.reads_copy && error.code == ErrorCode::UnknownGroup => {
                let counts = Counts { visible: self.replica.handle.record_count(), ..Counts::default() };
                return Ok(CountReply { counts });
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
        Ok(CountReply { counts })
    }

    /// Stores each record as a batch of its own, because a key belongs to a batch. They share a sync.
    pub(super) async fn store_once(
        &self,
        &Store { ref records, is_move, tells_originals }: &Store,
    ) -> Result<StoreReply> {
        self.service.check_not_audit(&self.replica.topic.name)?;
        let service = self.service;
        let now = service.clock.now();
        let mut batches = Vec::new();
        for (key, record) in records {
            let key =
                key.first_chunk().copied().ok_or_else(|| ApiError::invalid("the key of a record is too short"))?;
            let batch = batch_of(std::slice::from_ref(&record.0), now)?.within(self.replica.message_bytes_max())?;
            batches.push((
                IdempotencyKey::brief(key),
                batch,
                service.budget(Budget::ProduceRequests).acquire(0).await?,
            ));
        }
        let room = Room { is_move, guard: Some(Default::default()) };
        let mut pending = Vec::new();
        for (key, batch, permit) in batches {
            let options = AppendOptions::of_queue(permit, room.clone());
            pending.push(self.replica.append_checked(service, batch, Some(key), options).await?);
        }
        let mut offsets = Vec::new();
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
        Ok(StoreReply { offsets, originals })
    }
}
