//! Every node lists the lag of all consumer groups, and needs little traffic for that while they are idle.

use highwater_client::{Position, SeekGroup};
use serde_json::json;

use super::harness::{Cluster, Wire, until, with_three};
use super::http::http;
use crate::http::each;

/// Enough groups that every node coordinates some.
const GROUPS: usize = 24;
const PARTITIONS: u32 = 100;

async fn seek_all(cluster: &Cluster, to: Position) {
    let admin = cluster.client().await.admin();
    for number in 0..GROUPS {
        admin.seek_group(SeekGroup::new(format!("group-{number}")).topic("orders", to)).await.unwrap();
    }
}

async fn until_lag_is(cluster: &Cluster, lag: u64) {
    for number in cluster.running() {
        until("a node lists the lag", async || {
            let listed = http(cluster, number).get("/v1/groups").await.is(200);
            let lags = each(&listed["groups"], "lag_records");
            listed["omissions"] == json!([]) && lags == json!(vec![json!({"orders": lag}); GROUPS])
        })
        .await;
    }
}

#[test]
fn the_ends_of_partitions_are_sent_again_only_after_a_change() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", PARTITIONS, 1).await;
        seek_all(cluster, Position::Start).await;
        until_lag_is(cluster, 0).await;
        cluster.append(&topic, 7, b"new").await;
        until_lag_is(cluster, 1).await;
        seek_all(cluster, Position::End).await;
        until_lag_is(cluster, 0).await;

        // The key of a partition alone has 20 bytes, and two nodes would get each.
        let sent = || cluster.server(1).node().peers().sent().bytes;
        until("a list takes less traffic than the keys of the partitions", async || {
            let before = sent();
            http(cluster, 1).get("/v1/groups").await.is(200);
            sent() - before < 20 * u64::from(PARTITIONS)
        })
        .await;
    });
}

#[test]
fn a_list_says_when_it_lacks_groups_or_lag() {
    with_three(Wire::Memory, async |cluster| {
        cluster.create_topic("orders", 3, 1).await;
        seek_all(cluster, Position::Start).await;
        until_lag_is(cluster, 0).await;
        cluster.kill(3).await;
        until("another node coordinates the groups", async || {
            let listed = http(cluster, 1).get("/v1/groups").await.is(200);
            let omissions = listed["omissions"].to_string();
            let has_all = listed["groups"].as_array().unwrap().len() == GROUPS;
            assert!(has_all || omissions.contains("groups may be missing"), "{listed}");
            assert!(omissions.contains("the lag may be too low in 1 topic"), "{listed}");
            !omissions.contains("groups may be missing")
        })
        .await;
    });
}
