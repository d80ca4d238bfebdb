//! How an existing topic is named on the command line: by its name, or by the key of the Redis stream that it stores.

use std::fmt;
use std::str::FromStr;

use highwater_client::Admin;
use highwater_service::streams::topic_of_key;
use highwater_types::{ErrorCode, TopicName, TopicNameError};

use crate::error::CliError;

/// An existing topic as the user names it.
#[derive(Clone, Debug)]
pub(crate) struct TopicArg {
    /// The topic that is meant, once [`Self::resolve`] has succeeded.
    pub(crate) name: TopicName,
    /// Set if the text is no topic name, and so can only be a key.
    key: Option<Key>,
}

#[derive(Clone, Debug)]
struct Key {
    text: String,
    /// Why it is no topic name.
    reason: String,
}

impl FromStr for TopicArg {
    type Err = TopicNameError;

    fn from_str(text: &str) -> Result<Self, TopicNameError> {
        match TopicName::new(text) {
            Ok(name) => Ok(Self { name, key: None }),
            Err(error) if text.is_empty() => Err(error),
            Err(error) => {
                let key = Key { text: text.to_owned(), reason: error.to_string() };
                Ok(Self { name: TopicName::new(&topic_of_key(text))?, key: Some(key) })
            }
        }
    }
}

impl TopicArg {
    /// Returns the topic. Asks the cluster about a key, because the topic of an AMQP queue can have the same name.
    pub(crate) async fn resolve(&self, admin: &Admin) -> Result<TopicName, CliError> {
        let Some(key) = &self.key else { return Ok(self.name.clone()) };
        let is_stream = match admin.describe_topic(self.name.as_str()).await {
            Ok(found) => found.topic.stream.is_some(),
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => false,
            Err(error) => return Err(error.into()),
        };
        if !is_stream {
            return Err(CliError::Usage(format!("no Redis stream has the key '{self}', and {}", key.reason)));
        }
        Ok(self.name.clone())
    }
}

impl fmt::Display for TopicArg {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(f, "{}", key.text.escape_debug()),
            None => write!(f, "{}", self.name),
        }
    }
}
