//! Tells whether anything would miss a partition if its log were closed, and hides from clients that it was.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use highwater_metadata::TopicSettings;
use highwater_storage::log::STAY_MS_MIN;
use highwater_types::{Term, Timestamp};

use super::PartitionHandle;

/// The handles that exist as long as a partition runs: its own, and that of the node's table.
const OWN_HANDLES: usize = 2;
/// The time that it may take until a dormant partition is open, if many are due together.
const OPENING_MS: u64 = 5 * 60_000;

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

    fn may_free_space_soon(&self, settings: &TopicSettings) -> bool {
        let marks = self.watermarks();
        let is_due = || self.needed_for_retention(settings).is_some_and(|at| at <= self.clock.now());
        marks.log_start < marks.committed && (self.check_disk().is_err() || is_due())
    }

    /// Returns the time from which the log has to be open, so that its next records expire on time. That is well before they
    /// do, because a log that is opened counts their minimum stay from then.
    pub(crate) fn needed_for_retention(&self, settings: &TopicSettings) -> Option<Timestamp> {
        let closed_ms = settings.retention_ms()?.saturating_sub(STAY_MS_MIN + OPENING_MS);
        Some(self.log().first_segment_time()?.plus_ms(closed_ms))
    }

    /// Notes that the partition was dormant, and that this node has been its only leader since a term.
    pub(crate) fn note_led_since(&self, since: Term) {
        let _only_once = self.led_terms.set(since..=self.leadership().term);
    }

    /// Returns the first of the terms up to the present one between which only the log was closed and opened again.
    pub fn led_since(&self) -> Term {
        let term = self.leadership().term;
        self.led_terms.get().filter(|terms| *terms.end() == term).map_or(term, |terms| *terms.start())
    }
}
