//! The dead letters of a durable queue that have no target: those that are discarded, and those that wait for a route.

use std::collections::{BTreeMap, BTreeSet};
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use highwater_types::{LogIndex, Offset};
use tokio::time::sleep;

/// The target under which the queue stores that a dead letter is discarded, so that no later route gets it. It is stored,
/// and must not change.
pub(crate) const DISCARDED: u64 = 0;
/// The most discarded messages and bytes that are kept. Retention can copy so much out of the log, so they do not hold its
/// segments.
pub(super) const KEPT_MAX: (usize, usize) = (1_000, 8 << 20);
/// The pause before waiting letters are routed again. Each one is read for that, so the pause grows with their size.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);
const BYTES_PER_PAUSE_MS: u64 = 10_000;

/// The discarded messages that operators can still look at, with their sizes.
#[derive(Default)]
pub(super) struct Discarded(pub(super) BTreeMap<Offset, usize>);

impl Discarded {
    /// Removes the oldest ones that are over the limits, and returns them.
    pub(super) fn evict(&mut self) -> Vec<Offset> {
        let mut bytes: usize = self.0.values().sum();
        let mut evicted = Vec::new();
        while (self.0.len() > KEPT_MAX.0 || bytes > KEPT_MAX.1)
            && let Some((offset, size)) = self.0.pop_first()
        {
            bytes -= size;
            evicted.push(offset);
        }
        evicted
    }
}

/// The messages that stay in their queue until there is a route for them.
#[derive(Default)]
pub(super) struct Waiting {
    pub(super) offsets: BTreeSet<Offset>,
    bytes: u64,
    /// The oldest revision of the metadata by which one was routed; `None` if a target has dropped one.
    routed_at: Option<LogIndex>,
    pause: Option<BoxFuture<'static, ()>>,
}

impl Waiting {
    pub(super) fn add(&mut self, offset: Offset, size: usize, routed_at: Option<LogIndex>) {
        if self.offsets.is_empty() {
            *self = Self { routed_at, ..Self::default() };
        }
        self.offsets.insert(offset);
        self.bytes += size as u64;
        self.routed_at = self.routed_at.min(routed_at);
    }

    /// Is ready after each pause while messages wait.
    pub(super) fn poll_pause(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.offsets.is_empty() {
            return Poll::Pending;
        }
        let length = Duration::from_millis(self.bytes / BYTES_PER_PAUSE_MS).clamp(PAUSE_MIN, PAUSE_MAX);
        std::task::ready!(self.pause.get_or_insert_with(|| sleep(length).boxed()).poll_unpin(context));
        self.pause = None;
        Poll::Ready(())
    }

    pub(super) fn may_have_route(&self, revision: Option<LogIndex>) -> bool {
        self.routed_at != revision
    }
}
