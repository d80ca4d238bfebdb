//! A healthy cluster of three nodes with one topic, and then one problem after the other.

use highwater_metadata::{MetadataRecord, NodeRegistration, Topic, TopicSettings};
use highwater_types::{NodeUuid, PartitionId, Timestamp, TopicId, TopicName, TopicPartition};

use super::*;
use crate::raft::IN_SYNC_ENTRIES;

const TOPIC: [u8; 16] = [7; 16];

pub(super) fn node(number: u64) -> NodeId {
    NodeId::new(number)
}

pub(super) fn image() -> MetadataImage {
    let mut image = MetadataImage::default();
    for number in 1..=3 {
        image.replay(&MetadataRecord::NodeRegistered(NodeRegistration {
            address: format!("10.0.0.{number}:7400"),
            ..NodeRegistration::new(node(number), NodeUuid::from_bytes([1; 16]))
        }));
    }
    image.replay(&MetadataRecord::TopicCreated(Topic {
        id: TopicId::from_bytes(TOPIC),
        name: TopicName::new("orders").unwrap(),
        created_at: Timestamp::from_ms(0),
        replicas: 3,
        partitions: vec![Assignment::new((1..=3).map(NodeId::new).collect())],
        settings: TopicSettings::default(),
        origin: None,
        mirrored: None,
        wanted_replicas: None,
        creator: None,
    }));
    image
}

/// Describes the replica on one node, in a Raft group that node 1 leads.
fn replica(key: LogKey, on: u64) -> ReplicaDescription {
    let peer = |node| PeerDescription {
        node,
        is_voter: true,
        matched_index: Some(9),
        lag: Some(0),
        heard_ms: Some(100),
        waits_for_repair: false,
        is_far_behind: false,
    };
    ReplicaDescription {
        key: bytes::Bytes::copy_from_slice(&key.to_bytes()),
        leader: 1,
        term: 1,
        is_leader: on == 1,
        voters: vec![1, 2, 3],
        peers: if on == 1 { vec![peer(2), peer(3)] } else { Vec::new() },
        ..ReplicaDescription::default()
    }
}

fn partition_key() -> LogKey {
    LogKey::new(TOPIC, 0)
}

/// Returns a disk of 100 GiB.
fn disk(free_gib: u64, floor_gib: Option<u64>) -> Disk {
    let (data_free_bytes, data_floor_bytes) = (free_gib << 30, floor_gib.map(|gib| gib << 30));
    Disk::of(&NodeDescription { data_free_bytes, data_total_bytes: 100 << 30, data_floor_bytes, ..Default::default() })
}

fn reports() -> BTreeMap<NodeId, NodeReport> {
    let report = |on| NodeReport {
        replicas: Some(vec![replica(METADATA_LOG, on), replica(partition_key(), on)]),
        disk: Some(disk(50, None)),
        ..NodeReport::default()
    };
    (1..=3).map(|number| (node(number), report(number))).collect()
}

fn kinds(image: &MetadataImage, reports: &BTreeMap<NodeId, NodeReport>) -> Vec<(Severity, &'static str)> {
    problems(image, reports, &MoveAges::new(), None)
        .into_iter()
        .map(|problem| (problem.severity, problem.kind))
        .collect()
}

pub(super) fn assign(image: &mut MetadataImage, assignment: Assignment) {
    let partition = TopicPartition { topic: TopicId::from_bytes(TOPIC), partition: PartitionId::new(0) };
    image.replay(&MetadataRecord::PartitionAssigned { partition, assignment });
}

#[test]
fn nothing_is_wrong_with_a_healthy_cluster() {
    assert_eq!(problems(&image(), &reports(), &MoveAges::new(), None), []);
}

