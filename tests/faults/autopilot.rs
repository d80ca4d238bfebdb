//! Real processes under load grow, lose a node and shrink, without a command to balance or to repair.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;
use std::time::Duration;

use highwater_client::{Cluster, NewTopic, Node, Partition};
use highwater_tests::binary::highwater_binary;
use highwater_tests::chaos::workload::Crowd;
use highwater_tests::chaos::{Class, Plan, Scene};
use highwater_tests::run::highwater;
use highwater_tests::wait::Deadline;

const TIMEOUT: Duration = Duration::from_secs(180);

fn plan(nodes: u64, partitions: u32) -> Plan {
    let settings = [("cluster.balance_after", "5s"), ("cluster.repair_after", "5s")];
    Plan {
        nodes,
        partitions,
        crowd: Crowd { producers: 2, readers: 1, thin: 0, topic_makers: 0 },
        pause: Duration::from_millis(20),
        settings: settings.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..Plan::three_nodes(1, BTreeMap::new())
    }
}

/// Waits until no partition moves, and the nodes are as wanted.
async fn until_settled(scene: &Scene, what: &str, holds: impl Fn(&[Node]) -> bool) {
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let Cluster { nodes, .. } = scene.describe_cluster().await;
        if holds(&nodes) && scene.describe().await.partitions.iter().all(has_three_replicas) {
            return;
        }
        deadline.retry(format!("{what}: {nodes:#?}")).await;
    }
}

fn has_three_replicas(partition: &Partition) -> bool {
    partition.replicas.len() == 3 && partition.target.is_empty()
}

fn votes(node: &Node) -> bool {
    node.is_metadata_voter == Some(true)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_become_nine_lose_one_and_become_five() {
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), plan(3, 9)).await;
    for _ in 0..6 {
        scene.join().await;
    }
    let is_even = |nodes: &[Node]| nodes.iter().all(|node| node.replicas == 3 && node.preferred_leaders == 1);
    until_settled(&scene, "each node has its share", is_even).await;
    until_settled(&scene, "five nodes vote", |nodes| nodes.iter().filter(|node| votes(node)).count() == 5).await;

    let lost = scene.describe_cluster().await.controller.expect("a controller").get();
    scene.begin(Class::KillLeader, lost).await;
    scene.forget(lost);
    until_settled(&scene, "the replicas and the vote are rebuilt", |nodes| {
        let is_relieved = |node: &Node| node.is_lost && node.replicas == 0 && !votes(node);
        nodes.iter().any(is_relieved) && nodes.iter().filter(|node| votes(node)).count() == 5
    })
    .await;
    scene.end(Class::KillLeader);

    for node in std::iter::once(lost).chain(scene.cluster.ids().into_iter().take(3)) {
        scene.begin(Class::Decommission, node).await;
        let binary = scene.cluster.binary().to_string_lossy().into_owned();
        let words = ["cluster", "decommission", &node.to_string(), "--yes"];
        tokio::task::block_in_place(|| highwater(&binary, &scene.cluster.addresses(), &words, b"")).ok();
        until_settled(&scene, "a node has left", |nodes| nodes.iter().all(|known| known.id.get() != node)).await;
        scene.forget(node);
        scene.end(Class::Decommission);
    }
    assert_eq!(scene.describe_cluster().await.nodes.len(), 5);
    scene.advance(100).await;
    scene.conclude(clients).await.assert_good();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_becomes_three_and_only_topics_with_the_default_get_more_replicas() {
    let mut scene = Scene::set(&highwater_binary(), plan(1, 1)).await;
    let admin = scene.setting.client_of(1).admin();
    admin.create_topic(NewTopic::new("default").partitions(2)).await.expect("a topic");
    scene.join().await;
    scene.join().await;
    let deadline = Deadline::after(TIMEOUT);
    loop {
        let topic = admin.describe_topic("default").await.expect("the topic").topic;
        if topic.partitions.iter().all(has_three_replicas) {
            break;
        }
        deadline.retry(format!("{topic:?}")).await;
    }
    assert_eq!(scene.describe().await.partitions.first().map(|partition| partition.replicas.len()), Some(1));
    let clients = scene.start_clients();
    scene.advance(100).await;
    scene.conclude(clients).await.assert_good();
}
