//! A client's connection to a virtual host, and the list of a node's connections with their consumers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};

use futures_util::future::{BoxFuture, OptionFuture};
use highwater_api_core::{ApiError, Budget, locked};
use highwater_api_relay::blocking::Blocking;
use highwater_routing::extensions::REPLY_TO;
use highwater_routing::misuse::Misuse;
use highwater_routing::refusal::{Refusal, RefusalKind};
use highwater_routing::topology::ConnectionId;
use highwater_runtime::admission::BytePermit;
use highwater_types::{Operation, Timestamp};
use tokio::sync::Notify;

use super::{Channel, Result};
use crate::AmqpService;
use crate::virtual_host::VirtualHost;

/// The most consumers of a connection.
const CONSUMERS_MAX: usize = 20_000;

/// What is known about the client of a connection.
#[derive(Clone, Debug, Default)]
pub struct Peer {
    pub address: Option<SocketAddr>,
    /// The address at which it has reached the node.
    pub local_address: Option<SocketAddr>,
    /// The name with which it has logged in, which a cluster without users does not check.
    pub claimed_user: Option<String>,
    /// The name that it gives the connection; may be empty.
    pub name: String,
    /// Its library; may be empty.
    pub product: String,
    /// True if it uses TLS.
    pub is_encrypted: bool,
    /// Its container id, if it speaks AMQP 1.0.
    pub container: Option<String>,
}

/// An open connection.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    pub id: ConnectionId,
    /// Its client.
    pub peer: Peer,
    /// The user, if the cluster has users.
    pub user: Option<String>,
    /// The virtual host.
    pub vhost: Arc<str>,
    /// The time at which it was opened.
    pub since: Timestamp,
    pub channels: Vec<Arc<ChannelInfo>>,
    pub consumers: Vec<ConsumerInfo>,
    /// Whether its publishers are held back.
    pub blocking: Blocking,
    /// True if it must be the only one of its container, and some node could not be asked.
    pub(super) may_have_namesake: bool,
}

/// An open channel, which keeps these values current.
#[derive(Debug, Default)]
pub struct ChannelInfo {
    pub number: u16,
    /// The most unacked messages of each consumer, and of all together; 0 means no limit.
    pub prefetch: AtomicU16,
    pub shared_prefetch: AtomicU16,
    pub has_confirms: AtomicBool,
    pub is_transactional: AtomicBool,
    pub unacked: AtomicUsize,
    pub unconfirmed: AtomicUsize,
}

/// A running consumer.
#[derive(Clone, Debug)]
pub struct ConsumerInfo {
    pub channel: u16,
    /// Its name within the channel.
    pub tag: Arc<str>,
    pub queue: String,
    /// The most unacked messages; 0 means no limit.
    pub prefetch: u16,
    /// False if a message counts as acked when it is sent.
    pub needs_ack: bool,
    /// True if the queue may have no other consumer.
    pub is_exclusive: bool,
    /// The messages that its client has not settled.
    pub unacked: Arc<AtomicU64>,
    /// Its priority and its timeout, if it has named them.
    pub arguments: Vec<(&'static str, i64)>,
}

/// The connections of this node.
#[derive(Debug, Default)]
pub(super) struct Connections {
    pub(super) open: Mutex<BTreeMap<ConnectionId, ConnectionInfo>>,
    last_closed: Notify,
}

/// A connection. Cheap to clone; its exclusive queues are deleted with the last clone.
#[derive(Clone, Debug)]
pub struct Connection(Arc<Open>);

#[derive(Debug)]
struct Open {
    id: ConnectionId,
    vhost: VirtualHost,
    /// Names the client in the history of dead letters.
    client: String,
    claimed_user: Option<String>,
}

impl VirtualHost {
    /// Opens a connection, which can own exclusive queues.
    pub fn connect(mut self, peer: Peer) -> Connection {
        let id = self.begin_connection();
        let address = peer.address.map_or_else(|| "a local client".to_owned(), |address| address.to_string());
        let client = if peer.name.is_empty() { address } else { format!("{address} ({:.100})", peer.name) };
        if let Some(notes) = &self.service.identity().notes {
            notes.note_name(if peer.name.is_empty() { &peer.product } else { &peer.name });
        }
        let user = self.service.login().name().map(str::to_owned);
        let since = self.service.clock.now();
        let claimed_user = peer.claimed_user.clone();
        let info = ConnectionInfo {
            id,
            peer,
            user,
            vhost: self.name().into(),
            since,
            channels: Vec::new(),
            consumers: Vec::new(),
            blocking: Blocking::default(),
            may_have_namesake: false,
        };
        locked(&self.service.state().messaging.connections.open).insert(id, info);
        Connection(Arc::new(Open { id, vhost: self, client, claimed_user }))
    }
}

impl Connection {
    pub fn virtual_host(&self) -> &VirtualHost {
        &self.0.vhost
    }

    /// Returns the state that tells whether its publishers are held back.
    pub fn blocking(&self) -> Blocking {
        self.with_info(|info| info.blocking.clone()).unwrap_or_default()
    }

    /// Returns the time of the node.
    pub fn now(&self) -> Timestamp {
        self.0.vhost.service.clock.now()
    }

    /// Opens a channel.
    ///
    /// # Errors
    /// When the node has no room for it.
    pub fn open_channel(&self, number: u16) -> Result<Channel> {
        let place = self.take_place()?;
        let channel = Arc::new(ChannelInfo { number, ..ChannelInfo::default() });
        self.with_info(|info| info.channels.push(Arc::clone(&channel)));
        Ok(Channel::new(self.clone(), channel, self.0.client.clone(), place))
    }

