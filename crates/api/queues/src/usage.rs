//! The calls to a partition's queue groups with which their workers are shared across partitions.

use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::GroupId;
use highwater_groups::queue::usage::{Starts, Usage};

pub fn groups_with_waiting_tenants(handle: &PartitionHandle) -> Vec<GroupId> {
    handle.queues().activity().with_waiting_tenants()
}

/// Returns the usage and the number of streams; `None` if the partition does not decide for this group.
pub async fn usage_of(handle: &PartitionHandle, group: &GroupId) -> Option<(Usage, u32)> {
    let mut usage = handle.queues().usage(group).await.ok()?;
    let activity = handle.queues().activity();
    usage.is_selective |= activity.workers(group).pinned > 0;
    Some((usage, activity.streams(group)))
}

pub async fn hold_back(handle: &PartitionHandle, group: &GroupId, starts: Starts) {
    let _partition_stops = handle.queues().hold_back(group, starts).await;
}
