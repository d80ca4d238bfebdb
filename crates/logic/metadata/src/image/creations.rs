//! The topics that the latest entries have created, if they have changed nothing else that concerns topics.
//!
//! Why: a program may declare ten thousand durable queues one after the other. Whoever follows the image would otherwise
//! compare all topics after each of them.

use std::sync::Arc;

use highwater_types::{LogIndex, TopicId};

use super::MetadataImage;
use crate::record::MetadataRecord;
use crate::topic::Topic;

/// The number of creations at which the list begins again.
const LISTED_MAX: usize = 1_000;

#[derive(Clone, Debug, Default, Eq)]
pub(super) struct Creations {
    /// The revision after which the list is complete.
    since: Option<LogIndex>,
    topics: Arc<Vec<(LogIndex, TopicId)>>,
}

/// The way in which an image came about is no part of its value, and no snapshot has it.
impl PartialEq for Creations {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Creations {
    pub(super) fn note(&mut self, index: LogIndex, records: &[MetadataRecord]) {
        for record in records.iter().filter(|record| !matches!(record, MetadataRecord::Topology(_))) {
            match record {
                MetadataRecord::TopicCreated(topic) if self.since.is_some() && self.topics.len() < LISTED_MAX => {
                    Arc::make_mut(&mut self.topics).push((index, topic.id));
                }
                _ => *self = Self { since: Some(index), topics: Arc::default() },
            }
        }
    }
}

impl MetadataImage {
    /// Returns the topics that were created after a revision. Returns `None` unless it is certain that all other topics and
    /// all nodes are unchanged since then.
    pub fn only_created_since(&self, revision: Option<LogIndex>) -> Option<impl Iterator<Item = &Arc<Topic>>> {
        let revision = revision.filter(|revision| Some(*revision) <= self.revision)?;
        let newer = self.creations.topics.iter().skip_while(move |(index, _)| *index <= revision);
        (self.creations.since? <= revision).then(|| newer.filter_map(|(_, topic)| self.topic_by_id(*topic)))
    }
}
