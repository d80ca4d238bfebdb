//! What the cluster does without an operator, and what it leaves alone.

use std::time::Duration;

use super::*;
use crate::command::JoinNode;

const MIB: u64 = 1 << 20;

impl Cluster {
    pub(super) fn join(&mut self, rack: &str) -> NodeId {
        let joined = self.image.node_id_next();
        let uuid = NodeUuid::new(Uuid::from_u128(joined.get().into()));
        let feature_level = FeatureLevel::NEWEST;
        let join =
            JoinNode { uuid, address: String::new(), peer_address: String::new(), rack: rack.into(), feature_level };
        self.run(&Command::JoinNode(join));
        self.run(&Command::UnfenceNode { node: joined });
        joined
    }

    /// Has all nodes been in their states for so long.
    pub(super) fn age(&mut self, minutes: u64) {
        self.survey.ages = self.image.nodes().map(|node| (node.node, Duration::from_mins(minutes))).collect();
    }

    fn fence(&mut self, numbers: &[u64]) {
        numbers.iter().for_each(|number| self.run(&Command::FenceNode { node: node(*number) }));
    }

    fn measure(&mut self, topic: &str, usage: Usage) {
        let ids = self.image.partitions().filter(|(_, of, _)| of.name.as_str() == topic).map(|(id, ..)| (id, usage));
        self.survey.partitions.extend(ids);
    }

    pub(super) fn bytes_on(&self, node: NodeId) -> u64 {
        let held = self.image.partitions().filter(|(_, _, held)| held.holds(node));
        held.map(|(id, ..)| self.survey.usage(id).bytes).sum()
    }

    fn set_capacity(&mut self, node: NodeId, capacity_bytes: u64) {
        self.survey.disks.insert(node, Disk { stored_bytes: self.bytes_on(node), capacity_bytes });
    }

    fn spread_of(&self, topic: &str) -> Vec<usize> {
        self.replicas_of(self.image.topic_named(topic).unwrap())
    }
}

const fn sized(bytes: u64) -> Usage {
    Usage { bytes, bytes_per_second: 0 }
}

#[test]
fn new_nodes_get_their_share_of_every_topic_after_a_pause_and_only_once() {
    let mut cluster = Cluster::in_racks("abc");
    ["audit", "orders"].iter().for_each(|name| cluster.create(name, 12, 3));
    for rack in ["a", "b", "c"] {
        cluster.join(rack);
    }
    assert_eq!(cluster.plan(), []);
    cluster.age(1);
    assert_eq!(cluster.settle(), 36);
    assert_eq!([cluster.spread_of("audit"), cluster.spread_of("orders")], [[6; 6]; 2]);
    assert_eq!(cluster.count(|held, node| held.preferred_leader() == Some(node)), [4; 6]);

    let (partition, _, held) = cluster.image.partitions().next().unwrap();
    cluster.run(&Command::PreferLeader { partition, node: held.replicas[1] });
    assert_eq!(cluster.plan(), [], "what an operator has chosen stays until the next node joins");
}

#[test]
fn a_stopped_balance_does_not_begin_again() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create("a", 12, 3);
    cluster.join("");
    cluster.age(1);
    assert_ne!(cluster.plan(), []);
    cluster.run(&Command::SetBalancing { is_on: false });
    assert_eq!(cluster.plan(), []);
}

#[test]
fn a_balance_fills_no_disk_and_ends() {
    let mut cluster = Cluster::new(3, 0);
    cluster.create("a", 12, 3);
    cluster.measure("a", sized(13 * MIB));
    let small = cluster.join("");
    cluster.set_capacity(small, 45 * MIB);
    cluster.age(1);
    cluster.settle();
    assert_eq!(cluster.bytes_on(small), 26 * MIB);
    assert_eq!(cluster.image.member(small).unwrap().standing, Standing::Settled);
}

#[test]
fn busy_queues_are_spread_although_the_numbers_are_even() {
    let mut cluster = Cluster::new(3, 0);
    (0..12).for_each(|number| cluster.create(&format!("q{number}"), 1, 1));
    let busy: Vec<_> =
        cluster.image.partitions().filter(|(_, _, held)| held.holds(node(1))).map(|(id, ..)| id).collect();
    cluster.survey.partitions.extend(busy.iter().map(|id| (*id, Usage { bytes: 0, bytes_per_second: MIB })));
    cluster.run(&Command::SetBalancing { is_on: true });
    assert_eq!(cluster.settle(), 4);
    assert_eq!(cluster.count(|held, node| held.holds(node)), [4; 3]);
    let busy_on = |number| busy.iter().filter(|id| cluster.image.assignment(**id).unwrap().holds(node(number))).count();
    assert_eq!([1, 2, 3].map(busy_on), [2, 1, 1]);
}

