//! Stores the publications of an exclusive or transient queue, within the limits of its memory.

use std::sync::Arc;

use highwater_broker::cluster_description::WatchedQueue;
use highwater_groups::queue::{self as engine, Priority, QueueConfig};
use highwater_routing::topology::Queue;
use highwater_runtime::admission::{ByteBudget, BytePermit};
use highwater_types::{Offset, Timestamp};

use crate::messaging::hosts::appender::Incoming;
use crate::messaging::hosts::attached::Attached;
use crate::messaging::protocol::Stored;
use crate::messaging::{MEMORY_SHARE_BYTES, QUEUE_GROUP};
use crate::queues::{Declared, LocalQueue, MemoryQueue};
use crate::{Result, Service};

/// What the store and the engine need for each message beside the message itself.
const OVERHEAD_BYTES: usize = 256;

pub(super) struct MemoryStore {
    pub(super) messages: MemoryQueue,
    memory: ByteBudget,
    name: String,
    _watched: WatchedQueue,
}

impl MemoryStore {
    pub(super) fn open(service: &Service, queue: &Arc<Queue>) -> Result<(Self, LocalQueue)> {
        // With all messages scanned, priorities need no index.
        let look_ahead = 2 * MEMORY_SHARE_BYTES / OVERHEAD_BYTES;
        let config = QueueConfig { look_ahead, ..Declared::Amqp(Arc::clone(queue)).config(None) };
        let (messages, local) = MemoryQueue::create(&service.clock, QUEUE_GROUP, config)?;
        let watched = service.cluster_description.watch_queue(queue.id.to_bytes(), messages.lock().activity.clone());
        Ok((Self { messages, memory: service.memory_of(queue), name: queue.to_string(), _watched: watched }, local))
    }

    pub(super) fn append(&self, now: Timestamp, messages: Vec<Incoming>, links: &Attached) -> Result<()> {
        let (mut kept, mut stored) = (self.messages.lock(), Vec::with_capacity(messages.len()));
        for incoming in messages {
            let permit = match self.reserve(kept.bytes, incoming.publication.message.size() + OVERHEAD_BYTES) {
                Ok(permit) => permit,
                Err(reason) => {
                    links.confirm(&[incoming.receipt()], &Stored::failed(reason));
                    continue;
                }
            };
            let head = engine::Message {
                priority: incoming.priority.map(Priority::of_level).unwrap_or_default(),
                deliver_at: incoming.deliver_at(now),
                expires_at: incoming.lifetime_ms().map(|ms| now.plus_ms(ms)),
                ..engine::Message::plain(Offset::ZERO)
            };
            stored.push(incoming.receipt());
            kept.push(head, incoming.publication.message, permit);
        }
        links.confirm(&stored, &Stored::Yes {});
        kept.scan()
    }

    fn reserve(&self, used: usize, bytes: usize) -> Result<BytePermit, String> {
        let full = |what: &str, limit: usize| {
            let (name, limit) = (&self.name, limit >> 20);
            format!("{name} is full: {what} may have {limit} MiB in memory; consume faster, or use a durable queue")
        };
        if used + bytes > MEMORY_SHARE_BYTES {
            return Err(full("a queue", MEMORY_SHARE_BYTES));
        }
        self.memory.try_acquire(bytes).ok_or_else(|| full("the queues of a user on a node", self.memory.total()))
    }
}
