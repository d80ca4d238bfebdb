//! Damage in sealed segments of running nodes: who finds it, how it is repaired, and what health and metrics say.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use highwater_broker::scrub::ScrubCounts;
use highwater_client::{NewTopic, Position, TopicChange};
use highwater_metadata::Topic;
use highwater_storage::disk::os::OsDisk;
use highwater_storage::testing::read_file;
use highwater_storage::{LogKey, ScrubProgress, inspect};
use highwater_tests::cluster::damage::flip_bit;
use highwater_types::{PartitionId, Timestamp, TopicName};

use super::harness::{Cluster, Wire, run, until};

/// The first five fill a segment. The others keep a new leader, which may search from the middle of its log, away from them.
fn values() -> Vec<Bytes> {
    (1..=36).map(|byte| vec![byte; if byte <= 6 { 200_000 } else { 1 }].into()).collect()
}

async fn start(nodes: usize, rate: &str) -> (Cluster, Arc<Topic>) {
    let mut cluster = Cluster::of(nodes, Wire::Grpc);
    cluster.set("data.scrub_interval", "200ms");
    cluster.set("data.scrub_bytes_per_second", rate);
    cluster.start_all().await;
    let new = NewTopic::new("orders").config("segment.bytes", "1048576");
    cluster.client().await.admin().create_topic(new.partitions(1)).await.unwrap();
    let name = TopicName::new("orders").unwrap();
    cluster.until_image(1, "the topic is known", |image| image.topic(&name).is_some()).await;
    let topic = cluster.server(1).node().router().topic(&name).unwrap();
    (cluster, topic)
}

/// A follower that gets two large records at once may begin its next segment with the first, so each one is awaited.
async fn append_everywhere(cluster: &Cluster, topic: &Topic, value: &[u8]) {
    cluster.append(topic, 0, value).await;
    if value.len() > 1 {
        cluster.until_caught_up(topic, 0).await;
    }
}

async fn fill(cluster: &Cluster, topic: &Topic) {
    for value in values() {
        append_everywhere(cluster, topic, &value).await;
    }
    until_filled(cluster, topic).await;
}

async fn until_filled(cluster: &Cluster, topic: &Topic) {
    for number in cluster.running() {
        let committed = || cluster.handle(number, topic, 0).map(|handle| handle.watermarks().committed.get());
        until("the replica has everything", async || committed() >= Some(36)).await;
    }
}

/// Returns the file and a position of the record with this byte.
fn locate(cluster: &Cluster, number: usize, topic: &Topic, byte: u8) -> (PathBuf, u64) {
    let folder = cluster.data_dir(number).join("logs").join(LogKey::new(topic.id.to_bytes(), 0).to_string());
    let disk = OsDisk::new();
    let found = inspect::log_files(&disk, &folder).unwrap().segments.into_iter().find_map(|file| {
        let nth = read_file(&disk, &file.path).chunks(64).position(|chunk| chunk == [byte; 64])?;
        Some((file.path, 64 * nth as u64))
    });
    found.unwrap()
}

fn damage(cluster: &Cluster, number: usize, topic: &Topic, byte: u8) {
    let (file, position) = locate(cluster, number, topic, byte);
    flip_bit(&file, position, 0);
}

/// Saves the seconds for which the last node of an orderly stop looks for a successor.
fn counts(cluster: &Cluster, number: usize) -> ScrubCounts {
    *cluster.server(number).node().scrub_counts().borrow()
}

async fn until_health(cluster: &Cluster, words: &str, is_said: bool) {
    let admin = cluster.client().await.admin();
    let says = |health| format!("{health:?}").contains(words) == is_said;
    until(words, async || admin.cluster_health().await.is_ok_and(says)).await;
}

