//! The findings of this node about the queues that it leads: those that cannot deliver, and those that keep a log on disk.
//!
//! Never: wakes a queue group, or runs between two requests for health.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::join_all;
use highwater_groups::queue::{GroupId, Queue, Supply};
use highwater_metadata::QueueRetention;
use highwater_proto::internal::v1::QueueFinding;
use highwater_proto::internal::v1::queue_finding::Cause;
use highwater_types::{OffsetRange, TopicPartition};
use tokio::time::timeout;

use super::{ClusterDescription, TRANSACTION_OVERDUE_MS};
use crate::decisions::SharedImage;
use crate::partition::{PartitionHandle, SlowestConsumer};
use crate::queues::{Activity, QueueError};

/// The size from which the part of a log that a group keeps is reported.
const KEPT_BYTES_MIN: u64 = 32 << 20;
/// The same while the partition refuses records for lack of space.
const KEPT_ON_FULL_DISK_BYTES_MIN: u64 = 1 << 20;
/// The part of the time for its answer in which a node waits for the coordinators.
const COORDINATORS_TIMEOUT: Duration = Duration::from_millis(600);
/// The most findings in the report of a node, which bounds its size.
const FINDINGS_MAX: usize = 10_000;
/// The most characters of the reason of a pause in a finding.
const REASON_CHARS_MAX: usize = 100;

/// The queues in the memory of this node, by their ids.
pub(super) type MemoryQueues = SharedImage<BTreeMap<[u8; 16], Activity>>;

/// Includes a queue in memory in the findings until it is dropped.
#[derive(Debug)]
#[must_use = "the queue is watched only while this is kept"]
pub struct WatchedQueue(MemoryQueues, [u8; 16]);

impl Drop for WatchedQueue {
    fn drop(&mut self) {
        self.0.lock().remove(&self.1);
    }
}

impl ClusterDescription {
    /// Has the stalls of a queue reported that has no partition.
    pub fn watch_queue(&self, id: [u8; 16], activity: Activity) -> WatchedQueue {
        self.memory_queues.lock().insert(id, activity);
        WatchedQueue(self.memory_queues.clone(), id)
    }

    pub(super) async fn queue_findings(&self) -> Vec<QueueFinding> {
        let (image, mut findings) = (self.router.image(), Vec::new());
        let mut led = self.router.open_partitions_where(|_, handle| handle.leadership().serves_writes);
        findings.extend(led.iter().filter_map(|(id, handle)| handle.scope().call(|| stalls(*id, handle))).flatten());
        for (id, activity) in self.memory_queues.lock().iter() {
            let of_queue = |stall| QueueFinding { id: Bytes::copy_from_slice(id), ..finding(&stall) };
            findings.extend(activity.stalls().into_iter().map(of_queue));
        }
        let follows_queues =
            |topic| image.topic_by_id(topic).is_some_and(|it| it.settings.retention_queues() != QueueRetention::None);
        led.retain(|(id, handle)| {
            let waits_for_groups = follows_queues(id.topic) || handle.owning_group().is_some() || handle.is_held_back();
            waits_for_groups && handle.size_bytes() >= reported_bytes_min(handle)
        });
        if !led.is_empty() {
            let slowest = join_all(led.iter().map(|(_, handle)| slowest_consumer(handle))).await;
            let find = move || {
                let both = led.iter().zip(slowest);
                let found = both.filter_map(|((id, handle), slowest)| {
                    handle.scope().call(|| holders(*id, handle, slowest.as_ref()))
                });
                found.flatten().collect::<Vec<_>>()
            };
            findings.extend(self.ask_disk(find).await.unwrap_or_default());
        }
        findings.sort_by_key(|finding| finding.cause);
        findings.truncate(FINDINGS_MAX);
        findings
    }
}

fn finding((group, cause, lasted): &(GroupId, Cause, Duration)) -> QueueFinding {
    QueueFinding { group: group.to_string(), cause: (*cause).into(), seconds: lasted.as_secs(), ..Default::default() }
}

fn in_partition(id: TopicPartition, finding: QueueFinding) -> QueueFinding {
    QueueFinding { id: Bytes::copy_from_slice(&id.topic.to_bytes()), partition: Some(id.partition.get()), ..finding }
}

fn stalls(id: TopicPartition, handle: &PartitionHandle) -> Vec<QueueFinding> {
    let activity = handle.queues().activity();
    let with_messages = |stall: (GroupId, Cause, Duration)| {
        let (image, (group, ..)) = (handle.queues().image(), &stall);
        let queue = image.queue(group)?;
        let reason = reason_of_stall(handle, queue);
        has_waiting_messages(handle, group, queue).then(|| in_partition(id, QueueFinding { reason, ..finding(&stall) }))
    };
    activity.stalls().into_iter().filter_map(with_messages).chain(behind_transaction(id, handle)).collect()
}

