//! The outcomes of a message, and the server's answers to them.

use std::fmt;
use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::outcome::Kind;
use highwater_types::queue::{REASON_BYTES_MAX, RESULT_BYTES_MAX, RESULT_KEEP_MS_DEFAULT, RESULT_KEEP_MS_MAX};
use highwater_types::{ErrorCode, PartitionId, Timestamp};

use super::message::MessageToken;
use crate::Record;
use crate::error::ServerError;
use crate::wire::millis;

/// The outcome of processing a message.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "it has no effect unless the handler returns it"]
pub enum MessageOutcome {
    /// The message is done: no worker of the queue group gets it again.
    Ack,
    /// The message is done, and its sender can fetch this result with [`Job::result`](crate::Job::result) or over HTTP.
    AckWithResult {
        /// The result; at most 64 KiB.
        value: bytes::Bytes,
        /// The time for which it is kept; at most 7 days.
        keep_for: Duration,
    },
    /// The message is done and these records are published, each to its topic, or neither. So the results of a message are
    /// published once, however often it is processed. Together they may have 250 KiB.
    AckAndPublish(Vec<(String, Record)>),
    /// The message goes back to the queue, and the attempt is not counted.
    Release,
    /// The attempt failed. The message is retried later; after the maximum number of attempts it is dead.
    Fail {
        /// The reason, for people; the first 512 bytes are kept.
        reason: String,
        /// The time until the next attempt. `None` uses the back-off of the queue group.
        retry_after: Option<Duration>,
    },
    /// The message is dead at once, without further attempts.
    Reject {
        /// The reason, for people; the first 512 bytes are kept.
        reason: String,
    },
}

impl MessageOutcome {
    pub(crate) const fn is_ack(&self) -> bool {
        matches!(self, Self::Ack | Self::AckWithResult { .. } | Self::AckAndPublish(_))
    }

    /// Replaces an ack whose result the server would refuse, so that the test of a handler sees that too.
    pub(crate) fn within_limits(self) -> Self {
        match &self {
            Self::AckWithResult { value, .. } if value.len() > RESULT_BYTES_MAX => Self::fail(format_args!(
                "result of {} bytes exceeds the limit of {RESULT_BYTES_MAX} bytes: store it elsewhere",
                value.len()
            )),
            Self::AckWithResult { keep_for, .. } if keep_for.as_millis() > RESULT_KEEP_MS_MAX.into() => {
                Self::fail("a result can be kept for at most 7 days")
            }
            _ => self,
        }
    }

    /// Creates an ack with the result of a job, or the reply to a request. It has at most 64 KiB, and is kept for an hour.
    pub fn reply(value: impl Into<bytes::Bytes>) -> Self {
        Self::AckWithResult { value: value.into(), keep_for: Duration::from_millis(RESULT_KEEP_MS_DEFAULT) }
    }

    /// Creates an ack that publishes records to one topic.
    pub fn ack_and_publish(topic: &str, records: impl IntoIterator<Item = Record>) -> Self {
        Self::AckAndPublish(records.into_iter().map(|record| (topic.to_owned(), record)).collect())
    }

    /// Creates a failure with the back-off of the queue group.
    pub fn fail(reason: impl fmt::Display) -> Self {
        Self::Fail { reason: reason_text(&reason), retry_after: None }
    }

    /// Creates a failure after which the message is retried after a back-off of `rest`.
    pub fn fail_for(reason: impl fmt::Display, rest: Duration) -> Self {
        Self::Fail { reason: reason_text(&reason), retry_after: Some(rest) }
    }

    /// Creates a rejection, for a message that no further attempt can process.
    pub fn reject(reason: impl fmt::Display) -> Self {
        Self::Reject { reason: reason_text(&reason) }
    }
}

/// The return types that a handler may have.
///
/// `()` and `Ok(())` ack the message, and an error fails it with the error's text as the reason. For any other outcome
/// the handler returns a [`MessageOutcome`], alone or in a result.
pub trait IntoOutcome {
    /// Converts the handler's result into the outcome of the message.
    fn into_outcome(self) -> MessageOutcome;
}

impl IntoOutcome for MessageOutcome {
    fn into_outcome(self) -> MessageOutcome {
        self
    }
}

