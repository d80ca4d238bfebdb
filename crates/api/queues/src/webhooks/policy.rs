//! How long a call of a webhook may take, and when a failed one is repeated. Pure: randomness is an argument.
//!
//! The worker names the delay of each retry itself, because the back-off of a queue group has no jitter.

use highwater_api_core::error::{ApiError, Result};
use highwater_groups::queue::QueueConfig;
use highwater_metadata::Webhook;
use highwater_proto::v1;
use highwater_types::queue::settings::BACKOFF_MS_MAX;

/// The retries of a new webhook: pauses that double from 5 s to 5 h. With the jitter, they add up to three days.
const ATTEMPTS: u32 = 25;
const BACKOFF: v1::BackoffExponential = v1::BackoffExponential { first_ms: 5_000, cap_ms: 5 * 60 * 60 * 1_000 };
/// Jitter lengthens a pause by up to this fraction of it: a fifth.
const JITTER_DIVISOR: u64 = 5;

/// A webhook with the settings of its queue group, at one moment.
#[derive(Clone, Debug)]
pub struct CallPolicy {
    pub webhook: Webhook,
    /// True if it belongs to a subscription of SNS, whose messages have their own [terms](crate::sqs_queues::calls::CallTerms).
    pub is_of_subscription: bool,
    pub(super) config: QueueConfig,
}

impl CallPolicy {
    /// Returns the longest wait for a response. It is less than the webhook's timeout only if an earlier version has
    /// accepted a timeout that the group's maximum lease does not allow.
    pub fn timeout_ms(&self) -> u64 {
        self.webhook.timeout_ms.min(longest_timeout_ms(&self.config))
    }

    /// Returns how long a message may wait for its turn, so that its call still fits into the maximum lease.
    pub const fn patience_ms(&self) -> u64 {
        self.config.lease_total_ms_max / 10
    }

    /// Returns the lease to request for a message that the worker has had for `held_ms`; 0 if no time is left.
    pub fn extension_ms(&self, held_ms: u64) -> u64 {
        // The leader began to count a little earlier than the worker, and refuses more than the maximum.
        let usable_ms = self.config.lease_total_ms_max / 20 * 19;
        self.config.lease_ms.min(usable_ms.saturating_sub(held_ms))
    }

    /// Returns the pause after the failed attempt with this number. `asked_ms` is the receiver's `Retry-After`, or 0.
    pub fn pause_ms(&self, attempt: u32, asked_ms: u64, random: u64) -> u64 {
        let least_ms = self.config.backoff.after_ms(attempt).max(asked_ms);
        least_ms.saturating_add(random % (least_ms / JITTER_DIVISOR + 1)).min(BACKOFF_MS_MAX)
    }
}

/// Returns the settings of a queue group that is created for a webhook.
pub(super) fn new_group() -> v1::QueueSettings {
    let backoff = v1::QueueBackoff { kind: Some(v1::queue_backoff::Kind::Exponential(BACKOFF)) };
    v1::QueueSettings { attempts_max: Some(ATTEMPTS), backoff: Some(backoff), ..Default::default() }
}

/// Returns the average time from the first attempt of a message to its last.
pub(super) fn retry_period_ms(config: &QueueConfig) -> u64 {
    let pauses_ms: u64 = (1..config.attempts_max).map(|attempt| config.backoff.after_ms(attempt)).sum();
    pauses_ms + pauses_ms / (2 * JITTER_DIVISOR)
}

/// Returns the longest timeout in a group. The rest of its maximum lease is for the wait for a turn, and the outcome.
pub(super) const fn longest_timeout_ms(config: &QueueConfig) -> u64 {
    config.lease_total_ms_max / 10 * 8
}

/// Refuses a webhook and a queue group whose maximum lease would end a call before its timeout.
pub(super) fn check_timeout(webhook: &Webhook, config: &QueueConfig) -> Result<()> {
    let Webhook { name, group, timeout_ms, .. } = webhook;
    match *timeout_ms <= longest_timeout_ms(config) {
        true => Ok(()),
        false => Err(ApiError::invalid(format!(
            "the webhook '{name}' with a timeout of {timeout_ms} ms needs a maximum lease of at least {} ms in its \
             queue group '{group}', not {} ms; shorten the timeout, or raise the group's max-lease",
            timeout_ms.div_ceil(8) * 10,
            config.lease_total_ms_max
        ))),
    }
}
