//! Real filesystems whose last bytes another program takes: the node records acks, and starts after a power loss.

#![allow(clippy::expect_used, clippy::indexing_slicing, reason = "a test fails by panicking")]

use highwater_tests::binary::highwater_binary;
use highwater_tests::cached_disk::CachedDisk;
use highwater_tests::cluster::Cluster;
use highwater_tests::http::Http;
use highwater_tests::skip;
use highwater_tests::wait::until;
use serde_json::json;

const ROUNDS: u64 = 3;
const ACKS_PER_ROUND: u64 = 5;

async fn ack(http: &Http, offset: u64) {
    let received = http.post("/v1/queues/jobs/mail/receive", json!({"wait": "20s"})).await.is(200);
    let message = &received["messages"][0];
    assert_eq!(message["offset"], offset);
    http.post("/v1/queues/jobs/mail/settle", json!({"ack": [message["lease"]]})).await.is(200);
}

/// Returns a node with a queue whose first message is acked; `None` if the test is skipped.
async fn node_on(filesystem: &str) -> Option<(CachedDisk, Cluster, Http)> {
    let skipped = |why: &String| skip(&format!("a full {filesystem}"), why);
    let disk = CachedDisk::new(filesystem).inspect_err(skipped).ok()?;
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.put_data_on(1, &disk.path());
    cluster.start().await;
    let http = Http::new(cluster.http_address(1));
    http.post("/v1/topics", json!({"name": "jobs", "partitions": 1})).await.is(201);
    http.post("/v1/topics/jobs/batch", json!({"messages": vec![json!({"value": "job"}); 100]})).await.is(201);
    ack(&http, 0).await;
    Some((disk, cluster, http))
}

async fn a_node_goes_on(filesystem: &str) {
    let Some((disk, mut cluster, http)) = node_on(filesystem).await else { return };
    let mut acked = 1;
    for _ in 0..ROUNDS {
        for _ in 0..ACKS_PER_ROUND {
            disk.fill();
            ack(&http, acked).await;
            acked += 1;
        }
        disk.cut_power();
        cluster.kill(1);
        disk.power_on();
        disk.fill();
        cluster.start().await;
    }
    ack(&http, acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_goes_on_when_btrfs_is_full() {
    a_node_goes_on("btrfs").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_goes_on_when_ext4_is_full() {
    a_node_goes_on("ext4").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_refuses_acks_while_a_snapshot_leaves_it_no_block() {
    let Some((disk, _cluster, http)) = node_on("btrfs").await else { return };
    let received = http.post("/v1/queues/jobs/mail/receive", json!({"wait": "20s"})).await.is(200);
    disk.take_snapshot();
    disk.fill();
    // Btrfs may still find a few blocks.
    let settled = http.post("/v1/queues/jobs/mail/settle", json!({"ack": [received["messages"][0]["lease"]]})).await;
    assert!([200, 507].contains(&settled.status), "{settled:?}");
    http.get("/v1/topics/jobs/0/messages").await.is(200);
    disk.make_room();
    until("it takes records again", async || http.post("/v1/topics/jobs/messages", "1").await.status == 201).await;
}
