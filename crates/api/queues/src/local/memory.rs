//! The engine of durable queues over a list in memory. Its records count as committed at once.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::task;
use std::time::Duration;

use highwater_api_core::{Result, locked};
use highwater_broker::queues::{Activity, QueueError};
use highwater_groups::queue::{
    self as engine, Answer, Change, Command, Context, Decision, GroupId, LeaseTable, Moment, Nonce, QueueConfig,
    QueueRecord, QueuesImage, Scan, Share, Supply, Ticket, WorkerId,
};
use highwater_routing::message::Message;
use highwater_runtime::admission::BytePermit;
use highwater_runtime::clock::{Clock, Times};
use highwater_types::{Offset, Timestamp};
use tokio::time::{Instant, Sleep, sleep};

use super::{Body, Excerpt, LocalQueue, Medium};

/// The longest wait for a deadline, because the wall clock may be changed.
const TICK_MS_MAX: u64 = 1_000;
/// Each message has a permit of its own.
const SUPPLY: Supply = Supply::Enough;

struct Kept {
    head: engine::Message,
    message: Arc<Message>,
    permit: BytePermit,
}

/// Cheap to clone; clones share state.
#[derive(Clone)]
pub struct MemoryQueue(Arc<Mutex<Memory>>);

pub struct Memory {
    clock: Clock,
    group: GroupId,
    worker: WorkerId,
    image: QueuesImage,
    leases: LeaseTable,
    messages: BTreeMap<Offset, Kept>,
    pub(super) end: Offset,
    pub bytes: usize,
    started: Instant,
    timer: Pin<Box<Sleep>>,
    pub has_deaths: bool,
    pub activity: Activity,
}

impl MemoryQueue {
    pub fn create(clock: &Clock, name: &str, config: QueueConfig) -> Result<(Self, LocalQueue)> {
        let group = GroupId::new(name)?;
        let worker = WorkerId::new(name)?;
        let mut image = QueuesImage::default();
        image.replay(&QueueRecord::create(group.clone(), config, Offset::ZERO)?);
        let Times { now: wall, trusted, jumped_to } = clock.times();
        let context = Context {
            now: Moment::new(clock.lead_ms()),
            wall,
            trusted,
            jumped_to,
            log_end: Offset::ZERO,
            memory: SUPPLY,
            share: Share::WHOLE,
        };
        let memory = Self(Arc::new(Mutex::new(Memory {
            clock: clock.clone(),
            group: group.clone(),
            worker: worker.clone(),
            leases: LeaseTable::new(
                group.clone(),
                Nonce::new(0),
                image.queue(&group).ok_or(QueueError::Stopped)?,
                &context,
            ),
            image,
            messages: BTreeMap::new(),
            end: Offset::ZERO,
            bytes: 0,
            started: clock.instant(),
            timer: Box::pin(sleep(Duration::ZERO)),
            has_deaths: false,
            activity: Activity::new(clock.clone()),
        })));
        Ok((memory.clone(), LocalQueue { medium: Medium::Memory(memory), group, worker }))
    }

    pub fn lock(&self) -> MutexGuard<'_, Memory> {
        locked(&self.0)
    }
}

impl Memory {
    /// Adds a message, which is deliverable after the next [`Memory::scan`].
    pub fn push(&mut self, head: engine::Message, message: Arc<Message>, permit: BytePermit) {
        self.bytes += permit.bytes();
        let head = engine::Message { offset: self.end, is_from_source: message.properties.is_from_failover, ..head };
        self.messages.insert(self.end, Kept { head, message, permit });
        self.end = self.end.saturating_add(1);
    }

    pub(super) fn message(&self, offset: Offset) -> Option<Arc<Message>> {
        self.messages.get(&offset).map(|kept| Arc::clone(&kept.message))
    }

    pub(super) fn excerpt(&self, from: Offset, max: usize) -> Excerpt {
        let mut rest = self.messages.range(from..).map(|(_, kept)| kept);
        let messages = rest.by_ref().take(max).map(|kept| (kept.head, Body::Memory(Arc::clone(&kept.message))));
        Excerpt { messages: messages.collect(), end: rest.next().map_or(self.end, |kept| kept.head.offset) }
    }

    pub(super) fn deliver_at(&self, offset: Offset) -> Option<Timestamp> {
        self.messages.get(&offset)?.head.deliver_at
    }

    pub fn scan(&mut self) -> Result<()> {
        while let Some(range) = self.inspect(LeaseTable::next_scan)? {
            let messages = self.messages.range(range.start..range.end).map(|(_, kept)| kept.head).collect();
            let scan = Scan { range, messages, ..Scan::default() };
            self.step(|leases, queue, context| leases.offer(queue, &scan, context))?;
        }
        Ok(())
    }

    pub(super) fn decide(&mut self, command: Command) -> Result<Answer> {
        self.step(|leases, queue, context| leases.decide(queue, Ticket::new(0), command, context))
    }

    pub(super) fn inspect<T>(&self, look: impl FnOnce(&LeaseTable, &engine::Queue, &Context) -> T) -> Result<T> {
        Ok(look(&self.leases, self.image.queue(&self.group).ok_or(QueueError::Stopped)?, &self.context()))
    }

    /// Handles the deadlines that are due, and returns whether a message is deliverable.
    pub fn poll(&mut self, task: &mut task::Context<'_>) -> Result<bool> {
        self.scan()?;
        while let Some(deadline) = self.inspect(LeaseTable::next_deadline)? {
            let now = self.context().now;
            if deadline > now {
                let due = deadline.min(now.plus_ms(TICK_MS_MAX));
                self.timer
                    .as_mut()
                    .reset(self.started + Duration::from_millis(due.get()).saturating_sub(self.clock.lead()));
                if self.timer.as_mut().poll(task).is_pending() {
                    break;
                }
            }
            self.step(LeaseTable::tick)?;
            self.scan()?;
        }
        self.activity.observe(&self.group, self.inspect(LeaseTable::flow)?, self.clock.instant());
        self.inspect(|leases, queue, context| leases.has_message_for(queue, &self.worker, context))
    }

    /// Lets the engine decide, and commits the decision.
    fn step(&mut self, decide: impl FnOnce(&mut LeaseTable, &engine::Queue, &Context) -> Decision) -> Result<Answer> {
        let context = self.context();
        let decision = decide(&mut self.leases, self.image.queue(&self.group).ok_or(QueueError::Stopped)?, &context);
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
        self.leases.committed(self.image.queue(&self.group).ok_or(QueueError::Stopped)?, &decision.records, &context);
        Ok(decision.now.into_iter().chain(decision.then).next().map_or(Answer::Done, |reply| reply.answer))
    }

    fn context(&self) -> Context {
        let elapsed = self.clock.instant().duration_since(self.started).as_millis();
        let now = Moment::new(u64::try_from(elapsed).unwrap_or(0)).plus_ms(self.clock.lead_ms());
        let Times { now: wall, trusted, jumped_to } = self.clock.times();
        Context { now, wall, trusted, jumped_to, log_end: self.end, memory: SUPPLY, share: Share::WHOLE }
    }
}
