//! Decodes batches into records: inline when that is cheap, otherwise on a blocking thread.

use bytes::Bytes;
use highwater_types::batch::{BatchHeader, Compression};
use tokio::task::JoinError;

use crate::runtime::blocking;

/// Uncompressed batches of up to this many bytes are decoded inline, because a switch to another thread costs more.
const INLINE_BYTES_MAX: usize = 256 * 1024;

/// Runs `take` on the batches, on a blocking thread if they are large or compressed. Fails when the runtime stops
/// meanwhile.
pub async fn decode_batches<T: Send + 'static>(
    batches: Vec<Bytes>,
    take: impl FnOnce(Vec<Bytes>) -> T + Send + 'static,
) -> Result<T, JoinError> {
    let is_small = batches.iter().map(Bytes::len).sum::<usize>() <= INLINE_BYTES_MAX;
    let is_plain = |batch: &Bytes| BatchHeader::read(batch).is_ok_and(|head| head.compression == Compression::None);
    match is_small && batches.iter().all(is_plain) {
        true => Ok(take(batches)),
        false => blocking(move || take(batches)).await,
    }
}
