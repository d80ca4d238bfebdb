//! Limits on connections. A connection above the limit is closed at once, so that connections never use up the open
//! files that the log needs.
//!
//! Owns: the number of open connections of each front and of all clients together, and the number of connections that
//! were closed because a limit was reached.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The connection limit of one front. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Places(Arc<Front>);

#[derive(Debug)]
struct Front {
    name: &'static str,
    own: Pool,
    /// The limit that the front shares with other fronts.
    together: Option<Arc<Pool>>,
    /// The places that are taken once the others are.
    reserve: Pool,
    closed: AtomicU64,
    /// True after a warning about a reached limit was logged, until enough places are free again.
    is_told: AtomicBool,
    /// Set while connections cannot be accepted at all.
    is_failing: AtomicBool,
}

/// A number of connections that may be open together.
#[derive(Debug)]
pub struct Pool {
    free: Arc<Semaphore>,
    places: usize,
    /// The setting or resource that determines the limit.
    reason: &'static str,
}

/// The place of one connection, free again when this is dropped.
#[derive(Debug)]
pub struct Place {
    _own: OwnedSemaphorePermit,
    _together: Option<OwnedSemaphorePermit>,
    /// True if all other places were taken: the connection should do only what cannot wait.
    pub is_reserve: bool,
}

impl Pool {
    /// Creates a pool. `reason` names the setting or resource that determines its size in the warning about a reached
    /// limit.
    pub fn new(places: usize, reason: &'static str) -> Self {
        let places = places.min(Semaphore::MAX_PERMITS);
        Self { free: Arc::new(Semaphore::new(places)), places, reason }
    }

    fn take(&self) -> Result<OwnedSemaphorePermit, &Self> {
        Arc::clone(&self.free).try_acquire_owned().map_err(|_| self)
    }

    fn has_spare(&self) -> bool {
        self.free.available_permits() >= self.places / 8
    }
}

impl Places {
    /// Creates a limit for a front that shares it with no other one.
    pub fn new(name: &'static str, places: usize) -> Self {
        Self::with(name, Pool::new(places, "the limit per node"), None, 0)
    }

    /// Creates a limit for a front that also takes each place from `together`, which it shares with other fronts.
    /// Beyond that it has `reserve` places.
    pub fn sharing(name: &'static str, own: Pool, together: Arc<Pool>, reserve: usize) -> Self {
        Self::with(name, own, Some(together), reserve)
    }

    fn with(name: &'static str, own: Pool, together: Option<Arc<Pool>>, reserve: usize) -> Self {
        Self(Arc::new(Front {
            name,
            own,
            together,
            reserve: Pool::new(reserve, "the reserve"),
            closed: AtomicU64::new(0),
            is_told: AtomicBool::new(false),
            is_failing: AtomicBool::new(false),
        }))
    }

    /// Logs that a connection could not be accepted, once until one is accepted again.
    pub fn not_accepted(&self, error: &io::Error) {
        if !self.0.is_failing.swap(true, Ordering::Relaxed) {
            tracing::error!(%error, front = self.0.name, "connections cannot be accepted; trying again. If the \
                process is out of file descriptors, raise LimitNOFILE (ulimit -n)");
        }
    }

    /// Takes a place for an accepted connection. `None` means that the limit is reached: a warning is logged, and the
    /// caller has to close the connection.
    pub fn take(&self, peer: SocketAddr) -> Option<Place> {
        let front = &*self.0;
        if front.is_failing.load(Ordering::Relaxed) && front.is_failing.swap(false, Ordering::Relaxed) {
            tracing::info!(front = front.name, "connections are accepted again");
        }
        let taken = front.own.take().and_then(|own| {
            let together = front.together.as_deref().map(Pool::take).transpose()?;
            Ok(Place { _own: own, _together: together, is_reserve: false })
        });
        let of_reserve = |own| Place { _own: own, _together: None, is_reserve: true };
        let taken = taken.or_else(|full| front.reserve.take().map(of_reserve).map_err(|_| full));
        match taken {
            Ok(place) => {
                if front.own.has_spare() && front.together.as_deref().is_none_or(Pool::has_spare) {
                    front.is_told.store(false, Ordering::Relaxed);
                }
                Some(place)
            }
            Err(full) => {
                front.closed.fetch_add(1, Ordering::Relaxed);
                // Refused clients retry, and more may follow. One line is enough, because the metrics count them.
                if !front.is_told.swap(true, Ordering::Relaxed) {
                    tracing::warn!(%peer, front = front.name, "new connections are refused: {} are open, \
                        which is {}", full.places, full.reason);
                }
                None
            }
        }
    }

    /// Returns whether less than a fiftieth of the places is free.
    pub fn is_crowded(&self) -> bool {
        let is_crowded = |pool: &Pool| pool.free.available_permits() < pool.places / 50;
        is_crowded(&self.0.own) || self.0.together.as_deref().is_some_and(is_crowded)
    }

    /// Returns the name of the front.
    pub fn name(&self) -> &'static str {
        self.0.name
    }

    /// Returns the number of open connections.
    pub fn open(&self) -> usize {
        [&self.0.own, &self.0.reserve].iter().map(|pool| pool.places - pool.free.available_permits()).sum()
    }

    /// Returns the number of connections closed because of a reached limit, since the start.
    pub fn closed(&self) -> u64 {
        self.0.closed.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

    #[test]
    fn clients_share_places_and_others_keep_theirs() {
        let together = Arc::new(Pool::new(3, "together"));
        let [grpc, kafka] = ["grpc", "kafka"].map(|name| {
            let own = Pool::new(2, "its own");
            Places::sharing(name, own, Arc::clone(&together), 0)
        });
        let nodes = Places::new("nodes", 1);
        let held = [grpc.take(PEER), grpc.take(PEER), kafka.take(PEER)];
        assert!(held.iter().all(Option::is_some));
        assert!(grpc.take(PEER).is_none() && kafka.take(PEER).is_none() && nodes.take(PEER).is_some());
        assert_eq!([grpc.open(), kafka.open(), nodes.open()], [2, 1, 0]);
        assert_eq!([grpc.closed(), kafka.closed(), nodes.closed()], [1, 1, 0]);
        drop(held);
        assert!(kafka.take(PEER).is_some(), "a place is free again when its connection is gone");
    }
}
