//! Sets, pauses and deletes schedules. Whoever may write to a topic may give it schedules, and change those that it owns.

use std::sync::Arc;

use highwater_api_core::login::{Login, Proof};
use highwater_api_core::{ApiError, Result};
use highwater_metadata::schedule::{Owner, Schedule, ScheduleCommand, ScheduledMessage, Timing};
use highwater_metadata::{Access, Command, CommandError};
use highwater_proto::v1;
use highwater_types::queue::headers::{PLANNED_AT, SCHEDULE};
use highwater_types::{FeatureLevel, Operation, PartitionId, TopicName, protocol_headers};

use crate::{ScheduleService, message};

const DEFAULT_ZONE: &str = "UTC";
const DEFAULT_CATCH_UP: u32 = 1;

impl ScheduleService {
    /// Creates or replaces a schedule.
    pub async fn set_schedule(&self, request: v1::SetScheduleRequest) -> Result<v1::SetScheduleResponse> {
        self.require(FeatureLevel::SCHEDULES, "a schedule")?;
        let wanted = self.schedule_of(request)?;
        let invalid = |reason| refusal(CommandError::InvalidSchedule { name: wanted.name.clone(), reason });
        wanted.check().and_then(|()| check_headers(&wanted.message)).map_err(invalid)?;
        self.confirm_topics().await?;
        self.client_partition(wanted.topic.as_str(), 0)?;
        self.check_not_audit(&wanted.topic)?;
        let image = self.router.image();
        if let Some(reason) = message::refusal(&wanted, &*self.router.topic(&wanted.topic)?, &image) {
            return Err(invalid(reason));
        }
        let earlier = image.schedules().get(&wanted.topic, &wanted.name);
        earlier.map_or(Ok(()), |earlier| self.check_may_change("set_schedule", earlier))?;
        let wanted = Arc::new(wanted);
        self.controller.submit(Command::Schedule(ScheduleCommand::Set(Arc::clone(&wanted)))).await?;
        let schedule = self.known_schedule(&wanted.topic, &wanted.name)?;
        Ok(v1::SetScheduleResponse {
            schedule: Some(self.shown(&schedule, self.clock.now())?),
            is_new: earlier.is_none(),
        })
    }

    /// Pauses or resumes a schedule.
    pub async fn pause_schedule(&self, request: v1::PauseScheduleRequest) -> Result<v1::PauseScheduleResponse> {
        let v1::PauseScheduleRequest { topic, name, resume } = request;
        let schedule = self.find_schedule(&topic, &name).await?;
        self.check_may_change("pause_schedule", &schedule)?;
        let command = ScheduleCommand::Pause { topic: schedule.topic.clone(), name, is_paused: !resume };
        self.controller.submit(Command::Schedule(command)).await?;
        let schedule = self.known_schedule(&schedule.topic, &schedule.name)?;
        Ok(v1::PauseScheduleResponse { schedule: Some(self.shown(&schedule, self.clock.now())?) })
    }

    /// Deletes a schedule.
    pub async fn delete_schedule(&self, request: v1::DeleteScheduleRequest) -> Result<v1::DeleteScheduleResponse> {
        let schedule = self.find_schedule(&request.topic, &request.name).await?;
        self.check_may_change("delete_schedule", &schedule)?;
        let command = ScheduleCommand::Remove { topic: schedule.topic.clone(), name: request.name };
        self.controller.submit(Command::Schedule(command)).await?;
        Ok(v1::DeleteScheduleResponse {})
    }

    /// Returns a schedule as the newest metadata has it, because another node may just have changed it.
    pub(crate) async fn find_schedule(&self, topic: &str, name: &str) -> Result<Arc<Schedule>> {
        let topic = TopicName::new(topic)?;
        self.confirm_topics().await?;
        self.known_schedule(&topic, name)
    }

    fn known_schedule(&self, topic: &TopicName, name: &str) -> Result<Arc<Schedule>> {
        self.router.topic(topic)?;
        let unknown = || refusal(CommandError::UnknownSchedule { topic: topic.clone(), name: name.to_owned() });
        self.router.image().schedules().get(topic, name).cloned().ok_or_else(unknown)
    }

    pub(crate) fn owns(&self, schedule: &Schedule) -> bool {
        schedule.owner.as_ref().is_some_and(|owner| self.login().name() == Some(&owner.user))
    }

    fn check_may_change(&self, action: &'static str, schedule: &Schedule) -> Result<()> {
        if self.owns(schedule) {
            return Ok(());
        }
        let allowed = self.check(action, &Access::topic(Operation::Alter, schedule.topic.as_str()));
        allowed.map_err(|error| {
            let message = format!("{}, which it takes to change the schedule of another user", error.message);
            ApiError { message, ..error }
        })
    }

    fn schedule_of(&self, request: v1::SetScheduleRequest) -> Result<Schedule> {
        let v1::SetScheduleRequest { topic, name, cron, interval_ms, time_zone, record, catch_up, skip_overlap } =
            request;
        let v1::Record { key, value, headers, timestamp_ms, .. } = record.unwrap_or_default();
        if timestamp_ms.is_some() {
            return Err(ApiError::invalid(
                "the message of a schedule gets the time at which it is stored; omit its timestamp",
            ));
        }
        let headers = headers.into_iter().map(|header| (header.name, header.value)).collect();
        let zone = if time_zone.is_empty() { DEFAULT_ZONE.to_owned() } else { time_zone };
        Ok(Schedule {
            topic: TopicName::new(&topic)?,
            name,
            timing: Timing { cron, interval_ms, zone },
            message: ScheduledMessage { key, value, headers },
            catch_up: catch_up.unwrap_or(DEFAULT_CATCH_UP),
            skips_overlap: skip_overlap,
            owner: self.as_owner(),
            partition: PartitionId::new(0),
            is_paused: false,
            created_at: self.clock.now(),
            since: self.clock.now(),
            earlier: None,
        })
    }

    fn as_owner(&self) -> Option<Owner> {
        let Login::User { name, by } = self.login() else { return None };
        let address = self.address().map(|address| address.to_string()).unwrap_or_default();
        Some(Owner { user: Arc::clone(name), address, is_external: matches!(by, Proof::External(_)) })
    }
}

/// Consumers rely on these headers, and the node that stores an occurrence does not check them.
fn check_headers(message: &ScheduledMessage) -> Result<(), String> {
    let is_reserved = |name: &&String| {
        [SCHEDULE, PLANNED_AT].contains(&name.as_str()) || protocol_headers::is_trusted(name.as_bytes())
    };
    match message.headers.iter().map(|(name, _)| name).find(is_reserved) {
        Some(name) => Err(format!("only the cluster sets the header '{name}'; remove it")),
        None => Ok(()),
    }
}

fn refusal(error: CommandError) -> ApiError {
    ApiError::new(error.code(), error.to_string())
}
