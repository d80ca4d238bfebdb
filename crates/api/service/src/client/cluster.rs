//! The operations on the cluster that have no request in `highwater.v1`: its nodes, their settings, elections and moves.

use std::pin::pin;

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_api_log::topics::{
    ClusterView, DiskUsage, Election, Elections, GroupSettings, Move, Quorum, Reassignment, ReassignmentError, cluster,
    elections, reassignments,
};
use highwater_metadata::Access;
use highwater_types::Operation::{Alter, AlterConfigs, ClusterAction, Describe, DescribeConfigs};
use highwater_types::{NodeId, PartitionId, Timestamp, TopicId, TopicPartition};

use super::Client;
use crate::summary::Moves;
use crate::{ApiError, Decoded, Result};

impl Client {
    /// Returns the nodes as this node knows them. Needs no permission, because every client finds the nodes by it.
    pub fn cluster_view(&self) -> ClusterView {
        ClusterView::of(&self.0)
    }

    /// Returns the Raft group of the metadata; `None` if its leader does not answer.
    pub fn describe_quorum(&self) -> BoxFuture<'_, Result<Option<Quorum>>> {
        Box::pin(async move {
            self.0.check("describe_quorum", &Access::cluster(Describe))?;
            Ok(cluster::quorum(&self.0).await)
        })
    }

    /// Returns the node that keeps the state of a share group in a partition, which is the partition's leader; `None`
    /// while there is none. The key is `GROUP:TOPIC_ID:PARTITION`.
    pub fn find_share_state<'a>(&'a self, key: &'a str) -> BoxFuture<'a, Result<Option<NodeId>>> {
        Box::pin(async move {
            self.0.check("find_share_state", &Access::cluster(ClusterAction))?;
            let invalid = || ApiError::invalid("the key of a share coordinator must be GROUP:TOPIC_ID:PARTITION");
            let at = partition_of_share_key(key).ok_or_else(invalid)?;
            Ok(self.partition_leaders(vec![at]).await.get(&at).map(|(leader, _)| *leader))
        })
    }

    /// Moves the clock of a node for tests ahead, and returns the new time when the node has caught up.
    pub fn advance_clock(&self, by_ms: u64) -> BoxFuture<'_, Result<Timestamp>> {
        Box::pin(async move {
            let grant = self.0.authorize("advance_clock", &[Access::cluster(Alter)], &|| format!("by {by_ms} ms"))?;
            grant.end(self.0.advance_clock(by_ms).await)
        })
    }

    /// Returns the disk usage of this node.
    pub fn disk_usage(&self) -> Result<DiskUsage> {
        self.0.check("disk_usage", &Access::cluster(Describe))?;
        Ok(cluster::disk_usage(&self.0))
    }

    /// Returns those settings of this node that the service holds, which are the ones for groups.
    pub fn node_settings(&self) -> Result<GroupSettings> {
        self.0.check("node_settings", &Access::cluster(DescribeConfigs))?;
        Ok(self.0.group_settings())
    }

    /// Refuses a change of this node's settings, and tells a client with the permission where they are changed.
    pub fn alter_node_settings(&self, request: Decoded<()>) -> Result<()> {
        let grant = self.0.authorize("alter_node_settings", &[Access::cluster(AlterConfigs)], &String::new)?;
        let message = "a node's settings are in its configuration file; change them there and restart it";
        grant.end(request.and_then(|()| Err(ApiError::invalid(message))))
    }

    /// Waits until the preferred replicas of partitions lead them.
    pub fn elect_preferred_leaders(&self, election: Decoded<Election>) -> BoxFuture<'_, Result<Elections>> {
        const ACTION: &str = "elect_preferred_leaders";
        Box::pin(async move {
            let grant = self.0.authorize(ACTION, &[Access::cluster(Alter)], &String::new)?;
            let elected = async {
                self.0.hold_access(ACTION, &Access::cluster(Alter))?;
                Ok(elections::elect(&self.0, election?).await)
            };
            grant.end(self.0.while_allowed(elected).await)
        })
    }

    /// Lists the partitions that are moving.
    pub fn list_reassignments(&self) -> Result<Vec<Reassignment>> {
        self.0.check("list_reassignments", &Access::cluster(Describe))?;
        Ok(reassignments::list(&self.0))
    }

    /// Returns the same with their progress, also for internal topics, and the replicas that are being repaired.
    pub fn describe_moves(&self) -> BoxFuture<'_, Result<Moves>> {
        Box::pin(async move {
            self.0.check("describe_moves", &Access::cluster(Describe))?;
            self.0.with_management_place(pin!(self.0.moves().map(Ok))).await
        })
    }

    /// Starts or cancels moves of partitions, and returns one result for each. The audit gets the first failure.
    pub fn alter_reassignments(&self, moves: Vec<Move>) -> BoxFuture<'_, Result<Vec<Result<(), ReassignmentError>>>> {
        const ACTION: &str = "alter_reassignments";
        Box::pin(async move {
            let grant = self.0.authorize(ACTION, &[Access::cluster(Alter)], &String::new)?;
            let mut results = Vec::with_capacity(moves.len());
            let sizes = reassignments::Sizes::default();
            for request in moves {
                results.push(reassignments::alter(&self.0, request, &sizes).await);
            }
            let failure = results.iter().find_map(|result| result.as_ref().err());
            let _in_results = grant.end(failure.map_or(Ok(()), |error| Err(error.failure.clone())));
            Ok(results)
        })
    }
}

fn partition_of_share_key(key: &str) -> Option<TopicPartition> {
    let (rest, partition) = key.rsplit_once(':')?;
    let (group, topic) = rest.rsplit_once(':')?;
    let topic = TopicId::from_bytes(BASE64_URL_SAFE_NO_PAD.decode(topic).ok()?.try_into().ok()?);
    let partition = PartitionId::new(partition.parse().ok()?);
    (!group.is_empty()).then_some(TopicPartition { topic, partition })
}
