//! The partitions that a client reads in one request after another, so that requests and answers name only changes.
//!
//! Never: limits its own size or lifetime, which the front that keeps it does.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use highwater_api_core::Rejection;
use tokio::time::Instant;

use super::Partitions;
use super::partition::Partition;
use crate::{FetchPartition, FetchTopic, Fetched, LogService};

/// The interval at which idle partitions are checked for a new start of the log. Their client is at the end of the log,
/// so this only keeps the offset that it reports up to date.
const LOG_START_INTERVAL: Duration = Duration::from_secs(1);

/// The partitions of a series of fetches. It grants nothing: permissions are checked again
/// when another login uses it.
#[derive(Default)]
pub struct FetchSession {
    pub partitions: Partitions,
    indexes: BTreeMap<(Arc<FetchTopic>, i32), usize>,
    /// The indexes of partitions that have left.
    free: Vec<usize>,
    log_starts_checked_at: Option<Instant>,
}

/// The result for a partition of a session.
#[derive(Debug)]
pub struct FetchedPartition {
    /// The topic, as the client has named it.
    pub topic: Arc<FetchTopic>,
    pub partition: i32,
    /// What was read.
    pub result: Result<Fetched, Rejection>,
}

impl FetchSession {
    /// Adds partitions of a topic, or replaces what is wanted of them.
    pub fn set(&mut self, topic: &FetchTopic, partitions: &[FetchPartition]) {
        let topic = Arc::new(topic.clone());
        let all = &mut self.partitions;
        for wanted in partitions {
            let index = *self.indexes.entry((Arc::clone(&topic), wanted.partition)).or_insert_with(|| {
                self.free.pop().unwrap_or_else(|| {
                    all.all.push(None);
                    all.all.len() - 1
                })
            });
            if let Some(place) = all.all.get_mut(index) {
                place.get_or_insert_with(|| Partition::new(Arc::clone(&topic), *wanted)).change(*wanted);
            }
            all.make_due(index);
        }
    }

    /// Removes those of these partitions that are in the session.
    pub fn forget(&mut self, topic: &FetchTopic, partitions: &[i32]) {
        let topic = Arc::new(topic.clone());
        for index in partitions.iter().filter_map(|partition| self.indexes.remove(&(Arc::clone(&topic), *partition))) {
            if let Some(place) = self.partitions.all.get_mut(index) {
                *place = None;
            }
            self.free.push(index);
        }
    }

    /// Returns whether the session has no partitions.
    pub fn is_empty(&self) -> bool {
        self.indexes.is_empty()
    }

    /// Returns the number of partitions for which the session holds memory: the most that it has had.
    pub const fn capacity(&self) -> usize {
        self.partitions.all.len()
    }

    /// Has the partitions read whose logs have a new start, unless that was checked recently.
    pub fn check_log_starts(&mut self, now: Instant) {
        if self.log_starts_checked_at.is_some_and(|at| now < at + LOG_START_INTERVAL) {
            return;
        }
        self.log_starts_checked_at = Some(now);
        self.partitions.make_due_if(Partition::has_new_log_start);
    }

    /// Ends a request. Returns the results that tell the client something, sorted by topic and partition.
    pub fn take_changes(&mut self, service: &LogService) -> Vec<FetchedPartition> {
        let all = &mut self.partitions;
        all.arm();
        (all.bytes, all.downloads, all.is_urgent) = (0, 0, false);
        let mut changes = Vec::new();
        let mut served = Vec::new();
        for index in std::mem::take(&mut all.read) {
            let Some(partition) = all.get(index) else { continue };
            let is_idle = partition.is_idle();
            let has_records = partition.bytes() > 0;
            if let Some(result) = partition.deliver(service) {
                let topic = Arc::clone(&partition.topic);
                changes.push(FetchedPartition { topic, partition: partition.wanted.partition, result });
            }
            if has_records {
                served.push(index);
            } else if !is_idle {
                all.make_due(index);
            }
        }
        // The next request begins with the partitions for which this answer had no room.
        for index in served {
            all.make_due(index);
        }
        changes.sort_unstable_by(|one, other| (&one.topic, one.partition).cmp(&(&other.topic, other.partition)));
        changes
    }
}
