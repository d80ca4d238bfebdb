//! The service as it acts for one request: the parts of the node, and the client that it acts for.
//!
//! The functions of [`Service`] do the work of the operations, and call each other without checks. No other crate can name
//! it: fronts have a [`Client`](crate::Client), whose operations check first.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::Deref;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use futures_util::StreamExt;
use highwater_broker::cluster_description::ClusterDescription;
use highwater_broker::controller::ControllerHandle;
use highwater_broker::node::Node;
use highwater_broker::partition::PartitionHandle;
use highwater_broker::peer::Peers;
use highwater_broker::queues::QueueError;
use highwater_broker::raft::Leadership;
use highwater_broker::router::Router;
use highwater_broker::transactions::Transactions;
use highwater_metadata::Access;
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_runtime::clock::Clock;
use highwater_runtime::shutdown::Shutdown;
use highwater_types::{ErrorCode, FeatureLevel, PartitionId, TopicName, TopicPartition, UserName};
use tokio::sync::{OnceCell, watch};

use crate::answers::{Answers, Requests};
use crate::front::Resources;
use crate::login::Login;
use crate::queues::{Movers, Repeats, Watches};
use crate::session::{Identity, Origin, RequestHead, SessionState};
use crate::traces::{RemoteSpan, Tracer, Traces};
use crate::webhooks::WebhookCaller;
use crate::{ApiError, Budget, Budgets, ReaderMemory, Result, ServiceOptions};
use crate::{audit, forward, groups, intake, login, produce, quotas, transactions};

/// The service for one request. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    shared: SharedRef,
    pub(crate) request: Arc<RequestState>,
    origin: Origin,
}

#[derive(Debug)]
pub(crate) struct RequestState {
    pub(crate) session: Arc<SessionState>,
    /// Selects quotas. It may be left empty while the cluster has none.
    pub(crate) client_id: Box<str>,
    /// Set for a stream of batches that another node forwards.
    pub(crate) stream_key: Option<produce::StreamKey>,
    /// The user that another node names as its client.
    forwarded_user: Option<UserName>,
    /// The span that the request names, while traces are on.
    span: Option<RemoteSpan>,
    /// The permissions that the request needs for as long as it waits or streams.
    pub(crate) in_use: Mutex<BTreeSet<Access<'static>>>,
    pub(crate) has_lost_login: AtomicBool,
    /// The place of its answer in [`Budget::FetchedAnswers`]. A front keeps the request until the answer has its memory.
    pub(crate) answer_place: OnceCell<Option<BytePermit>>,
    /// Its user's turn for long lists of definitions, which it keeps for as long.
    pub(crate) list_turn: OnceCell<BytePermit>,
    /// Set once this node is known to have all topics that existed when the request began.
    pub(crate) topics_confirmed: OnceCell<()>,
}

/// What all requests share.
#[derive(Debug)]
pub(crate) struct Shared {
    /// Finds a partition by its topic's name and its number.
    pub(crate) router: Router,
    /// Changes the cluster's metadata.
    pub(crate) controller: ControllerHandle,
    /// The leader of the metadata, as far as this node knows.
    pub(crate) controller_leadership: watch::Receiver<Leadership>,
    /// Reports of the nodes about themselves and their replicas.
    pub(crate) cluster_description: ClusterDescription,
    pub(crate) deleted_topics: highwater_broker::restore::DeletedTopics,
    /// Provides the timestamps of records.
    pub(crate) clock: Clock,
    /// Checks incoming batches.
    pub(crate) intake: intake::Intake,
    pub(crate) shutdown: Shutdown,
    pub(crate) budgets: Budgets,
    pub(crate) reader_memory: ReaderMemory,
    pub(crate) client_timeout: Duration,
    /// The links between nodes, which also know whether this node is cut off from the others.
    pub(crate) peers: Peers,
    /// The connections to the client API of other nodes.
    nodes: forward::Nodes,
    pub(crate) leaders: forward::KnownLeaders,
    /// The members of consumer groups that streams of this node serve.
    pub(crate) member_claims: groups::MemberClaims,
    pub(crate) patterns: groups::Patterns,
    pub(crate) watches: Watches,
    pub(crate) movers: Movers,
    pub(crate) repeats: Repeats,
    pub(crate) oldest: crate::queues::Oldest,
    pub(crate) connections: crate::connections::Connections,
    /// The users that were disconnected for their memory, until it is freed.
    pub(crate) barred_users: Mutex<BTreeSet<UserName>>,
    pub(crate) handlers: crate::relay::Handlers,
    pub(crate) relays: crate::relay::Relays,
    pub(crate) partition_chooser: produce::PartitionChooser,
    traces: Traces,
    pub(crate) logins: login::Logins,
    /// What clients have used of their quotas.
    pub(crate) usage: quotas::Usage,
    pub(crate) audit: audit::Audit,
    /// Set when the fronts start.
    pub(crate) webhook_caller: OnceLock<Arc<dyn WebhookCaller>>,
    /// The settings of consumer groups.
    pub(crate) group_config: highwater_groups::consumer::Config,
    pub(crate) transactions: Transactions,
    pub(crate) transaction_timeout_max: Duration,
    pub(crate) own_producers: transactions::OwnProducers,
    pub(crate) share_sessions: Arc<crate::share::sessions::Registry>,
    pub(crate) singles: crate::appender::Tasks<produce::Single>,
    pub(crate) forwarded_streams: produce::ForwardedStreams,
    pub(crate) queue_owners: crate::topology::Owners,
    pub(crate) messaging: crate::messaging::Messaging,
    pub(crate) mirrors: crate::mirrors::Mirrors,
    pub(crate) stream_writers: crate::streams::Writers,
    pub(crate) subscriptions: crate::broadcast::Subscriptions,
}

