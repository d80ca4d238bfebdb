//! The way of a change to a queue: its permissions, the controller, the wait for the other nodes, and the audit.
//!
//! Invariant: no change overwrites another one. A change that has lost a race is made again from the newer metadata.

use std::fmt::Display;
use std::pin::pin;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use highwater_api_core::{ApiError, Result};
use highwater_api_topology::Declarations;
use highwater_metadata::{Access, Command, MetadataImage, Reply, SQS_GROUP, SqsCommand, SqsQueue};
use highwater_types::Operation::{Alter, AlterConfigs, Create, Delete, Describe, Read, Write};
use highwater_types::{ErrorCode, FeatureLevel};

use super::no_queue;
use crate::{Declared, QueueService};

/// The most races that a change may lose.
const ROUNDS_MAX: usize = 100;

/// Returns the command for a change, or `None` if nothing is left to change.
type Plan<'a, E> = &'a (dyn Fn(&MetadataImage) -> Result<Option<SqsCommand>, E> + Sync);
pub type Define<'a, E> = &'a (dyn Fn(Option<&SqsQueue>) -> Result<Option<SqsQueue>, E> + Sync);
pub type Edit<'a, E> = &'a (dyn Fn(&mut SqsQueue) -> Result<(), E> + Sync);

/// `E` is the error with which the caller refuses a definition.
impl QueueService {
    /// Creates the queue that `define` returns. That gets the queue with this name, if there is one.
    pub async fn create_sqs_queue<E: From<ApiError> + Display + Send>(
        &self,
        name: &str,
        define: Define<'_, E>,
    ) -> Result<(), E> {
        const ACTION: &str = "create_sqs_queue";
        let describe = Access::topic(Describe, name);
        // Many programs create their queues at every start. That changes nothing, so seeing the queue is enough.
        if let Ok(queue) = self.sqs_queue(name)
            && self.may(&describe)
        {
            self.check(ACTION, &describe)?;
            self.controller.until_applied_everywhere().await;
            return define(Some(&queue)).map(drop);
        }
        let plan = |image: &MetadataImage| {
            let Some(queue) = define(image.sqs_queue(name).map(Arc::as_ref))? else { return Ok(None) };
            let queue = SqsQueue { is_adopted: image.topic(&queue.name).is_some(), ..queue };
            // The queue may keep the topic from growing, and its deletes may release records.
            for operation in [Read, Alter].into_iter().filter(|_| queue.is_adopted) {
                self.check(ACTION, &Access::topic(operation, name))?;
            }
            self.check_sqs_moves(ACTION, None, &queue)?;
            Ok::<_, E>(Some(SqsCommand::Create(Arc::new(queue))))
        };
        self.change_sqs(ACTION, Access::topic(Create, name), "", &plan).await?;
        if let Ok(queue) = self.sqs_queue(name) {
            self.until_led(self.partitions_of_topic(queue.topic)).await;
        }
        // So that the other protocols see the queue group at once.
        let _next_call_does_it = self.update_sqs_group(name).await;
        Ok(())
    }

    /// Changes the definition of a queue. `about` names what changes.
    pub async fn edit_sqs_queue<E: From<ApiError> + Display + Send>(
        &self,
        action: &'static str,
        name: &str,
        about: &str,
        edit: Edit<'_, E>,
    ) -> Result<(), E> {
        let checked = |queue: &mut SqsQueue| {
            let before = queue.clone();
            edit(queue)?;
            Ok::<_, E>(self.check_sqs_moves(action, Some(&before), queue)?)
        };
        let settings = |queue: &Arc<SqsQueue>| Declared::Sqs(Arc::clone(queue)).config(&self.router.image(), None);
        let before = self.sqs_queue(name).ok();
        self.change_sqs(action, Access::topic(AlterConfigs, name), about, &|image| edited(image, name, &checked))
            .await?;
        let after = self.sqs_queue(name).ok();
        // A call that has changed nothing may repeat one that has failed here.
        if after == before || after.as_ref().map(settings) != before.as_ref().map(settings) {
            self.update_sqs_group(name).await?;
        }
        Ok(())
    }

