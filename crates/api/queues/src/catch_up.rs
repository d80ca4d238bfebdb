//! The wait for a partition's queue groups after an advance of the test clock.

use std::time::Duration;

use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::GroupId;
use highwater_runtime::clock::Clock;
use tokio::time::{Instant, sleep};

use crate::mover::has_work_due;

/// The pause between two looks at a queue group that has work left.
const LOOK_PAUSE: Duration = Duration::from_millis(1);
/// Dead letters that have not become fewer for this long are held up by their target, and are not awaited.
const STANDSTILL_MAX: Duration = Duration::from_secs(3);

/// Waits until the queue groups of a partition have handled and stored everything that is due.
pub async fn catch_up(partition: PartitionHandle) {
    let queues = partition.queues();
    let groups: Vec<GroupId> = queues.with_image(|image| image.queues().map(|(name, _)| name.clone()).collect());
    for group in groups {
        // The look also wakes the task of the queues. It fails for a group that was deleted or has stopped.
        while queues.inspect(&group, has_work_due).await.unwrap_or(false) {
            sleep(LOOK_PAUSE).await;
        }
    }
}

/// The wait for the dead letters of one queue: their smallest number so far, and when it was reached.
#[derive(Default)]
pub struct DeadLetterWait(Option<(u64, Instant)>);

impl DeadLetterWait {
    /// Takes the number of dead letters that have yet to leave. Returns true, after a pause, if they are still moving.
    pub async fn goes_on(&mut self, left: u64, clock: &Clock) -> bool {
        let now = clock.instant();
        self.0.take_if(|(fewest, _)| left < *fewest);
        let (_, since) = *self.0.get_or_insert((left, now));
        if left == 0 || now >= since + STANDSTILL_MAX {
            return false;
        }
        sleep(LOOK_PAUSE).await;
        true
    }
}
