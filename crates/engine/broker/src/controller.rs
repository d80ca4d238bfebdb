//! The controller: changes the metadata of the cluster on request.
//!
//! Owns: the metadata group (a Raft group like any other, whose state is the image), the one task that decides, the
//! handle that the rest of the node uses, the forwarding of a command to the node that leads the group, and what that
//! node does on its own: it fences silent nodes and carries out what the image requires.
//! Never: decides by itself what a command changes (crate `metadata` does, as a pure function), or answers before the
//! records are committed and applied.
//!
//! ```text
//!   ControllerHandle ──command──► task: decide(image) ──records──► Replica ──commit──► MetadataState
//!          ▲      └─ another node leads: Peers ─► its task           │                      │
//!          │                        └──────────reply after apply◄─────┘                     │
//!          └───────────────── Arc<MetadataImage>, published after each entry ◄──────────────┘
//! ```
//!
//! Invariant: only one entry is in progress, so the image that a command is decided on includes every earlier command.
//! Each entry costs an fsync. Declarations that wait together share one, producer IDs come in blocks, and other commands
//! are rare.

mod barrier;
mod error;
mod failure_detector;
mod forward;
pub mod health;
mod heartbeats;
mod planner;
mod producer_ids;
mod reconciler;
mod service;
mod state;
mod task;

#[cfg(test)]
mod tests;

use std::sync::{Arc, OnceLock};

use highwater_metadata::{AlterTopic, Command, CreateTopic, MetadataImage, Policy, Reply, Topic};
use highwater_storage::{Log, LogKey};
use highwater_types::{ProducerEpoch, ProducerId, TopicName, UserName};
use tokio::sync::{mpsc, oneshot, watch};

use crate::clock::Clock;
use crate::cluster_description::ClusterDescription;
use crate::peer::Peers;
use crate::raft::Replica;
use crate::shortage::Shortage;
use crate::shutdown::Shutdown;

pub use error::ControllerError;
pub(crate) use forward::CONFIRM_TIMEOUT;
pub(crate) use heartbeats::HeartbeatSource;
pub(crate) use state::MetadataState;

use heartbeats::Heartbeats;
use producer_ids::ProducerIds;
use task::{Request, Task};

/// The log of the metadata group in a data directory. No topic has this ID.
pub const METADATA_LOG: LogKey = LogKey::METADATA;

/// The maximum number of commands that wait for their turn. Senders of more wait for room.
const COMMANDS_WAITING_MAX: usize = 256;

/// A handle to the controller. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ControllerHandle {
    commands: mpsc::Sender<Request>,
    image: watch::Receiver<Arc<MetadataImage>>,
    every_image: watch::Receiver<Arc<MetadataImage>>,
    applied: Arc<barrier::Applied>,
    producer_ids: Arc<ProducerIds>,
    replica: Replica,
    policy: Policy,
    shortage: Shortage,
    heartbeats: Heartbeats,
    clock: Clock,
    /// The connections to other nodes, once there are any.
    peers: Arc<OnceLock<Peers>>,
    user: Option<UserName>,
}

impl ControllerHandle {
    /// Starts the task that decides commands on this replica of the metadata group. It ends with `shutdown`.
    pub(crate) fn start(
        replica: Replica,
        log: Log,
        image: watch::Receiver<Arc<MetadataImage>>,
        every_image: watch::Receiver<Arc<MetadataImage>>,
        policy: Policy,
        clock: Clock,
        shutdown: &Shutdown,
    ) -> Self {
        let (commands, requests) = mpsc::channel(COMMANDS_WAITING_MAX);
        let heartbeats = Heartbeats::default();
        let shortage = Shortage::default();
        let task = Task {
            replica: replica.clone(),
            log,
            image: image.clone(),
            policy,
            shortage: shortage.clone(),
            clock: clock.clone(),
            heartbeats: heartbeats.clone(),
            undecided: None,
        };
        shutdown.spawn(task.run(requests, shutdown.requested()));
        let (producer_ids, peers) = (Arc::default(), Arc::default());
        Self {
            commands,
            image,
            every_image,
            applied: Arc::default(),
            producer_ids,
            replica,
            policy,
            shortage,
            heartbeats,
            clock,
            peers,
            user: None,
        }
    }

    /// Returns a handle whose commands count against the shares of a user.
    #[must_use]
    pub fn for_user(&self, user: Option<UserName>) -> Self {
        Self { user, ..self.clone() }
    }

