//! The share groups of a coordinator, as their records build them. A snapshot is a list of such records.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use highwater_types::wire::{DecodeError, Field, Fields, put};
use highwater_types::{TopicId, TopicName};

use super::record::{Change, Member, Record};
use crate::consumer::command::GroupState;
use crate::consumer::{GroupId, MemberId};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Group {
    pub(super) epoch: i32,
    pub(super) members: BTreeMap<MemberId, Member>,
    /// The topics in which the group may have queues.
    pub(super) topics: BTreeSet<TopicId>,
    /// Follows from the members. Each list is sorted.
    pub(super) subscribers: BTreeMap<TopicName, Vec<MemberId>>,
}

impl Group {
    pub(super) fn state(&self) -> GroupState {
        if self.members.is_empty() { GroupState::Empty } else { GroupState::Stable }
    }

    fn set(&mut self, member: &Member) {
        self.remove(&member.id);
        for topic in &member.topics {
            let subscribers = self.subscribers.entry(topic.clone()).or_default();
            subscribers.insert(subscribers.partition_point(|id| *id < member.id), member.id.clone());
        }
        self.members.insert(member.id.clone(), member.clone());
    }

    fn remove(&mut self, member: &MemberId) {
        for topic in self.members.remove(member).into_iter().flat_map(|removed| removed.topics) {
            let mut others = self.subscribers.remove(&topic).unwrap_or_default();
            others.retain(|id| id != member);
            self.subscribers.extend((!others.is_empty()).then_some((topic, others)));
        }
    }
}

/// Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ShareImage {
    pub(super) groups: Arc<BTreeMap<GroupId, Arc<Group>>>,
}

impl ShareImage {
    pub(crate) fn has(&self, group: &GroupId) -> bool {
        self.groups.contains_key(group)
    }

    pub(crate) fn replay(&mut self, record: &Record) {
        let groups = Arc::make_mut(&mut self.groups);
        let group = Arc::make_mut(groups.entry(record.group.clone()).or_default());
        group.epoch = record.epoch;
        match &record.change {
            Change::MemberSet(member) => group.set(member),
            Change::MemberRemoved { member } => group.remove(member),
            Change::TopicsAdded { topics } => group.topics.extend(topics),
            Change::TopicsRemoved { topics } => group.topics.retain(|topic| !topics.contains(topic)),
            Change::Deleted => drop(groups.remove(&record.group)),
        }
    }

    pub(crate) fn remove_topic(&mut self, topic: TopicId) {
        for group in Arc::make_mut(&mut self.groups).values_mut().filter(|group| group.topics.contains(&topic)) {
            Arc::make_mut(group).topics.remove(&topic);
        }
    }
}

impl Field for ShareImage {
    fn write(&self, number: u32, out: &mut Vec<u8>) {
        for (id, group) in self.groups.iter() {
            let topics = Change::TopicsAdded { topics: group.topics.iter().copied().collect() };
            for change in group.members.values().cloned().map(Change::MemberSet).chain([topics]) {
                put(number, &Record { group: id.clone(), epoch: group.epoch, change }, out);
            }
        }
    }

    fn read(fields: &Fields<'_>, number: u32) -> Result<Self, DecodeError> {
        let mut image = Self::default();
        Vec::read(fields, number)?.iter().for_each(|record| image.replay(record));
        Ok(image)
    }
}
