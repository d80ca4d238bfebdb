//! The parts of the backlog that may hold messages of one tenant without a slot.

use std::collections::VecDeque;

use highwater_types::{Offset, OffsetRange};

use crate::queue::tenant_runs::Run;

/// Messages of a tenant that are closer than this share a run.
const GAP_MIN: u64 = 256;

/// In the order of the log.
#[derive(Debug, Default)]
pub(super) struct Runs(VecDeque<Run>);

impl Runs {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn first(&self) -> Option<Run> {
        self.0.front().copied()
    }

    /// Returns where a scan has to begin, unless the first message is known.
    pub(super) fn start_of_scan(&self) -> Option<Offset> {
        let Run::Range(range) = self.first()? else { return None };
        Some(range.start)
    }

    /// Adds a run behind all others.
    pub(super) fn add(&mut self, mut run: Run) {
        let mut latest = self.0.iter().rev().copied();
        let last = latest.next().filter(|last| is_close(*last, run));
        // Two known messages may be close by chance, and joining them would cost a scan.
        let is_pair = matches!((last, run), (Some(Run::Known { .. }), Run::Known { .. }))
            && latest.next().zip(last).is_none_or(|(earlier, last)| !is_close(earlier, last));
        while !is_pair && let Some(last) = self.0.pop_back_if(|last| is_close(*last, run)) {
            run = Run::Range(OffsetRange::new(last.range().start, last.range().end.max(run.range().end)));
        }
        if self.0.len() == self.0.capacity() {
            self.0.reserve_exact(self.spare());
        }
        self.0.push_back(run);
    }

    /// Removes all that lies before an offset.
    pub(super) fn remove_before(&mut self, end: Offset) {
        while let Some(run) = self.0.pop_front() {
            if let Some(rest) = run.from(end) {
                self.0.push_front(rest);
                break;
            }
        }
        if self.0.len() * 4 < self.0.capacity() {
            self.0.shrink_to(self.0.len() * 2);
        }
    }

    /// Returns the room that is added for further runs. Most tenants have one, and doubling would waste a third of the memory.
    fn spare(&self) -> usize {
        self.0.len().min(3).max(self.0.len() / 4).max(1)
    }
}

fn is_close(earlier: Run, later: Run) -> bool {
    later.range().start.records_since(earlier.range().end) < GAP_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn close_runs_are_joined_except_for_two_known_messages() {
        let at = |number| Offset::new(number).unwrap();
        let known = |number| Run::Known { offset: at(number), key: None };
        let range = |start, end| Run::Range(OffsetRange::new(at(start), at(end)));
        let mut runs = Runs::default();
        [0, 10, 1_000, 1_200, 1_400, 1_600, 3_000].into_iter().for_each(|number| runs.add(known(number)));
        assert_eq!(runs.0, [known(0), known(10), range(1_000, 1_601), known(3_000)]);
        runs.remove_before(at(1_100));
        assert_eq!(runs.0, [range(1_100, 1_601), known(3_000)]);
    }
}
