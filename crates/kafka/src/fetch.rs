//! `Fetch`: reads records, as they are in the log.
//!
//! Never: keeps fetch sessions (KIP-227), as every answer is complete, and says so.
//!
//! As in Kafka, the high watermark in an answer without records is what this leader knows. `ListOffsets` confirms the
//! end of a partition with the other replicas.

mod request;
mod response;

use std::sync::atomic::Ordering;

use super::call::{Call, throttle_ms};
use super::context::Context;
use super::error::KafkaCode;
use super::wire::{Malformed, Writer};

pub(super) async fn answer(mut call: Call, context: &Context) -> Result<Writer, Malformed> {
    let turn = context.front.turns.fetch_add(1, Ordering::Relaxed);
    let Some(request) = request::read(&mut call.body, call.version, turn)? else {
        return Ok(response::refused(call.writer(), call.version, KafkaCode::FETCH_SESSION_ID_NOT_FOUND));
    };
    let results = context.client.fetch(&request).await;
    Ok(response::found(call.writer(), call.version, throttle_ms(&context.client), &request, results))
}
