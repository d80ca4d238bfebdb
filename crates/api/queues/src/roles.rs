//! Tells dead-letter queues and retry queues from those for workers.
//!
//! AMQP declares no such thing: any queue can be bound to a dead-letter exchange, and the queue of a retry loop that has the
//! workers is bound to one too. So it follows from the history of each message whether it is a dead letter, and the role of
//! a queue from its oldest and its newest message.

use std::collections::BTreeSet;
use std::sync::Arc;

use highwater_metadata::MetadataImage;
use highwater_proto::v1::{self, DeathCause, QueueRole};
use highwater_routing::message::{DeathReason, Message};
use highwater_routing::topology::{DEAD_LETTER_QUEUE, Queue, QueueOptions, SNS_VHOST};
use highwater_types::Timestamp;
use highwater_types::batch::Record;
use highwater_types::protocol_headers::{SQS_DIED_AT, SQS_RECEIVES, SQS_SOURCE};

use crate::{Declared, OVER_LENGTH};

/// What the record of a message says about its death in another queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct Past {
    /// Empty if the message has not died.
    pub(crate) queue: String,
    cause: DeathCause,
    reason: &'static str,
    attempts: u32,
    at: Timestamp,
    /// True if it has been in this queue before, and so is on its way through a retry loop.
    has_returned: bool,
    has_own_ttl: bool,
    /// True if it has died in a queue of AMQP.
    is_of_amqp: bool,
}

impl Past {
    fn of_amqp(queue: &Queue, record: &Record, unknown: Self) -> Self {
        let message = Message::from_record(record, &queue.name);
        let unknown = Self { has_own_ttl: message.properties.expiration.is_some(), ..unknown };
        let Some(death) = message.last_death() else { return unknown };
        let (cause, reason) = match death.reason {
            DeathReason::Rejected => (DeathCause::Rejected, "rejected by a consumer"),
            DeathReason::MaxLength => (DeathCause::Rejected, OVER_LENGTH),
            DeathReason::DeliveryLimit => (DeathCause::Attempts, "the delivery limit was reached"),
            DeathReason::Expired => (DeathCause::Expired, "expired"),
        };
        let has_returned = message.has_died_in(&queue.name);
        Self {
            queue: death.queue.to_owned(),
            cause,
            reason,
            attempts: death.count,
            has_returned,
            is_of_amqp: true,
            ..unknown
        }
    }

    fn of_sqs(record: &Record, unknown: &Self) -> Option<Self> {
        let text = |name: &str| {
            std::str::from_utf8(record.headers.iter().rfind(|it| it.name.as_str() == name)?.value.as_deref()?).ok()
        };
        Some(Self {
            queue: text(SQS_SOURCE)?.to_owned(),
            cause: DeathCause::Attempts,
            reason: "received too often without being deleted",
            attempts: text(SQS_RECEIVES).and_then(|count| count.parse().ok()).unwrap_or(0),
            at: text(SQS_DIED_AT).and_then(|ms| ms.parse().ok()).map_or(unknown.at, Timestamp::from_ms),
            ..Self::default()
        })
    }

    pub(crate) const fn has_died(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Returns the status of the message while it waits in a dead-letter queue.
    pub(crate) fn into_status(self) -> v1::MessageStatus {
        let at_ms = self.at.as_ms();
        let reason = self.reason.to_owned();
        let attempt = v1::QueueAttempt { at_ms, reason, number: self.attempts, ..Default::default() };
        v1::MessageStatus {
            state: v1::MessageState::Dead.into(),
            attempts: self.attempts,
            death: Some(v1::Death { cause: self.cause.into(), at_ms }),
            journal: self.has_died().then_some(attempt).into_iter().collect(),
            died_in: Some(self.queue),
            ..Default::default()
        }
    }
}

/// What the workers of a queue show about its role.
#[derive(Clone, Copy)]
pub(crate) struct Use {
    pub(crate) has_workers: bool,
    pub(crate) has_acks: bool,
}

/// Decides what is a dead letter. It has the names of the SQS queues that a redrive policy names.
pub(crate) struct Targets<'a>(&'a MetadataImage, BTreeSet<&'a str>);

impl<'a> Targets<'a> {
    pub(crate) fn of(image: &'a MetadataImage) -> Self {
        let of_queues = image.sqs_queues().filter_map(|it| it.redrive.as_ref()).map(|it| it.target.as_str());
        let of_subscriptions = image.topology().bindings(SNS_VHOST).filter_map(|it| it.text(DEAD_LETTER_QUEUE));
        Self(image, of_queues.chain(of_subscriptions).collect())
    }

