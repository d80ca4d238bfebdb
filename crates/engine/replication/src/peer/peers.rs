//! The other nodes, and the requests to them.
//!
//! - `shared`: what this node knows about the others, for all its connections.
//! - `incoming`: the requests of other nodes.

mod incoming;
mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use highwater_proto::internal::v1::{ControlRequest, ControlResponse};
use highwater_types::{FeatureLevel, NodeId, NodeUuid};
use tokio::io::DuplexStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout, timeout_at};

pub use self::incoming::{ControlService, RaftRequests};
pub(super) use self::shared::Shared;
use super::contact::Contact;
use super::dialer::{Dialer, State};
use super::error::PeerError;
use super::first_request::FirstRequest;
use super::frame::Frame;
use super::hello::{Hello, Known, Refusal};
use super::levels::ClusterLevel;
use super::link::{self, ASK_TIMEOUT, Answer, LinkHandle};
use super::message::Kind;
use super::traffic::Traffic;
use super::transport::{Lane, Transport};
use super::writer::Timing;
use super::{DIAL_TIMEOUT, SILENCE_MAX, tunnel};
use crate::clock::Clock;
use crate::planted::{Bug, is_planted};
use crate::sync::{lock, write};

/// The maximum number of tunnels that wait for the listener.
const TUNNELS_WAITING_MAX: usize = 64;

/// The connections to the other nodes. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct Peers(Arc<Shared>);

impl Peers {
    /// Creates the connections, of which there are none at first. `me` is the hello of this node.
    pub fn new(transport: Arc<dyn Transport>, me: Hello, clock: Clock) -> Self {
        Self(Arc::new(Shared::new(transport, me, clock)))
    }

    /// Returns the hello of this node.
    pub fn me(&self) -> Hello {
        self.0.me()
    }

    /// Sets the hello of this node for new connections. To be called before the first [`Self::set_addresses`].
    pub fn set_me(&self, me: Hello) {
        *write(&self.0.me) = me;
    }

    /// Sets the addresses of the other nodes. A connection is kept to each of them; connections to other nodes are
    /// closed.
    pub fn set_addresses(&self, addresses: BTreeMap<NodeId, String>) {
        let me = self.me().node;
        let mut dialers = lock(&self.0.dialers);
        if self.0.stop.is_cancelled() {
            return;
        }
        dialers.retain(|node, _| addresses.contains_key(node));
        self.0.remember_addresses(&addresses);
        for (node, address) in addresses.into_iter().filter(|(node, _)| Some(*node) != me) {
            match dialers.get(&node) {
                Some(dialer) => {
                    dialer.address.send_if_modified(|old| {
                        let is_new = *old != address;
                        *old = address;
                        is_new
                    });
                }
                None => {
                    dialers.insert(node, Dialer::start(&self.0, node, address));
                }
            }
        }
    }

    /// Sets the data directory of each node, and the removed nodes. Other nodes that claim their IDs are refused.
    pub fn set_known(&self, directories: BTreeMap<NodeId, NodeUuid>, removed: BTreeSet<NodeId>) {
        *write(&self.0.known) = Known { directories, removed };
    }

    /// Returns the cluster's feature level. Nothing that needs a higher one is sent to any node.
    pub fn cluster_level(&self) -> &ClusterLevel {
        &self.0.cluster_level
    }

    /// Returns whether a node supports a feature level, according to its last greeting. This is for messages that may
    /// go to some nodes before the cluster is at that level. A node that never greeted counts as an old one.
    pub fn understands(&self, node: NodeId, level: FeatureLevel) -> bool {
        self.0.understands(node, level)
    }

    /// Sets the service that answers control requests. A second call has no effect.
    pub fn on_request(&self, service: Arc<dyn ControlService>) {
        let _ = self.0.control.set(service);
    }

    /// Sets the receiver of Raft requests. A second call has no effect.
    pub fn on_raft(&self, requests: Arc<dyn RaftRequests>) {
        let _ = self.0.raft.set(requests);
    }

