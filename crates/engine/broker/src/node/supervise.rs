//! Ends the process: keeps the first failure after which the node cannot continue.
//!
//! Owns: the one place where such a failure is noted, and the supervision of the node's own tasks.
//!
//! Why: a task or a Raft core that panicked is silent, and a node that continues without it looks healthy but is not.
//! A panic in the work for one partition does not come here: it stops only that replica (`docs/adr/174`).

use highwater_storage::{Flusher, Poisoned, StartMark};
use highwater_types::NodeId;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use super::conditions::Upkeep;
use super::error::GroupName;
use crate::shutdown::Shutdown;

/// A failure after which the node cannot continue. The process ends with an error; a restart recovers the data on the
/// disk.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeFailure {
    /// A write or a sync failed: what the disk holds is only known after a restart.
    #[error(transparent)]
    Disk(#[from] Poisoned),
    #[error("the Raft group of {group} stopped: {reason}")]
    GroupStopped {
        /// The owner of the Raft group.
        group: GroupName,
        /// Its message.
        reason: String,
    },
    /// The cluster did not accept the node.
    #[error("this node cannot join or form the cluster: {reason}")]
    Refused { reason: String },
    /// Another node remembers a newer start than this data directory.
    #[error(
        "the data directory is an older copy of the one that node {node} had: it ends with {found}, and node \
         {witness} remembers {remembered}. The votes and records since then are missing, so this node must not run: \
         replace it with a new node that has an empty data directory (docs/operate/recovery.md, \"A node lost its data\")"
    )]
    OlderCopy {
        node: NodeId,
        /// The last mark in its directory.
        found: StartMark,
        /// The node that remembers more.
        witness: NodeId,
        remembered: StartMark,
    },
    /// The node was removed from the cluster while it ran.
    #[error(
        "node {node} was removed from the cluster; to rejoin under a new id, start it with an empty data directory"
    )]
    Removed { node: NodeId },
    /// A task ended that runs as long as the node. It panicked, which is a bug.
    #[error("the task '{task}' ended although the node is running; this is a bug")]
    TaskEnded {
        /// The name of the task.
        task: &'static str,
    },
}

impl NodeFailure {
    /// Returns whether an operator wanted the node to end.
    pub(super) const fn is_planned(&self) -> bool {
        matches!(self, Self::Removed { .. })
    }
}

/// The place where the first failure is noted. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(super) struct Failures {
    first: watch::Sender<Option<NodeFailure>>,
    /// The failures of work that is done again, after which the node continues.
    pub(super) upkeep: Upkeep,
}

impl Failures {
    pub(super) fn new() -> Self {
        Self { first: watch::Sender::new(None), upkeep: Upkeep::default() }
    }

    /// Notes a failure; only the first counts.
    pub(super) fn report(&self, failure: NodeFailure) {
        self.first.send_if_modified(|first| {
            let is_first = first.is_none();
            if is_first {
                match &failure {
                    NodeFailure::Removed { node } => {
                        tracing::info!(
                            "node {node} was removed from the cluster and stops; its data is not needed any more"
                        );
                    }
                    failure => tracing::error!(%failure, "the node cannot continue"),
                }
                *first = Some(failure);
            }
            is_first
        });
    }

    /// Returns the first failure, if there was one.
    pub(super) fn noted(&self) -> Option<NodeFailure> {
        self.first.borrow().clone()
    }

    /// Waits for the first failure.
    pub(super) async fn first(&self) -> NodeFailure {
        let mut failures = self.first.subscribe();
        let first = failures.wait_for(Option::is_some).await.ok().and_then(|failure| failure.clone());
        match first {
            Some(failure) => failure,
            // Cannot happen, because `self` holds the sender.
            None => std::future::pending().await,
        }
    }

    /// Reports a failure when the data directory is poisoned.
    pub(super) fn watch_disk(&self, flusher: &Flusher) {
        let failures = self.clone();
        flusher.on_poison(Box::new(move |poisoned| failures.report(NodeFailure::Disk(poisoned.clone()))));
    }

    /// Spawns a task that must not end before its part of the node is stopped.
    pub(super) fn spawn_vital<F>(&self, part: &Shutdown, task: &'static str, future: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.supervise(part, task, part.spawn(future));
    }

    /// Does the same for a task that is dropped at the stop.
    pub(super) fn spawn_background(
        &self,
        part: &Shutdown,
        task: &'static str,
        future: impl Future<Output = ()> + Send + 'static,
    ) {
        self.supervise(part, task, part.spawn_background(future));
    }

    fn supervise(&self, part: &Shutdown, task: &'static str, running: JoinHandle<()>) {
        let (failures, stopping) = (self.clone(), part.clone());
        part.spawn(async move {
            let ended = running.await;
            if ended.is_err() || !stopping.is_requested() {
                failures.report(NodeFailure::TaskEnded { task });
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_first_failure_counts() {
        let failures = Failures::new();
        failures.report(NodeFailure::TaskEnded { task: "one" });
        failures.report(NodeFailure::TaskEnded { task: "two" });
        assert_eq!(failures.first().await, NodeFailure::TaskEnded { task: "one" });
    }

    #[tokio::test]
    async fn a_task_that_panics_is_noticed_and_one_that_was_asked_to_stop_is_not() {
        let (failures, part) = (Failures::new(), Shutdown::new());
        failures.spawn_vital(&part, "obedient", part.requested());
        part.finish(std::time::Duration::from_secs(5)).await.unwrap();
        assert_eq!(*failures.first.borrow(), None);

        let part = Shutdown::new();
        failures.spawn_vital(&part, "panicking", async { panic!("as planned") });
        assert_eq!(failures.first().await, NodeFailure::TaskEnded { task: "panicking" });
    }
}
