//! The targets that dead messages have reached while they wait for others, so that the next leader sends no second copy.
//!
//! Invariant: only dead messages have copies.

use highwater_types::{Offset, OffsetRange};

use super::Queue;
use crate::queue::RangeSet;

impl Queue {
    pub fn has_copy(&self, target: u64, offset: Offset) -> bool {
        self.copies.get(&target).is_some_and(|offsets| offsets.range_of(offset).is_some())
    }

    /// Returns the number of dead messages that have reached a target.
    pub fn copy_count(&self, target: u64) -> u64 {
        self.copies.get(&target).map_or(0, RangeSet::offsets)
    }

    pub(super) fn note_copies(&mut self, target: u64, ranges: &[OffsetRange]) {
        for (offset, _) in ranges.iter().flat_map(|range| self.entries.range(*range)).filter(|(_, it)| it.is_dead()) {
            self.copies.entry(target).or_default().insert(OffsetRange::new(offset, offset.saturating_add(1)));
        }
    }

    pub(super) fn forget_copies(&mut self, range: OffsetRange) {
        self.copies.retain(|_, offsets| {
            offsets.remove(range);
            !offsets.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use highwater_types::{Timestamp, wire};

    use super::*;
    use crate::queue::{Change, DeathCause};

    #[test]
    fn copies_are_stored_until_their_message_is_no_longer_dead() {
        let (offset, at, ranges) =
            (Offset::ZERO, Timestamp::from_ms(1), vec![OffsetRange::new(Offset::ZERO, Offset::MAX)]);
        for end in [Change::Redriven { ranges: ranges.clone(), at }, Change::Acked { ranges: ranges.clone() }] {
            let mut queue = Queue::default();
            queue.replay(&Change::Died { offset, attempts: 0, cause: DeathCause::Expired, at, attempt: None });
            queue.replay(&Change::Copied { target: 7, ranges: ranges.clone() });
            queue = wire::decode(1, &wire::encode(1, &queue)).unwrap();
            assert!(
                queue.has_copy(7, offset) && !queue.has_copy(8, offset) && !queue.has_copy(7, offset.saturating_add(1))
            );
            queue.replay(&end);
            assert!(queue.copies.is_empty());
        }
    }
}