    /// Deletes a queue with its messages. A topic that existed before the queue stays, with its records.
    pub fn delete_sqs_queue<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move {
            let queue = self.sqs_queue(name);
            if queue.as_ref().is_ok_and(|queue| queue.named_group.is_some()) {
                return self.delete_shared_sqs_queue(name).await;
            }
            let plan = |_: &MetadataImage| queue.clone().map(|queue| Some(SqsCommand::Delete(queue.topic)));
            self.change_sqs("delete_sqs_queue", Access::topic(Delete, name), "", &plan).await?;
            let queue = queue?;
            if queue.is_adopted {
                self.delete_group_of_queue(queue.topic, SQS_GROUP).await;
            }
            Ok(())
        })
    }

    /// Deletes the named queue that SQS's clients share.
    async fn delete_shared_sqs_queue(&self, name: &str) -> Result<()> {
        self.check("delete_sqs_queue", &Access::topic(Delete, name))?;
        let queue = self.router.image().named_queue_for_sqs(name).cloned().ok_or_else(|| no_queue(name))?;
        Ok(self.remove_declared_queue(&Declarations::new(self, &queue.vhost), &queue).await?)
    }

    /// Whoever has messages moved must be allowed to read their queue and to write to their targets.
    fn check_sqs_moves(&self, action: &'static str, before: Option<&SqsQueue>, next: &SqsQueue) -> Result<()> {
        let redrive = next.redrive.iter().filter(|_| before.is_none_or(|it| it.redrive != next.redrive));
        let tasks = next
            .move_tasks
            .iter()
            .filter(|task| before.is_none_or(|it| it.move_tasks.iter().all(|old| old.id != task.id)));
        redrive.map(|redrive| &redrive.target).chain(tasks.flat_map(|task| &task.targets)).try_for_each(|target| {
            self.check(action, &Access::topic(Read, next.name.as_str()))?;
            self.check(action, &Access::topic(Write, target))
        })
    }

    /// Checks, makes and audits a change.
    async fn change_sqs<E: From<ApiError> + Display + Send>(
        &self,
        action: &'static str,
        need: Access<'_>,
        about: &str,
        plan: Plan<'_, E>,
    ) -> Result<(), E> {
        let grant = self.authorize(action, &[need], &|| about.to_owned())?;
        match self.unless_isolated(action, pin!(self.commit_sqs(plan))).await {
            Ok(Err(refusal)) => {
                let _recorded = grant.end::<()>(Err(ApiError::invalid(refusal.to_string())));
                Err(refusal)
            }
            other => grant.end(other)?,
        }
    }

    /// Creates or reconfigures the queue group. Until then, its messages expire by the old settings.
    async fn update_sqs_group(&self, name: &str) -> Result<()> {
        let Ok(queue) = self.sqs_queue(name) else { return Ok(()) };
        self.sqs_counts(&queue).await.map(drop).map_err(|error| {
            let text =
                format!("the attributes of queue '{name}' are stored, but do not apply yet; repeat the call: {error}");
            ApiError::new(ErrorCode::OutcomeUnknown, text)
        })
    }

    /// Commits a change, and waits until all nodes have it. The inner error is that of the plan.
    pub fn commit_sqs<'a, E: Send + 'a>(&'a self, plan: Plan<'a, E>) -> BoxFuture<'a, Result<Result<(), E>>> {
        Box::pin(async move {
            self.require(FeatureLevel::ELEVEN, "an SQS queue")?;
            for _ in 0..ROUNDS_MAX {
                let reply = match plan(&self.router.image()) {
                    Ok(Some(command)) => self.charged_controller().submit(Command::Sqs(command)).await?,
                    Ok(None) => Reply::Done,
                    Err(refusal) => return Ok(Err(refusal)),
                };
                if reply != Reply::Outdated {
                    self.controller.until_applied_everywhere().await;
                    return Ok(Ok(()));
                }
            }
            Err(ApiError::new(ErrorCode::Overloaded, "too many requests change the queue at once; try again"))
        })
    }
}

/// Returns the command that replaces a queue with an edited copy, unless the two are equal.
pub fn edited<E: From<ApiError>>(
    image: &MetadataImage,
    name: &str,
    edit: Edit<'_, E>,
) -> Result<Option<SqsCommand>, E> {
    let now = image.sqs_queue(name).ok_or_else(|| no_queue(name))?;
    let mut next = SqsQueue::clone(now);
    edit(&mut next)?;
    Ok((next != **now).then(|| SqsCommand::Replace(Arc::new(SqsQueue { version: now.version + 1, ..next }))))
}
