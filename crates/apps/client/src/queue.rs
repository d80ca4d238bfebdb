//! Work queues: each message of a topic is leased to one worker of a queue group until it is acked or dead.
//!
//! Owns: the message type, its possible outcomes, and receiving messages with single requests. A
//! [`Worker`](crate::Worker) receives them over a stream.
//!
//! Never: decides whether a token is still valid. Only the server knows that.

mod message;
mod outcome;

use std::time::Duration;

use highwater_proto::v1;
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_types::limits;
use highwater_types::queue::RECEIVE_WAIT_MS_MAX;

use crate::channel::Channel;
use crate::client::Client;
use crate::clock;
use crate::error::ServerError;
use crate::request::{RequestError, RetryPolicy, request, request_within, topic_name};
use crate::telemetry;
use crate::wire::millis_u32;

pub(crate) use message::NamedOutcome;
pub use message::{MessageToken, QueueMessage};
pub(crate) use outcome::missing_result;
pub use outcome::{IntoOutcome, MessageOutcome, Settle, Settled};

/// Receives and settles messages of a queue group with single requests. Created by [`Client::queue`]; cheap to clone.
///
/// Meant for programs that need a few messages now and then. To process all messages, use a [`Worker`](crate::Worker),
/// which uses a stream instead of requests, extends leases and batches its acks.
///
/// A received message is leased to this program. If the lease expires, the message goes to another worker, and the
/// attempt counts as failed.
///
/// ```no_run
/// # async fn example(client: highwater_client::Client) -> Result<(), Box<dyn std::error::Error>> {
/// use std::time::Duration;
///
/// let queue = client.queue("orders", "billing");
/// let messages = queue.receive(10, Duration::from_secs(20)).await?;
/// let mut settles = Vec::new();
/// for message in &messages {
///     settles.push(if message.value().is_empty() { message.reject("it is empty") } else { message.ack() });
/// }
/// for settled in queue.settle(settles).await? {
///     println!("{:?}", settled?);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Queue {
    client: Client,
    topic: String,
    group: String,
    worker: String,
}

impl Queue {
    pub(crate) fn new(client: Client, topic: String, group: String) -> Self {
        // Programs with the same name could settle each other's messages, so the default is random.
        Self { client, topic, group, worker: format!("pull-{:016x}", clock::random()) }
    }

    /// Sets the name of this program, which appears in journals and listings. Only the name that received a message can
    /// settle it, so no two programs of a queue group should share one. Default: a random name.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { worker: name.into(), ..self }
    }

    /// Returns up to `messages_max` messages. Waits up to `wait`, at most 30 seconds, for the first of them, and
    /// returns an empty list if none came.
    ///
    /// If the answer is lost, its messages stay leased until their lease expires.
    ///
    /// # Errors
    /// Fails if the topic or queue group does not exist, or if the request fails.
    pub async fn receive(&self, messages_max: u32, wait: Duration) -> Result<Vec<QueueMessage>, RequestError> {
        let topic = topic_name(&self.topic)?;
        let wait = wait.min(Duration::from_millis(RECEIVE_WAIT_MS_MAX));
        let message = v1::ReceiveRequest {
            topic: self.topic.clone(),
            group: self.group.clone(),
            worker: self.worker.clone(),
            messages_max,
            wait_ms_max: millis_u32(wait),
            ..v1::ReceiveRequest::default()
        };
        let shared = &self.client.shared;
        let timeout = shared.request_timeout + wait;
        telemetry::receive(&self.topic, &self.group, async {
            let answer = request_within(shared, timeout, wait, RetryPolicy::Idempotent, message).await?;
            let missing = RequestError::Incomplete { request: "receive", missing: "a record" };
            let messages = answer.messages.into_iter();
            messages.map(|message| QueueMessage::from_wire(&topic, message).ok_or(missing.clone())).collect()
        })
        .await
    }

    /// Settles messages in one request, and returns the server's results in the same order.
    ///
    /// A single message may be refused, for example with [`LeaseLost`](crate::ErrorCode::LeaseLost), if another worker
    /// has or had the message since.
    ///
    /// # Errors
    /// Fails if the request as a whole fails. The messages may then be settled or not; sending acks again is safe.
    pub async fn settle(
        &self,
        settles: impl IntoIterator<Item = Settle>,
    ) -> Result<Vec<Result<Settled, ServerError>>, RequestError> {
        let settles: Vec<Settle> = settles.into_iter().collect();
        topic_name(&self.topic)?;
        if settles.is_empty() {
            return Ok(Vec::new());
        }
        // A repeated ack is confirmed again, but a repeated failure is refused.
        let retry = RetryPolicy::idempotent_if(settles.iter().all(Settle::is_idempotent));
        let count = settles.len();
        let message = v1::SettleRequest {
            topic: self.topic.clone(),
            group: self.group.clone(),
            worker: self.worker.clone(),
            outcomes: settles.into_iter().map(Settle::into_wire).collect(),
        };
        let answer = request(&self.client.shared, retry, message).await?;
        if answer.results.len() != count {
            return Err(RequestError::Incomplete { request: "settle", missing: "a result" });
        }
        Ok(answer.results.into_iter().map(Settled::from_wire).collect())
    }
}

/// Returns the service client, with room for messages as large as any record.
pub(crate) fn queue_service(channel: Channel) -> QueueServiceClient<Channel> {
    QueueServiceClient::new(channel)
        .max_decoding_message_size(limits::MESSAGE_BYTES_MAX)
        .max_encoding_message_size(limits::MESSAGE_BYTES_MAX)
}
