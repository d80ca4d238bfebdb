//! What operators read: nothing but news while all goes as planned, and one line for a condition that many partitions
//! meet at once. Real processes, whose whole logs are read.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "this test fills a disk")]

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use highwater_tests::binary::highwater_binary;
use highwater_tests::calm::{count, worries};
use highwater_tests::cluster::{Cluster, SmallDisk};
use highwater_tests::run::{Outcome, highwater};
use highwater_tests::skip;
use highwater_tests::wait::until;

/// Runs a command of the binary as a user does, with every node as a server.
fn run(cluster: &Cluster, command: &str, stdin: &str) -> Outcome {
    let words: Vec<&str> = command.split_whitespace().collect();
    let run = || highwater(&cluster.binary().to_string_lossy(), &cluster.addresses(), &words, stdin.as_bytes());
    tokio::task::block_in_place(run)
}

/// Runs a command that must succeed, and have nothing to complain about.
fn calmly(cluster: &Cluster, command: &str, stdin: &str) {
    let ran = run(cluster, command, stdin).ok();
    let said = ran.stderr.to_lowercase();
    // On a busy machine a command may say what it waits for.
    let complains = ["warn", "error", "fail"].into_iter().find(|word| said.contains(word));
    assert!(complains.is_none(), "'highwater {command}' said: {}", ran.stderr);
}

async fn until_healthy(cluster: &Cluster) {
    until("cluster health reports nothing", async || run(cluster, "cluster health", "").code == Some(0)).await;
}

fn numbers() -> String {
    (0..1_000).map(|number| format!("{number}\n")).collect()
}

/// About 15 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_planned_life_of_a_cluster_logs_no_warning() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    calmly(&cluster, "topic create orders -p 6 -r 3", "");
    calmly(&cluster, "topic create old -p 6 -r 3", "");
    calmly(&cluster, "produce orders", &numbers());
    calmly(&cluster, "produce old", &numbers());
    calmly(&cluster, "consume orders --group invoice --exit-at-end", "");
    calmly(&cluster, "topic alter orders -c retention.ms=86400000", "");
    calmly(&cluster, "topic alter orders -p 8", "");
    calmly(&cluster, "topic delete old --yes", "");

    // A node leaves for good, and another one is replaced by a new one.
    for (old, command) in [(3, "cluster decommission 3"), (2, "cluster replace 2 --by 5")] {
        let new = cluster.add_joiner().await;
        cluster.start_one(new).await;
        until_healthy(&cluster).await;
        calmly(&cluster, &format!("{command} --yes --wait"), "");
        until("a removed node stops by itself", async || !cluster.is_alive(old)).await;
        let stopped = cluster.stop(old).await.and_then(|stopped| stopped.status);
        let log = cluster.log(old);
        assert!(stopped.is_some_and(|status| status.success()), "it was planned: {stopped:?}\n{log}");
        assert_eq!(worries(&log), [""; 0], "node {old}");
        cluster.forget(old);
        calmly(&cluster, "produce orders", &numbers());
        until_healthy(&cluster).await;
    }

    // A restart, and the end of all nodes, one after the other.
    cluster.stop(4).await;
    cluster.start_one(4).await;
    calmly(&cluster, "consume orders --exit-at-end", "");
    for node in [4, 1, 5] {
        cluster.stop(node).await;
    }
    for node in cluster.ids() {
        let log = cluster.log(node);
        assert_eq!(worries(&log), [""; 0], "node {node}");
        assert!(count(&log, "the node is down") > 0, "the log was read to its end: {log}");
    }
}

/// Fills a filesystem to its last byte.
fn fill(folder: &Path) {
    let mut file =
        File::options().create(true).append(true).open(folder.join("ballast")).expect("a file can be created");
    let block = vec![0; 64 * 1024];
    while file.write_all(&block).is_ok() {}
    while file.write_all(b"0").is_ok() {}
}

/// About 20 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_disk_is_one_message_for_all_partitions() {
    let disk = match SmallDisk::mount(192) {
        Ok(disk) => disk,
        Err(why) => {
            skip("the log on a full disk", why);
            return;
        }
    };
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.put_data_on(1, disk.path());
    cluster.start().await;
    run(&cluster, "topic create orders -p 24", "").ok();
    run(&cluster, "produce orders", &numbers()).ok();
    fill(disk.path());
    until("the node reports the full disk", async || count(&cluster.log(1), "the disk is full") > 0).await;
    let refused = run(&cluster, "produce orders --timeout 1s", &numbers());
    assert_ne!(refused.code, Some(0), "no record is taken");
    // Every partition has its regular work once in this time.
    let rounds = std::time::Instant::now() + Duration::from_secs(6);
    until("all partitions had their maintenance", async || {
        fill(disk.path());
        std::time::Instant::now() > rounds
    })
    .await;
    std::fs::remove_file(disk.path().join("ballast")).expect("it can be deleted");
    until("the node reports that there is room", async || count(&cluster.log(1), "has enough free space again") > 0)
        .await;
    run(&cluster, "produce orders", &numbers()).ok();
    cluster.stop(1).await;
    let log = cluster.log(1);
    let worries = worries(&log);
    // The line names the floor.
    assert!(worries.len() == 1 && worries.iter().all(|line| line.contains("16777216")), "{worries:#?}");
}

/// About 25 s.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_majority_is_one_message_for_all_partitions() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    run(&cluster, "topic create orders -p 24 -r 3", "").ok();
    run(&cluster, "produce orders", &numbers()).ok();
    cluster.kill(2);
    cluster.kill(3);
    let failed = run(&cluster, "produce orders --timeout 2s", &numbers());
    assert_ne!(failed.code, Some(0), "nothing is acknowledged without a majority");
    until("node 1 reports it", async || count(&cluster.log(1), "have had no majority") > 0).await;
    until("node 1 reports that it refuses clients", async || count(&cluster.log(1), "is cut off") > 0).await;
    cluster.spawn(2);
    cluster.spawn(3);
    cluster.wait_ready(2).await;
    cluster.wait_ready(3).await;
    until("node 1 reports the end", async || count(&cluster.log(1), "has a majority again") > 0).await;
    let log = cluster.log(1);
    let (about, others): (Vec<&str>, Vec<&str>) =
        worries(&log).into_iter().partition(|line| line.contains("24 of the 24 partitions"));
    let (isolation, others): (Vec<&str>, Vec<&str>) = others.into_iter().partition(|line| line.contains("is cut off"));
    assert_eq!(isolation.len(), 1, "{isolation:#?}");
    // On a slow machine, the two nodes are away for so long that each has a line of its own.
    let are_expected = others.len() <= 2 && others.iter().all(|line| line.contains("has been unreachable"));
    assert!(about.len() == 1 && are_expected, "{about:#?}\n{others:#?}");
}
