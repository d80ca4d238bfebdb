//! Placement: spreads the leaders and the replicas of a topic over nodes and racks.
//!
//! It is pure and deterministic: the same nodes, loads and seed give the same placement.
//!
//! Invariants (property-tested):
//! - the replicas of a partition are on different nodes, as many as requested; the first is the preferred leader;
//! - while no node is full and racks have equal sizes, the numbers of leaders of one topic differ by at most one
//!   between nodes, those of its replicas by at most two;
//! - no node exceeds its cap;
//! - the replicas of a partition have the best spread over racks (`racks`) that the nodes allow which answer and have
//!   room;
//! - a node that is being drained, or whose disk is filling, gets a replica only when the other nodes are too few, or in too
//!   few racks;
//! - a node with a full disk gets a replica only when the other nodes that answer are too few;
//! - a node that does not answer gets a replica only when the other nodes are too few, and a majority of a partition's
//!   replicas is always on nodes that answer, so that it can elect a leader.

use std::collections::BTreeMap;

use highwater_types::NodeId;

use crate::assignment::Assignment;
use crate::command::Context;
use crate::image::Holdings;
use crate::node::{Member, NodeState};
use crate::plan::DiskState;
use crate::racks::rack_mates;

/// A node that may get replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    pub node: NodeId,
    /// Its rack; empty when it shares none.
    pub rack: String,
    /// `true` if it answers.
    pub is_alive: bool,
    /// `true` if it is active and answers.
    pub is_ready: bool,
    /// The most replicas of all topics that it takes.
    pub replicas_max: usize,
    pub disk: DiskState,
}

impl Place {
    /// Returns a node as a place for replicas; `None` when it is leaving the cluster.
    pub fn of(member: &Member, context: &Context) -> Option<Self> {
        (member.state != NodeState::Decommissioning).then(|| Self {
            node: member.node(),
            rack: member.registration.rack.clone(),
            is_alive: !member.is_fenced,
            is_ready: member.is_ready(),
            replicas_max: member.replicas_max(&context.policy),
            disk: context.disks.get(&member.node()).copied().unwrap_or_default(),
        })
    }
}

/// The load of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Load {
    place: Place,
    /// Partitions of the placed topic whose preferred leader it is.
    topic_leaders: usize,
    /// Replicas of the placed topic.
    topic_replicas: usize,
    /// Partitions of all topics whose preferred leader it is.
    leaders: usize,
    /// Replicas of all topics.
    replicas: usize,
}

impl Load {
    /// Returns the rank of the node in the selection, the best first.
    fn rank(&self) -> impl Ord + use<> {
        (self.obstacle(), !self.place.is_ready, self.place.disk)
    }

    /// Returns what keeps the node from storing records. That is worse than a poor spread over racks.
    fn obstacle(&self) -> (bool, bool) {
        (!self.place.is_alive, self.place.disk == DiskState::Full)
    }
}

/// Places the partitions of one topic.
#[derive(Debug)]
pub struct Placement {
    nodes: BTreeMap<NodeId, Load>,
    seed: u64,
}

/// The reason that no placement is possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    #[error("{replicas} replicas require as many nodes, but the cluster has {nodes}")]
    TooFewNodes {
        /// The requested number of replicas.
        replicas: u32,
        /// The number of nodes that are not leaving.
        nodes: usize,
    },
    /// Too few nodes answer, so the partitions could not elect leaders.
    #[error(
        "a majority of the {replicas} replicas must be on live nodes, but only {alive} of {nodes} nodes are up; try \
         again when more are up"
    )]
    TooFewAlive {
        /// The requested number of replicas.
        replicas: u32,
        /// The number of nodes that answer.
        alive: usize,
        /// The number of nodes that are not leaving.
        nodes: usize,
    },
    /// The nodes do not have enough room.
    #[error(
        "the nodes have room for {placed} of the {partitions} partitions: each holds at most {per_node_max}; \
         delete topics, add nodes, or raise the limit of partitions per node"
    )]
    NodesFull {
        /// The requested number of partitions.
        partitions: u32,
        /// The number of partitions that had room.
        placed: u32,
        /// The most replicas of one node.
        per_node_max: usize,
    },
}

impl Placement {
    /// Creates a placement over these nodes.
    pub fn new(places: impl IntoIterator<Item = Place>, seed: u64) -> Self {
        let load = |place: Place| (place.node, Load { place, ..Load::default() });
        Self { nodes: places.into_iter().map(load).collect(), seed }
    }

    /// Counts all partitions of other topics at once.
    pub(crate) fn count_others(&mut self, holdings: &Holdings) {
        for (node, load) in &mut self.nodes {
            let held = holdings.of(*node);
            load.replicas += held.replicas;
            load.leaders += held.leaders;
        }
    }

