//! Finds batches in the objects of a catalog, by offset or by time.

use bytes::Bytes;
use futures_util::FutureExt;
use highwater_types::wire::{self, Value};
use highwater_types::{Offset, OffsetRange, Timestamp};

use crate::object::{Chunk, Extent, batches};
use crate::{Catalog, FORMAT, Folder, Span, Stored, TierError};

/// A smaller read looks for single records, so nothing is read ahead for it. A smaller result is copied, so that it does
/// not keep its whole chunk in memory.
const SMALL_BYTES: usize = 128 << 10;
/// The most objects from which is read ahead.
const AHEAD_OBJECTS_MAX: usize = 8;
/// Earlier than any record.
const EVER: Timestamp = Timestamp::from_ms(i64::MIN);

impl Folder {
    /// Returns the batch that holds the first offset, and following ones that are in the cache, within the range and up
    /// to `bytes_max`. If the caller stops waiting, the download continues for its next attempt.
    pub async fn read(
        &self,
        catalog: &Catalog,
        range: OffsetRange,
        bytes_max: usize,
    ) -> Result<Vec<Stored>, TierError> {
        let span = self.find(catalog, range.start, EVER).await?.filter(|span| span.start <= range.start);
        let span = span.ok_or(TierError::NotListed(range.start))?;
        let (key, extents) = (self.key(span.name), self.extents(&span, range.start).await?);
        if bytes_max >= SMALL_BYTES {
            self.read_ahead(catalog, range.start);
        }
        let (mut found, mut bytes) = (Vec::new(), 0);
        'chunks: for extent in extents {
            let chunk = self.cache.get(&key, extent);
            let chunk = if found.is_empty() { Some(chunk.await?) } else { chunk.now_or_never().and_then(Result::ok) };
            let Some(chunk) = chunk else { break };
            for stored in batches(chunk, range.start) {
                if stored.header.next_offset() > range.end || (bytes > 0 && bytes + stored.batch.len() > bytes_max) {
                    break 'chunks;
                }
                bytes += stored.batch.len();
                found.push(stored);
            }
        }
        if bytes < SMALL_BYTES {
            found.iter_mut().for_each(|stored| stored.batch = Bytes::copy_from_slice(&stored.batch));
        }
        Ok(found)
    }

    /// Returns the batches, from an offset on, of the first chunk that may have a record of this time or a later one.
    pub async fn read_since(
        &self,
        catalog: &Catalog,
        mut from: Offset,
        time: Timestamp,
    ) -> Result<Vec<Stored>, TierError> {
        while let Some(span) = self.find(catalog, from, time).await? {
            let chunks: Vec<Chunk> = self.list(&span).await?;
            if let Some(chunk) = chunks.iter().find(|chunk| chunk.end > from && chunk.newest >= time) {
                return Ok(batches(self.cache.get(&self.key(span.name), chunk.extent).await?, from).collect());
            }
            from = span.end;
        }
        Ok(Vec::new())
    }

    /// Fails if the bucket lacks the object with an offset. It downloads no records.
    pub async fn check_object_at(&self, catalog: &Catalog, offset: Offset) -> Result<(), TierError> {
        let Some(span) = self.find(catalog, offset, EVER).await? else { return Ok(()) };
        self.extents(&span, offset).await.map(drop)
    }

    /// Returns the offsets from `start` on whose objects the bucket lacks, in order.
    pub async fn lost(&self, catalog: &Catalog, start: Offset) -> Result<Vec<OffsetRange>, TierError> {
        let (mut spans, mut lost) = (Vec::from_iter(catalog.spans.iter().rev().copied()), Vec::<OffsetRange>::new());
        let names = if spans.is_empty() { Default::default() } else { self.names().await? };
        while let Some(span) = spans.pop() {
            if span.end <= start || (names.contains(&span.name) && !span.is_page()) {
                continue;
            }
            if span.is_page() {
                match self.unfold(&span).await {
                    Err(error) if error.is_damage() => {}
                    listed => {
                        spans.extend(listed?.into_iter().rev());
                        continue;
                    }
                }
            }
            let from = lost.pop_if(|last| last.end == span.start).map_or(span.start.max(start), |last| last.start);
            lost.push(OffsetRange::new(from, span.end));
        }
        Ok(lost)
    }

    pub async fn unfold(&self, page: &Span) -> Result<Vec<Span>, TierError> {
        self.list(page).await
    }

    /// Returns the span with an offset: that of its batches, or of the page above them that cannot be read.
    pub async fn span_at(&self, catalog: &Catalog, offset: Offset) -> Option<Span> {
        let holder = |spans: &[Span]| spans.iter().find(|span| span.end > offset).copied();
        let mut span = holder(&catalog.spans)?;
        while span.is_page()
            && let Ok(spans) = self.unfold(&span).await
        {
            span = holder(&spans)?;
        }
        Some(span)
    }

    /// Returns the first object with batches that ends after an offset, and has a record of this time or a later one.
    async fn find(&self, catalog: &Catalog, from: Offset, time: Timestamp) -> Result<Option<Span>, TierError> {
        let fits = |span: &Span| span.end > from && span.newest >= time;
        for top in catalog.spans.iter().copied().filter(fits) {
            let mut candidates = vec![top];
            while let Some(span) = candidates.pop() {
                if !span.is_page() {
                    return Ok(Some(span));
                }
                candidates.extend(self.unfold(&span).await?.into_iter().rev().filter(fits));
            }
        }
        Ok(None)
    }

    async fn list<T: Value>(&self, span: &Span) -> Result<Vec<T>, TierError> {
        let key = self.key(span.name);
        wire::decode_entry(FORMAT, &self.cache.get(&key, span.list).await?)
            .map_err(|error| TierError::damaged(&key, error))
    }

    /// Returns the chunks of an object from an offset on.
    async fn extents(&self, span: &Span, from: Offset) -> Result<Vec<Extent>, TierError> {
        let chunks: Vec<Chunk> = self.list(span).await?;
        Ok(chunks.iter().filter(|chunk| chunk.end > from).map(|chunk| chunk.extent).collect())
    }

    /// Waits for nothing: a page or a list of chunks that is not in the cache is requested, and used by a later call.
    fn read_ahead(&self, catalog: &Catalog, mut from: Offset) {
        let mut bytes = self.cache.ahead_bytes();
        for _ in 0..AHEAD_OBJECTS_MAX {
            let Some(Ok(Some(span))) = self.find(catalog, from, EVER).now_or_never().filter(|_| bytes > 0) else {
                return;
            };
            let passed = match self.extents(&span, from).now_or_never() {
                Some(Ok(extents)) => {
                    self.cache.read_ahead(&self.key(span.name), &extents, bytes);
                    extents.iter().map(|extent| extent.bytes).sum()
                }
                _ => usize::try_from(span.bytes).unwrap_or(usize::MAX),
            };
            (from, bytes) = (span.end, bytes.saturating_sub(passed));
        }
    }
}
