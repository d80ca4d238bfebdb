//! The operations on topics, their attributes and their tags.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_routing::table::{NAME_BYTES_MAX, Table, Value};
use highwater_routing::topology::{DeclareExchange, Exchange, ExchangeKind, FIFO_SUFFIX, Request, SNS_VHOST};
use highwater_types::Operation::{self, AlterConfigs, Delete, Describe};

use super::attributes::{BY_CONTENT, FIFO, Holder};
use super::{Page, Texts, access, if_found, invalid};
use crate::sqs::tags::{TAGS_MAX, check_tags};
use crate::sqs::{ErrorKind, Result, Sqs, SqsError};

/// The prefix of the arguments that are tags.
const TAG: &str = "tag:";
/// Programs add their statements to the policy of a new topic, so it has to have one.
const EMPTY_POLICY: &str = r#"{"Version":"2008-10-17","Id":"__default_policy_ID","Statement":[]}"#;
const ALTER: &str = "alter_exchange";

impl Sqs {
    /// Creates a topic, or checks that the existing one has these attributes and tags. Returns its ARN.
    pub fn create_topic<'a>(
        &'a self,
        name: &'a str,
        attributes: &'a Texts,
        tags: &'a Texts,
    ) -> BoxFuture<'a, Result<String>> {
        Box::pin(async move {
            let exchange = exchange_of(name, attributes, tags)?;
            self.change_topology(Request::DeclareExchange { vhost: SNS_VHOST.to_owned(), exchange }).await?;
            let topic = self.existing_topic(name)?;
            if !Holder::topic(name).agrees(&topic.arguments, attributes)? {
                return Err(invalid("Attributes Reason: Topic already exists with different attributes"));
            }
            if !tags.is_empty() && *tags != tags_of(&topic) {
                return Err(invalid("Tags Reason: Topic already exists with different tags"));
            }
            Ok(self.account.arn("sns", name))
        })
    }

    /// Deletes a topic with its subscriptions, if it exists.
    pub fn delete_topic<'a>(&'a self, arn: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let Some(topic) = if_found(self.permitted_topic("delete_exchange", Delete, arn))? else { return Ok(()) };
            let (vhost, name) = (SNS_VHOST.to_owned(), topic.name.clone());
            self.change_topology(Request::DeleteExchange { vhost, name, if_unused: false }).await
        })
    }

    /// Lists the ARNs of the topics that the client may see.
    pub fn list_topics(&self, token: Option<&str>) -> Result<Page<String>> {
        self.service.check_contact("list_sns_topics")?;
        let image = self.service.router.image();
        let topics = image.topology().exchanges(SNS_VHOST).filter(|exchange| exchange.kind == ExchangeKind::Sns);
        Page::of(topics.map(|topic| (topic.name.clone(), &topic.name)), token, |name| {
            self.service.may(&access(Describe, name)).then(|| self.account.arn("sns", name))
        })
    }

    pub fn topic_attributes(&self, arn: &str) -> Result<Texts> {
        let (topic, image) =
            (self.permitted_topic("get_topic_attributes", Describe, arn)?, self.service.router.image());
        let subscribed =
            image.topology().subscriptions(&topic.name).filter_map(|it| image.sqs_queue(it.destination.name()));
        let computed = [
            ("TopicArn", self.account.arn("sns", &topic.name)),
            ("Owner", self.account.id.to_string()),
            ("Policy", EMPTY_POLICY.to_owned()),
            ("SubscriptionsConfirmed", subscribed.count().to_string()),
            ("SubscriptionsPending", "0".to_owned()),
            ("SubscriptionsDeleted", "0".to_owned()),
        ];
        let stored = Holder::topic(&topic.name).shown(&topic.arguments, &["DisplayName", BY_CONTENT]);
        Ok(computed.into_iter().map(|(name, text)| (name.to_owned(), text)).chain(stored).collect())
    }

    /// Sets an attribute of a topic. An empty text removes it.
    pub fn set_topic_attribute<'a>(&'a self, arn: &'a str, name: &'a str, text: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let topic = self.permitted_topic(ALTER, AlterConfigs, arn)?;
            if name == FIFO {
                return Err(invalid("AttributeName Reason: FifoTopic can only be set when a topic is created"));
            }
            self.alter_topic(&topic, Table::from([(name, Holder::topic(&topic.name).checked(name, text)?)])).await
        })
    }

    /// Adds tags to a topic, or replaces their values.
    pub fn tag_topic<'a>(&'a self, arn: &'a str, tags: &'a Texts) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let topic = self.tagged_topic(ALTER, AlterConfigs, arn)?;
            self.alter_topic(&topic, with_tags(Table::default(), tags, &tags_of(&topic))?).await
        })
    }

    /// Removes those of these tags that a topic has.
    pub fn untag_topic<'a>(&'a self, arn: &'a str, keys: &'a [&str]) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let topic = self.tagged_topic(ALTER, AlterConfigs, arn)?;
            let removed = tags_of(&topic).into_keys().filter(|key| keys.contains(&key.as_str()));
            self.alter_topic(&topic, removed.map(|key| (format!("{TAG}{key}"), Value::Void)).collect()).await
        })
    }

    pub fn topic_tags(&self, arn: &str) -> Result<Texts> {
        self.tagged_topic("list_tags_for_resource", Describe, arn).map(|topic| tags_of(&topic))
    }

    /// The actions about tags have their own error for a missing topic.
    fn tagged_topic(&self, action: &'static str, operation: Operation, arn: &str) -> Result<Arc<Exchange>> {
        let topic = if_found(self.permitted_topic(action, operation, arn))?;
        topic.ok_or_else(|| SqsError::new(ErrorKind::ResourceNotFoundException, "Resource does not exist"))
    }

    fn alter_topic(&self, topic: &Exchange, values: Table) -> BoxFuture<'_, Result<()>> {
        self.change_topology(Request::SetArguments { exchange: topic.name.clone(), destination: None, values })
    }
}

