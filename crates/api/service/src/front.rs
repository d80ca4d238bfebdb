//! What a front is to the server: a protocol, and a function that serves one connection.
//!
//! The server's listener does everything that all protocols have in common: it accepts connections, limits their number,
//! encrypts them, and closes those that do not log in. A front gets the [`Connection`] after that.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::BoxFuture;
pub use highwater_api_core::protocol::{Listener, Protocol, Resources, Throttling};
use highwater_net::Stream;
use highwater_runtime::admission::BytePermit;
use highwater_runtime::shutdown::Shutdown;
use tonic::codegen::http::request::Parts;
use tonic::codegen::http::{Response, StatusCode};

use crate::{Client, Guest, Session};

/// The server side of one protocol.
pub trait Front: Debug + Send + Sync + 'static {
    /// Returns the properties of the protocol.
    fn protocol(&self) -> &'static Protocol;

    /// Serves a connection until one side ends it. The future is dropped if the connection has to be closed at once.
    fn serve(self: Arc<Self>, connection: Connection) -> BoxFuture<'static, ()>;

    /// Is called once when the node runs, before any client has logged in, and also if the front has no port. `node`
    /// acts for the node itself, for work that no client asks for.
    fn start(self: Arc<Self>, _node: Client) {}

    /// Is called when the server enters a stage.
    fn enter(&self, _stage: Stage) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// A front without a port of its own, whose clients sign each HTTP request. The HTTP front has the connections, checks
/// hosts and origins, and reads the bodies.
pub trait SignedFront: Debug + Send + Sync + 'static {
    /// Returns whether a request is for this front. `path` is its path without the prefix of a proxy.
    fn claims(&self, head: &Parts, path: &str) -> bool;

    /// Returns the id of the access key that the head of a request names, if that key exists.
    fn known_key(&self, guest: &Guest, head: &Parts) -> Option<String>;

    /// Answers a request that needs no login, because its address comes from a message that the node has sent.
    fn answer_link(&self, guest: &Guest, head: &Parts, base_url: &str) -> Option<BoxFuture<'static, Reply>>;

    /// Logs in by the signature of a request, or returns the refusal.
    fn log_in<'a>(&'a self, guest: &'a Guest, head: &'a Parts, body: &'a [u8])
    -> BoxFuture<'a, Result<Session, Reply>>;

    /// Answers a request. `base_url` is the port's address for this client. The future borrows nothing, so that a request
    /// that waits does not keep the buffers that it was read into.
    fn answer(&self, client: Client, head: &Parts, body: &[u8], base_url: String) -> BoxFuture<'static, Reply>;

    /// Puts a refusal by the HTTP front into the form that the client understands.
    fn refusal(&self, head: &Parts, status: StatusCode, text: String) -> Reply;

    /// Does a task of the console as a client of this front would. Returns names and values in the words of its protocol.
    fn manage(
        &self,
        client: Client,
        task: Task,
        base_url: String,
    ) -> BoxFuture<'static, crate::Result<Vec<(String, String)>>>;
}

/// What the console asks of a [`SignedFront`], which has the rules and the names for its queues and topics.
#[derive(Debug)]
pub enum Task {
    /// Returns the attributes of a queue.
    Describe { queue: String },
    /// Creates a queue. `dead_letters` is the target, and the number of receives after which a message goes there.
    Create { queue: String, attributes: Vec<(String, String)>, dead_letters: Option<(String, u32)> },
    /// Creates a topic of SNS.
    CreateTopic { topic: String },
    /// Deletes a topic of SNS with its subscriptions.
    DeleteTopic { topic: String },
    /// Publishes a message to a topic, and returns its id.
    Publish { topic: String, body: String, attributes: Vec<(String, String)>, group: Option<String> },
}

/// The answer of a [`SignedFront`].
#[derive(Debug)]
pub struct Reply {
    /// What the client gets.
    pub response: Response<Bytes>,
    /// The permit for the messages in it, which is held until the client has taken them.
    pub permit: Option<BytePermit>,
}

/// The stage of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The server does not serve clients yet.
    Starting,
    /// The server serves clients.
    Serving,
    /// The node is cut off from its cluster, and refuses clients until it is in contact again.
    Isolated,
    /// The server no longer serves clients.
    Stopping,
}

/// An accepted connection.
#[derive(Debug)]
pub struct Connection {
    /// The bytes in both directions.
    pub stream: Stream,
    /// The other end; `None` on the socket in the data directory, and on a link between nodes.
    pub peer: Option<SocketAddr>,
    /// This end, if the connection has a `peer`.
    pub local: Option<SocketAddr>,
    /// The client before its login.
    pub guest: Guest,
    /// True if clients need a certificate. A monitored port also accepts connections without one.
    pub needs_certificate: bool,
    /// True if the connection is one of the reserve, which is for health checks and metrics only.
    pub is_reserve: bool,
    /// Requested when the front should take no further requests, and close the connection after the running ones.
    pub closing: Shutdown,
}
