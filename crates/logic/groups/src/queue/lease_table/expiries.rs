//! The messages that have a time to live, in the order in which they expire.
//!
//! Those that were sent after a jump of the clock may expire by another clock than the rest, so each kind has its own order.

use std::collections::BTreeSet;

use highwater_types::{Offset, Timestamp};

type Expiry = (Timestamp, Offset);

#[derive(Debug, Default)]
pub(super) struct Expiries {
    older: BTreeSet<Expiry>,
    newer: BTreeSet<Expiry>,
    first_after_jump: Option<(Timestamp, Offset)>,
}

impl Expiries {
    pub(super) fn extend(&mut self, expiries: impl IntoIterator<Item = Expiry>) {
        for expiry in expiries {
            self.set_of(expiry).insert(expiry);
        }
    }

    pub(super) fn remove(&mut self, expiry: &Expiry) {
        self.set_of(*expiry).remove(expiry);
    }

    /// Returns the first message of each kind.
    pub(super) fn firsts(&self) -> impl Iterator<Item = Expiry> {
        self.older.first().into_iter().chain(self.newer.first()).copied()
    }

    /// Returns the time after the last jump of the wall clock, and the first message that was sent since.
    pub(super) const fn first_after_jump(&self) -> Option<(Timestamp, Offset)> {
        self.first_after_jump
    }

    pub(super) fn set_first_after_jump(&mut self, jumped_to: Timestamp, from: Offset) {
        self.first_after_jump = Some((jumped_to, from));
        let mut unsorted = self.older.split_off(&(jumped_to, from));
        unsorted.append(&mut self.newer);
        self.extend(unsorted);
    }

    pub(super) fn is_newer(&self, (at, offset): Expiry) -> bool {
        self.first_after_jump.is_some_and(|(jumped_to, from)| offset >= from && at >= jumped_to)
    }

    fn set_of(&mut self, expiry: Expiry) -> &mut BTreeSet<Expiry> {
        if self.is_newer(expiry) { &mut self.newer } else { &mut self.older }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_jump_sorts_the_messages_anew() {
        let expiry = |ms, offset| (Timestamp::from_ms(ms), Offset::new(offset).unwrap());
        let mut expiries = Expiries::default();
        expiries.extend([expiry(110, 0), expiry(120, 1), expiry(130, 2), expiry(300, 3)]);
        expiries.set_first_after_jump(Timestamp::from_ms(100), Offset::new(2).unwrap());
        assert!(expiries.firsts().eq([expiry(110, 0), expiry(130, 2)]));
        expiries.set_first_after_jump(Timestamp::from_ms(200), Offset::new(3).unwrap());
        assert!(expiries.firsts().eq([expiry(110, 0), expiry(300, 3)]));
        for gone in [expiry(110, 0), expiry(120, 1), expiry(300, 3)] {
            expiries.remove(&gone);
        }
        assert!(expiries.firsts().eq([expiry(130, 2)]));
    }
}
