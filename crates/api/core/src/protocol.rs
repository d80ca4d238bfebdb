//! What the service knows about the fronts: the properties of their protocols, and what they share.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use highwater_net::Port;
use highwater_runtime::shutdown::Shutdown;

use crate::{Budget, Budgets, ReaderMemory, Sizes};

/// The properties of a protocol that the listener and the service act on.
#[derive(Debug)]
pub struct Protocol {
    /// The port. Its name is also the protocol's name in settings, metrics and spans.
    pub port: Port,
    /// How long a new connection may stay silent.
    pub first_byte_timeout: Duration,
    /// How long a new connection has to log in. `None` if each request logs in by itself and some need no login, as
    /// health checks do; such a connection is closed only to make room for others.
    pub login_timeout: Option<Duration>,
    /// How a client that exceeds a quota is slowed down.
    pub throttling: Throttling,
    /// True if the port serves health checks and metrics. It then accepts connections while the node starts and stops,
    /// and has a reserve of connections.
    pub is_monitored: bool,
}

/// The way in which a client that exceeds a quota is slowed down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Throttling {
    /// The operation waits.
    Delay,
    /// The operation is answered at once, the answer reports how long the client has to pause, and the next request waits.
    Report,
}

/// What all fronts of a server share while they receive requests and send answers. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Resources {
    /// What clients share.
    pub budgets: Budgets,
    /// The budget for the answers that clients have not received yet.
    pub reader_memory: ReaderMemory,
    /// The longest time that a client may take to send a request, or leave answers unread.
    pub client_timeout: Duration,
    /// Ends streams and waiting calls when a shutdown is requested.
    pub shutdown: Shutdown,
    /// The addresses on which the node serves clients, once they are bound.
    pub listeners: Arc<OnceLock<Vec<Listener>>>,
}

/// An address on which a front serves clients.
#[derive(Clone, Debug)]
pub struct Listener {
    /// The name of the protocol's port.
    pub protocol: &'static str,
    pub address: SocketAddr,
    pub is_encrypted: bool,
}

impl Resources {
    /// Creates the resources of a server.
    pub fn new(sizes: Sizes, client_timeout: Duration) -> Self {
        let budgets = Budgets::new(sizes);
        let reader_memory = ReaderMemory::of(budgets.whole(Budget::Answers).clone());
        Self { budgets, reader_memory, client_timeout, shutdown: Shutdown::new(), listeners: Arc::default() }
    }
}
