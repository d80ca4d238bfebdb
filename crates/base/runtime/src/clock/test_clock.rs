//! The clock of `highwater dev --test-clock`, which the test of an application moves ahead (`docs/adr/184`).
//!
//! Owns: the lead, which is the sum of all advances, and the notice to tasks that would sleep through an advance.
//!
//! Never: changes the monotonic clock, so elections, connections and sessions notice nothing.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use tokio::sync::oneshot;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

/// The part of a [`Clock`](super::Clock) that a test controls.
#[derive(Debug)]
pub struct TestClock {
    lead_ms: AtomicU64,
    listeners: Mutex<Vec<oneshot::Sender<CatchUp>>>,
    catching_up: TaskTracker,
}

/// Keeps [`TestClock::announce`] waiting. A task drops it when it has done the work that an advance made due.
pub type CatchUp = TaskTrackerToken;

impl TestClock {
    /// The largest lead: 100 years, with which every date still fits the formats of all protocols.
    pub const LEAD_MS_MAX: u64 = 36_500 * 86_400_000;

    pub(super) fn new() -> Self {
        let catching_up = TaskTracker::new();
        // A closed tracker still gives out tokens, and its wait ends whenever none is left.
        catching_up.close();
        Self { lead_ms: AtomicU64::new(0), listeners: Mutex::default(), catching_up }
    }

    pub(super) fn lead_ms(&self) -> u64 {
        self.lead_ms.load(Ordering::SeqCst)
    }

    /// Moves the node's time ahead. Returns false, and changes nothing, if that would exceed [`Self::LEAD_MS_MAX`].
    #[must_use]
    pub fn advance(&self, by_ms: u64) -> bool {
        let add = |lead_ms: u64| lead_ms.checked_add(by_ms).filter(|sum| *sum <= Self::LEAD_MS_MAX);
        self.lead_ms.fetch_update(Ordering::SeqCst, Ordering::SeqCst, add).is_ok()
    }

    /// Wakes the owners of all [`Advances`], and waits until they have caught up.
    pub async fn announce(&self) {
        for listener in self.listeners().drain(..) {
            let _gone = listener.send(self.catching_up.token());
        }
        self.catching_up.wait().await;
    }

    fn listen(&self) -> oneshot::Receiver<CatchUp> {
        let (listener, next) = oneshot::channel();
        let mut listeners = self.listeners();
        if listeners.len() == listeners.capacity() {
            listeners.retain(|listener| !listener.is_closed());
        }
        listeners.push(listener);
        next
    }

    fn listeners(&self) -> MutexGuard<'_, Vec<oneshot::Sender<CatchUp>>> {
        // Each change leaves a usable list, so a panic elsewhere does no harm.
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The advances of a test clock, for one task. With any other clock there are none.
#[derive(Debug, Default)]
pub struct Advances(Option<(Arc<TestClock>, oneshot::Receiver<CatchUp>)>);

impl Advances {
    pub(super) fn of(clock: &Arc<TestClock>) -> Self {
        Self(Some((Arc::clone(clock), clock.listen())))
    }

    /// Is ready when an advance has been announced.
    pub fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<CatchUp> {
        let Some((clock, next)) = &mut self.0 else { return Poll::Pending };
        let announced = ready!(Pin::new(&mut *next).poll(context));
        *next = clock.listen();
        // The clock drops no listener that is still awaited.
        announced.map_or(Poll::Pending, Poll::Ready)
    }

    /// Waits for the same. Cancel-safe.
    pub async fn next(&mut self) -> CatchUp {
        poll_fn(|context| self.poll_next(context)).await
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt as _;

    use super::*;
    use crate::clock::Clock;

    const DAY_MS: u64 = 86_400_000;

    #[test]
    fn an_advance_is_trusted_at_once_and_leaves_the_real_time() {
        let clock = Clock::for_tests();
        let before = clock.now();
        assert!(clock.test_clock().unwrap().advance(DAY_MS));
        assert!(clock.trusted().ms_since(before) >= DAY_MS);
        assert!(clock.real().now.ms_since(before) < DAY_MS);
        assert_eq!((clock.error_ms(), clock.jump()), (None, None));
        assert!(Clock::system().test_clock().is_none());
    }

    #[test]
    fn the_lead_has_a_limit() {
        let clock = TestClock::new();
        assert!(clock.advance(TestClock::LEAD_MS_MAX));
        assert!(!clock.advance(1) && !clock.advance(u64::MAX));
        assert_eq!(clock.lead_ms(), TestClock::LEAD_MS_MAX);
    }

    #[test]
    fn each_announcement_waits_for_the_tasks_that_still_listen() {
        let clock = Clock::for_tests();
        let mut advances = clock.advances();
        drop(clock.advances());
        for _ in 0..2 {
            let mut announced = pin!(clock.test_clock().unwrap().announce());
            assert!(announced.as_mut().now_or_never().is_none());
            let catch_up = advances.next().now_or_never().unwrap();
            assert!(announced.as_mut().now_or_never().is_none());
            drop(catch_up);
            assert!(announced.now_or_never().is_some());
        }
    }
}
