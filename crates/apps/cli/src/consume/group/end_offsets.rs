//! The end offsets of a consumer group's member that reads only the records that exist when it starts.
//!
//! Invariant: no record beyond these offsets is printed or committed; the group's next reader starts there.

use std::collections::BTreeMap;

use highwater_client::{
    Admin, ConsumeError, Consumer, Offset, PartitionId, Position, RequestError, TopicPartitionName,
};
use highwater_types::TopicName;

/// After this many polls without partitions in a stable group, the member is done: the group has none for it.
const POLLS_WITHOUT_PARTITIONS_MAX: u32 = 30;

/// The end offsets of the partitions of a topic, as they were at the start.
#[derive(Debug)]
pub(super) struct EndOffsets {
    topic: TopicName,
    ends: BTreeMap<PartitionId, Offset>,
    polls_without_partitions: u32,
}

impl EndOffsets {
    /// Looks up the current end offset of each of `partitions`.
    pub(super) async fn now(
        admin: &Admin,
        topic: &TopicName,
        partitions: impl Iterator<Item = PartitionId>,
    ) -> Result<Self, RequestError> {
        let positions: Vec<_> = partitions.map(|partition| (partition, Position::End)).collect();
        let found = admin.lookup_offsets(topic.as_str(), &positions).await?;
        let ends = found.into_iter().map(|found| (found.partition, found.until)).collect();
        Ok(Self { topic: topic.clone(), ends, polls_without_partitions: 0 })
    }

    /// Returns whether a record is beyond the end of its partition. Partitions that were added later have no end, so
    /// all their records are.
    pub(super) fn is_beyond(&self, partition: PartitionId, offset: Offset) -> bool {
        self.ends.get(&partition).is_none_or(|end| offset >= *end)
    }

    /// Returns whether the member has read all of its partitions to their ends.
    pub(super) fn are_reached(&mut self, consumer: &Consumer) -> bool {
        let mut partitions = consumer.assignment();
        partitions.retain(|name| name.topic == self.topic);
        if partitions.is_empty() {
            self.polls_without_partitions += u32::from(consumer.generation().is_some());
            return self.polls_without_partitions >= POLLS_WITHOUT_PARTITIONS_MAX;
        }
        self.polls_without_partitions = 0;
        partitions.iter().all(|name| {
            let position = consumer.position(self.topic.as_str(), name.partition);
            position.is_some_and(|position| self.is_beyond(name.partition, position))
        })
    }

    /// Seeks back to a record beyond the end, and pauses its partition.
    pub(super) async fn stop_at(
        &self,
        consumer: &mut Consumer,
        partition: PartitionId,
        offset: Offset,
    ) -> Result<(), ConsumeError> {
        let name = TopicPartitionName::new(self.topic.clone(), partition);
        let stopped = match consumer.seek(self.topic.as_str(), partition, offset).await {
            Ok(_) => consumer.pause(&[name]),
            Err(error) => Err(error),
        };
        match stopped {
            // The partition now belongs to another member, which continues from the committed offset.
            Err(ConsumeError::NotAssigned { .. }) => Ok(()),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_came_after_the_start_is_beyond_the_end() {
        let offset = |number| Offset::new(number).unwrap();
        let ends = BTreeMap::from([(PartitionId::new(0), offset(10))]);
        let ends = EndOffsets { topic: TopicName::new("t").unwrap(), ends, polls_without_partitions: 0 };
        assert!(!ends.is_beyond(PartitionId::new(0), offset(9)));
        assert!(ends.is_beyond(PartitionId::new(0), offset(10)));
        assert!(ends.is_beyond(PartitionId::new(1), offset(0)), "a partition that was added later");
    }
}
