//! Runs the move tasks of the queues that this node leads.
//!
//! The count of a task is recorded once a second and at its end. The next leader continues from the recorded count, so
//! after a failure it can be too low.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_metadata::{Command, MoveProgress, MoveStatus, MoveTask, SqsCommand, SqsQueue};
use highwater_types::TopicId;
use tokio::time::{sleep, sleep_until};

use crate::Service;
use crate::sqs::changes::edited;
use crate::sqs::leader::Leader;
use crate::sqs::{ErrorKind, Result, SqsError};

/// The pause between two searches for tasks, and after a step that could move nothing.
const PAUSE: Duration = Duration::from_millis(200);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A task with a rate spreads its messages over this many steps a second.
const STEPS_PER_SECOND: u32 = 5;

impl Service {
    /// Runs move tasks until the node stops.
    pub(crate) async fn run_sqs_move_tasks(self) {
        let supervise = async {
            let (mut runs, mut running) = (FuturesUnordered::new(), BTreeSet::new());
            loop {
                if runs.is_empty() {
                    self.router.until(|image| image.sqs_queues().any(|queue| queue.active_move_task().is_some())).await;
                }
                for queue in self.router.image().sqs_queues() {
                    if let Some(task) = queue.active_move_task()
                        && Leader::find(&self, queue.topic).is_ok()
                        && running.insert(queue.topic)
                    {
                        runs.push(self.run_move_task(queue.topic, task.clone()));
                    }
                }
                tokio::select! {
                    biased;
                    Some(topic) = runs.next() => drop(running.remove(&topic)),
                    () = sleep(PAUSE) => {}
                }
            }
        };
        self.shutdown.token().run_until_cancelled(supervise).await;
    }

    /// Runs a task until its end is recorded, or this node no longer leads its queue. Returns the topic.
    async fn run_move_task(&self, topic: TopicId, mut task: MoveTask) -> TopicId {
        let mut report_at = self.clock.instant();
        while let Ok(queue) = Leader::find(self, topic).map(|leader| leader.queue)
            && let Some(recorded) = queue.active_move_task().filter(|recorded| recorded.id == task.id)
        {
            if task.moved > recorded.moved && self.clock.instant() >= report_at {
                let progress = MoveProgress { queue: queue.name.clone(), task: task.id.clone(), moved: task.moved };
                let _or_the_next_one = self.controller.submit(Command::Sqs(SqsCommand::Advance(progress))).await;
                report_at = self.clock.instant() + REPORT_INTERVAL;
            }
            if recorded.status == MoveStatus::Cancelling {
                task.status = MoveStatus::Cancelled;
            }
            let result = match task.status {
                MoveStatus::Running => self.advance_move_task(&queue, &mut task).await,
                _ => self.record_move_end(queue.name.as_str(), &task).await,
            };
            if let Err(error) = result {
                tracing::debug!(queue = %queue.name, %error, "a step of a move task has failed");
                if task.status == MoveStatus::Running
                    && let Some(failure) = lasting_failure(error)
                {
                    (task.status, task.failure) = (MoveStatus::Failed, Some(failure));
                }
                sleep(PAUSE).await;
            }
        }
        topic
    }

    /// Moves some messages, and waits for as long as the rate demands.
    async fn advance_move_task(&self, queue: &SqsQueue, task: &mut MoveTask) -> Result<()> {
        let (start, left) = (self.clock.instant(), task.to_move.saturating_sub(task.moved));
        let max = task.rate.map_or(left, |rate| left.min(rate.div_ceil(STEPS_PER_SECOND).into()));
        let may_write = |name: &str| task.targets.iter().any(|target| target == name);
        let moved = match usize::try_from(max).unwrap_or(usize::MAX) {
            0 => 0,
            max => self.sqs_move_some(queue, task.destination.as_deref(), max, &may_write).await? as u64,
        };
        task.moved += moved;
        // A visible message of a FIFO queue cannot be taken while an earlier one of its group is in flight.
        if moved >= left || (moved == 0 && self.sqs_counts(queue).await?.visible == 0) {
            task.status = MoveStatus::Completed;
        } else if moved == 0 {
            sleep(PAUSE).await;
        } else if let Some(rate) = task.rate {
            sleep_until(start + Duration::from_secs(moved) / rate).await;
        }
        Ok(())
    }

    async fn record_move_end(&self, name: &str, task: &MoveTask) -> Result<()> {
        let end = |queue: &mut SqsQueue| {
            queue.move_task_mut(&task.id).into_iter().for_each(|recorded| recorded.clone_from(task));
            Ok(())
        };
        self.commit_sqs(&|image| edited(image, name, &end)).await?
    }
}

/// Returns the `FailureReason` for an error that another attempt would meet again.
fn lasting_failure(error: SqsError) -> Option<String> {
    match error.kind {
        ErrorKind::ServiceUnavailable | ErrorKind::RequestThrottled => None,
        ErrorKind::QueueDoesNotExist => Some("AWS.SimpleQueueService.NonExistentQueue".to_owned()),
        _ => Some(error.text),
    }
}
