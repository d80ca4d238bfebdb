//! Orderly shutdown: a stop signal for the parts of a node, and the count of their tasks.
//!
//! Owns: the cancellation token of a part of the node, and the tracker of the tasks that belong to that part.
//!
//! Never: aborts a task that is not a background task. Such a task checks the signal where it can end safely. A caller
//! that waits may give up after a timeout, and receives the number of tasks that are left.

use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};
use tokio_util::task::TaskTracker;

/// The stop signal and the tasks of one part of the node. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    token: CancellationToken,
    tasks: TaskTracker,
}

/// The tasks that did not end in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{count} tasks were still running {} ms after the request to stop", waited.as_millis())]
pub struct StillRunning {
    /// The number of tasks that are left.
    pub count: usize,
    /// The time that was waited for them.
    pub waited: Duration,
}

impl Shutdown {
    /// Creates a part without tasks.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a part inside this one. It stops when this one does, or alone. Each part counts only its own tasks.
    #[must_use]
    pub fn child(&self) -> Self {
        Self { token: self.token.child_token(), tasks: TaskTracker::new() }
    }

    /// Spawns a task that belongs to this part. It should end soon after [`Shutdown::requested`].
    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        // Boxed, because tokio's code for a task is compiled again for each type of future.
        let task: BoxFuture<'static, T> = Box::pin(task);
        self.tasks.spawn(task)
    }

    /// Spawns a background task that can end at any await, and is dropped at the request to stop.
    pub fn spawn_background(&self, task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let task: BoxFuture<'static, ()> = Box::pin(task);
        self.spawn(self.token.clone().run_until_cancelled_owned(task).map(drop))
    }

    /// Signals this part, and every part inside it, to stop.
    pub fn request(&self) {
        self.token.cancel();
    }

    /// Returns whether the stop was requested.
    pub fn is_requested(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Returns a future that resolves when the stop is requested, or at once if it already was.
    pub fn requested(&self) -> WaitForCancellationFutureOwned {
        self.token.clone().cancelled_owned()
    }

    /// Returns the token itself, for libraries that need one.
    pub fn token(&self) -> &CancellationToken {
        &self.token
    }

    /// Signals this part to stop, and waits until its tasks have ended.
    ///
    /// # Errors
    /// [`StillRunning`] if some have not ended after `within`; they continue to run.
    pub async fn finish(&self, within: Duration) -> Result<(), StillRunning> {
        self.request();
        self.tasks.close();
        tokio::time::timeout(within, self.tasks.wait())
            .await
            .map_err(|_| StillRunning { count: self.tasks.len(), waited: within })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_part_stops_with_the_one_around_it() {
        let node = Shutdown::new();
        let part = node.child();
        let requested = part.requested();
        part.spawn(requested);
        assert!(!part.is_requested());
        node.request();
        assert!(part.is_requested());
        assert_eq!(part.finish(Duration::from_secs(5)).await, Ok(()));
    }

    #[tokio::test]
    async fn a_part_stops_alone() {
        let node = Shutdown::new();
        let part = node.child();
        part.request();
        assert!(part.is_requested() && !node.is_requested());
    }

    #[tokio::test]
    async fn a_caller_that_gives_up_learns_the_number_of_tasks_left() {
        let part = Shutdown::new();
        let hanging = part.spawn(std::future::pending::<()>());
        let waited = Duration::from_millis(10);
        assert_eq!(part.finish(waited).await, Err(StillRunning { count: 1, waited }));
        hanging.abort();
    }
}
