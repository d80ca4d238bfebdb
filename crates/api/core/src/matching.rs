//! Keeps the comparison of names and messages with many patterns from holding up other users.
//!
//! Invariant: work beyond a slice has a place in its user's share of [`Budget::Matching`], and either yields after each slice or
//! runs on another thread. A step stands for about a nanosecond. The reasons are in `docs/adr/175`.

use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_runtime::blocking;
use highwater_types::ErrorCode;

use crate::{ApiError, Budget, Budgets, Result, Service};

pub const SLICE_STEPS: usize = 100_000;
/// The steps of checking the permission for a name.
pub const CHECK_STEPS: usize = 1_000;

/// Returns the steps of comparing a name with a pattern.
pub const fn steps_of(pattern: &[u8], name: &[u8]) -> usize {
    50 + 8 * (pattern.len() + name.len())
}

/// The matching that one request does.
#[derive(Debug)]
pub struct Matching<'a> {
    budgets: &'a Budgets,
    holder: Option<&'a Holder>,
    /// The steps since the last pause.
    steps: usize,
    place: Option<BytePermit>,
}

impl Service {
    pub fn matching(&self) -> Matching<'_> {
        Matching::new(&self.budgets, self.holder())
    }
}

impl<'a> Matching<'a> {
    pub const fn new(budgets: &'a Budgets, holder: Option<&'a Holder>) -> Self {
        Self { budgets, holder, steps: 0, place: None }
    }

    /// Clients without a user have one share together, or they could take all threads that may block.
    fn share(&self) -> ByteBudget {
        let holder = self.holder.cloned().unwrap_or_else(|| Holder::User("".into()));
        self.budgets.share(Budget::Matching, Some(&holder))
    }

    /// Waits until the holder's earlier work has ended. Its later work then waits for this.
    pub async fn wait_for_earlier(&mut self) {
        let share = self.share();
        // A task that has used up its turn would otherwise not get in line.
        self.place = tokio::task::unconstrained(share.acquire(share.total())).await.ok();
    }

    /// Counts steps, and returns whether a pause is due.
    pub const fn count(&mut self, steps: usize) -> bool {
        self.steps = self.steps.saturating_add(steps);
        self.steps >= SLICE_STEPS
    }

    /// Counts steps, and pauses if that is due.
    pub async fn spend(&mut self, steps: usize) {
        if self.count(steps) {
            Box::pin(self.pause()).await;
        }
    }

    /// Lets other tasks run.
    pub async fn pause(&mut self) {
        if self.place.is_none() {
            self.place = self.share().acquire(1).await.ok();
        }
        self.steps = 0;
        tokio::task::yield_now().await;
    }

    /// Does work that cannot pause on another thread. It keeps its place even if the client leaves.
    pub async fn aside<T: Send + 'static>(mut self, work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
        self.pause().await;
        let place = self.place;
        let done = blocking(move || {
            let _place = place;
            work()
        });
        done.await.map_err(|_| ApiError::new(ErrorCode::Internal, "the work on another thread was interrupted"))
    }
}
