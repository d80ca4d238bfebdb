//! How the finished messages of a queue ended.
//!
//! Only the exceptions are stored: a finished message that is in none of the sets was acked.
//!
//! Bounded: each set has at most [`ENDING_RANGES_MAX`] ranges. When one forgets its oldest range, the ending of older
//! messages is unknown, because they could be mistaken for acked ones.

use highwater_types::{Offset, OffsetRange, message};

use super::Queue;
use crate::queue::entry::{DropCause, Ending};
use crate::queue::limits::ENDING_RANGES_MAX;
use crate::queue::ranges::RangeSet;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Endings {
    dropped: RangeSet,
    cancelled: RangeSet,
    expired: RangeSet,
    trimmed: RangeSet,
    skipped: RangeSet,
    unknown_below: Offset,
    /// Tells sets that replays have emptied from those of a version that recorded no endings.
    has_forgotten: bool,
}

message! { Endings { dropped = 1, cancelled = 2, expired = 3, trimmed = 4, skipped = 5, unknown_below = 6, has_forgotten = 7 } }

impl Endings {
    /// Returns the endings of a queue that has not recorded them for the messages below an offset.
    pub(super) fn unknown_below(offset: Offset) -> Self {
        Self { unknown_below: offset, ..Self::default() }
    }

    pub(super) fn bytes(&self) -> usize {
        [&self.dropped, &self.cancelled, &self.expired, &self.trimmed, &self.skipped]
            .into_iter()
            .map(RangeSet::bytes)
            .sum()
    }

    /// Returns how a finished message ended.
    pub(super) fn of(&self, offset: Offset) -> Ending {
        let sets = [
            (Ending::Dropped, &self.dropped),
            (Ending::Cancelled, &self.cancelled),
            (Ending::Expired, &self.expired),
            (Ending::Trimmed, &self.trimmed),
            (Ending::Skipped, &self.skipped),
        ];
        let otherwise = if offset < self.unknown_below { Ending::Unknown } else { Ending::Acked };
        sets.into_iter().find(|(_, set)| set.range_of(offset).is_some()).map_or(otherwise, |(ending, _)| ending)
    }

    /// Returns the first of some finished messages that a worker may have finished: it was acked, or dead and then dropped.
    fn first_processed(&self, finished: OffsetRange) -> Option<Offset> {
        let mut processed = self
            .skipped
            .missing(finished)
            .flat_map(|part| self.trimmed.missing(part))
            .flat_map(|part| self.cancelled.missing(part))
            .flat_map(|part| self.expired.missing(part));
        processed.next().map(|part| part.start)
    }

    /// Forgets how messages ended that are no longer finished.
    pub(super) fn forget(&mut self, range: OffsetRange) {
        for set in [&mut self.dropped, &mut self.cancelled, &mut self.expired, &mut self.trimmed, &mut self.skipped] {
            self.has_forgotten |= !set.take(range).is_empty();
        }
    }

    /// Notes how messages ended that were not finished before.
    pub(super) fn note(&mut self, ending: Ending, range: OffsetRange) {
        let set = match ending {
            Ending::Dropped => &mut self.dropped,
            Ending::Cancelled => &mut self.cancelled,
            Ending::Expired => &mut self.expired,
            Ending::Trimmed => &mut self.trimmed,
            Ending::Skipped => &mut self.skipped,
            Ending::Acked | Ending::Unknown => return,
        };
        set.insert(range);
        if let Some(oldest) = set.first().filter(|_| set.len() > ENDING_RANGES_MAX) {
            set.remove(oldest);
            // Every marker of a transaction is skipped. Forgetting these must not cost the endings of real messages.
            if ending != Ending::Skipped {
                self.unknown_below = self.unknown_below.max(oldest.end);
            }
        }
    }
}

impl Queue {
    /// Returns the first message of a range that is done because some worker has processed it.
    pub(in crate::queue) fn first_processed(&self, range: OffsetRange) -> Option<Offset> {
        let before_start = range.intersection(OffsetRange::new(Offset::ZERO, self.start));
        let mut finished = std::iter::once(before_start).chain(self.done.within(range));
        finished.find_map(|part| self.endings.first_processed(part))
    }
}

impl From<DropCause> for Ending {
    fn from(cause: DropCause) -> Self {
        match cause {
            DropCause::Expired => Self::Expired,
            DropCause::Cancelled => Self::Cancelled,
            DropCause::Discarded => Self::Dropped,
            DropCause::Absent => Self::Skipped,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_ending_is_unknown_and_never_an_ack() {
        let offset = |value| Offset::new(value).unwrap();
        let mut endings = Endings::default();
        for number in 0..=ENDING_RANGES_MAX as u64 {
            endings.note(Ending::Cancelled, OffsetRange::new(offset(2 * number + 1), offset(2 * number + 2)));
        }
        let found = [0, 1, 2, 3].map(|number| endings.of(offset(number)));
        assert_eq!(found, [Ending::Unknown, Ending::Unknown, Ending::Acked, Ending::Cancelled]);
    }
}
