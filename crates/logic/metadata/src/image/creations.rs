//! The topics that the latest entries have created, if they have changed nothing else that concerns topics.
//!
//! Why: a program may declare ten thousand durable queues one after the other. Whoever follows the image would otherwise
//! compare all topics after each of them.

use std::sync::Arc;

use highwater_types::{LogIndex, TopicId};

use super::MetadataImage;
use crate::record::MetadataRecord;
use crate::topic::Topic;

/// The number of creations at which the older half of the list is dropped.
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
        for record in records
            .iter()
            .filter(|record| !matches!(record, MetadataRecord::Topology(_) | MetadataRecord::SqsQueueSet(_)))
        {
            match record {
                MetadataRecord::TopicCreated(topic) if self.since.is_some() => {
                    let topics = Arc::make_mut(&mut self.topics);
                    if topics.len() == LISTED_MAX {
                        self.since = topics.drain(..LISTED_MAX / 2).next_back().map(|(index, _)| index);
                    }
                    topics.push((index, topic.id));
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
        let topics = &self.creations.topics;
        let newer = topics.iter().skip(topics.partition_point(|(index, _)| *index <= revision));
        (self.creations.since.or(self.revision)? <= revision)
            .then(|| newer.filter_map(|(_, topic)| self.topic_by_id(*topic)))
    }
}
