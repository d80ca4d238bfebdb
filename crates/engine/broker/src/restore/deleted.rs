//! Deleted topics: uploads their last records, restores them, and removes their objects after the grace period.
//!
//! Invariant: objects are removed only when the metadata, and its copy in the bucket, say that the topic has expired.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::FutureExt;
use highwater_bucket::Bucket;
use highwater_metadata::{Command, CommandError, MetadataImage, Remains, RemainsCommand, Topic};
use highwater_tier::{Tier, TierError, topic_prefix};
use highwater_types::{Timestamp, TopicName, TopicPartition};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::plan::{Source, TopicPlan};
use super::{Result, SKIPPED_OFFSETS, UploadedUntil};
use crate::clock::Clock;
use crate::controller::{ControllerError, ControllerHandle};
use crate::partition::{Offload, PartitionHandle, Progress};

/// The time for the last uploads of deleted topics.
const LAST_UPLOADS_TIMEOUT: Duration = Duration::from_secs(5);
/// The most deleted topics that are kept; beyond it the oldest expire early.
const KEPT_MAX: usize = 10_000;

/// The deleted topics whose records are still in the bucket. Cheap to clone.
#[derive(Clone, Debug)]
pub struct DeletedTopics {
    pub(crate) tier: Option<Tier>,
    pub(crate) controller: ControllerHandle,
    pub(crate) clock: Clock,
}

impl DeletedTopics {
    fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.controller.image().borrow())
    }

    /// Returns those that can be restored, the last deleted one first, each with the end of its grace period.
    pub fn list(&self) -> Vec<(Remains, Timestamp)> {
        let Some(tier) = &self.tier else { return Vec::new() };
        let (image, grace_ms) =
            (self.image(), u64::try_from(tier.bucket().options().grace.as_millis()).unwrap_or(u64::MAX));
        let kept = image.remains().filter(|remains| !remains.is_expired);
        let mut kept: Vec<_> = kept.map(|remains| (remains.clone(), remains.deleted_at.plus_ms(grace_ms))).collect();
        kept.sort_by_key(|(remains, _)| std::cmp::Reverse(remains.deleted_at));
        kept
    }

    /// Restores one under a name, and returns how far it came back. Its partitions open afterwards.
    ///
    /// # Errors
    /// When the name is taken, the topic has expired, or the bucket or the controller fails.
    pub async fn restore(&self, remains: &Remains, name: TopicName, skips_damaged: bool) -> Result<TopicPlan> {
        let (tier, clock) = (self.tier.clone().ok_or(TierError::NoBucket)?, self.clock.clone());
        if self.image().topic(&name).is_some() {
            return Err(ControllerError::from(CommandError::TopicExists { name }).into());
        }
        let age = Duration::from_millis(clock.now().ms_since(remains.deleted_at));
        tokio::time::sleep(LAST_UPLOADS_TIMEOUT.saturating_sub(age)).await;
        let damaged = skips_damaged.then(Mutex::default);
        let source = Source {
            tier,
            clock,
            skip: SKIPPED_OFFSETS,
            is_of_deleted_topic: true,
            damaged,
            outlines: BTreeMap::new(),
        };
        let plan = source.plan(&remains.topic).await?;
        plan.store_seeds(source.tier.bucket()).await?;
        let command = RemainsCommand::Restore { name, origin: plan.origin.clone() };
        let topic = self.controller.change_topic(Command::Remains { topic: remains.topic.id, command }).await?;
        Ok(TopicPlan { topic, ..plan })
    }

    /// Ends grace periods, and removes the objects of the topics that have expired in the `stored` image.
    pub(super) async fn remove_expired(&self, bucket: &Bucket, stored: &MetadataImage) -> Result<()> {
        let submit = |topic, command| self.controller.submit_here(Command::Remains { topic, command });
        for (place, (remains, kept_until)) in self.list().into_iter().enumerate() {
            if kept_until <= self.clock.trusted() || place >= KEPT_MAX {
                submit(remains.topic.id, RemainsCommand::Expire).await?;
            }
        }
        for Remains { topic, is_expired, .. } in Vec::from_iter(stored.remains()) {
            if *is_expired && self.image().remains_of(topic.id).is_some() {
                bucket.delete_all(&topic_prefix(topic.home())).await?;
                submit(topic.id, RemainsCommand::Forget).await?;
            }
        }
        Ok(())
    }
}

/// The records of a deleted topic's partition that the bucket may lack.
#[derive(Debug)]
pub(crate) struct LastRecords {
    topic: Arc<Topic>,
    handle: PartitionHandle,
    deadline: Instant,
}

impl LastRecords {
    /// Returns `None` unless this node leads the partition and its topic can be restored.
    pub(crate) fn of(
        image: &MetadataImage,
        id: TopicPartition,
        handle: &PartitionHandle,
        clock: &Clock,
    ) -> Option<Self> {
        let remains = image.remains_of(id.topic).filter(|remains| !remains.is_expired && handle.leads())?;
        let deadline = clock.instant() + LAST_UPLOADS_TIMEOUT;
        Some(Self { topic: Arc::clone(&remains.topic), handle: handle.clone(), deadline })
    }

    /// Uploads them when it has one of the `turns`, with bytes from `memory`.
    pub(crate) async fn upload(self, turns: &Semaphore, memory: &Semaphore) {
        let given = Offload {
            settings: &self.topic.settings,
            metadata: None,
            may_delete: false,
            uploaded_until: UploadedUntil::default(),
            memory,
            progress: &mut Progress::default(),
        };
        let upload = async {
            let _turn = turns.acquire().await;
            self.handle.scope().run(self.handle.offload_last(given)).await
        };
        let reason = match tokio::time::timeout_at(self.deadline, upload.boxed()).await {
            Ok(Some(Ok(()))) => return,
            Ok(Some(Err(error))) => error.to_string(),
            Ok(None) => "the upload has panicked".to_owned(),
            Err(_) => "the bucket is too slow".to_owned(),
        };
        let partition = self.handle.replica().group();
        tracing::warn!(partition, reason, "a restore of the deleted topic may lack its last records");
    }
}
