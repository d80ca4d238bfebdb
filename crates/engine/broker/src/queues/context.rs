//! What the engine of a partition's queues gets from outside: the time, the end of the log, memory, and randomness.

use highwater_groups::queue::{Context, Nonce, Queue, Share, Supply};

use super::decider::QueueGroups;
use crate::clock::Times;

impl QueueGroups {
    pub(super) fn context(&self) -> Context {
        let Times { now: wall, trusted, jumped_to } = self.time.clock.times();
        Context {
            now: self.time.moment_with_lead(),
            wall,
            trusted,
            jumped_to,
            log_end: self.reader.last_stable(),
            memory: Supply::Enough,
            share: Share::WHOLE,
        }
    }

    /// Returns the context of one queue, which has its own supply and limits, and whose log may end beyond the last stable offset.
    pub(super) fn seen_by(&self, queue: &Queue, mut context: Context) -> Context {
        context.memory = self.reader.memory.supply(queue.config().creator);
        if queue.config().is_limited() {
            context.share = self.reader.share();
        }
        if queue.config().reads_uncommitted() {
            context.log_end = *self.committed.borrow();
        }
        context
    }

    pub(super) fn nonce(&self) -> Nonce {
        // Combines both halves, because each has fixed bits that mark the kind of id.
        let (high, low) = self.time.clock.unique_id().as_u64_pair();
        Nonce::new(high ^ low)
    }
}
