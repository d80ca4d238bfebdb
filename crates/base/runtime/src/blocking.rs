//! Passes work to the runtime's blocking threads, and asks for no more threads than the work occupies at once.
//!
//! Tokio counts a thread as busy from the moment at which it wakes it. If one thread does all the waiting work before the
//! others get the CPU, the next work finds none idle and starts new ones. So a request with many short reads would start
//! hundreds of threads, each with its stack. Here, a thread that was woken and has no work yet takes the next that arrives.
//!
//! Invariant: a pool has at least as many free runners as jobs, so no job waits for the end of another.
#![allow(clippy::disallowed_methods, reason = "this is the place that uses blocking threads")]

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::oneshot;

use crate::panic_scope::{PanicScope, message_of};
use crate::simulation::disk_delay;

/// How long a runner waits for the next job. If it ended at once, its thread would go on to end the runners for which
/// other threads were woken.
const LINGER: Duration = Duration::from_millis(2);

thread_local! {
    /// Each thread has its own, so that work stays in the runtime of its caller.
    static POOL: Arc<Pool> = Pool::new(LINGER);
}

/// Why [`blocking`] work has no result.
#[derive(Debug, thiserror::Error)]
pub enum BlockingError {
    #[error("it panicked: {0}")]
    Panicked(String),
    #[error("the node is stopping")]
    Stopping,
}

/// Runs work that waits for the disk, or needs the processor for long, outside the async threads. In a simulation, it runs
/// on this thread after a delay that is drawn from the seed.
///
/// # Errors
/// When the work panicked, or the runtime is stopping.
pub async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, BlockingError> {
    if let Some(delay) = disk_delay() {
        tokio::time::sleep(delay).await;
        return Ok(work());
    }
    let (sender, outcome) = oneshot::channel();
    let job: Job = Box::new(move |runner| {
        let outcome = catch_unwind(AssertUnwindSafe(work));
        // Before the answer, because the caller may submit its next work at once.
        runner.become_free();
        let _caller_has_left = sender.send(outcome);
    });
    POOL.with(|pool| pool.submit(job));
    let outcome = outcome.await.map_err(|_| BlockingError::Stopping)?;
    outcome.map_err(|panic| {
        let error = BlockingError::Panicked(message_of(&*panic).to_owned());
        // Most callers take the error for the end of the runtime, and would repeat work that panics for ever.
        if let Some(scope) = PanicScope::current() {
            scope.fail(&error);
        }
        error
    })
}

type Job = Box<dyn FnOnce(&mut Runner) + Send>;

struct Pool {
    queue: Mutex<Queue>,
    has_job: Condvar,
    linger: Duration,
}

#[derive(Default)]
struct Queue {
    jobs: VecDeque<Job>,
    /// The runners that will look for a job without doing other work before.
    free_runners: usize,
}

impl Pool {
    fn new(linger: Duration) -> Arc<Self> {
        Arc::new(Self { queue: Mutex::default(), has_job: Condvar::new(), linger })
    }

    fn submit(self: &Arc<Self>, job: Job) {
        let mut queue = self.lock();
        queue.jobs.push_back(job);
        if queue.jobs.len() <= queue.free_runners {
            drop(queue);
            self.has_job.notify_one();
            return;
        }
        queue.free_runners += 1;
        drop(queue);
        let runner = Runner { pool: Arc::clone(self), is_free: true };
        tokio::task::spawn_blocking(|| runner.run());
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Does the jobs of a pool on one blocking thread, until no more arrive.
struct Runner {
    pool: Arc<Pool>,
    is_free: bool,
}

impl Runner {
    fn run(mut self) {
        while let Some(job) = self.take_job() {
            job(&mut self);
        }
    }

    fn take_job(&mut self) -> Option<Job> {
        let pool = &self.pool;
        let waited = pool.has_job.wait_timeout_while(pool.lock(), pool.linger, |queue| queue.jobs.is_empty());
        let (mut queue, _) = waited.unwrap_or_else(PoisonError::into_inner);
        self.is_free = false;
        queue.free_runners -= 1;
        queue.jobs.pop_front()
    }

    fn become_free(&mut self) {
        self.pool.lock().free_runners += 1;
        self.is_free = true;
    }
}

impl Drop for Runner {
    /// A runtime that stops drops its runners without running them. The caller of a job without a runner must learn that.
    fn drop(&mut self) {
        if self.is_free {
            let mut queue = self.pool.lock();
            queue.free_runners -= 1;
            let abandoned = if queue.jobs.len() > queue.free_runners { queue.jobs.pop_back() } else { None };
            drop(queue);
            drop(abandoned);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use futures_util::future::join_all;
    use tokio::runtime::Builder;

    use super::*;

    #[test]
    fn work_goes_to_threads_that_were_woken_and_have_not_run_yet() {
        let started = Arc::new(AtomicUsize::new(0));
        let gate = Arc::new(Mutex::new(()));
        let closed = gate.lock().unwrap();
        // Only the first thread gets the CPU.
        let on_start = {
            let started = Arc::clone(&started);
            let gate = Arc::clone(&gate);
            move || {
                if started.fetch_add(1, Ordering::Relaxed) > 0 {
                    drop(gate.lock());
                }
            }
        };
        let runtime = Builder::new_current_thread().on_thread_start(on_start).build().unwrap();
        let entered = runtime.enter();
        let pool = Pool::new(Duration::from_secs(1));
        for _ in 0..100 {
            let (sender, done) = std::sync::mpsc::sync_channel(16);
            for sender in std::iter::repeat_n(sender, 16) {
                pool.submit(Box::new(move |runner| {
                    runner.become_free();
                    sender.send(()).unwrap();
                }));
            }
            assert_eq!(done.iter().count(), 16);
        }
        drop(closed);
        drop(entered);
        drop(runtime);
        assert!(started.load(Ordering::Relaxed) <= 16, "{started:?} threads");
    }

    #[tokio::test]
    async fn no_work_waits_for_other_work() {
        for _ in 0..100 {
            let all = Arc::new(Barrier::new(8));
            let meet = |all: Arc<Barrier>| blocking(move || all.wait().is_leader());
            let met = join_all(std::iter::repeat_n(all, 8).map(meet)).await;
            assert_eq!(met.into_iter().filter(|it| matches!(it, Ok(true))).count(), 1);
        }
    }

    #[test]
    fn work_for_a_stopped_runtime_fails_and_the_next_runtime_works() {
        let stopped = Builder::new_current_thread().build().unwrap().handle().clone();
        assert!(matches!(stopped.block_on(blocking(|| ())), Err(BlockingError::Stopping)));
        let next = Builder::new_current_thread().build().unwrap();
        assert_eq!(next.block_on(blocking(|| 7)).unwrap(), 7);
    }
}
