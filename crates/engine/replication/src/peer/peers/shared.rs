//! What this node knows about the other nodes, shared by all its connections.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock, RwLock};

use highwater_types::{FeatureLevel, NodeId};
use tokio::io::DuplexStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::{ControlService, DIAL_TIMEOUT, RaftRequests};
use crate::admission::ByteBudget;
use crate::clock::Clock;
use crate::peer::contact::Contact;
use crate::peer::dialer::{Dialer, State};
use crate::peer::error::PeerError;
use crate::peer::first_request::FirstRequest;
use crate::peer::hello::{Hello, Known, Refusal};
use crate::peer::levels::ClusterLevel;
use crate::peer::link::LinkHandle;
use crate::peer::relay::Path;
use crate::peer::traffic::Counters;
use crate::peer::transport::{Link, Transport};
use crate::sync::{lock, read, write};

/// The maximum number of bytes that have arrived on the bulk lanes of all peers and are not processed yet.
const RECEIVED_BYTES_MAX: usize = 96 * 1024 * 1024;

/// The number of refused nodes that are remembered.
const REFUSED_MAX: usize = 64;

/// The number of former addresses that are remembered.
const FORMER_ADDRESSES_MAX: usize = 64;

pub(in crate::peer) struct Shared {
    pub(in crate::peer) transport: Arc<dyn Transport>,
    pub(in crate::peer) clock: Clock,
    pub(in crate::peer) sent: Counters,
    pub(in crate::peer) stop: CancellationToken,
    pub(in crate::peer) tasks: TaskTracker,
    pub(in crate::peer) first_request: OnceLock<Arc<dyn FirstRequest>>,
    pub(super) me: RwLock<Hello>,
    pub(super) known: RwLock<Known>,
    pub(super) cluster_level: ClusterLevel,
    /// The highest feature level that each other node supports, from its last greeting.
    levels: Mutex<BTreeMap<NodeId, FeatureLevel>>,
    pub(super) dialers: Mutex<BTreeMap<NodeId, Dialer>>,
    /// The current and former addresses of all nodes, the newest first, including this one's.
    addresses: RwLock<Vec<String>>,
    /// The time at which anything last arrived from each node.
    pub(super) heard: Mutex<BTreeMap<NodeId, Instant>>,
    /// The same for the links that the other nodes have dialed.
    pub(super) dialed_by: Mutex<BTreeMap<NodeId, Instant>>,
    pub(super) contact: watch::Sender<Contact>,
    /// Receives the connections to the client API that other nodes open.
    pub(super) tunnels: OnceLock<mpsc::Sender<DuplexStream>>,
    /// The nodes that were refused last, with the reason that was logged.
    refused: Mutex<BTreeMap<Option<NodeId>, String>>,
    pub(super) raft: OnceLock<Arc<dyn RaftRequests>>,
    pub(super) control: OnceLock<Arc<dyn ControlService>>,
    pub(super) received: ByteBudget,
}

impl Shared {
    pub(super) fn new(transport: Arc<dyn Transport>, me: Hello, clock: Clock) -> Self {
        Self {
            transport,
            clock,
            sent: Counters::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
            first_request: OnceLock::new(),
            me: RwLock::new(me),
            known: RwLock::default(),
            cluster_level: ClusterLevel::default(),
            levels: Mutex::default(),
            dialers: Mutex::default(),
            addresses: RwLock::default(),
            heard: Mutex::default(),
            dialed_by: Mutex::default(),
            contact: watch::Sender::default(),
            tunnels: OnceLock::new(),
            refused: Mutex::default(),
            raft: OnceLock::new(),
            control: OnceLock::new(),
            received: ByteBudget::new(RECEIVED_BYTES_MAX),
        }
    }

    pub(in crate::peer) fn me(&self) -> Hello {
        read(&self.me).clone()
    }

