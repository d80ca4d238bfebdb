//! The problems that a node finds by itself, and reports by their kind and a text.

use highwater_metadata::Assignment;
use highwater_storage::LogKey;
use highwater_types::{NodeId, TopicPartition};

use super::{Checks, Severity, log_key};
use crate::coordinator;

const STOPPED_ADVICE: &str = "report the error in the node's log, and restart the node; if the partition stops \
    again, upgrade, or give up its data with `highwater topic delete` (docs/operate/recovery.md, \"A partition has stopped\")";
const STOPPED_COORDINATOR_ADVICE: &str = "report the error in the node's log, and restart the node; if the partition stops \
    again, upgrade. It cannot be deleted, so until then give its groups and transactional ids other names, and watch the \
    disks (docs/operate/recovery.md, \"A group coordinator has stopped\")";

/// A kind of problem that a node reports about itself.
#[derive(Debug)]
pub(crate) struct NodeProblem {
    pub(crate) kind: &'static str,
    severity: Severity,
    advice: &'static str,
}

impl NodeProblem {
    pub(crate) const BUCKET_FAILING: Self = Self {
        kind: "bucket-failing",
        severity: Severity::Critical,
        advice: "correct the cause; the node retries, and records stay on the disks until they are uploaded",
    };
    pub(crate) const BUCKET_SLOW: Self = Self {
        kind: "bucket-slow",
        severity: Severity::Warning,
        advice: "check the bucket's server and the network; uploads and readers of old records wait, producers do not",
    };
    pub(crate) const BUCKET_VERSIONED: Self = Self {
        kind: "bucket-versioned",
        severity: Severity::Warning,
        advice: "add a lifecycle rule that expires noncurrent versions, and then set bucket.versions_expire = true \
                 (docs/operate/tiered-storage.md, \"Versioning and Object Lock\")",
    };
    pub(crate) const OBJECT_DAMAGED: Self = Self {
        kind: "object-damaged",
        severity: Severity::Critical,
        advice: "find out what changes the bucket, such as a lifecycle rule; readers cannot pass this object",
    };
    pub(crate) const SEGMENT_DAMAGED: Self = Self {
        kind: "segment-damaged",
        severity: Severity::Critical,
        advice: "check the disk, and start the nodes that are down; the node retries the repair, and replicas that \
                 lack the entry wait for it (docs/operate/recovery.md, \"The background check\")",
    };
    pub(crate) const ONLY_COPY_DAMAGED: Self = Self {
        kind: "only-copy-damaged",
        severity: Severity::Critical,
        advice: "check the disk; stop the node and run `highwater recover logs`, which shows what would be lost",
    };
    pub(crate) const EXPIRED_DAMAGED: Self = Self {
        kind: "expired-segment-damaged",
        severity: Severity::Warning,
        advice: "check the disk; nothing is lost that retention would keep",
    };
    pub(crate) const CLOCK_WRONG: Self = Self {
        kind: "clock-wrong",
        severity: Severity::Warning,
        advice: "compare the clocks of all nodes, and correct the wrong ones; a node trusts a jump after a minute, or after \
                 an hour if it leads more than five minutes ahead (docs/concepts/guarantees.md)",
    };
    pub(crate) const DISK_SHARE: Self = Self {
        kind: "disk-share-used",
        severity: Severity::Critical,
        advice: "add disk space, delete its topics, or shorten their retention; other topics still take records (docs/reference/budgets.md)",
    };
    pub(crate) const MEMORY_QUEUE_FULL: Self = Self {
        kind: "memory-queue-full",
        severity: Severity::Warning,
        advice: "consume, purge or delete the queue, or make it durable; other queues still get their messages (docs/protocols/rabbitmq.md)",
    };
    pub(crate) const PARTITION_NOT_OPENED: Self = Self {
        kind: "partition-not-opened",
        severity: Severity::Warning,
        advice: "correct the cause; the node retries every few seconds",
    };
    pub(crate) const REPLICA_STOPPED: Self =
        Self { kind: "replica-stopped", severity: Severity::Critical, advice: STOPPED_ADVICE };
    /// Stands for the kinds of newer versions.
    const OTHER: Self = Self { kind: "node-problem", severity: Severity::Warning, advice: "check the log of the node" };

    const ALL: &[Self] = &[
        Self::BUCKET_FAILING,
        Self::BUCKET_SLOW,
        Self::BUCKET_VERSIONED,
        Self::OBJECT_DAMAGED,
        Self::SEGMENT_DAMAGED,
        Self::ONLY_COPY_DAMAGED,
        Self::EXPIRED_DAMAGED,
        Self::CLOCK_WRONG,
        Self::DISK_SHARE,
        Self::MEMORY_QUEUE_FULL,
        Self::PARTITION_NOT_OPENED,
        Self::REPLICA_STOPPED,
    ];
}

/// Returns whether a partition has no majority without its `stopped` replicas, so that waiting for a leader is useless.
pub(crate) fn has_stopped_for_good(assignment: &Assignment, stopped: usize) -> bool {
    2 * stopped >= assignment.replicas.len()
}

impl Checks<'_> {
    /// Returns the nodes on which the replica of a partition has stopped.
    pub(super) fn stopped_on(&self, key: LogKey) -> &[NodeId] {
        self.stopped.get(key.to_bytes().as_slice()).map_or(&[], Vec::as_slice)
    }

    /// Returns what to do about the stopped partition whose log has this key.
    pub(super) fn advice_for_stopped(&self, key: &[u8]) -> &'static str {
        let is_coordinator = coordinator::topic(self.image).is_some_and(|groups| {
            let mut ids =
                groups.numbered_partitions().map(|(partition, _)| TopicPartition { topic: groups.id, partition });
            ids.any(|id| log_key(id).to_bytes() == key)
        });
        if is_coordinator { STOPPED_COORDINATOR_ADVICE } else { STOPPED_ADVICE }
    }

    pub(super) fn reported(&mut self, node: NodeId) {
        for problem in self.reports.get(&node).into_iter().flat_map(|report| &report.problems) {
            let known = NodeProblem::ALL.iter().find(|known| known.kind == problem.kind).unwrap_or(&NodeProblem::OTHER);
            let key = &problem.stopped_key;
            let advice = if key.is_empty() { known.advice } else { self.advice_for_stopped(key) };
            self.note(known.severity, known.kind, format!("node {node}: {}", problem.text), advice);
        }
    }
}
