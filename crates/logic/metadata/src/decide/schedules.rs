//! Decisions about schedules.

use std::sync::Arc;

use highwater_types::shares::may_hold;
use highwater_types::{FeatureLevel, Timestamp, TopicName, partitioner};

use super::topics::existing;
use super::{done, unchanged};
use crate::schedule::{Period, SCHEDULES_BYTES_MAX, Schedule, ScheduleCommand};
use crate::{CommandError, Context, Decision, MetadataImage, MetadataRecord, TopicHolder};

pub(super) fn decide(
    image: &MetadataImage,
    command: &ScheduleCommand,
    context: &Context,
) -> Result<Decision, CommandError> {
    context.require(image, FeatureLevel::SCHEDULES, "a schedule")?;
    match command {
        ScheduleCommand::Set(schedule) => set(image, schedule, context),
        ScheduleCommand::Pause { topic, name, is_paused } => pause(image, topic, name, *is_paused, context),
        ScheduleCommand::Remove { topic, name } => match image.schedules().get(topic, name) {
            Some(_) => done(vec![MetadataRecord::ScheduleRemoved { topic: topic.clone(), name: name.clone() }]),
            None => unchanged(),
        },
    }
}

fn set(image: &MetadataImage, wanted: &Schedule, context: &Context) -> Result<Decision, CommandError> {
    let topic = existing(image, &wanted.topic)?;
    let key = wanted.message.key.as_deref().unwrap_or(wanted.name.as_bytes());
    let mut schedule = Schedule {
        partition: partitioner::partition_of(key, topic.partition_count()),
        is_paused: false,
        created_at: context.now,
        since: context.now,
        earlier: None,
        ..wanted.clone()
    };
    schedule.check().map_err(|reason| CommandError::InvalidSchedule { name: wanted.name.clone(), reason })?;
    let earlier = image.schedules().get(&wanted.topic, &wanted.name);
    if let Some(earlier) = earlier {
        continue_from(earlier, &mut schedule);
        if **earlier == schedule {
            return unchanged();
        }
    }
    let schedule = Arc::new(schedule);
    check_room(image, &schedule, context)?;
    done(vec![MetadataRecord::ScheduleSet(schedule)])
}

/// Lets a deployment set its schedules again without moving, repeating or resuming them.
fn continue_from(earlier: &Schedule, schedule: &mut Schedule) {
    schedule.is_paused = earlier.is_paused;
    schedule.created_at = earlier.created_at;
    if schedule.message.key == earlier.message.key {
        schedule.partition = earlier.partition;
    }
    // Another partition does not know which occurrences are stored.
    if schedule.partition != earlier.partition {
        return;
    }
    if schedule.timing == earlier.timing {
        schedule.since = earlier.since;
        schedule.earlier.clone_from(&earlier.earlier);
    } else {
        schedule.earlier = last_period(earlier, schedule.since);
    }
}

/// Returns the last period in which a schedule has occurred, if it stops or changes its timing now.
fn last_period(schedule: &Schedule, now: Timestamp) -> Option<Period> {
    let period = Period { timing: schedule.timing.clone(), since: schedule.since, until: now };
    let has_occurred = period.timetable().is_ok_and(|timetable| timetable.next_after(period.since).is_some());
    if has_occurred && !schedule.is_paused { Some(period) } else { schedule.earlier.clone() }
}

fn check_room(image: &MetadataImage, schedule: &Arc<Schedule>, context: &Context) -> Result<(), CommandError> {
    let before = image.schedules();
    let mut after = before.clone();
    after.set(schedule);
    if after.bytes() > SCHEDULES_BYTES_MAX.max(before.bytes()) {
        return Err(CommandError::TooManySchedules);
    }
    let Some(owner) = &schedule.owner else { return Ok(()) };
    let held = after.bytes_of(&owner.user);
    if held <= before.bytes_of(&owner.user) {
        return Ok(());
    }
    let holder = TopicHolder::User(Arc::clone(&owner.user));
    if !may_hold(held, after.bytes(), SCHEDULES_BYTES_MAX) {
        return Err(CommandError::ScheduleShare { holder });
    }
    if !context.policy.memory.allows(held, SCHEDULES_BYTES_MAX) {
        return Err(CommandError::MemoryShort { holder, what: "schedules" });
    }
    Ok(())
}

fn pause(
    image: &MetadataImage,
    topic: &TopicName,
    name: &str,
    is_paused: bool,
    context: &Context,
) -> Result<Decision, CommandError> {
    let unknown = || CommandError::UnknownSchedule { topic: topic.clone(), name: name.to_owned() };
    let schedule = image.schedules().get(topic, name).ok_or_else(unknown)?;
    if schedule.is_paused == is_paused {
        return unchanged();
    }
    let since = if is_paused { schedule.since } else { context.now };
    let earlier = last_period(schedule, context.now);
    done(vec![MetadataRecord::ScheduleSet(Arc::new(Schedule {
        is_paused,
        since,
        earlier,
        ..Schedule::clone(schedule)
    }))])
}
