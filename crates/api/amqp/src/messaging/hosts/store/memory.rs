//! Stores the publications of an exclusive or transient queue, within the limits of its memory.
//!
//! A full queue holds publishers without confirms back only while it is consumed. One that is forgotten would stop them for
//! ever, and with them the other queues of their exchange, so it misses their messages instead. The same holds for dead letters.

use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_api_queues::{Declared, LocalQueue, MemoryQueue};
use highwater_api_relay::protocol::{LinkId, Stored};
use highwater_broker::cluster_description::WatchedQueue;
use highwater_groups::queue::{self as engine, Priority, QueueConfig};
use highwater_routing::topology::Queue;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_types::Offset;
use highwater_types::shares::MEMORY_IS_SHORT;
use tokio::time::Instant;

use crate::AmqpService;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::hosts::full_queues::FullQueue;
use crate::messaging::hosts::held_back::HeldBack;
use crate::messaging::hosts::writer::Incoming;
use crate::messaging::{MEMORY_SHARE_BYTES, QUEUE_GROUP};

/// What the store and the engine need for each message beside the message itself.
const OVERHEAD_BYTES: usize = 256;
/// A larger queue leaves an eighth of its user's memory, so that forgotten queues stop neither healthy ones nor transactions.
const SMALL_BYTES_MAX: usize = 4 << 20;
/// The time without progress of a consumer after which a full queue holds no publisher back.
const PATIENCE: Duration = Duration::from_secs(60);

pub(super) struct MemoryStore {
    pub(super) messages: MemoryQueue,
    memory: ByteBudget,
    _watched: WatchedQueue,
    service: AmqpService,
    queue: Arc<Queue>,
    pub(super) held_back: HeldBack,
    /// The publications that wait for the end of their commits.
    pub(super) staged: Vec<(Incoming, BytePermit)>,
    pub(super) consumed_at: Option<Instant>,
    full: Option<FullQueue>,
}

pub(super) fn config_of(queue: &Arc<Queue>) -> QueueConfig {
    // With all messages scanned, priorities need no index.
    let look_ahead = 2 * MEMORY_SHARE_BYTES / OVERHEAD_BYTES;
    QueueConfig { look_ahead, ..Declared::config_in_memory(queue) }
}

impl MemoryStore {
    pub(super) fn open(service: &AmqpService, queue: &Arc<Queue>) -> Result<(Self, LocalQueue)> {
        let (messages, local) = MemoryQueue::create(&service.clock, QUEUE_GROUP, config_of(queue))?;
        let watched = service.cluster_description.watch_queue(queue.id.to_bytes(), messages.lock().activity.clone());
        let memory = service.memory_of(queue);
        let (held_back, consumed_at, full) = Default::default();
        let service = service.clone();
        let queue = Arc::clone(queue);
        Ok((
            Self {
                messages,
                memory,
                service,
                queue,
                held_back,
                staged: Vec::new(),
                consumed_at,
                full,
                _watched: watched,
            },
            local,
        ))
    }

    /// Stores the publications that were held back, as far as there is room.
    pub(super) fn resume(&mut self, links: &Attached) -> Result<()> {
        self.staged.retain(|(incoming, _)| links.contains(incoming.link));
        let mut used = self.used();
        let mut admitted = Vec::new();
        self.held_back.forget_detached(links);
        while let Some(first) = self.held_back.first() {
            match self.reserve(&mut used, first) {
                Ok(permit) => admitted.extend(self.held_back.pop().map(|first| (first, permit))),
                Err(_) if self.is_consumed() => break,
                Err(reason) => self.held_back.pop().into_iter().for_each(|first| self.refuse(&first, &reason, links)),
            }
        }
        if admitted.is_empty() { Ok(()) } else { self.keep(admitted, links) }
    }

    pub(super) fn append(&mut self, messages: Vec<Incoming>, links: &Attached) -> Result<()> {
        let mut used = self.used();
        let mut admitted = Vec::with_capacity(messages.len());
        for incoming in messages {
            if incoming.waits_for_room() && self.held_back.first().is_some() {
                self.held_back.push(incoming, links);
                continue;
            }
            match self.reserve(&mut used, &incoming) {
                Ok(permit) if incoming.publication.staging.is_some() => {
                    links.confirm(&[incoming.receipt()], &Stored::Yes {});
                    self.staged.push((incoming, permit));
                }
                Ok(permit) => admitted.push((incoming, permit)),
                // Consumers can make room, unless the transaction is too large by itself.
                Err(reason) if incoming.publication.staging.is_some() => {
                    let outcome = match self.is_consumed() && self.messages.lock().bytes > 0 {
                        true => Stored::Interrupted { reason, lacks_room: true },
                        false => Stored::failed(reason),
                    };
                    links.confirm(&[incoming.receipt()], &outcome);
                }
                Err(reason) if incoming.waits_for_room() && self.is_consumed() => {
                    self.held_back.reason = reason;
                    self.held_back.push(incoming, links);
                }
                Err(reason) => self.refuse(&incoming, &reason, links),
            }
        }
        self.keep(admitted, links)
    }

