//! Checks incoming batches completely, for every protocol, so that every reader can read the stored ones.
//!
//! Owns: the cost of these checks. Compressed batches are decompressed piece by piece and the result is dropped. Large
//! ones take long, so they are checked on threads where blocking is allowed, and only a limited number concurrently,
//! because each holds memory for its codec.

use bytes::Bytes;
use highwater_api_core::error::{ApiError, Result};
use highwater_runtime::admission::{ByteBudget, BytePermit, Holder};
use highwater_runtime::blocking;
use highwater_types::ErrorCode;
use highwater_types::batch::{Compression, PackedBatch, ValidBatch};

/// Compressed batches above this size are checked on another thread.
const INLINE_BYTES_MAX: usize = 64 * 1024;
/// Compressed batches that decompress to more than this are checked on another thread.
const INLINE_DECOMPRESSED_BYTES_MAX: usize = 512 * 1024;

/// Checks incoming batches. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Intake {
    /// The slots for large batches that are decompressed concurrently, shared with the readers.
    places: ByteBudget,
}

impl Intake {
    pub(crate) const fn of(places: ByteBudget) -> Self {
        Self { places }
    }

    /// Waits for a slot to decompress data that may be large.
    pub async fn place(&self, holder: Option<&Holder>) -> Result<BytePermit> {
        Ok(self.places.share_of(holder).acquire(1).await?)
    }

    /// Checks that `bytes` are one valid batch of at most `bytes_max` bytes.
    pub async fn check(&self, bytes: Bytes, bytes_max: usize, holder: Option<&Holder>) -> Result<ValidBatch> {
        let batch = PackedBatch::check(bytes, bytes_max)?;
        let is_plain = batch.header().compression == Compression::None;
        if (is_plain || batch.header().total_bytes <= INLINE_BYTES_MAX)
            && let Some(batch) = batch.open_small(INLINE_DECOMPRESSED_BYTES_MAX)?
        {
            return Ok(batch);
        }
        let place = self.place(holder).await?;
        let opened = blocking(move || {
            let opened = batch.open();
            drop(place);
            opened
        });
        Ok(opened
            .await
            .map_err(|_| ApiError::new(ErrorCode::Internal, "the validation of a batch was interrupted"))??)
    }
}
