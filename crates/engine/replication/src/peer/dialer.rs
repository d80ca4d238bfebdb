//! Keeps a link to one peer: dials it, and dials again when the link is lost, with pauses that grow to half a second.
//!
//! If another node answers at the peer's address, nodes have exchanged their addresses, and the cluster's metadata can
//! only be corrected after they have found each other. The peer is then also searched at the addresses of all other
//! nodes.
//!
//! This file keeps the direct link. `relayed` replaces it by one through another node for as long as it is down.

mod relayed;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use highwater_runtime::Backoff;
use highwater_types::NodeId;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::error::PeerError;
use super::hello::Refusal;
use super::link::{self, LinkHandle};
use super::peers::Shared;
use super::relay::{self, Path};
use super::transport::Link;

const BACKOFF: Backoff = Backoff::from_millis(25, 500);
/// The lifetime after which a lost link does not count as a failed attempt.
const GOOD_LINK: Duration = Duration::from_secs(1);
/// The time that a node may be out of reach before that needs a person: a restart takes less.
const PATIENCE: Duration = Duration::from_secs(30);

/// The state of the connection to a peer.
#[derive(Clone, Debug)]
pub(super) enum State {
    /// The peer is being dialed; a sender that has time waits.
    Dialing,
    Up(LinkHandle, Path),
    Down(PeerError),
}

impl State {
    pub(super) const fn is_up(&self) -> bool {
        matches!(self, Self::Up(..))
    }
}

/// A future that runs a link, and resolves to the reason why it ended.
type Running = dyn Future<Output = String> + Send;

/// A task that keeps a link to a peer until this is dropped.
#[derive(Debug)]
pub(super) struct Dialer {
    pub(super) state: watch::Receiver<State>,
    pub(super) address: watch::Sender<String>,
    stop: CancellationToken,
}

impl Drop for Dialer {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Dialer {
    pub(super) fn start(shared: &Arc<Shared>, node: NodeId, address: String) -> Self {
        let (address, addresses) = watch::channel(address);
        let (states, state) = watch::channel(State::Dialing);
        let stop = shared.stop.child_token();
        let (stopped, worker) = (stop.clone(), Arc::clone(shared));
        shared.tasks.spawn(async move {
            let (direct_states, direct) = watch::channel(State::Dialing);
            tokio::select! {
                biased;
                () = stopped.cancelled() => {}
                () = keep(&worker, node, addresses, &direct_states) => {}
                () = relayed::choose(&worker, node, direct, &states) => {}
            }
            states.send_replace(State::Down(PeerError::Stopped));
        });
        Self { state, address, stop }
    }
}

/// The search for a peer at the addresses of other nodes.
#[derive(Default)]
struct Search {
    /// The number of dials since another node answered at the peer's address.
    turns: Option<usize>,
}

impl Search {
    /// Returns the address to dial next: alternately one of another node and the peer's own.
    fn next(&self, shared: &Shared, own: &str) -> String {
        let elsewhere = self.turns.filter(|turns| turns % 2 == 0).and_then(|turns| shared.some_address(turns / 2));
        elsewhere.unwrap_or_else(|| own.to_owned())
    }

    fn note(&mut self, error: &PeerError) {
        self.turns = match (self.turns, error) {
            (Some(turns), _) => Some(turns.wrapping_add(1)),
            (None, PeerError::Refused { refusal: Refusal::OtherNode { .. }, .. }) => Some(0),
            (None, _) => None,
        };
    }
}

/// The time for which a peer has been out of reach, for the log: one line when it is long, and one when it is over.
struct Outage {
    since: Instant,
    is_reported: bool,
}

impl Outage {
    const fn begin(now: Instant) -> Self {
        Self { since: now, is_reported: false }
    }

    /// Returns whether the outage has become long just now.
    fn becomes_long(&mut self, now: Instant) -> bool {
        let is_long = now.saturating_duration_since(self.since) >= PATIENCE;
        is_long && !std::mem::replace(&mut self.is_reported, true)
    }