    /// Returns the name under which the client has messages.
    pub(super) fn client(&self) -> &str {
        &self.0.client
    }

    pub(super) fn claimed_user(&self) -> Option<&str> {
        self.0.claimed_user.as_deref()
    }

    /// Takes the place of a channel or a consumer.
    pub(super) fn take_place(&self) -> Result<BytePermit> {
        let places = self.0.vhost.service.budget(Budget::Channels);
        places.try_acquire(1).ok_or_else(|| {
            let max = places.total();
            let text = format!("reached maximum ({max}) of channels and consumers on this node; close unused ones");
            Refusal::new(RefusalKind::NotAllowed, text)
        })
    }

    /// Resolves when the connection has to be closed: its virtual host, its login or the permission of one of its consumers
    /// is gone, the node is cut off from its cluster, its container id was not free, or an administrator closes it.
    pub fn ended(&self) -> BoxFuture<'static, Refusal> {
        let vhost = self.0.vhost.clone();
        let id = self.0.id;
        let connection = self.clone();
        Box::pin(async move {
            let closing = vhost.service.identity().notes.as_ref().map(|notes| notes.closing.cancelled());
            let error = tokio::select! {
                Some(()) = OptionFuture::from(closing) => {
                    return Refusal::new(RefusalKind::Unavailable, "an administrator has closed the connection");
                }
                error = vhost.service.until_withdrawn() => error,
                error = vhost.service.until_isolated() => error,
                refusal = until_refused(&vhost, id) => return refusal,
                Some(refusal) = Box::pin(async move { connection.until_namesake().await }) => return refusal,
            };
            Refusal::new(RefusalKind::Unavailable, error.message)
        })
    }

    /// Returns whether the client may read the queues of the consumers of a channel.
    pub(super) fn may_consume(&self, channel: u16) -> bool {
        let service = &self.0.vhost.service;
        service.has_valid_login(&service.router.image())
            && refused_consumer(&self.0.vhost, self.0.id, |consumer| consumer.channel == channel).is_none()
    }

    /// Deletes the exclusive queues of the connection.
    pub fn close(self) -> BoxFuture<'static, ()> {
        Box::pin(async move { self.0.vhost.service.topology().drop_queues_of(self.0.id).await })
    }

    pub(super) fn add_consumer(&self, consumer: ConsumerInfo) -> Result<()> {
        let added =
            self.with_info(|info| (info.consumers.len() < CONSUMERS_MAX).then(|| info.consumers.push(consumer)));
        Ok(added.flatten().ok_or(Misuse::TooManyConsumers(CONSUMERS_MAX))?)
    }

    pub(super) fn with_info<T>(&self, change: impl FnOnce(&mut ConnectionInfo) -> T) -> Option<T> {
        locked(&self.0.vhost.service.state().messaging.connections.open).get_mut(&self.0.id).map(change)
    }
}

/// Resolves when the virtual host is deleted, or the client may no longer read the queue of one of its consumers.
async fn until_refused(vhost: &VirtualHost, id: ConnectionId) -> Refusal {
    let service = &vhost.service;
    let mut images = service.controller.image();
    while service.router.image().topology().has_vhost(vhost.name()) {
        if let Some(refusal) = refused_consumer(vhost, id, |_| true) {
            return refusal;
        }
        if images.changed().await.is_err() {
            return ApiError::shutting_down().into();
        }
    }
    Misuse::DeletedVhost(vhost.name()).into()
}

impl Drop for Open {
    fn drop(&mut self) {
        let service = self.vhost.service.clone();
        let id = self.id;
        self.vhost.service.shutdown.spawn(async move { service.topology().drop_queues_of(id).await });
        let connections = &self.vhost.service.state().messaging.connections;
        let mut open = locked(&connections.open);
        open.remove(&id);
        if open.is_empty() && self.vhost.service.shutdown.is_requested() {
            connections.last_closed.notify_waiters();
        }
    }
}

impl AmqpService {
    /// Returns the connections of this node, regardless of permissions.
    pub(crate) fn local_connections(&self) -> Vec<ConnectionInfo> {
        locked(&self.state().messaging.connections.open).values().cloned().collect()
    }

    /// Resolves when the node stops and its last connection is closed. Until then, closing channels need hosts and relays.
    pub(crate) async fn until_drained(&self) {
        self.shutdown.requested().await;
        let closed = self.state().messaging.connections.last_closed.notified();
        if !locked(&self.state().messaging.connections.open).is_empty() {
            closed.await;
        }
    }
}

/// Returns the refusal for one of these consumers of a connection, if its client may no longer read its queue.
fn refused_consumer(
    vhost: &VirtualHost,
    id: ConnectionId,
    is_checked: impl Fn(&ConsumerInfo) -> bool,
) -> Option<Refusal> {
    let service = &vhost.service;
    let open = locked(&service.state().messaging.connections.open);
    let consumers = &open.get(&id).filter(|info| info.user.is_some())?.consumers;
    let checked = consumers.iter().filter(|consumer| is_checked(consumer) && consumer.queue != REPLY_TO);
    let queues: Vec<String> = checked.map(|consumer| consumer.queue.clone()).collect();
    drop(open);
    for queue in &queues {
        let exists = service.router.image().topology().queue(vhost.name(), queue).is_some();
        if exists
            && let Err(refusal) = vhost.queue_for("consume", Operation::Read, queue)
            && refusal.kind == RefusalKind::AccessRefused
        {
            return Some(refusal);
        }
    }
    None
}
