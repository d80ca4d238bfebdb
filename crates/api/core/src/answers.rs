//! The two directions of a stream: the requests that a client sends, and the answers on their way to it.
//!
//! The front provides both. It takes an answer, and encodes it, only when the connection takes more, so a client that does not read
//! slows its stream down without a queue in between.

use std::collections::VecDeque;
use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream::{Stream, StreamExt};
use highwater_runtime::admission::BytePermit;
use highwater_types::QuotaKind;
use tokio::sync::mpsc;
use tokio::time::{Sleep, sleep, timeout};

use crate::Service;
use crate::error::{ApiError, Cause, Result};

/// The requests of a client on its stream, in order. An error is the last item.
pub type Requests<Q> = Pin<Box<dyn Stream<Item = Result<Q>> + Send>>;

/// Batches below this size are copied when they are encoded, and need memory; larger ones are sent as slices of the
/// log. Each piece of an answer costs a frame and a system call.
pub const COPIED_BELOW_BYTES: usize = 16 * 1024;

/// An answer up to this size counts as one without records, such as the answer to a heartbeat.
const SMALL_ANSWER_BYTES: usize = 512;

/// A message for a client, with the permit for the memory that it holds until it is sent.
#[derive(Debug)]
pub struct Answer<M> {
    pub message: M,
    /// The permit, unless the message is small.
    pub permit: Option<BytePermit>,
    /// True if the batches in the message are slices of the log, which hold no memory and are not copied.
    pub has_log_slices: bool,
}

/// Sends the answers of a stream to its client, no faster than its quota allows.
#[derive(Debug)]
pub struct Answers<M> {
    service: Service,
    connection: mpsc::Sender<Answer<M>>,
    /// Returns the bytes of a message that count against the quota of consumers; `None` if the stream has no records.
    bytes_of: Option<fn(&M) -> usize>,
    waiting: VecDeque<Answer<M>>,
    pause: Option<Pin<Box<Sleep>>>,
}

/// The client has disconnected.
#[derive(Clone, Copy, Debug)]
pub struct Gone;

impl<M> From<M> for Answer<M> {
    fn from(message: M) -> Self {
        Self { message, permit: None, has_log_slices: false }
    }
}

impl<M> Answers<M> {
    /// Creates the sender for a connection, which takes one answer after the other from the channel.
    pub const fn new(service: Service, connection: mpsc::Sender<Answer<M>>, bytes_of: Option<fn(&M) -> usize>) -> Self {
        Self { service, connection, bytes_of, waiting: VecDeque::new(), pause: None }
    }

    fn charge(&self, answer: &Answer<M>) -> Duration {
        let Some(bytes_of) = self.bytes_of else { return Duration::ZERO };
        let pause = self.service.charge(QuotaKind::ConsumerByteRate, &|| bytes_of(&answer.message));
        // The pause has an upper limit, within which a stream of large answers would still exceed the quota.
        if pause.is_zero() || bytes_of(&answer.message) <= SMALL_ANSWER_BYTES {
            pause
        } else {
            self.service.consumer_debt()
        }
    }

    /// Sends an answer. The result is an error if the client does not read its earlier answers within `limit`; `unread`
    /// says what it did not read.
    pub async fn send(&self, answer: impl Into<Answer<M>>, limit: Duration, unread: &str) -> Result<Result<(), Gone>> {
        let answer = answer.into();
        let pause = self.charge(&answer);
        match timeout(limit, self.connection.send(answer)).await {
            Ok(sent) => {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                Ok(sent.map_err(|_| Gone))
            }
            Err(_) => {
                let message = format!("the client has not read its {unread} for {} ms", limit.as_millis());
                Err(ApiError::invalid(message))
            }
        }
    }

    /// Resolves when the client has disconnected.
    pub async fn gone(&self) {
        self.connection.closed().await;
    }

    /// Adds an answer to those that wait for the connection.
    pub fn push(&mut self, answer: impl Into<Answer<M>>) {
        self.waiting.push_back(answer.into());
    }

    /// Returns the number of answers that wait for the connection.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Sends the oldest waiting answer once the connection takes it. Without one, resolves when the client has
    /// disconnected. Cancel-safe.
    pub async fn send_waiting(&mut self) -> Result<(), Gone> {
        if self.waiting.is_empty() {
            self.connection.closed().await;
            return Err(Gone);
        }
        if let Some(pause) = &mut self.pause {
            pause.await;
            self.pause = None;
        }
        let place = self.connection.reserve().await.map_err(|_| Gone)?;
        if let Some(answer) = self.waiting.pop_front() {
            let pause = self.charge(&answer);
            self.pause = (!pause.is_zero()).then(|| Box::pin(sleep(pause)));
            place.send(answer);
        }
        Ok(())
    }
}

/// Returns bytes that keep a permit for as long as they exist.
pub fn holding(bytes: Bytes, permit: impl Send + 'static) -> Bytes {
    struct Holding<P>(Bytes, P);

    impl<P> AsRef<[u8]> for Holding<P> {
        fn as_ref(&self) -> &[u8] {
            &self.0
        }
    }

    Bytes::from_owner(Holding(bytes, permit))
}

/// Returns the error that ends the requests of a client that cancelled its call but kept its connection.
pub fn cancelled() -> ApiError {
    ApiError::invalid("the client cancelled the call but kept its connection").because(Cause::Cancelled)
}

/// Returns the error that ends the requests of a client whose connection broke.
pub fn connection_broke(reason: &str) -> ApiError {
    ApiError::invalid(format!("the client's connection broke: {reason}")).because(Cause::ConnectionBroke)
}

/// Returns the result of a stream whose requests ended with an error: a refusal, unless the client is gone.
pub fn ended_by(error: ApiError) -> Result<()> {
    if matches!(error.cause, Some(Cause::Cancelled | Cause::ConnectionBroke)) { Ok(()) } else { Err(error) }
}

/// Returns whether the client cancelled its call but kept its connection.
pub fn is_cancel(error: &ApiError) -> bool {
    error.cause == Some(Cause::Cancelled)
}

/// Waits up to `limit` for the requests to end; returns whether the client cancelled its call but kept its connection.
pub async fn is_cancelled<Q>(requests: &mut Requests<Q>, limit: Duration) -> bool {
    let ends = async {
        loop {
            match requests.next().await {
                Some(Ok(_)) => {}
                Some(Err(error)) => break is_cancel(&error),
                None => break false,
            }
        }
    };
    timeout(limit, ends).await.unwrap_or(false)
}
