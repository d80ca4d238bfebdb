//! Random clusters of up to 100 nodes and 200,000 partitions grow, lose nodes and fill disks. The plans converge, never lead
//! back to an earlier state, and break no constraint on the way.

use std::hash::{DefaultHasher, Hash, Hasher};

use proptest::test_runner::{RngAlgorithm, TestRng};

use super::*;
use crate::record::MetadataRecord;

const MIB: u64 = 1 << 20;

#[derive(Clone, Copy, Debug)]
struct Shape {
    nodes: u64,
    racks: u64,
    partitions: u32,
    seed: u64,
}

struct Dice(TestRng);

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0.next_u64() % end
    }
}

impl Cluster {
    /// Returns a cluster of which two thirds of the nodes have all partitions, with very different sizes and loads.
    fn grown(shape: Shape, dice: &mut Dice) -> Self {
        let mut cluster = Self::new((shape.nodes * 2 / 3).max(3), shape.racks);
        cluster.set_limits(|_| shape.partitions as usize * 3);
        let mut left = shape.partitions;
        while left > 0 {
            let most = [1, 1, 12, 400][usize::try_from(dice.below(4)).unwrap()];
            let partitions = u32::try_from(1 + dice.below(most)).unwrap().min(left);
            cluster.create(&format!("t{left}"), partitions, 3);
            left -= partitions;
        }
        for (id, ..) in cluster.image.partitions() {
            let bytes = dice.below(MIB) << [0, 0, 4, 10][usize::try_from(dice.below(4)).unwrap()];
            let bytes_per_second = if dice.below(50) == 0 { dice.below(MIB) } else { 0 };
            cluster.survey.partitions.insert(id, Usage { bytes, bytes_per_second });
        }
        while (cluster.image.members().len() as u64) < shape.nodes {
            let rack = if shape.racks == 0 { String::new() } else { format!("rack-{}", dice.below(shape.racks)) };
            cluster.join(&rack);
        }
        cluster
    }

    fn set_limits(&mut self, mut limit: impl FnMut(NodeId) -> usize) {
        for known in self.image.nodes().cloned().collect::<Vec<_>>() {
            let replicas_max = Some(limit(known.node));
            self.run(&Command::RegisterNode(NodeRegistration { replicas_max, ..known }));
        }
    }

    /// Returns the bytes that each node holds or is to hold.
    fn occupied(&self) -> BTreeMap<NodeId, u64> {
        let mut bytes: BTreeMap<NodeId, u64> = self.image.nodes().map(|node| (node.node, 0)).collect();
        for (id, _, held) in self.image.partitions() {
            let usage = self.survey.usage(id);
            held.holders().iter().for_each(|node| *bytes.get_mut(node).unwrap() += usage.bytes);
        }
        bytes
    }

    /// Gives some nodes small limits or small disks, and fills some disks.
    fn vary_nodes(&mut self, dice: &mut Dice) {
        let image = self.image.clone();
        let average = image.partitions().count() * 3 / image.members().len();
        self.set_limits(
            |node| if dice.below(8) == 0 { image.replica_count(node).max(average / 2) } else { usize::MAX >> 1 },
        );
        let occupied = self.occupied();
        let ample = occupied.values().sum::<u64>() * 2;
        let small = ample / 2 / occupied.len() as u64;
        for (node, stored_bytes) in occupied {
            let capacity_bytes = if dice.below(6) == 0 { small.max(stored_bytes + stored_bytes / 10) } else { ample };
            self.survey.disks.insert(node, Disk { stored_bytes, capacity_bytes });
        }
    }

    fn pairs_in_racks(&self, nodes: &[NodeId]) -> usize {
        let rack = |node: &NodeId| self.image.node(*node).unwrap().rack.as_str();
        nodes
            .iter()
            .map(|one| nodes.iter().filter(|other| !rack(one).is_empty() && rack(one) == rack(other)).count())
            .sum()
    }

