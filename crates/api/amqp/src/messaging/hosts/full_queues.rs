//! Reports the queues in memory that miss messages because they are full, in the log and in the cluster's health.

use std::collections::BTreeMap;
use std::sync::Mutex;

use highwater_api_core::locked;
use highwater_routing::topology::QueueId;

use crate::AmqpService;

/// The most queues that health names for a node.
const NAMED_MAX: usize = 10;

/// The reports of this node.
#[derive(Debug, Default)]
pub(in crate::messaging) struct FullQueues(Mutex<BTreeMap<QueueId, String>>);

/// A queue is reported for as long as this exists.
pub(super) struct FullQueue {
    service: AmqpService,
    id: QueueId,
    name: String,
    /// The number of messages that it has not taken.
    pub(super) missed: u64,
}

impl FullQueue {
    pub(super) fn new(service: AmqpService, id: QueueId, name: String, reason: &str) -> Self {
        tracing::warn!(reason, "a queue in memory misses new messages");
        let full = Self { service, id, name, missed: 0 };
        full.report(Some(format!("{} is full, and misses new messages", full.name)));
        full
    }

    fn report(&self, text: Option<String>) {
        let mut all = locked(&self.service.state().messaging.full_queues.0);
        all.remove(&self.id);
        all.extend(text.map(|text| (self.id, text)));
        self.service.cluster_description.set_full_queues(all.values().take(NAMED_MAX).cloned().collect());
    }
}

impl Drop for FullQueue {
    fn drop(&mut self) {
        tracing::info!(queue = self.name, missed = self.missed, "a queue in memory has room again, or is gone");
        self.report(None);
    }
}
