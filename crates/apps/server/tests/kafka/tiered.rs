//! Every front reads records that are only in the bucket, and goes on with its other work while the bucket stalls.

mod queues;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt;
use highwater_broker::node::NodeOptions;
use highwater_bucket::object_store::limit::LimitStore;
use highwater_bucket::object_store::memory::InMemory;
use highwater_bucket::object_store::{GetResult, ObjectStore, ObjectStoreExt};
use highwater_bucket::{Bucket, BucketOptions};
use highwater_client::{Client, NewTopic, OffsetReset, Position, Timestamp, TopicChange};
use highwater_server::Server;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use highwater_tier::Tier;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, FetchRequest, OffsetForLeaderEpochRequest};
use serde_json::json;

use super::committed_readers::Open;
use super::harness::{self, Fixture};
use super::requests::{fetch_request, name};
use crate::batches::batch;
use crate::config::config;
use crate::http::{each, event_lines};
use crate::users::TOPIC;

/// Longer than the client's timeout, so a fetch that is not woken fails its test.
const LONG_WAIT_MS: i32 = 60_000;

/// A node with a topic of two partitions, and a bucket that takes one request at a time.
struct Node {
    fixture: Fixture,
    store: Arc<LimitStore<InMemory>>,
    client: Client,
    http: Http,
    kafka: harness::Client,
}

impl Node {
    async fn start() -> Self {
        let (data, store) = (tempfile::tempdir().unwrap(), Arc::new(LimitStore::new(InMemory::new(), 1)));
        let options = BucketOptions { interval: Duration::from_millis(100), ..BucketOptions::default() };
        let tier = Some(Tier::new(Bucket::on(Arc::clone(&store) as Arc<dyn ObjectStore>, options), 64 << 20));
        let adjust = move |options| NodeOptions { tier, maintenance_pause: Duration::from_millis(50), ..options };
        let settings = config(&data, &[("http.webhook_networks", "127.0.0.1/32")]);
        let server = Server::start_with(settings, Box::new(adjust)).await.unwrap();
        let client = Client::connect(&server.address().to_string()).await.unwrap();
        client.admin().create_topic(NewTopic::new(TOPIC).partitions(2).config("retention.ms", "-1")).await.unwrap();
        let (http, fixture) = (Http::new(server.address_of("http").unwrap()), Fixture { server, data });
        Self { kafka: harness::Client::connect(fixture.address()), fixture, store, client, http }
    }

    /// Waits until all records of partition 0 are only in the bucket.
    async fn offload(&self, topic: &str) {
        let change = TopicChange::new().set("remote.storage.enable", "true").set("local.retention.bytes", "0");
        self.client.admin().alter_topic(topic, change.set("segment.ms", "1")).await.unwrap();
        until("the records have left the disk", async || {
            let first = self.client.admin().describe_topic(topic).await.unwrap().topic.partitions.remove(0);
            first.remote.is_some_and(|remote| Some(remote.local_start) == first.high_watermark)
        })
        .await;
    }

    /// Keeps the bucket from answering until the result is dropped.
    async fn stall(&self) -> GetResult {
        self.store.put(&"stall".into(), "x".into()).await.unwrap();
        self.store.get(&"stall".into()).await.unwrap()
    }

    fn write(&mut self, partition: i32, values: &[&[u8]]) {
        assert_eq!(self.kafka.produce(TOPIC, partition, batch(values)).0, 0);
    }

    fn fetch(&mut self, request: &FetchRequest) -> Vec<PartitionData> {
        self.kafka.call(12, request).responses.remove(0).partitions
    }

    fn offsets<const N: usize>(&mut self, timestamps: [i64; N]) -> [i64; N] {
        timestamps.map(|timestamp| self.kafka.find_offset(11, TOPIC, 0, timestamp).0)
    }
}

