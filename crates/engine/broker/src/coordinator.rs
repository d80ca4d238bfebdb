//! A coordinator on this node: two tasks over one Raft group, which decide for consumer groups and for transactions, and
//! handles for the fronts.
//!
//! Owns: the path of a command through the engine of crate `groups` as a replicated decision (see `decisions`), and
//! the events that the leader itself reports to the engine: the passing of time, and changes of topics.
//! Never: decides anything itself (the engine does), or knows a protocol.
//!
//! ```text
//!   CoordinatorHandle ──command──► DecisionTask ──records──► Replica ──commit──► CoordinatorState
//!                                    │                                                 │ replay
//!                                    └── ConsumerGroups: sessions.decide(image) ◄──── image ────► read by describe
//! ```
//!
//! The coordinators are the partitions of an internal topic, so placement, moves, drain, leader balance and catch-up
//! work as for every other partition: see `docs/adr/080`.

mod decider;
mod error;
mod handle;
mod notifier;
mod state;
mod topics;
mod transactions;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use highwater_groups::consumer::Config;
use highwater_metadata::{GROUPS_TOPIC, MetadataImage, Topic};
use highwater_storage::{Log, LogKey, RetentionPolicy, VoteFile};
use highwater_types::partitioner::partition_of;
use highwater_types::{NodeId, Offset, TopicName, TopicPartition};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use error::CoordinatorError;
pub use handle::{CoordinatorHandle, Reply, received};

use self::transactions::TransactionalIds;
use crate::clock::Clock;
use crate::decisions::{DecisionTask, SharedImage};
use crate::partition::Space;
use crate::raft::{PeerNetwork, Replica, ReplicaError, ReplicaFailure, ReplicaSpec};
use crate::shortage::Shortage;
use crate::transactions::Transactions;
use decider::ConsumerGroups;
use notifier::RebalanceNotifier;
use state::CoordinatorState;

/// The capacity of the request queue; at this limit, senders wait.
const REQUESTS_WAITING_MAX: usize = 1_024;

/// The size, in bytes, above which the log is cut; the image covers the removed entries.
const LOG_BYTES_MAX: u64 = 32 << 20;

/// The number of maintenance rounds for each checkpoint. A checkpoint contains the whole image, so it is not written in
/// every round; entries after it are replayed at a start.
const ROUNDS_PER_CHECKPOINT: u32 = 12;

/// The longest time that a stopping coordinator waits for its task.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Everything that a coordinator is built from.
pub struct CoordinatorSpec {
    /// The coordinator's name in log messages and errors.
    pub name: String,
    pub key: LogKey,
    /// The coordinator's log; the coordinator closes it.
    pub log: Log,
    /// The file that keeps the Raft votes.
    pub votes: Arc<VoteFile>,
    pub node: NodeId,
    /// The first voters of a Raft group that has no members yet, this node among them. Empty when this replica is to
    /// wait for a leader.
    pub first_voters: Vec<NodeId>,
    /// The connection to the other replicas.
    pub network: PeerNetwork,
    /// The broker's clock.
    pub clock: Clock,
    /// The cluster's metadata, which includes the number of partitions of each topic.
    pub images: watch::Receiver<Arc<MetadataImage>>,
    /// The operator's settings for consumer groups.
    pub config: Config,
    /// The connection to the participants of transactions.
    pub calls: Transactions,
    pub shortage: Shortage,
}

/// A running coordinator. Its owner stops it; everything else uses a [`Coordinator::handle`].
#[derive(Debug)]
pub struct Coordinator {
    handle: CoordinatorHandle,
    log: Log,
    clock: Clock,
    stop: CancellationToken,
    task: JoinHandle<()>,
    /// Cancelled when the task ends, for whatever reason.
    task_gone: CancellationToken,
    maintenance_rounds: AtomicU32,
}

