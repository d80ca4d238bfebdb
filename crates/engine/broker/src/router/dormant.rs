//! The partitions whose logs are closed until their next use (`docs/adr/191`), and what is known about them meanwhile.
//!
//! A lookup of one partition counts as a use: it keeps the partition open, or has it opened. A visit to all partitions does
//! not, and sees the summary of a dormant one.
//!
//! Invariant: a dormant partition has no other replica, so this node leads it, and its summary cannot become outdated.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use highwater_proto::internal::v1::ReplicaDescription;
use highwater_tier::Manifest;
use highwater_types::{Term, TopicPartition, Watermarks};
use tokio::sync::Notify;

use super::{PartitionTable, Router};
use crate::cluster_description::PartitionCounts;
use crate::decisions::SharedImage;
use crate::partition::PartitionHandle;
use crate::queues::QueueTotals;

/// The longest time for which a request waits until a log is open. It then gets a retryable error.
const WAKE_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(crate) struct Dormant {
    /// The last term in which this node has led the partition.
    pub(crate) term: Term,
    /// See [`PartitionHandle::led_since`].
    pub(crate) led_since: Term,
    /// `None` if its log has not been open since the node started.
    pub(crate) summary: Option<Arc<PartitionSummary>>,
    /// The size of the files of such a log, which is measured within the first seconds after the start.
    pub(crate) unopened_bytes: u64,
}

impl Dormant {
    pub(crate) fn size_bytes(&self) -> u64 {
        self.summary.as_ref().map_or(self.unopened_bytes, |summary| summary.counts.size_bytes)
    }
}

/// The state of a partition when its log was closed. Its queue groups had no unfinished messages.
#[derive(Debug)]
pub struct PartitionSummary {
    pub watermarks: Watermarks,
    pub queues: Vec<QueueTotals>,
    pub counts: PartitionCounts,
    pub(crate) description: ReplicaDescription,
    /// Only on a node with a bucket.
    pub(crate) outline: Option<Box<Manifest>>,
    pub(crate) has_sealed_segments: bool,
}

impl PartitionSummary {
    pub const fn term(&self) -> Term {
        Term::new(self.description.term)
    }

    pub fn has_group(&self, group: &str) -> bool {
        self.queues.iter().any(|queue| queue.group.as_str() == group)
    }
}

/// A partition with records on this node.
#[derive(Clone, Debug)]
pub enum Held {
    Open(PartitionHandle),
    Dormant(Arc<PartitionSummary>),
}

/// The dormant partitions that somebody has asked for. Cheap to clone; clones share state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wanted {
    partitions: SharedImage<BTreeSet<TopicPartition>>,
    added: Arc<Notify>,
}

impl Wanted {
    pub(super) fn add(&self, id: TopicPartition) {
        self.partitions.lock().insert(id);
        self.added.notify_one();
    }

    pub(crate) fn take(&self) -> BTreeSet<TopicPartition> {
        std::mem::take(&mut self.partitions.lock())
    }

    pub(crate) async fn until_added(&self) {
        self.added.notified().await;
    }
}

impl Router {
    /// Has the log of a dormant partition opened, and waits for that. Writers call it, so that none of their batches is
    /// refused while a later one is stored.
    pub async fn wake(&self, id: TopicPartition) {
        if self.partitions.borrow().wake(id) {
            Box::pin(self.until_awake(id)).await;
        }
    }

    /// Does the same for those of some partitions that have no summary yet.
    pub(crate) async fn wake_unknown(&self, ids: impl Iterator<Item = TopicPartition>) {
        let mut unknown = Vec::new();
        {
            let table = self.partitions.borrow();
            unknown.extend(ids.filter(|id| table.dormant.get(id).is_some_and(|it| it.summary.is_none())));
            unknown.retain(|id| table.wake(*id));
        }
        for id in unknown {
            self.until_awake(id).await;
        }
    }

    async fn until_awake(&self, id: TopicPartition) {
        let mut table = self.partitions.clone();
        let is_awake = |table: &PartitionTable| !table.dormant.contains_key(&id);
        let _or_the_lookup_fails = tokio::time::timeout(WAKE_TIMEOUT, table.wait_for(is_awake)).await;
    }

    pub fn dormant_count(&self) -> usize {
        self.partitions.borrow().dormant.len()
    }

    /// Returns whether some partition has not been open since the node started.
    pub(crate) fn has_unknown(&self) -> bool {
        self.partitions.borrow().dormant.values().any(|dormant| dormant.summary.is_none())
    }

    /// Returns the sizes of all dormant partitions.
    pub(crate) fn dormant_sizes(&self) -> Vec<(TopicPartition, u64)> {
        self.partitions.borrow().dormant.iter().map(|(id, dormant)| (*id, dormant.size_bytes())).collect()
    }

    /// Returns the term in which this node has last led a partition, if that is dormant.
    pub fn dormant_term(&self, id: TopicPartition) -> Option<Term> {
        self.partitions.borrow().dormant.get(&id).map(|dormant| dormant.term)
    }

    /// Returns the dormant partitions that may have sealed segments.
    pub(crate) fn dormant_with_sealed_segments(&self) -> Vec<TopicPartition> {
        let table = self.partitions.borrow();
        let may_have = |dormant: &Dormant| dormant.summary.as_ref().is_none_or(|summary| summary.has_sealed_segments);
        table.dormant.iter().filter(|(_, dormant)| may_have(dormant)).map(|(id, _)| *id).collect()
    }

    /// Returns a partition for a regular check, which must not keep it open.
    pub fn held_partition(&self, id: TopicPartition) -> Option<Held> {
        let table = self.partitions.borrow();
        match table.open.get(&id) {
            Some(open) => open.partition().cloned().map(Held::Open),
            None => table.dormant.get(&id)?.summary.clone().map(Held::Dormant),
        }
    }

    /// Returns all partitions with records on this node, sorted by id.
    pub fn held_partitions(&self) -> Vec<(TopicPartition, Held)> {
        self.held_partitions_where(|_| true)
    }

    /// Returns those of them that this node leads. It is the only replica of a dormant one.
    pub(crate) fn led_partitions(&self) -> Vec<(TopicPartition, Held)> {
        self.held_partitions_where(|handle| handle.leadership().serves_writes)
    }

    fn held_partitions_where(&self, is_wanted: impl Fn(&PartitionHandle) -> bool) -> Vec<(TopicPartition, Held)> {
        let table = self.partitions.borrow();
        let open = table.open.iter().filter_map(|(id, open)| Some((*id, open.partition()?)));
        let open = open.filter(|(_, handle)| is_wanted(handle)).map(|(id, handle)| (id, Held::Open(handle.clone())));
        let dormant = table.summaries().map(|(id, summary)| (id, Held::Dormant(Arc::clone(summary))));
        let mut held: Vec<_> = open.chain(dormant).collect();
        drop(table);
        held.sort_unstable_by_key(|(id, _)| *id);
        held
    }
}

impl Held {
    /// Returns the handle, unless the partition is dormant.
    pub fn open(self) -> Option<PartitionHandle> {
        match self {
            Self::Open(handle) => Some(handle),
            Self::Dormant(_) => None,
        }
    }

    pub fn watermarks(&self) -> Watermarks {
        match self {
            Self::Open(handle) => handle.watermarks(),
            Self::Dormant(summary) => summary.watermarks,
        }
    }

    /// Returns the size of its entries on disk.
    pub fn size_bytes(&self) -> u64 {
        match self {
            Self::Open(handle) => handle.size_bytes(),
            Self::Dormant(summary) => summary.counts.size_bytes,
        }
    }
}
