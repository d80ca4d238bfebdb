//! The record headers in which the fronts of queues state who has sent a message and where it comes from. Consumers rely
//! on them, so no client may set them freely.

/// The user who has sent a message of SQS.
pub const SQS_SENDER: &str = "sqs.sender";
/// The id that a message in a dead-letter queue of SQS had in its source.
pub const SQS_MESSAGE_ID: &str = "sqs.message-id";
/// The queue that such a message came from, and to which a move task returns it.
pub const SQS_SOURCE: &str = "sqs.source";
/// How often such a message was received there.
pub const SQS_RECEIVES: &str = "sqs.receives";
/// When it died there, in milliseconds since 1970.
pub const SQS_DIED_AT: &str = "sqs.died-at";
/// The id that a message of SQS had before its first redrive.
pub const SQS_FIRST_ID: &str = "sqs.first-message-id";
/// The id that SNS gave to a notification.
pub const SNS_MESSAGE_ID: &str = "sqs.sns-message-id";
/// The exchange to which a message of AMQP was published.
pub const AMQP_EXCHANGE: &str = "amqp.exchange";
/// Its routing key.
pub const AMQP_ROUTING_KEY: &str = "amqp.routing-key";
/// Its properties, among which is its publisher.
pub const AMQP_PROPERTIES: &str = "amqp.properties";

/// The prefix for a header of an AMQP message whose name has a meaning in a record.
pub const AMQP_ESCAPE: &str = "amqp.header.";
/// The same for an attribute of an SQS message.
pub const SQS_ESCAPE: &str = "sqs.attribute.";

/// The headers that SQS relies on.
pub const OF_SQS: [&str; 4] = [SQS_SENDER, SQS_MESSAGE_ID, SQS_SOURCE, SQS_RECEIVES];
/// The headers that AMQP relies on.
pub const OF_AMQP: [&str; 3] = [AMQP_EXCHANGE, AMQP_ROUTING_KEY, AMQP_PROPERTIES];

/// Returns whether a front relies on the header with this name, in any letter case.
#[inline]
#[must_use]
pub fn is_trusted(name: &[u8]) -> bool {
    // The position of the dot rules out nearly all names, and every header of every batch comes here.
    let among = |names: &[&str]| names.iter().any(|trusted| name.eq_ignore_ascii_case(trusted.as_bytes()));
    match name {
        [_, _, _, b'.', ..] => among(&OF_SQS),
        [_, _, _, _, b'.', ..] => among(&OF_AMQP),
        _ => false,
    }
}
