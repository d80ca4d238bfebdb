//! The queues that are defined by the attributes of SQS: their definitions, their workers, and the copies of their messages in
//! other queues. Operators change and delete them like any other queue, and the mover carries their dead letters.

pub mod calls;
mod changes;
mod copies;
pub mod record;

use std::sync::Arc;

use highwater_api_core::{ApiError, Result};
use highwater_metadata::{SQS_GROUP, SqsQueue, Topic};
use highwater_types::{ErrorCode, TopicPartition};

pub use self::changes::{Define, Edit, edited};
pub use self::copies::{Outcome, Position, address_to, key_of};
use crate::{Count, Counts, QueueService, Worker};

impl QueueService {
    pub fn sqs_queue(&self, name: &str) -> Result<Arc<SqsQueue>> {
        self.router.image().sqs_queue(name).cloned().ok_or_else(|| no_queue(name))
    }

    /// Returns the queue that SQS has defined on a partition, if this node leads that.
    pub fn led_sqs_queue(&self, id: TopicPartition) -> Option<Arc<SqsQueue>> {
        let image = self.router.image();
        let queue = image.sqs_queue_of_topic(id.topic).filter(|_| !image.is_on_standby(id.topic)).cloned()?;
        self.router.open_partition(id)?.leadership().serves_writes.then_some(queue)
    }

    pub fn sqs_topic(&self, queue: &SqsQueue) -> Result<Arc<Topic>> {
        self.router.image().topic_by_id(queue.topic).cloned().ok_or_else(|| no_queue(queue.name.as_str()))
    }

    pub fn sqs_worker(&self, queue: &SqsQueue) -> Result<Worker> {
        let topic = self.sqs_topic(queue)?;
        of_queue(Worker::new(self, topic.name.as_str(), queue.group(), SQS_GROUP, None)?, queue)
    }

    /// Like every call to a leader, this first brings the queue group up to date.
    pub async fn sqs_counts(&self, queue: &SqsQueue) -> Result<Counts> {
        let topic = self.sqs_topic(queue)?;
        let observer = of_queue(Worker::observer(self, topic.name.as_str(), queue.group(), SQS_GROUP, None)?, queue)?;
        let mut sum = Counts::default();
        for part in observer.call_all(Count {}).await?.into_iter().map(|reply| reply.counts) {
            sum.visible += part.visible;
            sum.in_flight += part.in_flight;
            sum.delayed += part.delayed;
        }
        Ok(sum)
    }
}

/// Fails if the name of the queue's topic belongs to a later one.
fn of_queue(worker: Worker, queue: &SqsQueue) -> Result<Worker> {
    if worker.topic.id == queue.topic { Ok(worker) } else { Err(no_queue(queue.name.as_str())) }
}

pub fn no_queue(name: &str) -> ApiError {
    ApiError::new(ErrorCode::UnknownTopic, format!("there is no SQS queue '{name}'"))
}
