//! The number of failed attempts of a message. It comes from the image; this module only lets the simulation plant the
//! bug that a new lease table forgets it.

use std::collections::BTreeMap;

use highwater_types::{Offset, OffsetRange};

use crate::planted::{Bug, is_planted};
use crate::queue::image::Queue;

#[derive(Debug)]
pub(super) struct FailedAttempts {
    /// The attempts that do not count, because of a planted bug.
    forgotten: BTreeMap<Offset, u32>,
}

impl FailedAttempts {
    pub(super) fn new(queue: &Queue) -> Self {
        let forgets = is_planted(Bug::AttemptsForgotten);
        let everything = OffsetRange::new(Offset::ZERO, Offset::MAX);
        let entries = queue.entries(everything).take_while(|_| forgets);
        Self { forgotten: entries.map(|(offset, entry)| (offset, entry.attempts)).collect() }
    }

    /// Returns the number of failed attempts in the current budget.
    pub(super) fn count(&self, queue: &Queue, offset: Offset) -> u32 {
        let attempts = queue.entry(offset).map_or(0, |entry| entry.attempts);
        attempts.saturating_sub(self.forgotten.get(&offset).copied().unwrap_or(0))
    }
}
