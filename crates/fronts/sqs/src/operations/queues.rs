//! Creates, finds and lists queues.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use highwater_service::sqs::SqsQueue;
use highwater_types::Operation::Describe;
use highwater_types::TopicName;

use super::attributes::{MANAGED_KEY, PARTITIONS, partition_count};
use super::redrive::is_source_of;
use super::tags::check_tags;
use super::{ErrorKind, Result, Sqs, SqsError};

const CREATE: &str = "create_sqs_queue";
pub(super) const PLAIN_BYTES_MAX: usize = 80;
const PAGE_MAX: u32 = 1_000;

/// The part of a list of queues that a client asks for.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Paging<'a> {
    /// `MaxResults`.
    pub(crate) max: Option<i64>,
    /// `NextToken`.
    pub(crate) token: Option<&'a str>,
}

/// A part of a list of queues.
#[derive(Debug)]
pub(crate) struct QueuePage {
    /// Their names, sorted.
    pub(crate) names: Vec<String>,
    /// The token for the next part, if there is one.
    pub(crate) next_token: Option<String>,
}

impl Sqs {
    /// Creates a queue, unless it exists with these attributes and tags.
    pub(crate) async fn create_queue(
        &self,
        name: &str,
        attributes: &BTreeMap<String, String>,
        tags: &BTreeMap<String, String>,
    ) -> Result<()> {
        let define = |existing: Option<&SqsQueue>| match existing {
            Some(queue) => self.check_same_queue(queue, attributes, tags).map(|()| None),
            None => {
                let queue = SqsQueue { tags: tags.clone(), ..self.new_queue(name, attributes)? };
                check_tags(tags).map(|()| Some(queue))
            }
        };
        self.service.create(name, &define).await
    }

    fn new_queue(&self, name: &str, attributes: &BTreeMap<String, String>) -> Result<SqsQueue> {
        let is_fifo = attributes.get("FifoQueue").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let mut queue = SqsQueue { is_fifo, ..SqsQueue::new(checked_name(name, is_fifo)?, self.clock.now()) };
        queue.named_group = self.service.named_group(name);
        if let Some(count) = attributes.get(PARTITIONS) {
            queue.initial_partitions = Some(partition_count(count)?);
        }
        queue.other_attributes.insert(MANAGED_KEY.to_owned(), "true".to_owned());
        self.apply_attributes(CREATE, &mut queue, attributes)?;
        Ok(queue)
    }

    fn check_same_queue(
        &self,
        queue: &SqsQueue,
        attributes: &BTreeMap<String, String>,
        tags: &BTreeMap<String, String>,
    ) -> Result<()> {
        let difference = match super::attributes::first_difference(&self.account, queue, attributes)? {
            Some(name) => format!("a different value for attribute {name}"),
            None if tags.iter().any(|(key, value)| queue.tags.get(key) != Some(value)) => "different tags".to_owned(),
            None => return Ok(()),
        };
        Err(SqsError::new(
            ErrorKind::QueueNameExists,
            format!("A queue already exists with the same name and {difference}"),
        ))
    }

    /// Fails unless a queue exists. Other accounts than that of the cluster own no queues.
    pub(crate) fn queue_exists(&self, name: &str, owner: Option<&str>) -> Result<()> {
        self.service.queue("get_queue_url", Describe, name)?;
        if owner.is_none_or(|id| id.is_empty() || id == &*self.account.id) { Ok(()) } else { Err(SqsError::no_queue()) }
    }

    /// Lists the queues that the client may see and whose names begin with a prefix.
    pub(crate) fn list_queues(&self, prefix: &str, paging: Paging<'_>) -> Result<QueuePage> {
        self.queue_page(paging, &|queue| queue.name.as_str().starts_with(prefix))
    }

    /// Lists the queues that the client may see and that have this dead-letter queue.
    pub(crate) fn dead_letter_sources(&self, name: &str, paging: Paging<'_>) -> Result<QueuePage> {
        self.service.queue("list_dead_letter_source_queues", Describe, name)?;
        self.queue_page(paging, &|queue| is_source_of(queue, name))
    }

    fn queue_page(&self, paging: Paging<'_>, is_listed: &dyn Fn(&SqsQueue) -> bool) -> Result<QueuePage> {
        let max = positive("MaxResults", paging.max, PAGE_MAX)?.unwrap_or(PAGE_MAX);
        let after = BASE64_URL_SAFE_NO_PAD.decode(paging.token.unwrap_or_default()).ok().filter(|name| name.is_ascii());
        let after = after.ok_or_else(|| SqsError::invalid("Invalid NextToken value."))?;
        let is_next = |queue: &SqsQueue| queue.name.as_str().as_bytes() > after.as_slice() && is_listed(queue);
        let mut rest = self.service.queue_names(&is_next, max as usize + 1)?.into_iter();
        let names: Vec<String> = rest.by_ref().take(max as usize).collect();
        let next_token = rest.next().and(names.last()).map(|last| BASE64_URL_SAFE_NO_PAD.encode(last));
        Ok(QueuePage { names, next_token })
    }
}

fn checked_name(name: &str, is_fifo: bool) -> Result<TopicName> {
    let stem = if is_fifo { name.strip_suffix(".fifo") } else { Some(name) };
    let is_valid = name.len() <= PLAIN_BYTES_MAX && stem.is_some_and(is_plain_name);
    let text = match is_fifo {
        true => {
            "The name of a FIFO queue can only include alphanumeric characters, hyphens, or underscores, must end with \
             .fifo suffix and be 1 to 80 in length."
        }
        false => "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length",
    };
    TopicName::new(name).ok().filter(|_| is_valid).ok_or_else(|| SqsError::invalid(text))
}

/// Returns whether a name has 1 to 80 letters, digits, hyphens and underscores.
pub(super) fn is_plain_name(name: &str) -> bool {
    (1..=PLAIN_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Returns an optional number from 1 to `max`.
pub(super) fn positive(parameter: &str, value: Option<i64>, max: u32) -> Result<Option<u32>> {
    let Some(value) = value else { return Ok(None) };
    let invalid =
        || SqsError::invalid_value(parameter, value, &format!("{parameter} must be an integer between 1 and {max}"));
    u32::try_from(value).ok().filter(|value| (1..=max).contains(value)).map(Some).ok_or_else(invalid)
}
