//! The periodic work of a replica, the purge of old entries, and the end.

use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_storage::{Boundary, LogError};
use highwater_types::{EntryId, LogIndex};

use super::{Replica, ReplicaError};
use crate::raft::inbox::{Input, Purged};
use crate::raft::state_machine::StateMachine;
use crate::raft::types::entry_id;
use crate::runtime::blocking;

/// The time that a shutdown waits for the tasks of the replica.
const TASKS_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that a trim waits until the log is purged.
pub(super) const TRIM_TIMEOUT: Duration = Duration::from_secs(30);

impl Replica {
    /// Purges the log up to `boundary`, which first becomes the boundary of the Raft group's snapshot. Does nothing for
    /// a boundary that is not newer than the last one, or not applied yet.
    ///
    /// # Errors
    /// When the boundary did not become durable, or the log was not purged in time.
    pub fn trim(&self, boundary: Boundary) -> BoxFuture<'_, Result<(), ReplicaError>> {
        Box::pin(async move {
            let id = boundary.id;
            let _only_trim = self.0.trims.acquire().await;
            let inbox = &self.raft_group().inbox;
            let set =
                inbox.with_machine(move |machine| Some((machine.set_boundary(boundary)?, machine.state_bytes()))).await;
            let Some((written, bytes)) = set.map_err(|stopped| self.raft_error(&stopped))? else { return Ok(()) };
            let permit = self.0.network.checkpoint_memory.take(bytes).await;
            written.await.map_err(|reason| self.checkpoint_error(reason))?;
            drop(permit);
            match inbox.ask(|reply| Input::Purge(id, reply)).await.map_err(|stopped| self.raft_error(&stopped))? {
                Purged::Done(done) => done.map_err(|reason| ReplicaError::Log { group: self.0.group.clone(), reason }),
                Purged::NeedsCore => self.purge_with_core(id).await,
            }
        })
    }

    async fn purge_with_core(&self, id: EntryId) -> Result<(), ReplicaError> {
        let core = self.core().await?;
        core.trigger().snapshot().await.map_err(|fatal| self.raft_error(&fatal))?;
        // A core that was started with this boundary finds nothing new in the snapshot, and would not purge.
        core.trigger().purge_log(id.index.get()).await.map_err(|fatal| self.raft_error(&fatal))?;
        let is_trimmed = core
            .wait(Some(TRIM_TIMEOUT))
            .metrics(|metrics| metrics.purged.as_ref().map(entry_id) >= Some(id), "the log is cut at the boundary")
            .await;
        is_trimmed.map_err(|_| ReplicaError::NotTrimmed { group: self.0.group.clone(), boundary: id })?;
        let log = self.raft_group().log.clone();
        if log.state().purged >= Some(id) {
            return Ok(());
        }
        // The disk was full when openraft purged the log, and openraft does not retry.
        self.on_log(move || log.purge_through(id)).await
    }

    /// Does the periodic work: seals old segments, prepares the next one, and writes a checkpoint if it has news.
    ///
    /// # Errors
    /// When the log or the checkpoint could not be written.
    pub fn maintain(&self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        Box::pin(async move {
            self.maintain_log().await?;
            let _turn = self.0.network.maintenance_turns.acquire().await;
            self.checkpoint_if(StateMachine::has_news).await
        })
    }

    /// Makes sure that the checkpoint includes the entry at `index`, which has to be applied. The entries up to it may
    /// then be joined.
    ///
    /// # Errors
    /// When the checkpoint could not be written, or the replica has stopped.
    pub fn checkpoint_through(&self, index: LogIndex) -> BoxFuture<'_, Result<(), ReplicaError>> {
        Box::pin(self.checkpoint_if(move |machine| machine.saved().get().is_none_or(|saved| saved.index < index)))
    }

    /// Does the periodic work on the log, without a checkpoint.
    ///
    /// # Errors
    /// When the log could not be written.
    pub fn maintain_log(&self) -> BoxFuture<'_, Result<(), ReplicaError>> {
        Box::pin(async move {
            let _turn = self.0.network.maintenance_turns.acquire().await;
            let (log, now) = (self.raft_group().log.clone(), self.0.clock.now());
            self.on_log(move || log.maintain(now)).await
        })
    }

    /// Stops the replica: refuses proposals, writes a last checkpoint, and closes the log. Other handles find it
    /// stopped.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let log = self.raft_group().log.clone();
            self.0.stop.cancel();
            self.raft_group().inbox.notify(Input::Retire);
            if log.poisoned().is_none()
                && let Err(error) = self.checkpoint_if(StateMachine::has_news).await
            {
                // Nothing is lost: the next start reads more of the log.
                tracing::debug!(
                    error = &error as &dyn std::error::Error,
                    "the final checkpoint was not written; the next start takes longer"
                );
            }
            self.stop_abruptly().await;
            let is_poisoned = log.poisoned().is_some();
            // The node reports a failed or full disk once, and not for each log.
            if let Err(error) = self.on_log(move || log.close()).await
                && !is_poisoned
                && !error.is_disk_full()
            {
                tracing::error!(error = &error as &dyn std::error::Error, "the log was not closed");
            }
        })
    }

    /// Ends the replica's tasks, without a last checkpoint, and leaves the log open: like a crash.
    pub fn stop_abruptly(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.0.stop.cancel();
            self.0.network.groups().remove(self.0.key);
            self.raft_group().inbox.close();
            self.0.tasks.close();
            if tokio::time::timeout(TASKS_TIMEOUT, self.0.tasks.wait()).await.is_err() {
                tracing::error!(group = self.0.group, "a task of the replica did not end in time");
            }
        })
    }

    pub(super) async fn checkpoint_if(
        &self,
        is_due: impl FnOnce(&StateMachine) -> bool + Send + 'static,
    ) -> Result<(), ReplicaError> {
        let inbox = &self.raft_group().inbox;
        let memory = self.0.network.checkpoint_memory.clone();
        let at_once = inbox.with_machine(move |machine| {
            is_due(machine).then(|| memory.try_take(machine.state_bytes()).map(|permit| (machine.checkpoint(), permit)))
        });
        let (written, _permit) = match at_once.await.map_err(|fatal| self.raft_error(&fatal))? {
            None => return Ok(()),
            Some(Ok(begun)) => begun,
            Some(Err(bytes)) => {
                let permit = self.0.network.checkpoint_memory.take(bytes).await;
                (inbox.with_machine(StateMachine::checkpoint).await.map_err(|fatal| self.raft_error(&fatal))?, permit)
            }
        };
        written.await.map_err(|reason| self.checkpoint_error(reason))
    }

    async fn on_log(&self, work: impl FnOnce() -> Result<(), LogError> + Send + 'static) -> Result<(), ReplicaError> {
        match blocking(work).await {
            Ok(done) => done.map_err(|reason| ReplicaError::Log { group: self.0.group.clone(), reason }),
            Err(error) => Err(self.raft_error(&error)),
        }
    }
}

#[cfg(test)]
impl Replica {
    /// Returns the snapshot that a replica far behind would receive.
    pub(crate) async fn snapshot(&self) -> Option<crate::raft::types::Snapshot> {
        self.core().await.unwrap().get_snapshot().await.unwrap()
    }
}
