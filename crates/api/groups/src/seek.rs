//! Seeks by an operator: set a consumer group's offsets to a position, or shift them by a number of records.

use std::collections::{BTreeMap, BTreeSet};

use highwater_api_core::error::{ApiError, Result};
use highwater_broker::coordinator::CoordinatorHandle;
use highwater_groups::consumer::command::SeekOffsets;
use highwater_groups::consumer::{Answer, Command, CommittedOffset, GroupId};
use highwater_notation::shown::shell_word;
use highwater_proto::v1::position::At;
use highwater_proto::v1::seek_target::To;
use highwater_proto::{methods, v1};
use highwater_types::{Holes, Offset, OffsetRange, PartitionId, TopicName, TopicPartition};

use crate::{GroupService, mismatched};

/// The new offset of one partition.
struct Change {
    at: TopicPartition,
    to: Offset,
    message: v1::SeekChange,
}

impl GroupService {
    /// Sets the committed offsets of a consumer group to a position, or shifts them.
    pub async fn seek_group(&self, request: v1::SeekGroupRequest) -> Result<v1::SeekGroupResponse> {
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
        if committed.is_empty() && !request.force {
            self.check_no_queue(group, request).await?;
        }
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

    /// Refuses to create a consumer group under the name of a queue group, whose workers would notice nothing.
    async fn check_no_queue(&self, group: &GroupId, request: &v1::SeekGroupRequest) -> Result<()> {
        let node = self.as_node().into_entry_node();
        for topic in request.targets.iter().map(|target| &target.topic).collect::<BTreeSet<_>>() {
            // The coordinator refuses a share group itself.
            if node.queue_config(topic, group).await?.is_some_and(|config| !config.is_share_group()) {
                return Err(ApiError::invalid(format!(
                    "'{group}' is a queue group of topic '{topic}', and has no offsets to move; use 'highwater queue replay \
                     {topic} --group {} --from TIME', or force the seek to create a consumer group of that name",
                    shell_word(group.as_str())
                )));
            }
        }
        Ok(())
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
        let at = |partition: u32| TopicPartition { topic: topic.id, partition: PartitionId::new(partition) };
        let from = |partition: u32| committed.get(&at(partition)).map(|committed| committed.offset);
        let found = self.seek_positions(target, &ranges, from).await?;
        let ends = ranges.iter().map(|(partition, range)| (at(*partition), range.end)).collect();
        let holes = self.cluster_description.holes(ends).await;
        let change = |(partition, range): (u32, OffsetRange)| {
            let at = at(partition);
            let from = from(partition);
            let to = found.get(&partition).copied().unwrap_or(range.start);
            let message = v1::SeekChange {
                topic: target.topic.clone(),
                partition,
                from: from.map(Offset::to_wire),
                to: to.to_wire(),
                log_start: range.start.to_wire(),
                log_end: range.end.max(to).to_wire(),
                records: holes.get(&at).map(|holes| distance(holes, clamp(from.unwrap_or_default(), range), to)),
                lag_records: holes.get(&at).map(|holes| holes.records_from(range, to)),
            };
            Change { at, to, message }
        };
        Ok(ranges.into_iter().map(change).collect())
    }

    /// Resolves a target in each partition, given the offsets that the partition holds and the committed one.
    async fn seek_positions(
        &self,
        target: &v1::SeekTarget,
        ranges: &[(u32, OffsetRange)],
        committed: impl Fn(u32) -> Option<Offset>,
    ) -> Result<BTreeMap<u32, Offset>> {
        let to = target.to.ok_or_else(|| ApiError::invalid("the request must specify a position for the group"))?;
        if let To::Position(v1::Position { at: Some(At::Offset(offset)) }) = to {
            let offset = Offset::from_wire(offset).ok_or_else(|| {
                ApiError::invalid(format!("offset {offset} is negative; the first record has offset 0"))
            })?;
            return Ok(ranges.iter().map(|(partition, range)| (*partition, clamp(offset, *range))).collect());
        }
        let lookup = |&(partition, range): &(u32, OffsetRange)| {
            let (position, shift) = match to {
                To::Position(position) => (position, 0),
                To::Shift(by) => {
                    let from = clamp(committed(partition).ok_or_else(|| no_offset(target, partition))?, range);
                    (v1::Position { at: Some(At::Offset(from.to_wire())) }, by)
                }
            };
            Ok(v1::PartitionPosition { partition, position: Some(position), shift })
        };
        let positions = ranges.iter().map(lookup).collect::<Result<Vec<_>>>()?;
        let found = self.offsets_of(&target.topic, positions, true).await?;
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

/// Returns the number of records from one offset to another; negative if that lies before it.
fn distance(holes: &Holes, from: Offset, to: Offset) -> i64 {
    let records = holes.records(OffsetRange::new(from.min(to), from.max(to))).cast_signed();
    if to < from { -records } else { records }
}
