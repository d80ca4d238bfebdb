//! Reads the properties of a topic that a producer or reader needs. The number of partitions may grow.
//!
//! Owns: how often new partitions and topics are looked for. Never: uses them; the producer and the readers do.

use std::time::Duration;

use crate::admin::TopicDescription;
use crate::backoff::jitter;
use crate::client::Client;
use crate::clock;
use crate::request::RequestError;
use crate::unknown_topic;

/// The properties of a topic that a producer needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TopicMetadata {
    pub(crate) partitions: usize,
    /// The largest batch that the topic accepts; `None` if the server does not report it.
    pub(crate) batch_bytes_max: Option<usize>,
}

impl TopicMetadata {
    /// Reads the current properties of a topic.
    pub(crate) async fn fetch(client: &Client, topic: &str) -> Result<Self, RequestError> {
        Self::of(&client.admin().describe_topic(topic).await?)
    }

    /// Reads the properties of a topic that a program names for the first time, and explains the error if it does not
    /// exist.
    pub(crate) async fn look_up(client: &Client, topic: &str) -> Result<Self, RequestError> {
        Self::of(&unknown_topic::describe_topic(client, topic).await?)
    }

    fn of(description: &TopicDescription) -> Result<Self, RequestError> {
        let limit = description.config.iter().find(|setting| setting.name == "max.message.bytes");
        match description.topic.partitions.len() {
            0 => Err(RequestError::Incomplete { request: "describe_topic", missing: "the partitions" }),
            partitions => Ok(Self { partitions, batch_bytes_max: limit.and_then(|limit| limit.value.parse().ok()) }),
        }
    }
}

/// Waits between two checks: between half of `interval` and all of it, so that clients do not check in step.
pub(crate) async fn pause(interval: Duration) {
    tokio::time::sleep(jitter(interval, clock::random())).await;
}

/// Calls `search` at this interval until it finds something.
pub(crate) async fn discover<T, Search, E>(interval: Duration, mut search: impl FnMut() -> Search) -> Vec<T>
where
    Search: Future<Output = Result<Vec<T>, E>>,
    E: std::error::Error,
{
    loop {
        pause(interval).await;
        match search().await {
            Ok(found) if found.is_empty() => {}
            Ok(found) => return found,
            Err(error) => tracing::debug!(%error, "could not look for new partitions or topics"),
        }
    }
}
