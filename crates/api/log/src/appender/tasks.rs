//! Runs one writer for each partition to which many connections send single messages, for as long as they do.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_api_core::locked;
use highwater_runtime::gather;
use highwater_types::TopicPartition;
use tokio::sync::mpsc;
use tokio::time::sleep_until;

use crate::LogService;

/// The capacity of a task's queue, and the most jobs of one round.
const JOBS_MAX: usize = 256;
/// The interval at which an idle task checks whether it may end.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Turns the jobs of one partition into the messages of an [`Appender`](super::Appender).
pub trait Writer: Send + 'static {
    type Job: Send + 'static;

    /// Takes the jobs that have arrived together. Does not wait for the outcomes of their batches.
    fn write(&mut self, jobs: Vec<Self::Job>) -> impl Future<Output = ()> + Send;

    fn has_in_flight(&self) -> bool;

    /// Waits for the outcome of the oldest batch in flight, and answers its jobs. Has to be cancel-safe.
    fn answer_oldest(&mut self) -> impl Future<Output = ()> + Send;

    /// Returns the time without jobs after which the task ends.
    fn idle_timeout(&self) -> Duration;
}

/// The queues of the running tasks. Cheap to clone; clones share state.
#[derive(Debug)]
pub struct Tasks<J>(Arc<Mutex<BTreeMap<TopicPartition, mpsc::Sender<J>>>>);

impl<J> Default for Tasks<J> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<J: Send + 'static> Tasks<J> {
    /// Passes a job to the task of a partition, and waits while its queue is full. If there is no task, `start` has to spawn one.
    pub async fn send(&self, partition: TopicPartition, mut job: J, start: impl Fn(Task<J>)) {
        // A task closes its queue when the node stops, or after a panic.
        while let Err(mpsc::error::SendError(returned)) = self.queue_of(partition, &start).send(job).await {
            job = returned;
        }
    }

    fn queue_of(&self, partition: TopicPartition, start: &impl Fn(Task<J>)) -> mpsc::Sender<J> {
        let mut queues = locked(&self.0);
        if let Some(queue) = queues.get(&partition)
            && !queue.is_closed()
        {
            return queue.clone();
        }
        let (queue, jobs) = mpsc::channel(JOBS_MAX);
        start(Task { tasks: Self(Arc::clone(&self.0)), partition, jobs });
        queues.insert(partition, queue.clone());
        queue
    }
}

/// A task that has yet to get its writer.
#[derive(Debug)]
pub struct Task<J> {
    tasks: Tasks<J>,
    partition: TopicPartition,
    jobs: mpsc::Receiver<J>,
}

impl<J: Send + 'static> Task<J> {
    /// Ends when the writer has been idle for long enough or the node stops, but not while a batch is in flight.
    pub async fn run(mut self, service: LogService, mut writer: impl Writer<Job = J>) {
        tracing::trace!(partition = %self.partition, "a writer of single messages has started");
        let mut stop = pin!(service.shutdown.requested());
        let mut used_at = service.clock.instant();
        // The timer is not moved for each job, which would cost more than the job.
        let mut idle = pin!(sleep_until(used_at));
        let mut taken = Vec::new();
        loop {
            let is_busy = writer.has_in_flight();
            tokio::select! {
                biased;
                () = writer.answer_oldest(), if is_busy => {}
                _ = self.jobs.recv_many(&mut taken, JOBS_MAX) => {
                    gather(&mut self.jobs, &mut taken, JOBS_MAX).await;
                    writer.write(std::mem::take(&mut taken)).await;
                    used_at = service.clock.instant();
                }
                () = &mut idle, if !is_busy => {
                    let due = used_at + writer.idle_timeout();
                    if due <= idle.deadline() && self.retire() {
                        tracing::trace!(partition = %self.partition, "an idle writer of single messages has ended");
                        return;
                    }
                    let next = due.max(idle.deadline() + IDLE_CHECK_INTERVAL);
                    idle.as_mut().reset(next);
                }
                () = &mut stop, if !is_busy => return,
            }
        }
    }

    /// Gives up the queue unless a job is in it, or on its way there.
    fn retire(&self) -> bool {
        let mut queues = locked(&self.tasks.0);
        self.jobs.sender_strong_count() == 1 && self.jobs.is_empty() && queues.remove(&self.partition).is_some()
    }
}
