//! Moves the clock of `highwater dev --test-clock`, and waits for what that makes due (`docs/adr/184`).
//!
//! Owns: the order in which the parts of the node catch up.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use highwater_api_queues::catch_up::catch_up;
use highwater_runtime::clock::TestClock;
use highwater_types::{ErrorCode, Timestamp};
use tokio::time::timeout;

use crate::{AdminService, ApiError, Result};

/// The longest wait for the node to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of partitions that are awaited at once.
const PARTITIONS_AT_ONCE: usize = 64;
impl AdminService {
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
        self.amqp().await_hosts().await;
    }
}
