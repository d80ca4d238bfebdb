//! Lists and describes schedules. Any node knows their next times, and the leader of its partition knows the runs of one.

use highwater_api_core::{ApiError, Result, locked};
use highwater_broker::partition::PartitionHandle;
use highwater_metadata::Access;
use highwater_metadata::schedule::{Schedule, Timetable};
use highwater_proto::v1::schedule_run;
use highwater_proto::{methods, v1};
use highwater_types::{Operation, Timestamp, TopicName, TopicPartition};

use crate::progress::{Outcome, Progress, Run};
use crate::{ScheduleService, message};

const NEXT_TIMES: usize = 5;
const PAGE_SCHEDULES: usize = 1_000;

impl ScheduleService {
    /// Lists the schedules of the topics that the client may describe.
    pub async fn list_schedules(&self, request: v1::ListSchedulesRequest) -> Result<v1::ListSchedulesResponse> {
        self.confirm_topics().await?;
        if !request.topic.is_empty() {
            self.router.topic(&TopicName::new(&request.topic)?)?;
        }
        let (last_topic, last_name) = match request.page.split_once('/') {
            Some(last) => last,
            None if request.page.is_empty() => ("", ""),
            None => return Err(ApiError::invalid("page is not the next_page of an answer; omit it to begin the list")),
        };
        let image = self.router.image();
        let topics = image.schedules().topics().map(|(topic, schedules)| (topic.as_str(), schedules));
        let mut rest = topics
            .filter(|(topic, _)| *topic >= last_topic && (request.topic.is_empty() || request.topic == *topic))
            .filter(|(topic, _)| self.may(&Access::topic(Operation::Describe, topic)))
            .flat_map(|(topic, schedules)| schedules.after(if topic == last_topic { last_name } else { "" }));
        let now = self.clock.now();
        let listed = |schedule| self.shown(schedule, now).map(|shown| v1::Schedule { record: None, ..shown });
        let schedules: Vec<_> = rest.by_ref().take(PAGE_SCHEDULES).map(|it| listed(&**it)).collect::<Result<_>>()?;
        let last = rest.next().and(schedules.last());
        let next_page = last.map(|last| format!("{}/{}", last.topic, last.name)).unwrap_or_default();
        Ok(v1::ListSchedulesResponse { schedules, next_page })
    }

    /// Describes a schedule, with its next times and its last runs.
    pub async fn describe_schedule(
        &self,
        request: v1::DescribeScheduleRequest,
    ) -> Result<v1::DescribeScheduleResponse> {
        let schedule = self.find_schedule(&request.topic, &request.name).await?;
        let id = self.partition_id(&request.topic, schedule.partition.get())?;
        let local = || self.describe_at_leader(id, &schedule);
        let mut answer = self.at_leader(id, self.may_ask_others(), methods::DESCRIBE_SCHEDULE, &request, local).await?;
        // The leader does not know the client.
        if let Some(shown) = answer.schedule.as_mut()
            && !self.sees_message(&schedule)
        {
            shown.record = None;
        }
        Ok(answer)
    }

    async fn describe_at_leader(
        &self,
        id: TopicPartition,
        schedule: &Schedule,
    ) -> Result<v1::DescribeScheduleResponse> {
        self.router.wake(id).await;
        let partition = self.led_partition(schedule.topic.as_str(), id.partition.get())?;
        let progress = Progress::of(schedule, &partition.notes())?;
        let timetable = schedule.timetable().map_err(ApiError::invalid)?;
        let now = self.clock.now();
        let mut shown = self.shown(schedule, progress.continues_after(now).max(now))?;
        if shown.problem.is_empty() {
            shown.problem = self.problem_at_leader(id, schedule, &partition, &progress).unwrap_or_default();
        }
        Ok(v1::DescribeScheduleResponse {
            schedule: Some(shown),
            runs: progress.runs.iter().map(|run| shown_run(run, &timetable)).collect(),
            stored: progress.stored,
            missed: progress.missed,
            skipped: progress.skipped,
            refused: progress.refused,
        })
    }

    fn problem_at_leader(
        &self,
        id: TopicPartition,
        schedule: &Schedule,
        partition: &PartitionHandle,
        progress: &Progress,
    ) -> Option<String> {
        let is_skipping = progress.runs.first().is_some_and(|run| run.outcome == Outcome::Skipped);
        if is_skipping && !partition.has_queues() {
            return Some(
                "its topic has no queue that could finish the last message; create one, or allow overlaps".to_owned(),
            );
        }
        if let Some(owner) = &schedule.owner
            && self.is_user_over_quota(&owner.user)
        {
            return Some(format!(
                "the schedules of user '{}' have used up their half of its quota producer_byte_rate; raise that",
                owner.user
            ));
        }
        locked(&self.state().problems).get(&id).cloned()
    }

    /// Returns the problem that follows from the metadata.
    fn problem_of(&self, schedule: &Schedule) -> Option<String> {
        let image = self.router.image();
        let topic = image.topic(&schedule.topic)?;
        if image.is_on_standby(topic.id) {
            return Some("this cluster is a standby, and runs schedules only after a failover".to_owned());
        }
        topic.read_only_reason().or_else(|| message::refusal(schedule, topic, &image))
    }

    fn sees_message(&self, schedule: &Schedule) -> bool {
        self.owns(schedule) || self.may(&Access::topic(Operation::Read, schedule.topic.as_str()))
    }

    /// Returns a schedule as the client may see it, with its occurrences after a time.
    pub(crate) fn shown(&self, schedule: &Schedule, after: Timestamp) -> Result<v1::Schedule> {
        let timetable = schedule.timetable().map_err(ApiError::invalid)?;
        let count = if schedule.is_paused { 0 } else { NEXT_TIMES };
        Ok(v1::Schedule {
            topic: schedule.topic.to_string(),
            name: schedule.name.clone(),
            cron: schedule.timing.cron.clone(),
            interval_ms: schedule.timing.interval_ms,
            time_zone: schedule.timing.zone.clone(),
            record: self.sees_message(schedule).then(|| message::as_record(&schedule.message)),
            catch_up: schedule.catch_up,
            skip_overlap: schedule.skips_overlap,
            is_paused: schedule.is_paused,
            owner: schedule.owner.as_ref().map(|owner| owner.user.to_string()).unwrap_or_default(),
            partition: schedule.partition.get(),
            next: timetable.after(after).take(count).map(|at| shown_time(at, &timetable)).collect(),
            problem: self.problem_of(schedule).unwrap_or_default(),
        })
    }
}

fn shown_time(at: Timestamp, timetable: &Timetable) -> v1::ScheduleTime {
    v1::ScheduleTime { timestamp_ms: at.as_ms(), local: timetable.local(at) }
}

fn shown_run(run: &Run, timetable: &Timetable) -> v1::ScheduleRun {
    let outcome = match run.outcome {
        Outcome::Stored => schedule_run::Outcome::Stored,
        Outcome::Missed => schedule_run::Outcome::Missed,
        Outcome::Skipped => schedule_run::Outcome::Skipped,
        Outcome::Refused => schedule_run::Outcome::Refused,
    };
    v1::ScheduleRun {
        outcome: outcome.into(),
        planned: Some(shown_time(run.planned, timetable)),
        occurrences: run.occurrences,
        at_ms: run.at.as_ms(),
        offset: run.offset.map(|offset| offset.to_wire()),
    }
}
