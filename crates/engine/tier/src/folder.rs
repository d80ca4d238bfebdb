//! The objects of one partition in the bucket: their keys, uploads and deletions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_types::{BucketId, Timestamp, TopicId, TopicPartition, wire};

use crate::cache::{Cache, Download};
use crate::object::Extent;
use crate::{Catalog, FORMAT, Name, ObjectBuilder, Span, TierError};

const RECORDS: &str = "records";
/// The directory with the copies of compacted topics.
pub const COPIES: &str = "compacted";

/// A bucket, and the cache of a node for it. Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub struct Tier {
    cache: Arc<Cache>,
    home: Option<TopicId>,
    replaced: Option<BucketId>,
}

impl Tier {
    /// Creates an empty cache of this size.
    pub fn new(bucket: Bucket, cache_bytes: usize) -> Self {
        Self { cache: Arc::new(Cache::new(bucket, cache_bytes)), home: None, replaced: None }
    }

    /// Returns the tier for one topic, whose objects are stored under this id. A restored topic keeps its first one.
    #[must_use]
    pub fn with_home(&self, home: Option<TopicId>) -> Self {
        Self { home, ..self.clone() }
    }

    /// Names the lost bucket that this one replaces. This one may then lack what was uploaded earlier.
    #[must_use]
    pub fn replacing(self, replaced: Option<BucketId>) -> Self {
        Self { replaced, ..self }
    }

    pub const fn replaced(&self) -> Option<BucketId> {
        self.replaced
    }

    pub fn bucket(&self) -> &Bucket {
        &self.cache.bucket
    }

    /// Returns the size of what is in the cache.
    pub fn cached_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Returns how much of a limited wait for the bucket is worth waiting. The time counts in which the node's downloads
    /// have brought nothing, so a stalled bucket delays the first readers, and not each of them again.
    pub fn patience(&self, limit: Duration) -> Duration {
        limit.saturating_sub(self.cache.silence())
    }

    /// Returns the objects of a partition.
    pub fn folder(&self, partition: TopicPartition) -> Folder {
        let partition = TopicPartition { topic: self.home.unwrap_or(partition.topic), ..partition };
        Folder { cache: Arc::clone(&self.cache), partition, is_copy: false }
    }
}

/// Returns the directory with all objects of a topic.
pub fn topic_prefix(topic: TopicId) -> String {
    format!("topics/{topic}")
}

/// Returns the directory with the copy of a compacted topic.
pub fn copy_prefix(topic: TopicId) -> String {
    format!("{COPIES}/{topic}")
}

/// The objects of one partition.
#[derive(Clone, Debug)]
pub struct Folder {
    pub(crate) cache: Arc<Cache>,
    partition: TopicPartition,
    is_copy: bool,
}

impl Folder {
    pub fn bucket(&self) -> &Bucket {
        &self.cache.bucket
    }

    /// Returns the objects that are a copy of the compacted partition. They have the same formats, and only a restore
    /// reads them.
    #[must_use]
    pub fn of_copy(self) -> Self {
        Self { is_copy: true, ..self }
    }

    pub(crate) fn directory(&self, name: &str) -> String {
        let prefix = if self.is_copy { copy_prefix } else { topic_prefix };
        format!("{}/{}/{name}", prefix(self.partition.topic), self.partition.partition)
    }

    /// Returns the key of an object.
    pub fn key(&self, name: Name) -> Arc<str> {
        format!("{}/{name}", self.directory(RECORDS)).into()
    }

    /// Uploads batches, and verifies the upload.
    pub async fn upload(&self, name: Name, object: ObjectBuilder, now: Timestamp) -> Result<Span, TierError> {
        let (span, parts, extents) = object.finish(name, now);
        self.store(name, parts, extents).await.map(|()| span)
    }

    /// Uploads a page with consecutive spans of one level, and verifies the upload.
    pub async fn upload_page(&self, name: Name, spans: &[Span]) -> Result<Span, TierError> {
        let content = wire::encode_entry(FORMAT, spans);
        let latest = |time: fn(&Span) -> Timestamp| spans.iter().map(time).max().unwrap_or_default();
        let page = Span {
            name,
            start: spans.first().map(|span| span.start).unwrap_or_default(),
            end: spans.last().map(|span| span.end).unwrap_or_default(),
            bytes: spans.iter().map(|span| span.bytes).sum(),
            newest: latest(|span| span.newest),
            uploaded: latest(|span| span.uploaded),
            level: spans.first().map_or(0, |span| span.level) + 1,
            list: Extent::of(0, &content),
        };
        self.store(name, vec![content], vec![page.list]).await.map(|()| page)
    }

    /// Reads the whole object back: it may become the only copy, and some servers ignore the checksum of an upload.
    async fn store(&self, name: Name, parts: Vec<Bytes>, extents: Vec<Extent>) -> Result<(), TierError> {
        let (bucket, key) = (self.bucket().clone(), self.key(name));
        bucket.put(&key, parts).await?;
        let verify = async move {
            let mut download = Download::begin(&bucket, key, &extents).await?;
            for extent in &extents {
                download.next(extent, |_| ()).await?;
            }
            Ok(())
        };
        self.bucket().spawn(verify).await.map_err(|_| TierError::Stopped)?.map_err(|error| match error {
            TierError::Missing { key } | TierError::Damaged { key, .. } => TierError::NotVerified { key },
            other => other,
        })
    }

    /// Lists the bucket for objects that retention has passed. It also finds those that the catalog does not know: an upload
    /// may arrive after its deletion, and a page may expire unread.
    pub async fn passed(&self, catalog: &Catalog, term: u64) -> Result<Vec<Name>, TierError> {
        Ok(self.names().await?.into_iter().filter(|name| catalog.has_passed(*name, term)).collect())
    }

    /// Lists the objects with records and the pages that the bucket has.
    pub async fn names(&self) -> Result<BTreeSet<Name>, TierError> {
        let keys = self.bucket().list(&self.directory(RECORDS)).await?;
        let named = |key: &String| Name::parse(key.rsplit_once('/')?.1).filter(|name| *self.key(*name) == **key);
        Ok(keys.iter().filter_map(named).collect())
    }

    /// Deletes an object, which need not exist.
    pub async fn delete(&self, name: Name) -> Result<(), TierError> {
        Ok(self.bucket().delete(&self.key(name)).await?)
    }
}
