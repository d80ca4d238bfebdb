//! Runs the movers of queues that have no host, each for as long as it has dead letters.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_api_core::{Result, locked};
use highwater_broker::router::Held;
use highwater_metadata::{SQS_GROUP, SqsQueue};
use highwater_types::TopicPartition;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::unrouted::KEPT_MAX;
use super::{DISCARDED, Mover, Rule};
use crate::{DeadLetterWait, Declared, LocalQueue, QueueService};

/// The interval at which queues are checked for dead letters, and running movers for a changed rule.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The running movers, each with its start and the signal of its end.
#[derive(Debug, Default)]
pub(crate) struct Movers(Mutex<BTreeMap<TopicPartition, (Instant, CancellationToken)>>);

impl QueueService {
    pub async fn supervise_movers(self) {
        let has_mover = |queue: &Arc<SqsQueue>| queue.redrive.is_some() || queue.is_for_endpoint;
        loop {
            self.router.until(|image| image.sqs_queues().any(has_mover)).await;
            sleep(CHECK_INTERVAL).await;
            for source in self.router.image().sqs_queues().filter(|queue| has_mover(queue)) {
                for id in self.partitions_of_topic(source.topic) {
                    let open = self.router.held_partition(id).and_then(Held::open);
                    if let Some(Ok(queue)) = open.map(|it| LocalQueue::of_node(it, SQS_GROUP)) {
                        self.router.scope_of(id).call(|| self.start_mover(id, &queue));
                    }
                }
            }
        }
    }

    /// Waits until the dead letters of a queue have left, unless their target has held them up already.
    pub(crate) async fn await_mover(&self, declared: &Declared, id: TopicPartition, queue: &LocalQueue) {
        if let Declared::Sqs(_) = declared
            && let Some((began, ended)) = self.start_mover(id, queue)
        {
            let _held_up = timeout_at(began + CHECK_INTERVAL, ended.cancelled()).await;
        }
    }

    /// Waits until the dead letters of all queues of SQS have left, for as long as they move.
    pub async fn await_movers(&self) {
        let image = self.router.image();
        let sources: Vec<_> = image.sqs_queues().flat_map(|queue| self.partitions_of_topic(queue.topic)).collect();
        for id in sources {
            if let Some(Held::Open(partition)) = self.router.held_partition(id)
                && let Ok(queue) = LocalQueue::of_node(partition, SQS_GROUP)
            {
                let Some((_, ended)) = self.start_mover(id, &queue) else { continue };
                let mut wait = DeadLetterWait::default();
                while !ended.is_cancelled() && wait.goes_on(queue.dead_count() as u64, &self.clock).await {}
            }
        }
    }

    /// Returns whether the dead letters of a queue have to wait for their target.
    pub(crate) fn is_mover_late(&self, id: TopicPartition) -> bool {
        locked(&self.state().movers.0)
            .get(&id)
            .is_some_and(|(began, _)| *began + CHECK_INTERVAL <= self.clock.instant())
    }

    /// Returns the rule of a queue that this node leads. While its target does not exist, dead letters stay. Of an
    /// endpoint that names none, only the newest do.
    fn rule_of(&self, id: TopicPartition) -> Option<Rule> {
        let source = self.led_sqs_queue(id)?;
        let image = self.router.image();
        let target = image.redrive_target(&source).cloned();
        (target.is_some() || image.discards_dead_letters(&source)).then_some(Rule::Queue {
            source,
            partition: id.partition,
            target,
        })
    }

    fn start_mover(&self, id: TopicPartition, queue: &LocalQueue) -> Option<(Instant, CancellationToken)> {
        let dead = queue.dead_count();
        if dead <= KEPT_MAX.0 && dead as u64 == queue.copy_count(DISCARDED) {
            return None;
        }
        let rule = self.rule_of(id)?;
        let start = || {
            let service = self.as_node();
            let mover = Mover::new(&service, queue.clone(), rule);
            let scope = self.router.scope_of(id);
            self.shutdown.spawn_background(async move {
                if let Some(Err(error)) = scope.run(mover.run(id)).await {
                    tracing::debug!(partition = %id, %error, "cannot move dead letters yet");
                }
                locked(&service.state().movers.0).remove(&id).into_iter().for_each(|(_, ended)| ended.cancel());
            });
            (self.clock.instant(), CancellationToken::new())
        };
        Some(locked(&self.state().movers.0).entry(id).or_insert_with(start).clone())
    }
}

impl Mover {
    async fn run(mut self, id: TopicPartition) -> Result<()> {
        while self.service.rule_of(id).as_ref() == Some(&self.rule) {
            self.has_deaths |= self.queue.dead_count() > self.routed.len();
            self.advance().await?;
            if self.is_busy() {
                timeout(CHECK_INTERVAL, poll_fn(|context| self.poll_step(context))).await.unwrap_or(Ok(()))?;
            } else if self.queue.dead_count() <= self.routed.len() {
                break;
            }
        }
        Ok(())
    }
}
