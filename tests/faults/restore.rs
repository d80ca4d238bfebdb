//! Restores a whole cluster from backups of its nodes that were made one after the other under load.

#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

mod from_bucket;
mod minio;

use std::path::{Path, PathBuf};

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::{Cluster, damage};
use highwater_tests::run::{Outcome, highwater};

pub(crate) const TOPIC: &str = "orders";

pub(crate) fn verb(cluster: &Cluster, arguments: &[&str], stdin: &str) -> Outcome {
    let run = || highwater(&cluster.binary().to_string_lossy(), &cluster.addresses(), arguments, stdin.as_bytes());
    tokio::task::block_in_place(run)
}

/// Produces records with the next hundred numbers.
pub(crate) fn produce(cluster: &Cluster, from: usize) {
    let lines: String = (from..from + 100).map(|number| format!("{number}\n")).collect();
    verb(cluster, &["produce", TOPIC], &lines).ok();
}

pub(crate) fn consume(cluster: &Cluster) -> Vec<usize> {
    let read = verb(cluster, &["consume", TOPIC, "--offset", "start", "--exit-at-end"], "").ok();
    read.text().lines().map(|line| line.parse().expect("a number")).collect()
}

fn replace(data: &Path, copy: &Path) {
    damage::wipe(data);
    damage::copy(copy, data);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_of_all_nodes_are_started_together_once_they_are_made_ready() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    verb(&cluster, &["topic", "create", TOPIC, "-p", "1", "-r", "3"], "").ok();
    let directories: Vec<(PathBuf, PathBuf)> = cluster
        .ids()
        .iter()
        .map(|id| cluster.data(*id))
        .map(|data| (data.to_owned(), data.with_extension("backup")))
        .collect();
    for (id, (data, copy)) in (1..).zip(&directories) {
        produce(&cluster, (usize::try_from(id).expect("few nodes") - 1) * 100);
        cluster.stop(id).await;
        damage::copy(data, copy);
        cluster.start_one(id).await;
    }
    produce(&cluster, 300);
    for id in cluster.ids() {
        cluster.stop(id).await;
    }

    // Without preparation, the nodes reject each other's copies.
    directories.iter().for_each(|(data, copy)| replace(data, copy));
    cluster.ids().into_iter().for_each(|id| cluster.spawn(id));
    let refused = cluster.try_ready(1).await;
    assert!(refused.is_err() && cluster.log(1).contains("older copy"), "{refused:?}: {}", cluster.log_tail(1));
    cluster.ids().into_iter().for_each(|id| cluster.kill(id));

    directories.iter().for_each(|(data, copy)| replace(data, copy));
    let paths: Vec<&str> = directories.iter().map(|(data, _)| data.to_str().expect("a path in text")).collect();
    let shown = verb(&cluster, &[&["restore"], &paths[..]].concat(), "");
    assert_eq!(shown.code, Some(2), "without --yes nothing is changed: {}", shown.stderr);
    assert!(shown.stderr.contains("may be missing") && shown.text().lines().count() == 4, "{shown:?}");
    let twice = verb(&cluster, &["restore", paths[0], paths[0]], "");
    assert_ne!(twice.code, Some(0), "a directory cannot be used twice");
    for path in paths {
        verb(&cluster, &["restore", path, "--yes"], "").ok();
    }
    // A node with more records than the leaders ends; after a restart, it copies the leaders' log.
    cluster.ids().into_iter().for_each(|id| cluster.spawn(id));
    for id in cluster.ids() {
        if cluster.try_ready(id).await.is_err() {
            cluster.start_one(id).await;
        }
    }

    let kept = consume(&cluster);
    assert!((100..=300).contains(&kept.len()), "records in all copies are kept: {} records", kept.len());
    assert!(kept.iter().copied().eq(0..kept.len()), "no record in between is missing: {kept:?}");
    produce(&cluster, kept.len());
    assert!(consume(&cluster).into_iter().eq(0..kept.len() + 100), "new records follow");
}
