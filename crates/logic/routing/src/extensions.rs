//! The names, headers and arguments by which RabbitMQ's clients ask for more than AMQP itself has.

use crate::message::Message;

use crate::refusal::{Refusal, RefusalKind};
use crate::table::{Table, Value};
use crate::topology::{Queue, Routed};

/// The name under which a client consumes its replies, and asks for them.
pub const REPLY_TO: &str = "amq.rabbitmq.reply-to";
/// The argument with the first position of a consumer, and the header with the offset of a message.
pub const STREAM_OFFSET: &str = "x-stream-offset";
/// The header with the partition of a message, if its topic has several.
pub const STREAM_PARTITION: &str = "x-stream-partition";
/// The header with the number of failed deliveries from a quorum queue.
pub const DELIVERY_COUNT: &str = "x-delivery-count";
/// The header that also counts the deliveries after which the message was only put back.
pub const ACQUIRED_COUNT: &str = "x-acquired-count";
/// The argument of a queue or a consumer with the longest time for which a message may stay unacked.
pub const CONSUMER_TIMEOUT: &str = "x-consumer-timeout";
/// The argument with the priority of a consumer.
pub const CONSUMER_PRIORITY: &str = "x-priority";
/// The argument with the [`QueueKind`](crate::topology::QueueKind).
pub const QUEUE_TYPE: &str = "x-queue-type";
/// The argument with the existing topic to which a new queue is attached.
pub const QUEUE_TOPIC: &str = "x-highwater-topic";
/// The argument with the number of partitions with which the topic of a new queue is created.
pub const INITIAL_PARTITIONS: &str = "x-initial-partitions";
/// The release of RabbitMQ whose behaviour is followed. Clients and tools choose their requests by it.
pub const RABBITMQ_VERSION: &str = "4.3.5";
/// The header with further routing keys that no consumer sees.
pub const HIDDEN_KEYS: &str = "BCC";
/// The beginning of a generated consumer tag.
pub const TAG_PREFIX: &str = "amq.ctag-";
/// The beginning of the role that stands for a tag of a user.
pub const USER_TAG_PREFIX: &str = "rabbitmq.";
/// The longest time to live of a message, as in RabbitMQ: ten years.
pub(crate) const EXPIRATION_MS_MAX: u64 = 315_360_000_000;

/// Returns the time to live that a message names.
pub fn expiration_ms(message: &Message) -> Result<Option<u64>, Refusal> {
    let Some(text) = message.properties.expiration.as_deref().map(String::from_utf8_lossy) else { return Ok(None) };
    text.parse().ok().filter(|ms| *ms <= EXPIRATION_MS_MAX).map(Some).ok_or_else(|| {
        Refusal::new(
            RefusalKind::PreconditionFailed,
            format!("invalid expiration '{text}': it must be between 0 and {EXPIRATION_MS_MAX} milliseconds"),
        )
    })
}

/// Returns how long a message that has passed a delayed exchange waits in its queues.
pub fn delay_ms(routed: &Routed, message: &Message) -> u64 {
    let header =
        message.properties.headers.as_ref().filter(|_| routed.is_delayed).and_then(|headers| headers.get("x-delay"));
    let ms = header.and_then(|value| value.to_string().trim_matches('"').split('.').next()?.parse().ok());
    ms.unwrap_or(0)
}

/// Checks the arguments of a consumer on a queue that is not a stream, and returns its priority.
pub fn priority_of(queue: &Queue, arguments: &Table) -> Result<i64, Refusal> {
    if arguments.get(STREAM_OFFSET).is_some() {
        return Err(invalid_argument(queue, STREAM_OFFSET, "it needs a queue with x-queue-type=stream"));
    }
    let priority = arguments.get(CONSUMER_PRIORITY).map_or(Some(0), Value::as_i64);
    priority.ok_or_else(|| invalid_argument(queue, CONSUMER_PRIORITY, "it must be an integer"))
}

/// Returns the timeout that a consumer names for itself, in place of that of its queue.
pub fn timeout_ms_of(queue: &Queue, arguments: &Table) -> Result<Option<u64>, Refusal> {
    let read = |value: &Value| value.as_i64().and_then(|ms| u64::try_from(ms).ok());
    let invalid = || invalid_argument(queue, CONSUMER_TIMEOUT, "it must be a number of milliseconds");
    arguments.get(CONSUMER_TIMEOUT).map(|value| read(value).ok_or_else(invalid)).transpose()
}

pub fn invalid_argument(queue: &Queue, name: &str, rule: &str) -> Refusal {
    Refusal::new(RefusalKind::PreconditionFailed, format!("invalid arg '{name}' for {queue}: {rule}"))
}
