//! How far the copy of a partition has come, and how old it is.

use highwater_metadata::mirror::CopyEnd;
use highwater_types::{Offset, Term};

use crate::uptime::Uptime;
use crate::{SourceError, Trouble};

/// What a leader reports about a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    pub(crate) term: Term,
    pub(crate) copied: Option<Offset>,
    pub(crate) source_end: Option<Offset>,
    /// All records that the source had at this time are here.
    pub(super) records_at: Option<Uptime>,
    /// The same for the state of a standby's queues.
    pub(super) queues_at: Option<Uptime>,
    is_standby: bool,
    /// An end of the source that is not reached yet, and when the source had it.
    aim: Option<(Offset, Uptime)>,
    /// The last failure, and the time of the first one since a success.
    pub(crate) trouble: Option<(Uptime, SourceError)>,
    /// The same for a standby's queues, which can fail while the records are copied.
    queues_trouble: Option<(Uptime, SourceError)>,
    /// The same for the records for which those wait.
    cut_trouble: Option<(Uptime, SourceError)>,
    /// On a standby: how often this leader has passed records that the source had removed after their use.
    pub(crate) skips: u64,
    /// True until the unfinished ones among them are here, which the source has saved in the state of its queues.
    pub(crate) lacks_saved_messages: bool,
    pub(crate) end: Option<CopyEnd>,
}

impl Progress {
    pub(super) fn new(term: Term, is_standby: bool) -> Self {
        Self { term, is_standby, ..Self::default() }
    }

    /// Notes where the copy continues. The time is an estimate, of which only a leader's first one counts. Nothing tells
    /// the age of a standby's queues, so its lag is unknown until they are copied again.
    pub(super) fn begin(&mut self, copied: Offset, records_at: Option<Uptime>) {
        if self.copied.replace(copied).is_none() {
            self.records_at = records_at;
        }
    }

    pub(crate) fn lag_ms(&self, now: Uptime) -> Option<u64> {
        let records_at = self.records_at?;
        Some(now.ms_since(if self.is_standby { records_at.min(self.queues_at?) } else { records_at }))
    }

    pub(super) fn fail(&mut self, now: Uptime, error: SourceError) {
        note(&mut self.trouble, now, Some(error));
    }

    pub(super) fn note_queues(&mut self, now: Uptime, failure: Option<SourceError>) {
        note(&mut self.queues_trouble, now, failure);
    }

    pub(super) fn note_cut(&mut self, now: Uptime, failure: Option<SourceError>) {
        note(&mut self.cut_trouble, now, failure);
    }

    pub(super) fn note_skip(&mut self, may_be_saved: bool) {
        self.skips += 1;
        self.lacks_saved_messages |= may_be_saved;
    }

    pub(crate) fn troubles(&self) -> impl Iterator<Item = &(Uptime, SourceError)> {
        let of_queues = self.end.is_none().then(|| self.queues_trouble.iter().chain(&self.cut_trouble));
        self.trouble.iter().chain(of_queues.into_iter().flatten())
    }

    /// Notes that the copy has reached an offset, and that the source had an end at some time.
    pub(super) fn advance(&mut self, copied: Offset, source_end: Offset, at: Uptime) {
        // A batch that could not be stored fails again, although the fetch before it succeeds.
        let is_stuck = self.copied == Some(copied) && copied < source_end;
        self.trouble.take_if(|(_, error)| !is_stuck || error.kind != Trouble::Local);
        (self.copied, self.source_end) = (Some(copied), Some(source_end));
        let reached = self.aim.take_if(|(aim, _)| copied >= *aim).map(|(_, since)| since);
        self.records_at = self.records_at.max(if copied >= source_end { Some(at) } else { reached });
        self.aim = self.aim.or((copied < source_end).then_some((source_end, at)));
    }
}

fn note(trouble: &mut Option<(Uptime, SourceError)>, now: Uptime, failure: Option<SourceError>) {
    let since = trouble.as_ref().map_or(now, |(since, _)| *since);
    *trouble = failure.map(|error| (since, error));
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use highwater_runtime::clock::Clock;
    use highwater_types::Timestamp;

    use super::*;

    const NOW: Timestamp = Timestamp::from_ms(1_700_000_000_000);

    #[test]
    fn a_date_in_the_future_does_not_make_a_standby_look_current() {
        let (clock, mut progress) = (Clock::simulated(1, NOW), Progress::new(Term::default(), true));
        for lag_ms in [None, Some(5_000)] {
            let at = Uptime::of_past(NOW.plus_ms(1_000), &clock);
            assert_eq!(at.map(|at| Uptime::now(&clock).ms_since(at)), lag_ms);
            progress.begin(Offset::ZERO, at);
            assert_eq!(progress.lag_ms(Uptime::now(&clock)), None, "not even once that date has passed");
            clock.advance(Duration::from_secs(6));
        }
        let now = Uptime::now(&clock);
        progress.advance(Offset::ZERO, Offset::ZERO, now);
        assert_eq!(progress.lag_ms(now), None, "its queues have not been read");
        progress.queues_at = Some(now);
        assert_eq!(progress.lag_ms(now), Some(0));
    }

    #[test]
    fn the_lag_grows_when_the_clock_goes_back() {
        let (clock, mut progress) =
            (Clock::simulated(1, NOW.plus_ms(3_600_000)), Progress::new(Term::default(), false));
        progress.advance(Offset::ZERO, Offset::ZERO, Uptime::now(&clock));
        clock.set(NOW);
        let ignored = clock.now();
        clock.advance(Duration::from_secs(90));
        assert!(clock.now() < ignored);
        assert_eq!(progress.lag_ms(Uptime::now(&clock)), Some(90_000));
    }
}
