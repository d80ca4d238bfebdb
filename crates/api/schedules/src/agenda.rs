//! The schedules of one partition, sorted by when they are due.
//!
//! Invariant: an agenda may say that a schedule is due too early, but never too late. The notes of the partition decide.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_api_core::Result;
use highwater_groups::queue::notes::{Note, Notes};
use highwater_metadata::schedule::{Schedule, TopicSchedules};
use highwater_types::{PartitionId, Timestamp};

use crate::progress::{self, Progress};

/// A step of the clock back by less than this needs no new agenda.
const STEP_BACK_MS: u64 = 60_000;

/// When a schedule is due, and its name.
type Place = (Timestamp, String);

#[derive(Debug)]
pub(crate) struct Agenda {
    /// The schedules of the topic from which it was made.
    source: Option<Arc<TopicSchedules>>,
    due: BTreeMap<Place, Arc<Schedule>>,
    /// Those that are due, but wait for the quota of their owners until the next round.
    set_aside: BTreeMap<Place, Arc<Schedule>>,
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
        let mut agenda =
            Self { source: source.clone(), due: BTreeMap::new(), set_aside: BTreeMap::new(), computed_at: now };
        let schedules = source.iter().flat_map(|schedules| schedules.iter());
        for schedule in schedules.filter(|schedule| schedule.partition == partition) {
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
        self.due.extend(entry_of(schedule, progress, now)?);
        Ok(())
    }

    /// Adds a schedule that is not due again before [`Agenda::end_round`].
    pub(crate) fn set_aside(&mut self, schedule: &Arc<Schedule>, progress: &Progress, now: Timestamp) -> Result<()> {
        self.set_aside.extend(entry_of(schedule, progress, now)?);
        Ok(())
    }

    pub(crate) fn end_round(&mut self) {
        self.due.extend(std::mem::take(&mut self.set_aside));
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

/// Returns `None` for a schedule that will not be due again.
fn entry_of(schedule: &Arc<Schedule>, progress: &Progress, now: Timestamp) -> Result<Option<(Place, Arc<Schedule>)>> {
    let due_at = progress.timetable(schedule)?.and_then(|timetable| progress.due_at(&timetable, now));
    Ok(due_at.map(|at| ((at, schedule.name.clone()), Arc::clone(schedule))))
}