#[test]
fn a_node_that_is_down_is_named_with_what_it_costs() {
    let (mut image, mut reports) = (image(), reports());
    image.replay(&MetadataRecord::NodeFenced { node: node(3) });
    reports.get_mut(&node(3)).unwrap().replicas = None;
    for replica in reports.get_mut(&node(1)).unwrap().replicas.iter_mut().flatten() {
        replica.peers[1].heard_ms = Some(60_000);
    }
    let found = problems(&image, &reports, &MoveAges::new(), None);
    let kinds: Vec<_> = found.iter().map(|problem| (problem.severity, problem.kind)).collect();
    assert_eq!(kinds, [(Critical, "node-fenced"), (Warning, "controller-at-risk"), (Warning, "replicas-behind"),]);
    assert_eq!(found[0].text, "node 3 (10.0.0.3:7400) does not answer the controller and is fenced");
    assert_eq!(found[2].text, "partition 0 of topic 'orders' has 2 of 3 replicas in sync; behind: [3]");
    let causes: Vec<_> = found.iter().map(|problem| problem.caused_by.as_ref()).collect();
    assert_eq!(causes, [None, Some(&found[0].text), Some(&found[0].text)]);

    reports.get_mut(&node(1)).unwrap().replicas.as_mut().unwrap()[1].peers[0].lag = None;
    let found = problems(&image, &reports, &MoveAges::new(), None);
    let behind = found.iter().find(|problem| problem.kind == "replicas-behind").unwrap();
    assert_eq!(behind.caused_by, None, "node 2 is up, so its lag is another problem");
}

#[test]
fn groups_without_a_leader_are_named() {
    let (image, mut reports) = (image(), reports());
    reports.remove(&node(1));
    let found = kinds(&image, &reports);
    let critical = |kind| (Critical, kind);
    assert_eq!(found, [critical("node-silent"), critical("controller-missing"), critical("leader-missing")]);
    let found = problems(&image, &reports, &MoveAges::new(), None);
    assert!(found[1..].iter().all(|problem| problem.caused_by.as_ref() == Some(&found[0].text)), "{found:?}");
    reports.remove(&node(2));
    let texts: Vec<String> =
        problems(&image, &reports, &MoveAges::new(), None).into_iter().map(|problem| problem.text).collect();
    assert!(texts.iter().any(|text| text.contains("2 of its nodes [1,2,3] do not answer")), "{texts:?}");
}

#[test]
fn one_silent_node_of_two_explains_a_missing_leader() {
    let mut image = image();
    let mut reports = reports();
    assign(&mut image, Assignment::new(vec![node(1), node(2)]));
    reports.remove(&node(1));
    let found = problems(&image, &reports, &MoveAges::new(), None);
    assert!(found.iter().any(|problem| problem.text.contains("1 of its nodes [1,2] do not answer")), "{found:?}");
}

#[test]
fn full_disks_explain_a_missing_leader_if_they_leave_no_majority() {
    let mut reports = reports();
    reports.values_mut().for_each(|report| report.replicas.as_mut().unwrap().truncate(1));
    for (full, ending) in [(1, "has no leader"), (3, "has no leader: the disk is full on its nodes [1,3]")] {
        reports.get_mut(&node(full)).unwrap().disk.as_mut().unwrap().is_full = true;
        let found = problems(&image(), &reports, &MoveAges::new(), None);
        assert!(found.iter().any(|problem| problem.text.ends_with(ending)), "{found:?}");
    }
}

#[test]
fn a_majority_that_lags_is_critical() {
    let (image, mut reports) = (image(), reports());
    let led = &mut reports.get_mut(&node(1)).unwrap().replicas.as_mut().unwrap()[1];
    led.peers[0].lag = Some(1_000_000);
    led.peers[1].lag = None;
    assert_eq!(kinds(&image, &reports), [(Critical, "replicas-behind")]);
}

#[test]
fn a_certificate_is_a_problem_two_weeks_before_its_end() {
    let (image, mut reports) = (image(), reports());
    let mut found = |days: i64| {
        reports.get_mut(&node(2)).unwrap().certificate_seconds_left = Some(days * DAY_SECONDS);
        kinds(&image, &reports)
    };
    assert_eq!(found(14), []);
    assert_eq!(found(13), [(Warning, "certificate-expires")]);
    assert_eq!(found(0), [(Critical, "certificate-expired")]);
}

