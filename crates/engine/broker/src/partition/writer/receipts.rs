//! Judges a batch by the notes that it expects, and proposes its receipts.

use highwater_storage::EntryKind;

use super::{Accepted, Writer};
use crate::partition::Receipts;
use crate::partition::error::AppendError;

impl Writer {
    /// Returns the reason why a batch with these receipts cannot be appended now.
    pub(super) fn check_receipts(&self, receipts: &Receipts) -> Option<AppendError> {
        // The receipts in flight may be about to change the expected notes.
        let is_in_turn = self.in_flight_receipts.is_none() && receipts.are_expected(self.queues.lock().notes());
        (!is_in_turn).then_some(AppendError::OutOfTurn)
    }

    /// Accepts the entry that has to precede the batch of these receipts.
    pub(super) fn accept_receipts(&mut self, receipts: Receipts, batch_crc: u32) -> Accepted {
        self.accept_own(EntryKind::GroupDelta, receipts.into_entry(self.led.term, batch_crc))
    }
}
