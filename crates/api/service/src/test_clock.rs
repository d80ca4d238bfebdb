//! Moves the clock of `highwater dev --test-clock`, and waits for what that makes due (`docs/adr/184`).
//!
//! Owns: the order in which the parts of the node catch up, and the timestamps of clients, whose clocks do not move.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use highwater_runtime::clock::{Clock, TestClock};
use highwater_types::batch::ValidBatch;
use highwater_types::{ErrorCode, Timestamp};
use tokio::time::{Instant, sleep, timeout};

use crate::login::Login;
use crate::queues::catch_up;
use crate::{ApiError, Result, Service};

/// The longest wait for the node to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two looks at a queue group that has work left.
pub(crate) const LOOK_PAUSE: Duration = Duration::from_millis(1);
/// Dead letters that have not become fewer for this long are held up by their target, and are not awaited.
const STANDSTILL_MAX: Duration = Duration::from_secs(3);
/// The number of partitions that are awaited at once.
const PARTITIONS_AT_ONCE: usize = 64;
/// A timestamp within this distance of the real time is a client's current time, and not a date that it has chosen.
const CURRENT_MS_MAX: u64 = 60_000;

impl Service {
    /// Moves the node's time ahead, and returns the new time when the node has caught up.
    pub(crate) async fn advance_clock(&self, by_ms: u64) -> Result<Timestamp> {
        let Some(clock) = self.clock.test_clock() else {
            let message = "this node's clock cannot be moved; start a node for tests with 'highwater dev --test-clock'";
            return Err(ApiError::new(ErrorCode::Unsupported, message));
        };
        let Ok(advanced) = timeout(CATCH_UP_TIMEOUT, self.as_node().advance_and_catch_up(clock, by_ms)).await else {
            let message = format!(
                "the node did not catch up with its clock within {CATCH_UP_TIMEOUT:?}; see 'highwater cluster health', \
                 and advance by 0s to wait again and to see the node's time"
            );
            return Err(ApiError::new(ErrorCode::OutcomeUnknown, message));
        };
        advanced.map(|()| self.clock.now())
    }

    async fn advance_and_catch_up(&self, clock: &TestClock, by_ms: u64) -> Result<()> {
        // Work that is under way, such as a dead letter on its way to a retry queue, belongs before the advance.
        self.catch_up_queues().await;
        if !clock.advance(by_ms) {
            return Err(ApiError::invalid("the clock can be at most 100 years ahead; advance it by less"));
        }
        // Expired messages become dead letters before retention can delete their records.
        self.catch_up_queues().await;
        clock.announce().await;
        self.catch_up_queues().await;
        Ok(())
    }

    async fn catch_up_queues(&self) {
        let partitions = stream::iter(self.router.open_partitions());
        partitions.for_each_concurrent(PARTITIONS_AT_ONCE, |(_, partition)| catch_up(partition)).await;
        self.await_movers().await;
        self.await_hosts().await;
    }

    /// Moves a client's current timestamps to the node's time. Delays and times to live count from the timestamp, so
    /// they would otherwise be over when the record arrives.
    pub(crate) fn in_node_time(&self, batch: ValidBatch) -> ValidBatch {
        let lead_ms = self.clock.lead_ms();
        // The node's own copies, such as the dead letters of SQS, keep the timestamps of their originals.
        if lead_ms == 0 || matches!(self.login(), Login::Node) {
            return batch;
        }
        let newest = batch.header().max_timestamp;
        if newest.as_ms().abs_diff(self.clock.real().now.as_ms()) > CURRENT_MS_MAX {
            return batch;
        }
        // After a small advance, the batch may be in the node's time already, and must not move into the future.
        batch.later_by(lead_ms.min(self.clock.now().ms_since(newest)))
    }
}

/// The wait for the dead letters of one queue: their smallest number so far, and when it was reached.
#[derive(Default)]
pub(crate) struct DeadLetterWait(Option<(u64, Instant)>);

impl DeadLetterWait {
    /// Takes the number of dead letters that have yet to leave. Returns true, after a pause, if they are still moving.
    pub(crate) async fn goes_on(&mut self, left: u64, clock: &Clock) -> bool {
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
