//! Replay: hands finished messages to the workers of a queue again, step by step.

use std::num::NonZeroU32;

use highwater_proto::v1;
use highwater_types::{PartitionId, Timestamp};

use super::{Admin, queue_name};
use crate::position::Position;
use crate::request::{RequestError, RetryPolicy, request};

/// The finished messages to replay. A message must match all given conditions.
#[derive(Clone, Debug, PartialEq)]
#[must_use = "selects messages; pass it to `Admin::replay`"]
pub struct Replay(v1::ReplayRequest);

/// A way in which a message ends without an ack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Ending {
    /// It was dead, and was dropped or moved to a dead-letter queue.
    Dropped,
    /// It was cancelled, alone or by a purge.
    Cancelled,
    /// Its time to live was over.
    Expired,
    /// It precedes the start of the queue group.
    Skipped,
}

/// The progress of a replay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Replayed {
    /// The messages that were replayed, or would be.
    pub messages: u64,
    /// Those in the range that the conditions exclude.
    pub unmatched: u64,
    /// Those that are not finished.
    pub unfinished: u64,
    /// Those that ended in a way that is not included.
    pub other_endings: u64,
    /// The offsets that are left to examine.
    pub offsets_left: u64,
    /// True while the queue has no room until its workers have finished more messages.
    pub waits_for_workers: bool,
    /// Set if the messages of the range from before this time are no longer kept.
    pub history_starts_at: Option<Timestamp>,
}

impl Replay {
    /// Selects the acked messages from a position on, up to the end of each partition at the start of the replay.
    pub fn from(position: impl Into<Position>) -> Self {
        Self(v1::ReplayRequest { from: Some(position.into().to_wire()), ..Default::default() })
    }

    /// Ends before this position.
    pub fn until(self, position: impl Into<Position>) -> Self {
        Self(v1::ReplayRequest { until: Some(position.into().to_wire()), ..self.0 })
    }

    /// Selects one partition.
    pub fn partition(self, partition: PartitionId) -> Self {
        Self(v1::ReplayRequest { partition: Some(partition.get()), ..self.0 })
    }

    /// Adds a condition, such as `key=anna`, `header.type=refund`, `value~text` or `.order.total>100`.
    pub fn condition(mut self, condition: impl Into<String>) -> Self {
        self.0.conditions.push(condition.into());
        self
    }

    /// Also selects the messages with this ending.
    pub fn include(mut self, ending: Ending) -> Self {
        self.0.push_endings(match ending {
            Ending::Dropped => v1::MessageEnding::Dropped,
            Ending::Cancelled => v1::MessageEnding::Cancelled,
            Ending::Expired => v1::MessageEnding::Expired,
            Ending::Skipped => v1::MessageEnding::Skipped,
        });
        self
    }

    /// Limits the replay to a number of messages per second.
    pub fn rate(self, rate: NonZeroU32) -> Self {
        Self(v1::ReplayRequest { rate: rate.get(), ..self.0 })
    }

    /// Only counts the messages, and changes nothing.
    pub fn validate_only(self, validate_only: bool) -> Self {
        Self(v1::ReplayRequest { validate_only, ..self.0 })
    }
}

/// A running replay. Dropping it stops the replay; the messages that it has replayed stay in the queue.
#[derive(Debug)]
pub struct ReplayPass {
    admin: Admin,
    /// The next request; `None` when the replay has ended.
    request: Option<v1::ReplayRequest>,
    done: Replayed,
}

impl ReplayPass {
    /// Takes a step of up to `messages_max` messages and about a second, and returns the progress so far; `None` when the
    /// replay has ended.
    ///
    /// # Errors
    /// Fails if the queue keeps no history, or if the request fails. Repeating a step whose outcome is unknown may replay
    /// some of its messages twice.
    pub async fn next_step(&mut self, messages_max: NonZeroU32) -> Result<Option<Replayed>, RequestError> {
        let Some(message) = self.request.clone() else { return Ok(None) };
        let message = v1::ReplayRequest { messages_max: messages_max.get(), ..message };
        let step =
            request(&self.admin.client.shared, RetryPolicy::idempotent_if(message.validate_only), message.clone())
                .await?;
        self.done = Replayed {
            messages: self.done.messages + step.messages,
            unmatched: self.done.unmatched + step.unmatched,
            unfinished: self.done.unfinished + step.unfinished,
            other_endings: self.done.other_endings + step.other_endings,
            offsets_left: step
                .next
                .iter()
                .flat_map(|next| &next.ranges)
                .map(|range| range.end.abs_diff(range.start))
                .sum(),
            waits_for_workers: step.waits_for_workers,
            history_starts_at: self.done.history_starts_at.or(step.history_starts_at_ms.map(Timestamp::from_ms)),
        };
        self.request = step.next.map(|next| v1::ReplayRequest { cursor: Some(next), ..message });
        Ok(Some(self.done))
    }
}

impl Admin {
    /// Prepares a replay. The workers of this queue group get the messages again, with the header `highwater-replayed`.
    /// Nothing is added to the topic.
    ///
    /// # Errors
    /// Fails if a name is invalid.
    pub fn replay(&self, topic: &str, group: &str, replay: Replay) -> Result<ReplayPass, RequestError> {
        let (topic, group) = queue_name(topic, group)?;
        Ok(ReplayPass {
            admin: self.clone(),
            request: Some(v1::ReplayRequest { topic, group, ..replay.0 }),
            done: Replayed::default(),
        })
    }
}
