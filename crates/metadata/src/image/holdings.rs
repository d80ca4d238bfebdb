//! The numbers of replicas and of preferred leaders on each node, so that placing a topic need not visit all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::NodeId;

use crate::topic::Topic;

/// The share of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) replicas: usize,
    pub(crate) leaders: usize,
}

/// The nodes that hold a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings(Arc<BTreeMap<NodeId, Held>>);

impl Holdings {
    pub(crate) fn of(&self, node: NodeId) -> Held {
        self.0.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn add(&mut self, topic: &Topic) {
        self.count(topic, usize::saturating_add);
    }

    pub(crate) fn remove(&mut self, topic: &Topic) {
        self.count(topic, usize::saturating_sub);
    }

    fn count(&mut self, topic: &Topic, step: fn(usize, usize) -> usize) {
        let nodes = Arc::make_mut(&mut self.0);
        for assignment in &topic.partitions {
            for node in assignment.replicas.iter().copied().chain(assignment.added()) {
                let held = nodes.entry(node).or_default();
                held.replicas = step(held.replicas, 1);
                held.leaders = step(held.leaders, usize::from(assignment.preferred_leader() == Some(node)));
            }
        }
        nodes.retain(|_, held| held.replicas > 0);
    }
}
