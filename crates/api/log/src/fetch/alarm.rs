//! Wake-ups that say which partition has changed, and that stay armed while no request waits for them.
//!
//! Each partition's watches are polled with a waker of their own, which notes the partition's index. The partition calls
//! that waker before it acknowledges a write, so a fetch that follows the acknowledgement finds the note.
//!
//! Never: spawns a task.

use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Wake, Waker};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_api_core::locked;
use highwater_broker::partition::PartitionHandle;
use highwater_types::{LeaderEpoch, Offset};
use tokio::sync::Notify;
use tokio::task::coop::unconstrained;

/// The partitions whose alarms have gone off. An alarm adds at most two entries before it is armed again.
#[derive(Debug, Default)]
pub(super) struct Woken {
    indexes: Mutex<Vec<usize>>,
    added: Notify,
}

impl Woken {
    /// Returns the indexes, and forgets them.
    pub(super) fn take(&self) -> Vec<usize> {
        std::mem::take(&mut *self.indexes())
    }

    /// Resolves when there may be an index to take.
    pub(super) async fn any(&self) {
        self.added.notified().await;
    }

    fn indexes(&self) -> MutexGuard<'_, Vec<usize>> {
        locked(&self.indexes)
    }
}

struct PartitionWaker {
    index: usize,
    woken: Arc<Woken>,
}

impl Wake for PartitionWaker {
    fn wake(self: Arc<Self>) {
        self.woken.indexes().push(self.index);
        self.woken.added.notify_one();
    }
}

/// Goes off when the high watermark or the leadership of a partition changes, or when a download makes progress.
pub(super) struct Alarm {
    /// Resolves when the replica has stopped, or its leadership no longer suits the client; or with the download.
    watches: BoxFuture<'static, ()>,
    waker: Waker,
}

impl Alarm {
    /// Arms an alarm, which goes off at once if the high watermark is above `known`. Returns `None` if the replica has
    /// stopped, is in another epoch than `epoch`, or follows without `may_follow`.
    pub(super) fn new(
        handle: &PartitionHandle,
        epoch: Option<LeaderEpoch>,
        may_follow: bool,
        known: Offset,
        index: usize,
        woken: &Arc<Woken>,
    ) -> Option<Self> {
        let mut committed = handle.committed();
        let mut leadership = handle.leaderships();
        let watches = async move {
            let is_other = |current| epoch.is_some_and(|epoch| epoch != current);
            tokio::select! {
                biased;
                _ = leadership.wait_for(|led| !(led.serves_writes || may_follow) || is_other(led.epoch)) => {}
                () = async { while committed.changed().await.is_ok() {} } => {}
            }
        };
        let waker = Waker::from(Arc::new(PartitionWaker { index, woken: Arc::clone(woken) }));
        // A task that has used up its budget would otherwise get a false alarm instead of an armed one.
        let alarm = Self { watches: Box::pin(unconstrained(watches)), waker }.rearm()?;
        if *handle.committed().borrow() > known {
            alarm.waker.wake_by_ref();
        }
        Some(alarm)
    }

    /// Arms an alarm for records that are only in the bucket. Returns `None` if it has gone off already.
    pub(super) fn for_download(
        handle: &PartitionHandle,
        from: Offset,
        index: usize,
        woken: &Arc<Woken>,
    ) -> Option<Self> {
        let waker = Waker::from(Arc::new(PartitionWaker { index, woken: Arc::clone(woken) }));
        let alarm =
            Self { watches: Box::pin(unconstrained(handle.download(from).map(drop))), waker: waker.clone() }.rearm();
        if alarm.is_none() {
            waker.wake();
        }
        alarm
    }

    /// Arms the alarm for changes from now on, so the partition has to be read afterwards. Returns `None` as `new` does.
    pub(super) fn rearm(mut self) -> Option<Self> {
        self.watches.as_mut().poll(&mut Context::from_waker(&self.waker)).is_pending().then_some(self)
    }
}
