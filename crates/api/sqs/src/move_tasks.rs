//! Runs the move tasks of the queues that this node leads.
//!
//! The count of a task is recorded once a second and at its end. The next leader continues from the recorded count, so
//! after a failure it can be too low.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::stream::{FuturesUnordered, StreamExt};
use highwater_api_core::{ApiError, Result};
use highwater_api_queues::sqs_queues::record;
use highwater_api_queues::{Batching, Delivery, LocalQueue, Terms};
use highwater_metadata::{Command, MoveProgress, MoveStatus, MoveTask, SQS_GROUP, SqsCommand, SqsQueue};
use highwater_types::protocol_headers::SQS_SOURCE;
use highwater_types::{ErrorCode, PartitionId, TopicId, TopicPartition};
use tokio::time::{sleep, sleep_until};

use crate::SqsService;
use highwater_api_queues::sqs_queues::edited;

/// The pause between two searches for tasks, and after a step that could move nothing.
const PAUSE: Duration = Duration::from_millis(200);
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
/// A task with a rate spreads its messages over this many steps a second.
const STEPS_PER_SECOND: u32 = 5;
const STEP_MAX: usize = 200;
/// Longer than the call that stores the copies may take.
const LEASE_MS: u64 = 60_000;

/// The failures of a task that a front has names for.
pub const NO_TARGET: &str = "the destination does not exist";
pub const NO_SOURCE: &str = "a message does not name a queue to which it may return";

impl SqsService {
    pub async fn run_sqs_move_tasks(self) {
        let mut runs = FuturesUnordered::new();
        let mut running = BTreeSet::new();
        loop {
            if runs.is_empty() {
                self.router.until(|image| image.sqs_queues().any(|queue| queue.active_move_task().is_some())).await;
            }
            for queue in self.router.image().sqs_queues() {
                if let Some(task) = queue.active_move_task()
                    && self.led_sqs_queue(only_partition(queue.topic)).is_some()
                    && running.insert(queue.topic)
                {
                    let topic = queue.topic;
                    let scope = self.router.scope_of(only_partition(topic));
                    runs.push(scope.run(self.run_move_task(topic, task.clone())).map(move |_| topic));
                }
            }
            tokio::select! {
                biased;
                Some(topic) = runs.next() => drop(running.remove(&topic)),
                () = sleep(PAUSE) => {}
            }
        }
    }

    /// Runs a task until its end is recorded, or this node no longer leads its queue.
    async fn run_move_task(&self, topic: TopicId, mut task: MoveTask) {
        let mut report_at = self.clock.instant();
        while let Some(queue) = self.led_sqs_queue(only_partition(topic))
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
    }

    /// Moves some messages, and waits for as long as the rate demands.
    async fn advance_move_task(&self, queue: &SqsQueue, task: &mut MoveTask) -> Result<()> {
        let start = self.clock.instant();
        let left = task.to_move.saturating_sub(task.moved);
        let max = task.rate.map_or(left, |rate| left.min(rate.div_ceil(STEPS_PER_SECOND).into()));
        let moved = match usize::try_from(max).unwrap_or(usize::MAX) {
            0 => 0,
            max => self.move_some(queue, task, max.min(STEP_MAX)).await? as u64,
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

    /// Returns the number of moved messages. Each leaves its queue only after its copy is committed.
    async fn move_some(&self, source: &SqsQueue, task: &MoveTask, max: usize) -> Result<usize> {
        let terms = Terms { lease_ms: Some(LEASE_MS), batching: Batching::WithFollowers, ..Terms::default() };
        let queue = LocalQueue::of_node(self.partition(source.name.as_str(), 0)?, SQS_GROUP)?;
        // The next leader continues the task, and would end it without the messages that this one has leased.
        let worker = self.sqs_worker(source)?.beside_leader("move-task", terms)?;
        let taken = worker.gather(max, Duration::ZERO).await?;
        let mut moved = 0;
        let target_of = |delivery: &Delivery| {
            let named = task.destination.as_deref().or_else(|| record::text_of(&delivery.record.0, SQS_SOURCE))?;
            task.targets.iter().find(|target| *target == named)
        };
        let runs: Vec<&[Delivery]> = taken.messages.chunk_by(|one, next| target_of(one) == target_of(next)).collect();
        for run in runs {
            let result = async {
                let target =
                    self.sqs_queue(run.first().and_then(target_of).ok_or_else(|| ApiError::invalid(NO_SOURCE))?)?;
                self.store_copies(
                    source,
                    PartitionId::new(0),
                    &target,
                    run.iter().map(|it| record::redriven(queue.for_move(it.record.0.clone()))).collect(),
                )
                .await?;
                worker.remove(run.iter().map(|it| (it.partition, it.token)).collect()).await
            };
            if let Err(error) = result.await {
                worker.give_back(taken.messages.split_at(moved).1).await;
                // The next step meets the error again, after these have been counted.
                return if moved > 0 { Ok(moved) } else { Err(error) };
            }
            moved += run.len();
        }
        Ok(moved)
    }

    async fn record_move_end(&self, name: &str, task: &MoveTask) -> Result<()> {
        let end = |queue: &mut SqsQueue| {
            queue.move_task_mut(&task.id).into_iter().for_each(|recorded| recorded.clone_from(task));
            Ok(())
        };
        self.commit_sqs(&|image| edited(image, name, &end)).await?
    }
}

/// A queue with a move task has one partition.
const fn only_partition(topic: TopicId) -> TopicPartition {
    TopicPartition { topic, partition: PartitionId::new(0) }
}

/// Returns the reason for an error that another attempt would meet again.
fn lasting_failure(error: ApiError) -> Option<String> {
    match error.code {
        ErrorCode::UnknownTopic => Some(NO_TARGET.to_owned()),
        ErrorCode::OutcomeUnknown | ErrorCode::DiskFull | ErrorCode::UnknownGroup | ErrorCode::Overloaded => None,
        code => (!code.is_retryable()).then_some(error.message),
    }
}
