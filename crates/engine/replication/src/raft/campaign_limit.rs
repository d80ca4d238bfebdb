//! Limits the campaigns of a node that is short of CPU time.
//!
//! Campaigns are repeated until they succeed. With thousands of them, a slow node answers each too late, so none would. The sign of
//! that is a late check of the timers. A node whose checks are on time has no limit.

use std::time::Duration;

/// The time between two checks from which the later one counts as late.
const LATE_AFTER: Duration = Duration::from_millis(200);
/// So many campaigns in a check overload no node.
const CAMPAIGNS_MIN: usize = 16;

#[derive(Debug)]
pub(super) struct CampaignLimit {
    limit: usize,
    /// The campaigns of the current check.
    begun: usize,
}

impl CampaignLimit {
    pub(super) const fn new() -> Self {
        Self { limit: usize::MAX, begun: 0 }
    }

    /// Begins a check, which follows the previous one after `pause`.
    pub(super) fn begin_check(&mut self, pause: Duration) {
        let begun = std::mem::take(&mut self.begun);
        if pause < LATE_AFTER {
            self.limit = self.limit.saturating_add(self.limit / 8);
        } else if begun > CAMPAIGNS_MIN {
            self.limit = (begun / 2).max(CAMPAIGNS_MIN);
        }
    }

    /// Returns whether another campaign may begin. One that may not is due again after the usual pause.
    pub(super) fn admit(&mut self) -> bool {
        let has_room = self.begun < self.limit;
        self.begun += usize::from(has_room);
        has_room
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admitted(limit: &mut CampaignLimit, pause_ms: u64, due: usize) -> usize {
        limit.begin_check(Duration::from_millis(pause_ms));
        (0..due).filter(|_| limit.admit()).count()
    }

    #[test]
    fn late_checks_halve_the_campaigns_and_timely_ones_raise_them_again() {
        let limit = &mut CampaignLimit::new();
        assert_eq!([100, 100, 500, 500, 100].map(|ms| admitted(limit, ms, 400)), [400, 400, 200, 100, 112]);
        assert_eq!((0..10).fold(0, |_, _| admitted(limit, 500, 400)), CAMPAIGNS_MIN);
        assert_eq!((0..40).fold(0, |_, _| admitted(limit, 100, 400)), 400);
    }

    #[test]
    fn a_pause_that_campaigns_have_not_caused_sets_no_limit() {
        let limit = &mut CampaignLimit::new();
        assert_eq!([(100, 3), (5_000, 400)].map(|(ms, due)| admitted(limit, ms, due)), [3, 400]);
    }
}