impl IntoOutcome for () {
    fn into_outcome(self) -> MessageOutcome {
        MessageOutcome::Ack
    }
}

impl<T: IntoOutcome, E: fmt::Display> IntoOutcome for Result<T, E> {
    fn into_outcome(self) -> MessageOutcome {
        match self {
            Ok(outcome) => outcome.into_outcome(),
            Err(error) => MessageOutcome::fail(error),
        }
    }
}

/// The outcome of one message, to be sent with [`Queue::settle`](crate::Queue::settle). Created by the methods of
/// [`QueueMessage`](crate::QueueMessage).
#[derive(Clone, Debug, PartialEq)]
#[must_use = "pass it to `Queue::settle`; in the handler of a worker, return a `MessageOutcome` instead"]
pub struct Settle {
    token: MessageToken,
    kind: Kind,
}

// No outcome has a floating-point number.
impl Eq for Settle {}

impl Settle {
    pub(crate) fn new(token: MessageToken, outcome: MessageOutcome) -> Self {
        let kind = match outcome {
            MessageOutcome::Ack => Kind::Ack(v1::Ack::default()),
            MessageOutcome::AckWithResult { value, keep_for } => {
                let result = v1::MessageResult { value, keep_ms: millis(keep_for), content_type: String::new() };
                Kind::Ack(v1::Ack { result: Some(result) })
            }
            MessageOutcome::AckAndPublish(records) => {
                Kind::AckAndPublish(v1::AckAndPublish { publications: records.into_iter().map(publication).collect() })
            }
            MessageOutcome::Release => Kind::Release(v1::Release::default()),
            MessageOutcome::Fail { reason, retry_after } => {
                Kind::Fail(v1::Fail { reason: truncated(reason), retry_after_ms: retry_after.map(millis) })
            }
            MessageOutcome::Reject { reason } => Kind::Reject(v1::Reject { reason: truncated(reason) }),
        };
        Self { token, kind }
    }

    pub(crate) fn extend(token: MessageToken, lease: Duration) -> Self {
        Self { token, kind: Kind::Extend(v1::Extend { lease_ms: millis(lease) }) }
    }

    pub(crate) fn is_extension(&self) -> bool {
        matches!(self.kind, Kind::Extend(_))
    }

    /// Returns whether it is an ack with a result or with records, for whose sake the server may refuse it.
    pub(crate) fn has_results(&self) -> bool {
        matches!(self.kind, Kind::Ack(v1::Ack { result: Some(_) }) | Kind::AckAndPublish(_))
    }

    /// Returns another outcome for the same message.
    pub(crate) fn replaced_by(self, outcome: MessageOutcome) -> Self {
        Self::new(self.token, outcome)
    }

    /// Returns whether sending it twice has the same effect as sending it once.
    pub(crate) fn is_idempotent(&self) -> bool {
        matches!(self.kind, Kind::Extend(_) | Kind::Ack(_) | Kind::AckAndPublish(_))
    }

    /// Returns the most bytes that it takes in a request.
    pub(crate) fn wire_bytes(&self) -> usize {
        self.token.0.len() + self.kind.encoded_len() + 8
    }

    pub(crate) fn into_wire(self) -> v1::Outcome {
        v1::Outcome { token: self.token.0, kind: Some(self.kind) }
    }
}

fn publication((topic, record): (String, Record)) -> v1::Publication {
    let Record { key, value, headers, timestamp, partition } = record;
    let headers = headers.into_iter().map(|(name, value)| v1::Header { name, value }).collect();
    let record = v1::Record { key, value, headers, timestamp_ms: timestamp.map(Timestamp::as_ms), offset: 0 };
    v1::Publication { topic, partition: partition.map(PartitionId::get), record: Some(record) }
}

/// The server's answer to an outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Settled {
    /// The message is done.
    Acked,
    /// The message was already done.
    AlreadyDone,
    /// The message is back in the queue.
    Released,
    /// The message will be retried.
    WillRetry {
        /// The number of failed attempts.
        attempts: u32,
        /// The time until the next attempt.
        after: Duration,
    },
    /// The message is dead: it is not retried unless it is redriven.
    Dead,
    /// The lease was extended.
    Extended {
        /// The duration of the lease from now on.
        lease: Duration,
    },
}

