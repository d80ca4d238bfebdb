//! The start of a node: opens the data directory, gets a place in a cluster, and puts the parts together.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_storage::{DataDir, Identity, LogKey};
use tokio::sync::{mpsc, watch};

use super::contact::NodeContact;
use super::disk::open_data;
use super::error::StartError;
use super::formation::{self, FOUNDER, Role, role};
use super::freshness::Freshness;
use super::last_uploads::LastUploads;
use super::local_node::LocalNode;
use super::local_replicas::LocalReplicas;
use super::metadata::{Metadata, MetadataSpec};
use super::partitions::{Partitions, PartitionsSpec};
use super::peer_requests::{PeerRequestHandler, PeerRequestService, Running};
use super::reassignment::ReassignmentExecutor;
use super::supervise::Failures;
use super::{Node, NodeOptions, address_book, clock_watch, disk_watch};
use crate::cluster_description::ClusterDescription;
use crate::disk_gate::DiskGate;
use crate::partition::{ConsumerQuery, TopicReaders};
use crate::peer::Peers;
use crate::raft::PeerNetwork;
use crate::router::{PartitionTable, Router};
use crate::shutdown::Shutdown;
use crate::state_memory::StateMemory;
use crate::transactions::Transactions;

/// The parts that exist before the node has a place in a cluster.
struct Base {
    data: Arc<DataDir>,
    /// The logs that existed when the node started.
    logs: Vec<LogKey>,
    failures: Failures,
    local: Arc<LocalNode>,
    requests: Arc<PeerRequestHandler>,
    peers: Peers,
    /// The task that accepts links from other nodes.
    listening: Shutdown,
}

impl Base {
    async fn open(options: &NodeOptions) -> Result<Self, StartError> {
        let (data, logs) = open_data(options).await?;
        address_book::check_listed(&options.cluster, data.identity())?;
        clock_watch::resume(&data, &options.clock).await?;
        let failures = Failures::new();
        failures.watch_disk(data.flusher());
        let local = Arc::new(LocalNode::new(Arc::clone(&data), options));
        let requests = Arc::new(PeerRequestHandler::new(Arc::clone(&local)));
        let peers = Peers::new(Arc::clone(&options.network.transport), local.hello(), options.clock.clone());
        peers.on_request(Arc::new(PeerRequestService::new(&requests)));
        let listening = Shutdown::new();
        (options.network.listen)(peers.clone(), &listening);
        Ok(Self { data, logs, failures, local, requests, peers, listening })
    }
}

