//! The connections of all fronts on which nobody has logged in yet, counted from the moment they are accepted.
//!
//! At the limit, the address with the most of them loses its oldest, which keeps strangers from locking users out. A
//! protocol with a phase of login also has a deadline for it. gRPC and HTTP have none, and their health checks never log
//! in.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use highwater_runtime::admission::Holder;
use tokio::sync::oneshot;

use super::Logins;
use crate::locked;

/// The connections that may be without a login at the same time.
const PENDING_MAX: usize = 1_000;

/// The address of a connection, and the name of its port.
type Source = (Option<Holder>, &'static str);

/// All connections without a login. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingLogins(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    /// The connections of each address by their age. No address is without one.
    by_address: BTreeMap<Source, BTreeMap<u64, oneshot::Sender<()>>>,
    count: usize,
    next: u64,
}

impl Waiting {
    fn remove(&mut self, address: &Source, number: u64) -> Option<oneshot::Sender<()>> {
        let by_age = self.by_address.get_mut(address)?;
        let evict = by_age.remove(&number)?;
        if by_age.is_empty() {
            self.by_address.remove(address);
        }
        self.count -= 1;
        Some(evict)
    }

    /// Closes the oldest connection of the address that has the most, on this port or on any, if it has at least
    /// `count_min`.
    fn evict(&mut self, count_min: usize, port: Option<&str>) -> Option<()> {
        let oldest = |by_age: &BTreeMap<u64, _>| by_age.keys().next().copied();
        let sources = self.by_address.iter().filter(|((_, at), _)| port.is_none_or(|port| port == *at));
        let (address, by_age) = sources.max_by_key(|(_, all)| (all.len(), Reverse(oldest(all))))?;
        let address = address.clone();
        let number = oldest(by_age).filter(|_| by_age.len() >= count_min)?;
        self.remove(&address, number)?.send(()).ok()
    }
}

/// A connection that counts as one without a login, until [`PendingLogin::end`] or until this is dropped.
#[derive(Debug)]
pub struct PendingLogin {
    all: PendingLogins,
    address: Source,
    number: u64,
    has_ended: AtomicBool,
}

/// The end of a connection that does not log in.
#[derive(Debug)]
pub struct Expulsion {
    /// Gets a value to make room for another connection, and is closed by the login.
    eviction: Eviction,
    deadline: Duration,
}

type Eviction = oneshot::Receiver<()>;

impl Expulsion {
    /// Resolves when the connection has to be closed, and never once somebody has logged in on it. The protocol's
    /// deadline runs from the first poll.
    pub async fn due(self) {
        if let Ok(Err(_logged_in)) = tokio::time::timeout(self.deadline, self.eviction).await {
            std::future::pending::<()>().await;
        }
    }
}

impl PendingLogins {
    fn lock(&self) -> MutexGuard<'_, Waiting> {
        locked(&self.0)
    }

    fn add(&self, address: Source) -> (PendingLogin, Eviction) {
        let mut waiting = self.lock();
        let (evict, eviction) = oneshot::channel();
        if waiting.count >= PENDING_MAX {
            waiting.evict(1, None);
        }
        let number = waiting.next;
        waiting.next += 1;
        waiting.count += 1;
        waiting.by_address.entry(address.clone()).or_default().insert(number, evict);
        (PendingLogin { all: self.clone(), address, number, has_ended: AtomicBool::new(false) }, eviction)
    }
}

impl PendingLogin {
    /// Notes that somebody has logged in on the connection.
    pub fn end(&self) {
        if !self.has_ended.swap(true, Ordering::Relaxed) {
            self.all.lock().remove(&self.address, self.number);
        }
    }
}

impl Drop for PendingLogin {
    fn drop(&mut self) {
        self.end();
    }
}

impl Logins {
    /// Counts a new connection as one without a login, which has `deadline` for it.
    pub fn expect(&self, address: Source, deadline: Option<Duration>) -> (PendingLogin, Expulsion) {
        let (pending, eviction) = self.pending.add(address);
        (pending, Expulsion { eviction, deadline: deadline.unwrap_or(Duration::MAX) })
    }

    /// Closes a connection without a login, because its port has few places left. An address keeps its only one.
    pub fn make_room(&self, port: &str) {
        self.pending.lock().evict(2, Some(port));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_with_many_connections_evicts_only_its_own() {
        let (all, at) = (PendingLogins::default(), |last| (Some(Holder::at([10, 0, 0, last].into())), "kafka"));
        let (_slow, mut of_slow) = all.add(at(1));
        let mut many: Vec<_> = (0..PENDING_MAX + 10).map(|_| all.add(at(2))).collect();
        assert!(of_slow.try_recv().is_err());
        let evicted: Vec<_> = (0..).zip(&mut many).filter_map(|(at, it)| it.1.try_recv().ok().map(|()| at)).collect();
        assert_eq!(evicted, Vec::from_iter(0..11));
        drop(many);
        assert!(all.lock().evict(2, None).is_none() && all.lock().count == 1);
    }
}
