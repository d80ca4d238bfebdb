//! The service as the server holds it: opens and closes it, and turns connections into guests. No front gets a [`Host`].

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use futures_util::future::BoxFuture;
use highwater_api_core::identity::Identity;
use highwater_api_core::login::{Expulsion, Login};
use highwater_api_core::service::{Shared, SharedRef};
use highwater_api_core::{Service, audit, traces};
use highwater_api_queues::QueueSource;
use highwater_broker::node::Node;
use highwater_net::{Gate, Port, Stream};

use crate::front::{Protocol, Throttling};
use crate::metrics::{GroupSource, LinkSource, NodeSource, ScrubSource, Source, Sources};
use crate::subjects;
use crate::{AdminService, Budget, Client, Guest, Registration, Result, TrustedProxies};
use highwater_api_core::ServiceOptions;

/// The protocol of what the node asks of itself.
pub(crate) const INTERNAL: Protocol = Protocol {
    port: Port::NODES,
    first_byte_timeout: Duration::ZERO,
    login_timeout: None,
    throttling: Throttling::Delay,
    is_monitored: false,
};

/// The service of one server. It exists before the node runs, because health checks are answered from the start. Cheap to
/// clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Host(Arc<State>);

#[derive(Debug, Default)]
struct State {
    /// Set while the node runs.
    shared: RwLock<Option<SharedRef>>,
    metrics: Sources,
    proxies: TrustedProxies,
    gate: Gate,
}

/// The service while its node runs.
#[derive(Clone, Debug)]
pub struct Running(Service);

impl Host {
    /// Creates the service of a server that may be behind these proxies.
    pub fn new(proxies: TrustedProxies) -> Self {
        Self(Arc::new(State { proxies, ..State::default() }))
    }

    /// Returns the gate of the clients' connections, which the node keeps open.
    pub fn gate(&self) -> Gate {
        self.0.gate.clone()
    }

    /// Begins to serve from a node that is ready.
    pub fn open(&self, node: &Node, options: ServiceOptions) -> Running {
        let events_max = options.resources.budgets.whole(Budget::AuditEvents).total();
        let (audit, trail) = options.audit_topic.clone().map(|topic| audit::Audit::new(topic, events_max)).unzip();
        let states = subjects::states(node, &options);
        let shared: SharedRef = Arc::new(Shared::new(node, options, audit.unwrap_or_default(), states));
        let service = AdminService::from(Service::without_request(Arc::clone(&shared), Identity::of_node(&INTERNAL)));
        if let Some(trail) = trail {
            shared.shutdown.spawn(service.clone().keep_audit(trail));
        }
        service.start_background_work();
        let router = node.router().clone();
        let metadata = node.controller_leadership();
        let [produce, readers] = [Budget::ProduceRequests, Budget::Answers].map(|budget| service.budget(budget));
        self.add_metrics(Arc::new(shared.budgets.clone()));
        self.add_metrics(Arc::new(QueueSource::new(service.queues())));
        self.add_metrics(Arc::new(NodeSource::new(node.identity(), router, metadata, produce, readers)));
        self.add_metrics(Arc::new(LinkSource(node.peers().clone())));
        self.add_metrics(Arc::new(ScrubSource(node.scrub_counts())));
        self.add_metrics(Arc::new(GroupSource::new(service.clone())));
        self.add_metrics(Arc::new(highwater_api_mirrors::MirrorSource::new(service.mirrors())));
        self.add_metrics(Arc::new(highwater_api_schedules::ScheduleSource::new(service.schedules())));
        *self.0.shared.write().unwrap_or_else(PoisonError::into_inner) = Some(shared);
        Running(Service::clone(&service))
    }

    /// Releases every part of the node, and sends the last spans.
    pub async fn close(&self) {
        *self.0.shared.write().unwrap_or_else(PoisonError::into_inner) = None;
        self.0.metrics.clear();
        traces::flush().await;
    }

    /// Disconnects the user whose clients hold the most memory, if that is at least `bytes_min`. Returns whether there is one.
    pub fn disconnect_largest(&self, bytes_min: usize) -> bool {
        self.shared().is_some_and(|shared| shared.disconnect_largest(bytes_min))
    }

