//! Every plan keeps the best spread over racks. The best one is found here by trying all sets of nodes.

use super::*;
use crate::command::AlterTopic;
use crate::node::Member;

/// Stands for the rack of a node that has none.
const NO_RACK: char = '-';

impl Cluster {
    /// Forms a cluster with one node for each letter, which names its rack.
    pub(super) fn in_racks(racks: &str) -> Self {
        let mut cluster = Self::new(racks.len() as u64, 0);
        for (number, rack) in (1..).zip(racks.chars()).filter(|(_, rack)| *rack != NO_RACK) {
            let known = cluster.image.node(node(number)).unwrap().clone();
            cluster.run(&Command::RegisterNode(NodeRegistration { rack: rack.to_string(), ..known }));
        }
        cluster
    }

    /// Returns the number of replicas in each rack, the fullest first. The smaller list is the better spread.
    fn shape(&self, nodes: &[NodeId]) -> Vec<usize> {
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for node in nodes {
            let rack = &self.image.node(*node).unwrap().rack;
            *counts.entry(if rack.is_empty() { node.to_string() } else { rack.clone() }).or_default() += 1;
        }
        let mut counts: Vec<usize> = counts.into_values().collect();
        counts.sort_unstable_by(|one, other| other.cmp(one));
        counts
    }

    /// Returns the best shape of `width` of these nodes, among which are all of `kept`.
    fn best_shape(&self, nodes: &[NodeId], kept: &[NodeId], width: usize) -> Vec<usize> {
        let set = |bits: u32| -> Vec<NodeId> {
            nodes.iter().enumerate().filter(|(place, _)| (bits >> place) & 1 == 1).map(|(_, node)| *node).collect()
        };
        let sets = (0..1_u32 << nodes.len()).filter(|bits| bits.count_ones() as usize == width).map(set);
        sets.filter(|set| kept.iter().all(|node| set.contains(node))).map(|set| self.shape(&set)).min().unwrap()
    }

    /// Returns the partitions that could be spread better over the nodes that stay in the cluster.
    fn improvable(&self) -> BTreeSet<TopicPartition> {
        let stays = |member: &&Member| member.state != NodeState::Decommissioning;
        let nodes: Vec<NodeId> = self.image.members().filter(stays).map(Member::node).collect();
        let is_best = |held: &[NodeId]| self.shape(held) == self.best_shape(&nodes, &[], held.len());
        self.image.partitions().filter(|(_, _, held)| !is_best(&held.replicas)).map(|(id, _, _)| id).collect()
    }

    fn reported(&self) -> BTreeSet<TopicPartition> {
        poorly_spread(&self.image, &Policy::default(), &self.survey).into_iter().map(|(id, _)| id).collect()
    }

    pub(super) fn set_state(&mut self, number: u64, state: NodeState) {
        self.run(&Command::SetNodeState { node: node(number), state });
    }

    /// Moves the partitions to these nodes, as an operator may.
    fn put(&mut self, targets: impl IntoIterator<Item = Vec<NodeId>>) {
        let ids: Vec<TopicPartition> = self.image.partitions().map(|(id, _, _)| id).collect();
        for (partition, target) in ids.into_iter().zip(targets) {
            self.run(&Command::MoveReplicas { partition, target });
            let generation = self.image.assignment(partition).unwrap().generation;
            self.run(&Command::FinishMove { partition, generation });
        }
    }
}

/// Generates the racks of six to eight nodes.
fn racks() -> impl Strategy<Value = String> {
    prop_oneof![Just("abcabc".to_owned()), "[abc]{6,8}", "[abcd-]{6,8}"]
}

/// Generates the replicas of partitions on six nodes, without regard to racks.
fn anywhere() -> impl Strategy<Value = (u32, Vec<Vec<NodeId>>)> {
    (2_u32..6).prop_flat_map(|width| {
        let replicas = prop::sample::subsequence((1..=6).map(node).collect::<Vec<_>>(), width as usize).prop_shuffle();
        (Just(width), prop::collection::vec(replicas, 1..16))
    })
}