impl Node {
    /// Starts a node on a new or an existing data directory, and gives it its place in a cluster. When this returns,
    /// the logs on its disk are open; see [`Node::until_ready`].
    ///
    /// # Errors
    /// [`StartError`]; it names the problem. Nothing keeps running then.
    pub fn start(options: NodeOptions) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let base = Base::open(&options).await?;
            let started = Self::start_on(&base, options).await;
            if started.is_err() {
                base.listening.request();
                base.peers.shutdown().await;
            }
            started
        })
    }

    async fn start_on(base: &Base, options: NodeOptions) -> Result<Self, StartError> {
        let Base { data, logs, failures, local, peers, .. } = base;
        let identity = tokio::select! {
            identity = formation::establish_identity(local, peers, &options.clock) => identity?,
            failure = failures.first() => return Err(StartError::Failed(failure)),
        };
        let freshness = Freshness::begin(data, identity, &options.clock, peers, failures).await?;
        base.requests.set_freshness(freshness.clone());
        peers.set_me(local.hello());
        peers.set_addresses(address_book::of_first_voters(local.options()));
        let gate = DiskGate::new(options.free_bytes_min, data.space()?);
        disk_watch::limit_preallocation(data, &gate);
        let network = PeerNetwork::new(peers.clone())
            .with_catch_up_rate(options.catch_up_bytes_per_second)
            .with_disk_gate(gate.clone())
            .with_voting(freshness.voting());
        let spec = MetadataSpec {
            data,
            node: identity.node,
            has_peers: identity.node != FOUNDER || role(local.options())? != Role::Alone,
            logs,
            policy: highwater_metadata::Policy { has_bucket: options.tier.is_some(), ..options.policy },
            clock: &options.clock,
            peers,
            network: network.clone(),
        };
        let metadata = Metadata::open(spec).await?;
        let (node, queries) = Self::assemble(base, &options, identity, freshness, gate, network, metadata);
        node.start_election_tasks(&options.clock);
        if let Err(error) = node.open_logs(logs).await {
            node.stop().await;
            return Err(error);
        }
        node.start_tasks(&options.clock, options.maintenance_pause, queries);
        node.watch_bucket(&options);
        node.start_scrub(&options);
        node.start_clock_watch(&options.clock);
        tracing::info!(node = %identity.node, cluster = %identity.cluster, "the node is up");
        Ok(node)
    }

    /// Puts the parts together. Runs nothing yet, so the queries of its partitions wait.
    fn assemble(
        base: &Base,
        options: &NodeOptions,
        identity: Identity,
        freshness: Freshness,
        gate: DiskGate,
        network: PeerNetwork,
        metadata: Metadata,
    ) -> (Self, mpsc::Receiver<ConsumerQuery>) {
        let (clock, peers, tls) = (options.clock.clone(), base.peers.clone(), options.network.tls.clone());
        let table = watch::Sender::new(PartitionTable::default());
        let replicas = LocalReplicas::new(metadata.replica.clone(), table.subscribe());
        let reassignment = reassignment_of(&metadata, &table, &gate, &peers, options);
        let shortage = metadata.controller.shortage();
        let router = Router::new(identity.node, metadata.image.clone(), table.subscribe(), gate, shortage.clone());
        let cluster_description =
            ClusterDescription::new(router.clone(), replicas.clone(), peers.clone(), clock.clone(), tls.clone());
        let transactions = Transactions::new(router.clone(), Some(peers.clone()));
        let contact = NodeContact::new(peers.clone(), options);
        let last_uploads = LastUploads::new(&router, &peers, &metadata.replica, &freshness, &contact, options);
        base.requests.set_running(Running {
            last_uploads: last_uploads.clone(),
            router: router.clone(),
            transactions: transactions.clone(),
            replica: metadata.replica.clone(),
            image: metadata.image.clone(),
            controller: metadata.controller.clone(),
            cluster_description: cluster_description.clone(),
        });
        let (readers, queries) = TopicReaders::new(metadata.image.clone());
        let partitions = Partitions::new(PartitionsSpec {
            contact: contact.clone(),
            node: identity.node,
            data: Arc::clone(&base.data),
            clock,
            images: metadata.image.clone(),
            table,
            stopped: router.stopped.clone(),
            failures: base.failures.clone(),
            maintenance_pause: options.maintenance_pause,
            network: network.clone(),
            groups: options.groups,
            memory: StateMemory::new(options.state_memory_bytes, shortage.clone()),
            gate: router.disk_gate().clone(),
            open_max: options.open_replicas_max,
            tier: options.tier.clone(),
            transactions: transactions.clone(),
            readers,
        });
        let node = Self {
            identity,
            tls,
            data: Arc::clone(&base.data),
            local: Arc::clone(&base.local),
            _requests: Arc::clone(&base.requests),
            peers,
            contact,
            network,
            listening: base.listening.clone(),
            router,
            transactions,
            cluster_description,
            freshness,
            metadata: Arc::new(metadata),
            partitions: Arc::new(partitions),
            replicas,
            reassignment,
            last_uploads,
            failures: base.failures.clone(),
            scrub_counts: watch::Sender::default(),
            tasks: Shutdown::new(),
            grace: options.shutdown_grace,
        };
        (node, queries)
    }

    /// Opens the logs of the node. A cluster of one is formed or entered first; a task waits for the nodes of a larger
    /// one.
    async fn open_logs(&self, logs: &[LogKey]) -> Result<(), StartError> {
        if self.metadata.is_alone(&self.local, self.identity).await? {
            self.freshness.allow_alone();
            self.metadata.start_alone(&self.local, self.identity, logs, &self.failures).await?;
            self.partitions.confirm();
            self.contact.is_ready.send_replace(true);
        }
        self.partitions.start().await
    }
}

fn reassignment_of(
    metadata: &Metadata,
    table: &watch::Sender<PartitionTable>,
    gate: &DiskGate,
    peers: &Peers,
    options: &NodeOptions,
) -> Arc<ReassignmentExecutor> {
    let controller = metadata.controller.clone();
    let replica = metadata.replica.clone();
    ReassignmentExecutor::new(
        controller,
        replica,
        table.subscribe(),
        options.clock.clone(),
        gate.clone(),
        peers.clone(),
    )
}
