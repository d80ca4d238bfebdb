//! Mirrors between clusters of real processes. The checks in `tests/mirror_clients` add a real Kafka and real clients; if
//! those cannot be installed, their tests print SKIPPED.

use std::path::Path;
use std::time::Duration;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::kafka_clients::{Tool, installed};
use highwater_tests::run::{Outcome, highwater};
use highwater_tests::skip;
use highwater_tests::wait::Deadline;

use crate::sqs_clients::run_pytest;

async fn cluster(nodes: u64) -> Cluster {
    let mut cluster = Cluster::new(&highwater_binary(), nodes, &[]).await;
    cluster.start().await;
    cluster
}

fn with_input(cluster: &Cluster, command: &str, input: &str) -> Outcome {
    let (binary, words): (_, Vec<_>) = (cluster.binary().to_string_lossy(), command.split(' ').collect());
    tokio::task::block_in_place(|| highwater(&binary, &cluster.addresses(), &words, input.as_bytes()))
}

fn run(cluster: &Cluster, command: &str) -> String {
    with_input(cluster, command, "").ok().text().to_owned()
}

fn refusal(cluster: &Cluster, command: &str) -> String {
    let outcome = with_input(cluster, command, "");
    assert_ne!(outcome.code, Some(0), "{command}");
    outcome.stderr
}

fn lines(numbers: std::ops::Range<u32>) -> String {
    numbers.map(|number| format!("{number}\n")).collect()
}

/// Waits until the output of a command has a text.
async fn until_shown(cluster: &Cluster, command: &str, text: &str) {
    let deadline = Deadline::after(Duration::from_secs(60));
    while !with_input(cluster, command, "").text().contains(text) {
        deadline.retry(format_args!("'{command}' does not show {text:?}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_topic_moves_with_its_offsets_and_positions_while_nodes_are_killed() {
    let (source, mut target) = (cluster(1).await, cluster(3).await);
    run(&source, "topic create orders -p 1");
    run(&source, "topic create gone -p 1");
    with_input(&source, "produce orders", &lines(0..100)).ok();
    run(&source, "consume orders --group billing --exit-at-end");
    run(&target, &format!("mirror create old --from {}", source.kafka_addresses()));
    until_shown(&target, "mirror status old -o json", r#""copied":100,"#).await;
    assert!(refusal(&target, "produce orders early").contains("read-only copy"));
    for node in 1..=3 {
        let first = u32::try_from(node).unwrap() * 100;
        with_input(&source, "produce orders", &lines(first..first + 100)).ok();
        target.kill(node);
        target.start_one(node).await;
    }

    run(&source, "topic delete gone --yes");
    until_shown(&target, "cluster health", "the source has deleted it").await;
    assert!(refusal(&target, "mirror promote old").contains("--accept-loss"));
    run(&target, "mirror promote old orders");
    assert!(run(&target, "mirror verify old orders").contains("equal records: 400;"));
    run(&target, "produce orders 400");
    assert_eq!(run(&target, "consume orders --group billing --exit-at-end"), lines(100..401));

    run(&source, "produce orders forgotten");
    until_shown(&target, "cluster health", "a producer still writes there").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_runs_only_the_jobs_that_its_source_has_not_finished() {
    let (mut source, standby) = (cluster(3).await, cluster(3).await);
    let work = "queue work jobs --group workers --exit-when-empty -- cat";
    run(&source, "topic create jobs -p 1");
    run(&source, "queue set jobs --group workers");
    run(&standby, &format!("mirror create main --standby --from {}", source.kafka_addresses()));
    with_input(&source, "produce jobs", &lines(0..20)).ok();
    run(&source, work);
    run(&source, "produce jobs unfinished");
    run(&source, "vhost create shop");
    until_shown(&standby, "vhost list", "shop").await;
    until_shown(&standby, "queue stats jobs --group workers -o json", r#""acked":20"#).await;
    until_shown(&standby, "mirror status main -o json", r#""copied":21,"#).await;
    assert!(run(&standby, "mirror verify main").contains("equal queues: 1"));
    assert!(refusal(&standby, work).contains("standby"));
    assert!(refusal(&standby, "queue pause jobs --group workers").contains("standby"));
    assert!(refusal(&standby, "vhost create other").contains("standby"));

    (1..=3).for_each(|node| source.kill(node));
    run(&standby, "mirror failover main --yes");
    assert_eq!(run(&standby, work), "unfinished");
    run(&standby, "vhost create other");
}

fn with_kafka(files: &[&str]) {
    match installed(Tool::Java, Path::new(env!("CARGO_TARGET_TMPDIR"))) {
        Ok(jars) => run_pytest("mirror_clients", files, |command| _ = command.env("JARS", jars)),
        Err(why) => skip(&format!("{files:?} against Kafka"), why),
    }
}

#[test]
fn a_live_system_moves_in_from_kafka() {
    with_kafka(&["test_move.py"]);
}

#[test]
fn the_traps_of_other_mirrors_are_avoided_and_logins_work() {
    with_kafka(&["test_traps.py", "test_logins.py"]);
}

#[test]
fn groups_move_with_their_state() {
    with_kafka(&["test_groups.py"]);
}

#[test]
fn copies_and_standbys_work_with_each_protocol() {
    run_pytest("mirror_clients", &["test_copies.py", "test_sets.py", "test_standby.py", "test_streams.py"], |_| ());
}
