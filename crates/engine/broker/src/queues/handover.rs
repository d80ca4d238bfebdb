//! Keeps the leases of a partition's queues across a planned change of leader or a restart.

use std::time::Duration;

use highwater_types::FeatureLevel;
use tokio::sync::oneshot;

use super::decider::Request;
use super::handle::QueueHandle;

/// The longest wait for the leases to be recorded. After it, the change goes ahead, and they may end.
const RECORD_TIMEOUT: Duration = Duration::from_secs(2);

/// The announcement of a change of leader.
pub(crate) struct HandoverRequest {
    /// Gets the news that the leases are committed; dropped if there are none, or if that failed.
    pub(super) recorded: oneshot::Sender<()>,
    /// Resolves when the attempt to change the leader is over.
    pub(super) over: oneshot::Receiver<()>,
}

impl QueueHandle {
    /// Records the leases for the next leader, and runs `change`, which may end this node's leadership. The
    /// queues take no requests meanwhile, because these could end a recorded lease.
    pub(crate) async fn keeping_leases<T>(&self, change: impl Future<Output = T>) -> T {
        let ((recorded, is_recorded), (_running, over)) = (oneshot::channel(), oneshot::channel());
        let leads = self.replica.leadership().borrow().serves_writes;
        if leads && self.image.lock().queues().len() > 0 && self.replica.feature_level() >= FeatureLevel::SEVEN {
            let record = async {
                self.requests.send(Request::PrepareHandover(HandoverRequest { recorded, over })).await.ok()?;
                is_recorded.await.ok()
            };
            let _best_effort = tokio::time::timeout(RECORD_TIMEOUT, record).await;
        }
        change.await
    }
}