    /// Sets the connections to other nodes. Until then, a command can only be decided on this node. A second call has
    /// no effect.
    pub fn connect(&self, peers: Peers) {
        let _again = self.peers.set(peers);
    }

    /// Sends heartbeats of this node, with the content that `facts` returns. While this node leads the metadata group,
    /// it fences silent nodes, too. Runs until `stop`.
    pub(crate) async fn send_heartbeats(self, facts: HeartbeatSource, stop: impl Future<Output = ()>) {
        heartbeats::run(&self, facts, stop).await;
    }

    /// Carries out what the image requires while this node leads the metadata group. Runs until `stop`.
    pub(crate) async fn reconcile(self, description: ClusterDescription, stop: impl Future<Output = ()>) {
        reconciler::run(&self, description, stop).await;
    }

    /// Returns a watch of the image that every change wakes, which may be thousands in a second.
    pub fn every_image(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.every_image.clone()
    }

    /// Returns a watch of the image as this node has it. Its value is always current, but a change of only exchanges, named
    /// queues and bindings does not wake it.
    pub fn image(&self) -> watch::Receiver<Arc<MetadataImage>> {
        self.image.clone()
    }

    /// Returns the defaults and limits by which this node decides and plans.
    pub fn policy(&self) -> Policy {
        Policy { memory: self.shortage.state(), ..self.policy }
    }

    pub(crate) const fn shortage(&self) -> &Shortage {
        &self.shortage
    }

    /// Creates a topic, or with `is_validate_only` only returns the topic that would be created.
    ///
    /// # Errors
    /// [`ControllerError`]; it tells whether the topic may exist nonetheless.
    pub async fn create_topic(&self, topic: CreateTopic) -> Result<Arc<Topic>, ControllerError> {
        self.change_topic(Command::CreateTopic(topic)).await
    }

    /// Submits a command that creates or changes a topic, and returns the topic.
    ///
    /// # Errors
    /// [`ControllerError`]; it tells whether the change may have been made nonetheless.
    pub async fn change_topic(&self, command: Command) -> Result<Arc<Topic>, ControllerError> {
        expect_topic(self.submit(command).await?)
    }

    /// Deletes a topic with everything in it.
    ///
    /// # Errors
    /// [`ControllerError`]; it tells whether the topic may be gone nonetheless.
    pub async fn delete_topic(&self, name: TopicName) -> Result<(), ControllerError> {
        self.submit(Command::DeleteTopic { name }).await.map(drop)
    }

    /// Changes the settings of a topic, or adds partitions.
    ///
    /// # Errors
    /// [`ControllerError`]; it tells whether the topic may have changed nonetheless.
    pub async fn alter_topic(&self, change: AlterTopic) -> Result<Arc<Topic>, ControllerError> {
        self.change_topic(Command::AlterTopic(change)).await
    }

    /// Returns a producer ID that was never handed out before, with its first epoch.
    ///
    /// # Errors
    /// [`ControllerError`], when a new block of IDs was needed and not granted.
    pub async fn allocate_producer_id(&self) -> Result<(ProducerId, ProducerEpoch), ControllerError> {
        let id = self.producer_ids.next(|count| self.submit(Command::AllocateProducerIds { count })).await?;
        Ok((id, ProducerEpoch::new(0)))
    }

    /// Decides a command on this node, without a retry.
    ///
    /// # Errors
    /// [`ControllerError`]; at once when this node does not lead the metadata group.
    pub(crate) async fn submit_here(&self, command: Command) -> Result<Reply, ControllerError> {
        let (reply, answer) = oneshot::channel();
        let request = Request { command, user: self.user.clone(), reply };
        self.commands.send(request).await.map_err(|_| ControllerError::Stopped)?;
        // The task drops a request without an answer only if it ends while it executes the request.
        answer.await.unwrap_or(Err(ControllerError::OutcomeUnknown))
    }

    /// Decides a command of the controller itself on this node. A failure is logged here; the command is repeated soon.
    async fn submit_own(&self, command: Command) -> Result<(), ControllerError> {
        let text = format!("{command:?}");
        self.submit_here(command).await.map(drop).inspect_err(|error| {
            tracing::debug!(command = text, %error, "a command of the controller failed; trying again soon");
        })
    }
}

fn expect_topic(reply: Reply) -> Result<Arc<Topic>, ControllerError> {
    match reply {
        Reply::Topic(topic) => Ok(topic),
        _ => Err(ControllerError::WrongReply),
    }
}
