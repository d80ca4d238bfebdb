//! The operations on topics, their attributes and their tags.

use std::sync::Arc;

use highwater_routing::table::{NAME_BYTES_MAX, Table, Value};
use highwater_routing::topology::{
    DeclareExchange, Exchange, ExchangeKind, FIFO_SUFFIX, Request, SNS_NAME_BYTES_MAX, SNS_VHOST,
};
use highwater_service::sqs::Standing;
use highwater_types::Operation::{self, AlterConfigs, Delete, Describe};

use super::attributes::{BY_CONTENT, FIFO, Holder};
use super::delivery::{self, DELIVERY_POLICY};
use super::{Page, Texts, if_found, invalid, no_topic};
use crate::operations::tags::{TAGS_MAX, check_tags};
use crate::operations::{ErrorKind, Result, Sqs, SqsError};

/// The prefix of the arguments that are tags.
const TAG: &str = "tag:";
pub(super) const ALTER: &str = "alter_exchange";

impl Sqs {
    /// Creates a topic, or checks that the existing one has these attributes and tags. Returns its ARN.
    pub(crate) async fn create_topic(&self, name: &str, attributes: &Texts, tags: &Texts) -> Result<String> {
        let exchange = exchange_of(name, attributes, tags)?;
        let request = Request::DeclareExchange { vhost: SNS_VHOST.to_owned(), exchange };
        let topic = self.change_topic(name, request).await?.ok_or_else(no_topic)?.exchange;
        if !Holder::topic(name).agrees(&topic.arguments, attributes)? {
            return Err(invalid("Attributes Reason: Topic already exists with different attributes"));
        }
        let current = tags_of(&topic);
        if tags.iter().any(|(key, value)| current.get(key) != Some(value)) {
            return Err(invalid("Tags Reason: Topic already exists with different tags"));
        }
        Ok(self.account.arn("sns", name))
    }

    /// Deletes a topic with its subscriptions, if it exists.
    pub(crate) async fn delete_topic(&self, arn: &str) -> Result<()> {
        let Some(topic) = if_found(self.permitted_topic("delete_exchange", Delete, arn))? else { return Ok(()) };
        let (vhost, name) = (SNS_VHOST.to_owned(), topic.exchange.name.clone());
        self.change_topic(&topic.exchange.name, Request::DeleteExchange { vhost, name, if_unused: false })
            .await
            .map(drop)
    }

    /// Lists the ARNs of the topics that the client may see.
    pub(crate) fn list_topics(&self, token: Option<&str>) -> Result<Page<String>> {
        let topics = self.service.topics("list_sns_topics")?;
        Page::of(topics.iter().map(|it| (it.exchange.name.clone(), &it.exchange.name)), token, |name| {
            Some(self.account.arn("sns", name))
        })
    }

    pub(crate) fn topic_attributes(&self, arn: &str) -> Result<Texts> {
        let found = self.permitted_topic("get_topic_attributes", Describe, arn)?;
        let topic = &found.exchange;
        let count = |standing| found.subscriptions().filter(|it| it.standing() == standing).count().to_string();
        let computed = [
            ("TopicArn", self.account.arn("sns", &topic.name)),
            ("Owner", self.account.id.to_string()),
            ("Policy", self.topic_policy(topic)),
            ("EffectiveDeliveryPolicy", delivery::effective_of_topic(&topic.arguments).to_string()),
            ("SubscriptionsConfirmed", count(Standing::Confirmed)),
            ("SubscriptionsPending", count(Standing::Pending)),
            ("SubscriptionsDeleted", count(Standing::Left)),
        ];
        let mut stored = Holder::topic(&topic.name).shown(&topic.arguments, &["DisplayName", BY_CONTENT]);
        stored.retain(|name, text| name != FIFO || text == "true");
        stored
            .entry(DELIVERY_POLICY.to_owned())
            .and_modify(|it| *it = delivery::of_topic(&topic.arguments).to_string());
        Ok(computed.into_iter().map(|(name, text)| (name.to_owned(), text)).chain(stored).collect())
    }

    /// Sets an attribute of a topic. An empty text removes it.
    pub(crate) async fn set_topic_attribute(&self, arn: &str, name: &str, text: &str) -> Result<()> {
        let topic = self.permitted_topic(ALTER, AlterConfigs, arn)?.exchange;
        if name == FIFO {
            return Err(invalid("AttributeName"));
        }
        self.alter_topic(&topic, Table::from([(name, Holder::topic(&topic.name).checked(name, text)?)])).await
    }

    /// Adds tags to a topic, or replaces their values.
    pub(crate) async fn tag_topic(&self, arn: &str, tags: &Texts) -> Result<()> {
        let topic = self.tagged_topic(ALTER, AlterConfigs, arn)?;
        self.alter_topic(&topic, with_tags(Table::default(), tags, &tags_of(&topic))?).await
    }

    /// Removes those of these tags that a topic has.
    pub(crate) async fn untag_topic(&self, arn: &str, keys: &[&str]) -> Result<()> {
        let topic = self.tagged_topic(ALTER, AlterConfigs, arn)?;
        let removed = tags_of(&topic).into_keys().filter(|key| keys.contains(&key.as_str()));
        self.alter_topic(&topic, removed.map(|key| (format!("{TAG}{key}"), Value::Void)).collect()).await
    }

    pub(crate) fn topic_tags(&self, arn: &str) -> Result<Texts> {
        self.tagged_topic("list_tags_for_resource", Describe, arn).map(|topic| tags_of(&topic))
    }

    /// The actions about tags have their own error for a missing topic.
    fn tagged_topic(&self, action: &'static str, operation: Operation, arn: &str) -> Result<Arc<Exchange>> {
        let topic = if_found(self.permitted_topic(action, operation, arn))?.map(|it| it.exchange);
        topic.ok_or_else(|| SqsError::new(ErrorKind::ResourceNotFoundException, "Resource does not exist"))
    }

    pub(super) async fn alter_topic(&self, topic: &Exchange, values: Table) -> Result<()> {
        self.change_topic(
            &topic.name,
            Request::SetArguments { exchange: topic.name.clone(), destination: None, values },
        )
        .await
        .map(drop)
    }
}

fn exchange_of(name: &str, attributes: &Texts, tags: &Texts) -> Result<Exchange> {
    let (holder, stem) = (Holder::topic(name), name.strip_suffix(FIFO_SUFFIX).unwrap_or(name));
    let is_plain = stem.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte));
    if stem.is_empty() || !is_plain || name.len() > SNS_NAME_BYTES_MAX {
        return Err(invalid("Topic Name"));
    }
    let arguments = with_tags(holder.arguments(attributes)?, tags, &Texts::new())?;
    if (holder.get(&arguments, FIFO) == "true") != (holder == Holder::FifoTopic) {
        return Err(invalid("Topic Name"));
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
