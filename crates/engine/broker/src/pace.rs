//! The pace of periodic checks that visit every partition of the node.
//!
//! Why: a visit takes microseconds, but thousands of them every second keep an idle node busy.

use std::time::Duration;

/// The number of partitions that a check visits per interval, on average.
const VISITS_MAX: usize = 250;

/// This many visits that read one field, once per maintenance, count as one visit of the more frequent checks.
pub(crate) const VISITS_PER_CHECK: usize = 8;

/// Returns the least pause after a check that has found nothing to do. It grows with the number of partitions, up to a
/// second, so that a series of changes does not keep the node checking.
pub(crate) fn calm_pause(partitions: usize) -> Duration {
    Duration::from_micros(partitions as u64 * 200).min(Duration::from_secs(1))
}

/// Lets a check skip intervals in proportion to the number of partitions. Up to [`VISITS_MAX`] it skips none.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    skipped: usize,
}

impl Pace {
    /// Returns whether the check is due in this interval. Called once per interval.
    pub(crate) const fn is_due(&mut self, partitions: usize, is_urgent: bool) -> bool {
        let is_due = is_urgent || (self.skipped + 1) * VISITS_MAX >= partitions;
        self.skipped = if is_due { 0 } else { self.skipped + 1 };
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_of_many_partitions_are_rarer_unless_they_are_urgent() {
        let checks = |partitions, is_urgent| {
            let mut pace = Pace::default();
            (0..100).filter(|_| pace.is_due(partitions, is_urgent)).count()
        };
        assert_eq!([0, 250, 251, 5_000].map(|partitions| checks(partitions, false)), [100, 100, 50, 5]);
        assert_eq!(checks(10_000, true), 100);
    }
}
