//! Reads Produce requests that are larger than one connection may keep in memory. Batches that are too large are
//! skipped as they arrive, so that the rest is stored and the answer tells the client which batches were too large.
//!
//! Never: validates the request. What remains of it is decoded and checked like every other request.

use bytes::{BufMut, BytesMut};
use highwater_net::ReadHalf;
use highwater_types::limits;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader, Take};
use tokio::time::timeout;

use super::api::Api;
use super::frame::{FrameError, PAUSE_TIMEOUT};
use super::produce::FIRST_WITH_IDS;
use super::wire::Omitted;

/// The maximum size of the names and numbers around the batches.
pub(super) const SHAPE_BYTES_MAX: usize = 1 << 20;
const BUFFER_BYTES: usize = 64 << 10;

/// A request without the batches that were too large.
pub(super) struct PartialRequest {
    pub(super) bytes: BytesMut,
    pub(super) omitted: Vec<Omitted>,
}

/// Reads a Produce request of `length` bytes, the first of which are given, and keeps at most `bytes_max` bytes of it.
pub(super) async fn read_oversized(
    stream: &mut BufReader<ReadHalf>,
    first: &[u8],
    length: usize,
    bytes_max: usize,
) -> Result<PartialRequest, FrameError> {
    let rest = u64::try_from(length.saturating_sub(first.len())).unwrap_or(u64::MAX);
    let source = BufReader::with_capacity(BUFFER_BYTES, stream.take(rest));
    let mut fields =
        FieldReader { source, bytes: BytesMut::from(first), bytes_max, is_flexible: false, omitted: Vec::new() };
    fields.request(first.len()).await?;
    Ok(PartialRequest { bytes: fields.bytes, omitted: fields.omitted })
}

/// Reads a request field by field.
struct FieldReader<'a> {
    source: BufReader<Take<&'a mut BufReader<ReadHalf>>>,
    /// The request so far, without the omitted batches.
    bytes: BytesMut,
    bytes_max: usize,
    is_flexible: bool,
    omitted: Vec<Omitted>,
}

impl FieldReader<'_> {
    async fn request(&mut self, key_bytes: usize) -> Result<(), FrameError> {
        self.keep(size_of::<i16>() - key_bytes).await?;
        let version = i16::from_be_bytes(self.fixed().await?);
        let _correlation: [u8; 4] = self.fixed().await?;
        // The client id has the old encoding in every version.
        self.text().await?;
        self.is_flexible = Api::Produce.is_flexible(version);
        self.tags().await?;
        self.text().await?;
        let (_acks, _timeout): ([u8; 2], [u8; 4]) = (self.fixed().await?, self.fixed().await?);
        for _ in 0..self.length().await?.unwrap_or(0) {
            if version >= FIRST_WITH_IDS {
                let _topic_id: [u8; 16] = self.fixed().await?;
            } else {
                self.text().await?;
            }
            for _ in 0..self.length().await?.unwrap_or(0) {
                let _partition: [u8; 4] = self.fixed().await?;
                self.records().await?;
                self.tags().await?;
            }
            self.tags().await?;
        }
        self.tags().await?;
        // Trailing bytes are invalid here, as in every other request.
        let more = !timeout(PAUSE_TIMEOUT, self.source.fill_buf()).await.map_err(|_| FrameError::Silent)??.is_empty();
        if more { Err(FrameError::Cut) } else { Ok(()) }
    }

    async fn records(&mut self) -> Result<(), FrameError> {
        let Some(bytes) = self.length().await? else { return Ok(()) };
        let at = self.bytes.len();
        let has_room = at.saturating_add(bytes) <= self.bytes_max.saturating_sub(SHAPE_BYTES_MAX);
        if bytes <= limits::BATCH_BYTES_MAX && has_room {
            return self.keep(bytes).await;
        }
        self.omitted.push(Omitted { at, bytes });
        self.skip(bytes).await
    }

    async fn text(&mut self) -> Result<(), FrameError> {
        let length = match self.is_flexible {
            true => self.length().await?,
            false => usize::try_from(i16::from_be_bytes(self.fixed().await?)).ok(),
        };
        self.keep(length.unwrap_or(0)).await
    }

    /// Reads the length of an array or of bytes; `None` for null and for invalid lengths.
    async fn length(&mut self) -> Result<Option<usize>, FrameError> {
        Ok(match self.is_flexible {
            true => self.varint().await?.checked_sub(1),
            false => usize::try_from(i32::from_be_bytes(self.fixed().await?)).ok(),
        })
    }

    async fn tags(&mut self) -> Result<(), FrameError> {
        if self.is_flexible {
            for _ in 0..self.varint().await? {
                let _tag = self.varint().await?;
                let length = self.varint().await?;
                self.keep(length).await?;
            }
        }
        Ok(())
    }

    async fn varint(&mut self) -> Result<usize, FrameError> {
        let mut value = 0;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.fixed().await?;
            value |= usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Ok(value);
            }
        }
        Err(FrameError::Cut)
    }

    async fn fixed<const N: usize>(&mut self) -> Result<[u8; N], FrameError> {
        self.keep(N).await?;
        self.bytes.last_chunk().copied().ok_or(FrameError::Cut)
    }

    async fn keep(&mut self, bytes: usize) -> Result<(), FrameError> {
        if self.bytes.len().saturating_add(bytes) > self.bytes_max {
            return Err(FrameError::Cut);
        }
        self.pass(bytes, true).await
    }

    async fn skip(&mut self, bytes: usize) -> Result<(), FrameError> {
        self.pass(bytes, false).await
    }

    async fn pass(&mut self, mut bytes: usize, is_kept: bool) -> Result<(), FrameError> {
        while bytes > 0 {
            let arrived = timeout(PAUSE_TIMEOUT, self.source.fill_buf()).await.map_err(|_| FrameError::Silent)??;
            let part = arrived.get(..bytes.min(arrived.len())).unwrap_or_default();
            if part.is_empty() {
                return Err(FrameError::Cut);
            }
            if is_kept {
                self.bytes.put_slice(part);
            }
            let passed = part.len();
            self.source.consume(passed);
            bytes -= passed;
        }
        Ok(())
    }
}
