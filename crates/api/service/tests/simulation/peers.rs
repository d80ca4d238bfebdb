//! The simulated network between nodes, which implements the transport interface.
//!
//! A link has two lanes, and each lane has a queue of frames with their arrival times for each direction. Frames on a
//! cut direction arrive after the cut, as with TCP when its connection survives. A node that gets no notice of the
//! other side's end notices its silence.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use highwater_broker::peer::{Accept, Dialing, Frame, Hello, Link, PeerError, Pipe, Refusal, Transport};
use tokio::sync::mpsc::error::{TryRecvError, TrySendError};
use tokio::sync::{mpsc, oneshot};

use crate::network::{Machine, Network, State};
use crate::trace::note;

/// The maximum number of frames that wait at either end of a direction.
const FRAMES_MAX: usize = 32;
/// The time that a dial waits for an answer.
const DIAL_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Returns the address of a machine for other nodes.
pub fn address(machine: Machine) -> String {
    format!("node-{machine}:7401")
}

/// The transport of one machine.
pub struct SimTransport {
    pub network: Network,
    pub machine: Machine,
}

/// All links and listeners.
#[derive(Default)]
pub struct Links {
    listeners: BTreeMap<Machine, mpsc::Sender<Knock>>,
    dials: Vec<Dial>,
    answers: Vec<Answer>,
    links: BTreeMap<u64, SimLink>,
    made: u64,
    /// The number of frames that have arrived.
    pub frames: u64,
}

/// A connection request at a listener.
struct Knock {
    link: u64,
    from: Machine,
    theirs: Hello,
}

struct Dial {
    at: u64,
    from: Machine,
    to: Machine,
    ours: Hello,
    reply: oneshot::Sender<Result<Link, PeerError>>,
}

/// The answer to a dial, on its way back.
struct Answer {
    at: u64,
    from: Machine,
    to: Machine,
    reply: oneshot::Sender<Result<Link, PeerError>>,
    result: Result<Link, PeerError>,
}

struct SimLink {
    directions: Vec<Direction>,
    /// Waits for the answer of the dialed machine.
    dialer: Option<(Machine, Machine, oneshot::Sender<Result<Link, PeerError>>)>,
    /// The time at which the remaining side learns that the other is gone; `None` while both exist.
    ends_at: Option<u64>,
    /// True if the other side ended without notice.
    is_silent: bool,
}

/// One direction of one lane.
struct Direction {
    from: Machine,
    to: Machine,
    entrance: mpsc::Receiver<Frame>,
    exit: mpsc::Sender<Result<Frame, String>>,
    in_flight: VecDeque<(u64, Frame)>,
    last_at: u64,
    is_over: bool,
}

impl Transport for SimTransport {
    fn dial(&self, address: &str, ours: Hello) -> Dialing {
        let unreachable =
            |reason: &str| PeerError::Unreachable { address: address.to_owned(), reason: reason.to_owned() };
        let (silent, unknown) = (unreachable("it does not answer"), unreachable("unknown machine"));
        let number = address.strip_prefix("node-").and_then(|rest| rest.split(':').next()?.parse::<Machine>().ok());
        let (network, from) = (self.network.clone(), self.machine);
        Box::pin(async move {
            let Some(to) = number else { return Err(unknown) };
            let (reply, answer) = oneshot::channel();
            {
                let mut state = network.state();
                let at = state.now + state.delay();
                state.peers.dials.push(Dial { at, from, to, ours, reply });
            }
            match tokio::time::timeout(DIAL_TIMEOUT, answer).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) | Err(_) => Err(silent),
            }
        })
    }
}

impl SimTransport {
    /// Accepts links from other machines, in this machine's runtime.
    pub fn listen(&self, accept: Arc<dyn Accept>) {
        let (knock, mut knocks) = mpsc::channel::<Knock>(64);
        self.network.state().peers.listeners.insert(self.machine, knock);
        let (network, machine) = (self.network.clone(), self.machine);
        tokio::spawn(async move {
            while let Some(Knock { link, from, theirs }) = knocks.recv().await {
                let greeted = accept.greet(&theirs);
                note!("machine {machine} is dialed by {from}: {}", if greeted.is_ok() { "welcome" } else { "refused" });
                let taken = network.state().answer(link, greeted, theirs);
                if let Some(taken) = taken {
                    accept.accept(taken);
                }
            }
        });
    }
}

impl State {
    /// Ends the links of a machine that is down. The other sides get a notice or not, at random.
    pub fn machine_is_down(&mut self, machine: Machine) {
        self.peers.listeners.remove(&machine);
        self.peers.dials.retain(|dial| dial.from != machine);
        let is_silent = self.dice.percent(50);
        for link in self.peers.links.values_mut() {
            if link.directions.iter().any(|direction| direction.from == machine) {
                link.is_silent |= is_silent;
            }
        }
    }

    /// Notifies machines that still send to the former life of a machine that is up again.
    pub fn machine_is_up(&mut self, machine: Machine) {
        for link in self.peers.links.values_mut() {
            if link.directions.iter().any(|direction| direction.from == machine) {
                link.is_silent = false;
            }
        }
    }

