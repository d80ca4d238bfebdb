//! The service as it acts for one request: the parts of the node, and the client that it acts for.
//!
//! The functions of [`Service`] and of the subjects above it do the work of the operations, and call each other without checks.
//! No front can name it: fronts have a `Client`, whose operations check first.

use std::any::Any;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::StreamExt;
use highwater_broker::cluster_description::ClusterDescription;
use highwater_broker::controller::ControllerHandle;
use highwater_broker::node::Node;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::peer::Peers;
use highwater_broker::queues::QueueError;
use highwater_broker::raft::Leadership;
use highwater_broker::router::{RouteError, Router};
use highwater_metadata::Access;
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_runtime::clock::Clock;
use highwater_runtime::shutdown::Shutdown;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicId, TopicName, TopicPartition, UserName};
use tokio::sync::{OnceCell, watch};

use crate::answers::{Answers, Requests};
use crate::identity::{Identity, Origin, RequestHead, SessionState};
use crate::login::{Login, LoginOptions};
use crate::protocol::Resources;
use crate::subject::States;
use crate::traces::{RemoteSpan, Tracer, Traces};
use crate::{ApiError, Budget, Budgets, ReaderMemory, Result, audit, forward, login, quotas};

/// The service for one request. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Service {
    shared: SharedRef,
    pub request: Arc<RequestState>,
    origin: Origin,
}

#[derive(Debug)]
pub struct RequestState {
    pub session: Arc<SessionState>,
    /// Selects quotas. It may be left empty while the cluster has none.
    pub(crate) client_id: Box<str>,
    /// Set for a stream of batches that another node forwards.
    pub stream_key: Option<forward::StreamKey>,
    /// The user that another node names as its client.
    forwarded_user: Option<UserName>,
    /// The span that the request names, while traces are on.
    span: Option<RemoteSpan>,
    /// The permissions that the request needs for as long as it waits or streams.
    pub(crate) in_use: Mutex<BTreeSet<Access<'static>>>,
    pub has_lost_login: AtomicBool,
    /// The place of its answer in [`Budget::FetchedAnswers`]. A front keeps the request until the answer has its memory.
    pub(crate) answer_place: OnceCell<Option<BytePermit>>,
    /// Its user's turn for long lists of definitions, which it keeps for as long.
    pub list_turn: OnceCell<BytePermit>,
    /// Set once this node is known to have all topics that existed when the request began.
    pub(crate) topics_confirmed: OnceCell<()>,
}

/// What all requests share.
#[derive(Debug)]
pub struct Shared {
    /// Finds a partition by its topic's name and its number.
    pub router: Router,
    /// Changes the cluster's metadata.
    pub controller: ControllerHandle,
    /// The leader of the metadata, as far as this node knows.
    pub controller_leadership: watch::Receiver<Leadership>,
    /// Reports of the nodes about themselves and their replicas.
    pub cluster_description: ClusterDescription,
    /// Provides the timestamps of records.
    pub clock: Clock,
    pub shutdown: Shutdown,
    pub budgets: Budgets,
    pub(crate) reader_memory: ReaderMemory,
    pub client_timeout: Duration,
    /// The links between nodes, which also know whether this node is cut off from the others.
    pub peers: Peers,
    /// While it is closed, the users and rules that this node knows may be out of date, so clients must get nothing.
    pub client_gate: highwater_net::Gate,
    /// The connections to the client API of other nodes.
    nodes: forward::Nodes,
    pub leaders: forward::KnownLeaders,
    pub(crate) connections: crate::connections::Connections,
    /// The users that were disconnected for their memory, until it is freed.
    pub(crate) barred_users: Mutex<BTreeSet<UserName>>,
    traces: Traces,
    pub logins: login::Logins,
    /// What clients have used of their quotas.
    pub(crate) usage: quotas::Usage,
    /// The part of it that the node has used on their behalf, as for schedules.
    pub(crate) usage_by_node: quotas::Usage,
    pub audit: audit::Audit,
    /// The settings of consumer groups.
    pub group_config: highwater_groups::consumer::Config,
    states: States,
}

impl Shared {
    pub fn new(node: &Node, options: ServiceOptions, audit: audit::Audit, states: States) -> Self {
        let Resources { budgets, reader_memory, client_timeout, shutdown, .. } = options.resources;
        Self {
            router: node.router().clone(),
            controller: node.controller().clone(),
            controller_leadership: node.controller_leadership(),
            cluster_description: node.cluster_description(),
            traces: Traces::of_process(options.clock.clone()),
            clock: options.clock,
            shutdown,
            client_timeout,
            peers: node.peers().clone(),
            client_gate: node.client_gate(),
            nodes: forward::Nodes::new(node, &budgets, &reader_memory),
            reader_memory,
            leaders: forward::KnownLeaders::default(),
            connections: Default::default(),
            barred_users: Default::default(),
            logins: login::Logins::new(options.login),
            usage: quotas::Usage::default(),
            usage_by_node: quotas::Usage::default(),
            audit,
            group_config: node.group_config(),
            states,
            budgets,
        }
    }
}

