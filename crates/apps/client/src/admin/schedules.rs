//! Schedules: messages that the cluster stores at recurring times, each exactly once.

use std::time::Duration;

use bytes::Bytes;
use highwater_proto::v1;
use highwater_proto::v1::schedule_run::Outcome;
use highwater_types::{Offset, PartitionId, Timestamp};

use super::Admin;
use crate::request::{RequestError, RetryPolicy};
use crate::wire::{FromWire, Missing, Required, millis, wire_structs};

/// A schedule of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Schedule {
    /// The topic of its messages.
    pub topic: String,
    /// Its name within the topic.
    pub name: String,
    /// Its cron expression; `None` if it has an interval.
    pub cron: Option<String>,
    /// Its interval; `None` if it has a cron expression.
    pub interval: Option<Duration>,
    /// The name of its time zone.
    pub time_zone: String,
    /// `None` in a list, and for a user who is not the owner and may not read the topic.
    pub message: Option<ScheduledMessage>,
    /// The number of missed occurrences that are stored after an outage.
    pub catch_up: u32,
    /// Whether an occurrence is skipped while the message of the last one is unfinished.
    pub skip_overlap: bool,
    /// Whether it is paused.
    pub is_paused: bool,
    /// The user who has last set it, and whose permission each occurrence needs.
    pub owner: Option<String>,
    /// The partition of its messages.
    pub partition: PartitionId,
    /// The next five occurrences; none while it is paused.
    pub next: Vec<ScheduleTime>,
    /// Why it stores no messages at present. Only [`Admin::describe_schedule`] knows the reasons of its partition.
    pub problem: Option<String>,
}

/// What each occurrence of a schedule stores.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledMessage {
    /// The key.
    pub key: Option<Bytes>,
    /// The value.
    pub value: Option<Bytes>,
    /// The headers. The cluster adds `highwater-schedule` and `highwater-planned-at`.
    pub headers: Vec<(String, Option<Bytes>)>,
}

/// The time of an occurrence.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleTime {
    /// The time.
    pub at: Timestamp,
    /// The same time in RFC 3339, with the offset of the schedule's time zone.
    pub local: String,
}

/// What became of an occurrence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum RunOutcome {
    /// Its message is in the topic.
    Stored,
    /// It could not be stored in time, and was not caught up.
    Missed,
    /// The message of an earlier occurrence was unfinished.
    Skipped,
    /// The owner may not write to the topic, or the topic does not accept the message.
    Refused,
}

/// An occurrence that was stored, or consecutive ones that were left out for the same reason.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleRun {
    /// `None` for an outcome that this version does not know.
    pub outcome: Option<RunOutcome>,
    /// The time of the first of these occurrences.
    pub planned: ScheduleTime,
    /// Their number.
    pub occurrences: u64,
    /// When the outcome was decided.
    pub at: Timestamp,
    /// The offset of a stored message.
    pub offset: Option<Offset>,
}

/// A schedule with its runs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduleDescription {
    /// The schedule.
    pub schedule: Schedule,
    /// The last five, the newest first.
    pub runs: Vec<ScheduleRun>,
    /// The occurrences that were stored since it was created.
    pub stored: u64,
    /// Those that were missed.
    pub missed: u64,
    /// Those that were skipped.
    pub skipped: u64,
    /// Those that were refused.
    pub refused: u64,
}

/// The result of [`Admin::set_schedule`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SavedSchedule {
    /// The schedule.
    pub schedule: Schedule,
    /// `false` if it has replaced one.
    pub is_new: bool,
}

/// The settings of a schedule to create or replace.
#[derive(Clone, Debug)]
#[must_use]
pub struct NewSchedule(v1::SetScheduleRequest);

impl NewSchedule {
    /// Describes a schedule with a cron expression of five fields, such as `30 2 * * mon-fri`.
    pub fn cron(topic: impl Into<String>, name: impl Into<String>, expression: impl Into<String>) -> Self {
        Self(v1::SetScheduleRequest { cron: expression.into(), ..Self::request(topic.into(), name.into()) })
    }