#[test]
fn three_damaged_replicas_keep_serving_and_are_repaired_once_each_record_has_an_intact_copy() {
    run(async {
        let (mut cluster, topic) = start(3, "8MiB").await;
        fill(&cluster, &topic).await;
        for (number, byte) in [(3, 1), (2, 2), (1, 2)] {
            cluster.stop(number).await;
            damage(&cluster, number, &topic, byte);
        }
        cluster.start_some(&[1, 2]).await;
        until_health(&cluster, "none of the nodes [2,3] has sent an intact copy", true).await;
        cluster.append(&topic, 0, &values()[35]).await;

        cluster.start_all().await;
        until("all are repaired", async || (1..=3).all(|number| counts(&cluster, number).repaired == 1)).await;
        until_health(&cluster, "is damaged", false).await;
        assert!(cluster.read_all(&topic, 0).await == values());
        assert!((1..=3).all(|number| !cluster.data_dir(number).join("quarantine").exists()));
        let metrics = super::http::http(&cluster, 1).get("/metrics").await;
        assert!(metrics.text.contains("highwater_segments_repaired_total 1"));
        cluster.kill_all().await;
        let repaired = |number| {
            cluster.entries_on_disk(number, &topic, 0).into_iter().filter(|entry| entry.1 < 7).collect::<Vec<_>>()
        };
        assert!(repaired(1).len() == 7 && repaired(1) == repaired(2) && repaired(2) == repaired(3));
    });
}

#[test]
fn without_the_check_a_reader_of_damaged_records_waits_for_their_repair() {
    run(async {
        let (mut cluster, topic) = start(3, "0").await;
        fill(&cluster, &topic).await;
        cluster.stop_all().await;
        for (number, byte) in [(1, 2), (2, 4), (3, 5)] {
            damage(&cluster, number, &topic, byte);
        }
        cluster.start_all().await;
        cluster.append(&topic, 0, &values()[35]).await;
        cluster.until_caught_up(&topic, 0).await;
        assert!(cluster.read_all(&topic, 0).await == values());
        assert!((1..=3).all(|number| counts(&cluster, number).checked_bytes == 0));
        cluster.kill_all().await;
    });
}

#[test]
fn a_lookup_by_time_has_damage_repaired_that_came_after_the_records_were_read() {
    run(async {
        let (mut cluster, topic) = start(3, "0").await;
        fill(&cluster, &topic).await;
        assert!(cluster.read_all(&topic, 0).await == values());
        let leader = cluster.leader(&topic, 0).await;
        damage(&cluster, leader, &topic, 1);
        let first = [(PartitionId::new(0), Position::Timestamp(Timestamp::from_ms(0)))];
        let found = cluster.client().await.admin().lookup_offsets("orders", &first).await.unwrap();
        assert_eq!(found[0].offset.get(), 0);
        until("it is repaired", async || counts(&cluster, leader).repaired == 1).await;
        cluster.kill_all().await;
    });
}

#[test]
fn the_check_keeps_its_rate_and_damage_in_the_only_copy_is_reported_also_after_a_restart() {
    run(async {
        let began = Instant::now();
        let (mut cluster, topic) = start(1, "512KiB").await;
        fill(&cluster, &topic).await;
        until("a segment is checked", async || counts(&cluster, 1).checked_bytes > 1_000_000).await;
        assert!(began.elapsed() > Duration::from_secs(1));
        damage(&cluster, 1, &topic, 1);
        until_health(&cluster, "highwater recover logs", true).await;
        let stored = || ScrubProgress::read(&OsDisk::new(), &cluster.data_dir(1)).unwrap_or_default();
        until("the damage is stored", async || !stored().damaged.is_empty()).await;
        cluster.stop_all().await;

        cluster.set("data.scrub_interval", "7d");
        cluster.start_all().await;
        until_health(&cluster, "there is no other replica", true).await;
        assert!(matches!(counts(&cluster, 1), ScrubCounts { checked_bytes: 0, completed: Some(_), .. }));
        cluster.client().await.admin().delete_topic("orders").await.unwrap();
        until_health(&cluster, "there is no other replica", false).await;
        cluster.kill_all().await;
    });
}

