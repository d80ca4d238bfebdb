//! Elections of preferred leaders.
//!
//! Never: transfers leadership itself. A leader hands its partition to the preferred replica by itself as soon as that
//! has all records; a request only waits for it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use highwater_api_core::ApiError;
use highwater_metadata::Member;
use highwater_types::{NodeId, TopicPartition};

use super::cluster::{Leaders, leaders};
use crate::LogService;

/// The pause between two checks of the leaders.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// A request to elect preferred leaders.
#[derive(Clone, Debug, Default)]
pub struct Election {
    /// The topics with the numbers of their partitions; `None` means all.
    pub topics: Option<Vec<(String, Vec<i32>)>>,
    /// The longest wait.
    pub timeout: Duration,
}

/// The topics of an election, with the result of each partition.
pub type Elections = Vec<(String, Vec<(i32, Result<(), ElectionError>)>)>;

/// The reason why a partition did not get another leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ElectionError {
    /// The request names a partition that does not exist.
    #[error(transparent)]
    NotFound(ApiError),
    /// The partition was deleted during the request.
    #[error("the partition was deleted")]
    UnknownPartition,
    #[error("the preferred replica is already the leader")]
    NotNeeded,
    /// The preferred replica cannot lead.
    #[error("node {node}, the preferred replica, is unavailable or being drained")]
    PreferredUnavailable {
        /// The node with the preferred replica.
        node: NodeId,
    },
    #[error("the preferred replica does not lead yet; it will once it has all records")]
    TimedOut,
}

/// Waits until the preferred replicas lead the requested partitions.
pub async fn elect(service: &LogService, election: Election) -> Elections {
    let all = || {
        let image = service.router.image();
        let topics = image.topics().filter(|topic| !topic.is_internal());
        topics.map(|topic| (topic.name.to_string(), (0..).take(topic.partitions.len()).collect())).collect()
    };
    let locate = |(name, numbers): (String, Vec<i32>)| {
        let topic = service.any_topic(&name);
        let find = |number| topic.as_ref().map_err(ApiError::clone).and_then(|topic| topic.partition(number));
        (name, numbers.into_iter().map(|number| (number, find(number))).collect::<Vec<_>>())
    };
    let located: Vec<_> = election.topics.unwrap_or_else(all).into_iter().map(locate).collect();
    let found = located.iter().flat_map(|(_, partitions)| partitions).filter_map(|(_, at)| at.as_ref().ok().copied());
    let found: BTreeSet<TopicPartition> = found.collect();
    let failures = until_preferred_lead(service, found, election.timeout).await;
    let result = |(number, at): (i32, Result<TopicPartition, ApiError>)| {
        (number, at.map_err(ElectionError::NotFound).and_then(|at| failures.get(&at).cloned().map_or(Ok(()), Err)))
    };
    located.into_iter().map(|(name, partitions)| (name, partitions.into_iter().map(result).collect())).collect()
}

/// Waits until the preferred replicas lead these partitions. Returns the partitions for which that did not happen.
async fn until_preferred_lead(
    service: &LogService,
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
fn check(service: &LogService, at: TopicPartition, leaders: &Leaders) -> Result<(), ElectionError> {
    let node = preferred_leader(service, at).ok_or(ElectionError::UnknownPartition)?;
    if leaders.get(&at).is_some_and(|(leader, _)| *leader == node) {
        return Err(ElectionError::NotNeeded);
    }
    match service.router.image().member(node).is_some_and(Member::is_ready) {
        true => Ok(()),
        false => Err(ElectionError::PreferredUnavailable { node }),
    }
}

fn preferred_leader(service: &LogService, at: TopicPartition) -> Option<NodeId> {
    service.router.image().assignment(at)?.preferred_leader()
}
