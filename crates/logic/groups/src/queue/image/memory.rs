//! The memory of those parts of the image that count against the budgets of a node.

use super::{Queue, QueuesImage};
use crate::queue::RangeSet;
use crate::queue::amendment::Amendment;
use crate::queue::memory::{QUEUE_BYTES, RECORD_BYTES, SPAN_BYTES, TENANT_LIMITS_BYTES};

impl Queue {
    /// Returns the memory of all but the retained records.
    pub fn bytes(&self) -> usize {
        let copies: usize = self.copies.values().map(RangeSet::bytes).sum();
        let reserved: usize = self.reservations().map(|(_, offsets)| offsets.bytes()).sum();
        let ranges = self.done.bytes() + self.endings.bytes() + self.priorities.bytes() + copies + reserved;
        let tenants = self.tenant_limits.len() * TENANT_LIMITS_BYTES;
        QUEUE_BYTES + self.entries.bytes + ranges + self.delays.len() * SPAN_BYTES + tenants + self.replacements.bytes()
    }
}

impl QueuesImage {
    /// Returns the memory of the notes and of the retained records.
    pub fn kept_bytes(&self) -> usize {
        let retained = self.queues.values().map(|it| it.retained.bytes + it.retained.len() * RECORD_BYTES);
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