    /// Counts a partition that the nodes hold already, of the placed topic (`is_own`) or of another one.
    pub fn count(&mut self, assignment: &Assignment, is_own: bool) {
        let leader = assignment.preferred_leader();
        for node in assignment.holders() {
            if let Some(load) = self.nodes.get_mut(&node) {
                let leads = usize::from(leader == Some(node));
                load.replicas += 1;
                load.leaders += leads;
                load.topic_replicas += usize::from(is_own);
                load.topic_leaders += if is_own { leads } else { 0 };
            }
        }
    }

    /// Places `partitions` more partitions of the topic with `replicas` replicas each.
    ///
    /// # Errors
    /// [`PlacementError`]; then nothing is placed.
    pub fn place(mut self, partitions: u32, replicas: u32) -> Result<Vec<Assignment>, PlacementError> {
        let nodes = self.nodes.len();
        let width = usize::try_from(replicas).unwrap_or(usize::MAX);
        if width == 0 || width > nodes {
            return Err(PlacementError::TooFewNodes { replicas, nodes });
        }
        let alive = self.nodes.values().filter(|load| load.place.is_alive).count();
        if alive <= width / 2 {
            return Err(PlacementError::TooFewAlive { replicas, alive, nodes });
        }
        let mut placed = Vec::new();
        for partition in 0..partitions {
            let Some(assignment) = self.choose(u64::from(partition), width) else {
                let per_node_max = self.nodes.values().map(|load| load.place.replicas_max).max().unwrap_or(0);
                return Err(PlacementError::NodesFull { partitions, placed: partition, per_node_max });
            };
            self.count(&assignment, true);
            placed.push(assignment);
        }
        Ok(placed)
    }

    /// Selects the nodes of one partition. The leader is the node that leads the fewest partitions of this topic; the
    /// nodes with the fewest replicas of it follow, from other racks if possible. The load of other topics breaks ties.
    /// A random number breaks the remaining ones, so that consecutive partitions do not all share one follower.
    fn choose(&self, partition: u64, width: usize) -> Option<Assignment> {
        let chance = |node: NodeId| mix(self.seed ^ mix(partition) ^ mix(node.get()).rotate_left(17));
        let mut free: Vec<(NodeId, &Load)> = self
            .nodes
            .iter()
            .filter(|(_, load)| load.replicas < load.place.replicas_max)
            .map(|(node, load)| (*node, load))
            .collect();
        let (first, load) = free.iter().copied().min_by_key(|(node, load)| {
            (load.rank(), load.topic_leaders, load.topic_replicas, load.leaders, chance(*node))
        })?;
        let mut replicas = vec![first];
        let mut racks: Vec<&str> = vec![&load.place.rack];
        let mut alive = usize::from(load.place.is_alive);
        while replicas.len() < width {
            free.retain(|(node, _)| !replicas.contains(node));
            let mates = |load: &Load| rack_mates(&load.place.rack, racks.iter().copied());
            let (next, load) = free.iter().copied().min_by_key(|(node, load)| {
                (load.obstacle(), mates(load), load.rank(), load.topic_replicas, load.replicas, chance(*node))
            })?;
            replicas.push(next);
            racks.push(&load.place.rack);
            alive += usize::from(load.place.is_alive);
        }
        (alive > width / 2).then(|| Assignment::new(replicas))
    }
}

