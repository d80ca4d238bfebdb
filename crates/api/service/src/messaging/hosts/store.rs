//! The messages of a queue with the engine that decides about them: in a partition, or in memory.

mod log;
mod memory;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{self, Poll};

use futures_util::future::BoxFuture;
use highwater_broker::queues::received;
use highwater_groups::queue::lease_table::MessageState;
use highwater_groups::queue::limits::REQUEST_OUTCOMES_MAX;
use highwater_groups::queue::{
    self as engine, AckToken, Acquired, Answer, Backoff, Command, Context, GroupId, Lease, LeaseTable, OnExpiry,
    Outcome, QueueConfig, WorkerId,
};
use highwater_routing::message::Message;
use highwater_routing::topology::{Home, Queue, QueueOptions};
use highwater_types::{Holes, Offset, OffsetRange};
use tokio::time::Instant;

use self::log::LogStore;
use self::memory::MemoryStore;
use super::appender::Incoming;
use super::attached::Attached;
use super::not_here;
use crate::messaging::protocol::Lost;
use crate::messaging::{QUEUE_GROUP, QueueStatus};
use crate::service::Service;
use crate::{ApiError, Result};

/// How often a message is claimed that the engine has not read yet.
const CLAIM_ATTEMPTS: usize = 4;

/// Resolves when a change is stored.
pub(super) type Pending = BoxFuture<'static, Result<()>>;

/// Resolves when a message has arrived from the bucket, or with false when it is time for another attempt.
pub(super) type Download = BoxFuture<'static, bool>;

/// What has happened in a store. The host clears each flag when it acts on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct News {
    pub(super) may_have_ready: bool,
    pub(super) has_deaths: bool,
}

pub(super) struct Store {
    medium: Medium,
    pub(super) group: GroupId,
    /// The host is one worker to the engine, so that it leases for all its consumers at once.
    worker: WorkerId,
    pub(super) news: News,
}

enum Medium {
    Log(Box<LogStore>),
    Memory(Box<MemoryStore>),
}

/// Returns the settings of a queue group with those that follow from the declaration.
fn configured(existing: Option<QueueConfig>, options: &QueueOptions) -> QueueConfig {
    let defaults = QueueConfig::default();
    let base = existing.unwrap_or(QueueConfig {
        backoff: Backoff::None,
        breaker: None,
        oldest_every: 0,
        worker_in_flight_max: defaults.in_flight_max,
        ..defaults
    });
    QueueConfig {
        attempts_max: options.delivery_limit.map_or(base.attempts_max, |limit| limit + 1),
        on_expiry: if options.dead_letter_exchange.is_some() { OnExpiry::Dead } else { OnExpiry::Drop },
        ttl_ms: options.message_ttl_ms,
        ..base
    }
}

impl Store {
    pub(super) async fn open(service: &Service, queue: &Arc<Queue>) -> Result<Self> {
        let (group, worker) = (GroupId::new(QUEUE_GROUP)?, WorkerId::new(QUEUE_GROUP)?);
        let medium = match queue.home {
            Home::Topic(topic) => Medium::Log(Box::new(LogStore::open(service, queue, topic, &group).await?)),
            Home::Memory { node, incarnation }
                if (node, incarnation) == (service.router.node(), service.incarnation()) =>
            {
                Medium::Memory(Box::new(MemoryStore::new(service, queue, &group)?))
            }
            Home::Memory { .. } => return Err(not_here()),
        };
        Ok(Self { medium, group, worker, news: News { may_have_ready: true, has_deaths: true } })
    }

    /// Returns the end of the messages that an earlier leader may have delivered, and the time until which channels may
    /// claim them.
    pub(super) fn inherited(&self) -> (Offset, Option<Instant>) {
        match &self.medium {
            Medium::Log(log) => log.inherited(&self.group),
            Medium::Memory(_) => (Offset::ZERO, None),
        }
    }

    /// Returns whether messages would be lost with the host.
    pub(super) fn has_only_copies(&self) -> bool {
        matches!(&self.medium, Medium::Memory(memory) if !memory.is_empty())
    }

    pub(super) fn counts_requeues(&self) -> bool {
        matches!(&self.medium, Medium::Log(log) if log.queues().config(&self.group).is_some_and(|it| it.counts_requeues))
    }

