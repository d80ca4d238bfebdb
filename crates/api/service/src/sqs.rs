//! The definitions that the front `sqs` keeps in the metadata, and the permissions for them. A queue is a topic with the
//! queue group `sqs`, or a named queue, and an SNS topic is an exchange.
//!
//! Never: knows Amazon's limits, names or texts; the front does.

pub mod calls;
mod changes;
mod endpoints;
mod move_tasks;
mod protections;
pub mod record;
mod store;
mod topics;

use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_metadata::{Access, SQS_GROUP, Topic};
pub use highwater_metadata::{MoveStatus, MoveTask, Redrive, SigningKey, SqsQueue};
use highwater_types::{ErrorCode, FeatureLevel, Operation, TopicPartition};

pub use self::endpoints::{ENDPOINT, Endpoints, NewEndpoint, Standing};
pub(crate) use self::endpoints::{is_of_endpoint, listed_arguments};
pub use self::move_tasks::{NO_SOURCE, NO_TARGET};
pub use self::store::{NewRecord, Position};
pub use self::topics::{Routed, SnsTopic, Subscription};
use crate::queues::{Count, Counts, Purge, Worker};
use crate::{ApiError, Result, Service};

/// The operations of one request. `action` is their name in the audit.
#[derive(Clone, Debug)]
pub struct SqsService(pub(crate) Service);

impl SqsService {
    /// Returns a queue with whose topic the client may do something for as long as the request lasts.
    pub fn queue(&self, action: &'static str, operation: Operation, name: &str) -> Result<Arc<SqsQueue>> {
        self.0.hold_access(action, &Access::topic(operation, name))?;
        Some(self.0.sqs_queue(name)?).filter(|queue| !queue.is_for_endpoint).ok_or_else(|| no_queue(name))
    }

    /// Returns the queue group of the named queue that a new queue with this name would share.
    pub fn named_group(&self, name: &str) -> Option<String> {
        Some(self.0.router.image().named_queue_for_sqs(name)?.group().to_owned())
    }

    /// Returns the sorted names of the selected queues that the client may see.
    pub fn queue_names(&self, is_listed: &dyn Fn(&SqsQueue) -> bool, max: usize) -> Result<Vec<String>> {
        self.0.check_contact("list_sqs_queues")?;
        let image = self.0.router.image();
        let listed = image.sqs_queues().filter(|queue| !queue.is_for_endpoint && is_listed(queue));
        Ok(listed
            .map(|queue| queue.name.as_str())
            .filter(|name| self.0.may(&Access::topic(Operation::Describe, name)))
            .take(max)
            .map(str::to_owned)
            .collect())
    }

    /// Returns all queues with this dead-letter queue, to a client that may move its messages.
    pub fn sources(&self, action: &'static str, name: &str) -> Result<Vec<String>> {
        [Operation::AlterConfigs, Operation::Read]
            .into_iter()
            .try_for_each(|it| self.queue(action, it, name).map(drop))?;
        let is_source = |queue: &&Arc<SqsQueue>| queue.redrive.as_ref().is_some_and(|redrive| redrive.target == name);
        Ok(self.0.router.image().sqs_queues().filter(is_source).map(|queue| queue.name.to_string()).collect())
    }

    /// Returns a queue with its worker, which all its clients are together.
    pub fn worker(&self, action: &'static str, name: &str) -> Result<(Arc<SqsQueue>, Worker)> {
        let queue = self.queue(action, Operation::Read, name)?;
        let mut worker = self.0.sqs_worker(&queue)?;
        worker.is_polling = true;
        Ok((queue, worker))
    }

    pub fn counts<'a>(&'a self, action: &'static str, name: &'a str) -> BoxFuture<'a, Result<Counts>> {
        Box::pin(async move {
            self.0.while_allowed(self.0.sqs_counts(&*self.queue(action, Operation::Describe, name)?)).await
        })
    }

    /// Deletes all messages, including those in flight, and forgets the deduplication ids of a FIFO queue.
    pub fn purge<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let grant = self.0.authorize("purge_queue", &[Access::topic(Operation::Delete, name)], &String::new)?;
            let forget = |queue: &mut SqsQueue| {
                queue.purges += u64::from(queue.is_fifo && self.0.is_at(FeatureLevel::SEVENTEEN));
                Ok(())
            };
            let purge = async {
                let queue = self.0.sqs_queue(name)?;
                self.0.sqs_worker(&queue)?.call_all(|| Purge {}).await?;
                match queue.is_fifo {
                    true => self.0.commit_sqs(&|image| changes::edited(image, name, &forget)).await?,
                    false => Ok(()),
                }
            };
            grant.end(self.0.unless_isolated("purge_queue", pin!(purge)).await)
        })
    }
}

impl Service {
    fn sqs_queue(&self, name: &str) -> Result<Arc<SqsQueue>> {
        self.router.image().sqs_queue(name).cloned().ok_or_else(|| no_queue(name))
    }

    /// Returns the queue that SQS has defined on a partition, if this node leads that.
    pub(crate) fn led_sqs_queue(&self, id: TopicPartition) -> Option<Arc<SqsQueue>> {
        let image = self.router.image();
        let queue = image.sqs_queue_of_topic(id.topic).filter(|_| !image.is_on_standby(id.topic)).cloned()?;
        self.router.open_partition(id)?.leadership().serves_writes.then_some(queue)
    }

    fn sqs_topic(&self, queue: &SqsQueue) -> Result<Arc<Topic>> {
        self.router.image().topic_by_id(queue.topic).cloned().ok_or_else(|| no_queue(queue.name.as_str()))
    }

    fn sqs_worker(&self, queue: &SqsQueue) -> Result<Worker> {
        let topic = self.sqs_topic(queue)?;
        of_queue(Worker::new(self, topic.name.as_str(), queue.group(), SQS_GROUP, None)?, queue)
    }

    /// Like every call to a leader, this first brings the queue group up to date.
    pub(crate) async fn sqs_counts(&self, queue: &SqsQueue) -> Result<Counts> {
        let topic = self.sqs_topic(queue)?;
        let observer = of_queue(Worker::observer(self, topic.name.as_str(), queue.group(), SQS_GROUP, None)?, queue)?;
        let mut sum = Counts::default();
        for part in observer.call_all(|| Count {}).await?.into_iter().map(|reply| reply.counts) {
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

fn no_queue(name: &str) -> ApiError {
    ApiError::new(ErrorCode::UnknownTopic, format!("there is no SQS queue '{name}'"))
}
