//! The members and the lag of all consumer groups. The asking node sends the ends of partitions, and each node counts the
//! groups that it coordinates.
//!
//! The asking node keeps the last answer, and uses it again while neither the groups nor the ends of their topics have
//! changed. So regular questions about idle groups cause the same traffic for any number of them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use highwater_metadata::MetadataImage;
use highwater_proto::internal::v1::{DescribeReplicas, LedGroup, LedPartition, ReplicasDescribed};
use highwater_types::{FeatureLevel, NodeId, Offset, TopicId, TopicPartition};
use prost::Message;

use super::known_counts::digest_of;
use super::{ClusterDescription, PartitionCounts, of_each, wire};
use crate::coordinator;

type Ends = BTreeMap<TopicId, Vec<LedPartition>>;

/// The last answer of a node, and the digests of what it follows from.
#[derive(Debug, Default)]
pub(super) struct KnownGroups {
    groups_digest: Option<u64>,
    ends_digest: u64,
    read_topics: Vec<Bytes>,
    counts: Vec<LedGroup>,
}

/// The counts of the consumer groups of a cluster.
#[derive(Debug)]
pub struct GroupCounts {
    pub groups: Vec<LedGroup>,
    /// False if a coordinator has no leader, or its leader has not answered.
    pub is_complete: bool,
}

/// The groups of one node.
struct Answer {
    groups: Vec<LedGroup>,
    /// The number of coordinators that it leads; `None` if it is too old to tell.
    coordinators: Option<u32>,
}

/// All that the counts of a group depend on, except for the ends of partitions.
#[derive(Hash)]
struct Group {
    name: String,
    members: usize,
    positions: BTreeMap<TopicPartition, Option<Offset>>,
}

impl Group {
    fn count(self, ends: &HashMap<TopicPartition, PartitionCounts>, metadata: &MetadataImage) -> LedGroup {
        let mut lags = BTreeMap::<TopicId, u64>::new();
        for (at, committed) in self.positions {
            let Some(led) = ends.get(&at) else { continue };
            let next = committed.unwrap_or(led.held.start);
            *lags.entry(at.topic).or_default() += led.holes.records_from(led.held, next);
        }
        let named = |(topic, lag)| Some((metadata.topic_by_id(topic)?.name.to_string(), lag));
        LedGroup {
            group: self.name,
            members: u32::try_from(self.members).unwrap_or(u32::MAX),
            lag_records: lags.into_iter().filter_map(named).collect(),
        }
    }
}

impl ClusterDescription {
    /// Returns the counts of all consumer groups, with their lag in these partitions.
    pub async fn count_groups(&self, partitions: HashMap<TopicPartition, PartitionCounts>) -> GroupCounts {
        let (own, own_coordinators) = self.led_groups();
        let own = Answer { groups: self.count(own, &partitions), coordinators: Some(own_coordinators) };
        let mut ends = Ends::new();
        for (id, counts) in partitions {
            let end = PartitionCounts { queues: Vec::new(), ..counts }.into_wire(id);
            ends.entry(id.topic).or_default().push(end);
        }
        let others = self.others();
        self.known_groups.keep_only(&others);
        let mut answers = of_each(others, |node| self.groups_of(node, &ends)).await;
        answers.push(own);
        let image = self.router.image();
        let is_complete = match answers.iter().map(|answer| answer.coordinators).sum::<Option<u32>>() {
            Some(led) => coordinator::topic(&image).is_none_or(|topic| led == topic.partition_count()),
            None => answers.len() == image.nodes().count(),
        };
        GroupCounts { groups: answers.into_iter().flat_map(|answer| answer.groups).collect(), is_complete }
    }

    /// Sends a node only the ends of the topics that its groups read, if it can name them.
    async fn groups_of(&self, node: NodeId, ends: &Ends) -> Option<Answer> {
        if self.router.image().feature_level() < FeatureLevel::AUTOPILOT {
            let all = ends.values().flatten().cloned().collect();
            let answer = self.ask_for_groups(node, all).await?;
            return Some(Answer { groups: answer.led_groups, coordinators: answer.led_coordinators });
        }
        let known = self.known_groups.of(node);
        let request = DescribeReplicas {
            only_node: true,
            with_read_topics: true,
            known_groups_digest: known.groups_digest,
            ..Default::default()
        };
        let ReplicasDescribed { groups_digest, read_topics, led_coordinators, .. } =
            self.ask_one(node, request).await?;
        let has_same_groups = groups_digest.is_some() && groups_digest == known.groups_digest;
        let read_topics = if has_same_groups { known.read_topics.clone() } else { read_topics };
        let partitions = ends_in(ends, &read_topics);
        let ends_digest = partitions.iter().map(|end| digest_of(&end.encode_to_vec())).fold(0, u64::wrapping_add);
        if has_same_groups && ends_digest == known.ends_digest {
            return Some(Answer { groups: known.counts.clone(), coordinators: led_coordinators });
        }
        let answer = self.ask_for_groups(node, partitions).await?;
        if answer.groups_digest == groups_digest {
            let counts = answer.led_groups.clone();
            self.known_groups.set(node, Arc::new(KnownGroups { groups_digest, ends_digest, read_topics, counts }));
        }
        Some(Answer { groups: answer.led_groups, coordinators: answer.led_coordinators })
    }

    async fn ask_for_groups(&self, node: NodeId, partitions: Vec<LedPartition>) -> Option<ReplicasDescribed> {
        let request = DescribeReplicas { only_node: true, with_led_groups: true, partitions, ..Default::default() };
        self.ask_one(node, request).await
    }

    /// Returns the parts of an answer that are about the consumer groups of this node.
    pub(super) fn describe_groups(&self, request: &DescribeReplicas) -> ReplicasDescribed {
        let mut answer = ReplicasDescribed::default();
        if !request.with_read_topics && !request.with_led_groups {
            return answer;
        }
        let (groups, coordinators) = self.led_groups();
        answer.led_coordinators = Some(coordinators);
        answer.groups_digest = Some(groups.iter().map(digest_of).fold(0, u64::wrapping_add));
        if request.with_read_topics && request.known_groups_digest != answer.groups_digest {
            let topics: BTreeSet<TopicId> =
                groups.iter().flat_map(|it| it.positions.keys()).map(|at| at.topic).collect();
            answer.read_topics = topics.into_iter().map(wire::topic_key).collect();
        }
        if request.with_led_groups {
            let ends = request.partitions.iter().cloned().filter_map(PartitionCounts::from_wire).collect();
            answer.led_groups = self.count(groups, &ends);
        }
        answer
    }

    /// Also returns the number of coordinators that this node leads.
    fn led_groups(&self) -> (Vec<Group>, u32) {
        let metadata = self.router.image();
        let mut groups = Vec::new();
        let mut coordinators = 0;
        for image in self.router.led_group_images() {
            coordinators += 1;
            for (name, group) in image.groups() {
                let positions = group.positions(|name| metadata.topic(name).map(|topic| topic.id));
                groups.push(Group { name: name.to_string(), members: group.members.len(), positions });
            }
        }
        (groups, coordinators)
    }

    fn count(&self, groups: Vec<Group>, ends: &HashMap<TopicPartition, PartitionCounts>) -> Vec<LedGroup> {
        let metadata = self.router.image();
        groups.into_iter().map(|group| group.count(ends, &metadata)).collect()
    }
}

fn ends_in(ends: &Ends, topics: &[Bytes]) -> Vec<LedPartition> {
    let topics = topics.iter().filter_map(|key| wire::topic(key));
    topics.filter_map(|topic| ends.get(&topic)).flatten().cloned().collect()
}