/// Scatters a number over all 64 bits (the finaliser of SplitMix64).
fn mix(value: u64) -> u64 {
    let value = value.wrapping_add(0x9E37_79B9_7F4A_7C15);
    let value = (value ^ (value >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    value ^ (value >> 31)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn place(node: NodeId) -> Place {
        Place { node, rack: String::new(), is_alive: true, is_ready: true, replicas_max: 1_000, disk: DiskState::Roomy }
    }

    fn places(count: u64) -> impl Iterator<Item = Place> {
        nodes(count).map(place)
    }

    fn nodes(count: u64) -> impl Iterator<Item = NodeId> {
        (1..=count).map(NodeId::new)
    }

    /// Returns the difference between the highest and the lowest count of the nodes.
    fn spread(nodes_count: u64, count: impl Fn(NodeId) -> usize) -> usize {
        let counts: Vec<usize> = nodes(nodes_count).map(count).collect();
        counts.iter().max().unwrap() - counts.iter().min().unwrap()
    }

    fn leads(placed: &[Assignment], node: NodeId) -> usize {
        placed.iter().filter(|assignment| assignment.replicas[0] == node).count()
    }

    fn holds(placed: &[Assignment], node: NodeId) -> usize {
        placed.iter().filter(|assignment| assignment.replicas.contains(&node)).count()
    }

    /// Generates a number of nodes, and a number of replicas that they can hold.
    fn cluster() -> impl Strategy<Value = (u64, u32)> {
        (1_u64..12).prop_flat_map(|count| (Just(count), 1..=u32::try_from(count.min(5)).unwrap()))
    }

    proptest! {
        #[test]
        fn leaders_and_replicas_are_spread(
            (count, width) in cluster(), partitions in 1_u32..80, grown in 0_u32..40, seed: u64,
        ) {
            let mut placed = Placement::new(places(count), seed).place(partitions, width).unwrap();
            let mut more = Placement::new(places(count), seed ^ 1);
            placed.iter().for_each(|assignment| more.count(assignment, true));
            placed.extend(more.place(grown, width).unwrap());
            for assignment in &placed {
                let distinct: BTreeSet<_> = assignment.replicas.iter().collect();
                prop_assert_eq!(distinct.len(), width as usize);
            }
            prop_assert!(spread(count, |node| leads(&placed, node)) <= 1, "leaders: {:?}", placed);
            prop_assert!(spread(count, |node| holds(&placed, node)) <= 2, "replicas: {:?}", placed);
        }

        #[test]
        fn no_node_is_filled_beyond_its_cap(
            (count, width) in cluster(), partitions in 1_u32..40, cap in 1_usize..20, seed: u64,
        ) {
            match Placement::new(places(count).map(|place| Place { replicas_max: cap, ..place }), seed).place(partitions, width) {
                Ok(placed) => prop_assert!(nodes(count).all(|node| holds(&placed, node) <= cap)),
                Err(PlacementError::NodesFull { placed, .. }) => prop_assert!(placed < partitions),
                Err(error) => prop_assert!(false, "{}", error),
            }
        }

        #[test]
        fn the_same_seed_places_the_same(count in 1_u64..8, partitions in 1_u32..30, seed: u64) {
            let place = || Placement::new(places(count), seed).place(partitions, 1).unwrap();
            prop_assert_eq!(place(), place());
        }
    }

    fn racked(nodes: &[(u64, &str)]) -> Vec<Place> {
        nodes.iter().map(|(node, rack)| Place { rack: (*rack).to_owned(), ..place(NodeId::new(*node)) }).collect()
    }

    #[test]
    fn replicas_are_in_different_racks_while_there_are_enough() {
        let places = racked(&[(1, "a"), (2, "a"), (3, "b"), (4, "b"), (5, "c"), (6, "c")]);
        let rack = |node: &NodeId| places.iter().find(|place| place.node == *node).unwrap().rack.clone();
        for assignment in Placement::new(places.clone(), 3).place(30, 3).unwrap() {
            let racks: BTreeSet<String> = assignment.replicas.iter().map(rack).collect();
            assert_eq!(racks.len(), 3, "{assignment}");
        }
        let few = racked(&[(1, "a"), (2, "a"), (3, "b")]);
        for assignment in Placement::new(few, 3).place(5, 3).unwrap() {
            assert_eq!(assignment.replicas.len(), 3, "two racks are better than none");
        }
    }

    #[test]
    fn a_node_that_is_down_is_the_last_resort_and_never_leads() {
        let mut places: Vec<Place> = places(4).collect();
        (places[3].is_alive, places[3].is_ready) = (false, false);
        let (fourth, place) = (NodeId::new(4), |width| Placement::new(places.clone(), 1).place(8, width));
        assert!(place(3).unwrap().iter().all(|assignment| !assignment.replicas.contains(&fourth)));
        assert!(place(4).unwrap().iter().all(|assignment| assignment.replicas[0] != fourth));
    }

    #[test]
    fn a_majority_of_the_replicas_must_answer() {
        let mut places: Vec<Place> = places(3).collect();
        for place in &mut places[1..] {
            (place.is_alive, place.is_ready) = (false, false);
        }
        let refused = Placement::new(places.clone(), 0).place(1, 3);
        assert_eq!(refused, Err(PlacementError::TooFewAlive { replicas: 3, alive: 1, nodes: 3 }));
        assert!(Placement::new(places, 0).place(1, 1).is_ok());
    }

    #[test]
    fn another_topics_load_breaks_ties() {
        let mut placement = Placement::new(places(3), 7);
        placement.count(&Assignment::new(vec![NodeId::new(1)]), false);
        placement.count(&Assignment::new(vec![NodeId::new(2)]), false);
        let placed = placement.place(1, 1).unwrap();
        assert_eq!(placed, [Assignment::new(vec![NodeId::new(3)])]);
    }

    #[test]
    fn full_disks_get_no_replica_while_others_suffice_and_each_node_keeps_its_own_limit() {
        let mut places = racked(&[(1, "a"), (2, "b"), (3, "c"), (4, "a"), (5, "a"), (6, "b"), (7, "b")]);
        places[..3].iter_mut().for_each(|place| place.disk = DiskState::Full);
        places[6].replicas_max = 2;
        let placed = Placement::new(places, 0).place(12, 3).unwrap();
        let counts: Vec<usize> = nodes(7).map(|node| holds(&placed, node)).collect();
        assert!(counts[..3] == [0; 3] && counts[6] == 2, "{counts:?}");
    }

    #[test]
    fn too_few_nodes_is_said_so() {
        let refused = Placement::new(places(1), 0).place(1, 3);
        assert_eq!(refused, Err(PlacementError::TooFewNodes { replicas: 3, nodes: 1 }));
    }
}