    fn end(&self, now: Instant, node: NodeId) {
        if self.is_reported {
            let seconds = now.saturating_duration_since(self.since).as_secs();
            tracing::info!("node {node} is reachable again, after {seconds} s");
        }
    }
}

async fn keep(
    shared: &Arc<Shared>,
    node: NodeId,
    mut addresses: watch::Receiver<String>,
    states: &watch::Sender<State>,
) {
    let mut retry = BACKOFF;
    let mut outage = Outage::begin(shared.clock.instant());
    let mut search = Search::default();
    loop {
        let own = addresses.borrow_and_update().clone();
        let address = search.next(shared, &own);
        let error = match dial(shared, node, &address).await {
            Ok((state, running)) => {
                let since = shared.clock.instant();
                outage.end(since, node);
                states.send_replace(state);
                // A new address of the peer ends the link, unless it already leads there.
                let reason = tokio::select! {
                    biased;
                    reason = running => reason,
                    _ = addresses.wait_for(|new| *new != own && *new != address) => "its address changed".to_owned(),
                };
                (outage, search) = (Outage::begin(shared.clock.instant()), Search::default());
                tracing::info!(%node, address, reason, "the connection to a node was lost");
                if since.elapsed() >= GOOD_LINK {
                    retry = BACKOFF;
                    states.send_replace(State::Dialing);
                    continue;
                }
                PeerError::unreachable(&address, reason)
            }
            Err(error) => error,
        };
        search.note(&error);
        tracing::debug!(%node, %error, "a node cannot be reached; trying again");
        if address == own && outage.becomes_long(shared.clock.instant()) {
            warn_of_outage(shared, node, &error);
        }
        states.send_replace(State::Down(error));
        // A new address is tried at once.
        match timeout(retry.next_pause(), addresses.changed()).await {
            Ok(Err(_)) => return,
            Ok(Ok(())) => search = Search::default(),
            Err(_) => {}
        }
    }
}

fn warn_of_outage(shared: &Shared, node: NodeId, error: &PeerError) {
    let seconds = PATIENCE.as_secs();
    match shared.path_to(node).and_then(|path| path.via.first().copied()) {
        Some(relay) => tracing::warn!(
            "node {node} has been reachable only through node {relay} for {seconds} s: {error}; check the network \
             between the two nodes"
        ),
        None => tracing::warn!(
            "node {node} has been unreachable for {seconds} s: {error}; restart it, or replace it if its data is lost"
        ),
    }
}

/// Opens a direct link to an address, and makes sure that `node` answers there.
async fn dial(shared: &Arc<Shared>, node: NodeId, address: &str) -> Result<(State, Pin<Box<Running>>), PeerError> {
    let path = Path { address: address.to_owned(), via: Vec::new(), since: shared.clock.instant() };
    let link = relay::dial(shared, node, &path, shared.me()).await?;
    begin(shared, node, link, path).await
}

/// Sends the first request on a new link, and checks that the two nodes may talk to each other.
async fn send_first_request(shared: &Shared, node: NodeId, link: &LinkHandle) -> Result<(), PeerError> {
    let Some(first) = shared.first_request.get() else { return Ok(()) };
    first.check(node, &link.ask(first.request()).await?)
}

/// Starts a link. Returns its state, and the future that has to run as long as the link lasts.
async fn begin(
    shared: &Arc<Shared>,
    node: NodeId,
    link: Link,
    path: Path,
) -> Result<(State, Pin<Box<Running>>), PeerError> {
    shared.heard(node);
    let (on_heard, relay) = (Arc::clone(shared), path.via.first().map(ToString::to_string));
    let address =
        relay.as_ref().map_or_else(|| path.address.clone(), |relay| format!("node {node} through node {relay}"));
    let (handle, running) =
        link::start(link, &address, shared.clock.clone(), shared.sent.clone(), move || on_heard.heard(node));
    let mut running: Pin<Box<Running>> = Box::pin(running);
    tokio::select! {
        biased;
        checked = send_first_request(shared, node, &handle) => checked?,
        reason = &mut running => return Err(PeerError::unreachable(&address, reason)),
    }
    tracing::info!(%node, address = path.address, relay, "connected to a node");
    Ok((State::Up(handle, path), running))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outage_is_reported_once_and_only_if_it_is_long() {
        let start = crate::clock::Clock::system().instant();
        let mut outage = Outage::begin(start);
        let told = (0..120).filter(|second| outage.becomes_long(start + Duration::from_secs(*second)));
        assert_eq!(told.collect::<Vec<_>>(), [PATIENCE.as_secs()]);
    }
}
