//! Turns the idempotency key of a request into the form that partitions remember.

use highwater_api_core::error::{ApiError, Result};
use highwater_broker::partition::IdempotencyKey;
use highwater_types::batch::{Compression, ValidBatch, records};
use ring::digest::{Context, SHA256, digest};

const KEY_BYTES_MAX: usize = 255;

/// Returns the key of a batch. Times and headers are not compared, because those of a retry may differ.
pub(super) fn key_of(text: &str, batch: &ValidBatch) -> Result<IdempotencyKey> {
    if text.len() > KEY_BYTES_MAX {
        return Err(ApiError::invalid(format!(
            "idempotency key of {} bytes exceeds the limit of {KEY_BYTES_MAX} bytes",
            text.len()
        )));
    }
    if batch.header().producer.is_some() || batch.header().compression != Compression::None {
        return Err(ApiError::invalid("a batch with an idempotency key must not have a producer id or be compressed"));
    }
    let mut content = Context::new(&SHA256);
    for record in records(batch.bytes().clone())? {
        let record = record?;
        for part in [record.key, record.value] {
            content.update(&part.as_ref().map_or(u64::MAX, |part| part.len() as u64).to_le_bytes());
            content.update(&part.unwrap_or_default());
        }
    }
    Ok(IdempotencyKey {
        digest: digest(&SHA256, text.as_bytes()).as_ref().first_chunk().copied().unwrap_or_default(),
        fingerprint: u64::from_le_bytes(content.finish().as_ref().first_chunk().copied().unwrap_or_default()),
    })
}
