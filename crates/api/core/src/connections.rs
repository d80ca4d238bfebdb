//! The connections of all protocols: who is connected, what they consume, and closing one.
//!
//! The listener registers each connection. Its user, its name and its workers are noted on the paths that every front takes,
//! so a new front is listed without code of its own.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};
use std::time::Duration;

use highwater_metadata::Access;
use highwater_net::{Stream, Traffic};
use highwater_notation::shown::printable;
use highwater_proto::{methods, v1};
use highwater_types::{FeatureLevel, NodeId, Operation, Timestamp, TopicId, TopicName};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::error::unknown;
use crate::forward::Leader;
use crate::login::Login;
use crate::service::Shared;
use crate::{Result, Service, forward, locked};

const NODE_TIMEOUT: Duration = Duration::from_secs(3);
const RATE_INTERVAL: Duration = Duration::from_millis(500);
/// The time that a front gets to tell its client that the connection is closed.
const CLOSE_DELAY: Duration = Duration::from_millis(250);
/// An id has twelve hexadecimal digits.
const NUMBER_MASK: u64 = (1 << 48) - 1;
const NAME_CHARACTERS_MAX: usize = 200;
/// A connection remembers so many workers that poll, each of which counts as connected for this long.
const POLLERS_MAX: usize = 32;
const POLLER_TIMEOUT: Duration = Duration::from_secs(60);
const ENDED_MAX: usize = 256;
/// The usual memory of a connection that no budget counts. Its buffers grow with its traffic.
const IDLE_BYTES: usize = 8 << 10;
const BUSY_BYTES: usize = 64 << 10;

/// What is learnt about a connection while it is served.
#[derive(Debug, Default)]
pub struct Notes {
    user: Mutex<Option<Arc<str>>>,
    name: OnceLock<String>,
    /// Set by a front that shares the port of another one.
    pub protocol: OnceLock<&'static str>,
    is_of_node: AtomicBool,
    /// The sum of its [`ConnectionMemory`].
    held_bytes: AtomicUsize,
    /// The lowest number of replicas among the topics that it has changed as streams.
    replicas_min: Mutex<Option<u32>>,
    streams: Mutex<Vec<Weak<Work>>>,
    polls: Mutex<VecDeque<(Work, Instant)>>,
    pub closing: CancellationToken,
    /// Ends the connection without a word from its front.
    pub(crate) aborting: CancellationToken,
}

/// Memory that a connection holds and no budget counts, such as that of the many calls which it carries at once.
#[derive(Debug)]
pub struct ConnectionMemory {
    notes: Option<Arc<Notes>>,
    bytes: usize,
}

impl ConnectionMemory {
    pub fn new(notes: Option<Arc<Notes>>, bytes: usize) -> Self {
        let mut memory = Self { notes, bytes: 0 };
        memory.set(bytes);
        memory
    }

