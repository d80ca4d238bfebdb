//! Reads and groups sealed segments, for the passes that rewrite them. Blocks its thread.

use highwater_storage::{Entry, EntryKind, LogError, ReadError, Rewritable};

use crate::partition::Reader;

pub(super) const READ_BYTES: usize = 1 << 20;

/// Returns whether no reader needs such an entry once the checkpoint includes it.
pub(super) const fn only_changes_state(kind: EntryKind) -> bool {
    use EntryKind::{Catalog, GroupDelta, IdempotencyKey, RecordsDeleted, TransactionBegun};
    matches!(kind, Catalog | GroupDelta | IdempotencyKey | RecordsDeleted | TransactionBegun)
}

/// Reads the entries of a segment until `stops` returns true, and returns whether it did.
pub(super) fn any_entry(
    reader: &Reader,
    segment: &Rewritable,
    mut stops: impl FnMut(&Entry) -> bool,
) -> Result<bool, LogError> {
    let (mut from, mut offset) = (segment.base_index, segment.base_offset);
    while from <= segment.last_index {
        if reader.stop.is_cancelled() {
            return Err(LogError::Closed);
        }
        reader.log.populate(offset, READ_BYTES);
        match reader.log.read_entries(from, segment.last_index.next(), READ_BYTES) {
            Ok(read) if read.iter().any(&mut stops) => return Ok(true),
            Ok(read) => {
                let Some(last) = read.last() else { break };
                (from, offset) = (last.next_index(), last.next_offset());
            }
            Err(ReadError::IndexPurged { purged, .. }) => from = purged.index.next(),
            Err(error) => return Err(error.into()),
        }
    }
    Ok(false)
}

/// Splits consecutive segments into groups that each become one segment: of at most `bytes_max`, and with no more
/// entries than the index of a segment can count.
pub(super) fn groups(mut rest: &[Rewritable], bytes_max: u64) -> impl Iterator<Item = &[Rewritable]> {
    std::iter::from_fn(move || {
        let (base_index, mut bytes) = (rest.first()?.base_index, 0);
        let fitting = rest.iter().take_while(|segment| {
            bytes += segment.sealed.bytes;
            bytes <= bytes_max && u32::try_from(segment.last_index.get() - base_index.get()).is_ok()
        });
        let (group, after) = rest.split_at(fitting.count().max(1));
        rest = after;
        Some(group)
    })
}
