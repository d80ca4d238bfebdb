//! Accept now, process later: a message with an address that says what became of it.

use axum::extract::Request;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use highwater_notation::position::parse_moment_at;
use highwater_proto::v1::{self, MessageEnding, MessageState};
use highwater_types::queue::headers::{QUEUE, queue_address};
use highwater_web::client::Client;
use highwater_web::dead_letters::History;
use highwater_web::message::{Readable, fields_of, time};
use highwater_web::problem::{Problem, Result};
use highwater_web::value::Value;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, Path, Period, Query, topic_id, wait_ms};
use super::publish::{MessageOptions, Stored, one_message};
use super::queues::{Named, QueuePath};

const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

#[derive(Serialize, ToSchema)]
struct Accepted {
    /// The path of the job's status, as in the header `Location`.
    location: String,
    #[serde(flatten)]
    stored: Stored,
    /// The value for the parameter `topic_id` of the job's status.
    topic_id: String,
}

/// Publishes the body as a job for a queue group, which is created if it is missing. The topic's other queue groups skip it.
#[utoipa::path(
    post, path = "/v1/queues/{topic}/{group}/jobs", tag = "jobs",
    params(QueuePath, MessageOptions, ("Idempotency-Key" = Option<String>, Header)),
    request_body(content((serde_json::Value = "application/json"), (String = "text/plain"), ("*/*"))),
    responses((status = 202, description = "The job is stored.", body = Accepted, headers(("Location" = String)))),
)]
pub(super) async fn submit_job(
    client: Client,
    Named(queue): Named,
    Query(options): Query<MessageOptions>,
    request: Request,
) -> Result<Response> {
    let QueuePath { topic, group } = queue;
    let mut message = one_message(&client, topic.clone(), options, request).await?;
    for (_, record) in &mut message.messages {
        record.headers.push(v1::Header { name: QUEUE.to_owned(), value: Some(queue_address(&topic, &group).into()) });
    }
    client.prepare_job(&topic, &group).await?;
    let published = client.publish_one(message).await?;
    let location = path_of(&topic, &group, published.partition, published.offset);
    let headers = [(header::LOCATION, location.clone())];
    let location = format!("{}{location}", client.path_prefix);
    let accepted = Accepted { location, stored: published.into(), topic_id: published.topic_id.to_string() };
    Ok((StatusCode::ACCEPTED, headers, Json(accepted)).into_response())
}

fn path_of(topic: &str, group: &str, partition: u32, offset: impl std::fmt::Display) -> String {
    format!("/v1/jobs/{topic}/{}/{partition}/{offset}", utf8_percent_encode(group, SEGMENT))
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Path)]
pub(super) struct JobPath {
    topic: String,
    group: String,
    partition: u32,
    offset: i64,
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct JobOptions {
    /// How long to wait until the job has ended or is dead, up to `30s`.
    wait: Option<Period>,
    /// The `topic_id` that was returned with the job. The answer is then 404 if that topic has been deleted, even if a
    /// new topic has its name.
    topic_id: Option<String>,
}

#[derive(Serialize, ToSchema)]
struct Job<'a> {
    /// `waiting`, `running`, `done` (acked), `dead`, `dropped`, `cancelled`, `expired`, `trimmed` (deleted from the topic
    /// first), `skipped` (not for this queue group) or `forgotten` (finished too long ago to say how).
    state: &'static str,
    /// For a cancelled job: the path of the newer one with its key that has replaced it.
    #[serde(skip_serializing_if = "Option::is_none")]
    replaced_by: Option<String>,
    /// The worker that has it.
    #[serde(skip_serializing_if = "str::is_empty")]
    worker: &'a str,
    /// The end of its delay, or of its back-off after a failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    not_before: Option<String>,
    /// The result from its worker, as JSON or text.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<serde_json::Value>)]
    result: Option<Readable<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result_base64: Option<String>,
    #[serde(flatten)]
    history: History<'a>,
}

/// Returns the state of a finished message.
pub(crate) const fn ending_name(ending: MessageEnding) -> &'static str {
    match ending {
        // A node of an older version does not say how a message ended.
        MessageEnding::Acked | MessageEnding::Unspecified => "done",
        MessageEnding::Dropped => "dropped",
        MessageEnding::Cancelled => "cancelled",
        MessageEnding::Expired => "expired",
        MessageEnding::Trimmed => "trimmed",
        MessageEnding::Skipped => "skipped",
        MessageEnding::Forgotten => "forgotten",
    }
}