    /// Confirms that no other node had taken over the queue when the result was first polled.
    pub(super) fn confirm_leader(&self) -> Pending {
        let Medium::Log(log) = &self.medium else { return Box::pin(async { Ok(()) }) };
        let queues = log.queues().clone();
        Box::pin(async move { Ok(queues.confirm_leader().await?) })
    }

    /// Sets the number of workers that overviews show.
    pub(super) fn show_consumers(&mut self, count: usize) {
        if let Medium::Log(log) = &mut self.medium {
            log.show_consumers(&self.group, count);
        }
    }

    /// A queue in memory does not move, and keeps no trace of finished messages.
    pub(super) async fn remove_duplicates(&mut self, messages: &mut Vec<Incoming>, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => log.appender.remove_duplicates(messages, links).await,
            Medium::Memory(_) => Ok(()),
        }
    }

    pub(super) async fn append(&mut self, messages: Vec<Incoming>, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => log.appender.append(&messages, links).await,
            Medium::Memory(memory) => memory.append(messages, links),
        }
    }

    /// Waits until everything that was appended is confirmed.
    pub(super) async fn until_confirmed(&mut self, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => poll_fn(|context| log.appender.poll_confirm(context, links)).await,
            Medium::Memory(_) => Ok(()),
        }
    }

    /// Confirms what is stored. Is ready when there is news.
    pub(super) fn poll_news(&mut self, context: &mut task::Context<'_>, links: &Attached) -> Poll<Result<()>> {
        let before = self.news;
        match &mut self.medium {
            Medium::Log(log) => log.poll(context, links, &mut self.news)?,
            Medium::Memory(memory) => memory.poll(context, &mut self.news)?,
        }
        if self.news == before { Poll::Pending } else { Poll::Ready(Ok(())) }
    }

    /// Renews the requests for news that have been answered.
    pub(super) async fn watch(&mut self) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => log.watch(&self.group, Some(&self.worker).filter(|_| !self.news.may_have_ready)).await,
            Medium::Memory(_) => Ok(()),
        }
    }

    pub(super) async fn ask(&mut self, command: Command) -> Result<Answer> {
        match &mut self.medium {
            Medium::Log(log) => Ok(log.queues().ask(&self.group, command).await?),
            Medium::Memory(memory) => memory.decide(command),
        }
    }

    /// Has a command decided before all later ones, without waiting for its records.
    pub(super) async fn send(&mut self, command: Command) -> Result<Pending> {
        let reply = match &mut self.medium {
            Medium::Log(log) => log.queues().send(&self.group, command).await?,
            Medium::Memory(memory) => return Ok(Box::pin(std::future::ready(memory.decide(command).map(drop)))),
        };
        Ok(Box::pin(async { Ok(received(reply).await.map(drop)?) }))
    }

    pub(super) async fn settle(&mut self, mut rest: Vec<(AckToken, Outcome)>) -> Result<Pending> {
        let mut parts = Vec::new();
        while !rest.is_empty() {
            let outcomes = rest.drain(..rest.len().min(REQUEST_OUTCOMES_MAX)).collect();
            parts.push(self.send(Command::Settle { worker: self.worker.clone(), outcomes }).await?);
        }
        Ok(Box::pin(async {
            for part in parts {
                part.await?;
            }
            Ok(())
        }))
    }

    pub(super) async fn hold(&mut self, max: usize) -> Result<Acquired> {
        let worker = self.worker.clone();
        let acquired = match &mut self.medium {
            Medium::Log(log) => log.queues().hold(&self.group, worker, max).await?,
            Medium::Memory(memory) => acquired(memory.decide(Command::Hold { worker, max })?),
        };
        self.news.may_have_ready = acquired.stall.is_none();
        Ok(acquired)
    }

    /// Holds messages that a client has already, given in order, and adds those that it cannot keep to `lost`.
    pub(super) async fn hold_again(&mut self, mut offsets: Vec<Offset>, lost: &mut Lost) -> Result<Vec<Lease>> {
        let mut leases = Vec::new();
        // Only scanned messages can be held, and each inspection waits for the scan.
        for attempts_left in (0..=CLAIM_ATTEMPTS).rev() {
            let states = self.inspect(move |leases, queue, context| {
                offsets.into_iter().map(|offset| (offset, leases.state_of(queue, offset, context))).collect::<Vec<_>>()
            });
            let mut is_settling = false;
            offsets = Vec::new();
            for (offset, state) in states.await? {
                match state {
                    MessageState::Ready | MessageState::Unseen if attempts_left > 0 => offsets.push(offset),
                    MessageState::Done(_) | MessageState::Dead { .. } => lost.finished.push(offset),
                    // Its time to live has ended, or another consumer has settled it. The record shows what becomes of it.
                    MessageState::Settling if attempts_left > 0 => {
                        is_settling = true;
                        offsets.push(offset);
                    }
                    _ => lost.open.push(offset),
                }
            }
            if is_settling {
                // This removes nothing, but its answer waits for the records in flight.
                self.ask(Command::Remove { tokens: Vec::new() }).await?;
            }
            let held =
                acquired(self.ask(Command::HoldAgain { worker: self.worker.clone(), offsets: offsets.clone() }).await?)
                    .leases;
            offsets.retain(|offset| held.binary_search_by_key(offset, |lease| lease.offset).is_err());
            leases.extend(held);
            if offsets.is_empty() {
                break;
            }
        }
        Ok(leases)
    }

    /// Looks at the engine after it has scanned the stored messages, as far as it looks ahead.
    pub(super) async fn inspect<T: Send + 'static>(
        &mut self,
        look: impl FnOnce(&LeaseTable, &engine::Queue, &Context) -> T + Send + 'static,
    ) -> Result<T> {
        match &mut self.medium {
            Medium::Log(log) => Ok(log.queues().inspect(&self.group, look).await?),
            Medium::Memory(memory) => memory.inspect(look),
        }
    }

    /// Returns the counts that the engine knows.
    pub(super) async fn status(&mut self) -> Result<QueueStatus> {
        let holes = self.holes();
        self.inspect(move |leases, queue, context| {
            let stats = leases.stats(queue, context, &holes);
            QueueStatus {
                ready: (stats.ready + stats.blocked + stats.resting) as u64 + stats.unseen,
                unacked: stats.leased as u64,
                dead: stats.dead as u64,
                published: holes.records(OffsetRange::new(Offset::ZERO, context.log_end)),
                delivered: stats.acked + stats.leased as u64,
                acked: stats.acked,
                ..QueueStatus::default()
            }
        })
        .await
    }

    /// Cancels the messages that wait, and returns their number.
    pub(super) async fn purge(&mut self) -> Result<u64> {
        let (end, mut purged) = (self.inspect(|_, _, context| context.log_end).await?, 0);
        while let Answer::Purge(step) = self.ask(Command::Purge { end, holes: self.holes() }).await? {
            purged += step.messages as u64;
            if !step.has_more {
                break;
            }
        }
        Ok(purged)
    }

    /// Returns a message; `None` if the offset has none any more. Does not wait for the bucket.
    pub(super) async fn message(&mut self, offset: Offset) -> Result<Option<Arc<Message>>> {
        match &mut self.medium {
            Medium::Log(log) => log.message(offset).await,
            Medium::Memory(memory) => Ok(memory.message(offset)),
        }
    }

    /// Returns the download to wait for after a message could not be read, or the error if it is not the bucket's.
    pub(super) fn download(&self, offset: Offset, error: ApiError) -> Result<Download> {
        match &self.medium {
            Medium::Log(log) if error.is_of_bucket() => Ok(log.appender.replica.handle.download(offset)),
            _ => Err(error),
        }
    }

    /// Returns whether a message is neither done nor dead.
    pub(super) fn is_open(&self, offset: Offset) -> bool {
        match &self.medium {
            Medium::Log(log) => log.queues().is_open(&self.group, offset),
            Medium::Memory(memory) => memory.message(offset).is_some(),
        }
    }

    /// Returns the first offset of a range that is not known to be done or without a record; its end if there is none. A
    /// gap can have trillions of offsets.
    pub(super) fn first_candidate(&self, range: OffsetRange) -> Offset {
        let Medium::Log(log) = &self.medium else { return range.start };
        let done = log.queues().image().queue(&self.group).and_then(|queue| queue.done().range_of(range.start));
        let start = done.map_or(range.start, |done| done.end);
        self.holes().empty_ranges().find(|empty| empty.contains(start)).map_or(start, |empty| empty.end).min(range.end)
    }

    fn holes(&self) -> Holes {
        match &self.medium {
            Medium::Log(log) => log.appender.replica.handle.holes(),
            Medium::Memory(_) => Holes::default(),
        }
    }
}

fn acquired(answer: Answer) -> Acquired {
    if let Answer::Acquire(acquired) = answer { acquired } else { Acquired::default() }
}
