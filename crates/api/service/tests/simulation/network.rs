//! The simulated network: the messages in flight between machines, their delays, and the cut connections.
//!
//! The network does nothing by itself: the world delivers the messages that are due, millisecond by millisecond.
//! Machine 0 stands for all clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use highwater_tests::Dice;
use tokio::sync::{mpsc, oneshot};

use crate::front::{Call, Request, Response};

/// The number of a machine: 0 for the clients, the following numbers for the nodes.
pub type Machine = usize;
pub const CLIENTS: Machine = 0;

/// The time that a client waits for an answer.
const CLIENT_TIMEOUT: Duration = Duration::from_secs(4);

/// The network. Cheap to clone; clones share state.
#[derive(Clone)]
pub struct Network(Arc<Mutex<State>>);

pub struct State {
    pub now: u64,
    pub dice: Dice,
    /// The cut connections, as pairs of sender and receiver.
    pub cuts: BTreeSet<(Machine, Machine)>,
    /// The pairs of which the first cannot open connections to the second, as behind a firewall. Those that it has opened
    /// stand still; connections in the other direction work.
    pub blocked: BTreeSet<(Machine, Machine)>,
    /// The longest delay of a message, in milliseconds.
    pub delay_max: u64,
    /// The percentage of client messages that are lost.
    pub lost_percent: u64,
    /// The number of client messages lost so far.
    pub lost: u64,
    listeners: BTreeMap<Machine, mpsc::Sender<Call>>,
    in_flight: BTreeMap<(u64, u64), Message>,
    sent: u64,
    /// The arrival time of each client's newest message to a node, because the messages of a client stay in order.
    last_of: BTreeMap<(u32, Machine), u64>,
    /// When a message of a client to a node was last lost. That ends the connection, with all that was sent behind it.
    broken_at: BTreeMap<(u32, Machine), u64>,
    pub peers: crate::peers::Links,
}

enum Message {
    Call { client: u32, to: Machine, sent_at: u64, call: Call },
    Reply { from: Machine, reply: oneshot::Sender<Response>, response: Response },
}

impl Network {
    pub fn new(dice: Dice) -> Self {
        Self(Arc::new(Mutex::new(State {
            now: 0,
            dice,
            cuts: BTreeSet::new(),
            blocked: BTreeSet::new(),
            delay_max: 2,
            lost_percent: 0,
            lost: 0,
            listeners: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            sent: 0,
            last_of: BTreeMap::new(),
            broken_at: BTreeMap::new(),
            peers: crate::peers::Links::default(),
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// Sets or removes the channel on which a node accepts the calls of clients.
    pub fn set_listener(&self, node: Machine, listener: Option<mpsc::Sender<Call>>) {
        let mut state = self.state();
        match listener {
            Some(listener) => drop(state.listeners.insert(node, listener)),
            None => drop(state.listeners.remove(&node)),
        }
    }

    /// Sends a client's request at once; resolves with the answer, or with `None` if none arrived in time.
    pub fn call(&self, client: u32, to: Machine, request: Request) -> impl Future<Output = Option<Response>> + use<> {
        let (reply, answer) = oneshot::channel();
        let mut state = self.state();
        let earliest = state.last_of.get(&(client, to)).copied().unwrap_or(0);
        let at = (state.now + state.delay()).max(earliest);
        state.last_of.insert((client, to), at);
        let sent_at = state.now;
        state.send(at, Message::Call { client, to, sent_at, call: Call { request, reply } });
        drop(state);
        let network = self.clone();
        async move {
            let answered = async {
                let response = answer.await.ok()?;
                // The way back of the answer.
                let (reply, arrived) = oneshot::channel();
                {
                    let mut state = network.state();
                    let at = state.now + state.delay();
                    state.send(at, Message::Reply { from: to, reply, response });
                }
                arrived.await.ok()
            };
            tokio::time::timeout(CLIENT_TIMEOUT, answered).await.ok().flatten()
        }
    }

    /// Delivers the messages that arrive in this millisecond.
    pub fn deliver(&self, now: u64) {
        let mut state = self.state();
        state.now = now;
        while let Some(first) = state.in_flight.first_entry().filter(|first| first.key().0 <= now) {
            let message = first.remove();
            state.arrive(message);
        }
        crate::peers::deliver(&mut state);
    }
}

impl State {
    /// Restores all connections, with short delays.
    pub fn heal(&mut self) {
        self.connect_all();
        self.delay_max = 2;
        self.lost_percent = 0;
    }

    pub fn connect_all(&mut self) {
        self.cuts.clear();
        self.blocked.clear();
    }

    pub fn delay(&mut self) -> u64 {
        // Most messages are fast, as in real networks.
        if self.dice.percent(80) { 1 } else { self.dice.between(1..=self.delay_max) }
    }

    pub fn is_cut(&self, from: Machine, to: Machine) -> bool {
        self.cuts.contains(&(from, to))
    }

    fn send(&mut self, at: u64, message: Message) {
        self.sent += 1;
        self.in_flight.insert((at, self.sent), message);
    }

    fn arrive(&mut self, message: Message) {
        let (from, to) = match &message {
            Message::Call { to, .. } => (CLIENTS, *to),
            Message::Reply { from, .. } => (*from, CLIENTS),
        };
        let is_lost = self.lost_percent > 0 && self.dice.percent(self.lost_percent);
        let is_behind_a_lost_one = match &message {
            Message::Call { client, to, sent_at, .. } => {
                self.broken_at.get(&(*client, *to)).is_some_and(|broken_at| sent_at <= broken_at)
            }
            Message::Reply { .. } => false,
        };
        if is_lost || is_behind_a_lost_one || self.is_cut(from, to) {
            self.lost += 1;
            if let Message::Call { client, to, .. } = message {
                self.broken_at.insert((client, to), self.now);
            }
            return;
        }
        match message {
            // If the node's channel is closed or full, the call is lost, and the client waits for its timeout.
            Message::Call { to, call, .. } => {
                if let Some(listener) = self.listeners.get(&to) {
                    let _closed_or_full = listener.try_send(call);
                }
            }
            Message::Reply { reply, response, .. } => {
                let _client_gave_up = reply.send(response);
            }
        }
    }
}