    /// Describes a schedule with an interval of whole seconds, which counts from its creation.
    pub fn every(topic: impl Into<String>, name: impl Into<String>, interval: Duration) -> Self {
        Self(v1::SetScheduleRequest { interval_ms: millis(interval), ..Self::request(topic.into(), name.into()) })
    }

    fn request(topic: String, name: String) -> v1::SetScheduleRequest {
        let record = v1::Record { value: Some(Bytes::new()), ..Default::default() };
        v1::SetScheduleRequest { topic, name, record: Some(record), ..Default::default() }
    }

    /// Sets the time zone, such as `Europe/Berlin`. Default: UTC.
    pub fn time_zone(self, name: impl Into<String>) -> Self {
        Self(v1::SetScheduleRequest { time_zone: name.into(), ..self.0 })
    }

    /// Sets the value of the message. Default: an empty one.
    pub fn value(mut self, value: impl Into<Bytes>) -> Self {
        self.0.record.get_or_insert_default().value = Some(value.into());
        self
    }

    /// Sets the key of the message. Default: none.
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.0.record.get_or_insert_default().key = Some(key.into());
        self
    }

    /// Adds a header to the message.
    pub fn header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.0.record.get_or_insert_default().headers.push(v1::Header { name: name.into(), value: Some(value.into()) });
        self
    }

    /// Sets how many of the latest occurrences are stored after an outage, up to 1,000. Those that are less than a minute late
    /// always are. Default: 1.
    pub fn catch_up(self, occurrences: u32) -> Self {
        Self(v1::SetScheduleRequest { catch_up: Some(occurrences), ..self.0 })
    }

    /// Sets whether an occurrence is skipped while the message of the last one is unfinished in a queue. Default: `false`.
    pub fn skip_overlap(self, skip_overlap: bool) -> Self {
        Self(v1::SetScheduleRequest { skip_overlap, ..self.0 })
    }
}

impl Admin {
    /// Creates a schedule, or replaces the one of this name. One whose timing is unchanged keeps its next time, so a program
    /// can set its schedules at each start.
    ///
    /// # Errors
    /// Fails if the topic does not exist, if the timing is invalid or never occurs, or if the request fails.
    ///
    /// ```no_run
    /// # async fn example(admin: highwater_client::Admin) -> Result<(), highwater_client::RequestError> {
    /// use highwater_client::NewSchedule;
    /// let nightly = NewSchedule::cron("reports", "nightly", "30 2 * * *").time_zone("Europe/Berlin").value("sales");
    /// let next = admin.set_schedule(nightly).await?.schedule.next;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_schedule(&self, schedule: NewSchedule) -> Result<SavedSchedule, RequestError> {
        self.call(RetryPolicy::Idempotent, schedule.0, |answer| answer).await
    }

    /// Returns a schedule with its next times and its last runs.
    ///
    /// # Errors
    /// Fails if there is no such schedule, or if the request fails.
    pub async fn describe_schedule(&self, topic: &str, name: &str) -> Result<ScheduleDescription, RequestError> {
        let message = v1::DescribeScheduleRequest { topic: topic.to_owned(), name: name.to_owned() };
        self.call(RetryPolicy::Idempotent, message, |answer| answer).await
    }

    /// Returns the schedules of one topic or of all, sorted by topic and name.
    ///
    /// # Errors
    /// Fails if the topic does not exist, or if a request fails.
    pub async fn list_schedules(&self, topic: Option<&str>) -> Result<Vec<Schedule>, RequestError> {
        let mut all = Vec::new();
        let mut page = String::new();
        loop {
            let message = v1::ListSchedulesRequest { topic: topic.unwrap_or_default().to_owned(), page };
            let (schedules, next_page): (Vec<Schedule>, String) =
                self.call(RetryPolicy::Idempotent, message, |answer| (answer.schedules, answer.next_page)).await?;
            all.extend(schedules);
            if next_page.is_empty() {
                return Ok(all);
            }
            page = next_page;
        }
    }

    /// Pauses a schedule. The occurrences of the pause are not caught up.
    ///
    /// # Errors
    /// Fails if there is no such schedule, or if the request fails.
    pub async fn pause_schedule(&self, topic: &str, name: &str) -> Result<Schedule, RequestError> {
        self.steer_schedule(topic, name, false).await
    }

    /// Resumes a schedule. An interval counts from now.
    ///
    /// # Errors
    /// Fails if there is no such schedule, or if the request fails.
    pub async fn resume_schedule(&self, topic: &str, name: &str) -> Result<Schedule, RequestError> {
        self.steer_schedule(topic, name, true).await
    }

    async fn steer_schedule(&self, topic: &str, name: &str, resume: bool) -> Result<Schedule, RequestError> {
        let message = v1::PauseScheduleRequest { topic: topic.to_owned(), name: name.to_owned(), resume };
        self.call(RetryPolicy::Idempotent, message, |answer| Required(answer.schedule, SCHEDULE)).await
    }

    /// Deletes a schedule. The messages that it has stored stay.
    ///
    /// # Errors
    /// Fails if there is no such schedule, or if the request fails.
    pub async fn delete_schedule(&self, topic: &str, name: &str) -> Result<(), RequestError> {
        let message = v1::DeleteScheduleRequest { topic: topic.to_owned(), name: name.to_owned() };
        self.call(RetryPolicy::OnlyIfNotDone, message, drop).await
    }
}

