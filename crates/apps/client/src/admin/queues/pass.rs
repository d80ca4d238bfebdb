//! A pass through the dead messages of a queue group that redrives or drops them, step by step.

use std::num::NonZeroU32;
use std::time::Duration;

use highwater_proto::v1;

use super::Admin;
use super::dead::{DeadFilter, move_dead};
use crate::request::{DropDead, RequestError, RetryPolicy};
use crate::wire::{FromWire, Missing};

/// The most messages in one step, so that progress is visible.
const STEP_MAX: u32 = 1_000;

/// A pass through the messages that were dead when it began. Each is taken once, even if it dies again meanwhile.
#[derive(Debug)]
pub struct DeadPass {
    admin: Admin,
    /// The next request; `None` when the pass has ended.
    request: Option<v1::MoveDeadRequest>,
    drops: bool,
    left: u64,
    left_because: String,
}

impl DeadPass {
    /// Limits the pass to a number of messages per second.
    #[must_use]
    pub fn rate(mut self, rate: NonZeroU32) -> Self {
        self.request.iter_mut().for_each(|request| request.rate = rate.get());
        self
    }

    /// Makes the pass only count the messages.
    #[must_use]
    pub fn validate_only(mut self) -> Self {
        self.request.iter_mut().for_each(|request| request.validate_only = true);
        self
    }

    /// Returns how many messages so far cannot return from a dead-letter queue, and the reason for one of them.
    pub fn left(&self) -> Option<(u64, &str)> {
        (self.left > 0).then_some((self.left, &self.left_because))
    }

    /// Takes a step of up to `messages_max` messages and about a second at most, and returns its number of messages;
    /// `None` when the pass has ended.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails. The step may then be repeated.
    pub async fn next_step(&mut self, messages_max: NonZeroU32) -> Result<Option<u64>, RequestError> {
        let Some(mut request) = self.request.clone() else { return Ok(None) };
        if request.from.is_none() {
            self.admin.check_filter(request.filter.as_ref()).await?;
        }
        let rate = NonZeroU32::new(request.rate);
        request.messages_max = messages_max.min(rate.unwrap_or(messages_max)).get().min(STEP_MAX);
        let (policy, message) = (RetryPolicy::idempotent_if(request.validate_only), request.clone());
        let take = |answer: v1::MoveDeadResponse| answer;
        let answer: v1::MoveDeadResponse = match self.drops {
            true => self.admin.call(policy, DropDead(message), take).await?,
            false => self.admin.call(policy, message, take).await?,
        };
        // A node of an older version neither names a position nor keeps to the rate.
        if let Some(rate) = rate.filter(|_| answer.has_more && answer.next.is_none()) {
            tokio::time::sleep(Duration::from_secs(answer.messages) / rate.get()).await;
        }
        if answer.left > 0 {
            (self.left, self.left_because) = (self.left + answer.left, answer.left_because);
        }
        // Without a position, counting would find the same messages again.
        let goes_on = answer.has_more && (answer.next.is_some() || !request.validate_only);
        self.request = goes_on.then_some(v1::MoveDeadRequest { from: answer.next, ..request });
        Ok(Some(answer.messages))
    }
}

impl FromWire<v1::MoveDeadResponse> for v1::MoveDeadResponse {
    fn from_wire(answer: Self) -> Result<Self, Missing> {
        Ok(answer)
    }
}

impl Admin {
    /// Prepares a pass that redrives the dead messages that match a filter.
    ///
    /// # Errors
    /// Fails if a name is invalid.
    pub fn redrive_pass(&self, topic: &str, group: &str, filter: &DeadFilter) -> Result<DeadPass, RequestError> {
        let request = Some(move_dead(topic, group, filter, None, false)?);
        Ok(DeadPass { admin: self.clone(), request, drops: false, left: 0, left_because: String::new() })
    }

    /// Prepares a pass that drops the dead messages that match a filter.
    ///
    /// # Errors
    /// Fails if a name is invalid.
    pub fn drop_dead_pass(&self, topic: &str, group: &str, filter: &DeadFilter) -> Result<DeadPass, RequestError> {
        Ok(DeadPass { drops: true, ..self.redrive_pass(topic, group, filter)? })
    }
}