impl Coordinator {
    /// Starts a coordinator on its log. It takes requests once its replica leads.
    ///
    /// # Errors
    /// When the replica cannot start from the data on disk.
    pub async fn open(spec: CoordinatorSpec) -> Result<Self, ReplicaError> {
        let CoordinatorSpec {
            name,
            key,
            log,
            votes,
            node,
            first_voters,
            network,
            clock,
            images,
            config,
            calls,
            shortage,
        } = spec;
        let image = SharedImage::default();
        let state = Box::new(CoordinatorState::new(image.clone()));
        let spec =
            ReplicaSpec { group: name, key, log: log.clone(), votes, node, network, clock: clock.clone(), state };
        let replica = Replica::open(spec).await?;
        replica.initialize_at_open(&first_voters).await?;
        let (requests, queue) = mpsc::channel(REQUESTS_WAITING_MAX);
        let notifier = RebalanceNotifier::default();
        let ((transactions, commands), space) = (mpsc::channel(REQUESTS_WAITING_MAX), Space::default());
        let ids = TransactionalIds {
            image: image.clone(),
            calls,
            clock: clock.clone(),
            space: space.clone(),
            shortage: shortage.clone(),
        };
        let ids = DecisionTask::new(ids, replica.clone(), log.clone(), clock.clone(), commands);
        let decider =
            ConsumerGroups::new(image.clone(), images, clock.clone(), config, notifier.clone(), space, shortage);
        let handle = CoordinatorHandle {
            requests,
            transactions,
            replica: replica.clone(),
            log: log.clone(),
            image,
            notifier,
            user: None,
        };
        let stop = CancellationToken::new();
        let task = DecisionTask::new(decider, replica, log.clone(), clock.clone(), queue);
        let task_gone = CancellationToken::new();
        let (reports_end, stopping) = (task_gone.clone().drop_guard(), stop.clone());
        let scope = handle.replica().scope().clone();
        let task = tokio::spawn(async move {
            // The guard cancels the token even when the task panics.
            let _reports_end = reports_end;
            scope.run(async { tokio::join!(task.run(stopping.cancelled()), ids.run(stopping.cancelled())) }).await;
        });
        Ok(Self { handle, log, clock, stop, task, task_gone, maintenance_rounds: AtomicU32::new(0) })
    }

    /// Returns a handle for fronts.
    pub fn handle(&self) -> CoordinatorHandle {
        self.handle.clone()
    }

    /// Gives the Raft group its first members unless it already has some; for a coordinator that was opened without
    /// `first_voters`.
    ///
    /// # Errors
    /// When the replica has stopped.
    pub async fn begin(&self, first_voters: &[NodeId]) -> Result<(), ReplicaError> {
        self.replica().initialize_if_new(first_voters).await
    }

    /// Resolves when the replica or the task stops by itself.
    pub async fn failed(&self) -> ReplicaFailure {
        tokio::select! {
            // The replica's failure is the cause; the end of the task may be a consequence of it.
            biased;
            failure = self.replica().failed() => failure,
            () = self.task_gone.cancelled() => {
                let reason = "the task that decides for it ended unexpectedly; this is a bug".to_owned();
                ReplicaFailure { group: self.replica().group().to_owned(), reason }
            }
        }
    }

    /// Does the periodic work: seals old segments, writes a checkpoint, removes entries that the image covers.
    ///
    /// # Errors
    /// When the log or the checkpoint could not be written.
    pub async fn maintain(&self) -> Result<(), ReplicaError> {
        let round = self.maintenance_rounds.fetch_add(1, Ordering::Relaxed);
        match round % ROUNDS_PER_CHECKPOINT {
            0 => self.replica().maintain().await?,
            _ => self.replica().maintain_log().await?,
        }
        let policy = RetentionPolicy { age_ms_max: None, bytes_max: Some(LOG_BYTES_MAX) };
        match self.log.retention_boundary(&policy, self.clock.now(), Offset::MAX) {
            Some(boundary) => self.replica().trim(boundary).await,
            None => Ok(()),
        }
    }

    /// Stops the coordinator: answers all pending requests, writes a last checkpoint and closes the log.
    pub async fn shutdown(mut self) {
        self.stop.cancel();
        if tokio::time::timeout(STOP_TIMEOUT, &mut self.task).await.is_err() {
            tracing::debug!(coordinator = self.replica().group(), "requests still pending after the shutdown timeout");
        }
        self.replica().shutdown().await;
        if !self.task.is_finished() {
            // The replica's end has decided its proposals, so the task can finish.
            let _ = (&mut self.task).await;
        }
    }

    pub(crate) fn replica(&self) -> &Replica {
        self.handle.replica()
    }
}

/// Returns the topic whose partitions are the coordinators; `None` before the first use of any.
pub(crate) fn topic(image: &MetadataImage) -> Option<&Topic> {
    image.topic(&TopicName::new(GROUPS_TOPIC).ok()?).map(|topic| &**topic)
}

/// Returns the coordinator of a group or a transactional id; `None` before the first use of any.
pub fn of_name(image: &MetadataImage, name: &str) -> Option<TopicPartition> {
    let topic = topic(image)?;
    Some(TopicPartition { topic: topic.id, partition: partition_of(name.as_bytes(), topic.partition_count()) })
}

/// Returns the state of a coordinator before its first entry.
pub(crate) fn empty_state() -> Box<dyn crate::raft::GroupState> {
    Box::new(CoordinatorState::new(Default::default()))
}