#[test]
fn moves_are_told_and_stuck_ones_are_warned_of() {
    let (mut image, reports) = (image(), reports());
    image.replay(&MetadataRecord::NodeRegistered(NodeRegistration {
        node: node(4),
        ..image.node(node(3)).unwrap().clone()
    }));
    let target = Some([1, 2, 4].map(NodeId::new).to_vec());
    assign(&mut image, Assignment { target, generation: 1, ..Assignment::new([1, 2, 3].map(NodeId::new).to_vec()) });
    assert!(kinds(&image, &reports).contains(&(Notice, "moving")));
    image.replay(&MetadataRecord::NodeFenced { node: node(4) });
    assert!(kinds(&image, &reports).contains(&(Warning, "move-stuck")));
}

#[test]
fn a_move_that_takes_long_is_stuck_unless_something_is_copied() {
    let (mut image, mut reports) = (image(), reports());
    image.replay(&MetadataRecord::NodeRegistered(NodeRegistration {
        node: node(4),
        ..image.node(node(3)).unwrap().clone()
    }));
    reports.insert(node(4), NodeReport { replicas: Some(Vec::new()), ..NodeReport::default() });
    let target = Some([1, 2, 4].map(NodeId::new).to_vec());
    assign(&mut image, Assignment { target, generation: 1, ..Assignment::new([1, 2, 3].map(NodeId::new).to_vec()) });
    let id = image.partitions().next().unwrap().0;
    let told = |reports: &BTreeMap<NodeId, NodeReport>, seconds| {
        let ages = MoveAges::from([(id, Duration::from_secs(seconds))]);
        let found = problems(&image, reports, &ages, None);
        found.into_iter().filter(|problem| problem.kind.starts_with("mov")).map(|p| (p.kind, p.text)).next().unwrap()
    };
    assert_eq!(told(&reports, 59).0, "moving");
    let (kind, text) = told(&reports, 60);
    assert_eq!(kind, "move-stuck");
    assert!(text.contains("for 60 s") && text.contains("has not started replicating to node 4"), "{text}");
    let mut with_new = |lag, heard_ms| {
        let led = &mut reports.get_mut(&node(1)).unwrap().replicas.as_mut().unwrap()[1];
        led.peers.retain(|peer| peer.node != 4);
        led.peers.push(PeerDescription { node: 4, lag, heard_ms, ..led.peers[0] });
        told(&reports, 3_600)
    };
    assert_eq!(with_new(Some(1_000_000), Some(100)).0, "moving", "it is being filled");
    assert!(with_new(Some(1_000_000), Some(60_000)).1.contains("node 4 does not answer its leader"));
    assert!(with_new(Some(0), Some(100)).1.contains("the membership has not changed"));
    for (number, reason) in [(2, "node 2 is to keep its replica"), (4, "node 4 waits for the repair")] {
        let peers = &mut reports.get_mut(&node(1)).unwrap().replicas.as_mut().unwrap()[1].peers;
        let peer = peers.iter_mut().find(|peer| peer.node == number).unwrap();
        (peer.lag, peer.waits_for_repair) = (None, true);
        assert!(told(&reports, 60).1.contains(reason), "{reason}");
    }
}

#[test]
fn a_decommission_that_cannot_go_on_is_told_from_one_that_does() {
    let (mut image, reports) = (image(), reports());
    let (state, successor) = (NodeState::Decommissioning, None);
    image.replay(&MetadataRecord::NodeStateSet { node: node(3), state, successor });
    assert_eq!(kinds(&image, &reports), [(Warning, "decommission-stuck")]);
    let target = Some([1, 2].map(NodeId::new).to_vec());
    assign(&mut image, Assignment { target, generation: 1, ..Assignment::new([1, 2, 3].map(NodeId::new).to_vec()) });
    let notice = |kind| (Notice, kind);
    assert_eq!(kinds(&image, &reports), [notice("node-decommissioning"), notice("moving")]);
}

