//! The schedules of one partition, sorted by when they are due.
//!
//! Invariant: an agenda may say that a schedule is due too early, but never too late. The notes of the partition decide.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_api_core::{ApiError, Result};
use highwater_groups::queue::notes::{Note, Notes};
use highwater_metadata::schedule::{Schedule, TopicSchedules};
use highwater_types::{PartitionId, Timestamp};

use crate::progress::{self, Progress};

/// A step of the clock back by less than this needs no new agenda.
const STEP_BACK_MS: u64 = 60_000;

#[derive(Debug)]
pub(crate) struct Agenda {
    /// The schedules of the topic from which it was made.
    source: Option<Arc<TopicSchedules>>,
    due: BTreeMap<(Timestamp, String), Arc<Schedule>>,
    /// The latest time from which an entry was computed.
    computed_at: Timestamp,
}

impl Agenda {
    pub(crate) fn new(
        source: Option<Arc<TopicSchedules>>,
        partition: PartitionId,
        notes: &Notes,
        now: Timestamp,
    ) -> Result<Self> {
        let mut agenda = Self { source: source.clone(), due: BTreeMap::new(), computed_at: now };
        let schedules = source.iter().flat_map(|schedules| schedules.iter());
        for schedule in schedules.filter(|schedule| schedule.partition == partition && !schedule.is_paused) {
            agenda.add(schedule, &Progress::of(schedule, notes)?, now)?;
        }
        Ok(agenda)
    }

    pub(crate) fn is_current(&self, source: Option<&Arc<TopicSchedules>>, now: Timestamp) -> bool {
        self.source.as_ref().map(Arc::as_ptr) == source.map(Arc::as_ptr)
            && self.computed_at.ms_since(now) < STEP_BACK_MS
    }

    pub(crate) fn add(&mut self, schedule: &Arc<Schedule>, progress: &Progress, now: Timestamp) -> Result<()> {
        self.computed_at = self.computed_at.max(now);
        if let Some(at) = progress.due_at(&schedule.timetable().map_err(ApiError::invalid)?, now) {
            self.due.insert((at, schedule.name.clone()), Arc::clone(schedule));
        }
        Ok(())
    }

    pub(crate) fn first_due(&self) -> Option<Timestamp> {
        self.due.first_key_value().map(|((at, _), _)| *at)
    }

    pub(crate) fn has_due(&self, now: Timestamp) -> bool {
        self.first_due().is_some_and(|at| at <= now)
    }

    /// Returns the schedule that has been due for the longest time.
    pub(crate) fn peek_due(&self, now: Timestamp) -> Option<&Arc<Schedule>> {
        if self.has_due(now) { self.due.values().next() } else { None }
    }

    pub(crate) fn remove_first(&mut self) {
        self.due.pop_first();
    }

    pub(crate) fn schedule(&self, name: &str, partition: PartitionId) -> Option<&Arc<Schedule>> {
        self.source.as_ref()?.get(name).filter(|schedule| schedule.partition == partition)
    }

    /// Returns the changes that remove the notes of schedules that the partition no longer has.
    pub(crate) fn leftovers(&self, partition: PartitionId, notes: &Notes) -> Vec<Note> {
        let gone = progress::names_in(notes).filter(|name| self.schedule(name, partition).is_none());
        gone.map(|name| (progress::key_of(name), None)).collect()
    }
}
