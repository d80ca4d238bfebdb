//! The partitions that a consumer group reads, from which its lag follows.

use std::collections::BTreeMap;

use highwater_types::{Offset, PartitionId, TopicId, TopicName, TopicPartition};

use super::consumer_protocol::{CONSUMERS, read_assignment};
use super::{Assignment, Group, ProtocolType};

impl Assignment {
    /// Returns its partitions. There are none if the members are not consumers, such as the workers of Kafka Connect.
    pub fn resolve(
        &self,
        kind: Option<&ProtocolType>,
        id_of: impl Fn(&TopicName) -> Option<TopicId>,
    ) -> Vec<TopicPartition> {
        let by_name = match self {
            Self::Partitions(partitions) => return partitions.clone(),
            Self::Opaque(bytes) if kind.is_some_and(|kind| kind.as_str() == CONSUMERS) => {
                read_assignment(bytes).unwrap_or_default().0
            }
            Self::Opaque(_) => return Vec::new(),
        };
        let mut partitions = Vec::new();
        for (name, numbers) in by_name {
            let Some(topic) = TopicName::new(&name).ok().and_then(|name| id_of(&name)) else { continue };
            let numbers = numbers.into_iter().filter_map(|number| u32::try_from(number).ok());
            partitions.extend(numbers.map(|number| TopicPartition { topic, partition: PartitionId::new(number) }));
        }
        partitions
    }
}

impl Group {
    /// Returns the partitions that are assigned to a member or have a committed offset, each with that offset.
    pub fn positions(&self, id_of: impl Fn(&TopicName) -> Option<TopicId>) -> BTreeMap<TopicPartition, Option<Offset>> {
        let kind = self.protocol_type.as_ref();
        let assigned = self.members.iter().flat_map(|member| member.assignment.resolve(kind, &id_of));
        let mut positions: BTreeMap<_, _> = assigned.map(|at| (at, None)).collect();
        positions.extend(self.offsets.iter().map(|(at, committed)| (at, Some(committed.offset))));
        positions
    }
}
