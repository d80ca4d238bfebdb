//! Clients of AMQP 1.0 against real nodes: the programs in `tests/amqp10_clients`. If a client cannot be installed, its
//! tests print SKIPPED.
#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::process::Command;
use std::time::Duration;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::{Cluster, End};
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::kafka_clients::supervise;

use crate::amqp_clients::run_in;

const FOLDER: &str = "amqp10_clients";

/// Compiles a program of JMS, for which any warning is an error, and runs it.
async fn run_jms(program: &str, nodes: u64) {
    let Some(jars) = installed_or_skip(Kit::Jms, env!("CARGO_TARGET_TMPDIR")) else { return };
    let classes = tempfile::tempdir().expect("a temporary folder");
    let class_path = format!("{}/*:{}", jars.display(), classes.path().display());
    let mut compiler = Command::new("javac");
    compiler.current_dir(root().join("tests").join(FOLDER)).args(["-Xlint:all", "-Werror", "-cp", &class_path]);
    compiler.arg("-d").arg(classes.path()).arg("Nodes.java").arg(format!("{program}.java"));
    assert!(compiler.status().expect("javac starts").success());
    run_in(FOLDER, program, Command::new("java").args(["-XX:TieredStopAtLevel=1", "-cp", &class_path, program]), nodes)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn qpid_jms_works_with_one_node() {
    run_jms("Features", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn qpid_jms_works_with_three_nodes() {
    run_jms("Features", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transacted_sessions_move_each_message_once_while_nodes_are_killed() {
    run_jms("Failover", 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rhea_works_with_three_nodes() {
    let Some(packages) = installed_or_skip(Kit::Rhea, env!("CARGO_TARGET_TMPDIR")) else { return };
    run_in(FOLDER, "rhea", Command::new("node").arg("rhea.cjs").env("NODE_PATH", packages.join("node_modules")), 3)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rhea_gets_messages_in_order_from_a_distant_leader() {
    let Some(packages) = installed_or_skip(Kit::Rhea, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    for (one, other) in [(1, 2), (1, 3), (2, 3)] {
        cluster.network().delay(End::Node(one), End::Node(other), Duration::from_millis(100));
    }
    let addresses = [1, 2, 3].map(|node| cluster.amqp_address(node)).join(",");
    let mut command = Command::new("node");
    command.arg(root().join("tests").join(FOLDER).join("surplus.cjs"));
    command.env("NODE_PATH", packages.join("node_modules")).env("AMQP_SERVERS", addresses);
    supervise("surplus", &mut command, &mut cluster).await;
}
