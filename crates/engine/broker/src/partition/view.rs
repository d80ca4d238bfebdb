//! Selects the stored batches that a reader gets: transactions and compaction leave some that it must not see, or has
//! no use for.

use bytes::Bytes;
use highwater_tier::Stored;
use highwater_types::Offset;
use highwater_types::batch::{BatchHeader, empty_batch};

use super::read::{ReadFrom, ReadResult};
use super::transactions::Aborted;
use crate::planted::{Bug, is_planted};

/// After so many reads of the log without a record, [`View::Committed`] answers with an empty batch.
const READS_MAX: usize = 3;

/// Which batches a read returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum View {
    /// Only records that count: none of open or aborted transactions, and no markers. An empty batch stands for
    /// those at the end of a result.
    Committed,
    /// The same with the records of open and aborted transactions.
    Records,
    /// Kafka's `read_committed`: everything below the last stable offset, with a list of what was aborted.
    Stable,
    /// Kafka's `read_uncommitted`: everything below the high watermark.
    Uncommitted,
    /// The same, and the batches that compaction has emptied.
    Stored,
}

impl View {
    const fn hides_markers(self) -> bool {
        matches!(self, Self::Committed | Self::Records)
    }
}

/// The result of a read while batches are added to it.
pub(super) struct Selection {
    view: View,
    from: Offset,
    bytes_max: usize,
    pub(super) result: ReadResult,
    /// True once the result surely has a record at or after `from`. Some clients of Kafka ask for the same offset for
    /// ever if an answer has none.
    has_record: bool,
    /// The last batch, if it is hidden.
    hidden: Option<BatchHeader>,
    reads: usize,
}

impl Selection {
    pub(super) const fn new(view: View, request: &ReadFrom, result: ReadResult) -> Self {
        Self {
            view,
            from: request.from,
            bytes_max: request.bytes_max,
            result,
            has_record: false,
            hidden: None,
            reads: 0,
        }
    }

    /// Returns the offset at which the view ends.
    pub(super) const fn end(&self) -> Offset {
        match self.view {
            View::Committed | View::Stable => self.result.last_stable,
            View::Records | View::Uncommitted | View::Stored => self.result.high_watermark,
        }
    }

    pub(super) fn needs_more(&self) -> bool {
        let is_done = self.has_record || (self.view.hides_markers() && self.reads >= READS_MAX);
        !is_done && self.result.next_offset < self.end()
    }

    /// Adds the next batches of the log, as far as they fit.
    pub(super) fn add(&mut self, batches: Vec<Stored>) {
        self.reads += 1;
        for Stored { header, batch, aborted_from } in batches {
            let aborted = aborted_from
                .zip(header.producer)
                .map(|(first_offset, stamp)| Aborted { first_offset, producer: stamp.id })
                .filter(|_| !is_planted(Bug::AbortedRead));
            let is_hidden = match self.view {
                View::Committed => header.record_count == 0 || header.is_control || aborted.is_some(),
                View::Records => header.record_count == 0 || header.is_control,
                View::Stable | View::Uncommitted => header.record_count == 0,
                View::Stored => false,
            };
            if !is_hidden && self.has_record && self.result.bytes + batch.len() > self.bytes_max {
                return;
            }
            self.result.next_offset = header.next_offset();
            if is_hidden {
                self.hidden = Some(header);
                continue;
            }
            self.has_record |= self.view == View::Stored || header.base_offset >= self.from || !header.is_compacted();
            self.result.aborted.extend(aborted.filter(|_| self.view == View::Stable));
            self.push(batch);
        }
    }

    fn push(&mut self, batch: Bytes) {
        self.hidden = None;
        self.result.bytes += batch.len();
        self.result.batches.push(batch);
    }

    pub(super) fn finish(mut self) -> ReadResult {
        // Clients move their position, and commit it, by the batches that they get.
        let is_needed = self.view.hides_markers() || !self.has_record;
        if let Some(emptied) = self.hidden.filter(|_| is_needed).and_then(empty_batch) {
            self.push(emptied);
        }
        self.result.aborted.sort_unstable();
        self.result.aborted.dedup();
        self.result
    }
}