    /// Sets the first request on each connection to another node. A second call has no effect.
    pub fn set_first_request(&self, request: Arc<dyn FirstRequest>) {
        let _ = self.0.first_request.set(request);
    }

    /// Sends a control request to a node, or to this one. Waits a while for a connection, and then for the answer.
    ///
    /// # Errors
    /// When there is no answer; [`PeerError::is_definite`] returns whether the request was certainly not carried out.
    pub async fn ask(&self, node: NodeId, request: ControlRequest) -> Result<ControlResponse, PeerError> {
        if Some(node) == self.me().node
            && let Some(service) = self.0.control.get()
        {
            return Ok(service.answer(Some(node), request).await);
        }
        let deadline = self.0.clock.instant() + ASK_TIMEOUT;
        self.link(node, deadline).await?.ask(request).await
    }

    /// Sends a control request to the node at an address, over a connection for this one request.
    ///
    /// # Errors
    /// As [`Self::ask`].
    pub async fn ask_address(&self, address: &str, request: ControlRequest) -> Result<ControlResponse, PeerError> {
        let link = self.0.dial(address, self.me()).await?;
        let (handle, running) = link::start(link, address, self.0.clock.clone(), self.0.sent.clone(), || {});
        tokio::select! {
            biased;
            answer = handle.ask(request) => answer,
            reason = running => Err(PeerError::lost(address, reason)),
            () = self.0.stop.cancelled() => Err(PeerError::Stopped),
        }
    }

    /// Returns how long ago anything arrived from a node; `None` if nothing ever did.
    pub fn heard(&self, node: NodeId) -> Option<Duration> {
        let at = lock(&self.0.heard).get(&node).copied()?;
        Some(self.0.clock.instant().saturating_duration_since(at))
    }

    /// Returns whether this node is connected to another one at the moment.
    pub fn is_connected(&self, node: NodeId) -> bool {
        self.state_of(node).is_some_and(|state| state.borrow().is_up())
    }

    /// Returns when the present link to a node was opened.
    pub fn connected_since(&self, node: NodeId) -> Option<Instant> {
        match &*self.state_of(node)?.borrow() {
            State::Up(_, path) => Some(path.since),
            State::Dialing | State::Down(_) => None,
        }
    }

    /// Returns whether this node and another one both have a working link to each other at the moment.
    pub fn is_connected_both_ways(&self, node: NodeId) -> bool {
        let at = lock(&self.0.dialed_by).get(&node).copied();
        let is_dialed = at.is_some_and(|at| self.0.clock.instant().saturating_duration_since(at) < SILENCE_MAX);
        (is_dialed || is_planted(Bug::OneWayIsContact)) && self.is_connected(node)
    }

    /// Returns whether the link to a node leads through other nodes.
    pub fn is_relayed(&self, node: NodeId) -> bool {
        self.state_of(node).is_some_and(|state| matches!(&*state.borrow(), State::Up(_, path) if !path.via.is_empty()))
    }

    /// Returns the nodes whose links have led through other nodes for at least this time, each with the first relay.
    pub fn relays(&self, age_min: Duration) -> BTreeMap<NodeId, NodeId> {
        let now = self.0.clock.instant();
        let old =
            self.0.links().into_iter().filter(|(_, _, path)| now.saturating_duration_since(path.since) >= age_min);
        old.filter_map(|(node, _, path)| Some((node, *path.via.first()?))).collect()
    }

    /// Returns a node that refuses this one as removed from the cluster.
    pub fn witness_of_removal(&self) -> Option<NodeId> {
        let removed = Refusal::Removed { node: self.me().node? }.to_string();
        let says_so = |dialer: &Dialer| match &*dialer.state.borrow() {
            State::Down(PeerError::Refused { refusal: Refusal::Theirs { words }, .. }) => *words == removed,
            _ => false,
        };
        lock(&self.0.dialers).iter().find_map(|(node, dialer)| says_so(dialer).then_some(*node))
    }

    /// Returns the contact of this node with its cluster.
    pub fn contact(&self) -> Contact {
        *self.0.contact.borrow()
    }

