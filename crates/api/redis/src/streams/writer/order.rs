//! Decides the ids of new records from what is known about the last one.

use highwater_types::{Offset, RecordId, Timestamp};

use crate::streams::{IdChoice, Refused};

/// An id that lies further ahead of the clock was chosen by a client. Entries behind it keep the true time as their timestamp.
const AHEAD_MS_MAX: u64 = 60 * 60 * 1_000;
/// The end of the year 9999, beyond which many programs cannot show a timestamp.
const TIMESTAMP_MS_MAX: u64 = 253_402_300_799_999;

/// The id that the next record has to exceed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Last {
    Known(RecordId),
    /// It has this time, and the offset of a record that may not be in the log yet.
    Stamped(u64),
}

/// How a record gets its id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Decided {
    /// From this timestamp and its offset.
    Stamp(u64),
    /// From a header.
    Chosen(RecordId),
    Refused(Refused),
    /// That depends on the offset of the last record.
    Undecided,
}

impl Last {
    const fn ms(self) -> u64 {
        match self {
            Self::Known(RecordId { ms, .. }) | Self::Stamped(ms) => ms,
        }
    }

    /// Returns the earliest time from `now` on that gives a record at `log_end` or behind it a higher id.
    fn next_time(self, now: u64, log_end: Offset) -> Option<u64> {
        let is_beyond_offsets = matches!(self, Self::Known(id) if id.sequence >= log_end.get());
        Some(self.ms().checked_add(is_beyond_offsets.into())?.max(now)).filter(|ms| *ms <= TIMESTAMP_MS_MAX)
    }

    /// Returns the timestamp for a batch of another protocol; `None` if the ids have left all timestamps behind.
    pub(super) fn stamp(&mut self, now: Timestamp, log_end: Offset) -> Option<u64> {
        let ms = self.next_time(now.as_ms().max(0).unsigned_abs(), log_end)?;
        *self = Self::Stamped(ms);
        Some(ms)
    }

    pub(super) fn decide(&mut self, choice: IdChoice, now: Timestamp, log_end: Offset) -> Decided {
        let now = now.as_ms().max(0).unsigned_abs();
        let is_near = |ms: &u64| *ms <= now + AHEAD_MS_MAX || matches!(self, Self::Stamped(_));
        let wanted = match (choice, *self) {
            (_, Self::Known(RecordId::MAX)) => return Decided::Refused(Refused::Exhausted),
            (IdChoice::Nothing {}, last) => match (last.next_time(now, log_end).filter(is_near), last) {
                (Some(ms), _) => {
                    *self = Self::Stamped(ms);
                    return Decided::Stamp(ms);
                }
                // The offsets never repeat, not even after a restore.
                (None, Self::Known(last)) => {
                    last.next().map(|next| next.max(RecordId { sequence: log_end.get(), ..last }))
                }
                (None, Self::Stamped(_)) => return Decided::Undecided,
            },
            (IdChoice::Time { ms } | IdChoice::All { id: RecordId { ms, .. } }, Self::Stamped(last)) if ms == last => {
                return Decided::Undecided;
            }
            (IdChoice::Time { ms }, Self::Known(last)) if ms == last.ms => last.next().filter(|next| next.ms == ms),
            (IdChoice::Time { ms }, _) => Some(RecordId { ms, sequence: 0 }),
            (IdChoice::All { id }, _) => Some(id),
        };
        let is_above = |id: &RecordId| if let Self::Known(last) = self { id > last } else { id.ms > self.ms() };
        let Some(id) = wanted.filter(is_above) else { return Decided::Refused(Refused::NotAbove) };
        *self = Self::Known(id);
        Decided::Chosen(id)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn choices() -> impl Strategy<Value = Option<IdChoice>> {
        let number = || prop_oneof![8 => 0..12_u64, 1 => Just(AHEAD_MS_MAX + 20), 1 => Just(u64::MAX)];
        prop_oneof![
            2 => Just(None),
            4 => Just(Some(IdChoice::Nothing {})),
            1 => number().prop_map(|ms| Some(IdChoice::Time { ms })),
            1 => (number(), number()).prop_map(|(ms, sequence)| Some(IdChoice::All { id: RecordId { ms, sequence } })),
        ]
    }

    proptest! {
        /// `None` stands for a batch of another protocol. The clock jumps, and the writer is behind by up to three records.
        #[test]
        fn ids_ascend_and_only_a_lower_one_is_refused(steps in prop::collection::vec((choices(), 1..12_i64, 0..3_u64), 1..30)) {
            let (mut last, mut stored, mut next) = (Last::Known(RecordId::MIN), RecordId::MIN, 0_u64);
            for (choice, now, behind) in steps {
                let (now, log_end) = (Timestamp::from_ms(now), Offset::new(next.saturating_sub(behind)).unwrap());
                let mut decided = match choice {
                    Some(choice) => last.decide(choice, now, log_end),
                    None => last.stamp(now, log_end).map_or(Decided::Refused(Refused::Exhausted), Decided::Stamp),
                };
                if decided == Decided::Undecided {
                    last = Last::Known(stored);
                    decided = last.decide(choice.unwrap(), now, log_end);
                }
                let id = match (decided, choice) {
                    (Decided::Stamp(ms), _) => RecordId { ms, sequence: next },
                    (Decided::Chosen(id), _) => id,
                    (Decided::Refused(_), Some(IdChoice::All { id })) => {
                        prop_assert!(id <= stored);
                        continue;
                    }
                    (Decided::Refused(_), Some(IdChoice::Nothing {})) => {
                        prop_assert_eq!(stored, RecordId::MAX);
                        continue;
                    }
                    _ => continue,
                };
                prop_assert!(id > stored, "{id} after {stored}");
                (stored, next) = (id, next + 1);
            }
        }
    }
}
