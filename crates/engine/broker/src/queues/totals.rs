//! The numbers of a queue group that stay the same while it has no messages.

use highwater_groups::queue::{GroupId, Queue};

/// What a queue group has counted since it was created.
#[derive(Clone, Debug)]
pub struct QueueTotals {
    pub group: GroupId,
    pub is_paused: bool,
    pub acked: u64,
    pub dropped: u64,
    pub trimmed: u64,
    /// The reasons for which messages have ended without an ack, each with their number.
    pub deleted: Vec<(&'static str, u64)>,
}

impl QueueTotals {
    pub fn of(group: &GroupId, queue: &Queue) -> Self {
        let (acked, dropped, trimmed) = queue.counts();
        let deleted = queue.deleted_counts().into_iter().filter(|(_, messages)| *messages > 0).collect();
        Self { group: group.clone(), is_paused: queue.pause().is_some(), acked, dropped, trimmed, deleted }
    }
}