    /// Sets the contact of this node with its cluster.
    pub fn set_contact(&self, contact: Contact) {
        self.0.contact.send_if_modified(|old| std::mem::replace(old, contact) != contact);
    }

    /// Resolves when this node refuses clients for lack of contact, or when it does not.
    pub async fn until_isolated(&self, is_isolated: bool) {
        // `self` holds the sender, so the channel cannot close.
        let _ = self.0.contact.subscribe().wait_for(|now| now.refuses_clients() == is_isolated).await;
    }

    /// Opens a connection to the client API of a node, along the path of the link to it.
    ///
    /// # Errors
    /// When there is no such link, or the node does not accept the connection.
    pub async fn open_tunnel(&self, node: NodeId) -> Result<DuplexStream, PeerError> {
        tunnel::open(&self.0, node).await
    }

    /// Returns the connections to the client API that other nodes open. They are refused before this call, and once the
    /// receiver is dropped. A second call gets none.
    pub fn accept_tunnels(&self) -> mpsc::Receiver<DuplexStream> {
        let (sender, tunnels) = mpsc::channel(TUNNELS_WAITING_MAX);
        let _ = self.0.tunnels.set(sender);
        tunnels
    }

    /// Returns the traffic to all other nodes.
    pub fn sent(&self) -> Traffic {
        self.0.sent.read()
    }

    /// Closes all connections at once, and allows no new ones.
    pub fn cut(&self) {
        self.0.stop.cancel();
    }

    /// Does the same as [`Self::cut`], and waits until the connections are gone.
    pub async fn shutdown(&self) {
        self.cut();
        lock(&self.0.dialers).clear();
        self.0.tasks.close();
        self.0.tasks.wait().await;
    }

    /// Returns the clock that the links use.
    pub(crate) fn clock(&self) -> &Clock {
        &self.0.clock
    }

    /// Sends a Raft request. Waits for a connection at most as long as `within`.
    pub(crate) async fn send_raft(
        &self,
        node: NodeId,
        lane: Lane,
        timing: Timing,
        body: Frame,
        within: Duration,
    ) -> Result<Answer, PeerError> {
        if self.contact() == Contact::Isolated {
            return Err(PeerError::unreachable(&format!("node {node}"), "this node is cut off from its cluster"));
        }
        let deadline = self.0.clock.instant() + within;
        let link = self.link(node, deadline).await?;
        link.send(lane, timing, Kind::Raft, body).await
    }

    /// Waits until a link to a node is up, for callers that would only retry until then. Gives up after `within`.
    pub(crate) async fn wait_until_up(&self, node: NodeId, within: Duration) {
        if let Some(mut state) = self.state_of(node) {
            let up = async {
                // `self` holds the sender, so the channel cannot close.
                let _ = self.0.contact.subscribe().wait_for(|now| *now != Contact::Isolated).await;
                state.wait_for(State::is_up).await.is_ok()
            };
            // Without a link, the caller gets an error when it sends.
            let _ = timeout(within, up).await;
        }
    }

    /// Returns the link to a node. Waits while the node is being dialed, but not while it is known to be unreachable.
    async fn link(&self, node: NodeId, deadline: Instant) -> Result<LinkHandle, PeerError> {
        let mut state = self.state_of(node).ok_or(PeerError::UnknownNode { node })?;
        let known = timeout_at(deadline, state.wait_for(|state| !matches!(state, State::Dialing))).await;
        match known {
            Err(_) => Err(PeerError::unreachable(&format!("node {node}"), "it does not answer")),
            Ok(Err(_)) => Err(PeerError::Stopped),
            Ok(Ok(state)) => match &*state {
                State::Up(link, _) => Ok(link.clone()),
                State::Down(error) => Err(error.clone()),
                State::Dialing => Err(PeerError::UnknownNode { node }),
            },
        }
    }

    /// Returns the state of the connection to a node.
    fn state_of(&self, node: NodeId) -> Option<watch::Receiver<State>> {
        lock(&self.0.dialers).get(&node).map(|dialer| dialer.state.clone())
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Peers").field(&self.me()).finish()
    }
}
