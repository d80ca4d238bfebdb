//! Creates, finds, lists and deletes queues.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::future::BoxFuture;
use highwater_metadata::{Access, MetadataImage, SQS_GROUP, SqsCommand, SqsQueue};
use highwater_proto::v1;
use highwater_types::Operation::{Alter, Create, Delete, Describe, Read};
use highwater_types::{ErrorCode, TopicName};

use super::calls::partition_of;
use super::redrive::is_source_of;
use super::tags::check_tags;
use super::{ErrorKind, Result, Sqs, SqsError};
use crate::Service;

const CREATE: &str = "create_sqs_queue";
const NAME_BYTES_MAX: usize = 80;
const PAGE_MAX: u32 = 1_000;

/// The part of a list of queues that a client asks for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Paging<'a> {
    /// `MaxResults`.
    pub max: Option<i64>,
    /// `NextToken`.
    pub token: Option<&'a str>,
}

/// A part of a list of queues.
#[derive(Debug)]
pub struct QueuePage {
    /// Their names, sorted.
    pub names: Vec<String>,
    /// The token for the next part, if there is one.
    pub next_token: Option<String>,
}

impl Sqs {
    /// Creates a queue, unless it exists with these attributes and tags.
    pub fn create_queue<'a>(
        &'a self,
        name: &'a str,
        attributes: &'a BTreeMap<String, String>,
        tags: &'a BTreeMap<String, String>,
    ) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let (service, describe) = (&self.service, Access::topic(Describe, name));
            // Many programs create their queues at every start. That changes nothing, so seeing the queue is enough.
            if let Ok(queue) = service.sqs_queue(name)
                && service.may(&describe)
            {
                service.check(CREATE, &describe)?;
                service.controller.until_applied_everywhere().await;
                return self.check_same_queue(&queue, attributes, tags);
            }
            let plan = |image: &MetadataImage| match image.sqs_queue(name) {
                Some(queue) => self.check_same_queue(queue, attributes, tags).map(|()| None),
                None => {
                    let queue = SqsQueue { tags: tags.clone(), ..self.new_queue(image, name, attributes)? };
                    check_tags(tags).map(|()| Some(SqsCommand::Create(Arc::new(queue))))
                }
            };
            self.change_queue(CREATE, Access::topic(Create, name), "", &plan).await?;
            service.until_led(service.sqs_queue(name).iter().map(|queue| partition_of(queue)).collect()).await;
            service.update_sqs_group(name).await;
            Ok(())
        })
    }

    fn new_queue(&self, image: &MetadataImage, name: &str, attributes: &BTreeMap<String, String>) -> Result<SqsQueue> {
        let is_fifo = attributes.get("FifoQueue").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let mut queue = SqsQueue { is_fifo, ..SqsQueue::new(checked_name(name, is_fifo)?, self.service.clock.now()) };
        queue.is_adopted = image.topic(&queue.name).is_some();
        if queue.is_adopted {
            // The queue keeps the topic from growing, and its deletes may release records.
            [Read, Alter]
                .into_iter()
                .try_for_each(|operation| self.service.check(CREATE, &Access::topic(operation, name)))?;
        }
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
    pub fn queue_exists(&self, name: &str, owner: Option<&str>) -> Result<()> {
        self.permitted_queue("get_queue_url", Describe, name)?;
        if owner.is_none_or(|id| id.is_empty() || id == &*self.account.id) { Ok(()) } else { Err(SqsError::no_queue()) }
    }

    /// Lists the queues that the client may see and whose names begin with a prefix.
    pub fn list_queues(&self, prefix: &str, paging: Paging<'_>) -> Result<QueuePage> {
        self.service.check_contact("list_sqs_queues")?;
        self.queue_page(paging, &|queue| queue.name.as_str().starts_with(prefix))
    }

    /// Lists the queues that the client may see and that have this dead-letter queue.
    pub fn dead_letter_sources(&self, name: &str, paging: Paging<'_>) -> Result<QueuePage> {
        self.permitted_queue("list_dead_letter_source_queues", Describe, name)?;
        self.queue_page(paging, &|queue| is_source_of(queue, name))
    }

    fn queue_page(&self, paging: Paging<'_>, is_listed: &dyn Fn(&SqsQueue) -> bool) -> Result<QueuePage> {
        let max = positive("MaxResults", paging.max, PAGE_MAX)?.unwrap_or(PAGE_MAX);
        let after = BASE64_URL_SAFE_NO_PAD.decode(paging.token.unwrap_or_default()).ok().filter(|name| name.is_ascii());
        let after = after.ok_or_else(|| SqsError::invalid("Invalid NextToken value."))?;
        let image = self.service.router.image();
        let listed = image.sqs_queues().filter(|queue| is_listed(queue)).map(|queue| queue.name.as_str());
        let mut rest = listed
            .filter(|name| name.as_bytes() > after.as_slice() && self.service.may(&Access::topic(Describe, name)));
        let names: Vec<String> = rest.by_ref().take(max as usize).map(str::to_owned).collect();
        let next_token = rest.next().and(names.last()).map(|last| BASE64_URL_SAFE_NO_PAD.encode(last));
        Ok(QueuePage { names, next_token })
    }

    /// Deletes a queue with its messages. A topic that existed before the queue stays, with its records.
    pub fn delete_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let queue = self.service.sqs_queue(name);
            let plan = |_: &MetadataImage| Ok(Some(SqsCommand::Delete(queue.clone()?.topic)));
            self.change_queue("delete_sqs_queue", Access::topic(Delete, name), "", &plan).await?;
            let group = v1::DeleteQueueRequest { topic: name.to_owned(), group: SQS_GROUP.to_owned(), partition: None };
            if queue?.is_adopted
                && let Err(error) = self.service.delete_queue(group).await
                && error.code != ErrorCode::UnknownGroup
            {
                tracing::warn!(topic = name, %error, "the queue group of a deleted SQS queue remains; delete it by hand");
            }
            Ok(())
        })
    }
}

impl Service {
    /// Creates or reconfigures the queue group at once, so that the other protocols see it. If that fails, the next call
    /// to the leader does it.
    pub(super) async fn update_sqs_group(&self, name: &str) {
        if let Ok(queue) = self.sqs_queue(name)
            && let Err(error) = self.sqs_counts(&queue).await
        {
            tracing::debug!(queue = name, %error, "the queue group of an SQS queue is not up to date yet");
        }
    }
}

fn checked_name(name: &str, is_fifo: bool) -> Result<TopicName> {
    let stem = if is_fifo { name.strip_suffix(".fifo") } else { Some(name) };
    let is_valid = name.len() <= NAME_BYTES_MAX && stem.is_some_and(is_plain_name);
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
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Returns an optional number from 1 to `max`.
pub(super) fn positive(parameter: &str, value: Option<i64>, max: u32) -> Result<Option<u32>> {
    let Some(value) = value else { return Ok(None) };
    let invalid =
        || SqsError::invalid_value(parameter, value, &format!("{parameter} must be an integer between 1 and {max}"));
    u32::try_from(value).ok().filter(|value| (1..=max).contains(value)).map(Some).ok_or_else(invalid)
}
