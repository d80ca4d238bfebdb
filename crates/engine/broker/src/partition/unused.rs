//! Tells whether anything would miss a partition if its log were closed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use highwater_metadata::TopicSettings;
use highwater_storage::log::STAY_MS_MIN;

use super::PartitionHandle;
use super::retention::total_retention;

/// The handles that exist as long as a partition runs: its own, and that of the node's table.
const OWN_HANDLES: usize = 2;

impl PartitionHandle {
    pub(crate) fn note_use(&self) {
        self.is_used.store(true, Ordering::Relaxed);
    }

    /// Returns whether there has been a use since the last call.
    pub(crate) fn take_use(&self) -> bool {
        self.is_used.swap(false, Ordering::Relaxed)
    }

    /// Returns whether there has been a use since the last [`Self::take_use`], or something still has a handle.
    pub(crate) fn is_in_use(&self) -> bool {
        self.is_used.load(Ordering::Relaxed) || Arc::strong_count(&self.0) > OWN_HANDLES
    }

    /// Returns whether the partition has something that can change with time, or that health has to report.
    pub(crate) fn needs_attention(&self, settings: &TopicSettings) -> bool {
        let queues = self.queues().image();
        queues.queues().any(|(_, queue)| queue.dead_count() > 0 || self.open_messages(queue) > 0)
            || !self.leadership().serves_writes
            || !self.open_transactions().is_empty()
            || self.is_sealed()
            || self.has_objects()
            || !self.gaps().is_empty()
            || !self.log().damaged_segments().is_empty()
            || self.may_free_space_soon(settings)
    }

    /// A log that is opened again does not know when its records arrived, so it would keep expired ones for longer.
    fn may_free_space_soon(&self, settings: &TopicSettings) -> bool {
        let marks = self.watermarks();
        let soon = self.clock.now().plus_ms(2 * settings.retention_ms().unwrap_or(0).min(STAY_MS_MIN));
        let expires = || self.log().retention_boundary(&total_retention(settings), soon, marks.committed).is_some();
        marks.log_start < marks.committed && (self.check_disk().is_err() || expires())
    }
}