    /// Lets the users that were disconnected connect again.
    pub fn admit_all_users(&self) {
        self.shared().iter().for_each(|shared| shared.admit_all_users());
    }

    /// Adds a source to the metrics page.
    pub fn add_metrics(&self, source: Arc<dyn Source>) {
        self.0.metrics.add(source);
    }

    /// Returns the guest of a new connection. `listener` is the name of the listener, unless that is the main one.
    pub fn guest(&self, protocol: &'static Protocol, listener: Option<Arc<str>>, address: IpAddr) -> Guest {
        let address = Some(address);
        let notes = Some(Arc::default());
        Guest::new(self.clone(), Identity { login: Login::Anonymous, address, protocol, listener, notes })
    }

    /// Lists the connection of a guest for operators; `None` before the node runs.
    pub fn register(&self, guest: &Guest, stream: &Stream, peer: SocketAddr) -> Option<Registration> {
        let Identity { notes, protocol, .. } = guest.identity();
        Some(self.shared()?.register(notes?, protocol.port.name, stream, peer))
    }

    /// Returns the guest of a connection to the socket in the data directory, who needs no login.
    pub fn local_guest(&self, protocol: &'static Protocol) -> Guest {
        Guest::new(self.clone(), Identity { login: Login::Local, ..Identity::of_node(protocol) })
    }

    /// Returns the guest of a connection that another node has opened over its link. It has to log in like any other.
    pub fn tunnel_guest(&self, protocol: &'static Protocol) -> Guest {
        Guest::new(self.clone(), Identity { login: Login::Anonymous, ..Identity::of_node(protocol) })
    }

    /// Charges a new connection to the quota of its address, and returns how long it has to wait; `None` if it has to be
    /// closed instead.
    pub fn charge_connection(&self, from: IpAddr) -> Option<Duration> {
        self.shared().map_or(Some(Duration::ZERO), |shared| shared.charge_connection(from))
    }

    /// Counts a guest among those that have not logged in, unless it is counted already or needs no login.
    pub fn expect_login(&self, guest: &Guest) -> Option<Expulsion> {
        self.shared().filter(|shared| shared.needs_login()).and_then(|shared| guest.expect_login(&shared))
    }

    /// Closes a connection that has not logged in, because its port has few places left for new ones.
    pub fn make_room(&self, protocol: &Protocol) {
        self.shared().into_iter().for_each(|shared| shared.logins.make_room(protocol.port.name));
    }

    /// Tells a guest the owner of the certificate that its connection has shown, for whom it may then log in.
    pub fn show_certificate(&self, guest: &Guest, stream: &Stream) {
        stream.certificate_name().cloned().into_iter().for_each(|name| guest.show_certificate(name));
    }

    pub(crate) fn shared(&self) -> Option<SharedRef> {
        self.0.shared.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn proxies(&self) -> &TrustedProxies {
        &self.0.proxies
    }

    pub(crate) fn metrics(&self) -> &Sources {
        &self.0.metrics
    }
}

impl Running {
    /// Returns a client that acts for the node itself and may do everything.
    pub fn node_client(&self, protocol: &'static Protocol) -> Client {
        Client::new(Service::without_request(self.0.shared(), Identity::of_node(protocol)))
    }

    /// Returns such a client for work that belongs to no protocol.
    pub fn own_client(&self) -> Client {
        self.node_client(&INTERNAL)
    }

    /// Returns whether the cluster has an administrator.
    pub fn has_admin(&self) -> bool {
        self.0.router.image().has_admin()
    }

    /// Returns whether the cluster has this user.
    pub fn has_user(&self, name: &str) -> bool {
        self.0.router.image().user(name).is_some()
    }

    /// Creates the first user of a cluster. Returns whether it did: a cluster with an administrator stays as it is.
    pub fn create_first_user<'a>(&'a self, name: &'a str, password: &'a str) -> BoxFuture<'a, Result<bool>> {
        Box::pin(self.0.create_first_user(name, password))
    }

    /// Resolves when the nodes can log in at each other, which needs no user of the cluster's own.
    pub fn ensure_node_secret(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.0.ensure_node_secret())
    }
}
