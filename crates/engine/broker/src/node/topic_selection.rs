//! The topics whose settings concern a periodic task. Few do, so the task must not visit all topics in each round.

use std::collections::BTreeSet;

use highwater_metadata::{MetadataImage, TopicSettings};
use highwater_types::{LogIndex, TopicId};

#[derive(Debug, Default)]
pub(super) struct TopicSelection {
    revision: Option<LogIndex>,
    topics: BTreeSet<TopicId>,
}

impl TopicSelection {
    /// Returns the topics that are wanted. The answers of `is_wanted` may change only with the image, and not with the
    /// creation of a topic.
    pub(super) fn of(
        &mut self,
        image: &MetadataImage,
        is_wanted: impl Fn(&TopicSettings) -> bool,
    ) -> &BTreeSet<TopicId> {
        match image.only_created_since(std::mem::replace(&mut self.revision, image.revision())) {
            Some(new) => self.topics.extend(new.filter(|topic| is_wanted(&topic.settings)).map(|topic| topic.id)),
            None => self.topics = image.topics().filter(|it| is_wanted(&it.settings)).map(|topic| topic.id).collect(),
        }
        &self.topics
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use highwater_metadata::{MetadataRecord, Topic};
    use highwater_types::TopicName;

    use super::*;

    #[test]
    fn each_topic_is_visited_once_until_something_else_changes() {
        let (mut image, mut selection, visits) = (MetadataImage::default(), TopicSelection::default(), Cell::new(0));
        let mut select = |image: &MetadataImage| {
            let is_wanted = |_: &TopicSettings| {
                visits.set(visits.get() + 1);
                true
            };
            (selection.of(image, is_wanted).len(), visits.take())
        };
        let id = |number: usize| TopicId::from_bytes((number as u128).to_le_bytes());
        for number in 1..=2_500 {
            let name = TopicName::new(&format!("t{number}")).unwrap();
            let (created_at, partitions, settings, origin, creator) = Default::default();
            let topic = Topic {
                mirrored: None,
                wanted_replicas: None,
                id: id(number),
                name,
                created_at,
                replicas: 1,
                partitions,
                settings,
                origin,
                creator,
            };
            image.replay_entry(LogIndex::new(number as u64), &[MetadataRecord::TopicCreated(topic)]);
            assert_eq!([select(&image), select(&image)], [(number, 1), (number, 0)]);
        }
        for seen in 1..=2_500 {
            let listed = image.only_created_since(Some(LogIndex::new(seen as u64))).map(Iterator::count);
            assert!(listed.is_none_or(|listed| listed == 2_500 - seen), "{listed:?} since {seen}");
        }
        image.replay_entry(LogIndex::new(2_501), &[MetadataRecord::TopicDeleted { topic: id(7) }]);
        assert_eq!([select(&image), select(&image)], [(2_499, 2_499), (2_499, 0)]);
    }
}
