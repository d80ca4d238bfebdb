//! RabbitMQ's clients against real nodes: the programs in `tests/amqp_clients`. If a client cannot be installed, its
//! tests print SKIPPED. `PYTEST_ADDOPTS='-k WORD'` selects among those in Python.

use std::process::Command;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::kafka_clients::supervise;

/// The files whose tests leave the nodes running.
const FEATURES: [&str; 9] = [
    "test_routing.py",
    "test_consumers.py",
    "test_limits.py",
    "test_streams.py",
    "test_one_engine.py",
    "test_page.py",
    "test_policies.py",
    "test_quorum.py",
    "test_exchange_types.py",
];

/// Runs a program against a new cluster, in a folder of `tests`.
pub(crate) async fn run_in(folder: &str, name: &str, command: &mut Command, nodes: u64) {
    let mut cluster = Cluster::new(&highwater_binary(), nodes, &[]).await;
    cluster.start().await;
    let addresses: Vec<&str> = (1..=nodes).map(|node| cluster.amqp_address(node)).collect();
    command.current_dir(root().join("tests").join(folder)).env("AMQP_SERVERS", addresses.join(","));
    command.env("HTTP_SERVER", cluster.http_address(nodes)).env("KAFKA_SERVERS", cluster.kafka_addresses());
    supervise(name, command, &mut cluster).await;
}

async fn pytest(files: &[&str], nodes: u64) {
    let Some(python) = installed_or_skip(Kit::Python, env!("CARGO_TARGET_TMPDIR")) else { return };
    let mut command = Command::new(python);
    // Nothing is captured, because requests to kill a node use standard output and input.
    command.args(["-m", "pytest", "-q", "--capture=no", "--tb=short", "--show-capture=no", "--durations=5"]);
    command.args(["-p", "no:cacheprovider", "-p", "no:asyncio"]).args(files).env("PYTHONDONTWRITEBYTECODE", "1");
    run_in("amqp_clients", "pytest", &mut command, nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pika_works_with_one_node() {
    pytest(&FEATURES, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pika_works_with_three_nodes() {
    pytest(&FEATURES, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_every_size_survive_kills() {
    pytest(&["test_kills.py", "test_large.py"], 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn celery_works_with_three_nodes() {
    pytest(&["test_celery.py"], 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn amqplib_works_with_three_nodes() {
    let Some(packages) = installed_or_skip(Kit::Node, env!("CARGO_TARGET_TMPDIR")) else { return };
    run_in(
        "amqp_clients",
        "amqplib",
        Command::new("node").arg("amqplib.cjs").env("NODE_PATH", packages.join("node_modules")),
        3,
    )
    .await;
}
