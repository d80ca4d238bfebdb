//! The node: everything that one process runs below its front ends, put together in one place.
//!
//! Owns: the order of starting and stopping, the identity of the node, and the decision to end the process.
//!
//! ```text
//!   start:  data directory ─► peers ─► identity (formation) ─► record the start ─► metadata group ─► partitions
//!           ─► tasks ─► ready ─► (front ends)
//!   stop:   uploads ─► hand over ─► (front ends) ─► tasks ─► partitions: drain, close ─► controller
//!           ─► metadata group ─► peers ─► disk
//! ```
//!
//! A node that already has its place in a cluster opens its logs without the help of other nodes, from the image on its
//! disk, and can serve its peers at once. It is **ready** when the cluster knows its address and its image is known to
//! be current. Only then does it create and delete logs, and serve clients. So a whole cluster can be started in any
//! order.
//!
//! Invariant: a node that cannot vouch for its data does not run. It does not start if data is damaged or missing (the
//! error names it), and it resolves [`Node::failed`] when its disk or one of its Raft groups fails.

mod address_book;
mod background_tasks;
mod bucket;
mod bucket_waits;
mod clock_watch;
mod compaction;
mod conditions;
mod contact;
mod desired_partitions;
mod disk;
mod disk_reports;
mod disk_shares;
mod disk_watch;
mod error;
mod formation;
mod freshness;
mod idle_partitions;
mod journal;
mod last_deliveries;
mod last_uploads;
mod local_node;
mod local_replicas;
mod long_wait;
mod membership;
mod metadata;
mod network;
mod offload;
mod options;
mod partition_lifecycle;
mod partitions;
mod peer_requests;
mod reassignment;
mod replica_generation;
mod restore;
mod scrub;
mod start;
mod supervise;
mod topic_selection;
mod upload_reports;

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_storage::{DataDir, Identity};
use tokio::sync::watch;

use crate::cluster_description::ClusterDescription;
use crate::controller::ControllerHandle;
use crate::peer::Peers;
use crate::raft::{Leadership, PeerNetwork, Replica};
use crate::router::Router;
use crate::runtime;
use crate::shutdown::Shutdown;
use crate::transactions::Transactions;
use highwater_net::{Gate, Tls};

pub(crate) use contact::ISOLATED_AFTER;
pub use error::{GroupName, StartError};
pub use formation::{ClusterOptions, FormationError};
pub(crate) use local_replicas::LocalReplicas;
pub use network::{Listen, NodeNetwork};
pub use options::NodeOptions;
pub use supervise::NodeFailure;

use disk::{on_disk, open_log};
use freshness::Freshness;
use last_uploads::LastUploads;
use local_node::LocalNode;
use metadata::Metadata;
use partitions::Partitions;
use peer_requests::PeerRequestHandler;
use reassignment::ReassignmentExecutor;
use supervise::Failures;

/// The time that a stopping node has to hand over its leaderships.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(10);

/// A running node. End it with [`Node::shutdown`]; without that, it ends like a killed process.
#[derive(Debug)]
pub struct Node {
    identity: Identity,
    tls: Tls,
    data: Arc<DataDir>,
    local: Arc<LocalNode>,
    /// Answers other nodes as long as this node holds it.
    _requests: Arc<PeerRequestHandler>,
    peers: Peers,
    contact: contact::NodeContact,
    network: PeerNetwork,
    /// The task that accepts links from other nodes.
    listening: Shutdown,
    router: Router,
    transactions: Transactions,
    cluster_description: ClusterDescription,
    freshness: Freshness,
    metadata: Arc<Metadata>,
    partitions: Arc<Partitions>,
    replicas: LocalReplicas,
    reassignment: Arc<ReassignmentExecutor>,
    scrub_counts: watch::Sender<crate::scrub::ScrubCounts>,
    last_uploads: LastUploads,
    failures: Failures,
    /// The tasks of the node, which end before its partitions are closed.
    tasks: Shutdown,
    grace: Duration,
}

