//! Checks the acknowledgements of a share consumer for one partition, and turns them into the outcomes of its queue.

use highwater_api_core::{ApiError, Result};
use highwater_api_queues::{LocalQueue, Pending};
use highwater_broker::planted::{Bug, is_planted};
use highwater_groups::queue::command::SettleError;
use highwater_groups::queue::limits::REQUEST_RANGES_MAX;
use highwater_groups::queue::{Outcome, Reason};
use highwater_metadata::GroupConfig;
use highwater_types::{ErrorCode, Offset, OffsetRange};

use super::request::{AckBatch, AckKind};

/// Hands the acknowledgements to the queue, which decides them before later requests for records.
pub async fn send(settings: &GroupConfig, queue: &LocalQueue, batches: &[AckBatch]) -> Result<Pending> {
    let ranges = ranges_of(batches)?;
    if !settings.share_renew() && ranges.iter().any(|(_, kind)| *kind == AckKind::Renew) {
        return Err(not_locked("the group does not allow renewing a lock; set share.renew.acknowledge.enable"));
    }
    let config = queue.config().ok_or_else(|| not_locked("the group has no records of this partition; fetch first"))?;
    let outcome = |kind| match kind {
        AckKind::Gap => Outcome::Vanished,
        AckKind::Accept => Outcome::Ack,
        AckKind::Release => Outcome::Fail { reason: Reason::new("released by a share consumer"), retry_after_ms: None },
        AckKind::Reject => Outcome::Reject { reason: Reason::new("rejected by a share consumer") },
        AckKind::Renew => Outcome::Extend { lease_ms: config.lease_ms },
    };
    let outcomes = ranges.into_iter().map(|(range, kind)| (range, outcome(kind))).collect();
    let refused = queue.settle_ranges(outcomes).await?;
    Ok(Box::pin(async {
        match refused.await?.filter(|_| !is_planted(Bug::LostLockConfirmed)) {
            None => Ok(()),
            Some((offset, SettleError::Stale)) => Err(not_locked(&format!(
                "this member has no lock on offset {offset}; acknowledge or renew a record before its lock expires"
            ))),
            Some((offset, error)) => Err(not_locked(&format!("offset {offset}: {error}"))),
        }
    }))
}

fn not_locked(message: &str) -> ApiError {
    ApiError::new(ErrorCode::LeaseLost, message)
}

fn ranges_of(batches: &[AckBatch]) -> Result<Vec<(OffsetRange, AckKind)>> {
    let mut ranges = Vec::new();
    let mut next = Offset::ZERO;
    for AckBatch { first, last, kinds } in batches {
        let invalid = |rule| ApiError::invalid(format!("the acknowledgement of offsets {first} to {last} {rule}"));
        let bounds = Offset::from_wire(*first)
            .zip(Offset::from_wire(*last))
            .filter(|(first, last)| next <= *first && first <= last);
        let (first, last) = bounds.ok_or_else(|| invalid("is out of order; offsets must increase from 0"))?;
        next = last.saturating_add(1);
        match kinds.as_slice() {
            [kind] => ranges.push((OffsetRange::new(first, next), *kind)),
            _ if kinds.len() as u64 != next.records_since(first) => {
                return Err(invalid("needs one type, or one for each offset"));
            }
            _ => {
                let mut start = first;
                for run in kinds.chunk_by(PartialEq::eq) {
                    let end = start.saturating_add(run.len() as u64);
                    ranges.extend(run.first().map(|kind| (OffsetRange::new(start, end), *kind)));
                    start = end;
                }
            }
        }
        if ranges.len() > REQUEST_RANGES_MAX {
            return Err(invalid("is about more records than a member can have locked"));
        }
    }
    Ok(ranges)
}
