//! The metadata group on this node. It is opened first, because it describes everything else.
//!
//! Owns: the order of the first start, the registration of this node, and the proof that the image is current.
//!
//! The identity is durable before the group has an entry, and forming the cluster is the first change of the metadata.
//! So an interrupted first start is simply repeated, and a directory with logs but without metadata has lost it.
//!
//! Invariant: only the founder begins a group of several nodes, after every first voter has its place on disk, and
//! never if one of them reports that the cluster was formed already.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use highwater_metadata::{Command, MetadataImage, Policy};
use highwater_proto::internal::v1::control_request::Kind as Ask;
use highwater_proto::internal::v1::control_response::Kind as Answer;
use highwater_proto::internal::v1::{ConfirmRevision, ControlRequest};
use highwater_storage::{DataDir, Identity, Log, LogKey, LogOptions};
use highwater_types::{FeatureLevel, LogIndex, NodeId};
use tokio::sync::watch;

use super::error::{GroupName, StartError};
use super::formation::{FOUNDER, Role, offer_places, role};
use super::local_node::LocalNode;
use super::long_wait::LongWait;
use super::open_log;
use super::supervise::Failures;
use crate::clock::Clock;
use crate::controller::{ControllerError, ControllerHandle, METADATA_LOG, MetadataState};
use crate::peer::Peers;
use crate::raft::{PeerNetwork, Replica, ReplicaError, ReplicaSpec};
use crate::shutdown::Shutdown;

/// The time in which the metadata group of a cluster of one has to serve. No other node could help.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// The pause before a request to other nodes is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The interval at which a long wait is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The size of a segment. Metadata is small.
const SEGMENT_BYTES: u64 = 8 << 20;

/// The metadata group of this node.
#[derive(Debug)]
pub(super) struct Metadata {
    pub(super) replica: Replica,
    pub(super) log: Log,
    pub(super) image: watch::Receiver<Arc<MetadataImage>>,
    pub(super) controller: ControllerHandle,
    /// The controller's task.
    task: Shutdown,
    /// The folder of its log.
    folder: PathBuf,
    clock: Clock,
    peers: Peers,
}

/// The options with which the metadata group is opened.
pub(super) struct MetadataSpec<'a> {
    pub(super) data: &'a Arc<DataDir>,
    pub(super) node: NodeId,
    /// Set if other nodes have the metadata too, so that a damaged log of it can be filled again.
    pub(super) has_peers: bool,
    /// The logs that existed when the node started.
    pub(super) logs: &'a [LogKey],
    pub(super) policy: Policy,
    pub(super) clock: &'a Clock,
    pub(super) peers: &'a Peers,
    pub(super) network: PeerNetwork,
}

impl Metadata {
    /// Opens the metadata group.
    pub(super) async fn open(spec: MetadataSpec<'_>) -> Result<Self, StartError> {
        let MetadataSpec { data, node, has_peers, logs, policy, clock, peers, network } = spec;
        if !has_peers && !logs.contains(&METADATA_LOG) && data.votes().get(METADATA_LOG).is_some() {
            return Err(StartError::LogMissing {
                of: GroupName::Metadata,
                folder: data.log_path(METADATA_LOG),
                count: 1,
            });
        }
        let (state, image) = MetadataState::new(peers.cluster_level().clone());
        let every_image = state.every_image();
        let options = LogOptions { segment_bytes_max: SEGMENT_BYTES, ..LogOptions::default() };
        let log = open_log(data, METADATA_LOG, options, GroupName::Metadata, has_peers, None).await?;
        let replica = Replica::open(ReplicaSpec {
            group: GroupName::Metadata.to_string(),
            key: METADATA_LOG,
            log: log.clone(),
            votes: Arc::clone(data.votes()),
            node,
            clock: clock.clone(),
            state: Box::new(state),
            network,
        });
        let replica = replica.await.map_err(group_failed)?;
        let task = Shutdown::new();
        let controller = ControllerHandle::start(
            replica.clone(),
            log.clone(),
            image.clone(),
            every_image,
            policy,
            clock.clone(),
            &task,
        );
        controller.connect(peers.clone());
        let (folder, clock, peers) = (data.log_path(METADATA_LOG), clock.clone(), peers.clone());
        Ok(Self { replica, log, image, controller, task, folder, clock, peers })
    }

