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
/// The header with the number of earlier deliveries from a quorum queue.
pub const DELIVERY_COUNT: &str = "x-delivery-count";
/// The header with further routing keys that no consumer sees.
pub const HIDDEN_KEYS: &str = "BCC";
/// The beginning of a generated consumer tag.
pub const TAG_PREFIX: &str = "amq.ctag-";
/// The longest time to live of a message, as in RabbitMQ: ten years.
const EXPIRATION_MS_MAX: u64 = 315_360_000_000;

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
    let priority = arguments.get("x-priority").map_or(Some(0), Value::as_i64);
    priority.ok_or_else(|| invalid_argument(queue, "x-priority", "it must be an integer"))
}

pub fn invalid_argument(queue: &Queue, name: &str, rule: &str) -> Refusal {
    Refusal::new(RefusalKind::PreconditionFailed, format!("invalid arg '{name}' for {queue}: {rule}"))
}
