//! How far a schedule has run, and which of its due occurrences are stored. The progress is a note of its partition.
//!
//! Never: reads a clock.
//!
//! Invariant: each occurrence up to `through` has exactly one outcome, and no later one has any.

use bytes::Bytes;
use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::Receipts;
use highwater_groups::queue::notes::Notes;
use highwater_metadata::schedule::{Schedule, Timetable};
use highwater_types::{ErrorCode, Offset, Timestamp, codes, message, wire};

const FORMAT: u8 = 1;
/// The first byte of the key of a note. The name of the schedule follows.
const KEY_PREFIX: u8 = b'@';
const RUNS_MAX: usize = 5;
/// An occurrence that is less late than this is not missed. An election or a restart takes less.
const ON_TIME_MS: u64 = 60_000;
/// A schedule that has run further ahead than this did so by a wrong clock. It would otherwise be silent until that time.
const AHEAD_MS_MAX: u64 = 60 * 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Outcome {
    Stored,
    Missed,
    Skipped,
    Refused,
}

codes! { Outcome { Stored = 0, Missed = 1, Skipped = 2, Refused = 3 } }

impl Outcome {
    pub(crate) const NAMES: [(Self, &str); 4] =
        [(Self::Stored, "stored"), (Self::Missed, "missed"), (Self::Skipped, "skipped"), (Self::Refused, "refused")];
}

/// An occurrence that was stored, or consecutive ones that were left out for the same reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    pub(crate) outcome: Outcome,
    /// The time of the first occurrence.
    pub(crate) planned: Timestamp,
    pub(crate) occurrences: u64,
    pub(crate) at: Timestamp,
    pub(crate) offset: Option<Offset>,
    /// The place of its message in the batch with which the note is stored, whose offset is not known before.
    place: Option<u32>,
}

message! { Run { outcome = 1, planned = 2, occurrences = 3, at = 4, offset = 5, place = 6 } }

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Progress {
    /// These two tell whether the schedule was created again, or has begun anew.
    created_at: Timestamp,
    since: Timestamp,
    through: Timestamp,
    pub(crate) stored: u64,
    pub(crate) missed: u64,
    pub(crate) skipped: u64,
    pub(crate) refused: u64,
    /// The newest first.
    pub(crate) runs: Vec<Run>,
    /// The offset of the last message.
    pub(crate) last_offset: Option<Offset>,
    /// The partition adds it to a receipt.
    batch_offset: Option<Offset>,
}

message! {
    Progress {
        created_at = 1, since = 2, through = 3, stored = 4, missed = 5, skipped = 6, refused = 7, runs = 8,
        last_offset = 9, batch_offset = 15,
    }
}
const _: () = assert!(Receipts::OFFSET_FIELD == 15);

pub(crate) fn key_of(name: &str) -> Bytes {
    [&[KEY_PREFIX], name.as_bytes()].concat().into()
}

/// Returns the names of the schedules that have a note.
pub(crate) fn names_in(notes: &Notes) -> impl Iterator<Item = &str> {
    let keys = Bytes::from_static(&[KEY_PREFIX])..Bytes::from_static(&[KEY_PREFIX + 1]);
    notes.range(keys).filter_map(|(key, _)| str::from_utf8(key.get(1..)?).ok())
}

impl Progress {
    pub(crate) fn of(schedule: &Schedule, notes: &Notes) -> Result<Self> {
        Self::decode(schedule, notes.get(&key_of(&schedule.name)))
    }

    fn decode(schedule: &Schedule, note: Option<&Bytes>) -> Result<Self> {
        let unreadable = |error| {
            let text = format!("the progress of schedule '{}' cannot be read: {error}", schedule.name);
            ApiError::new(ErrorCode::Internal, text)
        };
        let mut progress: Self = note.map_or(Ok(Self::default()), |it| wire::decode(FORMAT, it)).map_err(unreadable)?;
        progress.locate_runs();
        if progress.created_at != schedule.created_at {
            progress = Self { created_at: schedule.created_at, through: progress.through, ..Self::default() };
        }
        progress.follow(schedule)?;
        Ok(progress)
    }

    /// Goes on to the present period of a schedule, unless the earlier one has occurrences without an outcome.
    pub(crate) fn follow(&mut self, schedule: &Schedule) -> Result<()> {
        if let Some(earlier) = schedule.earlier.as_ref().filter(|earlier| self.since < earlier.since) {
            self.begin_period(earlier.since);
        }
        if self.since != schedule.since && self.rest_of_earlier(schedule)?.is_none() {
            self.begin_period(schedule.since);
        }
        Ok(())
    }

    fn begin_period(&mut self, since: Timestamp) {
        self.since = since;
        self.through = self.through.max(since);
    }

    /// Returns the timetable of the next occurrences; `None` if the schedule is paused, and none is left from before.
    pub(crate) fn timetable(&self, schedule: &Schedule) -> Result<Option<Timetable>> {
        let rest = self.rest_of_earlier(schedule)?;
        if rest.is_some() || schedule.is_paused {
            return Ok(rest);
        }
        schedule.timetable().map(Some).map_err(ApiError::invalid)
    }

