//! Lists, sets, pauses and deletes schedules.

use axum::extract::Request;
use axum::http::StatusCode;
use bytes::Bytes;
use highwater_notation::message::JsonMessage;
use highwater_proto::v1;
use highwater_web::body;
use highwater_web::client::Client;
use highwater_web::message::{self, Unstored};
use highwater_web::problem::{Problem, Result};
use highwater_web::schedules::outcome_of;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::extract::{Json, NoOptions, Path, Period, Query, parse_json};
use super::publish::batch::{self, NewMessage};

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewSchedule<'a> {
    /// Minute, hour, day of the month, month and day of the week, such as `30 2 * * mon-fri`. Give this or `every`.
    cron: Option<String>,
    /// An interval of whole seconds, which counts from this request.
    every: Option<Period>,
    /// A name such as `Europe/Berlin`; UTC by default.
    time_zone: Option<String>,
    /// Without a partition and a time. By default a message with an empty value.
    #[serde(borrow)]
    #[schema(value_type = Option<NewMessage>)]
    message: Option<JsonMessage<'a>>,
    /// How many of the latest occurrences are stored after an outage: 1 by default, up to 1,000.
    catch_up: Option<u32>,
    /// Skips an occurrence while the last message is unfinished in a queue of the topic.
    #[serde(default)]
    skip_overlap: bool,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Schedule {
    topic: String,
    name: String,
    cron: Option<String>,
    every_ms: Option<u64>,
    time_zone: String,
    /// Missing in a list, and for a user who is not the owner and may not read the topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<NewMessage>)]
    message: Option<Unstored>,
    catch_up: u32,
    skip_overlap: bool,
    paused: bool,
    /// The user who has last set it, and whose permission each occurrence needs.
    owner: Option<String>,
    partition: u32,
    /// The next five occurrences, with the offset of its time zone.
    next: Vec<String>,
    /// Why it stores no messages at present. A list does not know the reasons of its partition, such as a full disk.
    problem: Option<String>,
}

impl From<v1::Schedule> for Schedule {
    fn from(schedule: v1::Schedule) -> Self {
        Self {
            topic: schedule.topic,
            name: schedule.name,
            cron: unless_empty(schedule.cron),
            every_ms: Some(schedule.interval_ms).filter(|ms| *ms > 0),
            time_zone: schedule.time_zone,
            message: schedule.record.map(Unstored),
            catch_up: schedule.catch_up,
            skip_overlap: schedule.skip_overlap,
            paused: schedule.is_paused,
            owner: unless_empty(schedule.owner),
            partition: schedule.partition,
            next: schedule.next.into_iter().map(|time| time.local).collect(),
            problem: unless_empty(schedule.problem),
        }
    }
}

fn unless_empty(text: String) -> Option<String> {
    Some(text).filter(|text| !text.is_empty())
}

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
pub(super) struct ScheduleFilter {
    /// Only the schedules of this topic.
    topic: Option<String>,
    /// The `next_page` of the previous response.
    page: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Schedules {
    schedules: Vec<Schedule>,
    /// Null on the last page.
    next_page: Option<String>,
}

/// Lists the schedules.
#[utoipa::path(
    get, path = "/v1/schedules", tag = "schedules", params(ScheduleFilter),
    responses((status = 200, description = "Up to 1,000, sorted by topic and name.", body = Schedules)),
)]
pub(super) async fn list_schedules(client: Client, Query(filter): Query<ScheduleFilter>) -> Result<Json<Schedules>> {
    let request =
        v1::ListSchedulesRequest { topic: filter.topic.unwrap_or_default(), page: filter.page.unwrap_or_default() };
    let list = client.list_schedules(request).await?;
    let schedules = list.schedules.into_iter().map(Into::into).collect();
    Ok(Json(Schedules { schedules, next_page: unless_empty(list.next_page) }))
}

