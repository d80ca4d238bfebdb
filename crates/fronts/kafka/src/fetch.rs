//! `Fetch`: reads records, as they are in the log.
//!
//! As in Kafka, the high watermark in an answer without records is what this replica knows. `ListOffsets` confirms the
//! end of a partition with the other replicas.

mod gaps;
mod request;
mod response;
mod session;

use std::sync::atomic::Ordering;

use self::gaps::GapForm;
use self::session::CachedFetchSession;
pub(crate) use self::session::{SessionLimits, SessionSlot};
use super::call::{Call, throttle_ms};
use super::context::Context;
use super::source::MIRROR_CLIENT_ID;
use super::wire::{Malformed, Writer};

/// A mirror sends this as its log start offset, which Kafka reads only from followers. See `docs/adr/180`.
pub(crate) const SKIP_DELETED: i64 = -2;

pub(super) async fn answer(mut call: Call, context: &Context, slot: &mut SessionSlot) -> Result<Writer, Malformed> {
    let Context { client, front } = context;
    // A mirror orders its partitions so that topics take turns, and not partitions.
    let is_mirror = call.client_id.as_deref() == Some(MIRROR_CLIENT_ID);
    let turn = if is_mirror { 0 } else { front.turns.fetch_add(1, Ordering::Relaxed) };
    let mut request = request::read(&mut call.body, call.version, turn, &mut slot.rack)?;
    request.fetch.wait = request.fetch.wait.min(call.wait_max);
    let gap_form = GapForm::of(call.version, &request);
    Ok(match slot.enter(&request, client.holder(), &front.fetch_sessions, client.clock().instant()) {
        Ok(Some(CachedFetchSession { id, partitions, .. })) => {
            let mut changes = client.fetch_in(partitions, &request.fetch).await;
            gap_form.apply(changes.iter_mut().flat_map(|change| &mut change.result));
            response::changed(call.writer(), call.version, throttle_ms(client), *id, changes)
        }
        Ok(None) => {
            let mut results = client.fetch(&request.fetch).await;
            gap_form.apply(results.iter_mut().flatten());
            response::found(call.writer(), call.version, throttle_ms(client), &request.fetch, results)
        }
        Err(code) => response::refused(call.writer(), call.version, code),
    })
}
