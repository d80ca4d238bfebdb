//! A topic that is synced after its acknowledgements, on three processes that are killed, and then lose their page cache.
//! The simulation has the power losses that really take records.

#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use std::collections::BTreeSet;

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::{Cluster, damage};
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use serde_json::{Value, json};

use crate::restore::{TOPIC, consume, produce, verb};

/// Produces a hundred records, waits until every node defers its syncs, produces a hundred more, and kills all nodes.
async fn produce_and_kill(cluster: &mut Cluster, from: usize) {
    produce(cluster, from);
    for id in cluster.ids() {
        let is_marked = async || {
            damage::files(cluster.data(id)).iter().any(|(path, _)| path.extension() == Some("unsynced".as_ref()))
        };
        until("the log has its mark", is_marked).await;
    }
    produce(cluster, from + 100);
    cluster.ids().into_iter().for_each(|id| cluster.kill(id));
}

fn printed(cluster: &Cluster, arguments: &[&str]) -> Value {
    serde_json::from_str(verb(cluster, &[arguments, &["-o", "json"]].concat(), "").ok().text()).expect("JSON")
}

fn gaps(cluster: &Cluster) -> Vec<Value> {
    printed(cluster, &["topic", "describe", TOPIC])["partitions"][0]["gaps"].as_array().expect("gaps").clone()
}

/// Checks the counts of a topic with 400 records before its gap and 100 after it.
async fn the_gap_is_counted_nowhere(cluster: &Cluster) {
    let http = Http::new(cluster.http_address(cluster.ids()[0]));
    // With this look-ahead the queue does not reach the gap.
    verb(cluster, &["queue", "set", TOPIC, "--group", "idle", "--look-ahead", "10"], "").ok();
    for (group, offset) in [("at-gap", 400), ("before-gap", 350)] {
        let commit = json!({"topic": TOPIC, "partition": 0, "offset": offset});
        http.post(&format!("/v1/groups/{group}/commit"), commit).await.is(204);
    }
    // A count is missing while the leadership returns to its preferred node.
    let are_counts_right = async || {
        let get = async |path: &str| serde_json::from_str::<Value>(&http.get(path).await.text).expect("JSON");
        let (groups, at_gap) = (get("/v1/groups").await, get("/v1/groups/at-gap").await);
        let records = [
            &get("/v1/topics").await["topics"][0]["messages"],
            &printed(cluster, &["topic", "list"])[0]["records"],
            &get("/v1/queues").await["queues"][0]["open"],
            &get(&format!("/v1/queues/{TOPIC}/idle")).await["waiting"],
            &printed(cluster, &["queue", "stats", TOPIC, "--group", "idle"])["total"]["waiting"],
        ]
        .map(Value::as_u64);
        let lags = [
            &groups["groups"][0]["lag_records"][TOPIC],
            &at_gap["partitions"][0]["lag_records"],
            &groups["groups"][1]["lag_records"][TOPIC],
            &printed(cluster, &["group", "describe", "before-gap"])["total"]["lag_records"],
        ]
        .map(Value::as_u64);
        assert!(records.iter().chain(&lags).flatten().all(|count| *count <= 500), "{records:?} {lags:?}");
        records == [Some(500); 5]
            && lags == [100, 100, 150, 150].map(Some)
            && at_gap["partitions"][0]["lag_ms"].is_u64()
    };
    until("HTTP and the command line count the records that exist", are_counts_right).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_kill_leaves_no_gap_and_readers_and_queues_pass_that_of_a_power_loss() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    verb(&cluster, &["topic", "create", TOPIC, "-p", "1", "-r", "3", "--config", "flush.ms=5s"], "").ok();
    produce_and_kill(&mut cluster, 0).await;
    cluster.start().await;
    assert_eq!((consume(&cluster), gaps(&cluster)), ((0..200).collect(), Vec::new()));

    produce_and_kill(&mut cluster, 200).await;
    for id in cluster.ids() {
        // The node no longer recognizes its page cache, as after a new boot.
        damage::flip_bit(&cluster.data(id).join("recovering/cache"), 30, 0);
    }
    cluster.start().await;
    produce(&cluster, 400);
    assert_eq!(consume(&cluster), (0..500).collect::<Vec<_>>());
    assert!(
        matches!(&gaps(&cluster)[..], [gap] if gap["missing_from"] == 400 && gap["continues_at"].as_u64() > Some(400))
    );
    assert!(cluster.ids().into_iter().any(|id| cluster.log(id).contains("acknowledged records may be missing")));
    the_gap_is_counted_nowhere(&cluster).await;

    let work = ["queue", "work", TOPIC, "--group", "billing", "--exit-when-empty", "--", "sh", "-c", "cat; echo"];
    let worked = verb(&cluster, &work, "").ok();
    // A message comes again if the leadership returns to its preferred node while the worker has it.
    let numbers: BTreeSet<usize> = worked.text().lines().map(|line| line.parse().expect("a number")).collect();
    assert_eq!(numbers, (0..500).collect());
}
