//! Decides how a cluster continues from the nodes that are left.
//!
//! A Raft group that still has a majority continues by itself, and loses nothing. In any other one, the replica with the
//! newest log becomes the only voter, and the cluster then adds replicas as it always does.
//!
//! Invariant: the plan follows from the set of surveys alone, so every node finds the same one.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use highwater_metadata::{Assignment, MetadataImage, MetadataRecord, NodeState};
use highwater_types::{NodeId, PartitionId, TopicPartition};

use super::metadata::skip_producer_ids;
use super::survey::{LogSurvey, Survey};
use super::{RecoverError, Result, partition_of};
use crate::controller::METADATA_LOG;
use crate::majority::is_majority;

/// How a cluster continues.
pub struct Plan {
    pub(super) surveys: BTreeMap<NodeId, Survey>,
    /// The newest metadata.
    pub(super) image: MetadataImage,
}

/// How a Raft group continues.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Choice {
    /// The node with the newest log, or the one that begins an empty log.
    pub(super) source: NodeId,
    pub(super) has_majority: bool,
    pub(super) replicas: Vec<NodeId>,
    /// The highest term that a node knows.
    pub(super) term: u64,
}

impl Plan {
    /// Makes the plan from the surveys of all nodes that are left.
    ///
    /// # Errors
    /// When they are not from different nodes of one cluster.
    pub fn new(surveys: Vec<Survey>) -> Result<Self> {
        let mut plan = Self { surveys: BTreeMap::new(), image: MetadataImage::default() };
        let refused =
            |text: String| Err(RecoverError::Surveys(format!("{text}; give one file for each node that is left")));
        for survey in surveys {
            if let Some(other) = plan.surveys.values().find(|other| other.cluster != survey.cluster) {
                return refused(format!("the files are from the clusters {} and {}", other.cluster, survey.cluster));
            }
            if let Some(twice) = plan.surveys.insert(survey.node, survey) {
                return refused(format!("two files are from node {}", twice.node));
            }
        }
        let Some(newest) = plan.surveys.get(&plan.metadata().source) else {
            return refused("there is no file".to_owned());
        };
        plan.image = MetadataImage::from_bytes(&newest.image)?;
        match plan.survivors().into_iter().find(|node| plan.image.node(*node).is_none()) {
            Some(node) => refused(format!("node {node} is not a member of the cluster")),
            None => Ok(plan),
        }
    }

    /// Returns the nodes that are left.
    pub fn survivors(&self) -> Vec<NodeId> {
        self.surveys.keys().copied().collect()
    }

    /// Returns the nodes that are given up.
    pub fn lost(&self) -> Vec<NodeId> {
        self.image.nodes().map(|node| node.node).filter(|node| !self.surveys.contains_key(node)).collect()
    }

    /// Returns whether anything lacks a majority. Otherwise the running cluster can replace its lost nodes.
    pub fn is_needed(&self) -> bool {
        // The second condition still holds after a run that was killed before it changed the metadata.
        let lacks = |id, assignment: &Assignment| {
            !self.choose(id).has_majority || !is_majority(&assignment.replicas, |node| self.surveys.contains_key(&node))
        };
        !self.metadata().has_majority || self.image.partitions().any(|(id, _, assignment)| lacks(id, assignment))
    }

    pub(super) fn metadata(&self) -> Choice {
        self.choose(partition_of(METADATA_LOG))
    }

    pub(super) fn log(&self, node: NodeId, id: TopicPartition) -> Option<&LogSurvey> {
        self.surveys.get(&node)?.logs.get(&id)
    }

    /// Returns whether a node goes on with its log of a partition.
    pub(super) fn keeps(&self, node: NodeId, id: TopicPartition) -> bool {
        self.image.assignment(id).is_some() && self.choose(id).replicas.contains(&node)
    }

    pub(super) fn choose(&self, id: TopicPartition) -> Choice {
        let mut nodes = self.survivors();
        let logs = || nodes.iter().filter_map(|node| Some((*node, self.log(*node, id)?)));
        let term = logs().map(|(_, log)| log.term).max().unwrap_or(0);
        let Some((source, best)) = logs().max_by_key(|(node, log)| (!log.is_damaged, log.last, Reverse(*node))) else {
            let source = nodes.iter().cycle().nth(id.partition.get() as usize).copied().unwrap_or(NodeId::new(0));
            return Choice { source, has_majority: false, replicas: vec![source], term };
        };
        let is_complete = |node| self.log(node, id).is_some_and(|log| log.is_complete);
        let has_majority = is_majority(&best.voters, is_complete) && is_majority(&best.incoming, is_complete);
        nodes.retain(|node| {
            let is_voter = best.voters.contains(node) || best.incoming.contains(node);
            *node == source || is_voter && (has_majority || self.log(*node, id).is_some_and(|log| !log.is_damaged))
        });
        Choice { source, has_majority, replicas: nodes, term }
    }

    /// Returns the change of the metadata. Topics keep their numbers of replicas, so they grow again when nodes join.
    pub(super) fn records(&self) -> Vec<MetadataRecord> {
        let mut records = vec![skip_producer_ids(&self.image)];
        for topic in self.image.topics() {
            let assign = |(partition, old)| self.assignment(TopicPartition { topic: topic.id, partition }, old);
            let assignments = topic.numbered_partitions().map(assign).collect();
            // This replaces all assignments. A record for each would copy the topic each time.
            records.push(MetadataRecord::PartitionsAdded { topic: topic.id, first: PartitionId::new(0), assignments });
        }
        for node in self.lost() {
            records.extend(highwater_metadata::decide::removal(&self.image, node));
        }
        let activate = |node| MetadataRecord::NodeStateSet { node, state: NodeState::Active, successor: None };
        records.extend(self.survivors().into_iter().map(activate));
        records
    }

    fn assignment(&self, id: TopicPartition, old: &Assignment) -> Assignment {
        let (mut replicas, mut added_in) = (self.choose(id).replicas, old.added_in.clone());
        replicas.sort_by_key(|node| old.replicas.iter().position(|old| old == node).unwrap_or(usize::MAX));
        added_in.retain(|node, _| replicas.contains(node));
        let has_own_count = old.has_own_count && replicas.len() == old.target_replicas().len();
        Assignment { generation: old.generation.wrapping_add(1), added_in, has_own_count, ..Assignment::new(replicas) }
    }
}
