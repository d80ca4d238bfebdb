//! A queue message as its worker receives it.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use highwater_proto::v1;
use highwater_types::{PartitionId, TopicName};

use super::outcome::{MessageOutcome, Settle};
use crate::reader::ReadRecord;

/// The token that settles a message. It is valid while the lease lasts.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct MessageToken(pub(crate) Bytes);

impl fmt::Debug for MessageToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "MessageToken({} bytes)", self.0.len())
    }
}

/// A message that is leased to this program: a record, and the token that settles it.
///
/// Its methods create outcomes for [`Queue::settle`](crate::Queue::settle). In the handler of a
/// [`Worker`](crate::Worker), a message that was failed, rejected or released with them gets that outcome when the
/// handler returns, even with `Ok(())`.
///
/// ```
/// use highwater_client::QueueMessage;
/// fn describe(message: &QueueMessage) -> String {
///     let record = &message.record;
///     format!("{}-{} {}, attempt {}", record.topic, record.partition, record.offset, message.attempt)
/// }
/// # let _ = describe;
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueueMessage {
    /// The record with its partition, offset, timestamp, key, value and headers.
    pub record: ReadRecord,
    /// The number of this attempt, from 1. Released attempts are not counted.
    pub attempt: u32,
    /// The duration of the lease, counted from when the server sent the message.
    pub lease: Duration,
    /// The token that settles the message.
    pub token: MessageToken,
    /// Set for the handler of a worker.
    pub(crate) named: Option<NamedOutcome>,
}

/// The first outcome other than a plain ack that a handler has named through a method of its message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NamedOutcome(Arc<OnceLock<MessageOutcome>>);

impl NamedOutcome {
    /// Returns the outcome that counts. A message is acked only if neither of the two says otherwise.
    pub(crate) fn or(&self, returned: MessageOutcome) -> MessageOutcome {
        match self.0.get() {
            Some(named) if !named.is_ack() || returned == MessageOutcome::Ack => named.clone(),
            _ => returned,
        }
    }
}

impl QueueMessage {
    /// Returns the value; empty if the record has none.
    #[must_use]
    pub fn value(&self) -> &[u8] {
        self.record.value.as_deref().unwrap_or_default()
    }

    /// Returns the key, if the record has one.
    #[must_use]
    pub fn key(&self) -> Option<&[u8]> {
        self.record.key.as_deref()
    }

    /// Returns the value of the first header with this name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.record.header(name)
    }

    /// Acks the message: it is done.
    pub fn ack(&self) -> Settle {
        self.settle(MessageOutcome::Ack)
    }

    /// Returns the message to the queue without counting an attempt.
    pub fn release(&self) -> Settle {
        self.settle(MessageOutcome::Release)
    }

    /// Fails the attempt. The message is retried after the queue group's back-off, or is dead if no attempts are left.
    pub fn fail(&self, reason: impl fmt::Display) -> Settle {
        self.settle(MessageOutcome::fail(reason))
    }

    /// Rejects the message: it is dead at once, without further attempts.
    pub fn reject(&self, reason: impl fmt::Display) -> Settle {
        self.settle(MessageOutcome::reject(reason))
    }

    /// Extends the lease to this duration from now on.
    pub fn extend(&self, lease: Duration) -> Settle {
        Settle::extend(self.token.clone(), lease)
    }

    /// Settles the message with any outcome of a handler.
    pub fn settle(&self, outcome: MessageOutcome) -> Settle {
        if outcome != MessageOutcome::Ack
            && let Some(named) = &self.named
        {
            named.0.get_or_init(|| outcome.clone());
        }
        Settle::new(self.token.clone(), outcome)
    }

    /// Converts a message; returns `None` if the server left out a required part.
    pub(crate) fn from_wire(topic: &TopicName, message: v1::QueueMessage) -> Option<Self> {
        Some(Self {
            record: ReadRecord::from_wire(topic, PartitionId::new(message.partition), message.record?)?,
            attempt: message.attempt,
            lease: Duration::from_millis(message.lease_ms),
            token: MessageToken(message.token),
            named: None,
        })
    }
}
