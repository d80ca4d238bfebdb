//! The service below all fronts: one function for each thing that a client can ask for, whichever protocol it speaks.
//!
//! A function takes the [`Caller`] and a request, and returns the answer or an [`ApiError`]. Requests and answers are
//! the messages of `highwater.v1`, because nodes forward them to each other in exactly that form. For a stream, a
//! function takes the client's [`Requests`] and sends [`Answers`], which the front encodes. Its future is boxed, so that
//! a stream is compiled here and not in each front.
//!
//! Owns: finding the node that has to answer, and forwarding the request to it; the sessions of group members and of
//! queue workers; the one table from errors to the failures that a client sees ([`error`]); the check of incoming
//! batches, and the times that records get.
//!
//! Never: names a protocol's codes or encodings; those belong to the fronts.

mod admin;
pub mod answers;
pub mod append;
mod audit;
mod caller;
pub mod consumer_protocol;
mod convert;
pub mod coordinators;
pub mod error;
pub mod fetch;
mod forward;
mod groups;
pub mod intake;
pub mod kafka_groups;
pub mod local_replica;
pub mod login;
pub mod permissions;
mod produce;
mod queues;
pub mod quotas;
mod read;
mod reader_memory;
pub mod summary;
pub mod timestamps;
pub mod topics;
pub mod transactions;
pub mod webhooks;

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicName, TopicPartition};
use tokio::sync::watch;

use crate::admission::ByteBudget;
use crate::clock::Clock;
use crate::cluster_description::ClusterDescription;
use crate::controller::ControllerHandle;
use crate::net::Port;
use crate::node::Node;
use crate::partition::PartitionHandle;
use crate::queues::QueueError;
use crate::raft::Leadership;
use crate::router::Router;
use crate::shutdown::Shutdown;
use crate::traces::Traces;
use crate::transactions::Transactions;

pub use crate::queues::check_header;
pub use answers::{Answer, Answers, Encoded, Requests};
pub use caller::{Caller, Origin};
pub use error::{ApiError, Result};
pub use groups::GroupLag;
pub use produce::{ProduceCall, Publish, Published};
pub use reader_memory::ReaderMemory;

/// The node as its fronts see it. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Service {
    /// Finds a partition by its topic's name and its number.
    router: Router,
    /// The gRPC listener by which clients come in; `None` for the one without a name. They are told the nodes' addresses
    /// for this listener.
    listener: Option<Arc<str>>,
    /// Changes the cluster's metadata.
    controller: ControllerHandle,
    /// The leader of the metadata, as far as this node knows.
    controller_leadership: watch::Receiver<Leadership>,
    /// Reports of the nodes about themselves and their replicas.
    cluster_description: ClusterDescription,
    /// Provides the timestamps of records.
    pub clock: Clock,
    /// Checks incoming batches.
    intake: intake::Intake,
    /// Ends streams and connections when a shutdown is requested.
    pub shutdown: Shutdown,
    /// The budget for the bytes of produce requests in flight.
    pub produce_budget: ByteBudget,
    /// The budget for the answers that clients have not received yet.
    pub reader_memory: ReaderMemory,
    /// The longest time that a client may take to send a request, or leave answers unread.
    pub client_timeout: Duration,
    /// The connections to other nodes.
    nodes: forward::Nodes,
    leaders: forward::KnownLeaders,
    /// The members of stream groups that streams of this node serve.
    member_claims: groups::MemberClaims,
    partition_chooser: produce::PartitionChooser,
    /// The spans of what clients send and get.
    pub traces: Traces,
    logins: Arc<login::Logins>,
    client: Arc<permissions::Client>,
    /// What clients have used of their quotas.
    usage: Arc<quotas::Usage>,
    audit: audit::Audit,
    /// The settings of stream groups.
    pub group_config: highwater_groups::stream::Config,
    transactions: Transactions,
    own_producers: Arc<transactions::OwnProducers>,
    singles: produce::Singles,
}

