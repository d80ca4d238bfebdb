//! Messages as clients send and receive them.

use std::collections::BTreeMap;

use bytes::Bytes;
use highwater_types::Timestamp;
use uuid::Uuid;

/// The attributes of a message, by name.
pub(crate) type Attributes = BTreeMap<String, Attribute>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Attribute {
    /// `String`, `Number` or `Binary`, which a dot and a label may follow.
    pub(crate) data_type: String,
    /// The value, which is text unless the type is binary.
    pub(crate) value: Bytes,
}

impl Attribute {
    /// Returns the type without its label.
    pub(crate) fn base_type(&self) -> &str {
        self.data_type.split('.').next().unwrap_or_default()
    }

    /// Returns whether the value is a `BinaryValue`.
    pub(crate) fn is_binary(&self) -> bool {
        self.base_type() == "Binary"
    }
}

/// What a receiver gets from the sender.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Message {
    /// `MessageBody`
    pub(crate) body: String,
    /// `MessageAttributes`
    pub(crate) attributes: Attributes,
    /// `MessageGroupId`
    pub(crate) group: Option<String>,
    /// `MessageDeduplicationId`
    pub(crate) deduplication_id: Option<String>,
    /// The system attribute `AWSTraceHeader`.
    pub(crate) trace_header: Option<String>,
}

impl Message {
    /// Returns the size that counts against Amazon's limits.
    pub(crate) fn size(&self) -> usize {
        let of_attribute = |(name, it): (&String, &Attribute)| name.len() + it.data_type.len() + it.value.len();
        self.body.len() + self.attributes.iter().map(of_attribute).sum::<usize>()
    }
}

/// A message to send.
#[derive(Clone, Debug, Default)]
pub(crate) struct NewMessage {
    pub(crate) message: Message,
    /// `DelaySeconds`, in place of the queue's.
    pub(crate) delay_s: Option<i64>,
}

/// A stored message. For a duplicate, this describes the earlier one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sent {
    /// `MessageId`
    pub(crate) id: Uuid,
    /// `SequenceNumber`, in a FIFO queue.
    pub(crate) sequence: Option<u64>,
}

/// A request for messages.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Receive<'a> {
    /// `ReceiveRequestAttemptId`
    pub(crate) attempt_id: Option<&'a str>,
    /// `MaxNumberOfMessages`
    pub(crate) max: Option<i64>,
    /// `VisibilityTimeout`, in place of the queue's.
    pub(crate) visibility_s: Option<i64>,
    /// `WaitTimeSeconds`, in place of the queue's.
    pub(crate) wait_s: Option<i64>,
}

/// A delivered message. Its texts have only characters that XML allows.
#[derive(Clone, Debug)]
pub(crate) struct ReceivedMessage {
    /// The message, with all attributes.
    pub(crate) message: Message,
    /// Its id and its sequence number.
    pub(crate) sent: Sent,
    /// `ReceiptHandle`
    pub(crate) receipt: String,
    /// `SentTimestamp`
    pub(crate) sent_at: Timestamp,
    /// `SenderId`: the user who sent it, if there was one.
    pub(crate) sender: Option<String>,
    /// `ApproximateReceiveCount`
    pub(crate) receives: u32,
    /// `ApproximateFirstReceiveTimestamp`
    pub(crate) first_received_at: Timestamp,
    /// The name of the queue in `DeadLetterQueueSourceArn`.
    pub(crate) source: Option<String>,
}