impl Node {
    /// Waits until the cluster has accepted the node, which may serve clients from then on. A cluster of one does so
    /// during the start.
    ///
    /// # Errors
    /// The [`NodeFailure`] that happened instead.
    pub fn until_ready(&self) -> BoxFuture<'_, Result<(), NodeFailure>> {
        Box::pin(async move {
            let mut is_ready = self.contact.is_ready.subscribe();
            tokio::select! {
                biased;
                failure = self.failures.first() => Err(failure),
                // `self` holds the sender, so the channel cannot close.
                _ready = is_ready.wait_for(|is_ready| *is_ready) => Ok(()),
            }
        })
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// Returns the certificates of this node.
    pub fn tls(&self) -> &Tls {
        &self.tls
    }

    /// Returns the connections to the other nodes.
    pub fn peers(&self) -> &Peers {
        &self.peers
    }

    /// Returns the replica of the metadata group on this node.
    pub fn metadata(&self) -> &Replica {
        &self.metadata.replica
    }

    /// Returns the connection to the coordinators of transactions.
    pub const fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Returns the settings of consumer groups.
    pub fn group_config(&self) -> highwater_groups::consumer::Config {
        self.partitions.group_config()
    }

    /// Returns the gate of the clients, which is closed after a freeze until the node has the current metadata.
    pub fn client_gate(&self) -> Gate {
        self.contact.gate.clone()
    }

    /// Returns the router, which finds partitions.
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// Returns the controller, which changes the cluster's metadata.
    pub fn controller(&self) -> &ControllerHandle {
        &self.metadata.controller
    }

    /// Returns a watch of the leadership of the metadata group.
    pub fn controller_leadership(&self) -> watch::Receiver<Leadership> {
        self.metadata.replica.leadership()
    }

    /// Returns the description of the cluster, collected from the reports of all nodes.
    pub fn cluster_description(&self) -> ClusterDescription {
        self.cluster_description.clone()
    }

    /// Resolves when the node cannot continue: its disk failed, or a part of it stopped. The process should then end
    /// with an error. Everything that was acknowledged is on the disk, unless its topic defers syncs.
    pub async fn failed(&self) -> NodeFailure {
        self.failures.first().await
    }

    /// Uploads what waits for the bucket, hands over every leadership that another node can take, and accepts none
    /// afterwards: the first step of stopping. It is repeated when the front ends have stopped.
    pub fn hand_over(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.cluster_description.note_stop();
            // A node with a failed disk leads nothing that it could hand over in order.
            if self.failures.noted().is_some() {
                return;
            }
            let leaving = last_deliveries::ask_others(&self.router, &self.peers).await;
            self.last_uploads.everywhere().await;
            let left = self.reassignment.hand_over_all(HAND_OVER_TIMEOUT.min(self.grace), &leaving).await;
            if left > 0 {
                tracing::warn!(left, "some Raft groups were not handed over; the other nodes will elect leaders");
            }
        })
    }

    /// Stops the node in order: finishes accepted work, closes the logs, and releases the lock. The front ends have to
    /// be stopped before.
    ///
    /// # Errors
    /// The [`NodeFailure`] that happened before or during the shutdown. A node that ends because it was removed from its
    /// cluster has not failed.
    pub fn shutdown(self) -> BoxFuture<'static, Result<(), NodeFailure>> {
        Box::pin(async move {
            self.stop().await;
            self.failures.noted().filter(|failure| !failure.is_planned()).map_or(Ok(()), Err)
        })
    }

    /// Stops all parts, in an order in which no part needs another one that has stopped.
    async fn stop(&self) {
        self.hand_over().await;
        if let Err(still_running) = self.tasks.finish(self.grace).await {
            tracing::warn!(%still_running, "shutdown timed out waiting for the node's tasks");
        }
        if tokio::time::timeout(self.grace, self.partitions.close_all()).await.is_err() {
            tracing::warn!("shutdown timed out waiting for the partitions; the next start recovers them");
        }
        self.metadata.close(self.grace).await;
        self.listening.request();
        if tokio::time::timeout(self.grace, self.peers.shutdown()).await.is_err() {
            tracing::warn!("shutdown timed out waiting for the connections to other nodes");
        }
        let flusher = Arc::clone(self.data.flusher());
        if let Err(error) = runtime::blocking(move || {
            flusher.stop();
            let _replayed_by_the_next_start = flusher.remove_journal();
        })
        .await
        {
            tracing::error!(%error, "the flusher failed to stop");
        }
        tracing::info!(node = %self.identity.node, "the node is down");
    }
}
