//! The actions of SQS about queues, their attributes and tags, and move tasks.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use highwater_service::sqs::{NO_SOURCE, NO_TARGET};

use crate::answer::Answer;
use crate::names::Names;
use crate::operations::{MoveStatus, Paging, QueuePage, Result};
use crate::params::Params;
use crate::request::Request;

const ATTRIBUTES: Names = Names::flat("Attributes", "Attribute");
const TAGS: Names = Names::flat("Tags", "Tag");

/// Returns the work of a request, if its action is one of these.
pub(crate) fn run<'a>(request: &'a Request, out: &'a mut Answer) -> Option<BoxFuture<'a, Result<()>>> {
    let (sqs, params) = (&request.sqs, request.params());
    Some(match request.action.as_str() {
        "CreateQueue" | "ListQueues" if request.is_at_queue() => return None,
        "CreateQueue" => Box::pin(create(request, out)),
        "GetQueueUrl" => Box::pin(async { find(request, out) }),
        "ListQueues" => Box::pin(async { list(request, out) }),
        "ListDeadLetterSourceQueues" => Box::pin(async { list_sources(request, out) }),
        "DeleteQueue" => Box::pin(async { Ok(sqs.service.delete(request.queue()?).await?) }),
        "GetQueueAttributes" => Box::pin(attributes(request, out)),
        "SetQueueAttributes" => {
            Box::pin(async move { sqs.set_queue_attributes(request.queue()?, &params.map(ATTRIBUTES)?).await })
        }
        "TagQueue" => Box::pin(async move { sqs.tag_queue(request.queue()?, &params.map(TAGS)?).await }),
        "UntagQueue" => Box::pin(async move {
            sqs.untag_queue(request.queue()?, &params.texts(Names::flat("TagKeys", "TagKey"))?).await
        }),
        "ListQueueTags" => Box::pin(async { sqs.queue_tags(request.queue()?).map(|tags| write_map(out, TAGS, &tags)) }),
        "AddPermission" => Box::pin(add_permission(request)),
        "RemovePermission" => {
            Box::pin(async move { sqs.remove_permission(request.queue()?, params.required("Label")?).await })
        }
        "StartMessageMoveTask" => Box::pin(start_task(request, out)),
        "ListMessageMoveTasks" => Box::pin(async { list_tasks(request, out) }),
        "CancelMessageMoveTask" => Box::pin(cancel_task(request, out)),
        _ => return None,
    })
}

async fn create(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let name = params.required("QueueName")?;
    request.sqs.create_queue(name, &params.map(ATTRIBUTES)?, &params.map(Names::flat("tags", "Tag"))?).await?;
    out.text("QueueUrl", &request.queue_url(name));
    Ok(())
}

fn find(request: &Request, out: &mut Answer) -> Result<()> {
    let name = request.params().required("QueueName")?;
    request.sqs.queue_exists(name, request.params().text("QueueOwnerAWSAccountId")?)?;
    out.text("QueueUrl", &request.queue_url(name));
    Ok(())
}

fn list(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let page = request.sqs.list_queues(params.text("QueueNamePrefix")?.unwrap_or_default(), paging(params)?)?;
    if !page.names.is_empty() {
        write_page(request, out, "QueueUrls", &page);
    }
    Ok(())
}

fn list_sources(request: &Request, out: &mut Answer) -> Result<()> {
    let page = request.sqs.dead_letter_sources(request.queue()?, paging(request.params())?)?;
    write_page(request, out, "queueUrls", &page);
    Ok(())
}

fn paging(params: Params<'_>) -> Result<Paging<'_>> {
    Ok(Paging { max: params.number("MaxResults")?, token: params.text("NextToken")? })
}

fn write_page(request: &Request, out: &mut Answer, list: &'static str, page: &QueuePage) {
    out.texts(Names::flat(list, "QueueUrl"), page.names.iter().map(|name| request.queue_url(name)));
    out.optional("NextToken", page.next_token.as_deref());
}

async fn attributes(request: &Request, out: &mut Answer) -> Result<()> {
    let names = request.params().texts(Names::flat("AttributeNames", "AttributeName"))?;
    write_map(out, ATTRIBUTES, &request.sqs.queue_attributes(request.queue()?, &names).await?);
    Ok(())
}

fn write_map(out: &mut Answer, names: Names, map: &BTreeMap<String, String>) {
    if !map.is_empty() {
        out.map(names, map);
    }
}

async fn add_permission(request: &Request) -> Result<()> {
    let params = request.params();
    let accounts = params.texts(Names::flat("AWSAccountIds", "AWSAccountId"))?;
    let actions = params.texts(Names::flat("Actions", "ActionName"))?;
    request.sqs.add_permission(request.queue()?, params.required("Label")?, &accounts, &actions).await
}

async fn start_task(request: &Request, out: &mut Answer) -> Result<()> {
    let params = request.params();
    let destination = params.text("DestinationArn")?.filter(|arn| !arn.is_empty());
    let (source, rate) = (params.required("SourceArn")?, params.number("MaxNumberOfMessagesPerSecond")?);
    out.text("TaskHandle", &request.sqs.start_move_task(source, destination, rate).await?);
    Ok(())
}

fn list_tasks(request: &Request, out: &mut Answer) -> Result<()> {
    let source = request.params().required("SourceArn")?;
    let tasks = request.sqs.list_move_tasks(source, request.params().number("MaxResults")?)?;
    out.list(Names::flat("Results", "ListMessageMoveTasksResultEntry"), tasks, |out, task| {
        out.optional(
            "TaskHandle",
            (task.status == MoveStatus::Running).then(|| request.sqs.task_handle(&task)).as_deref(),
        );
        out.text("Status", name_of(task.status));
        out.text("SourceArn", source);
        out.optional("DestinationArn", task.destination.map(|name| request.sqs.account().arn("sqs", &name)).as_deref());
        if let Some(rate) = task.rate {
            out.literal("MaxNumberOfMessagesPerSecond", &rate);
        }
        out.literal("ApproximateNumberOfMessagesMoved", &task.moved);
        out.literal("ApproximateNumberOfMessagesToMove", &task.to_move);
        out.optional("FailureReason", task.failure.as_deref().map(name_of_failure));
        out.literal("StartedTimestamp", &task.started_at.as_ms());
    });
    Ok(())
}

fn name_of_failure(failure: &str) -> &str {
    match failure {
        NO_TARGET => "AWS.SimpleQueueService.NonExistentQueue",
        NO_SOURCE => "CouldNotDetermineMessageSource",
        other => other,
    }
}

const fn name_of(status: MoveStatus) -> &'static str {
    match status {
        MoveStatus::Running => "RUNNING",
        MoveStatus::Cancelling => "CANCELLING",
        MoveStatus::Cancelled => "CANCELLED",
        MoveStatus::Completed => "COMPLETED",
        MoveStatus::Failed => "FAILED",
    }
}

async fn cancel_task(request: &Request, out: &mut Answer) -> Result<()> {
    let moved = request.sqs.cancel_move_task(request.params().required("TaskHandle")?).await?;
    out.literal("ApproximateNumberOfMessagesMoved", &moved);
    Ok(())
}
