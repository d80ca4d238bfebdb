//! Looks up the offsets of positions, each at the node that leads its partition.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use highwater_api_core::convert::START;
use highwater_api_core::error::{ApiError, Result};
use highwater_api_core::forward::{Leader, Pauses, Traffic, is_elsewhere, is_not_led};
use highwater_broker::partition::Position;
use highwater_proto::{methods, v1};
use highwater_types::{NodeId, Timestamp, TopicName, TopicPartition, limits};

use super::{FORWARD_TIMEOUT, checked};
use crate::LogService;

/// A position, and its offset once it is found.
#[derive(Debug)]
struct Lookup {
    position: v1::PartitionPosition,
    found: Option<v1::PartitionOffset>,
}

impl LogService {
    /// Returns the offsets of positions in partitions of a topic.
    pub async fn lookup_offsets(&self, request: v1::LookupOffsetsRequest) -> Result<v1::LookupOffsetsResponse> {
        let v1::LookupOffsetsRequest { topic, positions } = request;
        if positions.len() > limits::TOPIC_PARTITIONS_MAX as usize {
            return Err(ApiError::invalid("the request has more positions than a topic can have partitions"));
        }
        self.learn_of_topic(&TopicName::new(&topic)?).await;
        let offsets = self.offsets_of(&topic, positions, self.may_ask_others()).await?;
        Ok(v1::LookupOffsetsResponse { offsets })
    }

    /// Returns the offset of a position in each of these partitions, in order, whichever nodes lead them.
    pub async fn offsets_at(
        &self,
        topic: &str,
        partitions: impl IntoIterator<Item = u32>,
        position: v1::Position,
    ) -> Result<Vec<v1::PartitionOffset>> {
        let partitions = partitions.into_iter();
        let positions =
            partitions.map(|partition| v1::PartitionPosition { partition, position: Some(position), shift: 0 });
        self.offsets_of(topic, positions.collect(), true).await
    }

    /// Looks up positions on this node, and the others with one call to each leader.
    pub async fn offsets_of(
        &self,
        topic: &str,
        positions: Vec<v1::PartitionPosition>,
        may_forward: bool,
    ) -> Result<Vec<v1::PartitionOffset>> {
        let mut lookups: Vec<_> = positions.into_iter().map(|position| Lookup { position, found: None }).collect();
        let mut pauses = Pauses::default();
        loop {
            let mut remote: BTreeMap<NodeId, (Leader, Vec<&mut Lookup>)> = BTreeMap::new();
            let mut missing = None;
            for lookup in lookups.iter_mut().filter(|lookup| lookup.found.is_none()) {
                let error = match self.lookup_local(topic, lookup.position).await {
                    Ok(found) => {
                        lookup.found = Some(found);
                        continue;
                    }
                    Err(error) if may_forward && is_not_led(&error) => error,
                    Err(error) => return Err(error),
                };
                match self.leader_of(self.partition_id(topic, lookup.position.partition)?, error) {
                    Ok(leader) => remote.entry(leader.node).or_insert_with(|| (leader, Vec::new())).1.push(lookup),
                    Err(error) => missing = Some(error),
                }
            }
            let calls = remote.into_values().map(|(leader, lookups)| self.lookup_remote(topic, leader, lookups));
            for result in join_all(calls).await {
                match result {
                    Ok(()) => {}
                    Err(error) if is_elsewhere(&error) => missing = Some(error),
                    Err(error) => return Err(error),
                }
            }
            match missing {
                Some(error) => pauses.wait(error).await?,
                None => return Ok(lookups.into_iter().filter_map(|lookup| lookup.found).collect()),
            }
        }
    }

