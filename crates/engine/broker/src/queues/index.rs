//! Indexes a part of the log by priority, for a queue group with a backlog.

use bytes::Bytes;
use highwater_groups::queue::{Priority, PriorityIndex};
use highwater_types::OffsetRange;
use highwater_types::batch::{BatchError, BatchHeader, Compression, each_record};
use highwater_types::queue::headers::PRIORITY;
use memchr::memmem::Finder;

use super::headers::priority_of;
use crate::partition::Decompressed;

/// Returns where the batches, which cover a range, have the messages of each priority. With compressed batches, the index
/// may end earlier.
pub(super) fn index(batches: Vec<Bytes>, mut range: OffsetRange) -> Result<PriorityIndex, BatchError> {
    let (mut index, header_name) = (PriorityIndex::default(), Finder::new(PRIORITY));
    let mut decompressed = Decompressed::default();
    for bytes in batches {
        let head = BatchHeader::read(&bytes)?;
        if decompressed.is_enough() {
            range.end = head.base_offset;
            break;
        }
        // Most batches have no priorities, and searching their bytes is much cheaper than decoding them.
        if head.compression == Compression::None && header_name.find(&bytes).is_none() {
            index.add(Priority::DEFAULT, OffsetRange::new(head.base_offset, head.next_offset()).intersection(range));
            continue;
        }
        let mut runs: Vec<(Priority, OffsetRange)> = Vec::new();
        for (offset, record) in each_record(bytes)?.within(range) {
            decompressed.count(&head, &record);
            let (priority, end) = (record.map_or(Priority::DEFAULT, |it| priority_of(&it)), offset.saturating_add(1));
            match runs.last_mut().filter(|(last, _)| *last == priority) {
                Some((_, run)) => run.end = end,
                None => runs.push((priority, OffsetRange::new(offset, end))),
            }
        }
        runs.into_iter().for_each(|(priority, run)| index.add(priority, run));
    }
    index.extend_to(range.end);
    Ok(index)
}
