//! Third-party Kafka clients against one node, and against three nodes of which one is killed: the scripts in
//! `tests/kafka_clients`. If a client cannot be installed, its tests print SKIPPED.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "this test writes the transcripts")]

use std::path::Path;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::compose::root;
use highwater_tests::examples::{self, Kit};
use highwater_tests::kafka_clients::{Script, Tap, Tool, installed, run};
use highwater_tests::skip;

use crate::sqs_clients::run_pytest;

/// Runs one script against this number of nodes.
async fn works(script: &str, tool: Tool, nodes: u64) {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    if let Err(why) = installed(tool, tools)
        .and_then(|found| if tool == Tool::Java { installed(Tool::Python, tools) } else { Ok(found) })
    {
        skip(&format!("{script} against {nodes} nodes"), why);
        return;
    }
    let mut cluster = Cluster::new(&highwater_binary(), nodes, &[]).await;
    for id in cluster.ids() {
        cluster.add_settings(id, "cluster", &format!("rack = 'rack-{id}'"));
    }
    cluster.start().await;
    let script = Script { name: script, tool, tools, bootstrap: None, is_session: false };
    run(script, &mut cluster).await.expect("it is installed");
}

/// Records the transcripts that `crates/apps/server/tests/kafka/transcripts.rs` replays. Run this after installing another
/// version of a client.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "writes into the source tree: cargo test -p highwater-tests --test clients record_the -- --ignored"]
async fn record_the_transcripts() {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let python = Tool::Python;
    for (name, tool) in [("confluent", python), ("kafka_python", python), ("aio", python), ("kcat", Tool::Kcat)] {
        let tap = Tap::listen().await;
        let mut cluster = Cluster::new(&highwater_binary(), 1, &[("kafka.advertised", tap.address())]).await;
        cluster.start().await;
        let (file, onward) = (format!("{name}.py"), cluster.kafka_addresses());
        let script = Script { name: &file, tool, tools, bootstrap: Some(tap.address()), is_session: true };
        tokio::select! {
            ran = run(script, &mut cluster) => ran.expect("it can be installed"),
            () = tap.serve(&onward) => {}
        }
        let fixture = root().join(format!("crates/apps/server/tests/kafka/fixtures/{name}.hex"));
        std::fs::write(fixture, tap.transcript()).expect("the source tree can be written");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confluent_kafka_works_with_one_node() {
    works("confluent.py", Tool::Python, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn confluent_kafka_works_with_three_nodes() {
    works("confluent.py", Tool::Python, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_python_works_with_one_node() {
    works("kafka_python.py", Tool::Python, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kafka_python_works_with_three_nodes() {
    works("kafka_python.py", Tool::Python, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aiokafka_works_with_one_node() {
    works("aio.py", Tool::Python, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn aiokafka_works_with_three_nodes() {
    works("aio.py", Tool::Python, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kcat_works_with_one_node() {
    works("kcat.py", Tool::Kcat, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn kcat_works_with_three_nodes() {
    works("kcat.py", Tool::Kcat, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn four_clients_process_exactly_once_through_kills() {
    works("exactly_once.py", Tool::Java, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn both_kinds_of_group_count_exactly_through_kills() {
    works("groups.py", Tool::Java, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_consumer_reads_at_the_follower_in_its_rack() {
    works("nearest.py", Tool::Python, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_for_a_coordinator_outlasts_its_election() {
    works("coordinator.py", Tool::Python, 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes both cores for minutes: just kafka-systems"]
async fn connect_and_streams_count_exactly_through_kills() {
    works("systems.py", Tool::Java, 3).await;
}

#[test]
fn seven_clients_read_over_each_kind_of_gap() {
    let tools = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let needed = [
        ("JARS", installed(Tool::Java, tools)),
        ("GO_OFFSETS", installed(Tool::Go, tools)),
        ("KAFKA_PYTHON", installed(Tool::Python, tools)),
        ("NODE_PATH", examples::installed(Kit::Node, tools).map(|packages| packages.join("node_modules"))),
    ];
    run_pytest("mirror_clients", &["test_gaps.py"], |command| {
        for (variable, found) in needed {
            match found {
                Ok(path) => _ = command.env(variable, path),
                Err(why) => {
                    command.env_remove(variable);
                    skip(&format!("gaps with the clients that need {variable}"), why);
                }
            }
        }
    });
}
