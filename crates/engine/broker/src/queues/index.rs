//! Indexes a part of the log for a queue group with a backlog: its priorities, its tenants, and the records for other queue groups.

use bytes::Bytes;
use highwater_groups::queue::{Priority, PriorityIndex, Scan, Tenant, TenantRuns};
use highwater_types::batch::{BatchError, BatchHeader, Compression, each_record};
use highwater_types::queue::headers::{PRIORITY, QUEUE, TENANT};
use highwater_types::{Offset, OffsetRange};
use memchr::memmem::Finder;

use super::headers::{ScannedGroup, is_view_for, priority_of, tenant_of};
use crate::partition::Decompressed;

/// Larger records are decoded, which skips their values.
const SEARCHED_RECORD_BYTES_MAX: usize = 512;

/// What indexing has found in a part of the log.
#[derive(Default)]
pub(crate) struct Indexed {
    pub(super) index: PriorityIndex,
    pub(super) tenants: TenantRuns,
    /// The records that are addressed to other queue groups, in order.
    pub(super) foreign: Vec<OffsetRange>,
}

impl Indexed {
    pub(super) fn of_scan(scan: &Scan) -> Self {
        Self { index: PriorityIndex::of_scan(scan), tenants: TenantRuns::of_scan(scan), foreign: Vec::new() }
    }

    fn add_foreign(&mut self, offset: Offset) {
        let end = offset.saturating_add(1);
        match self.foreign.last_mut() {
            Some(last) if last.end == offset => last.end = end,
            _ => self.foreign.push(OffsetRange::new(offset, end)),
        }
    }
}

/// Indexes the batches that cover a range. With compressed batches, the index may end earlier.
pub(super) fn index(batches: Vec<Bytes>, mut range: OffsetRange, name: &ScannedGroup) -> Result<Indexed, BatchError> {
    let mut found = Indexed::default();
    let header_names = [Finder::new(PRIORITY), Finder::new(QUEUE), Finder::new(TENANT)];
    let mut decompressed = Decompressed::default();
    for bytes in batches {
        let head = BatchHeader::read(&bytes)?;
        if decompressed.is_enough() {
            range.end = head.base_offset;
            break;
        }
        // Most batches have none of these headers, and searching small records is much cheaper than decoding them.
        let can_search = head.compression == Compression::None && name.tenant_header.is_default();
        let has_small_records = bytes.len() / (head.record_count.max(1) as usize) <= SEARCHED_RECORD_BYTES_MAX;
        if can_search && has_small_records && header_names.iter().all(|name| name.find(&bytes).is_none()) {
            let offsets = OffsetRange::new(head.base_offset, head.next_offset());
            found.index.add(Priority::DEFAULT, offsets.intersection(range));
            found.tenants.add(Tenant::NONE, offsets.intersection(range));
            continue;
        }
        // Counts leave out open and aborted transactions already.
        let may_be_hole = head.is_transactional && name.reads_uncommitted;
        let mut runs: Vec<(Priority, OffsetRange)> = Vec::new();
        each_record(bytes)?.visit(range, |offset, record| {
            let record = record.ok();
            decompressed.count_view(&head, record);
            if !may_be_hole && record.is_some_and(|record| !is_view_for(record, &name.topic, &name.group)) {
                return found.add_foreign(offset);
            }
            let tenant = record.map_or(Tenant::NONE, |record| tenant_of(record, &name.tenant_header));
            let certain = if may_be_hole { None } else { record };
            found.tenants.add_one(tenant, offset, || name.message_of(certain?));
            let priority = record.map_or(Priority::DEFAULT, priority_of);
            let end = offset.saturating_add(1);
            match runs.last_mut() {
                Some((last, run)) if *last == priority => run.end = end,
                _ => runs.push((priority, OffsetRange::new(offset, end))),
            }
        });
        runs.into_iter().for_each(|(priority, run)| found.index.add(priority, run));
    }
    found.index.extend_to(range.end);
    Ok(found)
}
