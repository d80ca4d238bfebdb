//! Starts, lists and cancels the tasks that move messages out of a dead-letter queue. The service carries them out.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use highwater_service::sqs::{MoveStatus, MoveTask, SqsQueue};
use highwater_types::Operation::{self, AlterConfigs, Describe, Write};
use serde_json::{Value, json};

use super::queues::positive;
use super::{ErrorKind, Result, Sqs, SqsError};

const START: &str = "start_message_move_task";
/// The number of tasks that a queue remembers.
const KEPT_MAX: u32 = 10;
const RATE_MAX: u32 = 500;

impl Sqs {
    /// Starts to move the messages that are visible now, and returns the handle of the task. Without a destination, each
    /// message returns to the queue that it came from. `rate` is in messages a second.
    pub(crate) async fn start_move_task(
        &self,
        source_arn: &str,
        destination_arn: Option<&str>,
        rate: Option<i64>,
    ) -> Result<String> {
        let source = self.queue_at(START, AlterConfigs, "SourceArn", source_arn)?;
        let origins = self.service.sources(START, source.name.as_str())?;
        let destination = destination_arn.map(|arn| self.queue_at(START, Write, "DestinationArn", arn)).transpose()?;
        let task = MoveTask {
            // The handle alone has to lead to the queue.
            id: format!("{}:{}", source.name, self.clock.unique_id()),
            targets: Self::move_targets(origins, &source, destination.as_deref())?,
            destination: destination.map(|queue| queue.name.to_string()),
            rate: positive("MaxNumberOfMessagesPerSecond", rate, RATE_MAX)?,
            started_at: self.clock.now(),
            to_move: self.service.counts(START, source.name.as_str()).await?.visible,
            moved: 0,
            status: MoveStatus::Running,
            failure: None,
        };
        let about = format!("to:{}", task.targets.join(","));
        self.service.edit(START, source.name.as_str(), &about, &|queue| add(queue, &task)).await?;
        Ok(self.task_handle(&task))
    }

    /// Returns the handle of a task in Amazon's form, which is JSON in base64.
    pub(crate) fn task_handle(&self, task: &MoveTask) -> String {
        let (name, id) = task.id.split_once(':').unwrap_or_default();
        BASE64_STANDARD.encode(json!({"taskId": id, "sourceArn": self.account.arn("sqs", name)}).to_string())
    }

    /// Reverses [`Self::task_handle`]. Earlier releases gave out the id itself.
    fn task_id(handle: &str) -> Option<String> {
        let Ok(bytes) = BASE64_STANDARD.decode(handle) else { return Some(handle.to_owned()) };
        let fields: Value = highwater_json::read(&bytes).ok()?;
        let name = fields.get("sourceArn")?.as_str()?.rsplit(':').next()?;
        Some(format!("{name}:{}", fields.get("taskId")?.as_str()?))
    }

    /// Returns the queues to which a new task may move messages. A message names its source in a header, which any
    /// producer of the topic can write, so that header alone must not decide.
    fn move_targets(origins: Vec<String>, source: &SqsQueue, destination: Option<&SqsQueue>) -> Result<Vec<String>> {
        let fault = match destination {
            _ if origins.is_empty() => "Source queue must be configured as a Dead Letter Queue.",
            Some(queue) if queue.name == source.name => "The source and the destination must be different queues.",
            Some(queue) if queue.is_fifo != source.is_fifo => {
                "The source and the destination must be queues of the same type."
            }
            Some(queue) => return Ok(vec![queue.name.to_string()]),
            None => return Ok(origins),
        };
        Err(SqsError::invalid(fault))
    }

    /// Returns the last tasks of a queue, the newest first.
    pub(crate) fn list_move_tasks(&self, source_arn: &str, max: Option<i64>) -> Result<Vec<MoveTask>> {
        let source = self.queue_at("list_message_move_tasks", Describe, "SourceArn", source_arn)?;
        let max = positive("MaxResults", max, KEPT_MAX)?.unwrap_or(1);
        Ok(source.move_tasks.iter().take(max as usize).cloned().collect())
    }

    /// Has a task stop, and returns the number of messages that it is known to have moved.
    pub(crate) async fn cancel_move_task(&self, handle: &str) -> Result<u64> {
        let id = Self::task_id(handle).unwrap_or_default();
        let (name, _) =
            id.split_once(':').ok_or_else(|| SqsError::invalid("Value for parameter TaskHandle is invalid."))?;
        let cancel = |queue: &mut SqsQueue| {
            let unknown = || SqsError::new(ErrorKind::ResourceNotFoundException, "Task does not exist.");
            let task = queue.move_task_mut(&id).ok_or_else(unknown)?;
            match std::mem::replace(&mut task.status, MoveStatus::Cancelling) {
                MoveStatus::Running => Ok(()),
                _ => Err(SqsError::invalid("Only active tasks can be cancelled.")),
            }
        };
        let cancelled = self.service.edit("cancel_message_move_task", name, "", &cancel).await;
        let queue = cancelled
            .and_then(|()| Ok(self.service.queue("cancel_message_move_task", AlterConfigs, name)?))
            .map_err(|error| of_resource("SourceArn", error))?;
        Ok(queue.move_tasks.iter().find(|task| task.id == id).map_or(0, |task| task.moved))
    }

    /// Returns the queue whose ARN is in a parameter.
    fn queue_at(
        &self,
        action: &'static str,
        operation: Operation,
        parameter: &str,
        arn: &str,
    ) -> Result<Arc<SqsQueue>> {
        let invalid = || SqsError::invalid_value(parameter, arn, "Must be the ARN of a queue of this account");
        let name = self.account.name_in("sqs", arn).ok_or_else(invalid)?;
        self.service.queue(action, operation, name).map_err(|error| of_resource(parameter, error.into()))
    }
}

fn add(queue: &mut SqsQueue, task: &MoveTask) -> Result<()> {
    // The command may have been repeated because its answer was lost.
    if queue.move_task_mut(&task.id).is_some() {
        return Ok(());
    }
    if queue.active_move_task().is_some() {
        return Err(SqsError::invalid(
            "There is already a task running. Only one active task is allowed for a source queue arn at a given time.",
        ));
    }
    queue.move_tasks.insert(0, task.clone());
    queue.move_tasks.truncate(KEPT_MAX as usize);
    Ok(())
}

/// The actions about move tasks have their own error for an unknown queue.
fn of_resource(parameter: &str, error: SqsError) -> SqsError {
    if error.kind != ErrorKind::QueueDoesNotExist {
        return error;
    }
    let text = format!("The resource that you specified for the {parameter} parameter doesn't exist.");
    SqsError::new(ErrorKind::ResourceNotFoundException, text)
}
