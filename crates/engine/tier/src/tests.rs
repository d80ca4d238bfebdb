#![allow(clippy::unwrap_used, clippy::indexing_slicing)]
//! Tests of catalogs and objects, with a bucket in memory.

use bytes::Bytes;
use highwater_bucket::Bucket;
use highwater_types::batch::{self, BatchBuilder, BatchHeader, Compression, NO_HEADERS};
use highwater_types::{LeaderEpoch, Offset, OffsetRange, PartitionId, Timestamp, TopicId, TopicPartition, wire};

use super::*;
use crate::catalog::PAGE_SPANS;

const CACHE_BYTES: usize = 8 << 20;

fn offset(value: u64) -> Offset {
    Offset::new(value).unwrap()
}

/// Returns a batch with one record, whose timestamp is its offset.
fn stored(at: u64, bytes: usize) -> Stored {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.append(Timestamp::default().plus_ms(at), None, Some(&vec![7; bytes]), NO_HEADERS).unwrap();
    let mut batch = builder.finish().unwrap().to_vec();
    let head = batch.first_chunk_mut().unwrap();
    *head = batch::stamp(offset(at), LeaderEpoch::new(1), *head);
    let aborted_from = at.is_multiple_of(3).then(|| offset(at));
    Stored { header: BatchHeader::read(&batch).unwrap(), batch: batch.into(), aborted_from }
}

struct Leader {
    folder: Folder,
    catalog: Catalog,
}

fn folder(bucket: Bucket) -> Folder {
    Tier::new(bucket, CACHE_BYTES)
        .folder(TopicPartition { topic: TopicId::from_bytes([1; 16]), partition: PartitionId::new(0) })
}

impl Leader {
    fn new() -> Self {
        Self { folder: folder(Bucket::in_memory()), catalog: Catalog::default() }
    }

    fn commit(&mut self, step: Step) {
        let entry = wire::encode(FORMAT, &Change { revision: self.catalog.revision, step });
        // A replica may apply an entry that its checkpoint already includes.
        for _ in 0..2 {
            self.catalog.apply(wire::decode(FORMAT, &entry).unwrap());
        }
    }

    fn begin(&mut self) -> Name {
        self.commit(Step::Begin { term: 1 });
        self.catalog.pending.unwrap()
    }

    async fn upload(&mut self, sizes: &[usize]) {
        let (name, mut object) = (self.begin(), ObjectBuilder::new(self.catalog.end().unwrap_or_default()));
        sizes.iter().for_each(|bytes| object.push(stored(object.end().get(), *bytes)));
        let span = self.folder.upload(name, object, Timestamp::from_ms(5)).await.unwrap();
        self.commit(Step::Add { span, metadata: None });
        while let Some(spans) = self.catalog.next_page().map(<[Span]>::to_vec) {
            let name = self.begin();
            let span = self.folder.upload_page(name, &spans).await.unwrap();
            self.commit(Step::Add { span, metadata: None });
        }
    }

    async fn expire(&mut self, below: Offset) {
        while let Some(first) = self.catalog.spans.first().filter(|span| span.is_page() || span.end <= below) {
            self.commit(match first.end > below {
                true => Step::Unfold { spans: self.folder.unfold(first).await.unwrap() },
                false => Step::Expire { below },
            });
        }
        let names = self.catalog.deletable();
        for name in &names {
            self.folder.delete(*name).await.unwrap();
        }
        self.commit(Step::Deleted { names });
    }

    async fn read(&self, from: u64, bytes_max: usize) -> Result<Vec<Stored>, TierError> {
        self.folder.read(&self.catalog, OffsetRange::new(offset(from), Offset::MAX), bytes_max).await
    }
}

#[tokio::test]
async fn a_long_history_has_a_short_catalog_and_leaves_nothing_behind() {
    let (mut leader, kept) = (Leader::new(), 2_200);
    for at in 0..3_500_u64 {
        leader.upload(&[1]).await;
        let first = at.saturating_sub(kept);
        leader.expire(offset(first)).await;
        assert!(leader.catalog.spans.len() <= 4 * PAGE_SPANS + 2 && leader.catalog.garbage.len() <= 2);
        assert_eq!(leader.catalog.start(), Some(offset(first)));
        let some = first + at * 7_919 % (at + 1 - first);
        assert_eq!(leader.read(some, 1).await.unwrap(), [stored(some, 1)]);
        let since = leader.folder.read_since(&leader.catalog, Offset::ZERO, Timestamp::default().plus_ms(some));
        assert_eq!(since.await.unwrap(), [stored(some, 1)]);
    }
    let abandoned = leader.begin();
    leader.folder.upload_page(abandoned, &[]).await.unwrap();
    leader.expire(Offset::MAX).await;
    for name in leader.folder.passed(&leader.catalog, 1).await.unwrap() {
        leader.folder.delete(name).await.unwrap();
    }
    assert_eq!(leader.folder.bucket().list("topics").await.unwrap(), [""; 0]);
}

