//! Three real processes and specific faults that a random schedule would hardly produce: a rolling restart, a deleted
//! data directory, full disks, damaged files. Each test ends with a check of the history.
#![allow(clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "deadlines come from the machine itself")]

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use highwater_storage::disk::os::OsDisk;
use highwater_storage::starts;
use highwater_tests::binary::highwater_binary;
use highwater_tests::chaos::workload::Crowd;
use highwater_tests::chaos::{Class, Plan, Scene};
use highwater_tests::cluster::{SmallDisk, damage};
use highwater_tests::skip;
use highwater_tests::wait::Deadline;
use highwater_types::NodeId;

fn plan() -> Plan {
    Plan::three_nodes(1, BTreeMap::new())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_costs_clients_nothing_but_time() {
    // Thin clients see an error when the node that they use stops, and do not retry.
    let crowd = Crowd { thin: 0, ..plan().crowd };
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), Plan { crowd, ..plan() }).await;
    for node in scene.cluster.ids() {
        scene.begin(Class::StopLeader, node).await;
        let stopped = scene.cluster.stop(node).await.expect("the node was running");
        assert!(
            stopped.status.is_some_and(|status| status.success()),
            "node {node}: {stopped:?}\n{}",
            scene.cluster.log(node)
        );
        scene.advance(300).await;
        scene.cluster.start_one(node).await;
        scene.end(Class::StopLeader);
        scene.advance(300).await;
    }
    let outcome = scene.conclude(clients).await;
    outcome.assert_good();
    let count = |what| outcome.report.counts.get(what);
    assert_eq!(count("records acknowledged"), count("records sent"), "no client saw an error");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_may_stop_at_once_and_start_in_any_order() {
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), plan()).await;
    for order in [[3, 2, 1], [2, 3, 1]] {
        scene.advance(500).await;
        scene.begin(Class::KillAll, 0).await;
        for node in order {
            scene.cluster.kill(node);
        }
        for node in order {
            scene.cluster.spawn(node);
            // Give this node time to start as far as it can on its own.
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
        for node in order {
            scene.cluster.wait_ready(node).await;
        }
        scene.end(Class::KillAll);
    }
    scene.conclude(clients).await.assert_good();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_lost_its_data_is_refused_under_its_old_id() {
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), plan()).await;
    scene.cluster.kill(3);
    let data = scene.cluster.data(3).to_owned();
    let kept = data.with_extension("kept");
    std::fs::rename(&data, &kept).expect("the data can be moved away");
    scene.cluster.spawn(3);
    let ended = scene.cluster.try_ready(3).await;
    let log = scene.cluster.log(3);
    assert!(ended.is_err_and(|why| why.starts_with("ended")), "the node did not refuse to start: {log}");
    assert!(log.contains("new id") && log.contains("join"), "the message explains what happened and what to do: {log}");
    scene.advance(500).await;
    // With its own data, the node starts normally.
    damage::wipe(&data);
    std::fs::rename(&kept, &data).expect("the data can be moved back");
    scene.cluster.start_one(3).await;
    scene.conclude(clients).await.assert_good();
}

/// Waits until node 3 has recorded that node 2 kept running after `copy` of its directory was made.
async fn until_seen_running_on(scene: &Scene, copy: &Path) {
    let starts = |folder: &Path| starts::read(&OsDisk::new(), folder).ok().flatten().map(|saved| saved.starts);
    let copied = starts(copy).and_then(|starts| starts.newest()).expect("the copy contains its starts");
    let remembered = || starts(scene.cluster.data(3))?.of(NodeId::new(2)).last().copied();
    let deadline = Deadline::after(Duration::from_secs(60));
    while remembered() <= Some(copied) {
        deadline.retry(format!("node 3 knows {:?}, the copy {copied}", remembered())).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_copy_of_a_data_directory_is_refused() {
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), plan()).await;
    let data = scene.cluster.data(2).to_owned();
    let (copy, newest) = (data.with_extension("copy"), data.with_extension("newest"));
    for runs in [true, false] {
        scene.advance(300).await;
        if runs {
            damage::copy(&data, &copy);
        } else {
            scene.cluster.stop(2).await;
            damage::copy(&data, &copy);
            scene.cluster.start_one(2).await;
        }
        until_seen_running_on(&scene, &copy).await;
        // Node 3 misses the records that are acknowledged now; it only knows that node 2 kept running.
        scene.cluster.kill(3);
        scene.advance(300).await;
        scene.begin(Class::KillAll, 0).await;
        scene.cluster.kill(2);
        scene.cluster.kill(1);
        std::fs::rename(&data, &newest).expect("the data can be moved away");
        std::fs::rename(&copy, &data).expect("the copy can be moved into its place");
        scene.cluster.spawn(2);
        scene.cluster.spawn(3);
        let ended = scene.cluster.try_ready(2).await;
        let log = scene.cluster.log_tail(2);
        assert!(ended.is_err_and(|why| why.starts_with("ended")), "the node serves with an older copy: {log}");
        assert!(
            log.contains("older copy") && log.contains("docs/operate/recovery.md"),
            "the message explains what to do: {log}"
        );
        // With its newest data, the node starts normally.
        damage::wipe(&data);
        std::fs::rename(&newest, &data).expect("the data can be moved back");
        scene.cluster.spawn(2);
        scene.cluster.spawn(1);
        for node in scene.cluster.ids() {
            scene.cluster.wait_ready(node).await;
        }
        scene.end(Class::KillAll);
    }
    scene.conclude(clients).await.assert_good();
}

