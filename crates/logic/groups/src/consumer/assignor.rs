//! Assignors: distribute partitions among members where the server assigns. They are pure functions of members and
//! partitions.
//!
//! | name | what it does |
//! |---|---|
//!  `range` | topic by topic, consecutive partitions to each member |
//!  `roundrobin` | all partitions in order, one to each member in turn |
//!  `sticky` | balanced, with as few moves as possible |
//!  `cooperative-sticky` | the same, under the name that Kafka's clients use for it |
//!
//! With every assignor, a partition that moves stays unassigned until its holder has released it. Members continue to
//! read while they join, so two members would otherwise read the partition, and commits of the old one could overwrite
//! those of the new one.
//!
//! Invariants: a partition is assigned to at most one member, and only to one that reads its topic; all partitions of a
//! topic that is read are assigned, except those withheld; equal input gives equal output.

mod stateless;
mod sticky;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use highwater_types::{PartitionId, TopicId, TopicPartition, codes, names};

use crate::planted::{Bug, is_planted};

/// A member as an assignor sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reader<'a> {
    /// The topics that it reads, sorted.
    pub topics: &'a [TopicId],
    /// The partitions that it has had until now. A sticky assignor leaves them with it where possible.
    pub claims: Vec<TopicPartition>,
    /// The partitions that it may still be reading. No other member gets them until it has released them.
    pub holds: Vec<TopicPartition>,
}

/// A way to assign partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Topic by topic, consecutive partitions to each member.
    Range,
    /// All partitions in order, one to each member in turn.
    RoundRobin,
    /// Balanced, with as few moves as possible.
    Sticky,
    /// The same as `Sticky`, under the name for members that continue to read during a rebalance.
    CooperativeSticky,
}

names! { Assignor {
    Range = "range", RoundRobin = "roundrobin", Sticky = "sticky", CooperativeSticky = "cooperative-sticky",
} }

impl Assignor {
    /// Returns the sorted partitions of each reader, in the order of the readers. A topic that is missing in
    /// `partitions` has none.
    pub fn assign(self, readers: &[Reader<'_>], partitions: &BTreeMap<TopicId, u32>) -> Vec<Vec<TopicPartition>> {
        let mut given = self.target(readers, partitions);
        if !is_planted(Bug::GivenBeforeReleased) {
            withhold(&mut given, readers);
        }
        given
    }

    /// Returns the target assignment, in which nothing is withheld.
    fn target(self, readers: &[Reader<'_>], partitions: &BTreeMap<TopicId, u32>) -> Vec<Vec<TopicPartition>> {
        let mut given = match self {
            Self::Range => stateless::range(readers, partitions),
            Self::RoundRobin => stateless::round_robin(readers, partitions),
            Self::Sticky | Self::CooperativeSticky => sticky::assign(readers, partitions),
        };
        given.iter_mut().for_each(|partitions| partitions.sort_unstable());
        given
    }
}

/// An assignor that members of Kafka's consumer protocol can name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServerAssignor {
    /// The same as [`Assignor::Sticky`].
    Uniform,
    /// The same as [`Assignor::Range`].
    Range,
}

names! { ServerAssignor { Uniform = "uniform", Range = "range", } }
codes! { ServerAssignor { Uniform = 0, Range = 1 } }

impl ServerAssignor {
    /// Returns the sorted partitions of each reader. Nothing is withheld.
    pub(crate) fn target(self, readers: &[Reader<'_>], counts: &BTreeMap<TopicId, u32>) -> Vec<Vec<TopicPartition>> {
        match self {
            Self::Uniform => Assignor::Sticky.target(readers, counts),
            Self::Range => Assignor::Range.target(readers, counts),
        }
    }
}

/// Removes from each reader the partitions that another reader may still be reading.
fn withhold(given: &mut [Vec<TopicPartition>], readers: &[Reader<'_>]) {
    // The holder of each partition. `None` when several readers claim to hold it: then it stays unassigned until only
    // one does.
    let mut holders: BTreeMap<TopicPartition, Option<usize>> = BTreeMap::new();
    for (number, reader) in readers.iter().enumerate() {
        for held in &reader.holds {
            holders
                .entry(*held)
                .and_modify(|holder| *holder = holder.filter(|known| *known == number))
                .or_insert(Some(number));
        }
    }
    for (number, partitions) in given.iter_mut().enumerate() {
        partitions.retain(|partition| holders.get(partition).is_none_or(|holder| *holder == Some(number)));
    }
}

fn partitions_of(topic: TopicId, count: u32) -> impl Iterator<Item = TopicPartition> {
    (0..count).map(move |number| TopicPartition { topic, partition: PartitionId::new(number) })
}

/// Returns the numbers of the readers of one topic.
fn readers_of(readers: &[Reader<'_>], topic: TopicId) -> Vec<usize> {
    let reads = |(_, reader): &(usize, &Reader<'_>)| reader.topics.binary_search(&topic).is_ok();
    readers.iter().enumerate().filter(reads).map(|(number, _)| number).collect()
}
