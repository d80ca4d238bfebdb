//! The reports about replicas that have stopped because their logic failed.
//!
//! Never: includes the message of a panic, which may quote a record. The log of the node has it.

use std::collections::BTreeSet;

use highwater_proto::internal::v1::{DescribeReplicas, ReportedProblem};
use highwater_types::{TopicId, TopicPartition};

use super::{ClusterDescription, wire};
use crate::controller::health::{NodeProblem, has_stopped_for_good};
use crate::coordinator;

/// The most replicas in the report of a node, which bounds its size.
const REPORTED_MAX: usize = 2_000;

impl ClusterDescription {
    pub(super) fn stopped_replicas(&self) -> Vec<ReportedProblem> {
        let image = self.router.image();
        let report = |id: TopicPartition| {
            let topic = &image.topic_by_id(id.topic)?.name;
            Some(ReportedProblem {
                kind: NodeProblem::REPLICA_STOPPED.kind.to_owned(),
                text: format!("partition {} of topic '{topic}' has stopped because of a bug", id.partition),
                stopped_key: wire::key(id),
            })
        };
        self.router.stopped_partitions().into_iter().filter_map(report).take(REPORTED_MAX).collect()
    }

    /// Returns whether nobody can tell the readers of a topic, because one of its partitions or a coordinator has stopped.
    pub async fn has_stopped_readers(&self, topic: TopicId) -> bool {
        let groups = coordinator::topic(&self.router.image()).map(|groups| groups.id);
        for id in [topic].into_iter().chain(groups) {
            if !self.stopped_partitions(id).await.is_empty() {
                return true;
            }
        }
        false
    }

    /// Returns the partitions of a topic in which so many replicas have stopped that the others cannot elect a leader.
    pub async fn stopped_partitions(&self, topic: TopicId) -> BTreeSet<TopicPartition> {
        let reports = self.ask_all(DescribeReplicas::default()).await;
        let problems = reports.into_iter().filter_map(|report| report.node).flat_map(|node| node.problems);
        let mut replicas: Vec<_> = problems.filter_map(|problem| wire::partition(&problem.stopped_key)).collect();
        replicas.retain(|id| id.topic == topic);
        replicas.sort_unstable();
        let image = self.router.image();
        let if_stopped = |same: &[TopicPartition]| {
            let id = *same.first()?;
            has_stopped_for_good(image.assignment(id)?, same.len()).then_some(id)
        };
        replicas.chunk_by(PartialEq::eq).filter_map(if_stopped).collect()
    }
}
