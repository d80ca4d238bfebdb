//! What all queues of a partition together say about its messages, for those who write messages and never lease one.

use highwater_types::Offset;

use super::PartitionHandle;

impl PartitionHandle {
    pub fn has_queues(&self) -> bool {
        self.queues.with_image(|image| image.queues().len() > 0)
    }

    /// Returns whether a message is neither done nor dead in some queue. Without a queue, nobody has finished it yet: the
    /// first worker creates one.
    pub fn is_unfinished(&self, offset: Offset) -> bool {
        if !self.has_queues() {
            return offset >= self.watermarks().log_start;
        }
        self.queues.image().queues().any(|(group, _)| self.queues.is_open(group, offset))
    }

    /// Returns the end of the records from before the last failover or restore. The notes may be older than these.
    pub fn inherited_below(&self) -> Offset {
        let restored_below = self.gaps().last().map(|gap| gap.start).unwrap_or_default();
        self.queues.with_image(|image| image.copied_below()).max(restored_below)
    }
}
