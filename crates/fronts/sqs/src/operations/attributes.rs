//! The attributes of a queue: their names, ranges and text forms.

use std::collections::BTreeMap;

use highwater_service::sqs::SqsQueue;
use highwater_types::Operation;
use highwater_types::limits::TOPIC_PARTITIONS_MAX;

use super::policy::{self, POLICY};
use super::redrive::{self, ALLOW_POLICY, REDRIVE_POLICY};
use super::tags::names_in;
use super::{Account, ErrorKind, Result, Sqs, SqsError};

const FIFO: &str = "FifoQueue";
const CONTENT: &str = "ContentBasedDeduplication";
const SCOPE: &str = "DeduplicationScope";
const THROUGHPUT: &str = "FifoThroughputLimit";
const KEY: &str = "KmsMasterKeyId";
const KEY_REUSE: &str = "KmsDataKeyReusePeriodSeconds";
pub(super) const MANAGED_KEY: &str = "SqsManagedSseEnabled";
const RETENTION: &str = "MessageRetentionPeriod";
/// The only attribute that Amazon does not have.
pub(super) const PARTITIONS: &str = "InitialPartitions";
const COUNTS: [&str; 3] =
    ["ApproximateNumberOfMessages", "ApproximateNumberOfMessagesNotVisible", "ApproximateNumberOfMessagesDelayed"];
const KEY_BYTES_MAX: usize = 2_048;
const KEY_REUSE_DEFAULT: &str = "300";

impl Sqs {
    /// Returns those of the named attributes that a queue has. The name `All` stands for all.
    pub(crate) async fn queue_attributes(&self, queue: &str, names: &[&str]) -> Result<BTreeMap<String, String>> {
        let queue = self.service.queue("get_queue_attributes", Operation::Describe, queue)?;
        let mut values = values_of(&self.account, &queue);
        let is_known = |name: &str| name == "All" || COUNTS.contains(&name) || values.contains_key(name);
        if let Some(name) = names.iter().find(|name| !is_known(name)) {
            return Err(unknown(name));
        }
        let is_asked = |name: &str| names.iter().any(|asked| [name, "All"].contains(asked));
        if COUNTS.into_iter().any(is_asked) {
            let counts = self.service.counts("get_queue_attributes", queue.name.as_str()).await?;
            let counts = [counts.visible, counts.in_flight, counts.delayed].map(|count| Some(count.to_string()));
            values.extend(COUNTS.into_iter().zip(counts));
        }
        let asked = values.into_iter().filter(|(name, _)| is_asked(name));
        Ok(asked.filter_map(|(name, value)| Some((name.to_owned(), value?))).collect())
    }

    /// Sets all of these attributes, or none. An empty value removes a policy or a key.
    pub(crate) async fn set_queue_attributes(&self, queue: &str, attributes: &BTreeMap<String, String>) -> Result<()> {
        const ACTION: &str = "set_queue_attributes";

        let apply = |queue: &mut SqsQueue| match attributes.is_empty() {
            true => Err(SqsError::missing("Attribute.Name")),
            false => self.apply_attributes(ACTION, queue, attributes),
        };
        self.service.edit(ACTION, queue, &names_in(attributes), &apply).await
    }

