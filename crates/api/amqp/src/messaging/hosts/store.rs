//! The queue of a host, with the way in which it stores publications: in a partition, or in memory.

mod log;
mod memory;

use std::future::poll_fn;
use std::sync::Arc;
use std::task::{self, Poll};

use futures_util::future::BoxFuture;
use highwater_api_core::Result;
use highwater_api_queues::{Body, LocalQueue, Presence, Records, Taken};
use highwater_api_relay::protocol::{LinkId, QueueStatus};
use highwater_groups::queue::{Message as Head, Stall, Terms};
use highwater_routing::message::Message;
use highwater_routing::topology::{Home, Queue};
use highwater_types::{Offset, OffsetRange, PartitionId, Timestamp, TopicPartition};
use tokio::time::Instant;

use self::log::LogStore;
use self::memory::MemoryStore;
use super::attached::Attached;
use super::not_here;
use super::writer::Incoming;
use crate::AmqpService;

/// What has happened in a store. The host clears each flag when it acts on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct News {
    pub(super) may_have_ready: bool,
    pub(super) has_deaths: bool,
}

pub(super) struct Store {
    medium: Medium,
    /// The host is one worker to the engine, so that it leases for all its consumers at once.
    pub(super) queue: LocalQueue,
    records: Records,
    shown: (usize, Option<Presence>),
    pub(super) news: News,
    /// True if the engine had not scanned the whole log when it last had no more messages.
    pub(super) is_unscanned: bool,
}

enum Medium {
    Log(Box<LogStore>),
    Memory(Box<MemoryStore>),
}

impl Store {
    pub(super) async fn open(service: &AmqpService, queue: &Arc<Queue>, partition: PartitionId) -> Result<Self> {
        let (medium, queue) = match queue.home {
            Home::Topic(topic) => {
                let (log, local) = LogStore::open(service, queue, TopicPartition { topic, partition }).await?;
                (Medium::Log(Box::new(log)), local)
            }
            Home::Memory { node, incarnation }
                if (node, incarnation) == (service.router.node(), service.topology().incarnation()) =>
            {
                MemoryStore::open(service, queue).map(|(memory, local)| (Medium::Memory(Box::new(memory)), local))?
            }
            Home::Memory { .. } => return Err(not_here()),
        };
        Ok(Self {
            medium,
            queue,
            records: Records::default(),
            shown: (0, None),
            news: News { may_have_ready: true, has_deaths: true },
            is_unscanned: false,
        })
    }

    /// Gives the engine the settings that follow from new options.
    pub(super) async fn configure(&mut self, service: &AmqpService, queue: &Arc<Queue>) -> Result<()> {
        match &self.medium {
            Medium::Log(log) => log::declare(service, &self.queue, queue, log.writer.replica.partition).await,
            Medium::Memory(_) => self.queue.configure(memory::config_of(queue)).await,
        }
    }

    /// Returns the end of the messages that an earlier leader may have delivered, and the time until which channels may
    /// claim them.
    pub(super) fn inherited(&self) -> (Offset, Option<Instant>) {
        match &self.medium {
            Medium::Log(log) => log.inherited(&self.queue),
            Medium::Memory(_) => (Offset::ZERO, None),
        }
    }

    /// Returns whether messages would be lost with the host.
    pub(super) fn has_only_copies(&self) -> bool {
        matches!(&self.medium, Medium::Memory(memory) if memory.messages.lock().bytes > 0)
    }

    pub(super) fn counts_requeues(&self) -> bool {
        self.queue.config().is_some_and(|it| it.counts_requeues)
    }

    /// Sets the number of workers that overviews show.
    pub(super) fn show_consumers(&mut self, count: usize) {
        if count != self.shown.0 {
            self.shown = (count, Some(self.queue.attend(u32::try_from(count).unwrap_or(u32::MAX), 0)));
        }
    }

