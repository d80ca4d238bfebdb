//! The state of a partition whose log is rebuilt while its node is stopped.

use std::sync::Arc;

use highwater_groups::queue::QueuesImage;
use highwater_tier::Manifest;
use highwater_types::batch::BatchHeader;
use highwater_types::{LogIndex, Offset, OffsetRange, wire};

use super::ProducerLimits;
use super::deletions::DeletedBelow;
use super::gaps::SharedGaps;
use super::remote::SharedCatalog;
use super::state::{PartitionState, SharedProducers};
use super::transactions::{self, SharedTransactions};
use crate::queues::SharedQueues;
use crate::raft::GroupState;

/// The parts of a partition's state that the rebuilding reads or mends.
#[derive(Debug)]
pub(crate) struct Tables {
    queues: SharedQueues,
    deleted_below: DeletedBelow,
    transactions: SharedTransactions,
    gaps: SharedGaps,
    catalog: SharedCatalog,
}

impl Tables {
    /// The format of the entry that begins a transaction.
    pub(crate) const BEGUN_FORMAT: u8 = transactions::FORMAT;

    /// Returns an empty state, and its tables.
    pub(crate) fn with_state() -> (Box<dyn GroupState>, Self) {
        let (limits, queues, deleted_below) =
            (ProducerLimits::default(), SharedQueues::default(), DeletedBelow::default());
        let state = PartitionState::new(SharedProducers::new(limits), queues.clone(), deleted_below.clone(), limits);
        let (transactions, gaps, catalog) = (state.transactions(), state.gaps(), state.catalog());
        (Box::new(state), Self { queues, deleted_below, transactions, gaps, catalog })
    }

    /// Takes from a manifest what is newer there. The catalog and the queues ignore the entries that they include.
    pub(crate) fn adopt(&self, manifest: &Manifest) -> Result<(), wire::DecodeError> {
        if self.catalog.lock().revision < manifest.catalog.revision {
            *self.catalog.lock() = Arc::new(manifest.catalog.clone());
        }
        if !manifest.queues.is_empty() {
            let queues = QueuesImage::from_bytes(&manifest.queues)?;
            if self.queues_revision() < queues.revision() {
                *self.queues.lock() = queues;
            }
        }
        self.deleted_below.advance(manifest.log_start);
        manifest.gaps.iter().for_each(|(start, end)| self.gaps.lock().add(OffsetRange::new(*start, *end)));
        Ok(())
    }

    /// Returns the last entry that the queues include.
    pub(crate) fn queues_revision(&self) -> Option<LogIndex> {
        self.queues.lock().revision()
    }

    /// Returns the offset after the last one in the bucket.
    pub(crate) fn uploaded(&self) -> Offset {
        self.catalog.lock().end().unwrap_or_default()
    }

    /// Returns whether the transaction of a batch that the state includes was committed; `None` while it is open.
    pub(crate) fn is_committed(&self, batch: &BatchHeader) -> Option<bool> {
        let table = self.transactions.lock();
        let is_open = table.open().get(&batch.producer?.id).is_some_and(|(_, first)| *first <= batch.base_offset);
        (!is_open).then(|| table.aborted(batch).is_none())
    }

    /// Notes a gap in place of entries that the state includes.
    pub(crate) fn note_gap(&self, gap: OffsetRange) {
        // Markers and aborted records are holes already, and no count may be too low.
        if self.transactions.lock().tally().holes().records(gap) == gap.len() {
            self.gaps.lock().add(gap);
        }
    }
}