fn exchange_of(name: &str, attributes: &Texts, tags: &Texts) -> Result<Exchange> {
    let (holder, stem) = (Holder::topic(name), name.strip_suffix(FIFO_SUFFIX).unwrap_or(name));
    if stem.is_empty() || !stem.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte)) {
        return Err(invalid("Topic Name"));
    }
    let arguments = with_tags(holder.arguments(attributes)?, tags, &Texts::new())?;
    if (holder.get(&arguments, FIFO) == "true") != (holder == Holder::FifoTopic) {
        return Err(invalid(
            "Topic Name Reason: A FIFO topic needs both a name that ends with .fifo and FifoTopic=true",
        ));
    }
    let (name, kind) = (name.to_owned(), ExchangeKind::Sns.name().to_owned());
    let declare = DeclareExchange { name, kind, is_durable: true, is_internal: true, arguments, ..Default::default() };
    Ok(declare.into_exchange(SNS_VHOST)?)
}

fn tags_of(topic: &Exchange) -> Texts {
    topic
        .arguments
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(TAG)?.to_owned(), value.to_string())))
        .collect()
}

/// Checks new tags for a topic that has the `current` ones, and adds them to arguments.
fn with_tags(mut arguments: Table, new: &Texts, current: &Texts) -> Result<Table> {
    if new.len() + current.keys().filter(|key| !new.contains_key(*key)).count() > TAGS_MAX {
        return Err(SqsError::new(
            ErrorKind::TagLimitExceeded,
            format!("Can't add more than {TAGS_MAX} tags to a topic."),
        ));
    }
    check_tags(new)?;
    let bytes_max = NAME_BYTES_MAX - TAG.len();
    if new.keys().any(|key| key.len() > bytes_max) {
        return Err(invalid(&format!("Tags Reason: A key can have at most {bytes_max} bytes")));
    }
    new.iter().for_each(|(key, text)| arguments.insert(&format!("{TAG}{key}"), text.as_str().into()));
    Ok(arguments)
}
