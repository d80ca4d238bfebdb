//! The wait for a partition's queue groups after an advance of the test clock.

use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::GroupId;
use tokio::time::sleep;

use super::mover::has_work_due;
use crate::test_clock::LOOK_PAUSE;

/// Waits until the queue groups of a partition have handled and stored everything that is due.
pub(crate) async fn catch_up(partition: PartitionHandle) {
    let queues = partition.queues();
    let groups: Vec<GroupId> = queues.with_image(|image| image.queues().map(|(name, _)| name.clone()).collect());
    for group in groups {
        // The look also wakes the task of the queues. It fails for a group that was deleted or has stopped.
        while queues.inspect(&group, has_work_due).await.unwrap_or(false) {
            sleep(LOOK_PAUSE).await;
        }
    }
}
