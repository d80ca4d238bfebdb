//! Builds a new cluster from a bucket.
//!
//! Only its first node is prepared: it gets a new identity, and a metadata log that begins with the stored image. The nodes
//! then form a cluster as usual, which places the topics.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use futures_util::FutureExt;
use highwater_groups::consumer::GroupsImage;
use highwater_metadata::{MetadataImage, MetadataRecord, Topic};
use highwater_storage::disk::Disk;
use highwater_storage::{DataDir, DataDirOptions, Identity, OpenError};
use highwater_tier::{Manifest, Tier, topic_prefix};
use highwater_types::{ClusterId, LogIndex, NodeId, NodeUuid, PartitionId, Timestamp, TopicPartition, wire};

use super::copies::{self, StateCopy};
use super::plan::{PartitionPlan, Source, TopicPlan, all, term_after};
use super::seed::Seed;
use super::{RestoreError, Result};
use crate::clock::Clock;
use crate::controller::METADATA_LOG;
use crate::recover::skip_producer_ids;

/// What a cluster is restored from, and to.
#[derive(Clone, Debug)]
pub struct RestoreOptions {
    /// The bucket.
    pub tier: Tier,
    /// The disk of the first node.
    pub disk: Arc<dyn Disk>,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// The number of nodes that will form the cluster.
    pub nodes: usize,
    /// The most replicas of one node.
    pub replicas_per_node_max: usize,
    /// The length of the gap after the highest known offset of each partition.
    pub skip: u64,
    /// Set to use an older copy in place of a damaged one, or to do without it.
    pub skips_damaged: bool,
    pub clock: Clock,
}

/// What comes back of a cluster.
#[derive(Debug)]
pub struct ClusterPlan {
    pub image: MetadataImage,
    /// The time at which that was stored.
    pub stored_at: Timestamp,
    /// Its topics, including the internal one.
    pub topics: Vec<TopicPlan>,
    /// The number of its consumer groups.
    pub groups: usize,
    /// The damaged objects that are passed over.
    pub damaged: Vec<String>,
    /// The directories of topics that the metadata does not know.
    pub unknown: Vec<String>,
    term: u64,
}

impl RestoreOptions {
    /// Returns what would come back, and changes nothing. Like [`RestoreOptions::restore`], it blocks for the disk.
    ///
    /// # Errors
    /// When the bucket has no usable cluster, or the data directory is not new.
    pub async fn plan(&self) -> Result<ClusterPlan> {
        match self.open_data(DataDirOptions { may_create: false, ..DataDirOptions::default() }) {
            Err(OpenError::NotThere(_)) => {}
            opened => drop(self.check_new(opened?)?),
        }
        self.read().await
    }

    /// Takes the bucket from its cluster, and prepares the data directory. Returns what comes back.
    ///
    /// # Errors
    /// As [`RestoreOptions::plan`], or when the bucket or the disk cannot be written.
    pub async fn restore(&self) -> Result<ClusterPlan> {
        // The old cluster keeps its bucket unless the restore can succeed.
        self.plan().await?;
        let (data, bucket) = (self.check_new(self.open_data(DataDirOptions::default())?)?, self.tier.bucket());
        if !data.has_room_for_new_logs() {
            return Err(RestoreError::FullDirectory(self.data_dir.clone()));
        }
        let (cluster, uuid) = (ClusterId::new(self.clock.unique_id()), NodeUuid::new(self.clock.unique_id()));
        // An interrupted restore may have written one.
        let identity = data.identity().unwrap_or(Identity { cluster, node: NodeId::new(1), uuid });
        bucket.take_over(identity.cluster).await?;
        // It may have run until now.
        let plan = self.read().await?;
        all(plan.topics.iter().map(|topic| topic.store_seeds(bucket).boxed()).collect()).await?;
        let state = plan.new_image().to_bytes();
        // If the new cluster is lost before its first copy, the next restore still skips its offsets and producer ids.
        let copy = StateCopy { term: plan.term, taken: plan.stored_at, state: state.clone() };
        copy.store(bucket, copies::METADATA).await?;
        let voters = Vec::from_iter((1..).map(NodeId::new).take(self.nodes));
        data.begin_restore()?;
        data.set_identity(identity)?;
        Seed { state, ..Seed::default() }.write(&data, METADATA_LOG, plan.term, identity.node, &voters)?;
        data.end_restore()?;
        data.flusher().stop();
        Ok(plan)
    }

    fn open_data(&self, options: DataDirOptions) -> Result<DataDir, OpenError> {
        DataDir::open(Arc::clone(&self.disk), &self.data_dir, DataDirOptions { starts_flusher: false, ..options })
    }

    fn check_new(&self, data: DataDir) -> Result<DataDir> {
        if data.identity().is_some() && !data.is_restoring()? {
            Err(RestoreError::NotEmpty(self.data_dir.clone()))
        } else {
            Ok(data)
        }
    }

