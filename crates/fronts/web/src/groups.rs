//! The states of queue groups and consumer groups, as the API and the console show them.

use highwater_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

/// The messages of a queue group by their state, over all partitions.
#[derive(Serialize, ToSchema)]
pub struct QueueCounts {
    /// Not done, not dead, and not leased; includes `delayed` and `resting`.
    pub waiting: u64,
    /// `waiting` without `delayed`.
    pub due: u64,
    pub delayed: u64,
    /// Failed, and waiting for the retry.
    pub resting: u64,
    /// With a worker.
    pub leased: u64,
    pub dead: u64,
    pub acked: u64,
    /// The age of the oldest message that is neither done nor dead.
    pub oldest_age_ms: Option<u64>,
    /// The reason, while the group is paused.
    paused: Option<String>,
    /// The workers that are connected, or have polled within a minute. Null while a node is too old to count them.
    pub workers: Option<u32>,
}

impl QueueCounts {
    pub fn of(described: &v1::DescribeQueueResponse) -> Self {
        let partitions = &described.partitions;
        let sum = |count: fn(&v1::QueuePartition) -> u64| partitions.iter().map(count).sum();
        Self {
            workers: described.workers,
            due: sum(|partition| partition.waiting.saturating_sub(partition.delayed)),
            waiting: sum(|partition| partition.waiting),
            delayed: sum(|partition| partition.delayed),
            resting: sum(|partition| partition.resting),
            leased: sum(|partition| partition.leased),
            dead: sum(|partition| partition.dead),
            acked: sum(|partition| partition.acked),
            oldest_age_ms: partitions.iter().filter_map(|partition| partition.oldest_age_ms).max(),
            paused: partitions.iter().find_map(|partition| Some(partition.pause.as_ref()?.reason.clone())),
        }
    }
}

pub const fn state_name(state: v1::GroupState) -> &'static str {
    match state {
        v1::GroupState::Stable => "stable",
        v1::GroupState::PreparingRebalance | v1::GroupState::CompletingRebalance => "rebalancing",
        v1::GroupState::Unspecified | v1::GroupState::Empty | v1::GroupState::Dead => "empty",
    }
}
