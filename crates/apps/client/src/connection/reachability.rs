//! Remembers which servers the client can reach.
//!
//! A cluster names its nodes by the addresses that the nodes use among themselves. From elsewhere such an address may
//! be unreachable, and only an attempt can tell. Callers that need the same server at the same time share one attempt.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt, Shared};

use crate::clock::{self, Instant};
use crate::error::ConnectionError;

/// The time during which a server that could not be reached is not tried again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

type Attempt = Shared<BoxFuture<'static, Result<(), ConnectionError>>>;

/// The state of each server; addresses that were never tried are absent.
#[derive(Debug, Default)]
pub(super) struct Reachability {
    servers: Mutex<HashMap<Arc<str>, ServerState>>,
}

#[derive(Debug)]
enum ServerState {
    Connecting(Attempt),
    Reachable,
    Unreachable(ConnectionError, Instant),
}

impl Reachability {
    /// Returns why a server cannot be reached, if it never answered and an attempt failed recently.
    pub(super) fn last_error(&self, server: &str, now: Instant) -> Option<ConnectionError> {
        match self.servers.lock().unwrap_or_else(PoisonError::into_inner).get(server) {
            Some(ServerState::Unreachable(error, at)) if now.duration_since(*at) < RETRY_AFTER => Some(error.clone()),
            _ => None,
        }
    }

    /// Notes that a server cannot be reached.
    pub(super) fn mark_unreachable(&self, error: ConnectionError, now: Instant) {
        self.set(&Arc::clone(&error.server), ServerState::Unreachable(error, now));
    }

    /// Checks that a server has answered once, and runs `attempt` if that is not known.
    pub(super) async fn check(
        &self,
        server: &Arc<str>,
        attempt: impl Future<Output = Result<(), ConnectionError>> + Send + 'static,
    ) -> Result<(), ConnectionError> {
        let attempt = {
            let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
            match servers.get(server) {
                Some(ServerState::Reachable) => return Ok(()),
                Some(ServerState::Connecting(attempt)) => attempt.clone(),
                Some(ServerState::Unreachable(..)) | None => {
                    let attempt = attempt.boxed().shared();
                    servers.insert(Arc::clone(server), ServerState::Connecting(attempt.clone()));
                    attempt
                }
            }
        };
        let outcome = attempt.await;
        match &outcome {
            Ok(()) => self.set(server, ServerState::Reachable),
            Err(error) => self.mark_unreachable(error.clone(), clock::now()),
        }
        outcome
    }

    fn set(&self, server: &Arc<str>, state: ServerState) {
        let mut servers = self.servers.lock().unwrap_or_else(PoisonError::into_inner);
        servers.insert(Arc::clone(server), state);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    #[tokio::test]
    async fn concurrent_callers_share_an_attempt_and_a_failure_is_tried_again() {
        let (reachability, server, attempts) = (Reachability::default(), Arc::from("a:1"), Arc::new(AtomicU32::new(0)));
        let attempt = |outcome: Result<(), ConnectionError>| {
            let attempts = Arc::clone(&attempts);
            async move {
                tokio::task::yield_now().await;
                attempts.fetch_add(1, Ordering::Relaxed);
                outcome
            }
        };
        let no = || Err(ConnectionError::new("a:1", "no such name"));
        let both = tokio::join!(reachability.check(&server, attempt(no())), reachability.check(&server, attempt(no())));
        assert_eq!((both, attempts.load(Ordering::Relaxed)), ((no(), no()), 1));
        assert_eq!(reachability.last_error("a:1", clock::now()), no().err());
        assert_eq!(reachability.check(&server, attempt(Ok(()))).await, Ok(()));
        assert_eq!(reachability.check(&server, attempt(no())).await, Ok(()), "the attempt is not repeated");
        assert_eq!((reachability.last_error("a:1", clock::now()), attempts.load(Ordering::Relaxed)), (None, 2));
    }
}