/// What a [`Service`] needs beside its node.
#[derive(Clone, Debug)]
pub struct ServiceOptions {
    /// Provides the timestamps of records.
    pub clock: Clock,
    /// Ends streams and connections when a shutdown is requested.
    pub shutdown: Shutdown,
    /// The number of cores; large batches are checked on half of them.
    pub cores: usize,
    /// The budget for the bytes of produce requests in flight, shared by all fronts.
    pub produce_budget: ByteBudget,
    /// The budget for the answers that clients have not received yet.
    pub reader_memory: ReaderMemory,
    /// The longest time that a client may leave answers unread that hold memory.
    pub client_timeout: Duration,
    /// The settings about logins.
    pub login: login::LoginOptions,
    /// The topic that records changes and refusals; `None` if nothing does.
    pub audit_topic: Option<String>,
}

impl Service {
    /// Creates the service of a node.
    #[must_use]
    pub fn new(node: &Node, options: ServiceOptions) -> Self {
        let (audit, trail) = options.audit_topic.map(audit::Audit::new).unzip();
        let service = Self {
            router: node.router().clone(),
            listener: None,
            transactions: node.transactions().clone(),
            own_producers: Arc::default(),
            group_config: node.group_config(),
            singles: produce::Singles::default(),
            controller: node.controller().clone(),
            controller_leadership: node.controller_leadership(),
            cluster_description: node.cluster_description(),
            traces: Traces::of_process(options.clock.clone()),
            clock: options.clock,
            logins: Arc::new(login::Logins::new(options.login)),
            client: Arc::default(),
            usage: Arc::default(),
            audit: audit.unwrap_or_default(),
            intake: intake::Intake::new(options.cores),
            shutdown: options.shutdown,
            produce_budget: options.produce_budget,
            reader_memory: options.reader_memory,
            client_timeout: options.client_timeout,
            nodes: forward::Nodes::new(node.tls().connector(Port::Grpc), node.router().clone()),
            leaders: forward::KnownLeaders::default(),
            member_claims: groups::MemberClaims::default(),
            partition_chooser: produce::PartitionChooser::default(),
        };
        if let Some(trail) = trail {
            let keeper = service.clone();
            service.shutdown.spawn(async move { keeper.keep_audit(trail).await });
        }
        service
    }

    /// Returns the same service for the clients of a named gRPC listener.
    #[must_use]
    pub fn at_listener(&self, name: &str) -> Self {
        Self { listener: Some(name.into()), ..self.clone() }
    }

    /// Adds the leader's address for this client to an error that names a leader. Fronts do this with every error that
    /// they report.
    #[must_use]
    pub fn located(&self, mut error: ApiError) -> ApiError {
        // The error of another node has the address that nodes use.
        if let (Some(leader), true) = (error.leader, self.listener.is_some() || error.leader_address.is_none())
            && let Some(node) = self.router.image().node(leader)
        {
            error.leader_address = Some(node.address_for(self.listener.as_deref()).to_owned());
        }
        error
    }

    /// Refuses something that not every node of the cluster knows yet.
    fn require(&self, level: FeatureLevel, what: &str) -> Result<()> {
        match self.router.image().feature_level() {
            found if found < level => Err(ApiError::new(
                ErrorCode::Unsupported,
                format!("{what} needs feature level {level}, and the cluster is at {found}; upgrade all nodes"),
            )),
            _ => Ok(()),
        }
    }

    /// Waits for the first request on a stream; `None` if the client ends the stream before.
    async fn first_request<Q, M>(&self, requests: &mut Requests<Q>, answers: &Answers<M>) -> Result<Option<Q>> {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => Err(ApiError::shutting_down()),
            request = requests.next() => request.transpose(),
            () = answers.gone() => Ok(None),
        }
    }

    /// Returns the id of a partition. Does not check whether the topic has a partition of that number.
    fn partition_id(&self, topic: &str, partition: u32) -> Result<TopicPartition> {
        let topic = self.router.topic(&TopicName::new(topic)?)?.id;
        Ok(TopicPartition { topic, partition: PartitionId::new(partition) })
    }

    /// Returns the partition if this node has a replica of it.
    fn partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        Ok(self.router.partition(&TopicName::new(topic)?, PartitionId::new(partition))?)
    }

    /// Returns the partition if this node leads it.
    fn led_partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        let handle = self.partition(topic, partition)?;
        let led = handle.leadership();
        match led.serves_writes {
            true => Ok(handle),
            false => Err(QueueError::NotLeader { leader: led.other_leader() }.into()),
        }
    }
}