    /// Checks attributes, and sets them in the definition of a queue.
    pub(super) fn apply_attributes(
        &self,
        action: &'static str,
        queue: &mut SqsQueue,
        attributes: &BTreeMap<String, String>,
    ) -> Result<()> {
        let is_given = |name, holds: fn(&str) -> bool| attributes.get(name).is_some_and(|value| holds(value));
        if is_given(KEY, |key| !key.is_empty()) && is_given(MANAGED_KEY, |flag| flag.eq_ignore_ascii_case("true")) {
            let text = "You can use one type of server-side encryption (SSE) at one time. You can either enable KMS SSE or \
                        SQS SSE.";
            return Err(SqsError::new(ErrorKind::InvalidAttributeName, text));
        }
        let before = queue.clone();
        attributes.iter().try_for_each(|(name, value)| set(&self.account, queue, name, value))?;
        // Each kind of key replaces the other.
        if is_given(KEY, |key| !key.is_empty()) {
            set_other(queue, MANAGED_KEY, None);
        } else if is_given(MANAGED_KEY, |flag| flag.eq_ignore_ascii_case("true")) {
            [KEY, KEY_REUSE].into_iter().for_each(|name| set_other(queue, name, None));
        }
        if queue.is_fifo != before.is_fifo {
            return Err(invalid_because(FIFO, "Modifying queue type is not supported"));
        }
        if queue.other_attributes.contains_key(THROUGHPUT) && !queue.deduplicates_by_group {
            return Err(invalid_because(THROUGHPUT, "perMessageGroupId needs the DeduplicationScope messageGroup"));
        }
        if let Some(policy) = attributes.get(REDRIVE_POLICY).filter(|_| queue.redrive != before.redrive) {
            self.check_redrive(action, queue, policy)?;
        }
        if *queue != before {
            queue.modified_at = self.clock.now();
        }
        Ok(())
    }
}

