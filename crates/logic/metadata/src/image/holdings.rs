//! The numbers of replicas and of preferred leaders on each node, so that placing a topic need not visit all others.

use std::collections::BTreeMap;
use std::sync::Arc;

use highwater_types::{NodeId, UserName};

use super::MetadataImage;
use crate::topic::Topic;

/// The share of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Held {
    pub(crate) replicas: usize,
    pub(crate) leaders: usize,
}

/// The nodes that hold a replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Holdings {
    nodes: Arc<BTreeMap<NodeId, Held>>,
    /// The replicas that the topics are to have on all nodes, including those that are not placed yet.
    pub(crate) wanted: usize,
}

impl MetadataImage {
    /// Returns the replicas of the topics that a user has created.
    pub(crate) fn holdings_of(&self, user: &UserName) -> Holdings {
        self.user_holdings.get(user).cloned().unwrap_or_default()
    }

    /// Returns the replicas that count against the same share as those of a topic, which need not be in this image.
    pub(crate) fn holdings_with(&self, topic: &Topic) -> Holdings {
        if let Some(user) = &topic.creator {
            return self.holdings_of(user);
        }
        let mut alone = Holdings::default();
        self.topic_by_id(topic.id).into_iter().for_each(|topic| alone.add(topic));
        alone
    }

    pub(super) fn count_holdings(&mut self, topic: &Topic, count: fn(&mut Holdings, &Topic)) {
        count(&mut self.holdings, topic);
        let Some(user) = &topic.creator else { return };
        let mut of_user = self.holdings_with(topic);
        count(&mut of_user, topic);
        match of_user.wanted {
            0 => drop(self.user_holdings.remove_mut(user)),
            _ => self.user_holdings.insert_mut(Arc::clone(user), of_user),
        }
    }
}

impl Holdings {
    pub(crate) fn of(&self, node: NodeId) -> Held {
        self.nodes.get(&node).copied().unwrap_or_default()
    }

    pub(super) fn add(&mut self, topic: &Topic) {
        self.count(topic, usize::saturating_add);
    }

    pub(crate) fn remove(&mut self, topic: &Topic) {
        self.count(topic, usize::saturating_sub);
    }

    fn count(&mut self, topic: &Topic, step: fn(usize, usize) -> usize) {
        self.wanted = step(self.wanted, topic.replica_counts().map(|count| count as usize).sum());
        let nodes = Arc::make_mut(&mut self.nodes);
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