    /// Delivers the answer of a dialed machine, and creates both ends of the link.
    fn answer(&mut self, number: u64, greeted: Result<Hello, Refusal>, theirs: Hello) -> Option<Link> {
        let (from, to, reply) = self.peers.links.get_mut(&number)?.dialer.take()?;
        let at = self.now + self.delay();
        let (result, taken) = match greeted {
            Ok(hello) => {
                let link = self.peers.links.get_mut(&number)?;
                let mut lane = || {
                    let (to_there, entrance) = mpsc::channel(FRAMES_MAX);
                    let (exit, there) = mpsc::channel(FRAMES_MAX);
                    link.directions.push(Direction::new(from, to, entrance, exit));
                    let (to_here, entrance) = mpsc::channel(FRAMES_MAX);
                    let (exit, here) = mpsc::channel(FRAMES_MAX);
                    link.directions.push(Direction::new(to, from, entrance, exit));
                    (Pipe { to_peer: to_there, from_peer: here }, Pipe { to_peer: to_here, from_peer: there })
                };
                let (urgent, their_urgent) = lane();
                let (bulk, their_bulk) = lane();
                let taken = Link { theirs, urgent: their_urgent, bulk: their_bulk };
                (Ok(Link { theirs: hello, urgent, bulk }), Some(taken))
            }
            Err(refusal) => {
                self.peers.links.remove(&number);
                let refusal = Refusal::Theirs { words: refusal.to_string() };
                (Err(PeerError::Refused { address: address(to), refusal }), None)
            }
        };
        self.peers.answers.push(Answer { at, from: to, to: from, reply, result });
        taken
    }
}

impl Direction {
    fn new(
        from: Machine,
        to: Machine,
        entrance: mpsc::Receiver<Frame>,
        exit: mpsc::Sender<Result<Frame, String>>,
    ) -> Self {
        Self { from, to, entrance, exit, in_flight: VecDeque::new(), last_at: 0, is_over: false }
    }
}

/// Delivers the frames that arrive in this millisecond.
pub fn deliver(state: &mut State) {
    let mut peers = std::mem::take(&mut state.peers);
    dials(state, &mut peers);
    answers(state, &mut peers);
    peers.links.retain(|_, link| step(state, link, &mut peers.frames));
    // Nothing else adds links while the state is locked.
    state.peers = peers;
}

fn dials(state: &State, peers: &mut Links) {
    for dial in std::mem::take(&mut peers.dials) {
        if dial.reply.is_closed() {
            continue;
        }
        if dial.at > state.now || state.is_cut(dial.from, dial.to) || state.blocked.contains(&(dial.from, dial.to)) {
            peers.dials.push(dial);
            continue;
        }
        let Dial { from, to, ours, reply, .. } = dial;
        let Some(listener) = peers.listeners.get(&to) else {
            let refused = PeerError::Unreachable { address: address(to), reason: "connection refused".to_owned() };
            peers.answers.push(Answer { at: state.now + 1, from: to, to: from, reply, result: Err(refused) });
            continue;
        };
        peers.made += 1;
        if listener.try_send(Knock { link: peers.made, from, theirs: ours }).is_ok() {
            let link =
                SimLink { directions: Vec::new(), dialer: Some((from, to, reply)), ends_at: None, is_silent: false };
            peers.links.insert(peers.made, link);
        }
    }
}

fn answers(state: &State, peers: &mut Links) {
    for answer in std::mem::take(&mut peers.answers) {
        if answer.at > state.now || state.is_cut(answer.from, answer.to) {
            if !answer.reply.is_closed() {
                peers.answers.push(answer);
            }
        } else {
            let _gave_up = answer.reply.send(answer.result);
        }
    }
}

/// Runs a link for one millisecond; returns whether it still exists.
fn step(state: &mut State, link: &mut SimLink, frames: &mut u64) -> bool {
    if let Some((_, _, reply)) = &link.dialer {
        return !reply.is_closed();
    }
    // The first direction leads from the machine that dialed.
    let is_blocked = link.directions.first().is_some_and(|first| state.blocked.contains(&(first.from, first.to)));
    let mut gone = None;
    for direction in &mut link.directions {
        while direction.in_flight.len() < FRAMES_MAX {
            match direction.entrance.try_recv() {
                Ok(frame) => {
                    direction.last_at = direction.last_at.max(state.now + state.delay());
                    direction.in_flight.push_back((direction.last_at, frame));
                }
                Err(TryRecvError::Empty) => break,
                Err(TryRecvError::Disconnected) => {
                    direction.is_over = true;
                    gone = Some((direction.from, direction.to));
                    break;
                }
            }
        }
        if direction.exit.is_closed() {
            gone = Some((direction.to, direction.from));
        }
        if is_blocked || state.is_cut(direction.from, direction.to) {
            continue;
        }
        while let Some((_, frame)) = direction.in_flight.pop_front_if(|(at, _)| *at <= state.now) {
            match direction.exit.try_send(Ok(frame)) {
                Ok(()) => *frames += 1,
                Err(TrySendError::Full(Ok(frame))) => {
                    direction.in_flight.push_front((state.now, frame));
                    break;
                }
                Err(_) => break,
            }
        }
    }
    let Some((gone, left)) = gone else { return true };
    // The notice travels like a frame, after those before it.
    let last = link
        .directions
        .iter()
        .filter(|direction| direction.from == gone)
        .map(|direction| direction.last_at)
        .max()
        .unwrap_or(0);
    let ends_at = match link.ends_at {
        Some(ends_at) => ends_at,
        None => {
            let ends_at = (state.now + state.delay()).max(last);
            link.ends_at = Some(ends_at);
            ends_at
        }
    };
    link.is_silent || is_blocked || state.is_cut(gone, left) || state.now < ends_at
}