/// An occurrence that was stored, or consecutive ones that were left out for the same reason.
#[derive(Serialize, ToSchema)]
pub(super) struct ScheduleRun {
    /// The time of the first of these occurrences.
    planned: String,
    /// `stored`, `missed`, `skipped` or `refused`.
    outcome: &'static str,
    occurrences: u64,
    /// When the outcome was decided.
    time: String,
    /// The offset of a stored message.
    offset: Option<i64>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct ScheduleDescription {
    #[serde(flatten)]
    schedule: Schedule,
    /// The numbers of occurrences with each outcome.
    stored: u64,
    missed: u64,
    skipped: u64,
    refused: u64,
    /// The last five, the newest first.
    runs: Vec<ScheduleRun>,
}

/// Describes a schedule, with its next times and its last runs.
#[utoipa::path(
    get, path = "/v1/schedules/{topic}/{name}", tag = "schedules", params(("topic" = String, Path), ("name" = String, Path)),
    responses((status = 200, description = "The schedule.", body = ScheduleDescription)),
)]
pub(super) async fn describe_schedule(
    client: Client,
    Path((topic, name)): Path<(String, String)>,
    _: Query<NoOptions>,
) -> Result<Json<ScheduleDescription>> {
    let v1::DescribeScheduleResponse { schedule, runs, stored, missed, skipped, refused } =
        client.describe_schedule(v1::DescribeScheduleRequest { topic, name }).await?;
    let runs = runs.into_iter().map(|run| ScheduleRun {
        outcome: outcome_of(&run),
        planned: run.planned.unwrap_or_default().local,
        occurrences: run.occurrences,
        time: message::time(run.at_ms),
        offset: run.offset,
    });
    let schedule = schedule.unwrap_or_default().into();
    Ok(Json(ScheduleDescription { schedule, stored, missed, skipped, refused, runs: runs.collect() }))
}

/// Creates or replaces a schedule. One whose timing is unchanged keeps its next time.
#[utoipa::path(
    put, path = "/v1/schedules/{topic}/{name}", tag = "schedules", params(("topic" = String, Path), ("name" = String, Path)),
    request_body = NewSchedule,
    responses(
        (status = 201, description = "Created.", body = Schedule),
        (status = 200, description = "Replaced.", body = Schedule),
    ),
)]
pub(super) async fn set_schedule(
    client: Client,
    Path((topic, name)): Path<(String, String)>,
    request: Request,
) -> Result<(StatusCode, Json<Schedule>)> {
    let (head, body) = request.into_parts();
    let body = body::small(&client, body).await?;
    let new: NewSchedule<'_> = parse_json(&head, &body)?;
    let request = v1::SetScheduleRequest {
        topic,
        name,
        cron: new.cron.unwrap_or_default(),
        interval_ms: new.every.map_or(0, Period::ms),
        time_zone: new.time_zone.unwrap_or_default(),
        record: Some(record_of(new.message, &body)?),
        catch_up: new.catch_up,
        skip_overlap: new.skip_overlap,
    };
    let set = client.set_schedule(request).await?;
    let status = if set.is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok((status, Json(set.schedule.unwrap_or_default().into())))
}

fn record_of(message: Option<JsonMessage<'_>>, body: &Bytes) -> Result<v1::Record> {
    let Some(message) = message else { return Ok(v1::Record { value: Some(Bytes::new()), ..Default::default() }) };
    match batch::record(message, body, &[])? {
        (None, record) => Ok(record),
        (Some(_), _) => {
            Err(Problem::invalid("the key or the name of a schedule chooses its partition; omit the partition"))
        }
    }
}

/// Pauses a schedule. The occurrences of the pause are not caught up.
#[utoipa::path(
    post, path = "/v1/schedules/{topic}/{name}/pause", tag = "schedules",
    params(("topic" = String, Path), ("name" = String, Path)),
    responses((status = 200, description = "The schedule.", body = Schedule)),
)]
pub(super) async fn pause_schedule(
    client: Client,
    Path((topic, name)): Path<(String, String)>,
    _: Json<NoOptions>,
) -> Result<Json<Schedule>> {
    let paused = client.pause_schedule(v1::PauseScheduleRequest { topic, name, resume: false }).await?;
    Ok(Json(paused.schedule.unwrap_or_default().into()))
}

/// Resumes a schedule.
#[utoipa::path(
    post, path = "/v1/schedules/{topic}/{name}/resume", tag = "schedules",
    params(("topic" = String, Path), ("name" = String, Path)),
    responses((status = 200, description = "The schedule.", body = Schedule)),
)]
pub(super) async fn resume_schedule(
    client: Client,
    Path((topic, name)): Path<(String, String)>,
    _: Json<NoOptions>,
) -> Result<Json<Schedule>> {
    let resumed = client.pause_schedule(v1::PauseScheduleRequest { topic, name, resume: true }).await?;
    Ok(Json(resumed.schedule.unwrap_or_default().into()))
}

/// Deletes a schedule. The messages that it has stored stay.
#[utoipa::path(
    delete, path = "/v1/schedules/{topic}/{name}", tag = "schedules", params(("topic" = String, Path), ("name" = String, Path)),
    responses((status = 204, description = "Deleted.")),
)]
pub(super) async fn delete_schedule(
    client: Client,
    Path((topic, name)): Path<(String, String)>,
    _: Query<NoOptions>,
) -> Result<StatusCode> {
    client.delete_schedule(v1::DeleteScheduleRequest { topic, name }).await?;
    Ok(StatusCode::NO_CONTENT)
}
