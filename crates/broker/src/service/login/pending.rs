//! The connections of gRPC and HTTP on which nobody has logged in yet.
//!
//! These protocols have no phase of login, and health checks never log in. So such a connection has no deadline: at the
//! limit the oldest is closed, which also keeps idle strangers from locking users out.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use crate::service::Service;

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
pub struct PendingLogin {
    all: PendingLogins,
    number: u64,
    has_ended: AtomicBool,
}

/// Resolves with `Ok` if the connection has to be closed, and with an error once that cannot happen any more.
pub type Eviction = oneshot::Receiver<()>;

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
    pub fn end(&self) {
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

impl Service {
    /// Counts a new connection as one without a login; `None` while clients need none.
    #[must_use]
    pub fn expect_login(&self) -> Option<(PendingLogin, Eviction)> {
        self.needs_login().then(|| self.logins.pending.add())
    }
}
