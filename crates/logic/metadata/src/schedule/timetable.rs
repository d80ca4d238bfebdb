//! The times at which a schedule occurs.
//!
//! Invariants:
//! - Occurrences are whole seconds, and depend on nothing but the timing and its start.
//! - A cron expression with fixed hours occurs once for each local time: at the end of a gap that contains it, and in the
//!   first of two equal hours. One with every hour follows the local clock, and so runs in both.

use highwater_types::{Timestamp, message};
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Span};

use super::cron::Cron;

const SECOND_MS: u64 = 1_000;
const DAY_MS: u64 = 24 * 60 * 60 * SECOND_MS;
const INTERVAL_MS_MAX: u64 = 3_660 * DAY_MS;

/// When a schedule occurs, as its user has written it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Timing {
    /// Empty if it has an interval.
    pub cron: String,
    /// 0 if it has a cron expression.
    pub interval_ms: u64,
    /// The name of a time zone, such as `Europe/Berlin`.
    pub zone: String,
}

message! { Timing { cron = 1, interval_ms = 2, zone = 3 } }

/// A valid [`Timing`] with its start.
#[derive(Clone, Debug)]
pub struct Timetable {
    rule: Rule,
    zone: TimeZone,
    /// No occurrence is after this time.
    end: Option<Timestamp>,
}

#[derive(Clone, Copy, Debug)]
enum Rule {
    Cron(Cron),
    Every(Interval),
}

#[derive(Clone, Copy, Debug)]
struct Interval {
    start: Timestamp,
    length_ms: u64,
}

impl Timetable {
    /// Checks a timing. An interval counts from `start`.
    ///
    /// # Errors
    /// The reason why the timing is invalid.
    pub fn new(timing: &Timing, start: Timestamp) -> Result<Self, String> {
        let rule = match (timing.cron.as_str(), timing.interval_ms) {
            ("", 0) => return Err("it needs a cron expression, or an interval of at least 1s".to_owned()),
            ("", length_ms) => Rule::Every(Interval::new(start, length_ms)?),
            (expression, 0) => Rule::Cron(Cron::parse(expression)?),
            _ => return Err("it has both a cron expression and an interval; give only one".to_owned()),
        };
        let zone = TimeZoneDatabase::bundled().get(&timing.zone).ok().filter(|zone| !zone.is_unknown());
        let name: String = timing.zone.chars().take(64).collect();
        let zone = zone.ok_or_else(|| format!("there is no time zone {name:?}; use a name such as 'Europe/Berlin'"))?;
        Ok(Self { rule, zone, end: None })
    }

    /// Leaves out the occurrences after a time.
    #[must_use]
    pub fn ending_at(self, end: Timestamp) -> Self {
        Self { end: Some(end), ..self }
    }

    /// Returns the first occurrence after a time; `None` if there is none.
    pub fn next_after(&self, after: Timestamp) -> Option<Timestamp> {
        let next = match self.rule {
            Rule::Cron(cron) => self.next_match(&cron, to_instant(after)?).map(from_instant),
            Rule::Every(interval) => interval.occurrence(interval.count_through(after, &self.zone) + 1, &self.zone),
        };
        next.filter(|at| self.end.is_none_or(|end| *at <= end))
    }

    /// Returns the occurrences after a time, in order.
    pub fn after(&self, after: Timestamp) -> impl Iterator<Item = Timestamp> {
        std::iter::successors(self.next_after(after), |at| self.next_after(*at))
    }

    /// Returns the number of occurrences after one time, up to and including another. It takes one step for each hour at most.
    pub fn count(&self, mut after: Timestamp, through: Timestamp) -> u64 {
        let through = self.end.map_or(through, |end| through.min(end));
        let cron = match self.rule {
            Rule::Cron(cron) => cron,
            Rule::Every(interval) => {
                let before = interval.count_through(after, &self.zone);
                return interval.count_through(through, &self.zone).saturating_sub(before);
            }
        };
        let mut count = 0;
        while let Some(at) = self.next_after(after).filter(|at| *at <= through) {
            let rest = self.rest_of_hour(&cron, at).filter(|(end, _)| *end <= through);
            let (end, further) = rest.unwrap_or((at, 0));
            count += 1 + u64::from(further);
            after = end;
        }
        count
    }