    /// Carries out the steps of a plan at once. Replaying a record copies its topic, so each topic is replaced only once.
    fn carry_out(&mut self, steps: Vec<Step>) {
        let before = self.occupied();
        let mut topics: BTreeMap<TopicId, Topic> = BTreeMap::new();
        let mut peak = before.clone();
        let mut counts: BTreeMap<NodeId, usize> =
            before.keys().map(|node| (*node, self.image.replica_count(*node))).collect();
        for Step { command, reason } in steps {
            let (id, target) = match command {
                Command::MoveReplicas { partition, target } => (partition, target),
                Command::PreferLeader { partition, node } => {
                    let mut order = self.image.assignment(partition).unwrap().replicas.clone();
                    order.sort_by_key(|other| *other != node);
                    (partition, order)
                }
                other => {
                    self.run(&other);
                    continue;
                }
            };
            let from = &self.image.assignment(id).unwrap().replicas;
            assert_eq!(target.iter().collect::<BTreeSet<_>>().len(), 3, "{reason}");
            assert!(
                reason == Reason::LostNode || self.pairs_in_racks(&target) <= self.pairs_in_racks(from),
                "{reason}"
            );
            for added in target.iter().filter(|node| !from.contains(node)) {
                let member = self.image.member(*added).unwrap();
                *peak.get_mut(added).unwrap() += self.survey.usage(id).bytes;
                *counts.get_mut(added).unwrap() += 1;
                assert!(member.is_ready() && Some(counts[added]) <= member.registration.replicas_max, "{reason}");
                assert!(peak[added] <= self.survey.disks[added].capacity_bytes / 10 * 9, "{reason}");
            }
            let topic =
                topics.entry(id.topic).or_insert_with(|| Topic::clone(self.image.topic_by_id(id.topic).unwrap()));
            topic.partitions[id.partition.get() as usize].replicas = target;
        }
        for topic in topics.into_values() {
            self.image.replay(&MetadataRecord::TopicDeleted { topic: topic.id });
            self.image.replay(&MetadataRecord::TopicCreated(topic));
        }
        for (node, stored_bytes) in self.occupied() {
            self.survey.disks.get_mut(&node).unwrap().stored_bytes = stored_bytes;
        }
    }

    /// Carries out plans until they are empty. Returns the number of moves.
    fn converge(&mut self, limits: &PlanLimits) -> usize {
        let mut states = BTreeSet::new();
        let mut moves = 0;
        loop {
            let mut state = DefaultHasher::new();
            self.image.partitions().for_each(|(_, _, held)| held.replicas.hash(&mut state));
            self.image.members().for_each(|member| (member.standing as u8).hash(&mut state));
            self.image.is_balancing().hash(&mut state);
            assert!(states.insert(state.finish()), "the plans oscillate");
            let steps = self.plan_within(limits);
            if steps.is_empty() {
                return moves;
            }
            moves += steps.iter().filter(|step| matches!(step.command, Command::MoveReplicas { .. })).count();
            self.carry_out(steps);
        }
    }
}

fn check(shape: Shape, limits: &PlanLimits) {
    let mut dice = Dice(TestRng::from_seed(RngAlgorithm::ChaCha, &[shape.seed.to_le_bytes(); 4].concat()));
    let mut cluster = Cluster::grown(shape, &mut dice);
    cluster.vary_nodes(&mut dice);
    cluster.age(15);
    let moves = cluster.converge(limits);
    // A replica may move for its rack or the counts, and again for the bytes.
    assert!(moves <= 2 * 3 * shape.partitions as usize, "{moves} moves");
    assert!(cluster.image.members().all(|member| member.standing == Standing::Settled));

    let lost = node(1 + dice.below(shape.nodes));
    cluster.run(&Command::FenceNode { node: lost });
    cluster.converge(limits);
    assert!(shape.nodes < 20 || cluster.image.replica_count(lost) == 0);

    cluster.run(&Command::SetBalancing { is_on: true });
    cluster.converge(limits);
    cluster.run(&Command::SetBalancing { is_on: true });
    assert_eq!(cluster.converge(limits), 0, "a balanced cluster does not change");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn small_clusters_converge_within_their_limits(nodes in 4_u64..25, racks in 0_u64..5, partitions in 1_u32..500, seed: u64) {
        check(Shape { nodes, racks, partitions, seed }, &PlanLimits { moves_max: 16, moves_per_node_max: 4, steps_max: 64 });
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn a_hundred_nodes_converge(racks in 0_u64..6, seed: u64) {
        // Without optimization, the full size takes minutes. `just plan-at-scale` runs it.
        let partitions = if cfg!(debug_assertions) { 20_000 } else { 200_000 };
        check(Shape { nodes: 100, racks, partitions, seed }, &PlanLimits::NONE);
    }
}