#[tokio::test]
async fn batches_of_any_size_come_back_through_a_cache_that_keeps_its_limit() {
    let (mut leader, sizes) = (Leader::new(), [10, 60_000, 70_000, 900_000, 3, 1_500_000].repeat(4));
    for _ in 0..3 {
        leader.upload(&sizes).await;
    }
    let mut read = Vec::new();
    while read.len() < 3 * sizes.len() {
        read.extend(leader.read(read.len() as u64, 1 << 20).await.unwrap());
        assert!(leader.folder.cache.bytes() <= CACHE_BYTES);
    }
    assert!(read.into_iter().eq((0..).zip(sizes.repeat(3)).map(|(at, bytes)| stored(at, bytes))));
}

#[tokio::test]
async fn a_changed_short_or_missing_object_is_never_served() {
    let mut leader = Leader::new();
    leader.upload(&[5, 5]).await;
    let (bucket, key) = (leader.folder.bucket().clone(), leader.folder.key(leader.catalog.spans[0].name));
    let whole = bucket.get(&key).await.unwrap();
    for at in 0..whole.len() {
        let mut changed = whole.to_vec();
        changed[at] ^= 1;
        for object in [changed.into(), whole.slice(..at)] {
            bucket.put(&key, vec![object]).await.unwrap();
            leader.folder = folder(bucket.clone());
            assert!(matches!(leader.read(0, 1).await, Err(TierError::Damaged { .. })), "at {at}");
        }
    }
    bucket.delete(&key).await.unwrap();
    leader.folder = folder(bucket);
    assert!(matches!(leader.read(0, 1).await, Err(TierError::Missing { .. })));
}

#[tokio::test]
async fn neither_a_deposed_leader_nor_a_late_or_damaged_upload_replaces_the_manifest() {
    let folder = folder(Bucket::in_memory());
    let manifest = |term, committed| Manifest { term, committed: offset(committed), ..Manifest::default() };
    let store = async |manifest| {
        folder.store_manifest(manifest).await.unwrap();
        let [key]: [String; 1] = folder.bucket().list("topics").await.unwrap().try_into().unwrap();
        (folder.bucket().get(&key).await.unwrap(), key)
    };
    assert_eq!(folder.newest_manifest().await.unwrap(), None);
    let (late, first) = store(manifest(10, 1)).await;
    let (whole, second) = store(manifest(10, 2)).await;
    assert!(matches!(folder.store_manifest(manifest(9, 3)).await, Err(TierError::Superseded { key }) if key == second));
    folder.bucket().put(&first, vec![late]).await.unwrap();
    assert_eq!(folder.newest_manifest().await.unwrap(), Some(manifest(10, 2)));
    folder.bucket().put(&second, vec![whole.slice(1..)]).await.unwrap();
    assert_eq!(folder.newest_manifest().await.unwrap(), Some(manifest(10, 1)));
    let (whole, only) = store(manifest(11, 4)).await;
    folder.bucket().put(&only, vec![whole.slice(1..)]).await.unwrap();
    assert!(matches!(folder.newest_manifest().await, Err(TierError::Damaged { key, .. }) if key == only));
}

#[tokio::test]
async fn only_objects_before_the_first_listed_or_pending_one_are_passed() {
    let mut leader = Leader::new();
    let late = leader.begin();
    leader.folder.upload_page(late, &[]).await.unwrap();
    assert_eq!(leader.folder.passed(&leader.catalog, 1).await.unwrap(), [], "its addition may be under way");
    for _ in 0..2 * PAGE_SPANS {
        leader.upload(&[1]).await;
    }
    assert_eq!(leader.folder.passed(&leader.catalog, 1).await.unwrap(), [late]);
    assert_eq!(leader.folder.passed(&leader.catalog, 0).await.unwrap(), [], "a later leader made it");
    leader.commit(Step::Expire { below: offset(PAGE_SPANS as u64) });
    assert_eq!(leader.folder.passed(&leader.catalog, 1).await.unwrap(), [], "a page comes first");
}

#[tokio::test]
async fn the_first_format_stays_readable() {
    let mut leader = Leader::new();
    leader.upload(&[1]).await;
    let (committed, queues) = (offset(2), Bytes::from_static(b"q"));
    let manifest = Manifest { term: 1, catalog: leader.catalog.clone(), committed, queues, ..Manifest::default() };
    leader.folder.store_manifest(manifest).await.unwrap();
    let mut objects = String::new();
    for key in leader.folder.bucket().list("topics").await.unwrap() {
        objects += &format!("{key}\n{:x}\n", leader.folder.bucket().get(&key).await.unwrap());
    }
    assert_eq!(objects, include_str!("tests/format-1.txt"));
}
