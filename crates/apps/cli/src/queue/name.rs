//! How a queue is named on the command line, and the topic and group that this stands for.

use std::fmt;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use highwater_client::{Admin, QueueListing};
use highwater_service::queues::is_declared_kind;
use highwater_types::{ErrorCode, TopicName};
use serde_json::{Value, json};

use crate::error::{CliError, consumer_group_hint};
use crate::names_in_cluster;
use crate::nearest::nearest;
use crate::topic_arg::TopicArg;

/// A queue as the user names it.
#[derive(Clone, Debug, Args)]
pub(crate) struct QueueArg {
    /// The name of the queue in AMQP or SQS, or that of its queue group; with --group, its topic
    #[arg(value_name = "QUEUE", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) topic: String,
    /// The queue group, where the name alone is ambiguous or the group is new
    #[arg(short, long, value_name = "GROUP", value_parser = NonEmptyStringValueParser::new())]
    pub(crate) group: Option<String>,
    /// The virtual host of an AMQP queue, if several have this name
    #[arg(long, value_name = "NAME", conflicts_with = "group")]
    pub(crate) vhost: Option<String>,
}

/// A queue group and its topic.
#[derive(Clone, Debug)]
pub(crate) struct QueueName {
    pub(crate) topic: TopicName,
    pub(crate) group: String,
    /// Its name in AMQP or SQS, if the user has given that.
    declared: Option<String>,
}

impl QueueArg {
    /// Asks the cluster, unless the group is given.
    pub(crate) async fn resolve(&self, admin: &Admin) -> Result<QueueName, CliError> {
        if let Some(group) = &self.group {
            let topic = self.topic.parse::<TopicArg>()?.resolve(admin).await?;
            return Ok(QueueName::new(topic, group.clone()));
        }
        match admin.lookup_queue(&self.topic, self.vhost.as_deref()).await {
            Ok(found) => QueueName::of(found),
            Err(error) if error.code() == Some(ErrorCode::InvalidRequest) => Err(CliError::Usage(error.to_string())),
            Err(error) if error.code() == Some(ErrorCode::UnknownResource) => {
                Err(CliError::Mistyped { source: Box::new(error.into()), hint: self.hint(admin).await })
            }
            Err(error) => Err(error.into()),
        }
    }

    async fn hint(&self, admin: &Admin) -> String {
        let groups = names_in_cluster::groups(admin.clone()).await.unwrap_or_default();
        if groups.contains(&self.topic) {
            return consumer_group_hint(&self.topic, None);
        }
        let known = names_in_cluster::queues(admin.clone()).await.unwrap_or_default();
        let meant = nearest(&self.topic, known.iter().filter_map(|queue| queue.name.as_deref()));
        meant.map_or_else(
            || "a new queue group is named by its topic and --group".to_owned(),
            |meant| format!("did you mean {meant:?}?"),
        )
    }
}

impl QueueName {
    pub(crate) const fn new(topic: TopicName, group: String) -> Self {
        Self { topic, group, declared: None }
    }

    pub(crate) fn of(listing: QueueListing) -> Result<Self, CliError> {
        let is_declared = listing.kind.as_deref().is_some_and(is_declared_kind);
        let declared = if is_declared { listing.name } else { None };
        Ok(Self { topic: TopicName::new(&listing.topic)?, group: listing.group, declared })
    }

    /// Returns whether it is a named queue that is attached to its topic, as far as the user has named it so.
    pub(super) fn is_attached(&self) -> bool {
        self.declared.as_ref() == Some(&self.group)
    }

    /// Adds the topic and the group to what is told to programs.
    pub(super) fn with(&self, what: Value) -> Value {
        let mut all = json!({"topic": self.topic.as_str(), "group": self.group});
        if let (Value::Object(all), Value::Object(what)) = (&mut all, what) {
            all.extend(what);
        }
        all
    }
}

impl fmt::Display for QueueArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.group {
            Some(group) => write!(f, "queue group {group} of topic {}", self.topic),
            None => write!(f, "queue {}", self.topic),
        }
    }
}

impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.declared {
            Some(name) => write!(f, "queue {}", name.escape_debug()),
            None => write!(f, "queue group {} of topic {}", self.group, self.topic),
        }
    }
}
