//! Shows that the history checker finds a bug behind each kind of client, and a power loss those of the flusher.
#![cfg(debug_assertions)]

use std::cell::Cell;
use std::panic::catch_unwind;
use std::time::Duration;

use highwater_broker::planted::{Bug, plant};
use highwater_groups::planted as of_groups;
use highwater_proto::v1;
use highwater_storage::planted as of_storage;
use highwater_tests::history::Finding;
use serde_json::json;

use super::cluster::{Cluster, pass_seconds, simulate_seed};
use super::consumer_members::come_and_go_during;
use super::drivers::{QUEUE, Scene, amqp, share, sqs};
use super::machine::Power;
use super::random::work_during;
use super::random_deletions::combine;

const WRITES: u64 = 24;

/// Finds a seed with a violation, which has none without the bug. Any first seed will do, but a good one saves the search.
fn is_found<B: Copy>(
    plant: fn(Option<B>),
    bug: B,
    invariant: &str,
    first_seed: u64,
    run: impl AsyncFn(&Cluster) -> (Vec<Finding>, usize),
) {
    let findings = |seed, bug| {
        let found = Cell::new(Vec::new());
        plant(bug);
        simulate_seed(seed, 3, async |cluster| found.set(run(cluster).await.0));
        plant(None);
        found.take()
    };
    let seed = (first_seed..first_seed + 30)
        .find(|seed| findings(*seed, Some(bug)).iter().any(|found| found.invariant == invariant));
    assert_eq!(findings(seed.expect("the bug is found"), None), []);
}

async fn kill_the_leader(cluster: &Cluster) {
    tokio::time::sleep(Duration::from_millis(500)).await;
    cluster.set(0, Power::Off);
    pass_seconds(1).await;
    cluster.mend().await;
}

#[test]
fn a_repeated_publication_of_amqp_is_stored_twice() {
    is_found(plant, Bug::RepeatedPublicationStored, "jobs_end_once", 7, async |cluster| {
        work_during(&Scene::new(cluster, amqp::new).await, 40, kill_the_leader(cluster)).await
    });
}

#[test]
fn an_unanswered_deletion_of_sqs_is_confirmed() {
    is_found(plant, Bug::UnansweredRemovalConfirmed, "jobs_end_once", 2, async |cluster| {
        work_during(&Scene::new(cluster, sqs::new).await, 200, kill_the_leader(cluster)).await
    });
}

#[test]
fn the_ack_of_an_expired_share_lock_is_confirmed() {
    is_found(plant, Bug::LostLockConfirmed, "jobs_end_once", 1, async |cluster| {
        let scene = Scene::new(cluster, share::new).await;
        cluster
            .set_queue(QUEUE, "workers", v1::QueueSettings { lease_ms: Some(200), ..Default::default() })
            .await
            .unwrap();
        work_during(&scene, 600, pass_seconds(3)).await
    });
}

#[test]
fn a_member_gets_a_partition_before_it_is_released() {
    is_found(of_groups::plant, of_groups::Bug::GivenBeforeReleased, "one_reader_a_partition", 1, async |cluster| {
        come_and_go_during(cluster, pass_seconds(10)).await
    });
}

#[test]
fn a_full_disk_takes_unfinished_messages() {
    is_found(plant, Bug::FullDiskTakesUnfinished, "unfinished_is_kept", 1, combine);
}

#[test]
fn acks_free_what_a_consumer_group_has_not_read() {
    is_found(plant, Bug::CommitHoldsNothing, "unfinished_is_kept", 1, combine);
}

#[test]
fn an_at_least_once_dead_letter_is_discarded() {
    is_found(plant, Bug::UnroutedLetterDiscarded, "unfinished_is_kept", 1, combine);
}

#[test]
fn a_new_policy_revives_a_discarded_message() {
    is_found(plant, Bug::DiscardedLetterMoved, "unfinished_is_kept", 9, combine);
}

#[test]
fn the_time_to_live_of_one_queue_applies_to_another() {
    is_found(plant, Bug::QueueTtlShared, "unfinished_is_kept", 2, combine);
}

#[test]
fn compaction_counts_nothing() {
    is_found(plant, Bug::CompactionNotCounted, "unfinished_is_kept", 7, combine);
}

/// Writes to two topics together, cuts the power after some seconds, and returns how many records the second one has kept.
fn kept_by_a_power_loss(bug: Option<of_storage::Bug>, sizes: [usize; 2], seconds: u64) -> u64 {
    let count = Cell::new(0);
    of_storage::plant(bug);
    simulate_seed(1, 1, async |cluster| {
        let write = async |topic, bytes| {
            let batch = json!({"messages": [{"value": "x".repeat(bytes)}]});
            cluster.ask(&format!("POST /v1/topics/{topic}/batch"), batch).await
        };
        for topic in ["first", "second"] {
            cluster.ask("POST /v1/topics", json!({"name": topic})).await;
        }
        for _ in 0..WRITES {
            tokio::join!(write("first", sizes[0]), write("second", sizes[1]));
        }
        pass_seconds(seconds).await;
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.mend().await;
        write("second", 100).await;
        count.set(cluster.replica(0, "second").unwrap().record_count() - 1);
    });
    of_storage::plant(None);
    count.get()
}

#[test]
fn a_small_write_passes_a_large_one_without_its_sync() {
    let kept = |bug| kept_by_a_power_loss(bug, [40_000, 100], 0);
    assert_eq!(kept(None), WRITES);
    assert!(kept(Some(of_storage::Bug::LaneNotSynced)) < WRITES);
}

#[test]
fn the_journal_is_emptied_after_a_write_back_without_a_sync() {
    let kept = |bug| kept_by_a_power_loss(bug, [10_000; 2], 6);
    assert_eq!(kept(None), WRITES);
    // The checkpoint shows the loss, so the node refuses to start.
    let failure = catch_unwind(|| kept(Some(of_storage::Bug::WriteBackTakenForSync))).unwrap_err();
    assert!(failure.downcast_ref::<String>().unwrap().ends_with("all nodes are ready"));
}
