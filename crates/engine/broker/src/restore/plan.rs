//! Finds in the bucket how far the partitions of a topic come back, and makes their seeds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use highwater_bucket::Bucket;
use highwater_metadata::{Origin, Topic};
use highwater_tier::{Catalog, Folder, Manifest, Tier, TierError};
use highwater_types::{Offset, OffsetRange, PartitionId, Timestamp, TopicPartition};

use super::copies::{StateCopy, get_sealed, keys};
use super::queue_groups::QueueGroups;
use super::seed::Seed;
use super::{CONCURRENT_MAX, RestoreError, Result};
use crate::clock::Clock;
use crate::partition::restored::{self, Role};

/// The default length of the gap after the highest offset that the bucket knows.
pub const SKIPPED_OFFSETS: u64 = 1_000_000_000;
/// More elections than a Raft group has between two copies of its state.
const SKIPPED_TERMS: u64 = 1_000;

/// How far a partition comes back.
#[derive(Clone, Debug, Default)]
pub struct PartitionPlan {
    /// The offsets of its records in the bucket.
    pub records: OffsetRange,
    /// The largest timestamp of these records.
    pub newest: Option<Timestamp>,
    /// The offsets that it is known to have had among or after these, and whose records the bucket lacks.
    pub missing: Vec<OffsetRange>,
    pub(super) known_term: u64,
    pub(super) seed: Seed,
}

impl PartitionPlan {
    /// Returns the offset of its first new record.
    pub const fn continues_at(&self) -> Offset {
        self.seed.continues_at
    }
}

/// How far a topic comes back.
#[derive(Clone, Debug)]
pub struct TopicPlan {
    pub topic: Arc<Topic>,
    /// Its partitions, from partition 0 on.
    pub partitions: Vec<PartitionPlan>,
    pub(super) origin: Origin,
}

impl TopicPlan {
    pub(super) fn new(topic: &Arc<Topic>, partitions: Vec<PartitionPlan>, clock: &Clock) -> Self {
        let earlier = topic.origin.as_ref().map_or(0, |origin| origin.term);
        let origin = Origin {
            home: topic.home(),
            attempt: clock.unique_id().as_u64_pair().1,
            term: term_after(partitions.iter().map(|partition| partition.known_term).fold(earlier, u64::max), clock),
            continued_at: partitions.iter().map(PartitionPlan::continues_at).max().unwrap_or_default(),
            partitions: Vec::new(),
        };
        Self { topic: Arc::clone(topic), partitions, origin }
    }

    pub(super) async fn store_seeds(&self, bucket: &Bucket) -> Result<()> {
        let numbered = (0..).map(PartitionId::new).zip(&self.partitions);
        let stores = numbered.map(|(number, partition)| partition.seed.store(bucket, &self.origin, number).boxed());
        all(stores.collect()).await.map(drop)
    }
}

/// Terms count up from one, or from the minute of an earlier restore or recovery.
pub(super) fn term_after(known: u64, clock: &Clock) -> u64 {
    u64::try_from(clock.now().as_ms() / 60_000).unwrap_or(0).max(known + SKIPPED_TERMS)
}

/// Runs some of the futures at a time, and returns their results in order.
pub(super) fn all<'a, T: Send + 'a>(work: Vec<BoxFuture<'a, Result<T>>>) -> BoxFuture<'a, Result<Vec<T>>> {
    stream::iter(work).buffered(CONCURRENT_MAX).try_collect().boxed()
}

/// What the bucket has of a partition.
struct Stored {
    folder: Folder,
    /// The manifest by which it comes back.
    manifest: Manifest,
    /// True if that lists the copy of a compacted partition.
    is_copy: bool,
    outline: Manifest,
    known_term: u64,
}

/// Reads what a restore is based on.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) tier: Tier,
    pub(super) clock: Clock,
    pub(super) skip: u64,
    pub(super) is_of_deleted_topic: bool,
    /// The damaged objects that were passed over; `None` if damage is an error.
    pub(super) damaged: Option<Mutex<Vec<String>>>,
    /// What nodes and groups knew of each partition, as a manifest without objects.
    pub(super) outlines: BTreeMap<TopicPartition, Manifest>,
}

impl Source {
    fn pass_over(&self, error: RestoreError) -> Result<()> {
        let (RestoreError::Damaged { key, reason } | RestoreError::Bucket(TierError::Damaged { key, reason })) = error
        else {
            return Err(error);
        };
        let Some(damaged) = &self.damaged else { return Err(RestoreError::Damaged { key, reason }) };
        damaged.lock().unwrap_or_else(PoisonError::into_inner).push(key);
        Ok(())
    }

    pub(super) async fn newest_copy(&self, directory: &str) -> Result<Option<StateCopy>> {
        for key in keys(self.tier.bucket(), directory).await?.into_iter().rev() {
            match get_sealed(self.tier.bucket(), &key).await {
                Ok(copy) => return Ok(Some(copy)),
                Err(error) => self.pass_over(error)?,
            }
        }
        Ok(None)
    }

