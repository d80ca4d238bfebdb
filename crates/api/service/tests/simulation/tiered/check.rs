//! What the replicas and the bucket must have: at any time, and at the end.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use highwater_broker::partition::{ReadError, ReadFrom};
use highwater_tier::{Folder, TierError};
use highwater_types::batch::records;
use highwater_types::{Offset, OffsetRange};

use super::run::KEPT;
use crate::bucket::SimBucket;
use crate::history::History;
use crate::host::Entrance;
use crate::power_loss::partition;
use crate::transactions::clients::Place;

/// An acknowledged record.
#[derive(Clone, Copy, Debug)]
pub struct Ack {
    pub offset: Offset,
    pub number: u64,
    pub at: u64,
}

type Numbers = BTreeMap<Offset, u64>;

fn numbers(batches: impl IntoIterator<Item = Bytes>) -> Numbers {
    let all = batches.into_iter().flat_map(|batch| records(batch).unwrap()).map(Result::unwrap);
    all.map(|record| (record.offset, u64::from_be_bytes(*record.key.unwrap().first_chunk().unwrap()))).collect()
}

fn request(from: Offset, bytes_max: usize) -> ReadFrom {
    ReadFrom { from, bytes_max, bytes_min: 1, wait: Duration::ZERO, may_follow: true }
}

/// Reads a record that is never deleted. The replica may be behind, and the bucket may fail.
pub async fn objection_to(node: Entrance, ack: Ack) -> Option<String> {
    let found = match partition(&node, KEPT)?.read(request(ack.offset, 1)).await {
        Ok(read) if read.high_watermark > ack.offset => Ok(numbers(read.batches).remove(&ack.offset)),
        Err(
            error @ (ReadError::OffsetOutOfRange { .. }
            | ReadError::Bucket(TierError::Missing { .. } | TierError::NotListed(_))),
        ) => Err(error.to_string()),
        _ => return None,
    };
    (found != Ok(Some(ack.number))).then(|| format!("node {} has {found:?} for {ack:?}", node.router.node()))
}

/// Checks after each change of the bucket that a restore would find all its objects, and would not go back.
pub async fn watch_manifests(bucket: SimBucket, folders: [Folder; 2], history: History) {
    let mut revisions = [None; 2];
    loop {
        tokio::time::sleep(Duration::from_millis(1)).await;
        if !std::mem::take(&mut bucket.state().is_changed) {
            continue;
        }
        let keys = bucket.keys("/records/");
        for (folder, before) in folders.iter().zip(&mut revisions) {
            let newest = folder.newest_manifest().await;
            let catalog = newest.as_ref().ok().and_then(Option::as_ref).map(|manifest| &manifest.catalog);
            let revision = catalog.map(|catalog| catalog.revision);
            if revision < *before {
                history.object("manifests_are_whole", format!("revision {before:?} is followed by {newest:?}"));
            }
            *before = revision;
            let mut spans = catalog.map(|catalog| catalog.spans.clone()).unwrap_or_default();
            while let Some(span) = spans.pop() {
                if !keys.contains(&folder.key(span.name).to_string()) {
                    history.object("manifests_are_whole", format!("{} is missing", folder.key(span.name)));
                } else if span.is_page() {
                    spans.extend(folder.unfold(&span).await.unwrap());
                }
            }
        }
    }
}

/// Checks that each replica, and the bucket alone, has every acknowledged record that retention keeps.
pub async fn compare(
    nodes: Vec<Entrance>,
    folder: Folder,
    place: Place,
    acks: Vec<Ack>,
) -> Result<(), (&'static str, String)> {
    let (start, stored) = in_bucket(&folder).await.map_err(|error| ("manifests_are_whole", error.to_string()))?;
    let mut kept = acks.iter().filter(|ack| place == KEPT || ack.offset >= start);
    if let Some(lost) = kept.find(|ack| stored.get(&ack.offset) != Some(&ack.number)) {
        return Err(("acked_is_kept", format!("the bucket has {:?} for {lost:?}", stored.get(&lost.offset))));
    }
    for node in nodes {
        match node.runtime.spawn(in_replica(node.clone(), place)).await.unwrap() {
            Ok(read) if read == stored && !read.is_empty() => {}
            read => return Err(("acked_is_kept", format!("node {} has {read:?}, not {stored:?}", node.router.node()))),
        }
    }
    Ok(())
}

async fn in_bucket(folder: &Folder) -> Result<(Offset, Numbers), TierError> {
    let manifest = folder.newest_manifest().await?.unwrap_or_default();
    let (mut left, mut found) =
        (OffsetRange::new(manifest.log_start, manifest.catalog.end().unwrap_or_default()), Numbers::new());
    while !left.is_empty() {
        let batches = folder.read(&manifest.catalog, left, 4_096).await?;
        left.start = batches.last().unwrap().header.next_offset();
        found.extend(numbers(batches.into_iter().map(|stored| stored.batch)));
    }
    Ok((manifest.log_start, found))
}

async fn in_replica(node: Entrance, place: Place) -> Result<Numbers, ReadError> {
    let replica = partition(&node, place).unwrap();
    let (mut from, mut found) = (replica.watermarks().log_start, Numbers::new());
    while from < replica.watermarks().committed {
        let read = replica.read(request(from, 1 << 20)).await?;
        from = read.next_offset;
        found.extend(numbers(read.batches));
    }
    Ok(found)
}
