//! The replicas of this node that have stopped because their logic failed (`docs/adr/174`).
//!
//! Invariant: such a replica is not opened again until the node restarts, or the partition has left this node.

use std::collections::BTreeSet;

use highwater_types::TopicPartition;

use super::{RouteError, Router};
use crate::decisions::SharedImage;
use crate::runtime::PanicScope;

pub(crate) type StoppedReplicas = SharedImage<BTreeSet<TopicPartition>>;

impl Router {
    /// Returns the scope for work on a partition, in which a panic stops the replica on this node. If none is open, the
    /// panic ends only that work.
    pub fn scope_of(&self, id: TopicPartition) -> PanicScope {
        self.partitions.borrow().open.get(&id).map(|open| open.replica().scope().clone()).unwrap_or_default()
    }

    /// Returns the partitions whose replicas on this node have stopped.
    pub fn stopped_partitions(&self) -> BTreeSet<TopicPartition> {
        self.stopped.lock().clone()
    }

    /// Returns the error for the clients of a partition if its replica on this node has stopped.
    pub fn stopped_error(&self, id: TopicPartition) -> Option<RouteError> {
        if !self.stopped.lock().contains(&id) {
            return None;
        }
        let image = self.image();
        let replicas = &image.assignment(id)?.replicas;
        // Each stopped replica names the next one, so that a client reaches all of them.
        let later = replicas.iter().skip_while(|node| **node != self.node);
        let mut others = later.chain(replicas).copied().filter(|node| *node != self.node);
        let instead = others.find(|node| image.is_available(*node));
        let topic = image.topic_by_id(id.topic)?.name.clone();
        Some(RouteError::Stopped { topic, partition: id.partition, node: self.node, instead })
    }
}