/// A trait object, so that the compiler does not go through all parts of the node for each future that has to be `Send`.
/// That took a quarter of the time to compile this crate.
pub type SharedRef = Arc<dyn AsShared>;

pub trait AsShared: std::fmt::Debug + Send + Sync {
    fn as_shared(&self) -> &Shared;
}

impl AsShared for Shared {
    fn as_shared(&self) -> &Shared {
        self
    }
}

impl Deref for dyn AsShared {
    type Target = Shared;

    #[inline]
    fn deref(&self) -> &Shared {
        self.as_shared()
    }
}

impl Deref for Service {
    type Target = Shared;

    #[inline]
    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Service {
    pub fn new(shared: SharedRef, session: Arc<SessionState>, head: RequestHead<'_>) -> Self {
        let span = shared.traces.span_of(head.traceparent);
        // A stream or an AMQP connection may outlast the creation of the first quota. Kafka's requests are brief.
        let is_brief = session.identity.protocol.throttling == crate::protocol::Throttling::Report;
        let needs_id = !head.client_id.is_empty() && (!is_brief || !shared.router.image().quotas().is_empty());
        let client_id = if needs_id { head.client_id.into() } else { Box::default() };
        let request = Arc::new(RequestState {
            session,
            client_id,
            stream_key: head.forwarded.and_then(forward::stream_key),
            forwarded_user: head.forwarded_user.and_then(forward::forwarded_user),
            span,
            in_use: Mutex::default(),
            has_lost_login: AtomicBool::new(false),
            answer_place: OnceCell::new(),
            list_turn: OnceCell::new(),
            topics_confirmed: OnceCell::new(),
        });
        Self { shared, request, origin: head.origin }
    }

    /// Returns the service for work that does not come as a request.
    pub fn without_request(shared: SharedRef, identity: Identity) -> Self {
        Self::new(shared, SessionState::new(identity), RequestHead::default())
    }

    /// Returns the service for work that the node does after it has checked and charged the client.
    pub fn as_node(&self) -> Self {
        Self {
            origin: self.origin,
            ..Self::without_request(self.shared(), Identity::of_node(self.identity().protocol))
        }
    }

    /// Returns the service for a request that this node answers as if the client had sent it here.
    pub fn into_entry_node(self) -> Self {
        Self { origin: Origin::Client, ..self }
    }

    pub fn shared(&self) -> SharedRef {
        Arc::clone(&self.shared)
    }

    /// Returns the state that a subject has put into the [`States`] of this node.
    #[inline]
    pub fn state_of<T: Any>(&self) -> &T {
        self.states.get()
    }

    pub fn identity(&self) -> &Identity {
        &self.request.session.identity
    }

    pub fn login(&self) -> &Login {
        &self.identity().login
    }

    /// Returns who gets a share for this client; `None` if it has no user, and so may use whole budgets.
    pub fn holder(&self) -> Option<&Holder> {
        self.request.session.holder.as_ref()
    }

    pub(crate) fn forwarded_user(&self) -> Option<&UserName> {
        self.request.forwarded_user.as_ref().filter(|_| *self.login() == Login::Node)
    }

    /// Returns who gets a share for this client, also if another node has forwarded its request.
    pub(crate) fn original_holder(&self) -> Option<Holder> {
        self.holder().cloned().or_else(|| self.forwarded_user().cloned().map(Holder::User))
    }

    /// Returns the user against whose shares the topics, groups and transactional ids of this request count.
    pub fn creator(&self) -> Option<UserName> {
        let user = match self.login() {
            Login::User { name, .. } => name,
            _ => self.forwarded_user()?,
        };
        (self.router.image().feature_level() >= FeatureLevel::THIRTEEN).then(|| Arc::clone(user))
    }

    /// Returns the controller for commands that count against the client's shares.
    pub fn charged_controller(&self) -> ControllerHandle {
        self.controller.for_user(self.creator())
    }

    /// Returns the client's share of a budget.
    pub fn budget(&self, budget: Budget) -> ByteBudget {
        self.budgets.share(budget, self.holder())
    }

    /// Returns the client's share of the memory for answers.
    pub fn reader_memory(&self) -> ReaderMemory {
        self.reader_memory.share_of(self.original_holder().as_ref())
    }

    /// Returns the connections to other nodes, with the client's share of their calls.
    pub fn nodes(&self) -> forward::Nodes {
        self.nodes.share_of(self.original_holder().as_ref(), self.forwarded_user().is_some())
    }

    pub fn address(&self) -> Option<IpAddr> {
        self.identity().address
    }

    pub fn listener(&self) -> Option<&str> {
        self.identity().listener.as_deref()
    }

    /// Returns whether a request for one leader may be forwarded.
    pub fn may_forward(&self) -> bool {
        self.origin == Origin::Client
    }

    /// Returns whether a request may be forwarded that can concern several leaders, or that any node should answer.
    /// This includes requests of clients that find leaders themselves.
    pub fn may_ask_others(&self) -> bool {
        self.origin != Origin::Node
    }

    /// Returns whether a node has sent the request. Where no login is needed, a client can claim that too.
    pub fn is_of_cluster(&self) -> bool {
        match self.login() {
            Login::Node => true,
            // The nodes of a cluster without logins have none either.
            Login::Anonymous => !self.may_ask_others(),
            Login::Local | Login::User { .. } => false,
        }
    }

    /// Returns whether the request names a span, and traces are on.
    pub fn has_span(&self) -> bool {
        self.request.span.is_some()
    }

    /// Returns what makes the spans of the request. One that another node has forwarded gets them there.
    pub fn tracer(&self) -> Tracer<'_> {
        self.traces.tracer(self.origin != Origin::Node, self.identity().protocol.port.name, self.request.span)
    }

