//! The messages of one partition that are leased to a worker, by the tokens that settle them.
//!
//! Invariant: each message is in it once, with its newest token. Messages that were leased one after the other have
//! consecutive tokens and share one entry, so the size depends on the number of gaps, not of messages.

use std::collections::BTreeMap;

use highwater_groups::queue::{AckToken, Nonce, Serial};
use highwater_types::Offset;

/// The leased messages, as described in the module's documentation.
#[derive(Debug, Default)]
pub(super) struct LeasedMessages {
    /// The runs by the offset of their first message.
    runs: BTreeMap<Offset, Run>,
    count: u64,
}

/// Messages with consecutive offsets and serial numbers.
#[derive(Clone, Copy, Debug)]
struct Run {
    nonce: Nonce,
    /// The serial number of the first message.
    serial: u64,
    count: u64,
}

impl LeasedMessages {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Adds a message; replaces an older token of it.
    pub(super) fn insert(&mut self, token: AckToken) {
        let offset = token.offset;
        let serial = token.serial.get();
        self.take(offset);
        self.count += 1;
        let before = self.runs.range_mut(..offset).next_back();
        let goes_on = |start: Offset, run: &Run| {
            start.saturating_add(run.count) == offset
                && run.nonce == token.nonce
                && run.serial.checked_add(run.count) == Some(serial)
        };
        match before.filter(|(start, run)| goes_on(**start, run)) {
            Some((_, run)) => run.count += 1,
            None => drop(self.runs.insert(offset, Run { nonce: token.nonce, serial, count: 1 })),
        }
    }

    /// Removes a message, if it is present with this token.
    pub(super) fn remove(&mut self, token: AckToken) {
        let found = self.run_of(token.offset).map(|(start, run)| run.token(start, token.offset.records_since(start)));
        if found == Some(token) {
            self.take(token.offset);
        }
    }

    /// Returns all tokens, in the order of offsets.
    pub(super) fn tokens(&self) -> impl Iterator<Item = AckToken> {
        self.runs.iter().flat_map(|(start, run)| (0..run.count).map(|place| run.token(*start, place)))
    }

    /// Returns the run that contains a message, and the run's start.
    fn run_of(&self, offset: Offset) -> Option<(Offset, Run)> {
        let (start, run) = self.runs.range(..=offset).next_back()?;
        (offset.records_since(*start) < run.count).then_some((*start, *run))
    }

    fn take(&mut self, offset: Offset) {
        let Some((start, run)) = self.run_of(offset) else { return };
        self.count -= 1;
        let before = offset.records_since(start);
        let parts = [(start, 0, before), (offset.saturating_add(1), before + 1, run.count - before - 1)];
        self.runs.remove(&start);
        for (start, place, count) in parts.into_iter().filter(|(.., count)| *count > 0) {
            self.runs.insert(start, Run { serial: run.serial + place, count, ..run });
        }
    }
}

impl Run {
    fn token(&self, start: Offset, place: u64) -> AckToken {
        let offset = start.saturating_add(place);
        let serial = Serial::new(self.serial + place);
        AckToken { offset, nonce: self.nonce, serial }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn token(offset: u64, nonce: u64, serial: u64) -> AckToken {
        AckToken { offset: Offset::new(offset).unwrap(), nonce: Nonce::new(nonce), serial: Serial::new(serial) }
    }

    #[test]
    fn messages_that_count_on_are_one_entry() {
        let mut leased = LeasedMessages::default();
        (0..1_000).for_each(|number| leased.insert(token(500 + number, 7, number)));
        assert_eq!((leased.count(), leased.runs.len()), (1_000, 1));
        leased.remove(token(600, 7, 99));
        leased.remove(token(600, 8, 100));
        assert_eq!(leased.count(), 1_000, "tokens of other leases settle nothing here");
        leased.remove(token(600, 7, 100));
        leased.remove(token(600, 7, 100));
        assert_eq!((leased.count(), leased.runs.len()), (999, 2));
        leased.insert(token(600, 7, 1_000));
        assert_eq!((leased.count(), leased.runs.len()), (1_000, 3));
        assert_eq!(leased.tokens().nth(100), Some(token(600, 7, 1_000)));
    }

    proptest! {
        #[test]
        fn it_agrees_with_a_map(steps in prop::collection::vec((any::<bool>(), 0..12_u64, 0..3_u64, 0..3_u64), 1..80)) {
            let (mut leased, mut model) = (LeasedMessages::default(), BTreeMap::new());
            for (comes, offset, nonce, ahead) in steps {
                let token = token(offset, nonce, offset + ahead);
                if comes {
                    leased.insert(token);
                    model.insert(offset, token);
                } else {
                    leased.remove(token);
                    model.retain(|_, known| *known != token);
                }
                prop_assert_eq!(leased.count(), model.len() as u64);
                prop_assert!(leased.tokens().eq(model.values().copied()));
            }
        }
    }
}
