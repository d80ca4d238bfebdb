//! Amazon's limits on messages and batches, with the texts of their errors.

use std::collections::BTreeSet;

use highwater_service::sqs::SqsQueue;
use highwater_types::xml::forbidden_in;

use super::queues::{PLAIN_BYTES_MAX, is_plain_name};
use super::{Attribute, Attributes, ErrorKind, Message, NewMessage, Result, SqsError};

/// The most messages of a batch or an answer.
pub(super) const BATCH_MAX: usize = 10;
/// The largest message, and the most bytes of all messages of a batch.
pub(super) const BYTES_MAX: usize = 1 << 20;
const ATTRIBUTES_MAX: usize = 10;
pub(super) const NAME_BYTES_MAX: usize = 256;
const WRONG_QUEUE_TYPE: &str = "The request include parameter that is not valid for this queue type";

/// Checks the ids of a batch's entries. `entry` is their type, such as `SendMessageBatchRequestEntry`. SNS has other texts.
pub(crate) fn check_batch(entry: &str, ids: &[&str], is_sns: bool) -> Result<()> {
    let mut seen = BTreeSet::new();
    let either = |sqs: String, sns: &str| if is_sns { sns.to_owned() } else { sqs };
    let (kind, text) = if ids.is_empty() {
        (ErrorKind::EmptyBatchRequest, format!("There should be at least one {entry} in the request."))
    } else if ids.len() > BATCH_MAX {
        let text = format!("Maximum number of entries per request are {BATCH_MAX}. You have sent {}.", ids.len());
        (
            ErrorKind::TooManyEntriesInBatchRequest,
            either(text, "The batch request contains more entries than permissible."),
        )
    } else if let Some(id) = ids.iter().find(|id| !is_plain_name(id)) {
        let text = "A batch entry id can only contain alphanumeric characters, hyphens and underscores. It can be at \
                    most 80 letters long.";
        let fault = if id.len() > PLAIN_BYTES_MAX { "is too long" } else { "contains an impermissible character" };
        (
            ErrorKind::InvalidBatchEntryId,
            either(text.to_owned(), &format!("The Id of a batch entry in the batch request {fault}: {id}")),
        )
    } else if let Some(id) = ids.iter().find(|id| !seen.insert(**id)) {
        let text = either(format!("Id {id} repeated."), "Two or more batch entries in the request have the same Id.");
        (ErrorKind::BatchEntryIdsNotDistinct, text)
    } else {
        return Ok(());
    };
    Err(SqsError::new(kind, text))
}

pub(super) fn check_batch_size(bytes: usize) -> Result<()> {
    if bytes <= BYTES_MAX {
        return Ok(());
    }
    let text = format!("Batch requests cannot be longer than {BYTES_MAX} bytes. You have sent {bytes} bytes.");
    Err(SqsError::new(ErrorKind::BatchRequestTooLong, text))
}

/// Returns a number of seconds from 0 to `max`.
pub(super) fn seconds(parameter: &str, value: i64, max: u64) -> Result<u64> {
    let invalid = || SqsError::invalid_value(parameter, value, &format!("Must be >= 0 and <= {max}, if provided"));
    u64::try_from(value).ok().filter(|value| *value <= max).ok_or_else(invalid)
}

pub(super) fn check_message(
    queue: &SqsQueue,
    NewMessage { message, delay_s }: &NewMessage,
    is_in_batch: bool,
) -> Result<()> {
    if message.body.is_empty() {
        return Err(SqsError::missing("MessageBody"));
    }
    let bytes_max = queue.message_bytes_max as usize;
    if message.size() > bytes_max {
        let fault = if is_in_batch { "cannot be validated" } else { "are invalid" };
        return Err(SqsError::invalid(format!(
            "One or more parameters {fault}. Reason: Message must be shorter than {bytes_max} bytes."
        )));
    }
    check_text(&message.body, "the message body", ErrorKind::InvalidMessageContents)?;
    check_attributes(&message.attributes)?;
    if !message.trace_header.as_deref().is_none_or(is_trace_header) {
        return Err(SqsError::invalid("Message system attribute 'AWSTraceHeader' must be an X-Ray trace header."));
    }
    check_id("MessageGroupId", message.group.as_deref())?;
    check_id("MessageDeduplicationId", message.deduplication_id.as_deref())?;
    let delay_s = seconds("DelaySeconds", delay_s.unwrap_or(0), 900)?;
    match (queue.is_fifo, &message.deduplication_id) {
        (false, Some(id)) => Err(SqsError::invalid_value("MessageDeduplicationId", id, WRONG_QUEUE_TYPE)),
        (true, _) if delay_s > 0 => Err(SqsError::invalid_value("DelaySeconds", delay_s, WRONG_QUEUE_TYPE)),
        _ => Ok(()),
    }
}

