//! Finds the changes of topics that the engine has to know: deletions, and new partitions.

use std::collections::{BTreeMap, BTreeSet};

use highwater_groups::consumer::{Command, GroupsImage};
use highwater_metadata::MetadataImage;
use highwater_types::{LogIndex, TopicId};

/// The topics as last seen, to find the changes that the engine has to know.
pub(super) struct Topics {
    revision: Option<LogIndex>,
    counts: BTreeMap<TopicId, u32>,
    /// Topics that were deleted.
    gone: BTreeSet<TopicId>,
}

impl Topics {
    pub(super) fn of(image: &MetadataImage) -> Self {
        Self { revision: image.revision(), counts: counts(image), gone: BTreeSet::new() }
    }

    /// Returns the changes since the last call. Images only get newer, so a topic that is missing now is deleted for
    /// good.
    pub(super) fn follow(&mut self, image: &MetadataImage) -> Vec<Command> {
        if let Some(created) = image.only_created_since(std::mem::replace(&mut self.revision, image.revision())) {
            self.counts.extend(created.map(|topic| (topic.id, topic.partition_count())));
            return Vec::new();
        }
        let before = std::mem::replace(&mut self.counts, counts(image));
        let gone: Vec<TopicId> = before.keys().filter(|topic| !self.counts.contains_key(topic)).copied().collect();
        self.gone.extend(&gone);
        let is_grown = |(topic, count): &(&TopicId, &u32)| before.get(topic).is_some_and(|before| before != *count);
        let grown = self.counts.iter().filter(is_grown).map(|(topic, _)| Command::TopicGrown { topic: *topic });
        let deleted = gone.into_iter().map(|topic| Command::TopicDeleted { topic });
        deleted.chain(grown).collect()
    }

    /// Returns the deleted topics in which consumer groups still have offsets, and forgets all other deleted topics.
    pub(super) fn deleted_of(&mut self, image: &MetadataImage, groups: &GroupsImage) -> Vec<Command> {
        drop(self.follow(image));
        let offsets = groups.groups().flat_map(|(_, group)| group.offsets.iter());
        let read: BTreeSet<TopicId> = offsets.map(|(at, _)| at.topic).collect();
        self.gone.retain(|topic| read.contains(topic));
        self.gone.iter().map(|topic| Command::TopicDeleted { topic: *topic }).collect()
    }
}

fn counts(image: &MetadataImage) -> BTreeMap<TopicId, u32> {
    image.topics().map(|topic| (topic.id, topic.partition_count())).collect()
}

#[cfg(test)]
mod tests {
    use highwater_groups::consumer::{CommittedOffset, GroupId, GroupRecord};
    use highwater_metadata::{MetadataRecord, Topic, TopicSettings};
    use highwater_types::{LogIndex, Offset, PartitionId, Timestamp, TopicName, TopicPartition};

    use super::*;

    #[test]
    fn a_deletion_is_told_at_each_term_until_no_group_has_offsets_there() {
        let id = TopicId::from_bytes([7; 16]);
        let topic = Topic {
            id,
            name: TopicName::new("orders").unwrap(),
            created_at: Timestamp::default(),
            replicas: 1,
            partitions: Vec::new(),
            settings: TopicSettings::default(),
            origin: None,
            mirrored: None,
            wanted_replicas: None,
            creator: None,
        };
        let mut image = MetadataImage::default();
        image.replay_entry(LogIndex::new(1), &[MetadataRecord::TopicCreated(topic)]);
        let mut topics = Topics::of(&image);
        let committed = CommittedOffset {
            offset: Offset::ZERO,
            leader_epoch: None,
            metadata: String::new(),
            committed_at: Timestamp::default(),
            expires_at: None,
        };
        let (group, at) =
            (GroupId::new("readers").unwrap(), TopicPartition { topic: id, partition: PartitionId::new(0) });
        let offsets = vec![(at, committed)];
        let mut groups = GroupsImage::default();
        groups.replay(&GroupRecord::OffsetsCommitted { group, committed_at: Timestamp::default(), offsets });
        assert!(topics.deleted_of(&image, &groups).is_empty());
        image.replay_entry(LogIndex::new(2), &[MetadataRecord::TopicDeleted { topic: id }]);
        // First the deletion happened while no node led; then the command was not committed and another term began.
        for _ in 0..2 {
            assert_eq!(topics.deleted_of(&image, &groups), [Command::TopicDeleted { topic: id }]);
        }
        groups.replay(&GroupRecord::TopicDeleted { topic: id });
        assert!(topics.deleted_of(&image, &groups).is_empty());
    }
}