    /// Returns whether no other node belongs to the group.
    pub(super) async fn is_alone(&self, local: &LocalNode, identity: Identity) -> Result<bool, StartError> {
        // A log that replaces a damaged one does not know the members yet.
        if self.log.is_recovering() {
            return Ok(false);
        }
        if self.replica.is_initialized().await.map_err(group_failed)? {
            return Ok(self.replica.members().all() == BTreeSet::from([identity.node]));
        }
        Ok(identity.node == FOUNDER && role(local.options())? == Role::Alone)
    }

    /// Starts a cluster of one: forms it, or finds it formed, and registers this node.
    pub(super) async fn start_alone(
        &self,
        local: &LocalNode,
        identity: Identity,
        logs: &[LogKey],
        failures: &Failures,
    ) -> Result<(), StartError> {
        let Identity { cluster, node, .. } = identity;
        if !self.replica.is_initialized().await.map_err(group_failed)? {
            self.initialize(&[node]).await?;
        } else {
            // The node was not yet allowed to vote when the group was opened.
            self.replica.elect_if_alone().await.map_err(group_failed)?;
        }
        tokio::select! {
            served = self.replica.wait_until_serving() => served.map_err(group_failed)?,
            // Without this, a disk that fails now would only show as a timeout.
            failure = failures.first() => return Err(StartError::Failed(failure)),
            () = tokio::time::sleep(LEADER_TIMEOUT) => {
                return Err(StartError::NoController { seconds: LEADER_TIMEOUT.as_secs() });
            }
        }
        let registration = local.registration(identity);
        let found = self.image.borrow().cluster();
        let command = match found {
            Some(found) if found == cluster => Command::RegisterNode(registration),
            Some(found) => return Err(StartError::WrongCluster { expected: cluster, found }),
            None => match logs.iter().filter(|key| **key != METADATA_LOG).count() {
                0 => {
                    let feature_level = FeatureLevel::NEWEST;
                    Command::FormCluster { cluster, nodes: vec![registration], feature_level }
                }
                logs => return Err(StartError::MetadataLost { logs, folder: self.folder.clone() }),
            },
        };
        self.controller.submit(command).await.map(drop).map_err(StartError::Register)
    }

    /// Takes this node's place among the others, as soon as they allow it: forms the cluster if that is its task, waits
    /// until the image is current, and registers this node. Retries without a limit.
    pub(super) async fn join_cluster(&self, local: &LocalNode, identity: Identity) -> Result<(), StartError> {
        if identity.node == FOUNDER
            && let Role::Founder { others } = role(local.options())?
        {
            self.form_cluster(local, identity, &others).await?;
        }
        let mut image = self.image.clone();
        let formed =
            self.log_while_waiting("for the cluster's metadata", image.wait_for(|image| image.cluster().is_some()));
        let found = match formed.await {
            Ok(image) => image.cluster(),
            Err(_) => return Err(StartError::Interrupted),
        };
        if let Some(found) = found.filter(|found| *found != identity.cluster) {
            return Err(StartError::WrongCluster { expected: identity.cluster, found });
        }
        self.log_while_waiting("for a leader of the metadata group", self.wait_until_current()).await;
        self.register(local, identity).await
    }

