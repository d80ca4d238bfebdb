//! The counts of a queue, as its hosts report them.

use highwater_types::message;

/// The counts of a named queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueStatus {
    /// Messages that wait for a consumer.
    pub ready: u64,
    /// Messages that consumers have.
    pub unacked: u64,
    /// Dead letters that the queue has.
    pub dead: u64,
    /// Consumers that a channel has started.
    pub consumers: u32,
    /// Messages that were stored.
    pub published: u64,
    /// Messages that are acked or that consumers have.
    pub delivered: u64,
    /// Messages that were acked.
    pub acked: u64,
    /// Messages that channels published in a second, lately.
    pub publish_rate: u64,
    /// Messages that channels got in a second, lately.
    pub deliver_rate: u64,
    /// True while dead letters wait for a target.
    pub owes_dead_letters: bool,
    /// Dead letters that their target holds up. They also count as ready.
    pub stalled: u64,
    /// Messages whose delay has not ended. They do not count as ready.
    pub delayed: u64,
}

message! {
    QueueStatus {
        ready = 1, unacked = 2, dead = 3, consumers = 4, published = 5, delivered = 6, acked = 7, publish_rate = 8,
        deliver_rate = 9, owes_dead_letters = 10, stalled = 11, delayed = 12,
    }
}

impl QueueStatus {
    /// Adds the counts of a further partition. Every consumer is subscribed to all of them.
    pub fn add(&mut self, part: &Self) {
        self.ready += part.ready;
        self.unacked += part.unacked;
        self.dead += part.dead;
        self.consumers = self.consumers.max(part.consumers);
        self.published += part.published;
        self.delivered += part.delivered;
        self.acked += part.acked;
        self.publish_rate += part.publish_rate;
        self.deliver_rate += part.deliver_rate;
        self.owes_dead_letters |= part.owes_dead_letters;
        self.stalled += part.stalled;
        self.delayed += part.delayed;
    }
}