#[test]
fn the_decommission_of_a_dead_node_with_an_only_replica_does_not_advise_to_wait() {
    let mut image = image();
    let mut reports = reports();
    image.replay(&MetadataRecord::NodeStateSet { node: node(3), state: NodeState::Decommissioning, successor: None });
    assign(&mut image, Assignment { target: Some(vec![node(1)]), generation: 1, ..Assignment::new(vec![node(3)]) });
    reports.get_mut(&node(3)).unwrap().replicas = None;
    let found = problems(&image, &reports, &MoveAges::new(), None);
    let stuck = found.iter().find(|problem| problem.kind == "decommission-stuck").unwrap();
    assert!(stuck.text.contains("1 of which cannot move") && stuck.advice.contains("bring these nodes back"));
}

#[test]
fn a_partition_whose_replicas_are_all_being_rebuilt_needs_a_recovery() {
    let mut reports = reports();
    for replica in reports.values_mut().map(|report| &mut report.replicas.as_mut().unwrap()[1]) {
        (replica.is_leader, replica.is_recovering) = (false, true);
    }
    assert!(problems(&image(), &reports, &MoveAges::new(), None)[0].advice.contains("highwater recover cluster"));
}

#[test]
fn no_third_voter_is_expected_while_one_of_three_nodes_leaves() {
    let (mut image, mut reports) = (image(), reports());
    reports.get_mut(&node(1)).unwrap().replicas.as_mut().unwrap()[0].voters.pop();
    assert_eq!(kinds(&image, &reports), [(Warning, "controller-few-voters")]);
    image.replay(&MetadataRecord::NodeStateSet { node: node(3), state: NodeState::Decommissioning, successor: None });
    assert_eq!(kinds(&image, &reports), [(Warning, "decommission-stuck")]);
}

#[test]
fn replicas_that_need_not_share_a_rack_are_warned_of() {
    let (mut image, policy) = (image(), highwater_metadata::Policy::default());
    let register = |image: &mut MetadataImage, number, rack: &str| {
        let known = NodeRegistration::new(node(number), NodeUuid::from_bytes([1; 16]));
        image.replay(&MetadataRecord::NodeRegistered(NodeRegistration { rack: rack.to_owned(), ..known }));
    };
    [(1, "a"), (2, "b"), (3, "b")].into_iter().for_each(|(number, rack)| register(&mut image, number, rack));
    assert_eq!(problems_of_racks(&image, &policy, &Default::default()), [], "there is no third rack");
    register(&mut image, 4, "c");
    let [problem] = &problems_of_racks(&image, &policy, &Default::default())[..] else {
        panic!("one problem is expected")
    };
    assert_eq!((problem.severity, problem.kind), (Warning, "rack-shared"));
    let text = "partition 0 of topic 'orders' has replicas that share a rack: nodes [1,2,3] are in racks [a,b,b], and \
                [a,b,c] is possible";
    assert_eq!(problem.text, text);
    assert!(problem.advice.contains("`highwater cluster balance`"));
}

#[test]
fn disks_and_damage_are_told() {
    let (image, mut reports) = (image(), reports());
    reports.get_mut(&node(2)).unwrap().disk = Some(disk(5, None));
    let third = reports.get_mut(&node(3)).unwrap();
    third.disk.as_mut().unwrap().is_full = true;
    third.replicas.as_mut().unwrap()[1].is_recovering = true;
    let found = kinds(&image, &reports);
    let warning = |kind| (Warning, kind);
    assert_eq!(found, [(Critical, "disk-full"), warning("disk-low"), warning("replica-recovering")]);
}

