//! `highwater recover`: a node continues past damage, and a cluster from the nodes that are left.
#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests damage files")]

use std::path::PathBuf;
use std::process::Command;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::{Cluster, damage};
use highwater_tests::examples::Program;
use highwater_tests::run::Outcome;
use highwater_tests::wait::until;
use serde_json::Value;

use crate::restore::verb;

const SKIP: u64 = 1_000_000_000;

fn run(cluster: &Cluster, line: &str) -> Outcome {
    verb(cluster, &line.split_whitespace().collect::<Vec<_>>(), "")
}

fn recover(cluster: &Cluster, id: u64, line: &str) -> Outcome {
    run(cluster, &format!("recover {line} --data {}", cluster.data(id).display()))
}

/// Produces each value as a batch of its own.
fn produce(cluster: &Cluster, target: &str, values: &[&str]) {
    let line: Vec<&str> = ["produce"].into_iter().chain(target.split(' ')).collect();
    values.iter().for_each(|value| drop(verb(cluster, &line, value).ok()));
}

#[track_caller]
fn assert_records(cluster: &Cluster, source: &str, expected: &[(u64, &str)]) {
    let read = run(cluster, &format!("consume {source} --offset start --exit-at-end -o json")).ok();
    let records: Vec<Value> = read.text().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let found: Vec<_> =
        records.iter().filter_map(|record| record["offset"].as_u64().zip(record["value"].as_str())).collect();
    assert_eq!(found, expected, "{source}");
}

/// Returns the segment of a node that has this text, and its position there.
fn find_text(cluster: &Cluster, id: u64, text: &str) -> Option<(PathBuf, usize)> {
    let find = |(file, _): (PathBuf, u64)| {
        let bytes = std::fs::read(&file).ok().filter(|_| file.extension().is_some_and(|it| it == "segment"))?;
        Some((file, bytes.windows(text.len()).position(|window| window == text.as_bytes())?))
    };
    damage::files(&cluster.data(id).join("logs")).into_iter().find_map(find)
}

/// Damages the entry of node 1 that has this text, and returns its segment.
fn damage_text(cluster: &Cluster, text: &str) -> PathBuf {
    let (file, at) = find_text(cluster, 1, text).expect("a log has the text");
    damage::flip_bit(&file, at as u64, 0);
    file
}

