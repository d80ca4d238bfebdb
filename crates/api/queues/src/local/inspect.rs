//! What can be read from a queue without changing it.

use highwater_api_core::Result;
use highwater_broker::queues::message_of;
use highwater_groups::deletion::Cause;
use highwater_groups::queue::{Context, LeaseTable, Queue, QueueConfig, Stats};
use highwater_types::{Holes, Offset, OffsetRange, Timestamp};
use tokio::time::Instant;

use super::{Body, LocalQueue, Medium};

impl LocalQueue {
    /// Looks at the engine after it has scanned the stored messages, as far as it looks ahead.
    pub(crate) async fn inspect<T: Send + 'static>(
        &self,
        look: impl FnOnce(&LeaseTable, &Queue, &Context) -> T + Send + 'static,
    ) -> Result<T> {
        match &self.medium {
            Medium::Log(partition) => Ok(partition.queues().inspect(&self.group, look).await?),
            Medium::Memory(memory) => memory.lock().inspect(look),
        }
    }

    /// Returns the counts, and the number of messages that were ever stored.
    pub async fn stats(&self) -> Result<(Stats, u64)> {
        let partition = self.clone();
        self.inspect(move |leases, queue, context| {
            let holes = partition.holes();
            (
                leases.stats(queue, context, &holes),
                partition.partition().map_or(context.log_end.get(), |log| log.written_count()),
            )
        })
        .await
    }

    /// Returns the range from the first message that is neither done nor dead to the end of the log.
    pub async fn open_range(&self) -> Result<(Offset, Offset)> {
        self.inspect(|_, queue, context| (queue.first_open(), context.log_end)).await
    }

    /// Returns the stored settings; `None` if the queue is not declared, or is in memory.
    pub fn config(&self) -> Option<QueueConfig> {
        self.partition()?.queues().config(&self.group)
    }

    /// Does the same for the first unfinished message.
    pub fn start(&self) -> Option<Offset> {
        self.partition()?.queues().start(&self.group)
    }

    /// Returns the end of the log and the time at which this node began to lead.
    pub fn term_start(&self) -> Option<(Offset, Instant)> {
        self.partition()?.queues().activity().term_start()
    }

    pub(crate) fn dead_count(&self) -> usize {
        self.partition().map_or(0, |partition| partition.queues().dead_count(&self.group))
    }

    /// Returns whether another queue group of the partition, or a consumer group, has messages left. Those in and behind an
    /// open transaction count too, because no group can see them yet.
    pub async fn others_have_messages(&self) -> bool {
        let Some(partition) = self.partition() else { return false };
        if partition.watermarks().committed > partition.last_stable() {
            return true;
        }
        let image = partition.queues().image();
        let has_messages = |queue: &Queue| queue.dead_count() > 0 || partition.open_messages(queue) > 0;
        if image.queues().any(|(group, queue)| *group != self.group && has_messages(queue)) {
            return true;
        }
        let unread_from = partition.held_for_consumers(Cause::Freeing).await;
        let held = OffsetRange::new(partition.watermarks().log_start, partition.last_stable());
        partition.holes().records_from(held, unread_from) > 0
    }

    /// Returns whether the partition has another queue group, or may have had a consumer group at the last such look.
    pub fn has_other_readers(&self) -> bool {
        let Some(partition) = self.partition() else { return false };
        partition.has_consumers() || partition.queues().with_image(|image| image.queues().len() > 1)
    }

    pub async fn has_delayed_before(&self, end: Offset) -> Result<bool> {
        self.inspect(move |leases, _, _| leases.has_delayed_before(end)).await
    }

    /// Returns the end of the messages that the source of a mirror may have delivered.
    pub(crate) fn delivered_below(&self) -> Offset {
        self.committed(Queue::delivered_below).unwrap_or_default()
    }

    /// Returns whether it may have delivered a leased message, or the one that has caused it.
    pub(crate) async fn is_from_source(&self, offset: Offset) -> Result<bool> {
        let Some(partition) = self.partition() else { return Ok(false) };
        Ok(partition.queues().is_from_source(&self.group, offset).await?)
    }

    pub(crate) fn has_copy(&self, target: u64, offset: Offset) -> bool {
        self.committed(|queue| queue.has_copy(target, offset)).unwrap_or(false)
    }

    pub(crate) fn copy_count(&self, target: u64) -> u64 {
        self.committed(|queue| queue.copy_count(target)).unwrap_or(0)
    }

    /// Looks at the stored state; `None` if the queue is not declared, or is in memory.
    pub(super) fn committed<T>(&self, look: impl FnOnce(&Queue) -> T) -> Option<T> {
        self.partition()?.queues().with_image(|image| image.queue(&self.group).map(look))
    }

    pub(crate) fn is_done(&self, offset: Offset) -> bool {
        self.partition().is_some_and(|partition| partition.queues().is_done(&self.group, offset))
    }

    /// Returns whether a message is neither done nor dead.
    pub fn is_open(&self, offset: Offset) -> bool {
        match &self.medium {
            Medium::Log(partition) => partition.queues().is_open(&self.group, offset),
            Medium::Memory(memory) => memory.lock().message(offset).is_some(),
        }
    }

    /// Returns the end of a message's delay, if it has one.
    pub fn deliver_at(&self, offset: Offset, body: &Body) -> Option<Timestamp> {
        match (body, &self.medium) {
            (Body::Record(record), _) => message_of(record).deliver_at,
            (Body::Memory(_), Medium::Memory(memory)) => memory.lock().deliver_at(offset),
            (Body::Memory(_), Medium::Log(_)) => None,
        }
    }

    /// Returns the first offset of a range that is not known to be done or without a record; its end if there is none. A
    /// gap can have trillions of offsets.
    pub fn first_candidate(&self, range: OffsetRange) -> Offset {
        let Some(log) = self.partition() else { return range.start };
        let done = log.queues().image().queue(&self.group).and_then(|queue| queue.done().range_of(range.start));
        let start = done.map_or(range.start, |done| done.end);
        self.holes().empty_ranges().find(|empty| empty.contains(start)).map_or(start, |empty| empty.end).min(range.end)
    }

    pub(crate) fn holes(&self) -> Holes {
        self.partition().map(|partition| partition.holes()).unwrap_or_default()
    }
}