    /// Returns whether a dead-letter exchange can lead to a queue.
    pub(crate) fn serves_amqp(&self, declared: &Declared) -> bool {
        declared.for_amqp(self.0).is_some()
    }

    /// Returns the past of a message in a queue. One that both protocols use can hold the dead letters of both.
    pub(crate) fn past_of(&self, declared: &Declared, record: &Record) -> Past {
        let unknown = Past { at: record.timestamp, ..Past::default() };
        if matches!(declared, Declared::Sqs(_))
            && let Some(past) = Past::of_sqs(record, &unknown)
        {
            return past;
        }
        match declared.for_amqp(self.0) {
            Some(queue) => Past::of_amqp(queue, record, unknown),
            None => unknown,
        }
    }

    /// Returns whether a message that waits in a queue is a dead letter, and not a job.
    pub(crate) fn is_dead_letter(&self, declared: &Declared, past: &Past, used: Use) -> bool {
        match declared {
            Declared::Sqs(_) if past.is_of_amqp => {
                declared.for_amqp(self.0).is_some_and(|queue| self.is_dead_letter_of_amqp(queue, past, used))
            }
            Declared::Sqs(queue) => {
                let is_second_try = queue.redrive.is_some() && (used.has_workers || used.has_acks);
                !is_second_try && (past.has_died() || self.1.contains(queue.name.as_str()))
            }
            Declared::Amqp(queue) => self.is_dead_letter_of_amqp(queue, past, used),
        }
    }

    fn is_dead_letter_of_amqp(&self, queue: &Queue, past: &Past, used: Use) -> bool {
        let is_for_jobs = used.has_workers || used.has_acks || !is_named_for_dead_letters(&queue.name);
        let was_delayed = past.cause == DeathCause::Expired && is_for_jobs;
        let will_return = || passes_on(queue, past) && self.leads_back(queue, past);
        past.has_died() && !past.has_returned && !was_delayed && !will_return()
    }

    /// Returns whether a message that expires in a queue may get back to the one in which it died.
    fn leads_back(&self, queue: &Queue, past: &Past) -> bool {
        let QueueOptions { dead_letter_exchange: exchange, dead_letter_routing_key: key, .. } = &queue.options;
        let is_on_the_way = |next: &Arc<Queue>| next.name == past.queue || passes_on(next, &Past::default());
        exchange.as_deref() == Some("") && key.is_none()
            || self.0.topology().dead_letter_queues(queue).iter().any(is_on_the_way)
    }

    /// Returns the role of a queue, given the past of one of its messages.
    pub(crate) fn role(&self, declared: &Declared, past: &Past, used: Use) -> QueueRole {
        let has_failed = past.has_died() && past.cause != DeathCause::Expired;
        match declared {
            _ if self.is_dead_letter(declared, past, used) => QueueRole::DeadLetters,
            // The target of a redrive policy stays one, whatever AMQP has put into it.
            Declared::Sqs(_) if self.is_dead_letter(declared, &Past::default(), used) => QueueRole::DeadLetters,
            Declared::Amqp(queue) if passes_on(queue, past) && !used.has_workers && (!used.has_acks || has_failed) => {
                QueueRole::Retry
            }
            _ => QueueRole::Unspecified,
        }
    }
}

/// Returns whether a message expires from a queue into a dead-letter exchange.
fn passes_on(queue: &Queue, past: &Past) -> bool {
    (queue.options.message_ttl_ms.is_some() || past.has_own_ttl) && queue.options.dead_letter_exchange.is_some()
}

/// A job whose delay is over and one that nobody took in time arrive with the same history, and through the same kind of
/// declaration. Only the workers and the name of their new queue tell them apart. In doubt it is a job, which must not be dropped.
fn is_named_for_dead_letters(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut words = name.split(|letter: char| !letter.is_ascii_alphabetic());
    ["dlq", "dlx", "deadletter"].iter().any(|part| name.contains(part)) || words.any(|word| word == "dead")
}