    pub(super) async fn plan(&self, topic: &Arc<Topic>) -> Result<TopicPlan> {
        let reads = topic.numbered_partitions().map(|(number, _)| self.stored(topic, number).boxed());
        let stored = all(reads.collect()).await?;
        let manifests = stored.iter().map(|partition| &partition.manifest);
        // The outlines wait for no uploads, so they may have newer groups.
        let groups = QueueGroups::of(manifests.chain(stored.iter().map(|partition| &partition.outline)))?;
        let partitions = stored.into_iter().map(|partition| self.partition(topic, &groups, partition).boxed());
        Ok(TopicPlan::new(topic, all(partitions.collect()).await?, &self.clock))
    }

    async fn stored(&self, topic: &Topic, partition: PartitionId) -> Result<Stored> {
        let folder = self.tier.folder(TopicPartition { topic: topic.home(), partition });
        let tiered = self.unless_damaged(folder.newest_manifest().await)?;
        let copy = if topic.settings.is_copied() {
            self.unless_damaged(whole_copy(folder.clone().of_copy()).await)?
        } else {
            None
        };
        let outline = self.outlines.get(&TopicPartition { topic: topic.id, partition }).cloned().unwrap_or_default();
        let known_term = tiered.iter().chain(&copy).map(|manifest| manifest.term).fold(outline.term, u64::max);
        let is_copy = copy.is_some();
        // A topic that has left the bucket no longer updates its manifests.
        let is_current = |manifest: &Manifest| topic.settings.tiering().is_some() || manifest.catalog.end().is_some();
        let manifest = copy.or(tiered.filter(is_current)).unwrap_or_else(|| outline.clone());
        Ok(Stored { folder, manifest, is_copy, outline, known_term })
    }

    async fn partition(&self, topic: &Topic, groups: &QueueGroups, stored: Stored) -> Result<PartitionPlan> {
        let Stored { folder, manifest, is_copy, outline, known_term } = stored;
        let records = restored::records(&manifest);
        let earlier = topic.origin.as_ref().map(|origin| origin.continued_at).unwrap_or_default();
        let known = records.end.max(manifest.committed).max(outline.committed);
        let continues_at = known.max(earlier).saturating_add(self.skip);
        let mut copied = Catalog::default();
        let mut tiered = manifest.catalog.clone();
        if is_copy {
            copied.spans =
                std::mem::take(&mut tiered).spans.into_iter().filter(|span| span.end > records.start).collect();
        }
        let queues = restored::continued_queues(&manifest, &outline, groups, continues_at, self.role_of(topic))?;
        let (index, state) = restored::state(&manifest, &tiered, queues)?;
        let mut missing = folder.lost(&tiered, records.start).await?;
        missing
            .extend(without_gaps(OffsetRange::new(records.end, known), [&manifest.gaps[..], &outline.gaps].concat()));
        Ok(PartitionPlan {
            records,
            newest: manifest.catalog.spans.iter().map(|span| span.newest).max().filter(|_| !records.is_empty()),
            missing,
            known_term,
            seed: Seed { index, state, end: records.end, continues_at, made: self.clock.now(), copied },
        })
    }

    fn role_of(&self, topic: &Topic) -> Role {
        if self.is_of_deleted_topic {
            return Role::Deleted;
        }
        if topic.as_copy().is_some() { Role::Copy } else { Role::Open }
    }

    fn unless_damaged(&self, manifest: Result<Option<Manifest>, TierError>) -> Result<Option<Manifest>> {
        manifest.or_else(|error| self.pass_over(error.into()).map(|()| None))
    }
}

/// Returns the manifest of a compacted partition's copy, whose objects must all exist: without one, no replica would start.
async fn whole_copy(folder: Folder) -> Result<Option<Manifest>, TierError> {
    let mut lost = None;
    while let Some(manifest) = folder.newest_manifest().await? {
        let names = folder.names().await?;
        let Some(span) = manifest.catalog.spans.iter().find(|span| !names.contains(&span.name)) else {
            return Ok(Some(manifest));
        };
        // A leader that still runs may have replaced it.
        if lost.replace(span.name) == Some(span.name) {
            return Err(TierError::Damaged {
                key: folder.key(span.name).to_string(),
                reason: "it is missing".to_owned(),
            });
        }
    }
    Ok(None)
}

/// Returns the parts of a range that lie in no gap.
fn without_gaps(mut rest: OffsetRange, mut gaps: Vec<(Offset, Offset)>) -> Vec<OffsetRange> {
    gaps.sort_unstable();
    let mut parts = Vec::new();
    for (start, end) in gaps {
        parts.push(OffsetRange::new(rest.start, start.min(rest.end)));
        rest = OffsetRange::new(rest.start.max(end), rest.end);
    }
    parts.into_iter().chain([rest]).filter(|part| !part.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gap_of_an_earlier_restore_is_not_missing() {
        let at = |offset| Offset::new(offset).unwrap();
        let range = |start, end| OffsetRange::new(at(start), at(end));
        let gaps = Vec::from([(20, 30), (1, 3), (20, 30)].map(|(start, end)| (at(start), at(end))));
        assert_eq!(without_gaps(range(10, 35), gaps.clone()), [range(10, 20), range(30, 35)]);
        assert_eq!(without_gaps(range(20, 30), gaps), []);
    }
}