    /// Replaces the amount.
    pub fn set(&mut self, bytes: usize) {
        let Some(notes) = &self.notes else { return };
        if bytes > self.bytes {
            notes.held_bytes.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else if bytes < self.bytes {
            notes.held_bytes.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }
}

impl Drop for ConnectionMemory {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// A worker of a queue. That of a stream is listed for as long as this is kept.
#[derive(Debug, PartialEq, Eq)]
pub struct Work {
    /// `None` for all topics of a share group.
    topic: Option<TopicId>,
    group: String,
    name: String,
}

#[derive(Debug)]
struct Open {
    notes: Arc<Notes>,
    protocol: &'static str,
    peer: SocketAddr,
    is_encrypted: bool,
    since: Timestamp,
    traffic: Arc<Traffic>,
}

/// The connections of this node, by a random number: a restarted node must not give an id to another client.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(Arc<Mutex<Lists>>);

#[derive(Debug, Default)]
struct Lists {
    open: BTreeMap<u64, Arc<Open>>,
    /// The last connection that has ended for each worker that polls. Its leases outlive it, so a worker that hangs would
    /// otherwise have no address.
    ended: VecDeque<(Work, Arc<Open>)>,
    /// Connections whose calls had not ended with them. Until they have, their memory must not be blamed on another user.
    lingering: Vec<Arc<Notes>>,
}

/// Keeps a connection in the list.
#[derive(Debug)]
pub struct Registration {
    connections: Connections,
    number: u64,
    notes: Arc<Notes>,
}

impl Registration {
    /// Resolves when an administrator has closed the connection, and its front has had time to say so, or at once when the
    /// node needs its memory.
    pub async fn closed(&self) {
        let closed = async {
            self.notes.closing.cancelled().await;
            sleep(CLOSE_DELAY).await;
        };
        self.notes.aborting.run_until_cancelled(closed).await;
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut lists = locked(&self.connections.0);
        let removed = lists.open.remove(&self.number);
        let Some(open) = removed.filter(|it| !it.notes.is_of_node.load(Ordering::Relaxed)) else { return };
        if open.notes.held_bytes() > 0 {
            if lists.lingering.len() == lists.lingering.capacity() {
                lists.lingering.retain(|notes| notes.held_bytes() > 0);
            }
            lists.lingering.push(Arc::clone(&open.notes));
        }
        for (work, _) in locked(&open.notes.polls).drain(..) {
            lists.ended.retain(|(other, _)| *other != work);
            lists.ended.truncate(ENDED_MAX - 1);
            lists.ended.push_front((work, Arc::clone(&open)));
        }
    }
}

impl Connections {
    /// Returns the connections that hold memory, apart from those of other nodes, each with an estimate of it.
    pub(crate) fn clients(&self) -> Vec<(Arc<Notes>, usize)> {
        let mut lists = locked(&self.0);
        lists.lingering.retain(|notes| notes.held_bytes() > 0);
        let mut clients: Vec<_> = lists.lingering.iter().map(|notes| (Arc::clone(notes), notes.held_bytes())).collect();
        for open in lists.open.values().filter(|open| !open.notes.is_of_node.load(Ordering::Relaxed)) {
            let (received, sent) = open.traffic.totals();
            let traffic = usize::try_from(received + sent).unwrap_or(usize::MAX);
            clients.push((Arc::clone(&open.notes), traffic.clamp(IDLE_BYTES, BUSY_BYTES) + open.notes.held_bytes()));
        }
        clients
    }
}

impl Notes {
    pub(crate) fn user(&self) -> Option<Arc<str>> {
        locked(&self.user).clone()
    }

    fn held_bytes(&self) -> usize {
        self.held_bytes.load(Ordering::Relaxed)
    }

    pub fn note_login(&self, login: &Login) {
        self.is_of_node.fetch_or(*login == Login::Node, Ordering::Relaxed);
        *locked(&self.user) = if let Login::User { name, .. } = login { Some(Arc::clone(name)) } else { None };
    }

    /// In a cluster without users, only its requests show that a connection is that of another node.
    pub fn note_forwarding(&self, login: &Login) {
        self.is_of_node.fetch_or(*login == Login::Anonymous, Ordering::Relaxed);
    }

    /// Keeps the first name that the client gives itself.
    pub fn note_name(&self, name: &str) {
        if !name.is_empty() {
            self.name.get_or_init(|| printable(&name.chars().take(NAME_CHARACTERS_MAX).collect::<String>()));
        }
    }

    /// Returns the names of its workers in a queue group, and those of the ones that have stopped polling.
    fn workers(&self, topic: TopicId, group: &str, now: Instant) -> (Vec<String>, Vec<String>) {
        let is_wanted = |work: &Work| work.topic.is_none_or(|its| its == topic) && work.group == group;
        let streams: Vec<_> = locked(&self.streams).iter().filter_map(Weak::upgrade).collect();
        let (mut current, mut former): (Vec<_>, Vec<_>) = Default::default();
        current.extend(streams.iter().filter(|work| is_wanted(work)).map(|work| work.name.clone()));
        for (work, at) in locked(&self.polls).iter().filter(|(work, _)| is_wanted(work)) {
            if now < *at + POLLER_TIMEOUT { &mut current } else { &mut former }.push(work.name.clone());
        }
        current.sort();
        current.dedup();
        former.retain(|name| !current.contains(name));
        (current, former)
    }
}

impl Open {
    /// Leaves out the id, the traffic and the workers.
    fn described(&self, node: u64) -> v1::ClientConnection {
        v1::ClientConnection {
            node,
            protocol: self.notes.protocol.get().copied().unwrap_or(self.protocol).to_owned(),
            user: locked(&self.notes.user).as_deref().map(str::to_owned),
            address: self.peer.to_string(),
            name: self.notes.name.get().cloned().unwrap_or_default(),
            encrypted: self.is_encrypted,
            connected_at_ms: self.since.as_ms(),
            ..Default::default()
        }
    }
}

impl Shared {
    pub fn register(
        &self,
        notes: Arc<Notes>,
        protocol: &'static str,
        stream: &Stream,
        peer: SocketAddr,
    ) -> Registration {
        let number = folded(self.clock.unique_id().into_bytes()) & NUMBER_MASK;
        let is_encrypted = stream.is_encrypted();
        let since = self.clock.now();
        let traffic = stream.traffic();
        locked(&self.connections.0)
            .open
            .insert(number, Arc::new(Open { notes: Arc::clone(&notes), protocol, peer, is_encrypted, since, traffic }));
        Registration { connections: self.connections.clone(), number, notes }
    }
}

impl Service {
    /// Lists a worker with the client's connection for as long as the result is kept.
    pub fn note_worker(&self, topic: Option<TopicId>, group: &str, name: &str) -> Arc<Work> {
        let work = Arc::new(Work { topic, group: group.to_owned(), name: name.to_owned() });
        if let Some(notes) = &self.identity().notes {
            let mut streams = locked(&notes.streams);
            if streams.len() == streams.capacity() {
                streams.retain(|work| work.strong_count() > 0);
            }
            streams.push(Arc::downgrade(&work));
        }
        work
    }

    /// Does the same for a worker that sends single requests.
    pub fn note_poll(&self, topic: TopicId, group: &str, name: &str) {
        let Some(notes) = &self.identity().notes else { return };
        let mut polls = locked(&notes.polls);
        let now = self.clock.instant();
        let known = polls.iter().position(|(it, _)| it.topic == Some(topic) && it.name == name && it.group == group);
        let new = || Work { topic: Some(topic), group: group.to_owned(), name: name.to_owned() };
        let work = known.and_then(|place| polls.remove(place)).map_or_else(new, |(work, _)| work);
        polls.truncate(POLLERS_MAX - 1);
        polls.push_front((work, now));
    }

    /// Notes that the client changes a topic with so many replicas.
    pub fn note_write(&self, replicas: u32) {
        let Some(notes) = &self.identity().notes else { return };
        let mut lowest = locked(&notes.replicas_min);
        *lowest = Some(lowest.map_or(replicas, |earlier| earlier.min(replicas)));
    }

    /// Returns how many replicas beside the leader have confirmed each of the noted writes that was answered.
    pub fn confirming_followers(&self) -> usize {
        let noted = self.identity().notes.as_ref().and_then(|notes| *locked(&notes.replicas_min));
        let replicas = match noted {
            Some(replicas) => replicas as usize,
            None => self.router.image().nodes().count(),
        };
        // A majority is one more than half, and the leader is one of them.
        replicas / 2
    }

    /// Returns whether the client may see the connections of a user.
    pub fn sees_connection(&self, user: Option<&str>) -> bool {
        user == self.login().name() || self.may(&Access::cluster(Operation::Describe))
    }

    /// Lists the connections of all nodes, or those of this one for another node.
    pub async fn list_clients(&self, request: v1::ListClientsRequest) -> Result<v1::ListClientsResponse> {
        let topic = match request.topic.as_str() {
            "" => None,
            name => Some(self.router.topic(&TopicName::new(name)?)?.id),
        };
        let others = self.ask_other_nodes(FeatureLevel::SIXTEEN, methods::LIST_CLIENTS, &request, NODE_TIMEOUT);
        let (mut connections, (answers, mut silent_nodes)) = tokio::join!(self.local_clients(topic, &request), others);
        connections.extend(answers.into_iter().flat_map(|answer| answer.connections));
        connections.retain(|it| self.sees_connection(it.user.as_deref()));
        connections.sort_by_key(|it| (it.node, it.connected_at_ms));
        let image = self.router.image();
        if image.feature_level() < FeatureLevel::SIXTEEN {
            silent_nodes.extend(image.nodes().filter(|it| it.node != self.router.node()).map(|it| it.node.get()));
        }
        Ok(v1::ListClientsResponse { connections, silent_nodes })
    }

    async fn local_clients(
        &self,
        topic: Option<TopicId>,
        request: &v1::ListClientsRequest,
    ) -> Vec<v1::ClientConnection> {
        let open: Vec<_> = locked(&self.connections.0)
            .open
            .iter()
            .map(|(number, it)| (*number, Arc::clone(it), it.traffic.totals()))
            .collect();
        let node = self.router.node().get();
        let started = self.clock.instant();
        if request.with_rates {
            sleep(RATE_INTERVAL).await;
        }
        let now = self.clock.instant();
        let ms = u64::try_from((now - started).as_millis()).unwrap_or(u64::MAX).max(1);
        let rate =
            |before: u64, after: u64| if request.with_rates { (after - before).saturating_mul(1_000) / ms } else { 0 };
        let listed = |(number, it, before): (u64, Arc<Open>, (u64, u64))| {
            let (workers, former_workers) =
                topic.map(|id| it.notes.workers(id, &request.group, now)).unwrap_or_default();
            let is_wanted = topic.is_none() || !workers.is_empty() || !former_workers.is_empty();
            let (received_bytes, sent_bytes) = it.traffic.totals();
            (is_wanted && !it.notes.is_of_node.load(Ordering::Relaxed)).then(|| v1::ClientConnection {
                id: format!("{node}-{number:012x}"),
                received_bytes,
                sent_bytes,
                receive_rate: rate(before.0, received_bytes),
                send_rate: rate(before.1, sent_bytes),
                workers,
                former_workers,
                ..it.described(node)
            })
        };
        let is_wanted = |(work, _): &&(Work, _)| topic.is_some() && work.topic == topic && work.group == request.group;
        let ended = |(work, it): &(Work, Arc<Open>)| v1::ClientConnection {
            former_workers: vec![work.name.clone()],
            ..it.described(node)
        };
        let ended: Vec<_> = locked(&self.connections.0).ended.iter().filter(is_wanted).map(ended).collect();
        open.into_iter().filter_map(listed).chain(ended).collect()
    }

    pub async fn close_client(&self, request: v1::CloseClientRequest) -> Result<v1::CloseClientResponse> {
        let missing = || unknown(format!("there is no connection '{}'; it may have ended already", request.id));
        let parts = request
            .id
            .split_once('-')
            .and_then(|(node, number)| node.parse().ok().zip(u64::from_str_radix(number, 16).ok()));
        let (node, number) = parts.map(|(node, number)| (NodeId::new(node), number)).ok_or_else(missing)?;
        if node == self.router.node() {
            locked(&self.connections.0).open.get(&number).ok_or_else(missing)?.notes.closing.cancel();
            return Ok(v1::CloseClientResponse {});
        }
        self.require(FeatureLevel::SIXTEEN, "closing a connection of another node")?;
        let address =
            self.router.image().node(node).filter(|_| self.may_ask_others()).ok_or_else(missing)?.address.clone();
        let other = Leader { node, address };
        self.nodes().call(&other, forward::Traffic::Other, methods::CLOSE_CLIENT, request.clone(), NODE_TIMEOUT).await
    }
}

/// Returns 64 random bits of a UUID, each of whose halves has some fixed ones.
pub fn folded(uuid: [u8; 16]) -> u64 {
    uuid.as_chunks().0.iter().fold(0, |bits, half| bits ^ u64::from_be_bytes(*half))
}