    /// Formats a time as RFC 3339, with the offset of the time zone.
    pub fn local(&self, at: Timestamp) -> String {
        let shown = |instant: jiff::Timestamp| instant.display_with_offset(self.zone.to_offset(instant)).to_string();
        to_instant(at).map_or_else(|| at.as_ms().to_string(), shown)
    }

    fn next_match(&self, cron: &Cron, after: jiff::Timestamp) -> Option<jiff::Timestamp> {
        let is_fixed = !cron.has_every_hour();
        let mut transitions = self.zone.following(after).peekable();
        let mut offset = self.zone.to_offset(after);
        let mut from = next_minute(offset.to_datetime(after))?;
        loop {
            let local = cron.first_from(from)?;
            let at = offset.to_timestamp(local).ok()?;
            if let Some(transition) = transitions.next_if(|transition| transition.timestamp() <= at) {
                offset = transition.offset();
                from = offset.to_datetime(transition.timestamp());
                // The clock has jumped over it.
                if is_fixed && local < from {
                    return Some(transition.timestamp());
                }
            } else if is_fixed && self.is_repeated(local, offset) {
                from = next_minute(local)?;
            } else {
                return Some(at);
            }
        }
    }

    /// Returns whether the clock has shown this time before, with another offset.
    fn is_repeated(&self, local: DateTime, offset: Offset) -> bool {
        let offsets = self.zone.to_ambiguous_timestamp(local).offset();
        matches!(offsets, AmbiguousOffset::Fold { after, .. } if after == offset)
    }

    /// Returns the last minute of the hour of an occurrence, and the further occurrences up to it; `None` if the offset changes.
    fn rest_of_hour(&self, cron: &Cron, at: Timestamp) -> Option<(Timestamp, u32)> {
        let instant = to_instant(at)?;
        let local = self.zone.to_datetime(instant);
        let end = instant.checked_add(SignedDuration::from_mins(59 - i64::from(local.minute()))).ok()?;
        let keeps_offset = self.zone.to_offset(end) == self.zone.to_offset(instant);
        keeps_offset.then(|| (from_instant(end), cron.count_in_rest_of_hour(local)))
    }
}

impl Interval {
    fn new(start: Timestamp, length_ms: u64) -> Result<Self, String> {
        if !length_ms.is_multiple_of(SECOND_MS) || length_ms > INTERVAL_MS_MAX {
            return Err("its interval must be whole seconds, from 1s to 10 years".to_owned());
        }
        let start = Timestamp::from_ms(start.as_ms() - start.as_ms().rem_euclid(SECOND_MS.cast_signed()));
        Ok(Self { start, length_ms })
    }

    /// Returns an occurrence by its number. Whole days keep the local time of the start.
    fn occurrence(self, number: u64, zone: &TimeZone) -> Option<Timestamp> {
        let elapsed_ms = number.checked_mul(self.length_ms)?;
        if !self.length_ms.is_multiple_of(DAY_MS) {
            return Some(self.start.plus_ms(elapsed_ms));
        }
        let days = Span::new().try_days(i64::try_from(elapsed_ms / DAY_MS).ok()?).ok()?;
        let start = to_instant(self.start)?.to_zoned(zone.clone());
        Some(from_instant(start.checked_add(days).ok()?.timestamp()))
    }

    /// Returns the number of occurrences up to and including a time.
    fn count_through(self, through: Timestamp, zone: &TimeZone) -> u64 {
        // A change of the offset moves an occurrence by a day at most.
        let mut count = through.ms_since(self.start) / self.length_ms + 1;
        while count > 0 && self.occurrence(count, zone).is_none_or(|at| at > through) {
            count -= 1;
        }
        count
    }
}

/// Returns a time within the next minute.
fn next_minute(local: DateTime) -> Option<DateTime> {
    local.checked_add(SignedDuration::from_mins(1)).ok()
}

fn to_instant(at: Timestamp) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(at.as_ms()).ok()
}

fn from_instant(instant: jiff::Timestamp) -> Timestamp {
    Timestamp::from_ms(instant.as_millisecond())
}

#[cfg(test)]
mod tests;