impl Shared {
    pub(crate) fn new(node: &Node, options: ServiceOptions, audit: audit::Audit) -> Self {
        let Resources { budgets, reader_memory, client_timeout, shutdown, .. } = options.resources;
        Self {
            router: node.router().clone(),
            controller: node.controller().clone(),
            controller_leadership: node.controller_leadership(),
            cluster_description: node.cluster_description(),
            deleted_topics: node.deleted_topics(options.clock.clone()),
            traces: Traces::of_process(options.clock.clone()),
            queue_owners: crate::topology::Owners::new(&options.clock),
            messaging: crate::messaging::Messaging::default(),
            mirrors: crate::mirrors::Mirrors::default(),
            stream_writers: Default::default(),
            subscriptions: Default::default(),
            clock: options.clock,
            intake: intake::Intake::of(budgets.whole(Budget::Decompressions).clone()),
            shutdown,
            client_timeout,
            peers: node.peers().clone(),
            nodes: forward::Nodes::new(node, &budgets, &reader_memory),
            reader_memory,
            leaders: forward::KnownLeaders::default(),
            member_claims: groups::MemberClaims::default(),
            patterns: groups::Patterns::default(),
            watches: Watches::default(),
            movers: Movers::default(),
            repeats: Repeats::default(),
            oldest: Default::default(),
            connections: Default::default(),
            barred_users: Default::default(),
            handlers: crate::host::handlers(),
            relays: crate::relay::Relays::default(),
            partition_chooser: produce::PartitionChooser::default(),
            logins: login::Logins::new(options.login),
            usage: quotas::Usage::default(),
            audit,
            webhook_caller: OnceLock::new(),
            group_config: node.group_config(),
            transactions: node.transactions().clone(),
            transaction_timeout_max: options.transaction_timeout_max,
            own_producers: transactions::OwnProducers::new(budgets.whole(Budget::AckTransactions).total()),
            share_sessions: Arc::default(),
            singles: Default::default(),
            forwarded_streams: produce::ForwardedStreams::default(),
            budgets,
        }
    }
}

/// A trait object, so that the compiler does not go through all parts of the node for each future that has to be `Send`.
/// That took a quarter of the time to compile this crate.
pub(crate) type SharedRef = Arc<dyn AsShared>;

pub(crate) trait AsShared: std::fmt::Debug + Send + Sync {
    fn as_shared(&self) -> &Shared;
}

impl AsShared for Shared {
    fn as_shared(&self) -> &Shared {
        self
    }
}

impl Deref for dyn AsShared {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        self.as_shared()
    }
}

impl Deref for Service {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}

