//! One request for consecutive extents of an object, which are checked as they arrive.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::BoxStream;
use highwater_bucket::{Bucket, BucketError};

use crate::TierError;
use crate::object::Extent;

const TOO_SHORT: &str = "it is too short";

pub(crate) struct Download {
    key: Arc<str>,
    /// The error by which the answer ended, if it has.
    body: Result<BoxStream<'static, Result<Bytes, BucketError>>, TierError>,
    arrived: Bytes,
}

impl Download {
    pub(crate) async fn begin(bucket: &Bucket, key: Arc<str>, extents: &[Extent]) -> Result<Self, TierError> {
        let range = extents.iter().map(Extent::range).reduce(|first, last| first.start..last.end);
        match bucket.read(&key, range.unwrap_or_default()).await {
            Ok(body) => Ok(Self { key, body: Ok(body), arrived: Bytes::new() }),
            Err(error) if error.is_missing() => Err(TierError::Missing { key: key.to_string() }),
            Err(error) => Err(error.into()),
        }
    }

    /// Passes the next extent to `take`, piece by piece. The pieces are valid only if this succeeds.
    pub(crate) async fn next(&mut self, extent: &Extent, mut take: impl FnMut(&[u8])) -> Result<(), TierError> {
        let (mut left, mut checksum) = (extent.bytes, crc32fast::Hasher::new());
        while left > 0 {
            if self.arrived.is_empty() {
                match self.body.as_mut().map_err(|error| error.clone())?.next().await {
                    Some(Ok(piece)) => self.arrived = piece,
                    Some(Err(error)) => self.body = Err(error.into()),
                    None => self.body = Err(TierError::damaged(&self.key, TOO_SHORT)),
                }
            }
            let piece = self.arrived.split_to(left.min(self.arrived.len()));
            checksum.update(&piece);
            take(&piece);
            left -= piece.len();
        }
        if checksum.finalize() == extent.checksum {
            return Ok(());
        }
        Err(TierError::damaged(
            &self.key,
            format_args!("the checksum of the part at byte {} does not match", extent.position),
        ))
    }
}
