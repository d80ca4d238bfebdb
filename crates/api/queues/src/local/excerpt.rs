//! Reads unfinished messages without leasing them, for consumers that select or browse.

use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::Result;
use highwater_broker::queues::{QueueError, ScannedGroup, retained_record};
use highwater_groups::queue::Message as Head;
use highwater_types::{Offset, OffsetRange};

use super::{Body, LocalQueue, Medium};

/// The most messages and bytes of one excerpt.
const MESSAGES_MAX: usize = 1_024;
const BYTES_MAX: usize = 1 << 20;
const BUCKET_WAIT: Duration = Duration::from_secs(5);

/// The messages before `end` that are not done, in order.
pub struct Excerpt {
    pub messages: Vec<(Head, Body)>,
    pub end: Offset,
}

impl LocalQueue {
    /// Returns the end of the messages that can be read.
    pub fn end(&self) -> Offset {
        match &self.medium {
            Medium::Log(partition) => partition.last_stable(),
            Medium::Memory(memory) => memory.lock().end,
        }
    }

    /// Returns a number that changes when dead or finished messages become deliverable again.
    pub async fn reopenings(&self) -> Result<u64> {
        self.inspect(|leases, _, _| leases.reopenings()).await
    }

    /// Reads the first messages from an offset on. `topic` is the name of the queue's topic.
    pub async fn excerpt(&self, topic: Arc<str>, from: Offset) -> Result<Excerpt> {
        let partition = match &self.medium {
            Medium::Log(partition) => partition,
            Medium::Memory(memory) => return Ok(memory.lock().excerpt(from, MESSAGES_MAX)),
        };
        let image = partition.queues().image();
        let queue = image.queue(&self.group).ok_or(QueueError::Stopped)?;
        let end = self.end().max(from);
        let start = self.first_candidate(OffsetRange::new(queue.first_unfinished(from).min(end), end));
        let ranges = queue.unfinished(OffsetRange::new(start, end));
        let offsets = ranges.flat_map(|range| range.start.get()..range.end.get()).filter_map(Offset::new);
        let wanted: Vec<Offset> = offsets.take(MESSAGES_MAX + 1).collect();
        let requested = wanted.get(..MESSAGES_MAX).unwrap_or(&wanted);
        let (mut records, covered) = partition.committed_records_within(requested, BYTES_MAX, BUCKET_WAIT).await?;
        let end = wanted.get(covered).copied().unwrap_or(end);
        for (_, stored) in queue.retained_in(OffsetRange::new(from, end)) {
            records.extend(retained_record(stored)?);
        }
        records.sort_by_key(|record| record.offset);
        records.dedup_by_key(|record| record.offset);
        let group = ScannedGroup::new(topic, self.group.clone(), queue.config());
        let messages = records.into_iter().filter_map(|it| Some((group.message_of(&it.view())?, Body::Record(it))));
        Ok(Excerpt { messages: messages.collect(), end })
    }
}
