//! `highwater cluster can-stop`, with which a supervisor asks before it stops a node.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "durations come from the machine itself")]

use std::process::Command;
use std::time::{Duration, Instant};

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::run::{Outcome, highwater};
use highwater_tests::wait::until;

fn on(cluster: &Cluster, node: u64, arguments: &[&str]) -> Outcome {
    let run = || highwater(&cluster.binary().to_string_lossy(), cluster.address(node), arguments, b"");
    tokio::task::block_in_place(run)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_may_stop_only_while_the_others_can_do_without_it() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    on(&cluster, 1, &["topic", "create", "orders", "-p", "3", "-r", "3"]).ok();
    let ask = ["cluster", "can-stop"];
    let wait = ["cluster", "can-stop", "--wait=60s"];

    let socket = format!("--server=unix:{}", cluster.data(1).join("local.sock").display());
    let allowed = on(&cluster, 1, &[&wait[..], &[&socket]].concat()).ok();
    assert!(allowed.text().contains("node 1 can be stopped"), "the socket belongs to node 1: {allowed:?}");
    let allowed = on(&cluster, 1, &wait).ok();
    assert!(allowed.text().contains("node 1 can be stopped"), "{allowed:?}");
    let refused = on(&cluster, 2, &ask);
    assert_eq!(refused.code, Some(1), "node 1 may stop at any moment: {refused:?}");
    assert!(refused.text().contains("without node 2"), "{refused:?}");
    on(&cluster, 2, &wait).ok();

    cluster.stop(3).await;
    let refused = on(&cluster, 2, &ask);
    assert_eq!(refused.code, Some(1), "node 3 has just stopped: {refused:?}");
    cluster.start_one(3).await;
    on(&cluster, 2, &wait).ok();
}

/// A transfer to a node that stops takes five seconds to time out. The fastest of three stops counts, because the machine
/// may stall.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_stop_together_do_not_wait_to_hand_over_to_each_other() {
    let (mut cluster, mut fastest) = (Cluster::new(&highwater_binary(), 3, &[]).await, Duration::MAX);
    for topic in ["a", "b", "c"] {
        cluster.start().await;
        on(&cluster, 1, &["topic", "create", topic, "-p", "9", "-r", "3"]).ok();
        on(&cluster, 1, &["cluster", "can-stop", "--wait=60s"]).ok();
        let (pids, began) = (cluster.ids().into_iter().map(|node| cluster.pid(node).to_string()), Instant::now());
        assert!(Command::new("sh").args(["-c", "kill $@", "sh"]).args(pids).status().expect("sh runs").success());
        until("all nodes have stopped", async || (1..=3).all(|node| !cluster.is_alive(node))).await;
        fastest = fastest.min(began.elapsed());
        (1..=3).for_each(|node| cluster.kill(node));
    }
    assert!(fastest < Duration::from_secs(5), "{fastest:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_of_a_topic_names_the_partitions_that_a_stopped_node_leaves_without_a_leader() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    on(&cluster, 1, &["topic", "create", "orders", "-p", "3", "-r", "1"]).ok();
    cluster.stop(3).await;
    let alter = || on(&cluster, 1, &["topic", "alter", "orders", "-c", "retention.ms=1d"]).stderr;
    until("the command warns", async || alter().contains("1 partition of topic orders cannot be used yet")).await;
}