fn reason_of_stall(handle: &PartitionHandle, queue: &Queue) -> String {
    if let Some(pause) = queue.pause() {
        return pause.reason.as_str().chars().take(REASON_CHARS_MAX).collect();
    }
    match handle.memory().supply(queue.config().creator) {
        Supply::Exhausted => QueueError::NoQueueMemory.to_string(),
        Supply::Enough | Supply::Short => String::new(),
    }
}

/// The offsets that are not scanned may hold nothing but dead messages and markers, so this goes by the counts.
fn has_waiting_messages(handle: &PartitionHandle, group: &GroupId, queue: &Queue) -> bool {
    let taken = handle.queues().activity().load(group).map_or(0, |load| load.delayed + load.leased);
    handle.open_messages(queue) > taken as u64
}

/// Returns the queue groups whose workers have got everything before an open transaction.
fn behind_transaction(id: TopicPartition, handle: &PartitionHandle) -> Vec<QueueFinding> {
    let open_ms = handle.oldest_transaction().map_or(0, |open| open.open_ms);
    if open_ms < TRANSACTION_OVERDUE_MS || handle.last_stable() >= handle.watermarks().committed {
        return Vec::new();
    }
    let open_for = Duration::from_millis(open_ms);
    let (image, activity) = (handle.queues().image(), handle.queues().activity());
    let waits = |(group, queue): &(&GroupId, &Queue)| {
        !queue.config().reads_uncommitted()
            && activity.is_attended(group)
            && !has_waiting_messages(handle, group, queue)
    };
    let found = |(group, _): (&GroupId, _)| in_partition(id, finding(&(group.clone(), Cause::Transaction, open_for)));
    image.queues().filter(waits).map(found).collect()
}

/// Returns the slowest consumer group of a partition that has waited for one, unless the coordinators are late.
async fn slowest_consumer(handle: &PartitionHandle) -> Option<SlowestConsumer> {
    timeout(COORDINATORS_TIMEOUT, handle.holding_consumer()).await.ok()?
}

fn reported_bytes_min(handle: &PartitionHandle) -> u64 {
    if handle.replica().check_room().is_ok() { KEPT_BYTES_MIN } else { KEPT_ON_FULL_DISK_BYTES_MIN }
}

/// Returns the groups for which much of a log stays on disk. May wait for the disk.
fn holders(id: TopicPartition, handle: &PartitionHandle, slowest: Option<&SlowestConsumer>) -> Vec<QueueFinding> {
    let keeping = |group: &str, cause: Cause, offsets: OffsetRange| {
        let kept_bytes = handle.log().bytes_within(offsets);
        in_partition(
            id,
            QueueFinding { group: group.to_owned(), cause: cause.into(), kept_bytes, ..Default::default() },
        )
    };
    let end = handle.last_stable();
    let mut found = Vec::new();
    if let Some(slowest) = slowest {
        found.push(keeping(&slowest.group, Cause::Unread, OffsetRange::new(slowest.offset.min(end), end)));
    }
    if handle.replica().check_room().is_ok() {
        found.extend(idle_groups(id, handle));
    } else {
        for (group, queue) in handle.queues().image().queues() {
            found.push(keeping(group.as_str(), Cause::DiskFull, OffsetRange::new(queue.first_in_log().min(end), end)));
        }
    }
    found.retain(|finding| finding.kept_bytes >= reported_bytes_min(handle));
    found
}

/// Returns the queue groups without workers, each with the size of what it keeps and another one has finished.
fn idle_groups(id: TopicPartition, handle: &PartitionHandle) -> Vec<QueueFinding> {
    let image = handle.queues().image();
    let counted: Vec<_> = image.queues().map(|(group, queue)| (group, queue, handle.open_messages(queue))).collect();
    let fewest = counted.iter().map(|(.., open)| *open).min().unwrap_or(0);
    let idle = |(group, queue, open): (&GroupId, &Queue, u64)| {
        if open == fewest || handle.queues().activity().is_attended(group) {
            return None;
        }
        let bytes = handle.log().bytes_within(OffsetRange::new(queue.first_in_log(), handle.last_stable()));
        let kept_bytes = bytes / open * (open - fewest);
        let found = QueueFinding { kept_bytes, ..finding(&(group.clone(), Cause::Idle, Duration::ZERO)) };
        Some(in_partition(id, found))
    };
    counted.into_iter().filter_map(idle).collect()
}
