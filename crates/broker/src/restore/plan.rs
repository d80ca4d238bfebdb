//! Finds in the bucket how far the partitions of a topic come back, and makes their seeds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use highwater_bucket::Bucket;
use highwater_metadata::{Origin, Topic};
use highwater_tier::{Manifest, Tier, TierError};
use highwater_types::{Offset, OffsetRange, PartitionId, Timestamp, TopicPartition};

use super::copies::{StateCopy, get_sealed, keys};
use super::seed::Seed;
use super::{CONCURRENT_MAX, RestoreError, Result};
use crate::clock::Clock;
use crate::partition::restored;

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
    pub(super) known_term: u64,
    pub(super) seed: Seed,
}

impl PartitionPlan {
    /// Returns the offset of its first new record.
    #[must_use]
    pub const fn continues_at(&self) -> Offset {
        self.seed.continues_at
    }
}

/// How far a topic comes back.
#[derive(Clone, Debug)]
pub struct TopicPlan {
    /// The topic.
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

/// Reads what a restore is based on.
#[derive(Debug)]
pub(super) struct Source {
    pub(super) tier: Tier,
    pub(super) clock: Clock,
    pub(super) skip: u64,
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
        let partitions = topic.numbered_partitions().map(|(number, _)| self.partition(topic, number).boxed()).collect();
        Ok(TopicPlan::new(topic, all(partitions).await?, &self.clock))
    }

    async fn partition(&self, topic: &Topic, partition: PartitionId) -> Result<PartitionPlan> {
        let stored = self.tier.folder(TopicPartition { topic: topic.home(), partition }).newest_manifest().await;
        let stored = stored.or_else(|error| self.pass_over(error.into()).map(|()| None))?;
        let outline = self.outlines.get(&TopicPartition { topic: topic.id, partition }).cloned().unwrap_or_default();
        // A topic that has left the bucket no longer updates its manifests.
        let is_current = |manifest: &&Manifest| topic.settings.tiering().is_some() || manifest.catalog.end().is_some();
        let manifest = stored.as_ref().filter(is_current).unwrap_or(&outline);
        let records = restored::records(manifest);
        let earlier = topic.origin.as_ref().map(|origin| origin.continued_at).unwrap_or_default();
        let known = records.end.max(manifest.committed).max(outline.committed).max(earlier);
        let continues_at = known.saturating_add(self.skip);
        let (index, state) = restored::state(manifest, continues_at)?;
        Ok(PartitionPlan {
            records,
            newest: manifest.catalog.spans.iter().map(|span| span.newest).max().filter(|_| !records.is_empty()),
            known_term: outline.term.max(stored.as_ref().map_or(0, |stored| stored.term)),
            seed: Seed { index, state, end: records.end, continues_at, made: self.clock.now() },
        })
    }
}