impl Settled {
    pub(crate) fn from_wire(settled: v1::Settled) -> Result<Self, ServerError> {
        if let Some(error) = settled.error {
            return Err(ServerError::from_wire(error));
        }
        Ok(match settled.state() {
            v1::SettledState::Acked => Self::Acked,
            v1::SettledState::AlreadyDone => Self::AlreadyDone,
            v1::SettledState::Released => Self::Released,
            v1::SettledState::WillRetry => {
                Self::WillRetry { attempts: settled.attempts, after: Duration::from_millis(settled.retry_after_ms) }
            }
            v1::SettledState::Dead => Self::Dead,
            v1::SettledState::Extended => Self::Extended { lease: Duration::from_millis(settled.lease_ms) },
            v1::SettledState::Unspecified => return Err(missing_result()),
        })
    }
}

/// Returns the error for a message that the answer omits, or whose state this version does not know.
pub(crate) fn missing_result() -> ServerError {
    let message = "the server's answer does not say what became of the message".to_owned();
    ServerError::from_wire(v1::Error { code: ErrorCode::Internal.number(), message, ..v1::Error::default() })
}

fn reason_text(reason: &impl fmt::Display) -> String {
    // In the alternate format, errors that carry their causes include them.
    truncated(format!("{reason:#}"))
}

/// Truncates a reason where the server would truncate it anyway.
fn truncated(mut reason: String) -> String {
    let end = reason.floor_char_boundary(REASON_BYTES_MAX);
    reason.truncate(end);
    reason
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::testing::wire_error;

    #[test]
    fn the_result_of_a_handler_becomes_an_outcome() {
        assert_eq!(().into_outcome(), MessageOutcome::Ack);
        assert_eq!(Ok::<_, String>(()).into_outcome(), MessageOutcome::Ack);
        let failed = MessageOutcome::Fail { reason: "no paper".to_owned(), retry_after: None };
        assert_eq!(Err::<(), _>("no paper").into_outcome(), failed);
        let rejected = Ok::<_, String>(MessageOutcome::reject("not a number"));
        assert_eq!(rejected.into_outcome(), MessageOutcome::Reject { reason: "not a number".to_owned() });
    }

    #[test]
    fn a_reason_is_truncated_between_two_letters() {
        for (reason, bytes) in [("ä".repeat(300) + "x", 512), ("x".to_owned() + &"ä".repeat(300), 511)] {
            let MessageOutcome::Fail { reason, .. } = MessageOutcome::fail(reason) else { panic!() };
            assert_eq!(reason.len(), bytes);
        }
    }

    #[test]
    fn every_outcome_reaches_the_wire() {
        let token = || MessageToken(Bytes::from_static(b"t"));
        let fail = v1::Fail { reason: "r".to_owned(), retry_after_ms: Some(1_500) };
        for (outcome, kind) in [
            (MessageOutcome::Ack, Kind::Ack(v1::Ack::default())),
            (MessageOutcome::Release, Kind::Release(v1::Release::default())),
            (MessageOutcome::fail_for("r", Duration::from_millis(1_500)), Kind::Fail(fail)),
            (MessageOutcome::reject("r"), Kind::Reject(v1::Reject { reason: "r".to_owned() })),
        ] {
            assert_eq!(Settle::new(token(), outcome).into_wire().kind, Some(kind));
        }
        let extend = Settle::extend(token(), Duration::from_secs(2));
        assert!(extend.is_extension() && extend.is_idempotent());
        assert_eq!(extend.into_wire().kind, Some(Kind::Extend(v1::Extend { lease_ms: 2_000 })));
    }

    #[test]
    fn an_unknown_state_and_a_refusal_are_errors() {
        let refusal = wire_error(ErrorCode::LeaseLost);
        for (settled, code) in [
            (v1::Settled { state: 99, ..v1::Settled::default() }, ErrorCode::Internal),
            (v1::Settled { error: Some(refusal), ..v1::Settled::default() }, ErrorCode::LeaseLost),
        ] {
            assert_eq!(Settled::from_wire(settled).unwrap_err().code, code);
        }
    }
}