fn name() -> TopicName {
    TopicName::new("a").unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn new_partitions_have_the_best_spread_also_during_a_drain(
        racks in racks(), replicas in 1_u32..6, partitions in 1_u32..12, drained in prop::option::of(1_u64..7),
    ) {
        let mut cluster = Cluster::in_racks(&racks);
        drained.into_iter().for_each(|number| cluster.set_state(number, NodeState::Draining));
        cluster.create("a", partitions, replicas);
        let more = AlterTopic { name: name(), set: Vec::new(), unset: Vec::new(), partitions: Some(partitions + 5) };
        cluster.run(&Command::AlterTopic(more));
        prop_assert_eq!(cluster.improvable(), BTreeSet::new());
        prop_assert_eq!(cluster.settle(), 0, "a drain moves no replicas");
    }

    /// `away` is a node that is fenced or drained for as long as the plans get on without it.
    #[test]
    fn decommission_replace_and_resize_keep_the_best_spread(
        racks in racks(), replicas in 1_u32..6, partitions in 1_u32..25, change in 0_u8..3, resized in 1_u32..6,
        goes in 2_u64..7, by in 1_u64..7, away in prop::option::of((1_u64..7, any::<bool>())),
    ) {
        let mut cluster = Cluster::in_racks(&racks);
        cluster.create("a", partitions, replicas);
        match change {
            0 => cluster.run(&Command::SetReplicas { name: name(), replicas: resized }),
            1 if by != goes => cluster.run(&Command::ReplaceNode { node: node(goes), by: node(by) }),
            _ => cluster.set_state(goes, NodeState::Decommissioning),
        }
        match away.filter(|(number, _)| *number != goes) {
            Some((number, true)) => {
                cluster.run(&Command::FenceNode { node: node(number) });
                cluster.settle();
                cluster.run(&Command::UnfenceNode { node: node(number) });
            }
            Some((number, false)) => {
                cluster.set_state(number, NodeState::Draining);
                cluster.settle();
                cluster.set_state(number, NodeState::Active);
            }
            None => {}
        }
        cluster.settle();
        cluster.check_width();
        prop_assert_eq!(cluster.image.is_removed(node(goes)), change != 0);
        prop_assert_eq!(cluster.improvable(), BTreeSet::new());
    }

    #[test]
    fn balancing_repairs_exactly_what_is_reported(racks in racks(), (replicas, targets) in anywhere()) {
        let mut cluster = Cluster::in_racks(&racks);
        cluster.create("a", u32::try_from(targets.len()).unwrap(), replicas);
        cluster.put(targets);
        prop_assert_eq!(cluster.reported(), cluster.improvable());
        cluster.run(&Command::SetBalancing { is_on: true });
        cluster.settle();
        prop_assert_eq!((cluster.reported(), cluster.improvable()), (BTreeSet::new(), BTreeSet::new()));
        prop_assert!(!cluster.image.is_balancing());
    }

    #[test]
    fn a_repair_makes_the_best_of_a_poor_spread(racks in racks(), (replicas, targets) in anywhere(), goes in 2_u64..7) {
        let mut cluster = Cluster::in_racks(&racks);
        cluster.create("a", u32::try_from(targets.len()).unwrap(), replicas);
        cluster.put(targets.clone());
        cluster.set_state(goes, NodeState::Decommissioning);
        cluster.settle();
        let nodes: Vec<NodeId> = cluster.image.members().map(Member::node).collect();
        for ((_, _, held), mut kept) in cluster.image.partitions().zip(targets) {
            kept.retain(|other| *other != node(goes));
            prop_assert_eq!(cluster.shape(&held.replicas), cluster.best_shape(&nodes, &kept, replicas as usize));
        }
    }
}

#[test]
fn a_node_that_is_busy_or_away_delays_a_move_and_stays_its_target() {
    let mut cluster = Cluster::in_racks("abcabc");
    cluster.create("a", 24, 3);
    cluster.set_state(4, NodeState::Decommissioning);
    let targets = cluster.plan().into_iter().map(|step| match step {
        Command::MoveReplicas { target, .. } => target.contains(&node(1)),
        other => panic!("{other:?}"),
    });
    assert_eq!(targets.collect::<Vec<_>>(), [true; LIMITS.moves_per_node_max], "only node 1 is left in rack a");
    cluster.run(&Command::FenceNode { node: node(1) });
    assert_eq!((cluster.plan(), cluster.reported()), (Vec::new(), BTreeSet::new()));
    // The operator gives up the whole rack.
    cluster.set_state(1, NodeState::Decommissioning);
    cluster.settle();
    assert!(cluster.image.is_removed(node(4)));
    assert_eq!(cluster.improvable(), BTreeSet::new());
}

#[test]
fn a_rack_that_is_down_or_full_is_not_reported_as_an_alternative() {
    let mut cluster = Cluster::in_racks("aabc");
    cluster.run(&Command::FenceNode { node: node(4) });
    cluster.create("a", 2, 3);
    assert_eq!(cluster.reported(), BTreeSet::new());
    cluster.run(&Command::UnfenceNode { node: node(4) });
    assert_eq!(cluster.reported().len(), 2);
    cluster.put([vec![node(1), node(3), node(4)]]);
    assert_eq!(cluster.reported().len(), 1);
    let policy = Policy { replicas_per_node_max: 1, ..Policy::default() };
    assert_eq!(poorly_spread(&cluster.image, &policy, &cluster.survey), []);
}

#[test]
fn fewer_replicas_wait_for_a_node_that_they_would_depend_on() {
    let mut cluster = Cluster::in_racks("aab");
    cluster.create("a", 1, 3);
    cluster.run(&Command::FenceNode { node: node(3) });
    cluster.run(&Command::SetReplicas { name: name(), replicas: 2 });
    assert_eq!(cluster.plan(), []);
    cluster.run(&Command::SetReplicas { name: name(), replicas: 1 });
    cluster.settle();
    assert!(cluster.image.partitions().all(|(_, _, held)| !held.holds(node(3))));
}

#[test]
fn fewer_voters_on_the_metadata_keep_their_racks() {
    let mut cluster = Cluster::in_racks("aabbc");
    cluster.set_state(4, NodeState::Decommissioning);
    assert_eq!(metadata_voters(&cluster.image, &(1..=5).map(node).collect()), [1, 3, 5].map(node).into());
}
