//! Counts the messages that a queue has lost before it had finished them, by reason.
//!
//! Earlier releases stored only the totals `dropped` and `trimmed`. One reason of each is therefore the rest of its total.

use highwater_types::{Offset, OffsetRange, message};

use super::{Queue, QueuesImage};
use crate::deletion::{Cause, waits_for};
use crate::queue::entry::{DropCause, Ending, TrimCause};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Deleted {
    expired: u64,
    discarded: u64,
    requested: u64,
    compacted: u64,
    /// The messages that a record below this offset supersedes are counted.
    compacted_below: Offset,
}

message! { Deleted { expired = 1, discarded = 2, requested = 3, compacted = 4, compacted_below = 5 } }

impl Queue {
    /// Returns the reasons for which messages end without an ack, each with their number.
    pub fn deleted_counts(&self) -> [(&'static str, u64); 6] {
        let Deleted { expired, discarded, requested, compacted, .. } = self.deleted;
        [
            ("expired", expired),
            ("dead_letter", discarded),
            ("cancelled", self.dropped.saturating_sub(expired).saturating_sub(discarded)),
            ("request", requested),
            ("compaction", compacted),
            ("retention", self.trimmed.saturating_sub(requested).saturating_sub(compacted)),
        ]
    }

    pub(super) fn drop_messages(&mut self, cause: DropCause, ranges: &[OffsetRange]) {
        let count = self.finish_as(cause.into(), ranges);
        match cause {
            // Markers, aborted records and gaps are no messages, and compaction has counted those that it took.
            DropCause::Absent => return,
            DropCause::Expired => self.deleted.expired = self.deleted.expired.saturating_add(count),
            DropCause::Discarded => self.deleted.discarded = self.deleted.discarded.saturating_add(count),
            DropCause::Cancelled => {}
        }
        self.dropped = self.dropped.saturating_add(count);
    }

    pub(super) fn trim(&mut self, start: Offset, cause: TrimCause, foreign: u64) {
        let gone = self.not_retained(OffsetRange::new(self.start, start));
        let count = self.finish_as(Ending::Trimmed, &gone).saturating_sub(foreign);
        self.trimmed = self.trimmed.saturating_add(count);
        if cause == TrimCause::Request {
            self.deleted.requested = self.deleted.requested.saturating_add(count);
        }
    }

    /// Returns the offset below which compaction may have removed unfinished messages.
    pub(in crate::queue) const fn compacted_below(&self) -> Offset {
        self.deleted.compacted_below
    }

    pub(super) fn count_compacted(&mut self, below: Offset, messages: u64) {
        if below > self.deleted.compacted_below {
            self.deleted.compacted_below = below;
            self.deleted.compacted = self.deleted.compacted.saturating_add(messages);
            self.trimmed = self.trimmed.saturating_add(messages);
        }
    }
}

impl QueuesImage {
    /// Returns the first offset whose record has to stay in the log for some queue; [`Offset::MAX`] if there is none.
    pub fn held_from(&self, cause: Cause) -> Offset {
        let holding = self.queues.values().filter(|queue| waits_for(cause, queue.config.reader()));
        holding.map(|queue| queue.first_in_log()).min().unwrap_or(Offset::MAX)
    }

    /// Returns the offset below which records may supersede unfinished messages, because a leader has counted those.
    pub fn compaction_counted_below(&self) -> Offset {
        self.queues.values().map(|queue| queue.deleted.compacted_below).max().unwrap_or_default()
    }
}
