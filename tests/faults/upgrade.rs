//! Upgrades a cluster of an earlier release node by node, under load. `HIGHWATER_OLD_BINARY` is the path of the old
//! binary; `just upgrade` builds each release and runs the test with it.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "deadlines come from the machine itself")]

mod streams;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use highwater_tests::Node;
use highwater_tests::binary::highwater_binary;
use highwater_tests::chaos::workload::Crowd;
use highwater_tests::chaos::{Class, Plan, Scene};
use highwater_tests::resp;
use highwater_tests::run::highwater;
use highwater_tests::upgrade::Verbs;
use highwater_tests::wait::Deadline;
use highwater_types::FeatureLevel;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The timeout for the last steps of an upgrade.
const TIMEOUT: Duration = Duration::from_secs(30);

/// `fixtures/first_release.tar.gz` is the data directory of a node of the first release, with the content that
/// [`Verbs::make`] creates. It must never be regenerated.
#[test]
fn data_of_the_first_release_opens_whole() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/first_release.tar.gz");
    let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(folder.path()).status();
    assert!(unpacked.expect("tar runs").success());
    let binary = highwater_binary();
    // The second start reads the files that the first one wrote.
    for _ in 0..2 {
        let node = Node::start(&binary.to_string_lossy(), folder.path());
        let kept = Verbs { binary: &binary, servers: node.address() }.look();
        assert_eq!(kept["settings"], json!([["max.message.bytes", "100000", false], ["retention.ms", "-1", false]]));
        assert_eq!(kept["queue"], json!([10, 90, 0]), "dead, acked and leased");
        let sum = |list: &Value| list.as_array().map(|rows| rows.iter().filter_map(|row| row[2].as_u64()).sum::<u64>());
        assert_eq!((sum(&kept["ends"]), sum(&kept["offsets"])), (Some(100), Some(40)));
        assert_eq!((kept["dead"].as_array().map(Vec::len), &kept["attempts_max"]), (Some(10), &json!(2)));
        node.stop();
    }
}

/// Stops a node cleanly, and starts this binary on its data.
async fn restart_as(scene: &mut Scene, node: u64, binary: &Path) {
    scene.begin(Class::StopLeader, node).await;
    let stopped = scene.cluster.stop(node).await.expect("it was running");
    let is_success = stopped.status.is_some_and(|status| status.success());
    assert!(is_success, "node {node}: {stopped:?}\n{}", scene.cluster.log_tail(node));
    scene.cluster.use_binary(binary);
    scene.cluster.start_one(node).await;
    scene.end(Class::StopLeader);
    scene.advance(300).await;
}

/// Returns the feature level that a node reports. The first release reports none, and is at level 0.
async fn level(scene: &Scene) -> u32 {
    scene.describe_cluster().await.feature_level.unwrap_or(0)
}

