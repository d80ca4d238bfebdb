//! The schedules of a cluster, by their topics and names.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use highwater_types::{PartitionId, TopicName, UserName};
use rpds::RedBlackTreeMapSync;

use super::Schedule;

/// All schedules. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedules {
    topics: RedBlackTreeMapSync<TopicName, Arc<TopicSchedules>>,
    bytes: usize,
    /// The part of these bytes of each owner.
    owner_bytes: RedBlackTreeMapSync<UserName, usize>,
}

/// The schedules of a topic. Its `Arc` is replaced whenever one of them changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TopicSchedules {
    by_name: RedBlackTreeMapSync<String, Arc<Schedule>>,
    /// The number of schedules of each partition that has some.
    counts: BTreeMap<PartitionId, usize>,
}

impl TopicSchedules {
    pub fn get(&self, name: &str) -> Option<&Arc<Schedule>> {
        self.by_name.get(name)
    }

    /// Returns the schedules whose names follow this one, sorted by name.
    pub fn after(&self, name: &str) -> impl Iterator<Item = &Arc<Schedule>> + use<'_> {
        let names = (Bound::Excluded(name.to_owned()), Bound::Unbounded);
        self.by_name.range::<String, _>(names).map(|(_, schedule)| schedule)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<Schedule>> {
        self.by_name.values()
    }

    /// Returns the partitions that have schedules.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.counts.keys().copied()
    }
}

impl Schedules {
    pub fn is_empty(&self) -> bool {
        self.topics.is_empty()
    }

    pub fn get(&self, topic: &TopicName, name: &str) -> Option<&Arc<Schedule>> {
        self.topics.get(topic)?.get(name)
    }

    pub fn of_topic(&self, topic: &TopicName) -> Option<&Arc<TopicSchedules>> {
        self.topics.get(topic)
    }

    /// Returns the topics that have schedules, sorted by name.
    pub fn topics(&self) -> impl Iterator<Item = (&TopicName, &Arc<TopicSchedules>)> {
        self.topics.iter()
    }

    /// Returns all schedules, sorted by topic and name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<Schedule>> {
        self.topics.values().flat_map(|schedules| schedules.iter())
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn bytes_of(&self, owner: &UserName) -> usize {
        self.owner_bytes.get(owner).copied().unwrap_or(0)
    }

    pub(crate) fn set(&mut self, schedule: &Arc<Schedule>) {
        self.remove(&schedule.topic, &schedule.name);
        let mut of_topic = self.topics.get(&schedule.topic).map(|it| TopicSchedules::clone(it)).unwrap_or_default();
        of_topic.by_name.insert_mut(schedule.name.clone(), Arc::clone(schedule));
        *of_topic.counts.entry(schedule.partition).or_default() += 1;
        self.topics.insert_mut(schedule.topic.clone(), Arc::new(of_topic));
        self.count(schedule, usize::saturating_add);
    }

    pub(crate) fn remove(&mut self, topic: &TopicName, name: &str) {
        let Some(schedule) = self.get(topic, name).cloned() else { return };
        let mut of_topic = self.topics.get(topic).map(|it| TopicSchedules::clone(it)).unwrap_or_default();
        of_topic.by_name.remove_mut(name);
        of_topic.counts.entry(schedule.partition).and_modify(|count| *count -= 1);
        of_topic.counts.retain(|_, count| *count > 0);
        if of_topic.by_name.is_empty() {
            self.topics.remove_mut(topic);
        } else {
            self.topics.insert_mut(topic.clone(), Arc::new(of_topic));
        }
        self.count(&schedule, usize::saturating_sub);
    }

    pub(crate) fn remove_topic(&mut self, topic: &TopicName) {
        let Some(of_topic) = self.topics.get(topic).cloned() else { return };
        self.topics.remove_mut(topic);
        of_topic.iter().for_each(|schedule| self.count(schedule, usize::saturating_sub));
    }

    fn count(&mut self, schedule: &Schedule, step: fn(usize, usize) -> usize) {
        self.bytes = step(self.bytes, schedule.bytes());
        let Some(owner) = &schedule.owner else { return };
        match step(self.bytes_of(&owner.user), schedule.bytes()) {
            0 => drop(self.owner_bytes.remove_mut(&owner.user)),
            bytes => self.owner_bytes.insert_mut(Arc::clone(&owner.user), bytes),
        }
    }
}
