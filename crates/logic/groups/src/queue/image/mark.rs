//! The place to which a client has moved a queue by the id of a record.

use std::sync::Arc;

use highwater_types::{Offset, OffsetRange, RecordId, message};

use super::Queue;

/// Where a queue was placed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mark {
    /// The id after which it delivers. That may lie ahead of every record.
    pub id: RecordId,
    /// The first offset that had no record up to this id at the time.
    pub offset: Offset,
    /// The number of messages before it, if the client has given one.
    pub messages_before: Option<u64>,
}

message! { Mark { id = 1, offset = 2, messages_before = 3 } }

impl Queue {
    pub const fn mark(&self) -> Mark {
        self.mark
    }

    pub(super) fn move_to(&mut self, mark: Mark, rewinds: bool) {
        self.mark = mark;
        if rewinds {
            let later = OffsetRange::new(mark.offset, Offset::MAX);
            self.start = self.start.min(mark.offset);
            self.done.remove(later);
            Arc::make_mut(&mut self.endings).forget(later);
            // Both indexes have left out the messages that were finished.
            (self.priorities, self.delays) = Default::default();
        }
    }
}
