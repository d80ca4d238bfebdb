//! The rare events that a writer waits for beside its batches.

use super::Writer;
use crate::runtime::Seldom;

impl Writer {
    /// Notes the leadership, and whether writes are paused. The result resolves when either changes, or the partition stops.
    pub(super) fn observe(&mut self) -> Seldom<()> {
        self.observed = (self.update_leadership(), *self.writes_paused.borrow_and_update());
        let (stop, mut paused, mut leadership) =
            (self.stop.clone(), self.writes_paused.clone(), self.leadership.clone());
        Seldom::new(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                Ok(()) = paused.changed() => {}
                Ok(()) = leadership.changed() => {}
            }
        })
    }
}
