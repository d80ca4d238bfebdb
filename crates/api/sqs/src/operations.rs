//! The operations on SQS queues, each with its permission.

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::forward::done_in_part;
use highwater_api_core::{ApiError, Result, Service};
use highwater_api_queues::sqs_queues::{Define, Edit, edited, no_queue};
use highwater_api_queues::{Counts, Purge, Worker};
use highwater_metadata::{Access, SqsQueue};
use highwater_types::{FeatureLevel, Operation};

use crate::SqsService;

/// The operations of one request. `action` is their name in the audit.
#[derive(Clone, Debug)]
pub struct SqsOperations(pub(crate) SqsService);

impl SqsOperations {
    pub fn new(service: &Service) -> Self {
        Self(SqsService::of(service))
    }

    /// Creates the queue that `define` returns. That gets the queue with this name, if there is one, and may refuse with `E`.
    pub async fn create<E: From<ApiError> + Display + Send>(&self, name: &str, define: Define<'_, E>) -> Result<(), E> {
        self.0.create_sqs_queue(name, define).await
    }

    /// Changes the definition of a queue. `about` names what changes.
    pub async fn edit<E: From<ApiError> + Display + Send>(
        &self,
        action: &'static str,
        name: &str,
        about: &str,
        edit: Edit<'_, E>,
    ) -> Result<(), E> {
        self.0.edit_sqs_queue(action, name, about, edit).await
    }

    /// Deletes a queue with its messages. A topic that existed before the queue stays, with its records.
    pub fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        self.0.delete_sqs_queue(name)
    }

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
        let worker = self.0.sqs_worker(&queue)?.polling();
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
                self.0.sqs_worker(&queue)?.change_all(Purge {}).await?;
                if !queue.is_fifo {
                    return Ok(());
                }
                let forgotten = self.0.commit_sqs(&|image| edited(image, name, &forget)).await;
                forgotten.map_err(|error| done_in_part("the messages are deleted", &error))?
            };
            grant.end(self.0.unless_isolated("purge_queue", pin!(purge)).await)
        })
    }
}