    /// Connects to an address, greets with `ours`, and checks whether this node and the one that answers may talk.
    pub(in crate::peer) async fn dial(&self, address: &str, ours: Hello) -> Result<Link, PeerError> {
        let dialing = timeout(DIAL_TIMEOUT, self.transport.dial(address, ours)).await;
        let link = dialing.map_err(|_| PeerError::unreachable(address, "it does not answer"))??;
        self.check(&link.theirs).map_err(|refusal| PeerError::refused(address, refusal))?;
        Ok(link)
    }

    /// Remembers the addresses of all nodes, and their former ones for a while. When two nodes exchange their
    /// addresses, one of them reports it first, and the other is then still at an address that no node is known to
    /// have.
    pub(super) fn remember_addresses(&self, addresses: &BTreeMap<NodeId, String>) {
        let mut known = write(&self.addresses);
        let current: BTreeSet<&String> = addresses.values().collect();
        let former = known.iter().filter(|address| !current.contains(address)).take(FORMER_ADDRESSES_MAX).cloned();
        *known = current.iter().copied().cloned().chain(former).collect();
    }

    /// Returns an address that some node has or had: a different one each turn, until all had theirs.
    pub(in crate::peer) fn some_address(&self, turn: usize) -> Option<String> {
        let addresses = read(&self.addresses);
        addresses.get(turn.checked_rem(addresses.len())?).cloned()
    }

    /// Checks whether this node and another one may talk. If so, notes the feature levels of the other.
    pub(in crate::peer) fn check(&self, theirs: &Hello) -> Result<(), Refusal> {
        read(&self.known).check(&self.me(), theirs, self.cluster_level.get())?;
        if let Some(node) = theirs.node {
            lock(&self.levels).insert(node, *theirs.levels.end());
        }
        Ok(())
    }

    /// Returns whether a node supports a feature level, according to its last greeting.
    pub(in crate::peer) fn understands(&self, node: NodeId, level: FeatureLevel) -> bool {
        let me = self.me();
        let known = if me.node == Some(node) { Some(*me.levels.end()) } else { lock(&self.levels).get(&node).copied() };
        known.is_some_and(|known| known >= level)
    }

    /// Returns the links that are up, each with its node and its path.
    pub(in crate::peer) fn links(&self) -> Vec<(NodeId, LinkHandle, Path)> {
        let up = |(node, dialer): (&NodeId, &Dialer)| match &*dialer.state.borrow() {
            State::Up(link, path) => Some((*node, link.clone(), path.clone())),
            State::Dialing | State::Down(_) => None,
        };
        lock(&self.dialers).iter().filter_map(up).collect()
    }

    /// Returns the path of the link to a node, if that is up.
    pub(in crate::peer) fn path_to(&self, node: NodeId) -> Option<Path> {
        match &*lock(&self.dialers).get(&node)?.state.borrow() {
            State::Up(_, path) => Some(path.clone()),
            State::Dialing | State::Down(_) => None,
        }
    }

    /// Logs that a node is refused, once for each reason until the node is accepted.
    pub(super) fn log_refusal(&self, node: Option<NodeId>, refusal: Option<&Refusal>) {
        let mut refused = lock(&self.refused);
        match refusal {
            None if refused.is_empty() => {}
            None => drop(refused.remove(&node)),
            // That node says so itself, and ends.
            Some(Refusal::Removed { .. }) => {}
            Some(refusal) if refused.len() < REFUSED_MAX || refused.contains_key(&node) => {
                let reason = refusal.to_string();
                if refused.get(&node) != Some(&reason) {
                    tracing::warn!("refused a connection from a node: {reason}");
                    refused.insert(node, reason);
                }
            }
            Some(_) => {}
        }
    }

    /// Notes that something arrived from a node.
    pub(in crate::peer) fn heard(&self, node: NodeId) {
        let now = self.clock.instant();
        lock(&self.heard).insert(node, now);
    }

    /// Does the same for a link that the other node has dialed.
    pub(super) fn heard_request(&self, node: NodeId) {
        let now = self.clock.instant();
        lock(&self.heard).insert(node, now);
        lock(&self.dialed_by).insert(node, now);
    }
}