async fn until_healthy(cluster: &Cluster) {
    until("the cluster is healthy", async || run(cluster, "cluster health").code == Some(0)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_node_continues_past_damage_in_a_partition_a_coordinator_and_the_metadata() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.start().await;
    run(&cluster, "topic create orders -p 1").ok();
    run(&cluster, "queue set orders --group workers").ok();
    produce(&cluster, "orders", &["before", "damaged", "after"]);
    assert_records(&cluster, "orders --group readers", &[(0, "before"), (1, "damaged"), (2, "after")]);
    assert!(recover(&cluster, 1, "logs --yes").stderr.contains("in use"));
    cluster.stop(1).await;
    let segment = damage_text(&cluster, "damaged");
    damage::flip_bit(&segment.with_file_name("manifest"), 30, 0);
    damage_text(&cluster, "readers");
    damage_text(&cluster, "orders");

    let told = recover(&cluster, 1, "logs");
    assert!(told.code == Some(2) && told.text().contains("offsets 1 to 1 are lost"), "{told:?}");
    cluster.spawn(1);
    assert!(cluster.try_ready(1).await.is_err() && cluster.log(1).contains("highwater recover logs"));
    recover(&cluster, 1, "logs --yes").ok();
    assert!(recover(&cluster, 1, "logs").ok().stderr.contains("nothing to do"));
    run(&cluster, &format!("dump {} --verify", cluster.data(1).display())).ok();

    cluster.start_one(1).await;
    produce(&cluster, "orders", &["new"]);
    assert_records(&cluster, "orders", &[(0, "before"), (2, "after"), (3 + SKIP, "new")]);
    assert_records(&cluster, "orders --group readers", &[(3 + SKIP, "new")]);
    assert_eq!(
        run(&cluster, "queue work orders --group workers --exit-when-empty -- cat").ok().text(),
        "beforeafternew"
    );
}

/// Returns a cluster in which damage holds up the move of an only replica off node 1, and the damaged segment.
async fn with_a_waiting_move() -> (Cluster, PathBuf) {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    run(&cluster, "topic create orders -p 1 -r 1").ok();
    run(&cluster, "cluster move orders --to 1 --wait").ok();
    produce(&cluster, "orders", &["before", "damaged", "after"]);
    let segment = damage_text(&cluster, "damaged");
    run(&cluster, "cluster move orders --to 2").ok();
    (cluster, segment)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_only_log_that_is_missing_during_a_move_is_not_replaced_and_holds_up_no_other() {
    let (mut cluster, segment) = with_a_waiting_move().await;
    cluster.stop(1).await;
    let (folder, away) = (segment.parent().expect("its folder"), cluster.data(1).with_extension("away"));
    std::fs::rename(folder, &away).expect("it can be moved");
    cluster.start_one(1).await;
    let name = folder.file_name().expect("it has a name").to_string_lossy();
    until("health names the log", async || run(&cluster, "cluster health -o json").text().contains(&*name)).await;
    run(&cluster, "cluster move orders --cancel").ok();
    run(&cluster, "topic create other -p 1 -r 1").ok();
    run(&cluster, "cluster move other --to 1 --wait=30s").ok();
    produce(&cluster, "other", &["new"]);
    cluster.stop(1).await;

    std::fs::rename(away, folder).expect("no new log is in its place");
    assert!(recover(&cluster, 1, "logs --yes").ok().text().contains("offsets 1 to 1 are lost"));
    cluster.start_one(1).await;
    assert_records(&cluster, "orders", &[(0, "before"), (2, "after")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_that_damage_holds_up_can_be_cancelled() {
    let (cluster, _) = with_a_waiting_move().await;
    assert!(run(&cluster, "cluster move orders --to 3").stderr.contains("cancel it first"));

    let script = r#""$0" cluster move orders --to 2 --wait=2m --server "$1" 2>&1 | grep --line-buffered -o 'is moving\|was cancelled.*'"#;
    let mut waiting =
        Program::start(Command::new("sh").args(["-c", script]).arg(cluster.binary()).arg(cluster.addresses()));
    waiting.wait_for(&["is moving"]);

    run(&cluster, "cluster move orders --cancel --wait").ok();
    waiting.wait_for(&["was cancelled; it is on nodes 1"]);
    assert!(run(&cluster, "cluster move orders --cancel").stderr.contains("is not moving"));
    assert_eq!(run(&cluster, "consume orders --offset 2 --exit-at-end").ok().text(), "after\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damage_that_a_read_passes_in_the_active_segment_is_repaired_or_reported() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    for (topic, replicas, nodes) in [("replicated", 3, "1,2,3"), ("single", 1, "1")] {
        let value = format!("damaged in {topic}");
        run(&cluster, &format!("topic create {topic} -p 1 -r {replicas}")).ok();
        run(&cluster, &format!("cluster move {topic} --to {nodes} --wait")).ok();
        run(&cluster, &format!("cluster transfer {topic} --to 1 --wait")).ok();
        produce(&cluster, topic, &["before", &value, "after"]);
        let has_it = |id| find_text(&cluster, id, &value).is_some();
        until("every replica has it", async || (1..=replicas).all(has_it)).await;
        damage_text(&cluster, &value);
        assert_eq!(run(&cluster, &format!("consume {topic} --offset 2 --exit-at-end")).ok().text(), "after\n");
    }
    until("it is repaired", async || cluster.log(1).contains("the damaged segment is repaired")).await;
    assert_records(&cluster, "replicated", &[(0, "before"), (1, "damaged in replicated"), (2, "after")]);
    until("it is reported", async || run(&cluster, "cluster health -o json").text().contains("no other replica")).await;
    assert!(cluster.is_alive(1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tiered_partition_loses_nothing_that_the_bucket_has() {
    let bucket = tempfile::tempdir().expect("a folder");
    let url = bucket.path().to_str().expect("a path in text");
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[("bucket.url", url), ("bucket.interval", "1s")]).await;
    cluster.start().await;
    run(&cluster, "topic create orders -p 1 --config remote.storage.enable=true").ok();
    produce(&cluster, "orders", &["uploaded"]);
    let changed = |is_wanted: &dyn Fn(&PathBuf) -> bool| {
        let files = damage::files(bucket.path()).into_iter().map(|(file, _)| file).filter(is_wanted);
        files.filter_map(|file| file.metadata().and_then(|facts| facts.modified()).ok()).max()
    };
    until("a manifest follows the upload", async || {
        let object =
            changed(&|file| std::fs::read(file).is_ok_and(|bytes| bytes.windows(8).any(|it| it == b"uploaded")));
        // An unfinished file has a suffix.
        let is_whole = |name: &str| name.chars().all(|c| c.is_ascii_digit() || c == '-');
        let is_manifest = |file: &PathBuf| file.to_string_lossy().split("/manifests/").nth(1).is_some_and(is_whole);
        object.is_some() && changed(&is_manifest) >= object
    })
    .await;
    cluster.stop(1).await;
    let segment = damage_text(&cluster, "uploaded");
    assert!(recover(&cluster, 1, "logs --yes").stderr.contains("bucket.url is not set"));
    let line = format!("logs --yes --set bucket.url={url}");
    assert!(recover(&cluster, 1, &line).ok().text().contains("nothing is lost"));
    cluster.start_one(1).await;
    assert_records(&cluster, "orders", &[(0, "uploaded")]);

    cluster.stop(1).await;
    damage::wipe(segment.parent().expect("the folder of the log"));
    recover(&cluster, 1, &line).ok();
    cluster.start_one(1).await;
    produce(&cluster, "orders", &["new"]);
    assert_records(&cluster, "orders", &[(0, "uploaded"), (1 + SKIP, "new")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_nodes_continues_refuses_the_others_and_grows_again() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    run(&cluster, "topic create orders -p 1 -r 3").ok();
    assert_records(&cluster, "orders --group readers", &[]);
    until_healthy(&cluster).await;
    // Without node 3, node 2 has all that is acknowledged.
    cluster.stop(3).await;
    produce(&cluster, "orders", &["kept"]);
    assert_records(&cluster, "orders --group readers", &[(0, "kept")]);
    cluster.start_one(3).await;
    cluster.kill(2);
    produce(&cluster, "orders", &["lost"]);
    [1, 3].into_iter().for_each(|id| cluster.kill(id));

    let told = recover(&cluster, 2, "cluster");
    assert!(told.code == Some(2) && told.text().contains("from offset 1 on are lost"), "{told:?}");
    assert_eq!(recover(&cluster, 2, "cluster --yes").ok().text(), told.text());
    assert!(recover(&cluster, 2, "cluster --yes").ok().stderr.contains("nothing to do"));
    cluster.start_one(2).await;
    produce(&cluster, "orders", &["new"]);
    assert_records(&cluster, "orders --group readers", &[(1 + SKIP, "new")]);
    assert!(run(&cluster, "cluster health").text().contains("needs 3 nodes"));

    [1, 3].into_iter().for_each(|id| cluster.spawn(id));
    for id in [1, 3] {
        until("the lost node ends", async || !cluster.is_alive(id)).await;
        assert!(cluster.log(id).contains("was removed"), "{}", cluster.log_tail(id));
        cluster.forget(id);
    }
    for _ in 0..2 {
        let id = cluster.add_joiner().await;
        cluster.start_one(id).await;
    }
    until("the topic and the metadata have three replicas", async || {
        let topic: Value =
            serde_json::from_str(run(&cluster, "topic describe orders -o json").text()).unwrap_or_default();
        let voters = run(&cluster, "cluster status -o json").text().matches(r#""metadata_voter":true"#).count();
        voters == 3 && topic["partitions"][0]["replicas"].as_array().is_some_and(|replicas| replicas.len() == 3)
    })
    .await;
    run(&cluster, "cluster drain 2 --wait").ok();
    assert_records(&cluster, "orders", &[(0, "kept"), (1 + SKIP, "new")]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_of_five_nodes_continue_with_the_newest_copy_of_each_partition() {
    let mut cluster = Cluster::new(&highwater_binary(), 5, &[]).await;
    cluster.start().await;
    let topics = [("both", "1,4,5"), ("none", "1,2,3"), ("all", "1,2,3,4,5")];
    for (topic, nodes) in topics {
        run(&cluster, &format!("topic create {topic} -p 1 -r {}", nodes.split(',').count())).ok();
        run(&cluster, &format!("cluster move {topic} --to {nodes} --wait")).ok();
    }
    until_healthy(&cluster).await;
    // Node 4 misses the records, and node 5 cannot.
    for id in [3, 4] {
        cluster.stop(id).await;
    }
    topics.iter().for_each(|(topic, _)| produce(&cluster, topic, &["old"]));
    [1, 2, 3].into_iter().for_each(|id| cluster.forget(id));
    cluster.kill(5);

    let [four, five] = [4, 5].map(|id| {
        let file = cluster.data(id).with_extension("survey").display().to_string();
        recover(&cluster, id, &format!("cluster --save {file}")).ok();
        file
    });
    for (files, refusal) in [(five.clone(), "no file is from node 4"), (format!("{four} {four}"), "two files")] {
        assert!(recover(&cluster, 4, &format!("cluster --yes --with {files}")).stderr.contains(refusal));
    }
    let line = format!("cluster --yes --with {four} {five}");
    [5, 4, 5, 4].into_iter().for_each(|id| drop(recover(&cluster, id, &line).ok()));
    cluster.start().await;
    topics.iter().for_each(|(topic, _)| produce(&cluster, topic, &["new"]));
    assert_records(&cluster, "both", &[(0, "old"), (1, "new")]);
    assert_records(&cluster, "none", &[(SKIP, "new")]);
    assert_records(&cluster, "all", &[(0, "old"), (1 + SKIP, "new")]);
    cluster.kill(4);
    assert!(recover(&cluster, 4, &line).stderr.contains("has run since"));
}
