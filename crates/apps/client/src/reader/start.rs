//! The offsets at which a reader starts, and the replicas that it reads from.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::{Offset, OffsetRange, PartitionId, TopicName};

use super::error::ReadError;
use super::partition::OutOfRange;
use crate::admin::{Cluster, Partition, PartitionOffset, Topic};
use crate::client::Client;
use crate::offset_lookup::look_up_offsets;
use crate::position::Position;

/// Returns the offsets at which to start for positions, in their order.
///
/// A free function, because a future that holds a shared reference to a [`Reader`] is not `Send`.
pub(super) async fn resolve(
    client: &Client,
    topic: &TopicName,
    positions: &[(PartitionId, Position)],
) -> Result<Vec<Offset>, ReadError> {
    look_up(client, topic, positions, |found| found.offset).await
}

/// Returns the offsets at which to stop for positions, in their order.
pub(super) async fn resolve_ends(
    client: &Client,
    topic: &TopicName,
    positions: &[(PartitionId, Position)],
) -> Result<Vec<Offset>, ReadError> {
    look_up(client, topic, positions, |found| found.until).await
}

/// Sends a request only for positions that are not offsets.
async fn look_up(
    client: &Client,
    topic: &TopicName,
    positions: &[(PartitionId, Position)],
    offset_of: fn(&PartitionOffset) -> Offset,
) -> Result<Vec<Offset>, ReadError> {
    let failed = |source| ReadError::Topic { topic: topic.as_str().to_owned(), source };
    let is_unknown = |position: &Position| !matches!(position, Position::Offset(_));
    let unknown: Vec<_> = positions.iter().filter(|(_, position)| is_unknown(position)).copied().collect();
    let found = match &*unknown {
        [] => Vec::new(),
        unknown => look_up_offsets(&client.shared, topic.as_str(), unknown).await.map_err(failed)?,
    };
    let mut found = found.iter().map(offset_of);
    let offset = |(_, position): &(PartitionId, Position)| match position {
        Position::Offset(offset) => Some(*offset),
        _ => found.next(),
    };
    Ok(positions.iter().filter_map(offset).collect())
}

/// Returns for each partition a follower to read from, spread over the replicas; partitions that only have a leader are
/// left out.
pub(super) fn followers_of(topic: &Topic, cluster: &Cluster) -> BTreeMap<PartitionId, Arc<str>> {
    let address = |node| cluster.nodes.iter().find(|known| known.id == node && !known.is_fenced);
    let follower = |partition: &Partition| {
        let others = partition.replicas.iter().filter(|node| Some(**node) != partition.leader);
        let others: Vec<_> = others.filter_map(|node| address(*node)).collect();
        let chosen = others.get(partition.partition.get() as usize % others.len().max(1))?;
        Some((partition.partition, Arc::from(chosen.address.as_str())))
    };
    topic.partitions.iter().filter_map(follower).collect()
}

/// Returns where to start if the requested offset is after the end, where the reader would return nothing and report
/// nothing.
pub(super) async fn start_after_end(
    client: &Client,
    topic: &TopicName,
    policy: OutOfRange,
    partition: PartitionId,
    offset: Offset,
    end: Offset,
) -> Result<Offset, ReadError> {
    let log_start = resolve(client, topic, &[(partition, Position::Start)]).await?.into_iter().next().unwrap_or(end);
    match policy {
        OutOfRange::Earliest => Ok(log_start),
        OutOfRange::Latest => Ok(end),
        OutOfRange::Error => {
            let valid = Some(OffsetRange::new(log_start, end));
            Err(ReadError::OutOfRange { topic: topic.clone(), partition, offset, valid })
        }
    }
}
