//! Trims a stream.

use std::sync::Arc;

use highwater_api_core::Result;
use highwater_api_log::local_replica::LocalReplica;
use highwater_api_queues::LocalQueue;
use highwater_groups::queue::erased::{Erased, Erasure};
use highwater_groups::queue::{Assignment, RangeSet, limits};
use highwater_types::{Holes, Offset, OffsetRange, RecordId};

use super::{Log, erase};
use crate::RedisService;
use crate::streams::turns::Subject;
use crate::streams::{Keep, References, Trim};

/// A lazy trim removes multiples of this many entries, so that most additions need no further record.
const LAZY_STEP: u64 = 100;

/// Trims a stream after an addition, which waits only for a trim that is exact or keeps nothing.
pub(super) async fn after_add(service: &RedisService, replica: &LocalReplica, trim: Trim) -> Result<()> {
    if trim.lazy_max.is_none() || matches!(trim.keep, Keep::Last { count: 0 }) {
        return self::trim(service, replica, trim).await.map(drop);
    }
    let is_due = match trim.keep {
        Keep::Last { count } => Log::of_stream(&replica.handle).length() >= count.saturating_add(LAZY_STEP),
        Keep::From { .. } => true,
    };
    if is_due && service.state().stream_writers.begin_trim(replica.topic.id, trim) {
        let replica = replica.clone();
        let node = service.as_node();
        service.shutdown.spawn_background(async move {
            let mut next = Some(trim);
            while let Some(trim) = next {
                let trimmed = replica.handle.scope().run(self::trim(&node, &replica, trim)).await;
                let is_unfinished = trimmed
                    .and_then(Result::ok)
                    .is_some_and(|count| count > 0 && Some(count + LAZY_STEP) > trim.lazy_max);
                next = node.state().stream_writers.next_trim(replica.topic.id, is_unfinished.then_some(trim));
            }
        });
    }
    Ok(())
}

/// Returns the number of entries that it has removed.
pub(super) async fn trim(service: &RedisService, replica: &LocalReplica, trim: Trim) -> Result<u64> {
    let log = Log::of_stream(&replica.handle);
    let queue = LocalQueue::without_group(replica.handle.clone())?;
    let log_end = log.offsets().end;
    let spares = trim.references == References::Respect;
    let (end, length) = match trim.keep {
        Keep::Last { count } => (log_end, count),
        Keep::From { id } => (log.seek(id).await?, 0),
    };
    // Other trims choose the same oldest entries. One that spares some may choose others, and so runs alone.
    let _turn = service.state().stream_writers.turns.take(Subject::Trims(replica.topic.id), spares).await;
    let all = OffsetRange::new(log.offsets().start.min(end), end);
    let kept = Kept::of(log);
    let excess = kept.count(all).saturating_sub(length);
    let keeps_nothing = length == 0 && kept.count(OffsetRange::new(end.min(log_end), log_end)) == 0;
    let count = match trim.lazy_max {
        Some(max) if excess > max || !keeps_nothing => excess.min(max) / LAZY_STEP * LAZY_STEP,
        // Clients empty a stream with a lazy trim, so that must leave no remainder.
        _ => excess,
    };
    if count == 0 {
        return Ok(0);
    }
    if spares {
        let released = queue.released_by_all([all].into_iter().collect(), RecordId::MIN).await?;
        return erase_ranges(log, &kept.into_first(&released, count)).await;
    }
    let below = match trim.keep {
        // Only a read finds the records between transactions.
        Keep::Last { .. } if count == excess && !kept.holes.is_empty() && kept.erased.ranges().is_empty() => {
            log.partition.shift(end, 0_i64.saturating_sub_unsigned(length), false).await?
        }
        _ => kept.after_first(all, count),
    };
    let is_emptied = kept.count(OffsetRange::new(below.min(log_end), log_end)) == 0;
    let last_id = if is_emptied { log.last_id(false).await? } else { RecordId::MIN };
    let earlier = (trim.references == References::End).then_some(kept.erased);
    let (trimmed, _) = erase(log, Erasure { below, last_id, ..Erasure::default() }).await?;
    if let Some(erased) = earlier {
        queue.assign_in_all(Assignment::ForgetBelow { offset: below, erased }).await?;
    }
    Ok(trimmed)
}

/// Returns the number of entries that it has erased.
async fn erase_ranges(log: Log<'_>, ranges: &[OffsetRange]) -> Result<u64> {
    let mut erased = 0;
    for ranges in ranges.chunks(limits::REQUEST_ERASED_MAX) {
        let erasure = Erasure { ranges: ranges.to_vec(), last_id: log.last_id(false).await?, ..Erasure::default() };
        erased += erase(log, erasure).await?.1.iter().sum::<u64>();
    }
    Ok(erased)
}

/// The entries of a stream at one moment. A trim that counted at one moment and chose at another would remove too many.
struct Kept {
    erased: Arc<Erased>,
    holes: Holes,
}

impl Kept {
    fn of(log: Log<'_>) -> Self {
        Self { holes: log.partition.unerased_holes(), erased: log.partition.erased() }
    }

    fn count(&self, range: OffsetRange) -> u64 {
        self.erased.kept_count(range, &self.holes)
    }

    /// Returns the offset behind the first `count` entries of a range.
    fn after_first(&self, range: OffsetRange, mut count: u64) -> Offset {
        let mut end = range.start;
        for part in self.erased.ranges().missing(OffsetRange::new(range.start.max(self.erased.below()), range.end)) {
            if count == 0 {
                break;
            }
            end = self.holes.after_first(part, count);
            count = count.saturating_sub(self.holes.records(part));
        }
        end
    }

    /// Returns the first `count` entries among some offsets.
    fn into_first(self, candidates: &RangeSet, mut count: u64) -> Vec<OffsetRange> {
        let mut ranges = Vec::new();
        for range in candidates.iter() {
            let taken = self.count(range).min(count);
            let mut start = range.start;
            let end = self.after_first(range, taken);
            let holes = self.holes.within(OffsetRange::new(start, end));
            for empty in holes.empty_ranges().chain([OffsetRange::new(end, end)]) {
                ranges.extend(Some(OffsetRange::new(start, empty.start)).filter(|part| !part.is_empty()));
                start = empty.end;
            }
            count -= taken;
        }
        ranges
    }
}
