//! The connections of this node as its clients see each other: `CLIENT LIST`, `CLIENT UNBLOCK` and the counts of `INFO`.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;
use tokio::time::Instant;

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The open connections, by their ids.
#[derive(Debug, Default)]
pub(crate) struct Roster(Mutex<Connections>);

#[derive(Debug, Default)]
struct Connections {
    open: BTreeMap<u64, Arc<Presence>>,
    /// The ids follow this number.
    base: u64,
    accepted: u64,
}

/// What other clients can learn about a connection.
#[derive(Debug)]
pub(crate) struct Presence {
    pub(crate) id: u64,
    pub(crate) address: Option<SocketAddr>,
    pub(crate) since: Instant,
    details: Mutex<Arc<Details>>,
    /// Set while a read is blocked.
    unblock: Mutex<Option<oneshot::Sender<Unblock>>>,
}

/// What the commands of a connection have chosen.
#[derive(Debug, Default)]
pub(crate) struct Details {
    pub(crate) user: Option<String>,
    pub(crate) name: String,
    /// The name and the version of the client's library.
    pub(crate) library: [String; 2],
    pub(crate) database: i64,
    pub(crate) is_resp3: bool,
    /// The numbers of its channels, patterns and sharded channels.
    pub(crate) subscriptions: [usize; 3],
}

/// How another client ends a blocked read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unblock {
    AsTimeout,
    WithError,
}

/// Keeps a connection in the roster.
pub(crate) struct Enrolment {
    pub(crate) roster: Arc<Roster>,
    pub(crate) presence: Arc<Presence>,
}

impl Roster {
    /// Lets the ids begin at a random place. A client may reach another node with each connection, and must not unblock a
    /// stranger there who has the same id. The ids stay below 2^53, so that JavaScript can hold them.
    pub(crate) fn begin_ids_at(&self, random: u32) {
        locked(&self.0).base = u64::from(random) << 20;
    }

    pub(crate) fn enrol(self: &Arc<Self>, address: Option<SocketAddr>, since: Instant) -> Enrolment {
        let mut connections = locked(&self.0);
        connections.accepted += 1;
        let id = connections.base + connections.accepted;
        let presence = Arc::new(Presence { id, address, since, details: Mutex::default(), unblock: Mutex::default() });
        connections.open.insert(id, Arc::clone(&presence));
        Enrolment { roster: Arc::clone(self), presence }
    }

    /// Returns the open connections, the oldest first.
    pub(crate) fn all(&self) -> Vec<Arc<Presence>> {
        locked(&self.0).open.values().cloned().collect()
    }

    pub(crate) fn find(&self, id: u64) -> Option<Arc<Presence>> {
        locked(&self.0).open.get(&id).cloned()
    }

    /// Returns the number of connections since the node has started.
    pub(crate) fn accepted(&self) -> u64 {
        locked(&self.0).accepted
    }
}

impl Drop for Enrolment {
    fn drop(&mut self) {
        locked(&self.roster.0).open.remove(&self.presence.id);
    }
}

impl Details {
    pub(crate) fn is_subscriber(&self) -> bool {
        self.subscriptions.iter().any(|count| *count > 0)
    }
}

impl Presence {
    pub(crate) fn details(&self) -> Arc<Details> {
        Arc::clone(&locked(&self.details))
    }

    pub(crate) fn set_details(&self, details: Details) {
        *locked(&self.details) = Arc::new(details);
    }

    /// Counts the connection as blocked until the result is dropped.
    pub(crate) fn block(&self) -> oneshot::Receiver<Unblock> {
        let (sender, receiver) = oneshot::channel();
        *locked(&self.unblock) = Some(sender);
        receiver
    }

    pub(crate) fn is_blocked(&self) -> bool {
        locked(&self.unblock).as_ref().is_some_and(|sender| !sender.is_closed())
    }

    /// Returns whether a read was blocked.
    pub(crate) fn unblock(&self, how: Unblock) -> bool {
        locked(&self.unblock).take().is_some_and(|sender| sender.send(how).is_ok())
    }
}
