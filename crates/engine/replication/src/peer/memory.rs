//! A network in memory: several nodes in one process, and links that a test can cut and break.
//!
//! A cut link keeps its frames until it is healed or given up, like TCP.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::sync::{Arc, Mutex};

use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::error::PeerError;
use super::frame::Frame;
use super::hello::{self, Hello, Refusal};
use super::transport::{Accept, Dialing, Link, Pipe, Transport};
use crate::clock::Clock;
use crate::sync::lock;

/// The maximum number of frames in transit on one lane of one link.
const IN_TRANSIT_MAX: usize = 64;

type Cuts = BTreeSet<(String, String)>;

/// A network in memory. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct MemoryNetwork(Arc<Inner>);

struct Inner {
    clock: Clock,
    /// The pairs of sender and receiver between which nothing travels.
    cuts: watch::Sender<Cuts>,
    places: Mutex<BTreeMap<String, Place>>,
}

#[derive(Default)]
struct Place {
    listener: Option<Arc<dyn Accept>>,
    /// Cancelled to break every connection from and to this address.
    life: CancellationToken,
}

impl MemoryNetwork {
    pub fn new(clock: Clock) -> Self {
        let (cuts, _) = watch::channel(Cuts::new());
        Self(Arc::new(Inner { clock, cuts, places: Mutex::default() }))
    }

    /// Returns the transport of the node at `address`.
    pub fn transport(&self, address: &str) -> MemoryTransport {
        MemoryTransport { network: self.clone(), address: address.to_owned() }
    }

    /// Makes the node at `address` reachable.
    pub fn listen(&self, address: &str, accept: Arc<dyn Accept>) {
        self.places().entry(address.to_owned()).or_default().listener = Some(accept);
    }

    /// Removes the node at `address`: its connections break at once, and new ones are refused.
    pub fn vanish(&self, address: &str) {
        if let Some(place) = self.places().remove(address) {
            place.life.cancel();
        }
    }

    /// Cuts the network between two nodes in both directions. Neither of them gets an error.
    pub fn cut(&self, one: &str, other: &str) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Cuts the network in one direction.
    pub fn cut_one_way(&self, from: &str, to: &str) {
        self.0.cuts.send_modify(|cuts| {
            cuts.insert((from.to_owned(), to.to_owned()));
        });
    }

    /// Heals the network between two nodes. Frames that were held back arrive, too.
    pub fn heal(&self, one: &str, other: &str) {
        self.0.cuts.send_modify(|cuts| {
            cuts.retain(|(from, to)| !((from == one && to == other) || (from == other && to == one)));
        });
    }

    /// Heals the whole network.
    pub fn heal_all(&self) {
        self.0.cuts.send_modify(BTreeSet::clear);
    }

    fn places(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Place>> {
        lock(&self.0.places)
    }

    async fn until_open(&self, from: &str, to: &str) {
        let is_open = |cuts: &Cuts| cuts.is_empty() || !cuts.contains(&(from.to_owned(), to.to_owned()));
        let mut cuts = self.0.cuts.subscribe();
        // `self` holds the sender, so the channel cannot close.
        let _ = cuts.wait_for(is_open).await;
    }

    async fn dial(self, from: String, to: String, ours: Hello) -> Result<Link, PeerError> {
        self.until_open(&from, &to).await;
        self.until_open(&to, &from).await;
        let (listener, lives) = {
            let mut places = self.places();
            let listener = places.get(&to).and_then(|place| place.listener.clone());
            let mut life = |address: &str| places.entry(address.to_owned()).or_default().life.clone();
            (listener, [life(&from), life(&to)])
        };
        let listener = listener.ok_or_else(|| PeerError::unreachable(&to, "nobody listens there"))?;
        // Encoded and decoded, as on a real network.
        let greeted = hello::decode(hello::encode(&ours), Some(&hello::introduce(&ours)));
        let greeted = greeted.and_then(|ours| listener.greet(&ours));
        let theirs =
            greeted.map_err(|refusal| PeerError::refused(&to, Refusal::Theirs { words: refusal.to_string() }))?;
        let lane = || {
            let (to_there, there) = self.wire(&from, &to, &lives);
            let (to_here, here) = self.wire(&to, &from, &lives);
            (Pipe { to_peer: to_there, from_peer: here }, Pipe { to_peer: to_here, from_peer: there })
        };
        let ((urgent, their_urgent), (bulk, their_bulk)) = (lane(), lane());
        listener.accept(Link { theirs: ours, urgent: their_urgent, bulk: their_bulk });
        Ok(Link { theirs, urgent, bulk })
    }

    fn wire(
        &self,
        from: &str,
        to: &str,
        lives: &[CancellationToken; 2],
    ) -> (mpsc::Sender<Frame>, mpsc::Receiver<Result<Frame, String>>) {
        let (entrance, frames) = mpsc::channel(1);
        let (arriving, exit) = mpsc::channel(1);
        let (from, to) = (from.to_owned(), to.to_owned());
        let wire = Wire { network: self.clone(), from, to, in_transit: VecDeque::new() };
        let [one, other] = lives.clone();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = one.cancelled() => {}
                () = other.cancelled() => {}
                () = wire.run(frames, arriving) => {}
            }
        });
        (entrance, exit)
    }
}

/// One direction of one lane of one link.
struct Wire {
    network: MemoryNetwork,
    from: String,
    to: String,
    /// The frames that are on their way, and when each was sent.
    in_transit: VecDeque<(Instant, Frame)>,
}

impl Wire {
    async fn run(mut self, mut frames: mpsc::Receiver<Frame>, arriving: mpsc::Sender<Result<Frame, String>>) {
        let mut is_open = true;
        while is_open || !self.in_transit.is_empty() {
            tokio::select! {
                biased;
                () = arriving.closed() => {
                    // The end of the receiver has to travel back first.
                    self.network.until_open(&self.to, &self.from).await;
                    return;
                }
                room = self.arrival(&arriving), if !self.in_transit.is_empty() => match (room, self.in_transit.pop_front()) {
                    (Some(room), Some((_, frame))) => room.send(Ok(frame)),
                    _ => return,
                },
                frame = frames.recv(), if is_open && self.in_transit.len() < IN_TRANSIT_MAX => match frame {
                    Some(frame) => self.in_transit.push_back((self.network.0.clock.instant(), frame)),
                    None => is_open = false,
                },
            }
        }
        // The end of the lane travels like any frame.
        self.network.until_open(&self.from, &self.to).await;
    }

    /// Waits until the first frame has arrived, and reserves a place for it. It takes up to a millisecond, the resolution
    /// of tokio's timers.
    async fn arrival<'a>(
        &self,
        arriving: &'a mpsc::Sender<Result<Frame, String>>,
    ) -> Option<mpsc::Permit<'a, Result<Frame, String>>> {
        let (sent_at, _) = self.in_transit.front()?;
        sleep_until(*sent_at).await;
        self.network.until_open(&self.from, &self.to).await;
        arriving.reserve().await.ok()
    }
}

/// The transport of one node of a [`MemoryNetwork`].
#[derive(Clone, Debug)]
pub struct MemoryTransport {
    network: MemoryNetwork,
    address: String,
}

impl Transport for MemoryTransport {
    fn dial(&self, address: &str, ours: Hello) -> Dialing {
        Box::pin(self.network.clone().dial(self.address.clone(), address.to_owned(), ours))
    }
}

impl fmt::Debug for MemoryNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let listening: Vec<_> = self.places().keys().cloned().collect();
        f.debug_struct("MemoryNetwork").field("places", &listening).finish_non_exhaustive()
    }
}
