//! Where a reader of committed records starts.
//!
//! Invariant: it starts no later than the last stable offset, unless it names an offset. At the end, it also starts inside
//! no committed transaction (see `tally` for the limit).

use highwater_types::Offset;

use super::PartitionHandle;
use super::error::ReadError;
use super::read::{Position, Reader, ResolvedOffset};
use crate::planted::{Bug, is_planted};

/// Where a reader starts for a position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Start {
    /// The offset of its first read.
    pub offset: Offset,
    /// The position itself, regardless of transactions. A reader that stops at the position stops here.
    pub position: ResolvedOffset,
}

impl Reader {
    /// Returns the offset at which a reader of new records starts, given a high watermark that this replica has reached.
    pub(crate) fn start_at_end(&self, high_watermark: Offset) -> Offset {
        if is_planted(Bug::StartAtHighWatermark) {
            return high_watermark;
        }
        if is_planted(Bug::StartInsideCommitted) {
            return self.last_stable();
        }
        let start = self.transactions.lock().start_at_end(high_watermark);
        // Retention does not wait for transactions.
        start.max(self.log_start())
    }
}

impl PartitionHandle {
    /// Finds where a reader of committed records starts for a position.
    ///
    /// # Errors
    /// As [`PartitionHandle::read`].
    pub async fn start_of(&self, position: Position) -> Result<Start, ReadError> {
        // Before the search, so that a record that arrives during it is not skipped.
        let known = *self.reader.committed.borrow();
        let end = matches!(position, Position::Timestamp(_)).then(|| self.reader.start_at_end(known));
        let resolved = self.resolve(position).await?;
        let offset = match position {
            Position::End => self.reader.start_at_end(resolved.offset),
            _ => end.map_or(resolved.offset, |end| end.min(resolved.offset)),
        };
        Ok(Start { offset, position: resolved })
    }
}
