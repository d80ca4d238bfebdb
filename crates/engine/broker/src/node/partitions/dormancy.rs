//! Closes the logs of unused partitions while the node has many, and opens them at their next use (`docs/adr/191`).
//!
//! Nothing about that is stored. A start leaves such logs closed and then opens them one after another, to learn which of
//! them have work.
//!
//! Invariant: a partition becomes dormant only while nothing has a handle to it, and in one change of the table.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, stream};
use highwater_metadata::{MetadataImage, Topic};
use highwater_storage::LogState;
use highwater_types::{Timestamp, TopicPartition};
use tokio::time::Instant;

use super::{CONCURRENT_MAX, Partitions};
use crate::cluster_description::PartitionCounts;
use crate::decisions::SharedImage;
use crate::node::desired_partitions::{DesiredPartition, desired_partition, desired_partitions};
use crate::node::error::StartError;
use crate::node::local_replicas::description_of;
use crate::node::replica_generation;
use crate::partition::log_key;
use crate::queues::QueueTotals;
use crate::raft::term_of_vote;
use crate::router::{Dormant, Open, PartitionSummary};
use crate::runtime::blocking;

/// The pause between two batches of logs that are opened or closed without a request.
const STEP_PAUSE: Duration = Duration::from_millis(100);
/// The size of a batch that is opened. Closing takes larger ones, so that it keeps up.
const OPENED_PER_STEP: usize = 50;
/// The number of unopened logs whose size is measured in one step. The shares of the disk and the planner need it early.
const MEASURED_PER_STEP: usize = 1_000;
/// The longest time for which a partition with records stays dormant. A consumer group that has kept them may be gone.
const VISIT_MS_MAX: u64 = 24 * 3_600_000;

/// Set while the last maintenance of a partition that can be dormant has left nothing to do. Clones share state.
#[derive(Clone, Debug, Default)]
pub(in crate::node) struct SettledMark(SharedImage<Option<(Arc<Topic>, LogState)>>);

impl SettledMark {
    /// Takes the topic and the state of the log on which a maintenance was based; no topic if it has left work.
    pub(in crate::node) fn set(&self, id: TopicPartition, topic: Option<Arc<Topic>>, state: LogState) {
        *self.0.lock() = topic.filter(|topic| can_be_dormant(topic, id)).map(|topic| (topic, state));
    }
}

/// The other topics have tasks that visit them regularly, or lose records in a power loss and have to report that.
fn can_be_dormant(topic: &Topic, id: TopicPartition) -> bool {
    let settings = &topic.settings;
    topic.partition(id.partition).is_some_and(|held| held.replicas.len() == 1 && !held.is_moving())
        && !topic.is_internal()
        && topic.origin.is_none()
        && topic.read_only_reason().is_none()
        && settings.tiering().is_none()
        && !settings.is_copied()
        && settings.compaction().is_none()
        && settings.stream_name().is_none()
        && settings.deferred_sync().is_none()
}

/// The work on dormant partitions that no request asks for.
#[derive(Debug, Default)]
pub(super) struct Dormancy {
    /// Those that have records, on which the settings of their topics act.
    with_records: BTreeMap<TopicPartition, Visit>,
    to_open: BTreeSet<TopicPartition>,
    to_measure: Vec<TopicPartition>,
    to_close: Vec<TopicPartition>,
    next_search: Option<Instant>,
    next_batch: Option<Instant>,
}

/// When a dormant partition has to be maintained again: at a time, or when its topic has other settings than these.
#[derive(Debug)]
struct Visit {
    at: Timestamp,
    topic: Arc<Topic>,
}

impl Partitions {
    /// Leaves logs closed at the start of a node that has too many.
    pub(super) async fn postpone_opening(&self, image: &MetadataImage) -> Result<(), StartError> {
        if image.replica_count(self.spec.node) <= self.spec.open_max {
            return Ok(());
        }
        let logs = self.logs().await?;
        let mut dormant = BTreeMap::new();
        for (id, partition) in desired_partitions(image, self.spec.node) {
            let key = partition.key();
            if can_be_dormant(&partition.topic, id)
                && logs.contains(&key)
                && replica_generation::is_prepared(&self.spec.data, &partition, self.spec.node)
                && let Some(Ok(term)) = self.spec.data.votes().get(key).map(term_of_vote)
            {
                dormant.insert(id, Dormant { term, led_since: term, summary: None, unopened_bytes: 0 });
            }
        }
        tracing::info!(
            partitions = dormant.len(),
            "logs are opened at their first use, and the others in the background"
        );
        self.dormancy.lock().to_measure = dormant.keys().copied().collect();
        self.dormancy.lock().to_open = dormant.keys().copied().collect();
        self.spec.table.send_modify(|table| table.dormant.extend(dormant));
        Ok(())
    }