const SCHEDULE: Missing = "the schedule";

wire_structs! { ScheduleTime => ScheduleTime { at = timestamp_ms, local } }

impl FromWire<v1::Schedule> for Schedule {
    fn from_wire(wire: v1::Schedule) -> Result<Self, Missing> {
        let message = wire.record.map(|record| {
            let headers = record.headers.into_iter().map(|header| (header.name, header.value)).collect();
            ScheduledMessage { key: record.key, value: record.value, headers }
        });
        Ok(Self {
            topic: wire.topic,
            name: wire.name,
            cron: FromWire::from_wire(wire.cron)?,
            interval: (wire.interval_ms > 0).then(|| Duration::from_millis(wire.interval_ms)),
            time_zone: wire.time_zone,
            message,
            catch_up: wire.catch_up,
            skip_overlap: wire.skip_overlap,
            is_paused: wire.is_paused,
            owner: FromWire::from_wire(wire.owner)?,
            partition: PartitionId::new(wire.partition),
            next: FromWire::from_wire(wire.next)?,
            problem: FromWire::from_wire(wire.problem)?,
        })
    }
}

impl FromWire<v1::ScheduleRun> for ScheduleRun {
    fn from_wire(wire: v1::ScheduleRun) -> Result<Self, Missing> {
        let outcome = match wire.outcome() {
            Outcome::Stored => Some(RunOutcome::Stored),
            Outcome::Missed => Some(RunOutcome::Missed),
            Outcome::Skipped => Some(RunOutcome::Skipped),
            Outcome::Refused => Some(RunOutcome::Refused),
            Outcome::Unspecified => None,
        };
        Ok(Self {
            outcome,
            planned: FromWire::from_wire(Required(wire.planned, "the time of a run"))?,
            occurrences: wire.occurrences,
            at: Timestamp::from_ms(wire.at_ms),
            offset: wire.offset.and_then(Offset::from_wire),
        })
    }
}

impl FromWire<v1::DescribeScheduleResponse> for ScheduleDescription {
    fn from_wire(wire: v1::DescribeScheduleResponse) -> Result<Self, Missing> {
        let v1::DescribeScheduleResponse { schedule, runs, stored, missed, skipped, refused } = wire;
        let schedule = FromWire::from_wire(Required(schedule, SCHEDULE))?;
        let runs = FromWire::from_wire(runs)?;
        Ok(Self { schedule, runs, stored, missed, skipped, refused })
    }
}

impl FromWire<v1::SetScheduleResponse> for SavedSchedule {
    fn from_wire(wire: v1::SetScheduleResponse) -> Result<Self, Missing> {
        Ok(Self { schedule: FromWire::from_wire(Required(wire.schedule, SCHEDULE))?, is_new: wire.is_new })
    }
}