async fn look(scene: &Scene, binary: &Path) -> Value {
    let (binary, servers) = (binary.to_owned(), scene.cluster.addresses());
    let look = move || Verbs { binary: &binary, servers: &servers }.look();
    tokio::task::spawn_blocking(look).await.expect("the commands succeed")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the binary of an earlier release: just upgrade"]
async fn three_nodes_are_upgraded_one_after_the_other_under_load() {
    let old =
        PathBuf::from(std::env::var_os("HIGHWATER_OLD_BINARY").expect("HIGHWATER_OLD_BINARY names the old binary"));
    let new = highwater_binary();
    let plan = Plan::three_nodes(1, BTreeMap::new());
    // Thin clients see an error when the node that they use stops, and do not retry.
    let crowd = Crowd { thin: 0, ..plan.crowd };
    let mut scene = Scene::set(&old, Plan { crowd, ..plan }).await;
    let (binary, servers) = (old.clone(), scene.cluster.addresses());
    let make = move || Verbs { binary: &binary, servers: &servers }.make();
    tokio::task::spawn_blocking(make).await.expect("the old version works");
    let kept = look(&scene, &old).await;
    let old_level = level(&scene).await;
    let clients = scene.start_clients();
    scene.advance(500).await;

    restart_as(&mut scene, 1, &new).await;
    assert_eq!(look(&scene, &new).await, kept, "together with two nodes of the old version");
    let has_streams = old_level >= FeatureLevel::EIGHTEEN.get();
    if has_streams {
        streams::work_through_every_node(&scene, 1).await;
    }
    // The new version has not written any new format yet, so a downgrade is still possible.
    restart_as(&mut scene, 1, &old).await;
    restart_as(&mut scene, 1, &new).await;
    restart_as(&mut scene, 2, &new).await;
    assert_eq!(level(&scene).await, old_level, "node 3 supports no higher level");
    assert_eq!(look(&scene, &old).await, kept, "with the old command line");
    if old_level == FeatureLevel::TWELVE.get() {
        tokio::task::block_in_place(|| refuses_a_limit_of_attempts_for_amqp(&new, scene.cluster.address(1)));
    }
    if (FeatureLevel::TWELVE.get()..FeatureLevel::SEVENTEEN.get()).contains(&old_level) {
        tokio::task::block_in_place(|| refuses_what_only_new_nodes_keep(&new, scene.cluster.address(1)));
    }
    if has_streams {
        streams::work_through_every_node(&scene, 2).await;
    } else {
        refuses_streams_and_channels(scene.cluster.redis_address(1)).await;
    }
    if old_level < FeatureLevel::NINETEEN.get() {
        tokio::task::block_in_place(|| refuses_a_standby(&new, scene.cluster.kafka_address(1)));
    }
    if old_level < FeatureLevel::QUEUE_LIMITS.get() {
        tokio::task::block_in_place(|| refuses_limits(&new, &scene));
    }
    if old_level < FeatureLevel::AMQP_10.get() {
        refuses_amqp10(scene.cluster.amqp_address(1)).await;
    }
    restart_as(&mut scene, 3, &new).await;

    let deadline = Deadline::after(TIMEOUT);
    while level(&scene).await != FeatureLevel::NEWEST.get() {
        deadline.retry("the feature level does not rise").await;
    }
    assert_eq!(look(&scene, &new).await, kept);
    if old_level < FeatureLevel::NEWEST.get() {
        refuses_to_run(&mut scene, 3, &old).await;
        scene.cluster.use_binary(&new);
        scene.cluster.start_one(3).await;
        scene.advance(300).await;
    } else {
        // The level did not have to rise, so the old version must still read everything that the new one wrote.
        restart_as(&mut scene, 3, &old).await;
        assert_eq!(look(&scene, &old).await, kept, "after node 3 has returned to the old version");
        restart_as(&mut scene, 3, &new).await;
    }
    assert_eq!(look(&scene, &new).await, kept);
    scene.conclude(clients).await.assert_good();
}

/// Checks that a new node does not accept a setting which an old leader would ignore.
fn refuses_a_limit_of_attempts_for_amqp(new: &Path, server: &str) {
    let run = |arguments: &[&str], stdin: &str| highwater(&new.to_string_lossy(), server, arguments, stdin.as_bytes());
    let definitions = json!({"queues": [{"vhost": "/", "name": "limited", "durable": true}]});
    run(&["amqp", "import", "-"], &definitions.to_string()).ok();
    let refused = run(&["queue", "set", "limited", "-g", "amqp", "--max-attempts", "2"], "");
    assert!(refused.code != Some(0) && refused.stderr.contains("upgrade all nodes"), "{refused:?}");
}

/// Checks that neither a new node nor an old one seems to accept a limit that an old leader would ignore.
fn refuses_limits(new: &Path, scene: &Scene) {
    let run = |node: u64, line: &str| {
        highwater(&new.to_string_lossy(), scene.cluster.address(node), &line.split(' ').collect::<Vec<_>>(), b"")
    };
    run(1, "topic create throttled").ok();
    run(1, "queue set throttled -g g --rate off").ok();
    for (node, line, reason) in [
        (1, "queue set throttled -g g --rate 1/s", "upgrade all nodes"),
        (1, "queue tenant throttled a -g g --concurrency 1", "upgrade all nodes"),
        (3, "queue set throttled -g g --rate 1/s", "too old"),
        (1, "queue set throttled -g g --replace-within 1m", "upgrade all nodes"),
        (3, "queue set throttled -g g --replace-within 1m", "too old"),
        (1, "schedule set throttled tick --every 1s", "upgrade all nodes"),
    ] {
        let refused = run(node, line);
        assert!(refused.code != Some(0) && refused.stderr.contains(reason), "{line}: {refused:?}");
    }
    run(1, "topic delete throttled --yes").ok();
}

/// Checks that nothing is stored or sent that the node which is not upgraded could not read.
fn refuses_what_only_new_nodes_keep(new: &Path, server: &str) {
    for line in [
        "policy set limits ^limited$ max-length=5",
        "exchange create shards --type x-consistent-hash",
        "amqp declare timed --argument x-queue-type=quorum --argument x-consumer-timeout=1000",
        "amqp declare urgent --argument x-max-priority=255",
        "mirror create old --from 127.0.0.1:1",
    ] {
        let refused = highwater(&new.to_string_lossy(), server, &line.split(' ').collect::<Vec<_>>(), b"");
        assert!(refused.code != Some(0) && refused.stderr.contains("upgrade all nodes"), "{line}: {refused:?}");
    }
}

/// Checks that no standby is made which would lack the queues of the old node.
fn refuses_a_standby(new: &Path, source: &str) {
    let (binary, folder) = (new.to_string_lossy(), tempfile::tempdir().expect("a temporary folder"));
    let standby = Node::start(&binary, folder.path());
    let refused = highwater(&binary, standby.address(), &["mirror", "create", "m", "--standby", "--from", source], b"");
    assert!(refused.code != Some(0) && refused.stderr.contains("upgrade all nodes"), "{refused:?}");
    standby.stop();
}

async fn refuses_amqp10(address: &str) {
    const HEADER_AND_OPEN: &[u8] = b"AMQP\0\x01\0\0\0\0\0\x11\x02\0\0\0\0\x53\x10\xc0\x04\x01\xa1\x01c";
    let mut stream = tokio::net::TcpStream::connect(address).await.expect("the port is open");
    stream.write_all(HEADER_AND_OPEN).await.expect("the node reads");
    let mut answer = Vec::new();
    let read = tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut answer)).await;
    let answer = String::from_utf8_lossy(&answer);
    assert!(answer.contains("upgrade all nodes"), "{read:?}: {answer}");
}