#[test]
fn a_filling_disk_gives_up_only_as_much_as_it_has_to() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create("a", 16, 3);
    cluster.measure("a", sized(10 * MIB));
    cluster.set_capacity(node(2), 130 * MIB);
    assert_eq!(cluster.settle(), 2);
    assert_eq!(cluster.bytes_on(node(2)), 100 * MIB);
}

#[test]
fn a_lost_node_is_replaced_and_gets_its_share_again_if_it_returns() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create("a", 8, 3);
    cluster.create("alone", 4, 1);
    cluster.fence(&[2]);
    cluster.age(14);
    assert_eq!(cluster.plan(), []);
    cluster.age(15);
    cluster.settle();
    assert_eq!(cluster.spread_of("a"), [8, 0, 8, 8]);
    assert_eq!(cluster.spread_of("alone"), [1; 4], "the last copy stays where it is");
    assert_eq!(metadata_voters(&cluster.image, &[1, 2, 3].map(node).into()), [1, 3, 4].map(node).into());

    cluster.run(&Command::UnfenceNode { node: node(2) });
    cluster.settle();
    assert_eq!(cluster.spread_of("a"), [6; 4]);
}

#[test]
fn the_autopilot_waits_in_an_upgrade_a_drain_and_an_outage_and_while_it_is_off() {
    let with_a_dead_node = || {
        let mut cluster = Cluster::new(9, 3);
        cluster.create("a", 18, 3);
        cluster.fence(&[2]);
        cluster.age(15);
        cluster
    };
    let obstacles: [fn(&mut Cluster); 4] = [
        |cluster| cluster.survey.is_upgrading = true,
        |cluster| cluster.set_state(3, NodeState::Draining),
        |cluster| cluster.fence(&[5, 8]),
        |cluster| cluster.run(&Command::SetAutopilot { is_on: false }),
    ];
    for obstacle in obstacles {
        let mut cluster = with_a_dead_node();
        obstacle(&mut cluster);
        assert_eq!(cluster.plan(), []);

        let mut begun = with_a_dead_node();
        begun.run(&Command::SetStanding { node: node(2), standing: Standing::Lost });
        obstacle(&mut begun);
        assert_eq!(begun.plan(), []);
    }
    assert_eq!(with_a_dead_node().settle(), 6);
}

#[test]
fn what_took_the_default_grows_with_the_cluster() {
    let mut cluster = Cluster::new(1, 0);
    cluster.create("default", 2, 0);
    cluster.create("chosen", 2, 1);
    cluster.create("lowered", 2, 0);
    cluster.run(&Command::SetReplicas { name: TopicName::new("lowered").unwrap(), replicas: 1 });
    for _ in 0..3 {
        cluster.join("");
        cluster.settle();
    }
    cluster.check_width();
    assert_eq!(cluster.image.topics().map(|topic| topic.replicas).collect::<Vec<_>>(), [1, 3, 1]);
    assert!(cluster.image.topics().all(|topic| topic.wanted_replicas.is_none()));
}

#[test]
fn voters_spread_over_new_racks_and_become_five_in_a_large_cluster() {
    let voters = |racks: &str| {
        let chosen = metadata_voters(&Cluster::in_racks(racks).image, &[1, 2, 3].map(node).into());
        chosen
            .iter()
            .map(|node| racks.chars().nth(usize::try_from(node.get()).unwrap() - 1).unwrap())
            .collect::<String>()
    };
    assert_eq!(["aaabc", "abcabc", "aaabbbccc", "aaaaaaa"].map(voters), ["abc", "abc", "aabbc", "aaaaa"]);
}

#[test]
fn moves_that_wait_for_a_dead_node_hold_up_no_repair() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create("alone", 80, 1);
    cluster.create("three", 4, 3);
    cluster.run(&Command::FenceNode { node: node(4) });
    let waiting = cluster.image.partitions().filter(|(_, _, held)| held.replicas == [node(4)]);
    for (place, partition) in (0..).zip(waiting.map(|(id, ..)| id).collect::<Vec<_>>()) {
        cluster.run(&Command::MoveReplicas { partition, target: vec![node(1 + place % 3)] });
    }
    cluster.run(&Command::SetStanding { node: node(4), standing: Standing::Lost });
    let steps = cluster.plan_within(&PlanLimits::of(&cluster.image));
    assert_eq!(steps.iter().filter(|step| step.reason == Reason::LostNode).count(), 3, "{steps:?}");
}

#[test]
fn the_only_replica_on_a_dead_node_begins_to_move_when_the_node_returns() {
    let mut cluster = Cluster::new(4, 0);
    cluster.create("alone", 80, 1);
    cluster.run(&Command::FenceNode { node: node(4) });
    cluster.set_state(4, NodeState::Decommissioning);
    assert_eq!(cluster.plan(), Vec::new());
    cluster.run(&Command::UnfenceNode { node: node(4) });
    assert_eq!(cluster.settle(), 20);
}
