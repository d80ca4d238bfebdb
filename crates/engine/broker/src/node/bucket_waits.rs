//! The work that waits for the bucket before a partition can be opened or closed. It runs beside the task that opens and
//! closes partitions, so that a slow bucket delays no other one.
//!
//! Invariant: while the work of a partition runs, nothing else opens, closes or deletes its log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use highwater_storage::LogKey;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::conditions::Upkeep;
use super::error::{GroupName, StartError};
use super::partitions::Withdrawals;
use crate::partition::{UPLOADS_BYTES_MAX, partition_of};
use crate::restore::{LastRecords, Seeding};
use crate::runtime::PanicScope;
use crate::shutdown::Shutdown;

/// The most logs that are seeded at a time, and the most partitions that make their last uploads.
const SEEDINGS_MAX: usize = 32;
const UPLOADS_MAX: usize = 16;
const RETRY_PAUSE: Duration = Duration::from_secs(5);
const SEEDING: &str = "restoring partitions";

#[derive(Debug)]
enum Work {
    Running(CancellationToken),
    /// It has ended, or was cancelled.
    Seeded,
    Uploaded,
}

/// The seedings that fail. Health shows one of them, because thousands may fail for the same reason.
#[derive(Debug)]
struct Failures<E>(Mutex<BTreeMap<LogKey, E>>);

impl<E> Failures<E> {
    /// Calls `show` under the lock, so that the latest state is shown last.
    fn note(&self, key: LogKey, failure: Option<E>, show: impl FnOnce(Option<&E>)) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match failure {
            Some(failure) => all.insert(key, failure),
            None => all.remove(&key),
        };
        show(all.values().next());
    }
}

#[derive(Debug)]
pub(super) struct BucketWaits {
    work: watch::Sender<BTreeMap<LogKey, Work>>,
    /// Is notified when some work has ended.
    pub(super) ended: Arc<Notify>,
    failures: Arc<Failures<StartError>>,
    seedings: Arc<Semaphore>,
    uploads: Arc<Semaphore>,
    memory: Arc<Semaphore>,
    tasks: Shutdown,
}

impl BucketWaits {
    pub(super) fn new() -> Self {
        let [seedings, uploads, memory] =
            [SEEDINGS_MAX, UPLOADS_MAX, UPLOADS_BYTES_MAX].map(|permits| Arc::new(Semaphore::new(permits)));
        Self {
            work: watch::Sender::default(),
            ended: Arc::default(),
            failures: Arc::new(Failures(Mutex::default())),
            seedings,
            uploads,
            memory,
            tasks: Shutdown::new(),
        }
    }

    /// Begins the log of a restored partition, and returns whether that is done. Failures are reported and retried.
    pub(super) fn seed(&self, seeding: Seeding, of: GroupName, upkeep: Upkeep, withdrawals: Withdrawals) -> bool {
        if matches!(self.take(seeding.key), Some(Work::Running(_))) {
            return false;
        }
        if !seeding.is_needed() {
            return true;
        }
        let (turns, failures) = (Arc::clone(&self.seedings), Arc::clone(&self.failures));
        self.start(seeding.key, |stop| async move {
            let report = |failed: Option<StartError>| {
                failures.note(seeding.key, failed, |failed| {
                    let text = failed.map(ToString::to_string);
                    seeding.tier.iter().for_each(|tier| tier.bucket().note_failure(SEEDING, text.clone()));
                    upkeep.note(SEEDING, failed.map_or(Ok(()), Err));
                });
            };
            while let Some(turn) = stop.run_until_cancelled(turns.acquire()).await {
                let scope = PanicScope::default();
                let result = scope.run(seeding.clone().run(stop.clone())).await;
                drop(turn);
                if let Some(reason) = scope.failure() {
                    withdrawals.stop(partition_of(seeding.key), &of, reason);
                    break;
                }
                let Some(Err(cause)) = result else { break };
                if stop.is_cancelled() {
                    break;
                }
                report(Some(StartError::Restore { of: of.clone(), cause: Box::new(cause) }));
                stop.run_until_cancelled(sleep(RETRY_PAUSE)).await;
            }
            report(None);
            Work::Seeded
        });
        false
    }

    /// Uploads the last records of a deleted topic's partition, and returns whether that is over.
    pub(super) fn upload(&self, key: LogKey, last: impl FnOnce() -> Option<LastRecords>) -> bool {
        match self.take(key) {
            Some(Work::Running(_)) => false,
            Some(Work::Uploaded) => true,
            _ => {
                let Some(last) = last() else { return true };
                let (turns, memory) = (Arc::clone(&self.uploads), Arc::clone(&self.memory));
                // It has a short timeout, and the records have no other chance, so it is not cancelled.
                self.start(key, |_| async move {
                    last.upload(&turns, &memory).await;
                    Work::Uploaded
                });
                false
            }
        }
    }

    /// Cancels the work for all other logs, and forgets what has ended.
    pub(super) fn keep_only(&self, wanted: &BTreeSet<LogKey>) {
        self.work.send_modify(|all| {
            all.retain(|key, work| match work {
                _ if wanted.contains(key) => true,
                Work::Running(stop) => {
                    stop.cancel();
                    true
                }
                Work::Seeded | Work::Uploaded => false,
            });
        });
    }

    /// Returns the logs whose work runs.
    pub(super) fn running(&self) -> BTreeSet<LogKey> {
        self.work.borrow().iter().filter(|(_, work)| matches!(work, Work::Running(_))).map(|(key, _)| *key).collect()
    }

    pub(super) fn has_work(&self) -> bool {
        !self.work.borrow().is_empty()
    }

    /// Waits until no work runs.
    pub(super) async fn until_idle(&self) {
        let is_idle = |all: &BTreeMap<LogKey, Work>| !all.values().any(|work| matches!(work, Work::Running(_)));
        // `self` holds the sender, so the channel cannot close.
        let _idle = self.work.subscribe().wait_for(is_idle).await.map(drop);
    }

    /// Ends all work.
    pub(super) async fn stop(&self, within: Duration) {
        if let Err(still_running) = self.tasks.finish(within).await {
            tracing::warn!(%still_running, "shutdown timed out waiting for work with the bucket");
        }
    }

    /// Returns the work for a log, and forgets it if it has ended.
    fn take(&self, key: LogKey) -> Option<Work> {
        let mut taken = None;
        self.work.send_if_modified(|all| {
            taken = match all.get(&key) {
                Some(Work::Running(stop)) => Some(Work::Running(stop.clone())),
                _ => all.remove(&key),
            };
            false
        });
        taken
    }

    fn start<F: Future<Output = Work> + Send + 'static>(&self, key: LogKey, work: impl FnOnce(CancellationToken) -> F) {
        let (all, ended, stop) = (self.work.clone(), Arc::clone(&self.ended), self.tasks.token().child_token());
        all.send_modify(|all| drop(all.insert(key, Work::Running(stop.clone()))));
        let work = work(stop);
        drop(self.tasks.spawn(async move {
            let result = work.await;
            all.send_modify(|all| drop(all.insert(key, result)));
            ended.notify_one();
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seeding_that_ends_does_not_hide_the_failure_of_another() {
        let (failures, mut shown) = (Failures(Mutex::default()), Vec::new());
        for (partition, failure) in [(1, Some("full")), (0, None), (2, Some("gone")), (1, None), (2, None)] {
            failures.note(LogKey::new([1; 16], partition), failure, |first| shown.push(first.copied()));
        }
        assert_eq!(shown, [Some("full"), Some("full"), Some("full"), Some("gone"), None]);
    }
}