    async fn lookup_local(&self, topic: &str, position: v1::PartitionPosition) -> Result<v1::PartitionOffset> {
        let v1::PartitionPosition { partition, position, shift } = position;
        let handle = self.partition(topic, partition)?;
        let position = checked(&handle, position)?;
        let start = handle.start_of(position).await?;
        let mut offset = start.offset;
        let mut until = start.position.offset;
        if shift != 0 {
            let settings = &self.router.topic(&TopicName::new(topic)?)?.settings;
            let is_compacted =
                settings.is_compacted() || settings.retention_queues() != highwater_metadata::QueueRetention::None;
            let from = if matches!(position, Position::Offset(_)) { until } else { until.min(handle.last_stable()) };
            offset = handle.shift(from, shift, is_compacted).await?;
            until = offset;
        }
        let last_stable = handle.last_stable();
        let marks = handle.watermarks();
        Ok(v1::PartitionOffset {
            partition,
            offset: offset.to_wire(),
            timestamp_ms: start.position.timestamp.filter(|_| offset == start.position.offset).map(Timestamp::as_ms),
            log_start: marks.log_start.to_wire(),
            // The start may follow a marker that is applied, while the high watermark is about to pass it.
            high_watermark: marks.committed.max(offset).to_wire(),
            until_offset: Some(until.max(offset).to_wire()),
            last_stable_offset: Some(last_stable.to_wire()),
        })
    }

    /// Looks up all positions that one leader is responsible for.
    async fn lookup_remote(&self, topic: &str, leader: Leader, lookups: Vec<&mut Lookup>) -> Result<()> {
        let positions: Vec<_> = lookups.iter().map(|lookup| lookup.position).collect();
        let ids = positions.iter().map(|position| self.partition_id(topic, position.partition));
        let ids = ids.collect::<Result<Vec<_>>>()?;
        let request = v1::LookupOffsetsRequest { topic: topic.to_owned(), positions };
        let result =
            self.nodes().call(&leader, Traffic::Other, methods::LOOKUP_OFFSETS, request, FORWARD_TIMEOUT).await;
        match (&result, ids.as_slice()) {
            // The answer does not say which of the partitions has another leader, and the same guess would fail again.
            (Err(error), [_, _, ..]) if is_elsewhere(error) => self.learn_leaders(ids).await,
            _ => ids.iter().for_each(|id| self.leaders.learn(*id, leader.node, &result)),
        }
        for (lookup, mut found) in lookups.into_iter().zip(result?.offsets) {
            if found.until_offset.is_none() {
                // An older leader ignores the shift, so offsets have to stand in for records.
                let shifted = found.offset.saturating_add(lookup.position.shift);
                let end = found.high_watermark;
                found.offset = shifted.min(end.max(found.offset)).max(found.log_start);
                found.until_offset = Some(found.offset);
            }
            lookup.found = Some(found);
        }
        Ok(())
    }

    /// Asks the replicas of those partitions that have none on this node for their leaders, and remembers them.
    async fn learn_leaders(&self, mut partitions: Vec<TopicPartition>) {
        partitions.retain(|id| !self.router.is_open(*id));
        let replicas = self.cluster_description.replicas(Some(partitions.clone())).await;
        for id in partitions {
            self.leaders.set(id, replicas.leader(id).map(|(leader, _)| leader));
        }
    }

    /// Searches for the leader of a partition without a local replica, starting with the guess that `error` names.
    pub(crate) async fn find_leader(&self, topic: &str, id: TopicPartition, mut error: ApiError) -> Option<NodeId> {
        /// Any node with a replica knows the leader.
        const ATTEMPTS: usize = 3;
        let positions = vec![v1::PartitionPosition { partition: id.partition.get(), position: Some(START), shift: 0 }];
        let request = v1::LookupOffsetsRequest { topic: topic.to_owned(), positions };
        for _ in 0..ATTEMPTS {
            let Ok(leader) = self.leader_of(id, error) else { break };
            let nodes = self.nodes();
            let call = nodes.call(&leader, Traffic::Other, methods::LOOKUP_OFFSETS, request.clone(), FORWARD_TIMEOUT);
            let result = call.await;
            self.leaders.learn(id, leader.node, &result);
            match result {
                Ok(_) => break,
                Err(next) => error = next,
            }
        }
        self.leaders.get(id)
    }
}
