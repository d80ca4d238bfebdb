//! Long polls. Those of one queue stand in line on their node, and only the first one waits at the leader. So a message
//! wakes one poll, and thousands of them need one call to another node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use highwater_metadata::SqsQueue;
use highwater_types::TopicId;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout_at};

use super::calls::{Call, Reply};
use super::leader::Leader;
use crate::{Budget, Result, Service};

/// The interval at which a queue is asked if there is no room to wait at its leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The lines of a node.
#[derive(Debug, Default)]
pub(crate) struct Polls {
    lines: Mutex<BTreeMap<TopicId, Weak<Semaphore>>>,
}

impl Polls {
    fn line_of(&self, topic: TopicId) -> Arc<Semaphore> {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(line) = lines.get(&topic).and_then(Weak::upgrade) {
            return line;
        }
        let line = Arc::new(Semaphore::new(1));
        if lines.insert(topic, Arc::downgrade(&line)).is_none() && lines.len().is_power_of_two() {
            lines.retain(|_, line| line.strong_count() > 0);
        }
        line
    }
}

impl Service {
    /// Repeats a `Take` until it gets messages, the wait is over, or the node stops.
    pub(super) async fn sqs_poll(&self, queue: &SqsQueue, take: Call, wait: Duration) -> Result<Reply> {
        let deadline = self.clock.instant() + wait;
        let mut reply = self.sqs_take(queue, &take).await?;
        if !reply.deliveries.is_empty() || wait.is_zero() {
            return Ok(reply);
        }
        let line = self.sqs_polls.line_of(queue.topic);
        let Ok(_turn) = timeout_at(deadline, line.acquire()).await else { return Ok(reply) };
        while reply.deliveries.is_empty() && self.clock.instant() < deadline {
            tokio::select! {
                biased;
                () = self.shutdown.requested() => break,
                waited = Box::pin(timeout_at(deadline, self.until_visible(queue, wait))) => waited.unwrap_or(Ok(()))?,
            }
            reply = self.sqs_take(queue, &take).await?;
        }
        Ok(reply)
    }

    async fn sqs_take(&self, queue: &SqsQueue, take: &Call) -> Result<Reply> {
        let place = self.answer_place().await?;
        let reply = self.sqs_call(queue, take.clone()).await?;
        if !reply.deliveries.is_empty() {
            self.keep_answer_place(place);
        }
        Ok(reply)
    }

    async fn until_visible(&self, queue: &SqsQueue, wait: Duration) -> Result<()> {
        let place = Leader::find(self, queue.topic).is_err().then(|| self.budget(Budget::RemotePolls).try_acquire(1));
        if let Some(None) = place {
            sleep(POLL_INTERVAL).await;
            return Ok(());
        }
        self.sqs_call(queue, Call::Wait { wait_ms: wait.as_secs() * 1_000 }).await.map(drop)
    }
}
