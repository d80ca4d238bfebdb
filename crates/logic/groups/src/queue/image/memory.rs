//! The memory of those parts of the image that count against the budgets of a node.

use super::QueuesImage;
use crate::queue::amendment::Amendment;

/// What a retained record takes in memory beside its bytes.
const RECORD_OVERHEAD_BYTES: usize = 128;

impl QueuesImage {
    /// Returns the memory of the notes and of the retained records.
    pub fn kept_bytes(&self) -> usize {
        let retained = self.queues.values().map(|it| it.retained.bytes + it.retained.len() * RECORD_OVERHEAD_BYTES);
        self.notes.bytes() + retained.sum::<usize>()
    }

    /// Returns the memory of the results.
    pub fn result_bytes(&self) -> usize {
        self.results.bytes()
    }

    /// Returns the amendment after which the results take about `bytes_max` at most; `None` if they do already.
    pub fn eviction_to(&self, bytes_max: usize) -> Option<Amendment> {
        let (through, group) = self.results.last_beyond(bytes_max)?;
        Some(Amendment::Evict { group: group.clone(), through })
    }
}