/// Returns the first of these attributes that would change a queue.
pub(super) fn first_difference<'a>(
    account: &Account,
    queue: &SqsQueue,
    attributes: &'a BTreeMap<String, String>,
) -> Result<Option<&'a str>> {
    let mut copy = queue.clone();
    for (name, value) in attributes {
        set(account, &mut copy, name, value)?;
        if copy != *queue {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

/// Returns every attribute but the counts, with its value if the queue has it.
fn values_of(account: &Account, queue: &SqsQueue) -> BTreeMap<&'static str, Option<String>> {
    let text = |value: &dyn ToString| Some(value.to_string());
    let of_fifo = |value: &dyn ToString| queue.is_fifo.then(|| value.to_string());
    let other = |name: &str| queue.other_attributes.get(name).cloned();
    BTreeMap::from([
        ("QueueArn", Some(account.arn("sqs", queue.name.as_str()))),
        ("CreatedTimestamp", text(&(queue.created_at.as_ms() / 1_000))),
        ("LastModifiedTimestamp", text(&(queue.modified_at.as_ms() / 1_000))),
        ("VisibilityTimeout", text(&queue.visibility_s)),
        ("DelaySeconds", text(&queue.delay_s)),
        ("ReceiveMessageWaitTimeSeconds", text(&queue.wait_s)),
        (RETENTION, queue.named_group.is_none().then(|| queue.retention_s.to_string())),
        (PARTITIONS, queue.initial_partitions.map(|count| count.to_string())),
        ("MaximumMessageSize", text(&queue.message_bytes_max)),
        (FIFO, of_fifo(&true)),
        (CONTENT, of_fifo(&queue.deduplicates_content)),
        (SCOPE, of_fifo(&if queue.deduplicates_by_group { "messageGroup" } else { "queue" })),
        (THROUGHPUT, other(THROUGHPUT).or(of_fifo(&"perQueue"))),
        (REDRIVE_POLICY, queue.redrive.as_ref().map(|policy| redrive::to_json(account, policy))),
        (ALLOW_POLICY, other(ALLOW_POLICY)),
        (POLICY, other(POLICY)),
        (KEY, other(KEY)),
        (KEY_REUSE, other(KEY_REUSE).or(other(KEY).and(text(&KEY_REUSE_DEFAULT)))),
        (MANAGED_KEY, other(MANAGED_KEY).or(text(&false))),
    ])
}

fn set(account: &Account, queue: &mut SqsQueue, name: &str, value: &str) -> Result<()> {
    let number = |min: u32, max| value.parse().ok().filter(|it| (min..=max).contains(it)).ok_or_else(|| invalid(name));
    let is = |word: &str| value.eq_ignore_ascii_case(word);
    let either = |yes, no| if is(yes) || is(no) { Ok(is(yes)) } else { Err(invalid(name)) };
    match name {
        "VisibilityTimeout" => queue.visibility_s = number(0, 43_200)?,
        "DelaySeconds" => queue.delay_s = number(0, 900)?,
        "ReceiveMessageWaitTimeSeconds" => queue.wait_s = number(0, 20)?,
        RETENTION | REDRIVE_POLICY if queue.named_group.is_some() && !value.is_empty() => {
            let reason = "AMQP's arguments and policies decide about the expiry and the dead letters of this queue";
            return Err(invalid_because(name, reason));
        }
        PARTITIONS if queue.initial_partitions == Some(partition_count(value)?) => {}
        PARTITIONS => {
            return Err(invalid_because(
                name,
                "It only applies to a new queue; use 'highwater topic alter --partitions'",
            ));
        }
        RETENTION => queue.retention_s = number(60, 1_209_600)?,
        "MaximumMessageSize" => queue.message_bytes_max = number(1_024, 1 << 20)?,
        FIFO if queue.is_fifo => queue.is_fifo = either("true", "false")?,
        CONTENT if queue.is_fifo => queue.deduplicates_content = either("true", "false")?,
        SCOPE if queue.is_fifo => queue.deduplicates_by_group = either("messageGroup", "queue")?,
        THROUGHPUT if queue.is_fifo => {
            set_other(queue, name, either("perMessageGroupId", "perQueue")?.then_some("perMessageGroupId"))
        }
        SCOPE | THROUGHPUT => {
            let text = format!("You can specify the {name} only when FifoQueue is set to true.");
            return Err(SqsError::new(ErrorKind::InvalidAttributeName, text));
        }
        REDRIVE_POLICY if value.is_empty() => queue.redrive = None,
        REDRIVE_POLICY => queue.redrive = Some(redrive::parse(account, value)?),
        POLICY | ALLOW_POLICY | KEY if value.is_empty() => set_other(queue, name, None),
        POLICY | ALLOW_POLICY => set_document(queue, name, value)?,
        KEY if value.len() > KEY_BYTES_MAX || !value.bytes().all(|byte| byte.is_ascii_graphic()) => {
            return Err(invalid(name));
        }
        KEY => set_other(queue, name, Some(value)),
        KEY_REUSE => set_other(
            queue,
            name,
            Some(number(60, 86_400)?.to_string()).filter(|it| it != KEY_REUSE_DEFAULT).as_deref(),
        ),
        MANAGED_KEY => set_other(queue, name, either("true", "false")?.then_some("true")),
        _ => return Err(unknown(name)),
    }
    Ok(())
}

pub(super) fn partition_count(value: &str) -> Result<u32> {
    let count = value.parse().ok().filter(|count| (1..=TOPIC_PARTITIONS_MAX).contains(count));
    count.ok_or_else(|| invalid_because(PARTITIONS, &format!("It must be between 1 and {TOPIC_PARTITIONS_MAX}")))
}

/// Keeps the text of a policy as it was given, unless it differs from the present one only in its layout.
fn set_document(queue: &mut SqsQueue, name: &str, text: &str) -> Result<()> {
    let document = policy::parse(name, text)?;
    if name == ALLOW_POLICY {
        redrive::allowed_sources(text)?;
    }
    if queue.other_attributes.get(name).and_then(|now| policy::parse(name, now).ok()) != Some(document) {
        set_other(queue, name, Some(text));
    }
    Ok(())
}

/// Each value has one stored form, so that equal attributes make equal definitions.
fn set_other(queue: &mut SqsQueue, name: &str, value: Option<&str>) {
    match value {
        Some(value) => queue.other_attributes.insert(name.to_owned(), value.to_owned()),
        None => queue.other_attributes.remove(name),
    };
}

fn unknown(name: &str) -> SqsError {
    SqsError::new(ErrorKind::InvalidAttributeName, format!("Unknown Attribute {name}."))
}

pub(super) fn invalid(name: &str) -> SqsError {
    SqsError::new(ErrorKind::InvalidAttributeValue, format!("Invalid value for the parameter {name}."))
}

pub(super) fn invalid_because(name: &str, reason: &str) -> SqsError {
    SqsError::new(ErrorKind::InvalidAttributeValue, format!("{} Reason: {reason}.", invalid(name)))
}