    /// Resumes the publications that were held back, and leaves those that are to be appended now.
    pub(super) async fn select(&mut self, messages: &mut Vec<Incoming>, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => log.writer.select(messages, links).await,
            // A queue in memory does not move, so it gets no repetitions.
            Medium::Memory(memory) => memory.resume(links),
        }
    }

    /// Returns the number of publications that have passed the length limit, and wait for memory or for a commit.
    pub(super) fn admitted(&self) -> u64 {
        match &self.medium {
            Medium::Log(log) => {
                let handle = &log.writer.replica.handle;
                let stable = handle.last_stable();
                handle.holes().records(OffsetRange::new(stable, handle.watermarks().committed.max(stable)))
            }
            Medium::Memory(memory) => (memory.held_back.len() + memory.staged.len()) as u64,
        }
    }

    /// Stores or drops what a link has staged in memory. A partition learns the outcome from the coordinator.
    pub(super) fn end_commit(&mut self, link: LinkId, is_committed: bool) -> Result<()> {
        match &mut self.medium {
            Medium::Log(_) => Ok(()),
            Medium::Memory(memory) => memory.end_commit(link, is_committed),
        }
    }

    pub(super) fn topic_name(&self) -> Option<&str> {
        if let Medium::Log(log) = &self.medium { Some(log.writer.replica.topic.name.as_str()) } else { None }
    }

    /// Resolves when the log has grown. Only the host itself adds to a queue in memory.
    pub(super) fn growth(&self) -> Option<BoxFuture<'static, ()>> {
        let Medium::Log(log) = &self.medium else { return None };
        let mut committed = log.writer.replica.handle.committed();
        committed.mark_unchanged();
        Some(Box::pin(async move {
            if committed.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        }))
    }

    /// Notes that a consumer waits, has got a new message, or has finished one.
    pub(super) fn note_progress(&mut self, now: Instant) {
        if let Medium::Memory(memory) = &mut self.medium {
            memory.consumed_at = Some(now);
        }
    }

    pub(super) async fn append(&mut self, messages: Vec<Incoming>, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => log.writer.append(messages, links).await,
            Medium::Memory(memory) => memory.append(messages, links),
        }
    }

    /// Waits until everything that was appended is confirmed.
    pub(super) async fn until_confirmed(&mut self, links: &Attached) -> Result<()> {
        match &mut self.medium {
            Medium::Log(log) => poll_fn(|context| log.writer.poll_confirm(context, links)).await,
            Medium::Memory(_) => Ok(()),
        }
    }

    /// Confirms what is stored. Is ready when there is news.
    pub(super) fn poll_news(&mut self, context: &mut task::Context<'_>, links: &Attached) -> Poll<Result<()>> {
        let before = self.news;
        match &mut self.medium {
            Medium::Log(log) => log.poll(context, links, &mut self.news)?,
            Medium::Memory(memory) => {
                let mut kept = memory.messages.lock();
                self.news.may_have_ready |= kept.poll(context)?;
                self.news.has_deaths |= std::mem::take(&mut kept.has_deaths);
            }
        }
        let held_back = match &mut self.medium {
            Medium::Log(log) => &mut log.writer.held_back,
            Medium::Memory(memory) => &mut memory.held_back,
        };
        if self.news == before && held_back.poll_due(context).is_pending() {
            Poll::Pending
        } else {
            Poll::Ready(Ok(()))
        }
    }

    /// Renews the requests for news that have been answered.
    pub(super) async fn watch(&mut self) -> Result<()> {
        if !self.news.may_have_ready {
            // Records keep their segment on the disk.
            self.records = Records::default();
        }
        match &mut self.medium {
            Medium::Log(log) => log.watch(&self.queue, !self.news.may_have_ready).await?,
            Medium::Memory(memory) => memory.review(),
        }
        Ok(())
    }

    /// Leases messages for consumers, and reads them.
    pub(super) async fn hold(&mut self, max: usize) -> Result<(Taken, Vec<Body>)> {
        let taken = self.queue.take(max, &Terms::held(), &mut self.records).await?;
        self.news.may_have_ready = taken.stall.is_none();
        self.is_unscanned = taken.stall == Some(Stall::Unscanned);
        Ok((taken, self.records.take()))
    }

    /// Does the same for those of some messages that are deliverable.
    pub(super) async fn hold_among(&mut self, max: usize, among: Vec<Head>) -> Result<(Taken, Vec<Body>)> {
        // The records that were read ahead for the other consumers stay.
        let mut records = Records::scattered();
        let taken = self.queue.take_among(max, among, &mut records).await?;
        Ok((taken, records.take()))
    }

    /// Reads a message without leasing it. Does not wait for the bucket.
    pub(super) async fn message(&mut self, offset: Offset, queue: &str) -> Result<Option<Arc<Message>>> {
        Ok(self.records.read(&self.queue, offset, &[]).await?.map(|body| body.into_message(queue)))
    }

    /// Returns the counts that the engine knows.
    pub(super) async fn status(&mut self) -> Result<QueueStatus> {
        let (stats, published) = self.queue.stats().await?;
        Ok(QueueStatus {
            ready: (stats.ready + stats.blocked + stats.resting) as u64 + stats.unseen,
            unacked: stats.leased as u64,
            dead: stats.dead as u64,
            delayed: stats.delayed as u64,
            published,
            delivered: stats.acked + stats.leased as u64,
            acked: stats.acked,
            ..QueueStatus::default()
        })
    }

    /// Returns the size of a message's body and the end of its delay; `None` if the offset has no message any more. Does
    /// not wait for the bucket.
    pub(super) async fn size_and_delay(&mut self, offset: Offset) -> Result<Option<(u64, Option<Timestamp>)>> {
        let Some(body) = self.records.read(&self.queue, offset, &[]).await? else { return Ok(None) };
        let deliver_at = self.queue.deliver_at(offset, &body);
        Ok(Some((body.into_message("").body.len() as u64, deliver_at)))
    }
}
