//! Deletes single entries of a stream.

use highwater_api_core::forward::done_in_part;
use highwater_api_core::{ApiError, Result};
use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::amendment::Amended;
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Assignment, RangeSet, limits};
use highwater_types::{ErrorCode, OffsetRange, RecordId};

use super::{Leader, Log};
use crate::streams::calls::{DeleteEntries, DeleteReply};
use crate::streams::{References, Removal};

impl Leader<'_> {
    pub(in crate::streams) async fn delete(&self, call: &DeleteEntries) -> Result<DeleteReply> {
        let &DeleteEntries { ref ids, references, acks } = call;
        let _turn = if acks { Some(self.share_group().await) } else { None };
        self.check_visible(ids).await?;
        let acked = if acks {
            self.ack_ids(ids).await?
        } else {
            self.queue.confirm_leader().await.map(|()| vec![true; ids.len()])?
        };
        let mut removals = Vec::with_capacity(ids.len());
        for (ids, acked) in ids.chunks(limits::REQUEST_ERASED_MAX).zip(acked.chunks(limits::REQUEST_ERASED_MAX)) {
            match self.delete_some(ids, acked, references, acks).await {
                Ok(some) => removals.extend(some),
                // A repetition would find nothing to ack, and so would delete nothing.
                Err(error) if acks => return Err(done_in_part("the messages are acked", &error)),
                Err(error) if removals.is_empty() => return Err(error),
                Err(error) => return Err(done_in_part("some entries are deleted", &error)),
            }
        }
        Ok(DeleteReply { removals })
    }

    /// Fails if an id may be that of an entry behind an open transaction, which would otherwise look missing and then appear.
    async fn check_visible(&self, ids: &[RecordId]) -> Result<()> {
        let log = self.log();
        if log.partition.watermarks().committed <= log.partition.last_stable() {
            return Ok(());
        }
        let visible = log.last_id(false).await?;
        let last = log.last_id(true).await?;
        let Some(id) = ids.iter().find(|id| visible < **id && **id <= last) else { return Ok(()) };
        let text =
            format!("entry {id} lies behind an open transaction of another client; try again when that has ended");
        Err(ApiError::new(ErrorCode::Overloaded, text))
    }

    async fn delete_some(
        &self,
        ids: &[RecordId],
        are_wanted: &[bool],
        references: References,
        acks: bool,
    ) -> Result<Vec<Removal>> {
        let mut removals = vec![Removal::Missing; ids.len()];
        let mut found = Vec::new();
        let wanted =
            ids.iter().zip(&mut removals).zip(are_wanted).filter_map(|(pair, is_wanted)| is_wanted.then_some(pair));
        for (id, removal) in wanted.collect::<Vec<_>>() {
            // The client has had the message, so it is deleted now even if it was before.
            *removal = if acks { Removal::Deleted } else { Removal::Missing };
            let Some(offset) = self.log().find(*id).await? else { continue };
            found.push((*id, OffsetRange::new(offset, offset.saturating_add(1)), removal));
        }
        let mut released: RangeSet = found.iter().map(|(_, range, _)| *range).collect();
        if references == References::Respect {
            let first = found.iter().map(|(id, ..)| *id).min().unwrap_or_default();
            released = self.queue.released_by_all(released, first).await?;
        }
        let mut erasure = Erasure::default();
        let mut places = Vec::new();
        for (id, range, removal) in found {
            if !released.overlaps(range) {
                *removal = Removal::Referenced;
                continue;
            }
            erasure.ranges.push(range);
            erasure.deleted_id = erasure.deleted_id.max(id);
            places.push(removal);
        }
        if !places.is_empty() {
            let (_, counts) = erase(self.log(), Erasure { last_id: erasure.deleted_id, ..erasure }).await?;
            places
                .into_iter()
                .zip(counts)
                .filter(|(_, count)| *count > 0)
                .for_each(|(removal, _)| *removal = Removal::Deleted);
        }
        if references == References::End {
            let ids: Vec<_> =
                ids.iter().zip(are_wanted).filter_map(|(id, is_wanted)| is_wanted.then_some(*id)).collect();
            self.queue.assign_in_all(Assignment::Ack { ids, inherited: Vec::new() }).await?;
        }
        Ok(removals)
    }
}

/// Returns the numbers of records that were erased at the start, and in each range.
pub(in crate::streams) async fn erase(log: Log<'_>, erasure: Erasure) -> Result<(u64, Vec<u64>)> {
    let Amended::Erased { trimmed, counts } = log.partition.erase(erasure).await? else {
        let max = limits::ERASED_RANGES_MAX;
        let text = format!("the stream has deleted entries in {max} places; trim it, or delete its oldest entries");
        return Err(ApiError::new(ErrorCode::InvalidRequest, text));
    };
    Ok((trimmed, counts))
}

/// Records the last id of a stream, before its records are deleted by their offsets.
pub(crate) async fn keep_last_id(partition: &PartitionHandle) -> Result<()> {
    let log = Log::of_stream(partition);
    erase(log, Erasure { last_id: log.last_id(true).await?, ..Erasure::default() }).await.map(drop)
}
