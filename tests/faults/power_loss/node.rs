//! What a node confirms to its clients: topics, records, the outcomes of queue messages, and the offsets of groups.

use highwater_tests::binary::highwater_binary;
use highwater_tests::cached_disk::CachedDisk;
use highwater_tests::cluster::Cluster;
use highwater_tests::http::Http;
use serde_json::{Value, json};

use super::{cuts, set_up};

const PARTITIONS: u64 = 4;

/// A client that notes what was confirmed, and stops at the first confirmation without a flush of the device.
struct Client<'a> {
    http: Http,
    disk: &'a CachedDisk,
    topic: String,
    /// The number of records in each partition.
    records: u64,
    acked: u64,
    dead: u64,
    committed: u64,
}

impl Client<'_> {
    /// Makes a change. Returns `Some` if the device was flushed meanwhile.
    async fn change(&self, path: &str, body: Value, status: u16) -> Option<()> {
        let flushes = self.disk.flushes();
        self.http.post(path, body).await.is(status);
        (self.disk.flushes() > flushes).then_some(())
    }

    async fn step(&mut self, value_bytes: usize) -> Option<()> {
        let (topic, value) = (self.topic.clone(), "x".repeat(value_bytes));
        let messages = Vec::from_iter((0..PARTITIONS).map(|partition| json!({"partition": partition, "value": value})));
        self.records += 1;
        self.change(&format!("/v1/topics/{topic}/batch"), json!({"messages": messages}), 201).await?;

        let taken = self.http.post(&format!("/v1/queues/{topic}/mail/receive"), json!({"wait": "20s"})).await.is(200);
        let (outcome, count) =
            if self.records.is_multiple_of(3) { ("reject", &mut self.dead) } else { ("ack", &mut self.acked) };
        *count += 1;
        let settle = json!({outcome: [taken["messages"][0]["lease"]]});
        self.change(&format!("/v1/queues/{topic}/mail/settle"), settle, 200).await?;

        self.committed = self.records;
        let commit = json!({"topic": topic, "partition": 0, "offset": self.committed});
        self.change(&format!("/v1/groups/{topic}/commit"), commit, 204).await
    }

    async fn run(&mut self, steps: u64, value_bytes: usize) {
        for _ in 0..steps {
            if self.step(value_bytes).await.is_none() {
                break;
            }
        }
    }

    async fn check(&self) {
        let (topic, get) = (&self.topic, async |path: String| self.http.get(&path).await.is(200));
        for partition in 0..PARTITIONS {
            let end = get(format!("/v1/topics/{topic}/{partition}/messages?from=end")).await;
            assert_eq!(end["high_watermark"], self.records, "partition {partition} of {topic}");
        }
        let queue = get(format!("/v1/queues/{topic}/mail")).await;
        assert_eq!([&queue["acked"], &queue["dead"]], [self.acked, self.dead], "{queue}");
        assert_eq!(get(format!("/v1/groups/{topic}")).await["partitions"][0]["offset"], self.committed);
    }
}

/// Never ends, but stops writing before the disk is full.
async fn write_large_records(http: &Http) {
    let batch = json!({"messages": [{"value": "x".repeat(100_000)}]});
    for _ in 0..300 {
        http.post("/v1/topics/neighbour/batch", batch.clone()).await.is(201);
    }
    std::future::pending().await
}

async fn nothing_confirmed_is_lost(filesystem: &str) {
    let Some((disk, mut dice)) = set_up(filesystem) else { return };
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.put_data_on(1, &disk.path());
    cluster.start().await;
    let http = Http::new(cluster.http_address(1));
    // Small records go through the journal, or the lane beside a neighbour. Large ones make a round sync the filesystem.
    let cases = (0..cuts()).flat_map(|_| [(100, false), (100, true), (40_000, false)]);
    for (number, (value_bytes, has_neighbour)) in cases.enumerate() {
        let (http, topic) = (http.clone(), format!("topic-{number}"));
        http.post("/v1/topics", json!({"name": topic, "partitions": PARTITIONS})).await.is(201);
        let mut client = Client { http, disk: &disk, topic, records: 0, acked: 0, dead: 0, committed: 0 };
        let (neighbour, steps) = (client.http.clone(), dice.between(10..=60));
        if has_neighbour {
            neighbour.post("/v1/topics", json!({"name": "neighbour"})).await.is(201);
        }
        tokio::select! {
            () = client.run(steps, value_bytes) => {}
            () = write_large_records(&neighbour), if has_neighbour => {}
        }
        disk.cut_power();
        cluster.kill(1);
        disk.power_on();
        cluster.start().await;
        client.check().await;
        client.http.send("DELETE", &format!("/v1/topics/{}", client.topic), ()).await.is(204);
        if has_neighbour {
            neighbour.send("DELETE", "/v1/topics/neighbour", ()).await.is(204);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_on_ext4_keeps_what_it_has_confirmed() {
    nothing_confirmed_is_lost("ext4").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_on_xfs_keeps_what_it_has_confirmed() {
    nothing_confirmed_is_lost("xfs").await;
}