#[test]
fn a_disk_without_a_free_byte_is_not_left_to_retention() {
    for (free_gib, advice) in [(0, "free some space"), (1, "shorten their retention")] {
        let mut reports = reports();
        reports.get_mut(&node(2)).unwrap().disk = Some(Disk { is_full: true, ..disk(free_gib, None) });
        let found = problems(&image(), &reports, &MoveAges::new(), None);
        assert!(found.len() == 1 && found[0].advice.contains(advice), "{free_gib} GiB");
    }
}

#[test]
fn a_disk_is_low_shortly_before_its_own_floor() {
    for (free_gib, floor_gib, is_low) in [(5, 1, false), (1, 1, true), (20, 20, true), (22, 20, false)] {
        let mut reports = reports();
        reports.get_mut(&node(2)).unwrap().disk = Some(disk(free_gib, Some(floor_gib)));
        assert_eq!(kinds(&image(), &reports) == [(Warning, "disk-low")], is_low, "{free_gib} GiB above {floor_gib}");
    }
}

#[test]
fn many_of_a_kind_are_counted() {
    let (mut image, reports) = (image(), reports());
    let topic = image.topic_by_id(TopicId::from_bytes(TOPIC)).unwrap();
    let wide = Topic {
        id: TopicId::from_bytes([8; 16]),
        name: TopicName::new("wide").unwrap(),
        partitions: vec![topic.partitions[0].clone(); 100],
        ..Topic::clone(topic)
    };
    image.replay(&MetadataRecord::TopicCreated(wide));
    let found = problems(&image, &reports, &MoveAges::new(), None);
    assert_eq!(found.len(), LISTED_MAX + 1);
    assert_eq!(found.last().unwrap().text, "and 80 more of type leader-missing");
}

/// Returns what would stand still if node 2 stopped.
fn without_node_2(image: &MetadataImage, reports: &BTreeMap<NodeId, NodeReport>) -> Vec<String> {
    problems_without(node(2), image, reports).into_iter().map(|problem| problem.text).collect()
}

#[test]
fn a_node_can_stop_while_the_others_are_a_majority() {
    let (mut image, mut reports) = (image(), reports());
    assert_eq!(without_node_2(&image, &reports), [""; 0]);
    let lag_of_node_3 = |reports: &mut BTreeMap<NodeId, NodeReport>, lag| {
        for replica in reports.get_mut(&node(1)).unwrap().replicas.iter_mut().flatten() {
            replica.peers[1].lag = Some(lag);
        }
    };
    lag_of_node_3(&mut reports, IN_SYNC_ENTRIES + 1);
    let without = |what| format!("without node 2, {what} would have 1 of 3 replicas in sync");
    let both = [without("the cluster's metadata"), without("partition 0 of topic 'orders'")];
    assert_eq!(without_node_2(&image, &reports), both);
    assert!(problems_without(node(3), &image, &reports).is_empty(), "node 3 is the one that is behind");
    lag_of_node_3(&mut reports, IN_SYNC_ENTRIES);
    assert_eq!(without_node_2(&image, &reports), [""; 0]);

    // Node 3 has just stopped: its leader has heard of it a moment ago.
    let stopped = reports.remove(&node(3)).unwrap();
    assert_eq!(without_node_2(&image, &reports), both);
    reports.insert(node(3), NodeReport { is_leaving: true, ..stopped.clone() });
    assert_eq!(without_node_2(&image, &reports), both);
    reports.insert(node(3), stopped);

    for replica in reports.get_mut(&node(3)).unwrap().replicas.iter_mut().flatten() {
        replica.is_recovering = true;
    }
    assert_eq!(without_node_2(&image, &reports), both, "a damaged replica does not vote");
    assign(&mut image, Assignment::new(vec![node(1), node(3)]));
    assert_eq!(without_node_2(&image, &reports), both[..1], "it does not hold the partition any more");
}

#[test]
fn a_group_without_a_leader_keeps_its_nodes_from_stopping() {
    let (image, mut reports) = (image(), reports());
    reports.remove(&node(1));
    assert_eq!(
        without_node_2(&image, &reports),
        ["the cluster's metadata has no leader", "partition 0 of topic 'orders' has no leader"]
    );
}
