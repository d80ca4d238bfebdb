//! The rare events that a writer waits for beside its batches.

use super::Writer;
use crate::planted::{Bug, is_planted};
use crate::raft::Leadership;
use crate::runtime::Seldom;

impl Writer {
    /// Notes the leadership, the seals, and whether writes are paused. The result resolves when any of these changes, or the
    /// partition stops.
    pub(super) fn observe(&mut self) -> Seldom<()> {
        self.observed = (self.update_leadership(), *self.writes_paused.borrow_and_update());
        // After the leadership, because a leader serves only when it has applied the seals of its predecessors.
        let mut seals = self.seals.state.subscribe();
        self.sealed = *seals.borrow_and_update();
        let stop = self.stop.clone();
        let mut paused = self.writes_paused.clone();
        let mut leadership = self.leadership.clone();
        Seldom::new(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                Ok(()) = paused.changed() => {}
                Ok(()) = leadership.changed() => {}
                Ok(()) = seals.changed() => {}
            }
        })
    }

    /// Returns whether batches have to wait for a seal, and reports its progress. A follower goes on refusing them.
    pub(super) fn keeps_seal(&self, led: Leadership) -> bool {
        if !self.sealed.is_sealed() {
            return false;
        }
        if self.in_flight.is_empty() {
            self.seals.report_quiet();
        }
        if led.serves_writes && self.sealed.is_overdue(self.clock.instant()) {
            self.seals.overdue.notify_one();
        }
        led.serves_writes && !is_planted(Bug::SealIgnored)
    }
}
