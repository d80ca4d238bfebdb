//! A member's subscription: topics by name and by pattern, matched against the topics of the cluster.

use std::collections::BTreeSet;

use highwater_api_core::error::{ApiError, Result};
use highwater_metadata::{MetadataImage, is_internal};
use highwater_proto::v1;
use highwater_types::{TopicId, TopicName};
use wildmatch::WildMatch;

/// The maximum number of names and patterns together.
const NAMES_MAX: usize = 10_000;

/// The topics that a member reads.
#[derive(Clone, Debug)]
pub(super) struct Subscription {
    topics: BTreeSet<TopicName>,
    patterns: Vec<WildMatch>,
}

impl Subscription {
    pub(super) fn of(subscription: v1::Subscription) -> Result<Self> {
        let v1::Subscription { topics, patterns } = subscription;
        if topics.is_empty() && patterns.is_empty() {
            return Err(ApiError::invalid("the session must name a topic or a pattern to read"));
        }
        if topics.len() + patterns.len() > NAMES_MAX {
            return Err(ApiError::invalid(format!("the session exceeds the limit of {NAMES_MAX} topics and patterns")));
        }
        let topics = topics.iter().map(|topic| Ok(TopicName::new(topic)?)).collect::<Result<BTreeSet<_>>>()?;
        if let Some(internal) = topics.iter().find(|topic| is_internal(topic)) {
            return Err(ApiError::invalid(format!("topic '{internal}' is internal and cannot be read")));
        }
        Ok(Self { topics, patterns: patterns.iter().map(|pattern| WildMatch::new(pattern)).collect() })
    }

    /// Returns the ids of the matching topics, sorted.
    pub(super) fn topics(&self, image: &MetadataImage) -> Vec<TopicId> {
        let matches = |name: &TopicName| {
            self.topics.contains(name) || self.patterns.iter().any(|pattern| pattern.matches(name.as_str()))
        };
        let wanted = image.topics().filter(|topic| !topic.is_internal() && matches(&topic.name));
        let mut topics: Vec<_> = wanted.map(|topic| topic.id).collect();
        topics.sort_unstable();
        topics
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_that_reads_nothing_or_the_servers_own_is_refused() {
        let of = |topics: &[&str], patterns: &[&str]| {
            let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
            Subscription::of(v1::Subscription { topics: owned(topics), patterns: owned(patterns) })
        };
        assert!(of(&[], &[]).is_err());
        assert!(of(&["__groups"], &[]).is_err());
        assert!(of(&["no spaces"], &[]).is_err());
        assert!(of(&["__debezium-heartbeat"], &[]).is_ok());
        let subscription = of(&["orders"], &["order.*"]).unwrap();
        let matched = |name: &str| subscription.patterns.iter().any(|pattern| pattern.matches(name));
        assert!(matched("order.placed") && matched("order.placed.v2"));
        assert!(!matched("orders") && !matched("reorder.placed"));
    }
}
