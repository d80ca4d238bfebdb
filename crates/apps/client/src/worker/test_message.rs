//! Messages that an application's tests build, to call a handler without a server.

use std::time::Duration;

use bytes::Bytes;
use highwater_types::batch::RecordHeader;
use highwater_types::{Offset, PartitionId, TopicName};

use super::call_handler;
use crate::clock;
use crate::queue::{IntoOutcome, MessageOutcome, MessageToken, QueueMessage};
use crate::reader::ReadRecord;
use crate::record::Record;

/// A message for the test of a handler. It needs no server.
///
/// ```
/// use highwater_client::{MessageOutcome, QueueMessage, Record, TestMessage};
///
/// async fn pack(order: QueueMessage) -> Result<(), &'static str> {
///     if order.value().is_empty() { Err("there is nothing to pack") } else { Ok(()) }
/// }
///
/// # #[tokio::main] async fn main() {
/// let outcome = TestMessage::new(Record::new("")).handle_with(pack).await;
/// assert_eq!(outcome, MessageOutcome::fail("there is nothing to pack"));
/// # }
/// ```
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` or `handle_with` is called"]
pub struct TestMessage {
    message: QueueMessage,
}

#[allow(clippy::expect_used, reason = "a test fails by panicking")]
impl TestMessage {
    /// Creates a message with the key, value, headers, timestamp and partition of a record. If the record leaves them
    /// open, the timestamp is the current time and the partition is 0.
    pub fn new(record: Record) -> Self {
        let headers = record.headers.into_iter().map(|(name, value)| RecordHeader { name: name.into(), value });
        let record = ReadRecord {
            topic: TopicName::new("test").expect("the default name is valid"),
            partition: record.partition.unwrap_or(PartitionId::new(0)),
            offset: Offset::ZERO,
            timestamp: record.timestamp.unwrap_or_else(clock::timestamp),
            key: record.key,
            value: record.value,
            headers: headers.collect(),
        };
        let token = MessageToken(Bytes::new());
        Self { message: QueueMessage { record, attempt: 1, lease: Duration::from_secs(30), token, named: None } }
    }

    /// Sets the topic. Default: `test`.
    ///
    /// # Panics
    /// Panics if the name is not a valid topic name.
    #[track_caller]
    pub fn topic(mut self, name: &str) -> Self {
        self.message.record.topic = TopicName::new(name).expect("a test message needs a valid topic name");
        self
    }

    /// Sets the offset, which is at most [`Offset::MAX`]. Default: 0.
    pub fn offset(mut self, offset: u64) -> Self {
        self.message.record.offset = Offset::ZERO.saturating_add(offset);
        self
    }

    /// Sets the number of the attempt. Default: 1.
    pub fn attempt(mut self, attempt: u32) -> Self {
        self.message.attempt = attempt;
        self
    }

    /// Returns the message. Its field `record` serves to test the code of a consumer or a reader.
    #[must_use]
    pub fn build(self) -> QueueMessage {
        self.message
    }

    /// Calls a handler with the message, and returns the outcome that a worker would send to the server.
    ///
    /// Unlike a worker, it does not catch a panic, so that a failed assertion in the handler fails the test.
    pub async fn handle_with<F>(self, handler: impl FnOnce(QueueMessage) -> F) -> MessageOutcome
    where
        F: Future<Output: IntoOutcome> + Send,
    {
        call_handler(handler, self.message).await
    }
}
