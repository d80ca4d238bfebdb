//! The end of the queues in this node's memory whose connection has closed, or that an earlier start of the node held.
//!
//! A connection deletes its queues when it closes. A sweep deletes what that has missed: the controller may have been away,
//! or a declaration still on its way. The controller itself deletes the queues of a node that it fences or removes.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use highwater_api_core::locked;
use highwater_routing::topology::{ConnectionId, Home, Queue, QueueId, Request};
use highwater_runtime::clock::Clock;

use crate::{Result, TopologyService};

/// The pause between two sweeps.
const SWEEP_PAUSE: Duration = Duration::from_secs(1);
/// The most queues that one command deletes.
const DELETED_MAX: usize = 1_000;
/// The longest wait for the controller to fence a node that has failed, or to unfence one that has returned.
const FENCING_TIMEOUT: Duration = Duration::from_secs(6);
/// The pause between two checks whether a node can be reached again.
const CHECK_PAUSE: Duration = Duration::from_millis(50);

/// The connections of this start of the node.
#[derive(Debug)]
pub(crate) struct Owners {
    incarnation: u64,
    next_number: AtomicU64,
    /// Those that have declared an exclusive queue and are still open.
    open: Mutex<BTreeSet<ConnectionId>>,
}

impl Owners {
    pub(crate) fn new(clock: &Clock) -> Self {
        let (high, low) = clock.unique_id().as_u64_pair();
        Self { incarnation: high ^ low, next_number: AtomicU64::new(1), open: Mutex::default() }
    }

    fn open(&self) -> MutexGuard<'_, BTreeSet<ConnectionId>> {
        locked(&self.open)
    }
}

impl TopologyService {
    /// Returns the number that tells this start of the node from all others.
    pub fn incarnation(&self) -> u64 {
        self.state().queue_owners.incarnation
    }

    pub fn new_connection_id(&self) -> ConnectionId {
        let number = self.state().queue_owners.next_number.fetch_add(1, Ordering::Relaxed);
        ConnectionId { node: self.router.node(), incarnation: self.incarnation(), number }
    }

    /// Deletes a queue, if it exists, without a check of permissions.
    pub async fn drop_queue(&self, id: QueueId) -> Result<()> {
        self.drop_queues(&[id]).await
    }

    /// Deletes the exclusive queues of a connection that has closed. If that fails, the sweep repeats it.
    pub async fn drop_queues_of(&self, connection: ConnectionId) {
        if self.state().queue_owners.open().remove(&connection) {
            let ids = self.router.image().topology().exclusive_queues(connection).map(|queue| queue.id).collect();
            self.try_to_drop(ids).await;
        }
    }

    pub async fn sweep_queues(self) {
        loop {
            self.try_to_drop(self.orphans()).await;
            tokio::time::sleep(SWEEP_PAUSE).await;
        }
    }

    /// Frees the name of a queue for a client that has reconnected sooner than the sweep or the controller deletes it.
    pub async fn drop_if_orphaned(&self, vhost: &str, name: &str) -> Result<()> {
        match self.router.image().topology().queue(vhost, name) {
            Some(queue) if self.is_orphaned(queue) => self.drop_queue(queue.id).await,
            Some(queue) => {
                let _undecided = tokio::time::timeout(FENCING_TIMEOUT, self.until_reached_or_gone(queue)).await;
                Ok(())
            }
            None => Ok(()),
        }
    }

    async fn until_reached_or_gone(&self, queue: &Queue) {
        let Home::Memory { node, .. } = queue.home else { return };
        let exists = || self.router.image().topology().queue_by_id(queue.id).is_some();
        while node != self.router.node() && !self.peers.is_connected(node) && exists() {
            tokio::time::sleep(CHECK_PAUSE).await;
        }
    }

    /// Prepares this node for a queue that is about to be declared in its memory.
    pub(crate) async fn prepare_home(&self, queue: &Queue) {
        self.state().queue_owners.open().extend(queue.owner);
        if let Home::Memory { node, .. } = queue.home {
            let unfenced = self.router.until(|image| image.member(node).is_none_or(|member| !member.is_fenced));
            // The controller refuses the queue if the node is still fenced.
            let _still_fenced = tokio::time::timeout(FENCING_TIMEOUT, unfenced).await;
        }
    }

    fn orphans(&self) -> Vec<QueueId> {
        let image = self.router.image();
        let queues = image.topology().memory_queues(self.router.node());
        queues.filter(|queue| self.is_orphaned(queue)).map(|queue| queue.id).collect()
    }

    fn is_orphaned(&self, queue: &Queue) -> bool {
        let Home::Memory { node, incarnation } = queue.home else { return false };
        let is_closed = |owner| !self.state().queue_owners.open().contains(&owner);
        node == self.router.node() && (incarnation != self.incarnation() || queue.owner.is_some_and(is_closed))
    }

    async fn try_to_drop(&self, ids: Vec<QueueId>) {
        if let Err(error) = self.drop_queues(&ids).await {
            tracing::debug!(%error, "the queues of closed connections are not deleted yet; trying again soon");
        }
    }

    async fn drop_queues(&self, ids: &[QueueId]) -> Result<()> {
        for ids in ids.chunks(DELETED_MAX) {
            self.commit_topology(Request::DeleteQueues { ids: ids.to_vec() }).await?;
        }
        Ok(())
    }
}