/// A file that fills up a filesystem until it is dropped.
struct Ballast(PathBuf);

impl Ballast {
    fn load(data: &Path) -> Self {
        let path = data.parent().expect("the data is on its own filesystem").join("ballast");
        let mut file = File::create(&path).expect("a file can be created");
        let block = vec![0; 64 * 1024];
        while file.write_all(&block).is_ok() {}
        Self(path)
    }
}

impl Drop for Ballast {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disks_refuse_and_recover_without_a_restart() {
    if let Err(why) = SmallDisk::mount(1) {
        skip("full disks of a cluster", why);
        return;
    }
    let settings = vec![("data.free_bytes_min".to_owned(), "16MiB".to_owned())];
    let (mut scene, clients) =
        Scene::with_clients(&highwater_binary(), Plan { small_disk_mib: 128, settings, ..plan() }).await;
    let leader = scene.leader(&mut highwater_tests::Dice::new(1)).await;
    let follower = scene.cluster.ids().into_iter().find(|id| *id != leader).expect("there are three");

    // Records are still stored if a majority has space.
    scene.history.remark(format!("the disk of node {follower} is full"));
    let full = Ballast::load(scene.cluster.data(follower));
    scene.advance(500).await;
    drop(full);

    for full in [vec![leader], scene.cluster.ids()] {
        scene.history.remark(format!("the disks of nodes {full:?} are full"));
        let ballast: Vec<Ballast> = full.iter().map(|node| Ballast::load(scene.cluster.data(*node))).collect();
        tokio::time::sleep(Duration::from_secs(3)).await;
        drop(ballast);
        scene.advance(500).await;
    }
    for node in scene.cluster.ids() {
        assert!(scene.cluster.is_alive(node), "node {node} has ended: {}", scene.cluster.log(node));
    }
    scene.conclude(clients).await.assert_good();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_files_of_one_node_are_found_and_nothing_is_lost() {
    let (mut scene, clients) = Scene::with_clients(&highwater_binary(), plan()).await;
    let mut seen = Vec::new();
    for name in [".segment", "manifest", "checkpoint", "vote"] {
        scene.advance(300).await;
        scene.cluster.kill(2);
        let files = damage::files(scene.cluster.data(2));
        let found = files.iter().find(|(path, bytes)| {
            let is_it = path.file_name().is_some_and(|file| file.to_string_lossy().contains(name));
            is_it && *bytes > 0
        });
        let Some((path, _)) = found else { continue };
        seen.push(name);
        // In a segment, this is in the first entry after the header; in the other files, in their content.
        let byte = if name == ".segment" { 150 } else { 30 };
        damage::flip_bit(path, byte, 3);
        scene.history.remark(format!("flipped a bit of {}", path.display()));
        scene.cluster.spawn(2);
        if let Err(why) = scene.cluster.try_ready(2).await {
            let log = scene.cluster.log(2);
            let file = path.file_name().expect("a file has a name").to_string_lossy();
            assert!(log.contains(&*file), "the error names the file {file}: {why}: {log}");
            scene.cluster.kill(2);
            damage::flip_bit(path, byte, 3);
            scene.cluster.start_one(2).await;
        }
    }
    assert!(seen.len() >= 3, "the files were found: {seen:?}");
    scene.conclude(clients).await.assert_good();
}
