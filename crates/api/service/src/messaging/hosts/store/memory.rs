//! The store of an exclusive or transient queue: the engine of durable queues over a bounded list in memory. Its records
//! count as committed at once.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task;
use std::time::Duration;

use highwater_groups::queue::{
    self as engine, Answer, Change, Command, Context, Decision, GroupId, LeaseTable, Moment, Nonce, Priority,
    QueueConfig, QueueRecord, QueuesImage, Scan, Ticket, WorkerId,
};
use highwater_routing::message::Message;
use highwater_routing::topology::Queue;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_types::Offset;
use tokio::time::{Instant, Sleep, sleep};

use super::{News, configured};
use crate::Result;
use crate::messaging::hosts::appender::Incoming;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::hosts::not_here;

use crate::messaging::protocol::Stored;
use crate::messaging::{MEMORY_SHARE_BYTES, QUEUE_GROUP};
use crate::service::Service;

/// What the store and the engine need for each message beside the message itself.
const OVERHEAD_BYTES: usize = 256;
/// The longest wait for a deadline, because the wall clock may be changed.
const TICK_MS_MAX: u64 = 1_000;

struct Kept {
    head: engine::Message,
    message: Arc<Message>,
    permit: BytePermit,
}

pub(super) struct MemoryStore {
    service: Service,
    memory: ByteBudget,
    name: String,
    group: GroupId,
    worker: WorkerId,
    image: QueuesImage,
    leases: LeaseTable,
    messages: BTreeMap<Offset, Kept>,
    end: Offset,
    bytes: usize,
    started: Instant,
    timer: Pin<Box<Sleep>>,
    has_deaths: bool,
}

impl MemoryStore {
    pub(super) fn new(service: &Service, queue: &Queue, group: &GroupId) -> Result<Self> {
        // With all messages scanned, priorities need no index.
        let config =
            QueueConfig { look_ahead: 2 * MEMORY_SHARE_BYTES / OVERHEAD_BYTES, ..configured(None, &queue.options) };
        let mut image = QueuesImage::default();
        image.replay(&QueueRecord::create(group.clone(), config, Offset::ZERO)?);
        let context = Context { now: Moment::new(0), wall: service.clock.now(), log_end: Offset::ZERO };
        Ok(Self {
            service: service.clone(),
            memory: service.memory_of(queue),
            name: queue.to_string(),
            group: group.clone(),
            worker: WorkerId::new(QUEUE_GROUP)?,
            leases: LeaseTable::new(group.clone(), Nonce::new(0), image.queue(group).ok_or_else(not_here)?, &context),
            image,
            messages: BTreeMap::new(),
            end: Offset::ZERO,
            bytes: 0,
            started: service.clock.instant(),
            timer: Box::pin(sleep(Duration::ZERO)),
            has_deaths: false,
        })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn message(&self, offset: Offset) -> Option<Arc<Message>> {
        self.messages.get(&offset).map(|kept| Arc::clone(&kept.message))
    }

    pub(super) fn append(&mut self, messages: Vec<Incoming>, links: &Attached) -> Result<()> {
        let (now, mut stored) = (self.service.clock.now(), Vec::with_capacity(messages.len()));
        for incoming in messages {
            let permit = match self.reserve(incoming.publication.message.size() + OVERHEAD_BYTES) {
                Ok(permit) => permit,
                Err(reason) => {
                    links.confirm(&[incoming.receipt()], &Stored::Failed { reason });
                    continue;
                }
            };
            let head = engine::Message {
                priority: incoming.priority.map(Priority::of_level).unwrap_or_default(),
                deliver_at: incoming.deliver_at(now),
                expires_at: incoming.lifetime_ms().map(|ms| now.plus_ms(ms)),
                ..engine::Message::plain(self.end)
            };
            stored.push(incoming.receipt());
            self.bytes += permit.bytes();
            self.messages.insert(self.end, Kept { head, message: incoming.publication.message, permit });
            self.end = self.end.saturating_add(1);
        }
        links.confirm(&stored, &Stored::Yes {});
        self.scan()
    }

    fn reserve(&self, bytes: usize) -> Result<BytePermit, String> {
        let full = |what: &str, limit: usize| {
            let (name, limit) = (&self.name, limit >> 20);
            format!("{name} is full: {what} may have {limit} MiB in memory; consume faster, or use a durable queue")
        };
        if self.bytes + bytes > MEMORY_SHARE_BYTES {
            return Err(full("a queue", MEMORY_SHARE_BYTES));
        }
        self.memory.try_acquire(bytes).ok_or_else(|| full("the queues of a user on a node", self.memory.total()))
    }

    fn scan(&mut self) -> Result<()> {
        while let Some(range) = self.inspect(LeaseTable::next_scan)? {
            let messages = self.messages.range(range.start..range.end).map(|(_, kept)| kept.head).collect();
            let scan = Scan { range, messages, unreadable: Vec::new() };
            self.step(|leases, queue, context| leases.offer(queue, &scan, context))?;
        }
        Ok(())
    }

    pub(super) fn decide(&mut self, command: Command) -> Result<Answer> {
        self.step(|leases, queue, context| leases.decide(queue, Ticket::new(0), command, context))
    }

    pub(super) fn inspect<T>(&self, look: impl FnOnce(&LeaseTable, &engine::Queue, &Context) -> T) -> Result<T> {
        Ok(look(&self.leases, self.image.queue(&self.group).ok_or_else(not_here)?, &self.context()))
    }

    pub(super) fn poll(&mut self, task: &mut task::Context<'_>, news: &mut News) -> Result<()> {
        while let Some(deadline) = self.inspect(LeaseTable::next_deadline)? {
            let now = self.context().now;
            if deadline > now {
                let due = deadline.min(now.plus_ms(TICK_MS_MAX));
                self.timer.as_mut().reset(self.started + Duration::from_millis(due.get()));
                if self.timer.as_mut().poll(task).is_pending() {
                    break;
                }
            }
            self.step(LeaseTable::tick)?;
        }
        news.has_deaths |= std::mem::take(&mut self.has_deaths);
        news.may_have_ready |=
            self.inspect(|leases, queue, context| leases.has_message_for(queue, &self.worker, context))?;
        Ok(())
    }

    /// Lets the engine decide, and commits the decision.
    fn step(&mut self, decide: impl FnOnce(&mut LeaseTable, &engine::Queue, &Context) -> Decision) -> Result<Answer> {
        let context = self.context();
        let decision = decide(&mut self.leases, self.image.queue(&self.group).ok_or_else(not_here)?, &context);
        for record in &decision.records {
            self.image.replay(record);
            self.has_deaths |= matches!(record.change, Change::Died { .. });
            if let Change::Acked { ranges } | Change::Dropped { ranges, .. } = &record.change {
                for range in ranges {
                    let done = self.messages.extract_if(range.start..range.end, |_, _| true);
                    self.bytes -= done.map(|(_, kept)| kept.permit.bytes()).sum::<usize>();
                }
            }
        }
        self.leases.committed(self.image.queue(&self.group).ok_or_else(not_here)?, &decision.records, &context);
        Ok(decision.now.into_iter().chain(decision.then).next().map_or(Answer::Done, |reply| reply.answer))
    }

    fn context(&self) -> Context {
        let elapsed = self.service.clock.instant().duration_since(self.started).as_millis();
        Context {
            now: Moment::new(u64::try_from(elapsed).unwrap_or(0)),
            wall: self.service.clock.now(),
            log_end: self.end,
        }
    }
}