/// Returns the state of a job, or of any other message.
#[utoipa::path(
    get, path = "/v1/jobs/{topic}/{group}/{partition}/{offset}", tag = "jobs", params(JobPath, JobOptions),
    responses((status = 200, description = "The state of the job.", body = Job)),
)]
pub(super) async fn describe_job(
    client: Client,
    Path(job): Path<JobPath>,
    Query(options): Query<JobOptions>,
) -> Result<Response> {
    let JobPath { topic, group, partition, offset } = job;
    let wait_ms_max = wait_ms(options.wait)?;
    let topic_id = topic_id(options.topic_id)?;
    let request = v1::DescribeMessageRequest {
        topic: topic.clone(),
        group: group.clone(),
        partition,
        offset,
        wait_ms_max,
        topic_id,
    };
    let answer = client.describe_message(request).await?;
    let status = answer.status.unwrap_or_default();
    let (state, not_before_ms) = match status.state() {
        MessageState::Done => (ending_name(status.ending()), None),
        MessageState::Dead => ("dead", None),
        MessageState::Leased | MessageState::Settling => ("running", None),
        MessageState::Delayed => ("waiting", Some(status.deliver_at_ms)),
        MessageState::Resting => ("waiting", Some(client.clock().now().plus_ms(status.left_ms).as_ms())),
        MessageState::Unspecified | MessageState::Unseen | MessageState::Ready | MessageState::WaitsForKey => {
            ("waiting", None)
        }
    };
    let (result, result_base64) =
        fields_of(answer.result.as_ref().map(|result| Value::new(&result.value, &result.content_type)));
    let (worker, not_before, history) = (&status.worker, not_before_ms.map(time), History::of(&status));
    let replaced_by =
        status.replaced_by.map(|by| format!("{}{}", client.path_prefix, path_of(&topic, &group, partition, by)));
    let job = Job { state, replaced_by, worker, not_before, result, result_base64, history };
    Ok(Json(job).into_response())
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Cancellation {
    /// Cancels the job even if a worker has it. Its lease ends, and it is not retried.
    #[serde(default)]
    running: bool,
    /// The `topic_id` that was returned with the job.
    topic_id: Option<String>,
}

/// Cancels a job, or any other message. The answer is 409 if it has ended, or if it is running and `running` is not set.
#[utoipa::path(
    post, path = "/v1/jobs/{topic}/{group}/{partition}/{offset}/cancel", tag = "jobs", params(JobPath),
    request_body = Cancellation, responses((status = 204, description = "Cancelled.")),
)]
pub(super) async fn cancel_job(
    client: Client,
    Path(JobPath { topic, group, partition, offset }): Path<JobPath>,
    Json(given): Json<Cancellation>,
) -> Result<StatusCode> {
    let topic_id = topic_id(given.topic_id)?;
    client
        .cancel_message(v1::CancelRequest { topic, group, partition, offset, running: given.running, topic_id })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewTime {
    /// A time such as `2027-01-31T08:00:00Z`, `+15m` for 15 minutes from now, or `now`.
    at: String,
    /// The `topic_id` that was returned with the job.
    topic_id: Option<String>,
}

/// Changes the time at which a waiting job is delivered. The answer is 409 if it is running or has ended.
#[utoipa::path(
    post, path = "/v1/jobs/{topic}/{group}/{partition}/{offset}/reschedule", tag = "jobs", params(JobPath),
    request_body = NewTime, responses((status = 204, description = "Changed.")),
)]
pub(super) async fn reschedule_job(
    client: Client,
    Path(JobPath { topic, group, partition, offset }): Path<JobPath>,
    Json(given): Json<NewTime>,
) -> Result<StatusCode> {
    let at = parse_moment_at(&given.at, client.clock().now());
    let deliver_at_ms = at.map_err(|error| Problem::invalid(format!("at is invalid: {error}")))?.as_ms();
    let topic_id = topic_id(given.topic_id)?;
    client
        .reschedule_message(v1::RescheduleRequest { topic, group, partition, offset, deliver_at_ms, topic_id })
        .await?;
    Ok(StatusCode::NO_CONTENT)
}
