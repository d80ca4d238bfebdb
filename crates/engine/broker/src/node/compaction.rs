//! Compacts the partitions of this node, one after the other, so that one table of keys is all the memory it takes.
//!
//! Owns: asking the other replicas how far they are compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_metadata::CompactionPolicy;
use highwater_storage::{LogError, ReadError};
use highwater_types::{Offset, TopicId, TopicPartition};

use super::contact::NodeContact;
use super::supervise::Failures;
use super::topic_selection::TopicSelection;
use crate::cluster_description::ClusterDescription;
use crate::partition::PartitionHandle;
use crate::router::{Held, Router};

/// Runs a round after each pause, and at once after a round that had work.
pub(super) async fn run(
    router: Router,
    contact: NodeContact,
    cluster: ClusterDescription,
    failures: Failures,
    pause: Duration,
) {
    let mut topics = TopicSelection::default();
    loop {
        let (mut has_worked, mut result) = (false, Ok(()));
        let compacted = topics.of(&router.image(), |settings| settings.compaction().is_some());
        for (id, handle) in open_partitions_of(&router, compacted) {
            if !contact.has_current_metadata() {
                break;
            }
            let policy = router.image().topic_by_id(id.topic).and_then(|topic| topic.settings.compaction());
            let Some(policy) = policy else { continue };
            match handle.scope().run(compact(&cluster, id, &handle, policy)).await {
                Some(Ok(had_work)) => has_worked |= had_work,
                None | Some(Err(LogError::Closed)) => {}
                Some(Err(error)) => result = Err(error),
            }
        }
        let has_failed = result.is_err();
        failures.upkeep.note("compaction", result);
        if !has_worked || has_failed {
            tokio::time::sleep(pause).await;
        }
    }
}

/// Looks the partitions up, because a node may have thousands of others.
fn open_partitions_of(router: &Router, topics: &BTreeSet<TopicId>) -> Vec<(TopicPartition, PartitionHandle)> {
    let image = router.image();
    let mut open = Vec::new();
    for topic in topics.iter().filter_map(|id| image.topic_by_id(*id)) {
        for (partition, _) in topic.numbered_partitions() {
            let id = TopicPartition { topic: topic.id, partition };
            open.extend(router.held_partition(id).and_then(Held::open).map(|handle| (id, handle)));
        }
    }
    open
}

/// Runs one pass over a partition, and returns whether it had work.
async fn compact(
    cluster: &ClusterDescription,
    id: TopicPartition,
    handle: &PartitionHandle,
    policy: CompactionPolicy,
) -> Result<bool, LogError> {
    let everywhere_below = match handle.waits_for_replicas() {
        // Twice, because a replica may be filled anew from another one between the answers of these two.
        true => compacted_everywhere(cluster, id).await.min(compacted_everywhere(cluster, id).await),
        false => Offset::ZERO,
    };
    let result = handle.compact(policy, everywhere_below).await;
    match &result {
        Ok(true) => {
            if let Err(error) = handle.recount().await {
                tracing::debug!(%error, "cannot count the records after compaction; the counts stay too high");
            }
        }
        Err(LogError::Read(ReadError::Corrupt(damage))) => {
            crate::scrub::report(handle.replica(), damage).await;
        }
        Ok(false) | Err(_) => {}
    }
    result
}

/// Returns the offset below which every replica of a partition is compacted; zero if one does not answer.
async fn compacted_everywhere(cluster: &ClusterDescription, id: TopicPartition) -> Offset {
    let (mut members, mut progress) = (BTreeSet::new(), BTreeMap::new());
    for (node, described) in cluster.described(Some(vec![id])).await {
        for replica in described.replicas {
            progress.insert(node.get(), replica.compacted_below);
            members.extend([replica.voters, replica.incoming, replica.learners].concat());
        }
    }
    let least = members.iter().map(|member| progress.get(member).copied().unwrap_or(0)).min();
    least.and_then(Offset::new).unwrap_or_default()
}