    /// Adds the leader's address for this client to an error that names a leader.
    pub fn located(&self, mut error: ApiError) -> ApiError {
        // The error of another node has the address that nodes use.
        if let (Some(leader), true) = (error.leader, self.listener().is_some() || error.leader_address.is_none())
            && let Some(node) = self.router.image().node(leader)
        {
            error.leader_address = Some(node.address_for(self.listener()).to_owned());
        }
        error
    }

    /// Returns whether every node of the cluster knows what this level has.
    pub fn is_at(&self, level: FeatureLevel) -> bool {
        self.router.image().feature_level() >= level
    }

    /// Refuses something that not every node of the cluster knows yet.
    pub fn require(&self, level: FeatureLevel, what: &str) -> Result<()> {
        match self.router.image().feature_level() {
            found if found < level => Err(ApiError::new(
                ErrorCode::Unsupported,
                format!("{what} needs feature level {level}, and the cluster is at {found}; upgrade all nodes"),
            )),
            _ => Ok(()),
        }
    }

    /// Refuses to look for the messages of a queue on a standby, where a worker would wait for them in vain.
    pub fn check_not_on_standby(&self, topic: TopicId) -> Result<()> {
        if self.router.image().is_on_standby(topic) { Err(QueueError::Standby.into()) } else { Ok(()) }
    }

    /// Waits for the first request on a stream; `None` if the client ends the stream before.
    pub async fn first_request<Q, M>(&self, requests: &mut Requests<Q>, answers: &Answers<M>) -> Result<Option<Q>> {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => Err(ApiError::shutting_down()),
            request = requests.next() => request.transpose(),
            () = answers.gone() => Ok(None),
        }
    }

    /// Returns the id of a partition. Does not check whether the topic has a partition of that number.
    pub fn partition_id(&self, topic: &str, partition: u32) -> Result<TopicPartition> {
        let topic = self.router.topic(&TopicName::new(topic)?)?.id;
        Ok(TopicPartition { topic, partition: PartitionId::new(partition) })
    }

    /// Returns the id of a partition of a client's topic.
    pub fn client_partition(&self, topic: &str, partition: u32) -> Result<TopicPartition> {
        let name = TopicName::new(topic)?;
        if highwater_metadata::is_internal(&name) {
            return Err(RouteError::Internal { topic: name }.into());
        }
        let found = self.router.topic(&name)?;
        let count = found.partition_count();
        let partition = PartitionId::new(partition);
        if partition.get() >= count {
            return Err(RouteError::UnknownPartition { topic: name, partition, count }.into());
        }
        Ok(TopicPartition { topic: found.id, partition })
    }

    /// Returns the partition if this node has a replica of it.
    pub fn partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        Ok(self.router.partition(&TopicName::new(topic)?, PartitionId::new(partition))?)
    }

    /// Returns the partition if this node leads it.
    pub fn led_partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        let handle = self.partition(topic, partition)?;
        let led = handle.leadership();
        match led.serves_writes {
            true => Ok(handle),
            false => Err(QueueError::NotLeader { leader: led.other_leader() }.into()),
        }
    }
}

/// What the service needs beside its node.
#[derive(Clone, Debug)]
pub struct ServiceOptions {
    /// Provides the timestamps of records.
    pub clock: Clock,
    /// The budgets and limits that the service shares with the fronts.
    pub resources: Resources,
    /// The settings about logins.
    pub login: LoginOptions,
    /// The topic that records changes and refusals; `None` if nothing does.
    pub audit_topic: Option<String>,
    /// The longest timeout that a producer may ask for its transactions.
    pub transaction_timeout_max: Duration,
}
