//! Elections of preferred leaders.
//!
//! Never: transfers leadership itself. A leader hands its partition to the preferred replica by itself as soon as that
//! has all records; a request only waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_metadata::Member;
use highwater_types::{NodeId, TopicPartition};

use super::cluster::{Leaders, leaders};
use crate::Service;

/// The pause between two checks of the leaders.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The reason why a partition did not get another leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElectionError {
    /// The partition does not exist.
    #[error("the partition was deleted")]
    UnknownPartition,
    /// The preferred replica leads already.
    #[error("the preferred replica is already the leader")]
    NotNeeded,
    /// The preferred replica cannot lead.
    #[error("node {node}, the preferred replica, is unavailable or being drained")]
    PreferredUnavailable {
        /// The node with the preferred replica.
        node: NodeId,
    },
    /// The preferred replica does not lead in time.
    #[error("the preferred replica does not lead yet; it will once it has all records")]
    TimedOut,
}

/// Waits until the preferred replicas lead these partitions. Returns the partitions for which that did not happen.
pub async fn elect_preferred_leaders(
    service: &Service,
    partitions: BTreeSet<TopicPartition>,
    timeout: Duration,
) -> BTreeMap<TopicPartition, ElectionError> {
    let known = leaders(service, partitions.iter().copied()).await;
    let mut failures = BTreeMap::new();
    let mut waiting = partitions;
    waiting.retain(|at| match check(service, *at, &known) {
        Ok(()) => true,
        Err(error) => {
            failures.insert(*at, error);
            false
        }
    });
    let wait = async {
        while !waiting.is_empty() {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let leaders = leaders(service, waiting.iter().copied()).await;
            waiting.retain(|at| preferred_leader(service, *at) != leaders.get(at).map(|(leader, _)| *leader));
        }
    };
    tokio::select! {
        _over = tokio::time::timeout(timeout, wait) => {}
        () = service.shutdown.requested() => {}
    }
    failures.extend(waiting.into_iter().map(|at| (at, ElectionError::TimedOut)));
    failures
}

/// Checks that the preferred replica does not lead, but can.
fn check(service: &Service, at: TopicPartition, leaders: &Leaders) -> Result<(), ElectionError> {
    let node = preferred_leader(service, at).ok_or(ElectionError::UnknownPartition)?;
    if leaders.get(&at).is_some_and(|(leader, _)| *leader == node) {
        return Err(ElectionError::NotNeeded);
    }
    match service.router.image().member(node).is_some_and(Member::is_ready) {
        true => Ok(()),
        false => Err(ElectionError::PreferredUnavailable { node }),
    }
}

fn preferred_leader(service: &Service, at: TopicPartition) -> Option<NodeId> {
    service.router.image().assignment(at)?.preferred_leader()
}
