//! Background threads. One prepares work for appends: it reserves disk space and writes the indexes of sealed segments.
//! The other one writes back and syncs the segments that rely on the journal.
//!
//! Owns: the queues of such work, and the threads that do it. Never: is needed for correctness. An append or a round does
//! itself whatever was not done in time.
//!
//! Invariant: a log is queued at most once, so the queue is bounded by the number of logs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Condvar, Mutex, PoisonError, Weak};
use std::thread::{self, JoinHandle};

use crate::locks::lock;
use crate::log::{Corrupt, DueMarks};
use crate::log_key::LogKey;

/// Work that is due soon but must not delay the caller.
pub trait BackgroundTask: Send + Sync + 'static {
    /// Does the work that is due. May wait for the disk. Called by one thread at a time.
    fn work(&self);
}

/// Background work of one data directory. It has no thread at first: call [`Background::run_pending`] or
/// [`Background::start_thread`] to run tasks. Dropping it stops its threads and leaves queued work undone.
#[derive(Default)]
pub struct Background {
    shared: Arc<Shared>,
    /// The tasks that take so long that appends would overtake the work for them.
    slow: Arc<Shared>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    pub(crate) damaged_logs: Mutex<BTreeSet<LogKey>>,
    pub(crate) unsealed_damage: Mutex<BTreeMap<LogKey, Corrupt>>,
    pub(crate) due_marks: DueMarks,
}

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    woken: Condvar,
    /// Held while a task runs.
    working: Mutex<()>,
}

#[derive(Default)]
struct Queue {
    /// Weak, so that the queue does not keep a dropped log alive.
    tasks: VecDeque<Weak<dyn BackgroundTask>>,
    is_stopping: bool,
}

impl Background {
    /// Queues a task. The caller must not queue the same task again before its `work` has begun.
    pub fn submit(&self, task: Weak<dyn BackgroundTask>) {
        self.shared.submit(task);
    }

    /// Does the same for a task that may take seconds. If there are threads, it delays only others of its kind.
    pub(crate) fn submit_slow(&self, task: Weak<dyn BackgroundTask>) {
        if lock(&self.threads).is_empty() { &self.shared } else { &self.slow }.submit(task);
    }

    /// Returns the logs in which damage was noted since the last call. Their repair is left to the caller, because it
    /// needs other replicas.
    pub fn take_damaged_logs(&self) -> BTreeSet<LogKey> {
        std::mem::take(&mut lock(&self.damaged_logs))
    }

    /// Returns the damage in active segments that reads have passed over since the last call. It can be noted only after
    /// the segment is sealed, for which a read must not wait.
    pub fn take_unsealed_damage(&self) -> BTreeMap<LogKey, Corrupt> {
        std::mem::take(&mut lock(&self.unsealed_damage))
    }

    /// Runs all queued tasks on the calling thread. Returns whether the queue held any.
    pub fn run_pending(&self) -> bool {
        let mut did_something = false;
        while self.shared.run_one() {
            did_something = true;
        }
        did_something
    }

    /// Starts the threads. Does nothing if they already run.
    ///
    /// # Errors
    /// When the operating system cannot start a thread.
    pub fn start_thread(&self) -> io::Result<()> {
        let mut threads = lock(&self.threads);
        if threads.is_empty() {
            for (name, shared) in [("highwater-ahead", &self.shared), ("highwater-write", &self.slow)] {
                lock(&shared.queue).is_stopping = false;
                let shared = Arc::clone(shared);
                threads.push(thread::Builder::new().name(name.to_owned()).spawn(move || shared.run())?);
            }
        }
        Ok(())
    }

    /// Stops the threads after their current tasks.
    pub fn stop(&self) {
        for shared in [&self.shared, &self.slow] {
            lock(&shared.queue).is_stopping = true;
            shared.woken.notify_all();
        }
        let threads = std::mem::take(&mut *lock(&self.threads));
        // A task may own the last handle. Then this is a background thread, which cannot join itself and ends after that
        // task.
        for thread in threads.into_iter().filter(|thread| thread.thread().id() != thread::current().id()) {
            let _panic_is_already_logged = thread.join();
        }
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        self.stop();
    }
}

impl Shared {
    fn submit(&self, task: Weak<dyn BackgroundTask>) {
        lock(&self.queue).tasks.push_back(task);
        self.woken.notify_one();
    }

    fn run(&self) {
        loop {
            {
                let mut queue = lock(&self.queue);
                while queue.tasks.is_empty() && !queue.is_stopping {
                    queue = self.woken.wait(queue).unwrap_or_else(PoisonError::into_inner);
                }
                if queue.is_stopping {
                    return;
                }
            }
            self.run_one();
        }
    }

    fn run_one(&self) -> bool {
        let _one_at_a_time = lock(&self.working);
        let Some(task) = lock(&self.queue).tasks.pop_front() else { return false };
        let Some(task) = task.upgrade() else { return true };
        if catch_unwind(AssertUnwindSafe(|| task.work())).is_err() {
            tracing::error!("a background task panicked; appends do its work instead");
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, Sender, channel};

    use super::*;

    struct Tell(Mutex<Sender<u8>>, u8);

    impl BackgroundTask for Tell {
        fn work(&self) {
            lock(&self.0).send(self.1).unwrap();
            assert!(self.1 != 2, "a task that fails");
        }
    }

    fn three(background: &Background) -> (Vec<Arc<Tell>>, Receiver<u8>) {
        let (said, heard) = channel();
        let tasks: Vec<_> = (1..=3).map(|number| Arc::new(Tell(Mutex::new(said.clone()), number))).collect();
        for task in &tasks {
            let task: Weak<Tell> = Arc::downgrade(task);
            background.submit(task);
        }
        (tasks, heard)
    }

    #[test]
    fn work_is_done_in_order_by_hand() {
        let background = Background::default();
        let (_tasks, heard) = three(&background);
        assert!(background.run_pending());
        assert!(!background.run_pending());
        assert_eq!(heard.try_iter().collect::<Vec<_>>(), [1, 2, 3]);
    }

    #[test]
    fn work_is_done_by_the_thread_and_survives_a_panic() {
        let background = Background::default();
        background.start_thread().unwrap();
        let (_tasks, heard) = three(&background);
        assert_eq!(heard.iter().take(3).collect::<Vec<_>>(), [1, 2, 3]);
        background.stop();
    }
}
