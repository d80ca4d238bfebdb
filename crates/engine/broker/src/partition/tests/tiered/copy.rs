//! The copy of a compacted partition.

use std::collections::BTreeMap;

use highwater_tier::{Folder, Manifest};

use super::*;

impl Tiered {
    async fn compacted(settings: &str) -> Self {
        let mut tiered = Self::on(Rig::new(), Bucket::in_memory(), TopicSettings::default()).await;
        tiered.set(&format!("cleanup.policy=compact {settings}"));
        tiered
    }

    fn copy_folder(&self) -> Folder {
        self.run.handle.reader.folder().unwrap().of_copy()
    }

    async fn copy_manifest(&self) -> Manifest {
        self.copy_folder().newest_manifest().await.unwrap().unwrap()
    }

    /// Updates the copy, and returns the table that a reader gets from it, as `KEY=VALUE` words.
    async fn copied(&mut self) -> String {
        until_applied(&self.run.handle).await;
        while self.round().await.unwrap() {}
        let (folder, catalog, mut table) = (self.copy_folder(), self.copy_manifest().await.catalog, BTreeMap::new());
        assert!(folder.names().await.unwrap().into_iter().eq(catalog.spans.iter().map(|span| span.name)));
        let mut left = OffsetRange::new(catalog.start().unwrap(), catalog.end().unwrap());
        while !left.is_empty() {
            for stored in folder.read(&catalog, left, 1 << 20).await.unwrap() {
                assert_eq!((stored.header.base_offset, stored.header.is_control), (left.start, false));
                left.start = stored.header.next_offset();
                let text = |bytes: Bytes| String::from_utf8(bytes.into()).unwrap();
                let all = records(stored.batch).unwrap().map(Result::unwrap);
                table.extend(all.map(|record| (text(record.key.unwrap()), record.value.map(text))));
            }
        }
        Vec::from_iter(table.into_iter().filter_map(|(key, value)| Some(format!("{key}={}", value?)))).join(" ")
    }

    async fn write_all(&self, batches: &[&str]) {
        for words in batches {
            self.run.write(words, None).await.unwrap();
        }
    }
}

#[tokio::test]
async fn a_copy_has_only_committed_records_and_makes_no_request_while_idle() {
    let (mut tiered, aborted, committed) = (Tiered::compacted("").await, transaction(1, 1), transaction(2, 1));
    for (words, within) in [("a=1 b=1", None), ("a=2", Some(&aborted)), ("b=3", Some(&committed)), ("c=4", None)] {
        tiered.run.write(words, within).await.unwrap();
    }
    assert_eq!(tiered.copied().await, "a=1 b=1");
    for (open, is_commit) in [(&aborted, false), (&committed, true)] {
        tiered.run.handle.end_transaction(open, is_commit).await.unwrap();
    }
    assert_eq!(tiered.copied().await, "a=1 b=3 c=4");
    let (mut tiered, objects) = (tiered.restart().await, 2);
    assert_eq!(tiered.copied().await, "a=1 b=3 c=4");
    assert_eq!(tiered.copy_manifest().await.catalog.spans.len(), objects, "a new leader continues the copy");
    let requests = tiered.requests();
    tiered.settle().await;
    assert_eq!((tiered.requests(), tiered.objects().await), (requests, vec![]));
}

#[tokio::test]
async fn the_size_of_a_copy_follows_the_keys_and_not_the_history() {
    let mut tiered = Tiered::compacted("").await;
    tiered.write_all(&["kept=1"]).await;
    for value in 0..50 {
        tiered.write_all(&[&format!("a={value}")]).await;
        assert_eq!(tiered.copied().await, format!("a={value} kept=1"));
        tiered.run.compact(AT_ONCE, Offset::MAX).await;
        assert!(tiered.copy_manifest().await.catalog.bytes() < 3_000);
    }
}

#[tokio::test]
async fn a_key_stays_deleted_if_its_tombstone_is_gone_before_it_was_copied() {
    for (settings, has_new_leader) in [("delete.retention.ms=0", false), ("", true)] {
        let mut tiered = Tiered::compacted(settings).await;
        tiered.write_all(&["a=1 b=1"]).await;
        assert_eq!(tiered.copied().await, "a=1 b=1");
        tiered.write_all(&["a", "c=1"]).await;
        tiered.run.compact(AT_ONCE, Offset::MAX).await;
        assert_eq!(tiered.run.seen(View::Committed).await, "1:b=1 3:c=1");
        if has_new_leader {
            tiered = tiered.restart().await;
        }
        assert_eq!(tiered.copied().await, "b=1 c=1");
    }
}

#[tokio::test]
async fn compaction_keeps_tombstones_for_an_update_of_the_copy() {
    let tiered = Tiered::compacted("").await;
    tiered.write_all(&["a=1", "a", "b=1"]).await;
    let update = tiered.run.handle.keep_tombstones();
    tiered.run.compact(AT_ONCE, Offset::MAX).await;
    assert_eq!(tiered.offsets(View::Committed).await, [1, 2]);
    drop(update);
    tiered.run.compact(AT_ONCE, Offset::MAX).await;
    assert_eq!(tiered.offsets(View::Committed).await, [2]);
}

#[tokio::test]
async fn a_copy_that_has_lost_an_object_is_made_anew_and_none_is_made_on_request() {
    let mut tiered = Tiered::compacted("remote.log.copy.disable=true").await;
    tiered.write_all(&["a=1"]).await;
    tiered.settle().await;
    assert_eq!(tiered.requests(), [0; 4]);
    tiered.set("remote.log.copy.disable=false");
    assert_eq!(tiered.copied().await, "a=1");
    tiered.copy_folder().delete(tiered.copy_manifest().await.catalog.spans[0].name).await.unwrap();
    tiered.write_all(&["b=1"]).await;
    assert_eq!(tiered.copied().await, "a=1 b=1");
}
