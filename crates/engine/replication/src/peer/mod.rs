//! Communication between nodes: the links, and the messages on them.
//!
//! Owns: the interface to the network ([`Transport`]), the greeting of a connection, one link from this node to each
//! other node with its reconnects, the requests in flight on it, and the time of the last message from each node.
//! Never: interprets a Raft message (`raft::wire` does), or decides which nodes belong to the cluster.
//!
//! ```text
//!   raft::network ──► Peers ──► dialer ──► link ──► Transport ─ ─ ─► Transport ──► serve ──► raft::raft_groups
//!   ask           ──►           (one a peer)    urgent │ bulk                             └─► ControlService
//! ```
//!
//! - A link carries requests from the node that dialed, and the replies back to it. Two nodes have one link in each
//!   direction.
//! - A link has two lanes, each of which keeps its own order. **Urgent**: heartbeats, votes, control requests, every
//!   reply. **Bulk**: appends and snapshots. So load cannot delay the messages that elections depend on.
//! - Bytes in flight are limited: a budget of the sender covers the unanswered requests of the bulk lane, and a budget
//!   of the receiver covers the requests of all peers.
//! - A link on which nothing arrives for [`SILENCE_MAX`] is closed, and everything in flight on it fails, so a peer
//!   that hangs blocks no caller for longer.
//! - While a node cannot be dialed, its link leads through another node that reaches it (`relay`).

mod contact;
mod dialer;
mod error;
mod first_request;
mod frame;
pub mod grpc;
mod hello;
mod levels;
mod link;
mod memory;
mod message;
mod peers;
mod relay;
mod serve;
#[cfg(test)]
mod tests;
mod traffic;
mod transport;
mod tunnel;
mod writer;

pub use contact::Contact;
pub use error::PeerError;
pub use first_request::FirstRequest;
pub use frame::{Frame, Malformed};
pub(crate) use frame::{FrameReader, FrameWriter};
pub use hello::{Hello, Refusal, Route};
pub use levels::ClusterLevel;
pub(crate) use link::Answer;
pub use memory::{MemoryNetwork, MemoryTransport};
pub use peers::{ControlService, Peers, RaftRequests};
pub use traffic::Traffic;
pub use transport::{Accept, Dialing, Lane, Link, Pipe, Transport};
pub(crate) use writer::Timing;

use std::time::Duration;

/// The interval at which an idle side sends a ping.
const PING_INTERVAL: Duration = Duration::from_millis(400);
/// The time without any received data after which a link is closed.
pub const SILENCE_MAX: Duration = Duration::from_millis(1_600);
const DIAL_TIMEOUT: Duration = Duration::from_millis(1_500);