pub(crate) fn is_trace_header(text: &str) -> bool {
    (1..=4 * NAME_BYTES_MAX).contains(&text.len()) && forbidden_in(text).is_none()
}

/// Checks that a message has the ids that a FIFO queue needs.
pub(super) fn check_fifo_ids(queue: &SqsQueue, message: &Message) -> Result<()> {
    match (queue.is_fifo, &message.deduplication_id) {
        (true, _) if message.group.is_none() => Err(SqsError::missing("MessageGroupId")),
        (true, None) if !queue.deduplicates_content => Err(SqsError::invalid(
            "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly",
        )),
        _ => Ok(()),
    }
}

/// Checks the id of a group, or one for deduplication.
pub(super) fn check_id(parameter: &str, id: Option<&str>) -> Result<()> {
    let is_valid = |id: &str| (1..=128).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic());
    let Some(id) = id.filter(|id| !is_valid(id)) else { return Ok(()) };
    let reason = format!("{parameter} can only include alphanumeric and punctuation characters. 1 to 128 in length");
    Err(SqsError::invalid_value(parameter, id, &reason))
}

pub(super) fn check_attributes(attributes: &Attributes) -> Result<()> {
    let count = attributes.len();
    if count > ATTRIBUTES_MAX {
        return Err(SqsError::invalid(format!(
            "Number of message attributes [{count}] exceeds the allowed maximum [{ATTRIBUTES_MAX}]."
        )));
    }
    attributes.iter().try_for_each(|(name, attribute)| check_attribute(name, attribute))
}

pub(super) fn check_attribute(name: &str, attribute: &Attribute) -> Result<()> {
    check_attribute_name(name)?;
    let (data_type, base) = (&attribute.data_type, attribute.base_type());
    let fault = if !["String", "Number", "Binary"].contains(&base)
        || data_type.len() > NAME_BYTES_MAX
        || forbidden_in(data_type).is_some()
    {
        format!(
            "The type of message (user) attribute '{name}' is invalid. You must use only the following supported \
             type prefixes: Binary, Number, String."
        )
    } else if attribute.value.is_empty() {
        format!("Message (user) attribute '{name}' must contain a non-empty value of type '{base}'.")
    } else if attribute.is_binary() {
        return Ok(());
    } else {
        let text = String::from_utf8_lossy(&attribute.value);
        if base == "String" || text.parse().is_ok_and(f64::is_finite) {
            return check_text(&text, "a message attribute", ErrorKind::InvalidParameterValue);
        }
        format!("Can't cast the value of message (user) attribute '{name}' to a number.")
    };
    Err(SqsError::invalid(fault))
}

fn check_attribute_name(name: &str) -> Result<()> {
    let is_part = |part: &str| !part.is_empty() && part.chars().all(|it| it.is_alphanumeric() || "_-".contains(it));
    if name.len() > NAME_BYTES_MAX || !name.split('.').all(is_part) {
        return Err(SqsError::invalid(format!(
            "Message (user) attribute name '{name}' is invalid. It can have up to {NAME_BYTES_MAX} letters, digits, \
             hyphens and underscores, with single periods between them."
        )));
    }
    if name
        .split_once('.')
        .is_some_and(|(first, _)| ["aws", "amazon"].iter().any(|reserved| first.eq_ignore_ascii_case(reserved)))
    {
        return Err(SqsError::invalid(
            "You can't use message attribute names beginning with 'AWS.' or 'Amazon.'. These strings are reserved for \
             internal use.",
        ));
    }
    Ok(())
}

pub(super) fn check_text(text: &str, place: &str, kind: ErrorKind) -> Result<()> {
    let Some(found) = forbidden_in(text).map(u32::from) else { return Ok(()) };
    let allowed = "#x9 | #xA | #xD | #x20 to #xD7FF | #xE000 to #xFFFD | #x10000 to #x10FFFF";
    Err(SqsError::new(
        kind,
        format!(
            "Invalid binary character '#x{found:X}' was found in {place}, the set of allowed characters is {allowed}"
        ),
    ))
}
