//! Messages as clients send and receive them.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_types::Timestamp;
use uuid::Uuid;

/// The attributes of a message, by name.
pub type Attributes = BTreeMap<String, Attribute>;

/// An attribute of a message.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attribute {
    /// `String`, `Number` or `Binary`, which a dot and a label may follow.
    pub data_type: String,
    /// The value, which is text unless the type is binary.
    pub value: Bytes,
}

impl Attribute {
    /// Returns the type without its label.
    #[must_use]
    pub fn base_type(&self) -> &str {
        self.data_type.split('.').next().unwrap_or_default()
    }

    /// Returns whether the value is a `BinaryValue`.
    #[must_use]
    pub fn is_binary(&self) -> bool {
        self.base_type() == "Binary"
    }
}

/// What a receiver gets from the sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Message {
    /// `MessageBody`
    pub body: String,
    /// `MessageAttributes`
    pub attributes: Attributes,
    /// `MessageGroupId`
    pub group: Option<String>,
    /// `MessageDeduplicationId`
    pub deduplication_id: Option<String>,
    /// The system attribute `AWSTraceHeader`.
    pub trace_header: Option<String>,
}

impl Message {
    /// Returns the size that counts against Amazon's limits.
    #[must_use]
    pub fn size(&self) -> usize {
        let of_attribute = |(name, it): (&String, &Attribute)| name.len() + it.data_type.len() + it.value.len();
        self.body.len() + self.attributes.iter().map(of_attribute).sum::<usize>()
    }
}

/// A message to send.
#[derive(Clone, Debug, Default)]
pub struct NewMessage {
    pub message: Message,
    /// `DelaySeconds`, in place of the queue's.
    pub delay_s: Option<i64>,
}

/// A stored message. For a duplicate, this describes the earlier one.
#[derive(Clone, Copy, Debug)]
pub struct Sent {
    /// `MessageId`
    pub id: Uuid,
    /// `SequenceNumber`, in a FIFO queue.
    pub sequence: Option<u64>,
}

/// A request for messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Receive {
    /// `MaxNumberOfMessages`
    pub max: Option<i64>,
    /// `VisibilityTimeout`, in place of the queue's.
    pub visibility_s: Option<i64>,
    /// `WaitTimeSeconds`, in place of the queue's.
    pub wait_s: Option<i64>,
}

/// A delivered message. Its texts have only characters that XML allows.
#[derive(Clone, Debug)]
pub struct ReceivedMessage {
    /// The message, with all attributes.
    pub message: Message,
    /// Its id and its sequence number.
    pub sent: Sent,
    /// `ReceiptHandle`
    pub receipt: String,
    /// `SentTimestamp`
    pub sent_at: Timestamp,
    /// `SenderId`: the user who sent it, if there was one.
    pub sender: Option<String>,
    /// `ApproximateReceiveCount`
    pub receives: u32,
    /// `ApproximateFirstReceiveTimestamp`
    pub first_received_at: Timestamp,
    /// The name of the queue in `DeadLetterQueueSourceArn`.
    pub source: Option<String>,
}