async fn refuses_streams_and_channels(address: &str) {
    let mut client =
        resp::Client::over(tokio::net::TcpStream::connect(address).await.expect("the port is open"), TIMEOUT);
    for line in ["XADD jobs * a 1", "XGROUP CREATE jobs g 0 MKSTREAM", "PUBLISH news x", "SET lock x NX"] {
        let refused = client.call(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(
            matches!(&refused, Some(resp::Value::Error(text)) if text.contains("upgrade all nodes")),
            "{line}: {refused:?}"
        );
    }
}

/// Checks that an old binary refuses to start once the cluster uses formats that it does not know.
async fn refuses_to_run(scene: &mut Scene, node: u64, old: &Path) {
    scene.cluster.stop(node).await;
    scene.cluster.use_binary(old);
    let before = scene.cluster.log(node).len();
    scene.cluster.spawn(node);
    let deadline = Deadline::after(TIMEOUT);
    while scene.cluster.is_alive(node) {
        deadline.retry(format!("the old version keeps running: {}", scene.cluster.log_tail(node))).await;
    }
    let log = scene.cluster.log(node);
    let log = log.get(before..).unwrap_or_default();
    // It meets the format of the data directory first, unless the node stopped before it had raised that.
    assert!(log.contains("format has format version 2") || log.contains("start a newer version"), "its log: {log}");
}
