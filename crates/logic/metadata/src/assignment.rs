//! The nodes that hold a partition, and those to which it moves.
//!
//! Invariant: every node that may be a member of the partition's Raft group is in `replicas` or in `target`. A node
//! that is in neither may delete its data of the partition.

use std::collections::{BTreeMap, BTreeSet};

use highwater_types::{FeatureLevel, NodeId, message};

/// The nodes that hold one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The nodes without duplicates, the preferred leader first; never empty. While a cancelled move is undone, this
    /// includes the nodes that the move had begun to add.
    pub replicas: Vec<NodeId>,
    /// The nodes that will hold it instead, while it moves.
    pub target: Option<Vec<NodeId>>,
    /// Counts the changes, so that a late report about one move is not applied to the next.
    pub generation: u32,
    /// For each node that a move has added, the generation in which that move began. It tells the node's replica from
    /// one that the node had before. Moves that began below feature level 7 have left no entry.
    pub added_in: BTreeMap<NodeId, u32>,
    /// Set if a move has given the partition a number of replicas that it keeps in place of its topic's. From feature
    /// level 10 on.
    pub has_own_count: bool,
}

message! { Assignment { replicas = 1, target = 2, generation = 3, added_in = 4, has_own_count = 5 }.check() }

impl Assignment {
    /// Creates an assignment to these nodes, the preferred leader first.
    pub const fn new(replicas: Vec<NodeId>) -> Self {
        Self { replicas, target: None, generation: 0, added_in: BTreeMap::new(), has_own_count: false }
    }

    /// Returns the nodes that are to be the members of the partition's Raft group.
    pub fn target_replicas(&self) -> &[NodeId] {
        self.target.as_deref().unwrap_or(&self.replicas)
    }

    /// Returns the node that leads when it can.
    pub fn preferred_leader(&self) -> Option<NodeId> {
        self.target_replicas().first().copied()
    }

    /// Returns whether the node holds the partition, is to hold it, or may not delete it yet.
    pub fn holds(&self, node: NodeId) -> bool {
        self.replicas.contains(&node) || self.target_replicas().contains(&node)
    }

    /// Returns all nodes that hold the partition or are to hold it.
    pub fn holders(&self) -> BTreeSet<NodeId> {
        self.replicas.iter().chain(self.target_replicas()).copied().collect()
    }

    /// Returns whether the partition is moving.
    pub const fn is_moving(&self) -> bool {
        self.target.is_some()
    }

    /// Returns the nodes that a move adds.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        self.target_replicas().iter().copied().filter(|node| !self.replicas.contains(node))
    }

    /// Returns the generation of a node's replica; 0 if no move has added it.
    pub fn replica_generation(&self, node: NodeId) -> u32 {
        self.added_in.get(&node).copied().unwrap_or(0)
    }

    /// Returns whether the node's replica has a generation from the move in progress, which may have been cancelled.
    pub fn is_joining(&self, node: NodeId) -> bool {
        // A cancellation is the only change between the beginning and the end of a move.
        self.is_moving() && self.added_in.get(&node).is_some_and(|added| self.generation.wrapping_sub(*added) <= 1)
    }

    /// Returns whether the node has the only replica, apart from those that the move in progress may not have filled.
    pub fn is_only_source(&self, node: NodeId) -> bool {
        self.replicas.iter().copied().filter(|node| !self.is_joining(*node)).eq([node])
    }

    fn check(&self) -> Result<(), &'static str> {
        if self.replicas.is_empty() { Err("a partition has no replicas") } else { Ok(()) }
    }

    /// Returns the assignment with a move to `target`, as a cluster of this feature level may store it.
    pub(crate) fn moving_to(&self, target: Vec<NodeId>, level: FeatureLevel) -> Self {
        let mut moving = Self { target: Some(target), ..self.next() };
        if level >= FeatureLevel::SEVEN {
            let added: Vec<(NodeId, u32)> = moving.added().map(|node| (node, moving.generation)).collect();
            moving.added_in.extend(added);
        }
        moving
    }

    /// Returns the assignment after it has settled on exactly these nodes.
    pub(crate) fn settled_on(&self, replicas: Vec<NodeId>) -> Self {
        let mut next = self.next();
        next.added_in.retain(|node, _| replicas.contains(node));
        Self { replicas, target: None, ..next }
    }

    /// Returns the assignment with a move back to its original nodes. The nodes that the move had begun to add may be
    /// members by now, so they stay in `replicas` until the move back is finished.
    pub(crate) fn moving_back(&self) -> Self {
        let mut replicas = self.replicas.clone();
        replicas.extend(self.added());
        Self { replicas, target: Some(self.replicas.clone()), ..self.next() }
    }

    fn next(&self) -> Self {
        Self { generation: self.generation.wrapping_add(1), ..self.clone() }
    }
}

impl std::fmt::Display for Assignment {
    /// Formats the nodes as `1,2,3`, followed by `>2,3,4` while the partition moves.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&list(&self.replicas))?;
        self.target.as_ref().map_or(Ok(()), |target| write!(f, ">{}", list(target)))
    }
}

/// Returns the length of a list of nodes or partitions, in the type that topics count them in.
pub(crate) fn count<T>(items: &[T]) -> u32 {
    u32::try_from(items.len()).unwrap_or(u32::MAX)
}

/// Formats nodes as `1,2,3`.
pub(crate) fn list(nodes: &[NodeId]) -> String {
    nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}
