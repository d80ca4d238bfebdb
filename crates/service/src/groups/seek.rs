//! Seeks by an operator: set a stream group's offsets to a position, or shift them by a number of records.

use std::collections::BTreeMap;

use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::stream::command::SeekOffsets;
use highwater_groups::stream::{Answer, Command, CommittedOffset, GroupId};
use highwater_proto::v1::seek_target::To;
use highwater_proto::{methods, v1};
use highwater_types::{Offset, OffsetRange, PartitionId, TopicName, TopicPartition};

use super::mismatched;
use crate::Service;
use crate::error::{ApiError, Result};

/// The new offset of one partition.
struct Change {
    at: TopicPartition,
    to: Offset,
    message: v1::SeekChange,
}

impl Service {
    /// Sets the committed offsets of a stream group to a position, or shifts them.
    pub(crate) async fn seek_group(&self, request: v1::SeekGroupRequest) -> Result<v1::SeekGroupResponse> {
        let group = &GroupId::new(&request.group)?;
        let id = self.coordinator_of(group).await?;
        let request = &request;
        let seek = |handle: CoordinatorHandle| async move { self.seek_local(&handle, group, request).await };
        self.at_coordinator(id, methods::SEEK_GROUP, request, seek).await
    }

    async fn seek_local(
        &self,
        handle: &CoordinatorHandle,
        group: &GroupId,
        request: &v1::SeekGroupRequest,
    ) -> Result<v1::SeekGroupResponse> {
        if request.targets.is_empty() {
            let message = "the request must specify at least one topic, each with a position";
            return Err(ApiError::invalid(message));
        }
        handle.confirm().await?;
        let committed = self.committed_offsets(handle, group).await?;
        let mut changes = BTreeMap::new();
        for target in &request.targets {
            for change in self.seek_changes(target, &committed).await? {
                if changes.insert(change.at, change).is_some() {
                    let message = format!("topic '{}' is named twice; name each partition once", target.topic);
                    return Err(ApiError::invalid(message));
                }
            }
        }
        if !request.validate_only {
            let offsets = changes.values().map(|change| (change.at, change.to)).collect();
            let command = SeekOffsets { group: group.clone(), offsets, is_forced: request.force };
            match handle.ask(Command::SeekOffsets(command)).await? {
                Answer::Seek(result) => result?,
                other => return Err(mismatched(&other)),
            }
        }
        Ok(v1::SeekGroupResponse { changes: changes.into_values().map(|change| change.message).collect() })
    }

    /// Computes the new offsets for one target.
    async fn seek_changes(
        &self,
        target: &v1::SeekTarget,
        committed: &BTreeMap<TopicPartition, CommittedOffset>,
    ) -> Result<Vec<Change>> {
        let topic = self.router.topic(&TopicName::new(&target.topic)?)?;
        let partitions: Vec<u32> = match target.partition {
            Some(partition) => {
                self.client_partition(&target.topic, partition)?;
                vec![partition]
            }
            None => (0..topic.partition_count()).collect(),
        };
        let ranges = self.ends(&target.topic, &partitions).await?;
        let found = self.seek_positions(target, &partitions).await?;
        let mut changes = Vec::with_capacity(partitions.len());
        for (partition, range) in ranges {
            let at = TopicPartition { topic: topic.id, partition: PartitionId::new(partition) };
            let from = committed.get(&at).map(|committed| committed.offset);
            let to = match &target.to {
                Some(To::Shift(by)) => shifted(from, *by, range).ok_or_else(|| no_offset(target, partition))?,
                _ => clamp(found.get(&partition).copied().unwrap_or(range.start), range),
            };
            let message = v1::SeekChange {
                topic: target.topic.clone(),
                partition,
                from: from.map(Offset::to_wire),
                to: to.to_wire(),
                log_start: range.start.to_wire(),
                log_end: range.end.to_wire(),
            };
            changes.push(Change { at, to, message });
        }
        Ok(changes)
    }

    /// Resolves a target's position in each partition. A given offset is taken as it is; a shift has no position.
    async fn seek_positions(&self, target: &v1::SeekTarget, partitions: &[u32]) -> Result<BTreeMap<u32, Offset>> {
        let position = match &target.to {
            Some(To::Position(position)) => *position,
            Some(To::Shift(_)) => return Ok(BTreeMap::new()),
            None => return Err(ApiError::invalid("the request must specify a position for the group")),
        };
        if let Some(v1::position::At::Offset(offset)) = position.at {
            let offset = Offset::from_wire(offset).ok_or_else(|| {
                ApiError::invalid(format!("offset {offset} is negative; the first record has offset 0"))
            })?;
            return Ok(partitions.iter().map(|partition| (*partition, offset)).collect());
        }
        let found = self.offsets_at(&target.topic, partitions.iter().copied(), position).await?;
        Ok(found.iter().filter_map(|found| Some((found.partition, Offset::from_wire(found.offset)?))).collect())
    }
}

fn no_offset(target: &v1::SeekTarget, partition: u32) -> ApiError {
    ApiError::invalid(format!(
        "the group has committed no offset for partition {partition} of topic '{}', so it cannot be shifted; specify \
         a position instead",
        target.topic
    ))
}

/// Returns the nearest offset that can be read.
fn clamp(offset: Offset, range: OffsetRange) -> Offset {
    offset.max(range.start).min(range.end)
}

fn shifted(from: Option<Offset>, by: i64, range: OffsetRange) -> Option<Offset> {
    let to = from?.get().saturating_add_signed(by);
    Some(clamp(Offset::new(to).unwrap_or(range.end), range))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offset(offset: u64) -> Offset {
        Offset::new(offset).unwrap()
    }

    #[test]
    fn a_shift_stays_inside_of_what_is_kept() {
        let range = OffsetRange::new(offset(10), offset(20));
        assert_eq!(shifted(Some(offset(15)), 3, range), Some(offset(18)));
        assert_eq!(shifted(Some(offset(15)), -100, range), Some(offset(10)));
        assert_eq!(shifted(Some(offset(15)), i64::MAX, range), Some(offset(20)));
        assert_eq!(shifted(None, 1, range), None);
    }
}