    /// Forgets the dormant partitions that no longer belong on this node.
    pub(super) fn forget_moved_dormant(&self, desired: &BTreeMap<TopicPartition, DesiredPartition>) {
        let table = self.spec.table.borrow();
        let gone: Vec<_> = table.dormant.keys().copied().filter(|id| !desired.contains_key(id)).collect();
        drop(table);
        self.forget_dormant(&gone);
    }

    pub(super) fn forget_dormant(&self, ids: &[TopicPartition]) {
        self.spec.table.send_if_modified(|table| ids.iter().filter_map(|id| table.dormant.remove(id)).count() > 0);
        let mut dormancy = self.dormancy.lock();
        for id in ids {
            dormancy.with_records.remove(id);
            dormancy.to_open.remove(id);
        }
    }

    /// Removes those from some partitions that are dormant and can stay so.
    pub(super) fn leave_dormant(&self, to_open: &mut BTreeMap<TopicPartition, DesiredPartition>) {
        let table = self.spec.table.borrow();
        let dormancy = self.dormancy.lock();
        to_open.retain(|id, DesiredPartition { topic, .. }| {
            let has_new_settings = dormancy.with_records.get(id).is_some_and(|it| it.topic.settings != topic.settings);
            !table.dormant.contains_key(id) || !can_be_dormant(topic, *id) || has_new_settings
        });
    }

    /// Returns the time until [`Self::tend_dormant`] has work that no request announces.
    pub(super) fn next_dormancy_step(&self) -> Option<Duration> {
        let is_over_limit = self.running().len() > self.spec.open_max;
        let dormancy = self.dormancy.lock();
        let has_batch = !dormancy.to_open.is_empty() || !dormancy.to_close.is_empty();
        let due = if has_batch {
            dormancy.next_batch
        } else if is_over_limit || !dormancy.with_records.is_empty() {
            dormancy.next_search
        } else {
            None
        };
        due.map(|due| due.saturating_duration_since(self.spec.clock.instant()))
    }

    /// Opens the partitions that were asked for, and takes the next step of the other work if it is due.
    pub(super) async fn tend_dormant(&self, image: &MetadataImage) -> Option<StartError> {
        let now = self.spec.clock.instant();
        let mut to_open = self.spec.table.borrow().wanted.take();
        let mut to_close = Vec::new();
        let mut to_measure = Vec::new();
        if self.dormancy.lock().next_search.is_none_or(|due| due <= now) {
            self.search_for_work(now);
        }
        {
            let mut dormancy = self.dormancy.lock();
            if dormancy.next_batch.is_none_or(|due| due <= now) {
                dormancy.next_batch = Some(now + STEP_PAUSE);
                to_close = std::iter::from_fn(|| dormancy.to_close.pop()).take(2 * OPENED_PER_STEP).collect();
                to_measure = std::iter::from_fn(|| dormancy.to_measure.pop()).take(MEASURED_PER_STEP).collect();
                to_open.extend(std::iter::from_fn(|| dormancy.to_open.pop_first()).take(OPENED_PER_STEP));
            }
        }
        to_open.retain(|id| self.spec.table.borrow().dormant.contains_key(id));
        let desired = to_open.into_iter().filter_map(|id| Some((id, desired_partition(image, self.spec.node, id)?)));
        let failed = self.open_all(desired.collect()).await;
        stream::iter(to_close).for_each_concurrent(CONCURRENT_MAX, |id| self.close_if_unused(id, image)).await;
        if !to_measure.is_empty() {
            self.measure_unopened(to_measure).await;
        }
        failed
    }

    async fn measure_unopened(&self, ids: Vec<TopicPartition>) {
        let data = Arc::clone(&self.spec.data);
        let size_of = move |id| Some((id, data.disk().used_bytes(&data.log_path(log_key(id)))?));
        let sizes: Vec<_> = blocking(|| ids.into_iter().filter_map(size_of).collect()).await.unwrap_or_default();
        self.spec.table.send_modify(|table| {
            for (id, bytes) in sizes {
                table.dormant.entry(id).and_modify(|dormant| dormant.unopened_bytes = bytes);
            }
        });
    }

