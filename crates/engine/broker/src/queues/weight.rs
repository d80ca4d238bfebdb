//! The records of queues as parts of log entries.

use bytes::Bytes;
use highwater_groups::queue::handover::Handover;
use highwater_groups::queue::{Change, QueueRecord, record};
use highwater_storage::EntryKind;

use crate::decisions::Record;

impl Record for QueueRecord {
    const KIND: EntryKind = EntryKind::GroupDelta;

    fn weight_bytes(&self) -> usize {
        const HEAD: usize = 48;
        HEAD + match &self.change {
            Change::Acked { ranges }
            | Change::Dropped { ranges, .. }
            | Change::Copied { ranges, .. }
            | Change::Replayed { ranges, .. }
            | Change::Reserved { ranges, .. }
            | Change::Unreserved { ranges, .. }
            | Change::Redriven { ranges, .. } => ranges.len() * 8,
            Change::ResultKept { result, .. } => HEAD + result.value.len() + result.content_type.len(),
            Change::Retained { record, .. } => record.len(),
            Change::HandedOver { handover } => handover.as_ref().map_or(0, Handover::weight_bytes),
            Change::Delayed { spans } => HEAD + spans.len() * 24,
            Change::Indexed { index } => HEAD + index.range_count() * 8,
            Change::Failed { attempt, .. } => HEAD + attempt.reason.as_str().len(),
            Change::Died { attempt, .. } => HEAD + attempt.as_ref().map_or(0, |attempt| attempt.reason.as_str().len()),
            Change::Erased { erasure } => HEAD + erasure.ranges.len() * 8,
            // A standby commits these itself, in entries of their own.
            Change::Following { .. } | Change::Adopted { .. } | Change::EntriesAdopted { .. } => 0,
            Change::Noted { notes } => {
                notes.iter().map(|(key, value)| 8 + key.len() + value.as_ref().map_or(0, Bytes::len)).sum()
            }
            Change::TenantsLimited { changes } => changes.iter().map(|change| HEAD + change.tenant.len()).sum(),
            Change::Annotated { annotations, .. } => HEAD + annotations.len(),
            Change::Replaced { replacements } => replacements.len() * 24,
            Change::Configured { .. }
            | Change::Marked { .. }
            | Change::Rescheduled { .. }
            | Change::AckedIn { .. }
            | Change::Paused { .. }
            | Change::Trimmed { .. }
            | Change::Compacted { .. }
            | Change::Deleted => HEAD,
        }
    }

    fn encode(records: &mut Vec<Self>) -> Bytes {
        *records = record::merge(std::mem::take(records));
        record::encode(records)
    }
}