#[test]
fn a_damaged_leader_fills_a_replica_that_was_away() {
    run(async {
        let (mut cluster, topic) = start(3, "0").await;
        cluster.leader(&topic, 0).await;
        cluster.stop(3).await;
        fill(&cluster, &topic).await;
        cluster.stop_all().await;
        damage(&cluster, 1, &topic, 4);
        damage(&cluster, 2, &topic, 5);
        cluster.start_all().await;
        until_filled(&cluster, &topic).await;
        assert!(cluster.read_all(&topic, 0).await == values());
        cluster.kill_all().await;
    });
}

/// Runs a scenario in which a leader's probe is to read damage, and checks that health reports it. An unplanned election
/// moves the probes or makes them needless. The scenario then has to pass too, but proves nothing, and is set up again.
fn with_a_probe_into_damage(scenario: impl AsyncFn(&mut Cluster, &Topic)) {
    run(async {
        for _ in 0..15 {
            let (mut cluster, topic) = start(3, "0").await;
            scenario(&mut cluster, &topic).await;
            let was_read = (1..=3)
                .filter_map(|number| cluster.handle(number, &topic, 0))
                .any(|handle| !handle.replica().log().damaged_segments().is_empty());
            if was_read {
                until_health(&cluster, "has sent an intact copy", true).await;
                return cluster.kill_all().await;
            }
            cluster.kill_all().await;
        }
        panic!("no probe has read the damaged entry");
    });
}

#[test]
fn a_new_leader_passes_damage_that_no_replica_can_repair_and_none_needs() {
    with_a_probe_into_damage(async |cluster, topic| {
        // A search in this log begins at entry 24, shortly before the last record of the first segment.
        for byte in 1..=48 {
            let bytes = if (21..=26).contains(&byte) { 200_000 } else { 1 };
            append_everywhere(cluster, topic, &vec![byte; bytes]).await;
        }
        cluster.until_caught_up(topic, 0).await;
        cluster.stop_all().await;
        (1..=3).for_each(|number| damage(cluster, number, topic, 25));
        // The leader has to search for the end of the log of node 3, which has not voted and lacks its last entries.
        cluster.start_some(&[1, 2]).await;
        cluster.append(topic, 0, b"after").await;
        cluster.start_all().await;
        cluster.until_caught_up(topic, 0).await;
    });
}

#[test]
fn a_new_leader_whose_probe_begins_at_an_entry_without_an_intact_copy_keeps_its_log() {
    with_a_probe_into_damage(async |cluster, topic| {
        // In a log as short as this one, the probes pass over every entry.
        for value in &values()[..7] {
            append_everywhere(cluster, topic, value).await;
        }
        cluster.until_caught_up(topic, 0).await;
        cluster.stop_all().await;
        for number in 1..=3 {
            [2, 3].into_iter().for_each(|byte| damage(cluster, number, topic, byte));
        }
        cluster.start_all().await;
        cluster.append(topic, 0, b"after").await;
        cluster.until_caught_up(topic, 0).await;
    });
}

#[test]
fn an_only_replica_is_not_copied_while_it_is_damaged() {
    run(async {
        let (mut cluster, _) = start(3, "0").await;
        let topic = cluster.create_topic("single", 1, 1).await;
        for value in values() {
            cluster.append(&topic, 0, &value).await;
        }
        let only = cluster.leader(&topic, 0).await;
        damage(&cluster, only, &topic, 3);
        cluster.client().await.admin().alter_topic("single", TopicChange::new().replicas(3)).await.unwrap();
        until_health(&cluster, "there is no other replica", true).await;
        for is_marked in [false, true] {
            cluster.append(&topic, 0, b"after").await;
            assert_eq!(cluster.handle(only, &topic, 0).unwrap().status().members.all().len(), 1);
            if is_marked {
                // A replica does this when the damage stops it.
                cluster.handle(only, &topic, 0).unwrap().replica().log().mark_damaged("a flipped bit").unwrap();
            }
            cluster.kill(only).await;
            cluster.start_one(only).await.unwrap();
        }
        assert!(!cluster.data_dir(only).join("quarantine").exists());
        cluster.kill_all().await;
    });
}
