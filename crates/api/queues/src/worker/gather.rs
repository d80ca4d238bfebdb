//! Gathers the answer to a single request from the partitions that have messages.

use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_api_core::Result;
use highwater_api_core::answer_places::Places;
use highwater_runtime::Backoff;
use tokio::time::{Instant, sleep_until, timeout};

use super::{Deliveries, MESSAGES_MAX, Worker};
use crate::calls::{TakeReply, Wait};
use crate::limits::ANSWER_BYTES;
use crate::watch::{Seat, Skipped};

/// With up to so many partitions, each request asks all that the watch has not reported.
const FEW_PARTITIONS: usize = 8;
/// The time that partitions get to answer, even if the request does not wait. A longer request can rely on the watch.
const LOOK_TIMEOUT: Duration = Duration::from_secs(1);
/// The same once the request has messages.
const OTHERS_TIMEOUT: Duration = Duration::from_millis(20);
/// The wait for the partition whose turn it is, because the fastest one would otherwise fill every answer.
const TURN_TIMEOUT: Duration = Duration::from_millis(100);
/// The least time that a request waits for a message in the bucket.
const BUCKET_WAIT: Duration = Duration::from_millis(500);
const LOOK: Wait = Wait { wait_ms: 0, awaited: None };

struct Gathering<'a> {
    worker: &'a Worker,
    taken: Deliveries,
    left: usize,
    skipped: Skipped,
    began: Instant,
    deadline: Instant,
    looks_until: Instant,
}

impl Worker {
    /// Returns early when the node stops.
    pub fn gather(&self, max: usize, wait: Duration) -> BoxFuture<'_, Result<Deliveries>> {
        self.service.note_poll(self.topic.id, self.group.as_str(), self.name.as_str());
        let began = self.service.clock.instant();
        let left = max.clamp(1, MESSAGES_MAX);
        let (taken, skipped) = Default::default();
        let mut gathering = Gathering {
            worker: self,
            taken,
            left,
            skipped,
            began,
            deadline: began + wait,
            looks_until: began + LOOK_TIMEOUT,
        };
        Box::pin(async move {
            match gathering.run().await {
                Err(error) if gathering.taken.messages.is_empty() => Err(error),
                _ => Ok(gathering.taken),
            }
        })
    }

    async fn look(&self, seat: &Seat, partition: u32) -> Result<()> {
        self.call(partition, LOOK).await.map(|reply| seat.report_ready(partition, reply.ready))
    }
}

impl Gathering<'_> {
    async fn run(&mut self) -> Result<()> {
        let worker = self.worker;
        let partitions = self.worker.partitions();
        if partitions.len() == 1 {
            self.take_from_leader(partitions.start).await?;
            if self.deadline <= worker.service.clock.instant() {
                return Ok(());
            }
        }
        if partitions.len() > 1 && worker.repeat_id.is_some() {
            self.take_repeated().await?;
            if !self.taken.messages.is_empty() {
                return Ok(());
            }
        }
        let seat = worker.take_seat()?;
        let mut looks = FuturesUnordered::new();
        let mut may_look = partitions.len() > 1;
        if let Some(turn) = seat.first_turn.filter(|_| may_look) {
            let _not_in_time = timeout(TURN_TIMEOUT, worker.look(&seat, turn)).await;
        }
        while self.left > 0 {
            let left = self.left;
            let now = worker.service.clock.instant();
            let is_in_time = now < self.deadline.max(self.looks_until);
            let mut claimed = is_in_time.then(|| seat.claim(&self.skipped, |_| left)).flatten();
            if claimed.is_none() {
                let is_brief = self.taken.messages.is_empty() && self.deadline < self.looks_until;
                if std::mem::take(&mut may_look)
                    && (partitions.len() <= FEW_PARTITIONS || is_brief || seat.first_turn.is_some())
                {
                    looks.extend(
                        partitions.clone().filter(|it| !self.skipped.has(*it, now)).map(|it| worker.look(&seat, it)),
                    );
                }
                let limit = if looks.is_empty() { self.deadline } else { self.deadline.max(self.looks_until) };
                if limit <= now {
                    break;
                }
                tokio::select! {
                    biased;
                    () = worker.service.shutdown.requested() => break,
                    next = seat.next(&self.skipped, |_| left) => claimed = Some(next),
                    // The watch reports lasting errors too.
                    Some(_) = looks.next() => {}
                    () = sleep_until(limit) => break,
                }
            }
            if let Some((partition, _)) = claimed {
                let reply = self.take(partition, left).await?;
                seat.report(partition, &reply);
            }
        }
        Ok(())
    }

    /// Waits through an election, and fails if the partition gets no leader.
    async fn take_from_leader(&mut self, partition: u32) -> Result<()> {
        let mut backoff = Backoff::from_millis(2, 100);
        while self.take(partition, self.left).await?.lacks_leader() {
            backoff.wait().await;
            self.skipped.remove(partition);
            if self.worker.call(partition, LOOK).await?.ready == 0
                || self.worker.service.clock.instant() > self.began + 5 * LOOK_TIMEOUT
            {
                break;
            }
        }
        Ok(())
    }

    /// Takes the messages that an earlier attempt at this request has got. They are leased, so no watch reports them.
    async fn take_repeated(&mut self) -> Result<()> {
        for partition in self.worker.partitions() {
            self.take(partition, 0).await?;
            self.skipped.remove(partition);
        }
        Ok(())
    }

    async fn take(&mut self, partition: u32, max: usize) -> Result<TakeReply> {
        let service = &self.worker.service;
        let taken = &mut self.taken;
        let place = service.answer_place(Places::Messages).await?;
        let (mut reply, permit) = self.worker.take(partition, max, ANSWER_BYTES.saturating_sub(taken.bytes)).await?;
        let now = service.clock.instant();
        (taken.is_over_limit, taken.is_next_unreadable) =
            (reply.is_over_limit, reply.awaited.is_some() && reply.deliveries.is_empty());
        if taken.messages.is_empty() && reply.deliveries.is_empty() {
            self.skipped.note(partition, &reply, now);
            self.deadline = reply.awaited.map_or(self.deadline, |_| self.deadline.max(self.began + BUCKET_WAIT));
            return Ok(reply);
        }
        service.keep_answer_place(place);
        self.skipped.insert(partition);
        (self.deadline, self.looks_until, taken.bytes) = (now, now + OTHERS_TIMEOUT, taken.bytes + reply.bytes);
        let is_full = reply.next_bytes > 0 || taken.bytes >= ANSWER_BYTES;
        self.left = if is_full { 0 } else { self.left.saturating_sub(reply.deliveries.len()) };
        self.worker.trace(&reply.deliveries);
        taken.messages.append(&mut reply.deliveries);
        match (&mut taken.permit, permit) {
            (Some(held), Some(more)) => held.merge(more),
            (Some(_), None) => {}
            (None, permit) => taken.permit = permit,
        }
        Ok(reply)
    }
}