    pub(super) fn end_commit(&mut self, link: LinkId, is_committed: bool) -> Result<()> {
        let staged = self.staged.extract_if(.., |(incoming, _)| incoming.link == link).collect();
        if is_committed { self.add(staged) } else { Ok(()) }
    }

    fn used(&self) -> usize {
        self.messages.lock().bytes + self.staged.iter().map(|(_, permit)| permit.bytes()).sum::<usize>()
    }

    /// Ends the report of a full queue once it has plenty of room.
    pub(super) fn review(&mut self) {
        let has_room = |used| {
            used < MEMORY_SHARE_BYTES / 2 && self.memory.available() > self.left_to_others(used) + SMALL_BYTES_MAX
        };
        if self.full.is_some() && self.may_grow() && has_room(self.messages.lock().bytes) {
            self.full = None;
        }
    }

    /// Returns the memory of its user that a queue of this size must not take.
    fn left_to_others(&self, used: usize) -> usize {
        if used > SMALL_BYTES_MAX { self.memory.total() / 8 } else { 0 }
    }

    fn may_grow(&self) -> bool {
        self.service.router.shortage().state().allows(self.memory.held(), self.memory.total())
    }

    fn is_consumed(&self) -> bool {
        self.consumed_at.is_some_and(|at| self.service.clock.instant() < at + PATIENCE)
    }

    fn refuse(&mut self, incoming: &Incoming, reason: &str, links: &Attached) {
        let outcome = match incoming.publication.is_dead_letter {
            // It comes again.
            true if self.is_consumed() => return links.confirm(&[incoming.receipt()], &Stored::failed(reason)),
            true => Stored::Gone {},
            false if incoming.waits_for_room() => Stored::Full {},
            false => Stored::failed(reason),
        };
        let report = || FullQueue::new(self.service.clone(), self.queue.id, self.queue.to_string(), reason);
        self.full.get_or_insert_with(report).missed += 1;
        links.confirm(&[incoming.receipt()], &outcome);
    }

    fn keep(&self, admitted: Vec<(Incoming, BytePermit)>, links: &Attached) -> Result<()> {
        let receipts: Vec<_> = admitted.iter().map(|(incoming, _)| incoming.receipt()).collect();
        self.add(admitted)?;
        links.confirm(&receipts, &Stored::Yes {});
        Ok(())
    }

    fn add(&self, admitted: Vec<(Incoming, BytePermit)>) -> Result<()> {
        let now = self.service.clock.now();
        let mut kept = self.messages.lock();
        for (incoming, permit) in admitted {
            let head = engine::Message {
                priority: incoming.priority.map(Priority::of_level).unwrap_or_default(),
                timestamp: now,
                deliver_at: incoming.deliver_at(now),
                expires_at: incoming.lifetime_ms().map(|ms| now.plus_ms(ms)),
                ..engine::Message::plain(Offset::ZERO)
            };
            kept.push(head, incoming.publication.message, permit);
        }
        kept.scan()
    }

    /// Takes the memory for a message, and adds it to what the queue has `used`.
    fn reserve(&self, used: &mut usize, incoming: &Incoming) -> Result<BytePermit, String> {
        let bytes = incoming.publication.message.size() + OVERHEAD_BYTES;
        let full = |what: &str, limit: usize| {
            let name = &self.queue;
            let limit = limit >> 20;
            format!("{name} is full: {what} may have {limit} MiB in memory; consume faster, or use a durable queue")
        };
        if *used + bytes > MEMORY_SHARE_BYTES {
            return Err(full("a queue", MEMORY_SHARE_BYTES));
        }
        if !self.may_grow() {
            return Err(format!("{} is full, because {MEMORY_IS_SHORT}", self.queue));
        }
        let permit = self.memory.try_acquire(bytes).filter(|_| self.memory.available() >= self.left_to_others(*used));
        let permit = permit.inspect(|_| *used += bytes);
        permit.ok_or_else(|| full("the queues of a user on a node", self.memory.total()))
    }
}