impl Service {
    pub(crate) fn new(shared: SharedRef, session: Arc<SessionState>, head: RequestHead<'_>) -> Self {
        let span = shared.traces.span_of(head.traceparent);
        // A stream or an AMQP connection may outlast the creation of the first quota. Kafka's requests are brief.
        let is_brief = session.identity.protocol.throttling == crate::front::Throttling::Report;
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
    pub(crate) fn of(shared: SharedRef, identity: Identity) -> Self {
        Self::new(shared, SessionState::new(identity), RequestHead::default())
    }

    /// Returns the service for work that the node does after it has checked and charged the client.
    pub(crate) fn as_node(&self) -> Self {
        Self { origin: self.origin, ..Self::of(self.shared(), Identity::of_node(self.identity().protocol)) }
    }

    /// Returns the service for a request that this node answers as if the client had sent it here.
    pub(crate) fn into_entry_node(self) -> Self {
        Self { origin: Origin::Client, ..self }
    }

    pub(crate) fn shared(&self) -> SharedRef {
        Arc::clone(&self.shared)
    }

    pub(crate) fn identity(&self) -> &Identity {
        &self.request.session.identity
    }

    pub(crate) fn login(&self) -> &Login {
        &self.identity().login
    }

    /// Returns who gets a share for this client; `None` if it has no user, and so may use whole budgets.
    pub(crate) fn holder(&self) -> Option<&Holder> {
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
    pub(crate) fn creator(&self) -> Option<UserName> {
        let user = match self.login() {
            Login::User { name, .. } => name,
            _ => self.forwarded_user()?,
        };
        (self.router.image().feature_level() >= FeatureLevel::THIRTEEN).then(|| Arc::clone(user))
    }

    /// Returns the controller for commands that count against the client's shares.
    pub(crate) fn charged_controller(&self) -> ControllerHandle {
        self.controller.for_user(self.creator())
    }

    /// Returns the client's share of a budget.
    pub(crate) fn budget(&self, budget: Budget) -> ByteBudget {
        self.budgets.share(budget, self.holder())
    }

    /// Returns the client's share of the memory for answers.
    pub(crate) fn reader_memory(&self) -> ReaderMemory {
        self.reader_memory.share_of(self.original_holder().as_ref())
    }

    /// Returns the connections to other nodes, with the client's share of their calls.
    pub(crate) fn nodes(&self) -> forward::Nodes {
        self.nodes.share_of(self.original_holder().as_ref(), self.forwarded_user().is_some())
    }

    pub(crate) fn address(&self) -> Option<IpAddr> {
        self.identity().address
    }

    pub(crate) fn listener(&self) -> Option<&str> {
        self.identity().listener.as_deref()
    }

    /// Returns whether a request for one leader may be forwarded.
    pub(crate) fn may_forward(&self) -> bool {
        self.origin == Origin::Client
    }

    /// Returns whether a request may be forwarded that can concern several leaders, or that any node should answer.
    /// This includes requests of clients that find leaders themselves.
    pub(crate) fn may_ask_others(&self) -> bool {
        self.origin != Origin::Node
    }

    /// Returns whether a node has sent the request. Where no login is needed, a client can claim that too.
    pub(crate) fn is_of_cluster(&self) -> bool {
        match self.login() {
            Login::Node => true,
            // The nodes of a cluster without logins have none either.
            Login::Anonymous => !self.may_ask_others(),
            Login::Local | Login::User { .. } => false,
        }
    }

    /// Returns whether the request names a span, and traces are on.
    pub(crate) fn has_span(&self) -> bool {
        self.request.span.is_some()
    }

    /// Returns what makes the spans of the request. One that another node has forwarded gets them there.
    pub(crate) fn tracer(&self) -> Tracer<'_> {
        self.traces.tracer(self.origin != Origin::Node, self.identity().protocol.port.name, self.request.span)
    }

    /// Adds the leader's address for this client to an error that names a leader.
    pub(crate) fn located(&self, mut error: ApiError) -> ApiError {
        // The error of another node has the address that nodes use.
        if let (Some(leader), true) = (error.leader, self.listener().is_some() || error.leader_address.is_none())
            && let Some(node) = self.router.image().node(leader)
        {
            error.leader_address = Some(node.address_for(self.listener()).to_owned());
        }
        error
    }

    /// Returns whether every node of the cluster knows what this level has.
    pub(crate) fn is_at(&self, level: FeatureLevel) -> bool {
        self.router.image().feature_level() >= level
    }

    /// Refuses something that not every node of the cluster knows yet.
    pub(crate) fn require(&self, level: FeatureLevel, what: &str) -> Result<()> {
        match self.router.image().feature_level() {
            found if found < level => Err(ApiError::new(
                ErrorCode::Unsupported,
                format!("{what} needs feature level {level}, and the cluster is at {found}; upgrade all nodes"),
            )),
            _ => Ok(()),
        }
    }

    /// Waits for the first request on a stream; `None` if the client ends the stream before.
    pub(crate) async fn first_request<Q, M>(
        &self,
        requests: &mut Requests<Q>,
        answers: &Answers<M>,
    ) -> Result<Option<Q>> {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => Err(ApiError::shutting_down()),
            request = requests.next() => request.transpose(),
            () = answers.gone() => Ok(None),
        }
    }

    /// Returns the id of a partition. Does not check whether the topic has a partition of that number.
    pub(crate) fn partition_id(&self, topic: &str, partition: u32) -> Result<TopicPartition> {
        let topic = self.router.topic(&TopicName::new(topic)?)?.id;
        Ok(TopicPartition { topic, partition: PartitionId::new(partition) })
    }

    /// Returns the partition if this node has a replica of it.
    pub(crate) fn partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        Ok(self.router.partition(&TopicName::new(topic)?, PartitionId::new(partition))?)
    }

    /// Returns the partition if this node leads it.
    pub(crate) fn led_partition(&self, topic: &str, partition: u32) -> Result<PartitionHandle> {
        let handle = self.partition(topic, partition)?;
        let led = handle.leadership();
        match led.serves_writes {
            true => Ok(handle),
            false => Err(QueueError::NotLeader { leader: led.other_leader() }.into()),
        }
    }
}
