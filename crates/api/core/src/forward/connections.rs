//! The connections to the gRPC listeners of other nodes, which are encrypted as those for replication are.
//!
//! Invariants:
//! - A connection gets no more calls than a node serves at once, because further ones would wait behind streams without end.
//! - Its window has room for those of all its streams, so a stream that is not read stops no other.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_broker::peer::Peers;
use highwater_net::Connector;
use highwater_proto::methods;
use highwater_runtime::admission::Holder;
use highwater_types::{ErrorCode, NodeId};
use tonic::transport::{Channel, Endpoint};

use super::Leader;
use super::dial::Dial;
use crate::{ApiError, Result, locked};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// The idle time after which a node is pinged while calls wait for it, and the time it has to answer before the
/// connection is closed.
const KEEPALIVE: Duration = Duration::from_secs(2);
/// The receive window of a connection to another node.
const WINDOW_BYTES: u32 = 1 << 30;
/// The receive window of one stream: enough for a gigabyte per second between neighbouring machines.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
/// The same on the connections of a user with many calls. No budget counts what waits in a window.
const OWN_STREAM_WINDOW_BYTES: u32 = 64 << 10;
const FRAME_BYTES_MAX: u32 = 1 << 20;
/// The maximum number of kinds of connections that are kept. Addresses rarely change, and nodes are few.
const CHANNELS_MAX: usize = 256;
/// The default of `limits.streams_per_connection`.
const CALLS_PER_CONNECTION: usize = 256;

/// The purpose of a connection to another node. Separate connections keep batches that wait for memory from blocking
/// other calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Traffic {
    /// Batches to store.
    Batches,
    /// All other calls.
    Other,
}

impl Traffic {
    pub(super) fn of_stream(path: &str) -> Self {
        if path == methods::PRODUCE_STREAM.path() { Self::Batches } else { Self::Other }
    }
}

/// A node, its address, a purpose, and the user if the connections are only for one.
type Kind = (NodeId, String, Traffic, Option<Holder>);

#[derive(Debug)]
pub(super) struct Connections {
    connector: Connector,
    peers: Peers,
    open: Mutex<BTreeMap<Kind, Pool>>,
}

#[derive(Debug, Default)]
struct Pool {
    is_relayed: bool,
    /// Each call holds a reference to its connection.
    channels: Vec<Arc<Channel>>,
}

fn calls_on(channel: &Arc<Channel>) -> usize {
    Arc::strong_count(channel) - 1
}

impl Connections {
    pub(super) fn new(connector: Connector, peers: Peers) -> Self {
        Self { connector, peers, open: Mutex::default() }
    }

    /// Returns a connection with room for a call, which keeps the result until it ends. It opens on first use.
    pub(super) fn for_call(&self, leader: &Leader, traffic: Traffic, owner: Option<Holder>) -> Result<Arc<Channel>> {
        // A call on a connection that has broken silently would wait for seconds, and then have an unknown outcome.
        if !self.peers.is_connected(leader.node) {
            return Err(leader.unavailable("cannot be reached from this node"));
        }
        let window = if owner.is_some() { OWN_STREAM_WINDOW_BYTES } else { STREAM_WINDOW_BYTES };
        let kind = (leader.node, leader.address.clone(), traffic, owner);
        let is_relayed = self.peers.is_relayed(leader.node);
        let mut open = locked(&self.open);
        let mut known =
            open.get(&kind).filter(|pool| pool.is_relayed == is_relayed).into_iter().flat_map(|pool| &pool.channels);
        if let Some(channel) = known.find(|channel| calls_on(channel) < CALLS_PER_CONNECTION) {
            return Ok(Arc::clone(channel));
        }
        let mut channels = open.remove(&kind).filter(|pool| pool.is_relayed == is_relayed).unwrap_or_default().channels;
        let is_crowded = open.len() >= CHANNELS_MAX;
        open.retain(|(.., owner), pool| {
            (!is_crowded && (owner.is_none() || *owner == kind.3))
                || pool.channels.iter().any(|channel| calls_on(channel) > 0)
        });
        let channel = Arc::new(self.connect(leader, window)?);
        channels.push(Arc::clone(&channel));
        open.insert(kind, Pool { is_relayed, channels });
        Ok(channel)
    }

    fn connect(&self, leader: &Leader, window: u32) -> Result<Channel> {
        let address = &leader.address;
        let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(|error| {
            ApiError::new(ErrorCode::LeaderUnavailable, format!("invalid node address {address:?}: {error}"))
        })?;
        let channel = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .initial_stream_window_size(window)
            .initial_connection_window_size(WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .connect_with_connector_lazy(Dial {
                connector: self.connector.clone(),
                peers: self.peers.clone(),
                node: leader.node,
            });
        Ok(channel)
    }
}
