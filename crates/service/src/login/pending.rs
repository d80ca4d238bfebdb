//! The connections of all fronts on which nobody has logged in yet, counted from the moment they are accepted.
//!
//! At the limit the oldest is closed, which keeps idle strangers from locking users out. A protocol with a phase of login
//! also has a deadline for it. gRPC and HTTP have none, and their health checks never log in.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use super::Logins;

/// The connections that may be without a login at the same time.
const PENDING_MAX: usize = 1_000;

/// All connections without a login. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingLogins(Arc<Mutex<Waiting>>);

#[derive(Debug, Default)]
struct Waiting {
    by_age: BTreeMap<u64, oneshot::Sender<()>>,
    next: u64,
}

/// A connection that counts as one without a login, until [`PendingLogin::end`] or until this is dropped.
#[derive(Debug)]
pub(crate) struct PendingLogin {
    all: PendingLogins,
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(&self) -> (PendingLogin, Eviction) {
        let (mut waiting, (evict, eviction)) = (self.lock(), oneshot::channel());
        if waiting.by_age.len() >= PENDING_MAX
            && let Some((_, oldest)) = waiting.by_age.pop_first()
        {
            let _closed_already = oldest.send(());
        }
        let number = waiting.next;
        waiting.next += 1;
        waiting.by_age.insert(number, evict);
        (PendingLogin { all: self.clone(), number, has_ended: AtomicBool::new(false) }, eviction)
    }
}

impl PendingLogin {
    /// Notes that somebody has logged in on the connection.
    pub(crate) fn end(&self) {
        if !self.has_ended.swap(true, Ordering::Relaxed) {
            self.all.lock().by_age.remove(&self.number);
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
    pub(crate) fn expect(&self, deadline: Option<Duration>) -> (PendingLogin, Expulsion) {
        let (pending, eviction) = self.pending.add();
        (pending, Expulsion { eviction, deadline: deadline.unwrap_or(Duration::MAX) })
    }
}