    /// Forms the cluster with the other first voters, unless that was done.
    async fn form_cluster(
        &self,
        local: &LocalNode,
        identity: Identity,
        others: &[(NodeId, String)],
    ) -> Result<(), StartError> {
        let is_formed = |metadata: &Self| metadata.image.borrow().cluster().is_some();
        if is_formed(self) {
            return Ok(());
        }
        let mut image = self.image.clone();
        let offered = tokio::select! {
            biased;
            // After a restart, the image is empty until a leader commits, for which not all first voters are needed.
            formed = image.wait_for(|image| image.cluster().is_some()) => {
                return formed.map(drop).map_err(|_| StartError::Interrupted);
            }
            offered = offer_places(local.options(), &self.peers, identity.cluster, others, &self.clock) => offered?,
        };
        let Some((taken, feature_level)) = offered else { return Ok(()) };
        let mut nodes = vec![local.registration(identity)];
        nodes.extend(taken);
        let voters: Vec<NodeId> = nodes.iter().map(|node| node.node).collect();
        if !self.replica.is_initialized().await.map_err(group_failed)? {
            self.initialize(&voters).await?;
        }
        let form = Command::FormCluster { cluster: identity.cluster, nodes, feature_level };
        while !is_formed(self) {
            match self.controller.submit(form.clone()).await {
                Ok(_) => break,
                Err(error) => tracing::debug!(%error, "the cluster is not formed yet"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Registers this node again whenever the cluster can store more of its addresses, until the image ends.
    pub(super) async fn keep_registered(&self, local: &LocalNode, identity: Identity) -> Result<(), StartError> {
        let registration = local.registration(identity);
        let mut image = self.image.clone();
        let is_behind = |image: &Arc<MetadataImage>| {
            let known = image.node(identity.node).filter(|known| known.uuid == identity.uuid);
            known.is_some_and(|known| *known != registration.at_level(image.feature_level()))
        };
        while image.wait_for(is_behind).await.is_ok() {
            self.register(local, identity).await?;
        }
        Ok(())
    }

    /// Registers this node with its addresses, unless the image already has them.
    async fn register(&self, local: &LocalNode, identity: Identity) -> Result<(), StartError> {
        let registration = local.registration(identity);
        let is_stored = |image: &Arc<MetadataImage>| {
            image.node(identity.node) == Some(&registration.at_level(image.feature_level()))
        };
        loop {
            if is_stored(&self.image.borrow()) {
                return Ok(());
            }
            match self.controller.submit(Command::RegisterNode(registration.clone())).await {
                Ok(_) => {}
                Err(error @ (ControllerError::Refused(_) | ControllerError::RefusedThere { .. }))
                    if !error.is_retryable() =>
                {
                    return Err(StartError::Register(error));
                }
                Err(error) => tracing::debug!(%error, "this node is not registered yet"),
            }
            let mut image = self.image.clone();
            if let Ok(Err(_stopped)) = tokio::time::timeout(RETRY_PAUSE, image.wait_for(is_stored)).await {
                return Err(StartError::Interrupted);
            }
        }
    }

    /// Waits until the image here includes everything that was committed before the call. Until then, a log that the
    /// image does not know may be one that it does not know **yet**.
    pub(super) async fn wait_until_current(&self) {
        loop {
            if let Some(revision) = self.newest_revision().await {
                let mut image = self.image.clone();
                let caught_up = image.wait_for(|image| image.revision() >= Some(revision));
                if let Ok(Ok(_)) = tokio::time::timeout(PROGRESS_INTERVAL, caught_up).await {
                    return;
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Returns the newest entry of the metadata that any node may have seen, as its leader confirms it.
    async fn newest_revision(&self) -> Option<LogIndex> {
        let mut leadership = self.replica.leadership();
        let leader = leadership.borrow().leader?;
        let request = ControlRequest { kind: Some(Ask::ConfirmRevision(ConfirmRevision {})) };
        let answer = tokio::select! {
            biased;
            answer = self.peers.ask(leader, request) => answer,
            // The leader that this node last knew may be down, and the request would wait for its timeout.
            _ = leadership.wait_for(|now| now.leader != Some(leader)) => return None,
        };
        match answer {
            Ok(answer) => match answer.kind {
                Some(Answer::RevisionConfirmed(confirmed)) => Some(LogIndex::new(confirmed.revision)),
                other => {
                    tracing::debug!(?other, "the metadata's leader did not confirm");
                    None
                }
            },
            Err(error) => {
                tracing::debug!(%error, "the metadata's leader did not answer");
                None
            }
        }
    }

    async fn initialize(&self, voters: &[NodeId]) -> Result<(), StartError> {
        if self.replica.is_recovering() {
            // The group began long ago, and the members that have its log fill this one.
            return Ok(());
        }
        self.replica.initialize(voters).await.map_err(group_failed)
    }

    /// Waits for a future, and logs the reason from time to time.
    async fn log_while_waiting<T>(&self, what: &'static str, wait: impl Future<Output = T>) -> T {
        const ADVICE: &str = "start the nodes that are down: a majority of the nodes must be running. If this node has a \
                              new address, see docs/operate/cluster.md, \"Move to new addresses\"";
        tokio::pin!(wait);
        let mut log = LongWait::new(&self.clock);
        loop {
            match tokio::time::timeout(log.until_next(), &mut wait).await {
                Ok(done) => return done,
                Err(_) => log.log(what, ADVICE),
            }
        }
    }

    /// Stops the controller, then the group.
    pub(super) async fn close(&self, grace: Duration) {
        if let Err(still_running) = self.task.finish(grace).await {
            tracing::warn!(%still_running, "shutdown timed out waiting for the controller");
        }
        if tokio::time::timeout(grace, self.replica.shutdown()).await.is_err() {
            tracing::warn!("shutdown timed out waiting for the metadata group; the next start recovers it");
        }
    }
}

fn group_failed(cause: ReplicaError) -> StartError {
    StartError::Group { of: GroupName::Metadata, cause: Box::new(cause) }
}