/// Returns the error of each partition, and whether it has records.
fn outcomes(partitions: &[PartitionData]) -> Vec<(i16, bool)> {
    let has_records = |records: &Bytes| !records.is_empty();
    partitions.iter().map(|one| (one.error_code, one.records.as_ref().is_some_and(has_records))).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reader_gets_from_the_bucket_what_it_got_from_the_disk() {
    let mut node = Node::start().await;
    node.write(0, &[b"1", b"2", b"3"]);
    for is_commit in [false, true] {
        let mut transaction = Open::begin(std::slice::from_ref(&node.fixture), "producer");
        transaction.write(1);
        transaction.end(is_commit, &node.client).await;
    }
    let requests =
        [0, 1].map(|level| fetch_request(TOPIC, LONG_WAIT_MS, 1 << 20, &[(0, 0)]).with_isolation_level(level));
    let (fetched, found) = (requests.each_ref().map(|one| node.fetch(one)), node.offsets([-1, -2, -3, 0, 1_002]));
    assert_eq!(fetched[1][0].aborted_transactions.as_ref().unwrap()[0].first_offset, 3);
    assert_eq!(node.offsets([-4, -5, -6]), [0, -1, -1]);

    node.offload(TOPIC).await;
    assert_eq!(requests.each_ref().map(|one| node.fetch(one)), fetched);
    assert_eq!((node.offsets([-1, -2, -3, 0, 1_002]), node.offsets([-4, -5, -6])), (found, [7, 6, 7]));
    let reader = node.client.reader().topic(TOPIC).from(Position::Timestamp(Timestamp::from_ms(1_002)));
    assert_eq!(reader.build().await.unwrap().next_record().await.unwrap().unwrap().offset.get(), 2);
    let mut member =
        node.client.consumer("g").topics([TOPIC]).on_no_offset(OffsetReset::Earliest).build().await.unwrap();
    for offset in [0, 1, 2, 5] {
        assert_eq!(member.next_record().await.unwrap().unwrap().offset.get(), offset);
    }
    let read = node.http.get("/v1/topics/orders/0/messages?from=start").await.is(200);
    assert_eq!(each(&read["messages"], "offset"), json!([0, 1, 2, 5]));
    let events = node.http.get("/v1/topics/orders/events?from=start&max=4").await;
    assert_eq!(event_lines(&events.text, "data").iter().filter(|line| line.contains("offset")).count(), 4);
    let received = node.http.post("/v1/queues/orders/q/receive", json!({"max": 9, "wait": "20s"})).await.is(200);
    assert_eq!(each(&received["messages"], "offset"), json!([0, 1, 2, 5]));

    let below = DeleteRecordsPartition::default().with_offset(2);
    let topic = DeleteRecordsTopic::default().with_name(name(TOPIC)).with_partitions(vec![below]);
    node.kafka.call(2, &DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(20_000));
    assert_eq!((node.offsets([-2, 0]), node.fetch(&requests[0])[0].error_code), ([2, 2], 1));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_bucket_holds_up_no_other_partition_and_its_backlog_is_shown() {
    let mut node = Node::start().await;
    node.write(0, &[b"old"]);
    node.offload(TOPIC).await;
    let stall = node.stall().await;
    node.write(0, &[b"new", b"newest"]);
    node.write(1, &[b"other"]);
    let both = fetch_request(TOPIC, LONG_WAIT_MS, 1 << 20, &[(0, 0), (1, 0)]);
    assert_eq!(outcomes(&node.fetch(&both)), [(0, false), (0, true)]);
    assert_eq!(node.offsets([-2, -3, 1_001]), [0, 2, 2]);
    let epoch = OffsetForLeaderPartition::default().with_leader_epoch(0).with_current_leader_epoch(-1);
    let topic = OffsetForLeaderTopic::default().with_topic(name(TOPIC)).with_partitions(vec![epoch]);
    let ends = node.kafka.call(4, &OffsetForLeaderEpochRequest::default().with_topics(vec![topic]));
    assert_eq!(ends.topics[0].partitions[0].end_offset, 1);

    let remote = node.http.get("/v1/topics/orders").await.is(200)["partitions"][0]["remote"].take();
    assert_eq!(["local_start", "uploaded_end", "waiting_records"].map(|field| remote[field].clone()), [1, 1, 2]);
    let metrics = node.http.get("/metrics").await.text;
    assert!(metrics.contains(r#"partition_upload_lag_records{topic="orders",partition="0"} 2"#), "{metrics}");

    let in_session = fetch_request(TOPIC, LONG_WAIT_MS, 1 << 20, &[(0, 0)]).with_session_epoch(0);
    node.kafka.send(12, 1, &in_session);
    node.kafka.another().metadata(12, TOPIC);
    drop(stall);
    assert_eq!(outcomes(&node.kafka.receive::<FetchRequest>(12, 1).responses[0].partitions), [(0, true)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_object_is_an_error_until_it_is_back_and_no_queue_skips_it() {
    let mut node = Node::start().await;
    node.write(0, &[b"1"]);
    node.offload(TOPIC).await;
    let objects: Vec<_> = node.store.list(None).map_ok(|object| object.location).try_collect().await.unwrap();
    let object = objects.iter().find(|key| key.as_ref().contains("/0/records/")).unwrap();
    node.store.rename(object, &"aside".into()).await.unwrap();
    let failed = node.http.get("/v1/topics/orders/0/messages?from=start").await;
    assert!(failed.status == 500 && failed.text.contains("is missing from the bucket"), "{failed:?}");
    let request = fetch_request(TOPIC, 50, 1 << 20, &[(0, 0)]);
    until("a fetch has the error", async || outcomes(&node.fetch(&request)) == [(56, false)]).await;
    assert_eq!(node.http.post("/v1/queues/orders/q/receive", "").await.is(200)["messages"], json!([]));

    node.store.rename(&"aside".into(), object).await.unwrap();
    let received = node.http.post("/v1/queues/orders/q/receive", json!({"wait": "20s"})).await.is(200);
    assert_eq!(each(&received["messages"], "value"), json!(["1"]));
    assert_eq!(outcomes(&node.fetch(&request)), [(0, true)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_topic_names_the_records_that_were_not_uploaded() {
    let mut node = Node::start().await;
    node.write(0, &[b"1", b"2", b"3"]);
    node.offload(TOPIC).await;
    Open::begin(std::slice::from_ref(&node.fixture), "producer").write(1);
    node.write(0, &[b"behind an open transaction"]);
    let admin = node.client.admin();
    admin.delete_topic(TOPIC).await.unwrap();
    let (_, missing) = admin.restore_topic_with_missing(TOPIC, Default::default()).await.unwrap();
    let missing: Vec<_> = missing[0].iter().map(|gap| gap.missing_from.get()..gap.continues_at.get()).collect();
    assert_eq!(missing, Vec::from_iter(Some(3..5)));
}
