//! Deletes single entries of a stream, and trims it.

use highwater_broker::partition::PartitionHandle;
use highwater_groups::queue::amendment::Amended;
use highwater_groups::queue::erased::Erasure;
use highwater_groups::queue::{Assignment, RangeSet, limits};
use highwater_types::{ErrorCode, Offset, OffsetRange, RecordId};

use super::{Leader, Log};
use crate::forward::done_in_part;
use crate::local_replica::LocalReplica;
use crate::queues::LocalQueue;
use crate::streams::StreamReply;
use crate::streams::calls::{Keep, References, Removal, Trim};
use crate::{ApiError, Result, Service};

/// A lazy trim removes multiples of this many entries, so that most additions need no further record.
const LAZY_STEP: u64 = 100;

impl Leader<'_> {
    pub(super) async fn delete(&self, ids: &[RecordId], references: References, acks: bool) -> Result<StreamReply> {
        self.check_visible(ids).await?;
        let acked = if acks {
            self.ack(ids).await?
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
        Ok(StreamReply { removals, ..StreamReply::default() })
    }

    /// Fails if an id may be that of an entry behind an open transaction, which would otherwise look missing and then appear.
    async fn check_visible(&self, ids: &[RecordId]) -> Result<()> {
        let log = self.log();
        if log.partition.watermarks().committed <= log.partition.last_stable() {
            return Ok(());
        }
        let (visible, last) = (log.last_id(false).await?, log.last_id(true).await?);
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
        let (mut removals, mut found) = (vec![Removal::Missing; ids.len()], Vec::new());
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
        let (mut erasure, mut places) = (Erasure::default(), Vec::new());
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

/// Trims a stream after an addition, which waits only for an exact trim.
pub(super) async fn trim_after_add(service: &Service, replica: &LocalReplica, trim: Trim) -> Result<()> {
    if trim.lazy_max.is_none() {
        return self::trim(replica, trim).await.map(drop);
    }
    let is_due = match trim.keep {
        Keep::Last { count } => Log::of_stream(&replica.handle).length() >= count.saturating_add(LAZY_STEP),
        Keep::From { .. } => true,
    };
    if is_due && service.appenders.begin_trim(replica.topic.id, trim) {
        let (replica, node) = (replica.clone(), service.as_node());
        service.shutdown.spawn_background(async move {
            let mut next = Some(trim);
            while let Some(trim) = next {
                let is_unfinished = self::trim(&replica, trim)
                    .await
                    .is_ok_and(|count| count > 0 && Some(count + LAZY_STEP) > trim.lazy_max);
                next = node.appenders.next_trim(replica.topic.id, is_unfinished.then_some(trim));
            }
        });
    }
    Ok(())
}

/// Returns the number of entries that it has removed.
pub(super) async fn trim(replica: &LocalReplica, trim: Trim) -> Result<u64> {
    let (log, queue) = (Log::of_stream(&replica.handle), LocalQueue::without_group(replica.handle.clone())?);
    let all = log.offsets();
    let (end, excess) = match trim.keep {
        Keep::Last { count } => (all.end, log.length().saturating_sub(count)),
        Keep::From { id } => {
            let end = log.seek(id).await?;
            (end, kept_count(log, OffsetRange::new(all.start, end)))
        }
    };
    let count = trim.lazy_max.map_or(excess, |max| excess.min(max) / LAZY_STEP * LAZY_STEP);
    if count == 0 {
        return Ok(0);
    }
    if trim.references == References::Respect {
        let offsets = [OffsetRange::new(all.start, end)].into_iter().collect();
        return erase_first(log, &queue.released_by_all(offsets, RecordId::MIN).await?, count).await;
    }
    let below = match trim.keep {
        // Only a read finds the records between transactions.
        Keep::Last { count: kept }
            if count == excess
                && !log.partition.unerased_holes().is_empty()
                && log.partition.erased().ranges().is_empty() =>
        {
            log.partition.shift(all.end, 0_i64.saturating_sub_unsigned(kept), false).await?
        }
        _ => after_first(log, OffsetRange::new(all.start, end), count),
    };
    let last_id =
        if kept_count(log, OffsetRange::new(below, all.end)) == 0 { log.last_id(false).await? } else { RecordId::MIN };
    let earlier = (trim.references == References::End).then(|| log.partition.erased());
    let (trimmed, _) = erase(log, Erasure { below, last_id, ..Erasure::default() }).await?;
    if let Some(erased) = earlier {
        queue.assign_in_all(Assignment::ForgetBelow { offset: below, erased }).await?;
    }
    Ok(trimmed)
}

/// Erases the first `count` entries in some ranges, and returns how many there were.
async fn erase_first(log: Log<'_>, candidates: &RangeSet, mut count: u64) -> Result<u64> {
    let (mut ranges, holes, mut erased) = (Vec::new(), log.partition.unerased_holes(), 0);
    for range in candidates.iter() {
        let taken = kept_count(log, range).min(count);
        let (mut start, end) = (range.start, after_first(log, range, taken));
        for empty in holes.within(OffsetRange::new(start, end)).empty_ranges().chain([OffsetRange::new(end, end)]) {
            ranges.extend(Some(OffsetRange::new(start, empty.start)).filter(|part| !part.is_empty()));
            start = empty.end;
        }
        count -= taken;
    }
    for ranges in ranges.chunks(limits::REQUEST_ERASED_MAX) {
        let erasure = Erasure { ranges: ranges.to_vec(), last_id: log.last_id(false).await?, ..Erasure::default() };
        erased += erase(log, erasure).await?.1.iter().sum::<u64>();
    }
    Ok(erased)
}

fn kept_count(log: Log<'_>, range: OffsetRange) -> u64 {
    log.partition.erased().kept_count(range, &log.partition.unerased_holes())
}

/// Returns the offset behind the first `count` entries of a range.
fn after_first(log: Log<'_>, range: OffsetRange, mut count: u64) -> Offset {
    let (erased, holes) = (log.partition.erased(), log.partition.unerased_holes());
    let mut end = range.start;
    for part in erased.ranges().missing(OffsetRange::new(range.start.max(erased.below()), range.end)) {
        if count == 0 {
            break;
        }
        end = holes.after_first(part, count);
        count = count.saturating_sub(holes.records(part));
    }
    end
}