    /// Finds the partitions that have not been used since the last search, and the dormant ones that need maintenance.
    fn search_for_work(&self, now: Instant) {
        let unused = self.longest_unused();
        let wall = self.spec.clock.now();
        let gate = &self.spec.gate;
        let lacks_space = |id: &TopicPartition| gate.refuses_some() && gate.check_topic(id.topic).is_err();
        let dormancy = &mut *self.dormancy.lock();
        let due = dormancy.with_records.extract_if(.., |id, visit| visit.at <= wall || lacks_space(id));
        dormancy.to_open.extend(due.map(|(id, _)| id));
        dormancy.to_close = unused;
        dormancy.next_search = Some(now + self.spec.maintenance_pause);
    }

    /// Returns as many of them as the node has too many open partitions, beginning with those that have waited longest.
    fn longest_unused(&self) -> Vec<TopicPartition> {
        let mut running = self.running();
        let excess = running.len().saturating_sub(self.spec.open_max);
        if excess == 0 {
            return Vec::new();
        }
        let table = self.spec.table.borrow();
        let mut unused = Vec::new();
        for (id, running) in running.iter_mut() {
            let Some((topic, _)) = running.settled.0.lock().clone() else { continue };
            let Some(handle) = table.open.get(id).and_then(Open::partition) else { continue };
            let was_used = handle.take_use() || handle.is_in_use();
            running.unused_searches = if was_used { 0 } else { running.unused_searches.saturating_add(1) };
            if !was_used && handle.scope().call(|| handle.needs_attention(&topic.settings)) == Some(false) {
                unused.push((Reverse(running.unused_searches), *id));
            }
        }
        unused.sort_unstable();
        unused.into_iter().take(excess).map(|(_, id)| id).collect()
    }

    async fn close_if_unused(&self, id: TopicPartition, image: &MetadataImage) {
        let Some(topic) = image.topic_by_id(id.topic).filter(|topic| can_be_dormant(topic, id)) else { return };
        let Some(handle) = self.spec.table.borrow().open.get(&id).and_then(Open::partition).cloned() else { return };
        let led_since = handle.led_since();
        let needed_at = handle.scope().call(|| handle.needed_for_retention(&topic.settings)).flatten();
        let now = self.spec.clock.now();
        if blocking(move || handle.measure_disk()).await.is_err() {
            return;
        }
        let settled = self.running().get(&id).and_then(|running| running.settled.0.lock().clone());
        let Some((_, state)) = settled.filter(|(maintained, _)| maintained.settings == topic.settings) else { return };
        let mut has_records = false;
        let is_dormant = self.spec.table.send_if_modified(|table| {
            let Some(summary) = table.open.get(&id).and_then(|open| self.summary_if_unused(id, open, topic, state))
            else {
                return false;
            };
            has_records = !summary.counts.held.is_empty();
            table.open.remove(&id);
            let term = summary.term();
            table.dormant.insert(id, Dormant { term, led_since, summary: Some(Arc::new(summary)), unopened_bytes: 0 });
            true
        });
        if !is_dormant {
            return;
        }
        if has_records {
            let at = needed_at.unwrap_or(Timestamp::MAX).min(now.plus_ms(VISIT_MS_MAX));
            self.dormancy.lock().with_records.insert(id, Visit { at, topic: Arc::clone(topic) });
        }
        self.close(id).await;
        self.spec.data.forget_closed_log(log_key(id));
        tracing::debug!(log = %log_key(id), "closed the log of an unused partition");
    }

    /// Returns `None` if the partition is in use or has work, or if its log has changed since its maintenance.
    fn summary_if_unused(
        &self,
        id: TopicPartition,
        open: &Open,
        topic: &Topic,
        maintained: LogState,
    ) -> Option<PartitionSummary> {
        let handle = open.partition()?;
        let summarize = || {
            if handle.is_in_use() || handle.log().state() != maintained || handle.needs_attention(&topic.settings) {
                return None;
            }
            Some(PartitionSummary {
                watermarks: handle.watermarks(),
                queues: handle.queues().image().queues().map(|(group, queue)| QueueTotals::of(group, queue)).collect(),
                counts: PartitionCounts::of_unused(handle),
                description: description_of(id, open),
                outline: self.tier().map(|_| Box::new(handle.outline())),
                has_sealed_segments: handle.log().last_sealed().is_some(),
            })
        };
        handle.scope().call(summarize).flatten()
    }
}