    fn rest_of_earlier(&self, schedule: &Schedule) -> Result<Option<Timetable>> {
        let Some(earlier) = schedule.earlier.as_ref().filter(|earlier| earlier.since == self.since) else {
            return Ok(None);
        };
        let timetable = earlier.timetable().map_err(ApiError::invalid)?;
        Ok(timetable.next_after(self.through).is_some().then_some(timetable))
    }

    fn locate_runs(&mut self) {
        let Some(batch_offset) = self.batch_offset.take() else { return };
        for run in self.runs.iter_mut().rev() {
            if let Some(place) = run.place.take() {
                run.offset = Some(batch_offset.saturating_add(place.into()));
                self.last_offset = run.offset;
            }
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        wire::encode(FORMAT, self)
    }

    /// Returns the time after which the next occurrence comes.
    pub(crate) fn continues_after(&self, now: Timestamp) -> Timestamp {
        if self.is_far_ahead(now) { now } else { self.through }
    }

    /// Returns when the progress has to change next.
    pub(crate) fn due_at(&self, timetable: &Timetable, now: Timestamp) -> Option<Timestamp> {
        if self.is_far_ahead(now) { Some(now) } else { timetable.next_after(self.through) }
    }

    fn is_far_ahead(&self, now: Timestamp) -> bool {
        self.through.ms_since(now) > AHEAD_MS_MAX
    }

    /// Leaves out those due occurrences that are not to be stored, and returns the others. An `obstacle` is the outcome of all.
    pub(crate) fn select(
        &mut self,
        schedule: &Schedule,
        timetable: &Timetable,
        obstacle: Option<Outcome>,
        now: Timestamp,
    ) -> Vec<Timestamp> {
        self.through = self.continues_after(now);
        let on_time = timetable.count(self.through.max(before(now, ON_TIME_MS)), now);
        self.leave_out(Outcome::Missed, on_time.max(schedule.catch_up.into()), timetable, now);
        if let Some(outcome) = obstacle {
            self.leave_out(outcome, 0, timetable, now);
        } else if schedule.skips_overlap {
            self.leave_out(Outcome::Skipped, 1, timetable, now);
        }
        timetable.after(self.through).take_while(|at| *at <= now).collect()
    }

    /// Gives an outcome to all due occurrences but the last `kept` ones.
    fn leave_out(&mut self, outcome: Outcome, kept: u64, timetable: &Timetable, now: Timestamp) {
        let occurrences = timetable.count(self.through, now).saturating_sub(kept);
        if occurrences == 0 {
            return;
        }
        let Some(planned) = timetable.next_after(self.through) else { return };
        self.through = self.last_before(kept, timetable, now);
        self.add(Run { outcome, planned, occurrences, at: now, offset: None, place: None });
    }

    /// Returns the due occurrence that so many others follow. It searches backwards, because an outage may have been long.
    fn last_before(&self, kept: u64, timetable: &Timetable, now: Timestamp) -> Timestamp {
        let mut window_ms = ON_TIME_MS;
        loop {
            let start = self.through.max(before(now, window_ms));
            if let Some(earlier) = timetable.count(start, now).checked_sub(kept + 1) {
                return timetable.after(start).nth(usize::try_from(earlier).unwrap_or(usize::MAX)).unwrap_or(now);
            }
            assert!(start > self.through, "more than {kept} occurrences are due");
            window_ms = window_ms.saturating_mul(2);
        }
    }

    /// Notes that the message of the next occurrence has a place in the batch with which this progress is stored.
    pub(crate) fn note_in_batch(&mut self, planned: Timestamp, place: u32, now: Timestamp) {
        assert!(planned > self.through, "an occurrence is stored twice");
        self.through = planned;
        self.add(Run { outcome: Outcome::Stored, planned, occurrences: 1, at: now, offset: None, place: Some(place) });
    }

    /// Notes a message that is in the log, unless the progress includes it. Returns whether it was new.
    pub(crate) fn note_in_log(&mut self, planned: Timestamp, offset: Offset, at: Timestamp) -> bool {
        if planned <= self.through {
            return false;
        }
        self.through = planned;
        self.last_offset = Some(offset);
        self.add(Run { outcome: Outcome::Stored, planned, occurrences: 1, at, offset: Some(offset), place: None });
        true
    }

    /// Returns the number of occurrences with each outcome.
    pub(crate) const fn totals(&self) -> [(Outcome, u64); 4] {
        let Self { stored, missed, skipped, refused, .. } = *self;
        [(Outcome::Stored, stored), (Outcome::Missed, missed), (Outcome::Skipped, skipped), (Outcome::Refused, refused)]
    }

    fn add(&mut self, run: Run) {
        let total = match run.outcome {
            Outcome::Stored => &mut self.stored,
            Outcome::Missed => &mut self.missed,
            Outcome::Skipped => &mut self.skipped,
            Outcome::Refused => &mut self.refused,
        };
        *total = total.saturating_add(run.occurrences);
        match self.runs.first_mut() {
            Some(last) if last.outcome == run.outcome && run.outcome != Outcome::Stored => {
                last.occurrences = last.occurrences.saturating_add(run.occurrences);
                last.at = run.at;
            }
            _ => self.runs.insert(0, run),
        }
        self.runs.truncate(RUNS_MAX);
    }
}

const fn before(time: Timestamp, ms: u64) -> Timestamp {
    Timestamp::from_ms(time.as_ms().saturating_sub_unsigned(ms))
}

#[cfg(test)]
mod tests;
