//! Selects the topics to follow, and discovers new ones.
//!
//! Owns: the periodic check, as a future that is polled with the readers; it has no task.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::task::{Context, Poll};

use futures_util::future::{BoxFuture, FutureExt};
use highwater_types::{ErrorCode, TopicName};
use wildmatch::WildMatch;

use super::config::BroadcastBuilder;
use crate::position::Position;
use crate::reader::{ReadError, Reader};
use crate::topic_metadata::discover;

/// Checks for topics that match and are not followed yet.
pub(super) struct TopicDiscovery {
    settings: BroadcastBuilder,
    search: BoxFuture<'static, Vec<Reader>>,
}

impl TopicDiscovery {
    pub(super) fn new(settings: BroadcastBuilder) -> Self {
        Self { settings, search: std::future::pending().boxed() }
    }

    /// Restarts the check for all topics except these.
    pub(super) fn restart(&mut self, followed: &BTreeSet<TopicName>) {
        let (settings, followed) = (self.settings.clone(), followed.clone());
        let interval = settings.client.shared.topics_refresh;
        let search = async move { discover(interval, || open_readers(&settings, &followed, Position::Start)).await };
        self.search = search.boxed();
    }

    /// Returns readers for the topics that were found. Afterwards [`TopicDiscovery::restart`] must be called.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Poll<Vec<Reader>> {
        Pin::new(&mut self.search).poll(context)
    }
}

/// Opens readers for all matching topics that are not followed yet.
pub(super) async fn open_readers(
    settings: &BroadcastBuilder,
    followed: &BTreeSet<TopicName>,
    from: Position,
) -> Result<Vec<Reader>, ReadError> {
    let topics = settings.client.admin().list_topics().await.map_err(ReadError::Topics)?;
    let selection = Selection::new(&settings.topics, &settings.patterns);
    let is_new = |name: &str| selection.matches(name) && !followed.iter().any(|known| known.as_str() == name);
    let mut readers = Vec::new();
    for topic in topics.iter().filter(|topic| is_new(&topic.name)) {
        match settings.reader(&topic.name, from).build().await {
            Ok(reader) => readers.push(reader),
            // The topic was deleted after it was listed.
            Err(error) if error.code() == Some(ErrorCode::UnknownTopic) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(readers)
}

/// The names and patterns of a broadcast.
struct Selection<'a> {
    names: &'a [String],
    patterns: Vec<WildMatch>,
}

impl<'a> Selection<'a> {
    fn new(names: &'a [String], patterns: &[String]) -> Self {
        Self { names, patterns: patterns.iter().map(|pattern| WildMatch::new(pattern)).collect() }
    }

    fn matches(&self, name: &str) -> bool {
        self.names.iter().any(|known| known == name) || self.patterns.iter().any(|pattern| pattern.matches(name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_match_by_name_or_by_pattern() {
        let (names, patterns) = (["orders".to_owned()], ["user.*".to_owned(), "shard-?".to_owned()]);
        let selection = Selection::new(&names, &patterns);
        for name in ["orders", "user.", "user.signed_up", "shard-7"] {
            assert!(selection.matches(name), "{name}");
        }
        for name in ["orders2", "users", "a.user.b", "shard-17", "shard-", ""] {
            assert!(!selection.matches(name), "{name}");
        }
    }
}
