//! Holds back what clients send while their node must not act on it.
//!
//! A gate closes by itself unless it is opened again in time. So it is closed when a frozen process continues, whichever of
//! its tasks runs first.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::time::Instant;

/// The closing time of a gate that stays open.
const NEVER: u64 = u64::MAX;

/// A gate for the connections of a node. A new one stays open. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Gate(Arc<State>);

#[derive(Debug)]
struct State {
    /// When it was first opened for a limited time.
    origin: OnceLock<Instant>,
    /// The milliseconds after the origin at which the gate closes.
    closes_at_ms: AtomicU64,
    waiting: Mutex<Vec<Waker>>,
}

impl Default for Gate {
    fn default() -> Self {
        let closes_at_ms = AtomicU64::new(NEVER);
        Self(Arc::new(State { origin: OnceLock::new(), closes_at_ms, waiting: Mutex::default() }))
    }
}

impl Gate {
    /// Opens the gate for a time from now.
    pub fn open_for(&self, time: Duration, now: Instant) {
        let origin = *self.0.origin.get_or_init(|| now);
        self.open_until(whole_ms(now.saturating_duration_since(origin) + time));
    }

    /// Opens the gate without a time limit.
    pub fn open(&self) {
        self.open_until(NEVER);
    }

    /// Returns whether connections are read.
    pub fn is_open(&self) -> bool {
        let closes_at_ms = self.0.closes_at_ms.load(Ordering::Acquire);
        closes_at_ms == NEVER || self.0.origin.get().is_some_and(|origin| whole_ms(origin.elapsed()) < closes_at_ms)
    }

    /// Is ready when the gate is open.
    pub fn poll_open(&self, context: &Context<'_>) -> Poll<()> {
        if self.is_open() {
            return Poll::Ready(());
        }
        self.waiting().push(context.waker().clone());
        // It may have been opened before the waker was in the list.
        if self.is_open() { Poll::Ready(()) } else { Poll::Pending }
    }

    fn open_until(&self, closes_at_ms: u64) {
        self.0.closes_at_ms.store(closes_at_ms, Ordering::Release);
        let waiting = std::mem::take(&mut *self.waiting());
        waiting.into_iter().for_each(Waker::wake);
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<Waker>> {
        self.0.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn whole_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(NEVER)
}