    async fn read(&self) -> Result<ClusterPlan> {
        let (tier, clock, damaged) = (self.tier.clone(), self.clock.clone(), self.skips_damaged.then(Mutex::default));
        let mut source =
            Source { tier, clock, skip: self.skip, is_of_deleted_topic: false, damaged, outlines: BTreeMap::new() };
        let copy = source.newest_copy(copies::METADATA).await?;
        let copy = copy.ok_or_else(|| RestoreError::NoCluster(self.tier.bucket().to_string()))?;
        let image = MetadataImage::from_bytes(&copy.state)?;
        self.check_room(&image)?;
        source.read_outlines().await?;
        let (internal, others): (Vec<_>, Vec<_>) = image.topics().partition(|topic| topic.is_internal());
        let (mut topics, mut groups) = (Vec::new(), 0);
        for topic in internal {
            let (plan, count) = source.plan_coordinators(topic, &image).await?;
            topics.push(plan);
            groups += count;
        }
        topics.extend(all(others.into_iter().map(|topic| source.plan(topic).boxed()).collect()).await?);
        let mut unknown = self.tier.bucket().directories("topics").await?;
        let known = image.topics().chain(image.remains().map(|remains| &remains.topic));
        let known: BTreeSet<String> = known.map(|topic| topic_prefix(topic.home())).collect();
        unknown.retain(|directory| !known.contains(directory));
        let damaged = source.damaged.and_then(|damaged| damaged.into_inner().ok()).unwrap_or_default();
        Ok(ClusterPlan {
            image,
            stored_at: copy.taken,
            topics,
            groups,
            damaged,
            unknown,
            term: term_after(copy.term, &self.clock),
        })
    }

    fn check_room(&self, image: &MetadataImage) -> Result<()> {
        let of_topic = |topic: &Arc<Topic>| topic.partitions.len() * self.nodes.min(topic.replicas as usize);
        let each = image.topics().map(of_topic).sum::<usize>().div_ceil(self.nodes.max(1));
        if each > self.replicas_per_node_max { Err(RestoreError::TooManyReplicas(each)) } else { Ok(()) }
    }
}

impl ClusterPlan {
    fn new_image(&self) -> MetadataImage {
        let mut image = self.image.unformed();
        image.replay(&skip_producer_ids(&self.image));
        for TopicPlan { topic, origin, .. } in &self.topics {
            image.replay(&MetadataRecord::TopicCreated(Topic {
                origin: Some(Arc::new(origin.clone())),
                ..Topic::clone(topic)
            }));
        }
        image
    }
}

impl Source {
    async fn read_outlines(&mut self) -> Result<()> {
        for directory in self.tier.bucket().directories(copies::NODES).await? {
            let Some(copy) = self.newest_copy(&directory).await? else { continue };
            for (id, outline) in wire::decode_entry::<(TopicPartition, Manifest)>(copies::FORMAT, &copy.state)? {
                let (best, outline) = (self.outlines.entry(id).or_default(), Manifest { taken: copy.taken, ..outline });
                if (outline.committed, outline.term, outline.taken) > (best.committed, best.term, best.taken) {
                    *best = outline;
                }
            }
        }
        Ok(())
    }

    /// Also returns the number of groups. Notes their offsets, so that no partition continues below one of them.
    async fn plan_coordinators(&mut self, topic: &Arc<Topic>, image: &MetadataImage) -> Result<(TopicPlan, usize)> {
        let (mut partitions, mut count) = (Vec::new(), 0);
        for partition in (0..topic.partition_count()).map(PartitionId::new) {
            let copy = self.newest_copy(&copies::of_coordinator(TopicPartition { topic: topic.id, partition })).await?;
            let groups =
                copy.as_ref().map(|copy| GroupsImage::from_bytes(&copy.state)).transpose()?.unwrap_or_default();
            let groups = groups.restored(|topic| image.topic_by_id(topic).is_some(), self.clock.now());
            for (at, committed) in groups.groups().flat_map(|(_, group)| group.offsets.iter()) {
                let known = &mut self.outlines.entry(at).or_default().committed;
                // A client may commit any number.
                if committed.offset <= known.saturating_add(self.skip.max(super::SKIPPED_OFFSETS)) {
                    *known = committed.offset.max(*known);
                }
            }
            count += groups.len();
            let seed =
                Seed { index: groups.revision().map_or(0, LogIndex::get), state: groups.to_bytes(), ..Seed::default() };
            partitions.push(PartitionPlan {
                known_term: copy.map_or(0, |copy| copy.term),
                seed,
                ..PartitionPlan::default()
            });
        }
        Ok((TopicPlan::new(topic, partitions, &self.clock), count))
    }
}
