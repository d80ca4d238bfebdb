//! Erases the offsets for which the copy of a stream has no entry: deleted entries, markers, aborted records and gaps.
//!
//! A stream counts its entries by what is erased, and `MAXLEN` trims by that count. The state of the source is not enough: it
//! has only the deletions, reaches only a standby, and may not arrive before a failover.
//!
//! Invariant: only the last [`PART_BYTES`] of the log, or its last batch, can have such offsets that are not erased yet.

use highwater_api_core::ApiError;
use highwater_broker::partition::PartitionHandle;
use highwater_types::batch::ValidBatch;
use highwater_types::{Offset, Term};

use super::partition::store;
use crate::{MirrorService, SourceResult, Trouble};

const PART_BYTES: usize = 1 << 20;

/// Appends batches like [`store`], and erases the offsets that they have no record for. The copy is about to begin at `start`.
pub(super) async fn store_and_erase(
    service: &MirrorService,
    handle: &PartitionHandle,
    term: Term,
    mut at: Offset,
    batches: Vec<ValidBatch>,
    start: Offset,
) -> SourceResult<Offset> {
    if !batches.iter().any(|batch| batch.header().is_compacted()) {
        return store(service, handle, term, at, batches).await;
    }
    for part in parts(batches) {
        // What is stored has to be erased, so the limit applies before that.
        if let Some(max) = handle.reached_limit_of_erasures(start) {
            return Err(Trouble::Local.with(format!("the stream lacks entries in {max} places; trim it at the source")));
        }
        let from = at;
        at = store(service, handle, term, from, part).await?;
        erase_from(handle, term, from).await?;
    }
    Ok(at)
}

/// Completes an earlier [`store_and_erase`], of this leader or another, that may have ended between its two steps.
pub(super) async fn erase_at_end(handle: &PartitionHandle, term: Term) -> SourceResult<()> {
    // The sizes in a log are estimates.
    let from = handle.start_of_last_bytes(2 * PART_BYTES as u64).await.map_err(ApiError::from)?;
    erase_from(handle, term, from).await
}

async fn erase_from(handle: &PartitionHandle, term: Term, from: Offset) -> SourceResult<()> {
    let absent = handle.absent_offsets(from).await.map_err(ApiError::from)?;
    if handle.source_end().is_some() {
        return Ok(handle.follow_erasure(term, &absent).await.map_err(ApiError::from)?);
    }
    // The queues of any other copy decide for themselves.
    Ok(handle.erase_absent(&absent).await.map_err(ApiError::from)?)
}

/// A batch that is larger than [`PART_BYTES`] is a part by itself.
fn parts(batches: Vec<ValidBatch>) -> Vec<Vec<ValidBatch>> {
    let mut parts: Vec<Vec<ValidBatch>> = Vec::new();
    let mut bytes = 0;
    for batch in batches {
        bytes += batch.bytes().len();
        match parts.last_mut() {
            Some(part) if bytes <= PART_BYTES => part.push(batch),
            _ => {
                bytes = batch.bytes().len();
                parts.push(vec![batch]);
            }
        }
    }
    parts
}
