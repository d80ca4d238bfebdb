//! Takes replicas that have failed out of service, while the node continues.

use std::sync::Arc;

use highwater_storage::DataDir;
use highwater_types::TopicPartition;
use tokio::sync::watch;

use crate::node::error::GroupName;
use crate::partition::log_key;
use crate::router::StoppedReplicas;

/// Cheap to clone; clones share state.
#[derive(Clone, Debug)]
pub(in crate::node) struct Withdrawals {
    pub(super) data: Arc<DataDir>,
    /// The partitions that are to be closed. Those that are not `stopped` are then opened again.
    pub(super) to_close: watch::Sender<Vec<TopicPartition>>,
    pub(super) stopped: StoppedReplicas,
}

impl Withdrawals {
    /// Has a partition opened with a new log if its log is marked to be set aside, and returns whether it is.
    pub(in crate::node) fn reopen_if_damaged(&self, id: TopicPartition) -> bool {
        let is_marked = self.data.is_marked_damaged(log_key(id));
        self.to_close.send_modify(|ids| ids.extend(is_marked.then_some(id)));
        is_marked
    }

    /// Keeps a partition closed because its logic has failed, which it would do again with the same data.
    pub(in crate::node) fn stop(&self, id: TopicPartition, name: &GroupName, reason: &str) {
        if self.stopped.lock().insert(id) {
            tracing::error!(
                partition = %name,
                reason,
                "the replica has stopped because of a bug, and its data is kept; 'highwater cluster health' says what to do"
            );
        }
        self.to_close.send_modify(|ids| ids.push(id));
    }
}
