//! Every kind of queue and reader over the largest gap that a recovery or a restore leaves. One that visits each offset
//! never ends.
//!
//! Each topic has the values 1 and 2 before the gap, and 3 and 4 after it.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use highwater_amqp_wire::Method;
use highwater_broker::node::NodeOptions;
use highwater_broker::recover::{Mode, Plan, RecoverOptions, StoppedNode};
use highwater_broker::restore::RestoreOptions;
use highwater_client::{LocateBy, MessageOutcome};
use highwater_routing::table::{Table, Value as Field};
use highwater_runtime::clock::Clock;
use highwater_server::Server;
use highwater_storage::disk::os::OsDisk;
use highwater_tests::http::{Http, Receiver};
use highwater_tests::wait::until;
use highwater_types::batch::{BatchHeader, records};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::harness::{Client, Fixture, TIMEOUT};
use super::requests::fetch_request;
use super::share_records::consumer::{ACCEPT, Consumer};
use crate::amqp::harness::{self as amqp, declare};
use crate::clocks::sqs;
use crate::config::config;
use crate::http::each;
use crate::users::{GROUP, TOPIC};

const SKIP: i64 = 10_000_000_000_000;
/// The offset of the first record after the gap.
const AFTER: i64 = 2 + SKIP;
const ALL: [&str; 4] = ["1", "2", "3", "4"];
const SQS_QUEUES: [&str; 2] = ["jobs", "jobs.fifo"];

struct Node {
    fixture: Fixture,
    http: Http,
}

/// Returns the declarations of the AMQP queues. Their limits hold four messages.
fn amqp_queues() -> [(&'static str, Table); 4] {
    let dead_letters = [("x-dead-letter-exchange", "".into()), ("x-dead-letter-routing-key", "plain".into())];
    [
        ("by-bytes", Table::from([("x-max-length-bytes", Field::I64(4))])),
        ("by-count", Table::from([("x-max-length", Field::I64(4))])),
        ("rejected", Table::from(dead_letters)),
        ("plain", Table::default()),
    ]
}

impl Node {
    fn of(fixture: Fixture) -> Self {
        Self { http: Http::new(fixture.server.address_of("http").unwrap()), fixture }
    }

    /// Returns the only node that is left of three.
    async fn recovered() -> Self {
        let [first, second, third] = Fixture::three().await;
        let node = Self::of(first);
        node.create().await;
        node.write(["1", "2"]).await;
        let logs = |fixture: &Fixture| {
            let open = fixture.server.node().router().open_partitions().into_iter();
            open.map(|(id, handle)| (id, handle.status().last_index)).collect::<std::collections::BTreeMap<_, _>>()
        };
        until("all replicas are equal", async || [&second, &third].iter().all(|it| logs(it) == logs(&node.fixture)))
            .await;
        let Fixture { server, data } = node.fixture;
        for server in [server, second.server, third.server] {
            server.shutdown().await.unwrap();
        }
        let (skip, now) = (SKIP.cast_unsigned(), Clock::system().now());
        let options = RecoverOptions { skip, bucket: None, ignores_bucket: false, now };
        let stopped = StoppedNode::open(Arc::new(OsDisk::new()), data.path(), options).unwrap();
        stopped.recover_cluster(&Plan::new(vec![stopped.survey().unwrap()]).unwrap(), Mode::Change).unwrap();
        drop(stopped);
        Self::start(data, &[]).await
    }

    /// Returns a node that was restored from the bucket of another one.
    async fn restored(bucket: &Path) -> Self {
        let settings = [
            ("bucket.url", bucket.to_str().unwrap()),
            ("topic.default_remote_storage", "true"),
            ("bucket.stop_timeout", "1m"),
        ];
        let lost = Self::start(tempfile::tempdir().unwrap(), &settings).await;
        let router = lost.fixture.server.node().router();
        until("the bucket is recorded", async || router.image().shared_bucket().is_some()).await;
        lost.create().await;
        lost.write(["1", "2"]).await;
        lost.fixture.server.shutdown().await.unwrap();
        let data = tempfile::tempdir().unwrap();
        let options = RestoreOptions {
            tier: config(&data, &settings).bucket.open_tier().unwrap().unwrap(),
            disk: Arc::new(OsDisk::new()),
            data_dir: data.path().to_owned(),
            nodes: 1,
            replicas_per_node_max: 100,
            skip: SKIP.cast_unsigned(),
            skips_damaged: false,
            clock: Clock::system(),
        };
        options.restore().await.unwrap();
        Self::start(data, &[&settings[..], &[("bucket.interval", "200ms")]].concat()).await
    }

    async fn start(data: TempDir, settings: &[(&str, &str)]) -> Self {
        let config = config(&data, &[settings, &[("http.webhook_networks", "127.0.0.1/32")]].concat());
        let adjust = |options| NodeOptions { maintenance_pause: Duration::from_millis(200), ..options };
        Self::of(Fixture { server: Server::start_with(config, Box::new(adjust)).await.unwrap(), data })
    }

    async fn create(&self) {
        let topics = [
            (TOPIC, json!({})),
            ("compacted", json!({"cleanup.policy": "compact", "max.compaction.lag.ms": "500"})),
            ("expiring", json!({"segment.ms": "1s"})),
        ];
        for (name, settings) in topics {
            self.http.post("/v1/topics", json!({"name": name, "partitions": 1, "settings": settings})).await.is(201);
        }
        for order in ["none", "key", "partition"] {
            self.http.put(&format!("/v1/queues/{TOPIC}/{order}"), json!({"order": order})).await.is(201);
        }
        for (name, attributes) in SQS_QUEUES.into_iter().zip([json!({}), json!({"FifoQueue": "true"})]) {
            sqs(&self.http, "CreateQueue", json!({"QueueName": name, "Attributes": attributes})).await;
        }
    }

    async fn write(&self, values: [&str; 2]) {
        for topic in [TOPIC, "compacted", "expiring"] {
            let key = |value| if topic == "compacted" { "key".to_owned() } else { format!("key-{value}") };
            let messages = values.map(|value| json!({"key": key(value), "value": value}));
            self.http.post(&format!("/v1/topics/{topic}/batch"), json!({"messages": messages})).await.is(201);
        }
        for (queue, value) in SQS_QUEUES.into_iter().flat_map(|queue| values.map(|value| (queue, value))) {
            let mut message = json!({"MessageBody": value, "MessageGroupId": "g"});
            if queue != "jobs" {
                message["MessageDeduplicationId"] = value.into();
            }
            self.sqs(queue, "SendMessage", message).await;
        }
        let mut client = amqp::Client::open(&self.fixture).await;
        for (queue, arguments) in amqp_queues() {
            client.call(declare(queue, arguments.clone())).await;
            for value in values {
                client.publish(queue, value.as_bytes()).await;
            }
            until_length(&mut client, queue, &arguments, values[1].parse().unwrap()).await;
        }
    }

    async fn sqs(&self, queue: &str, action: &str, mut request: Value) -> Value {
        request["QueueUrl"] = sqs(&self.http, "GetQueueUrl", json!({"QueueName": queue})).await["QueueUrl"].take();
        sqs(&self.http, action, request).await
    }

    /// Returns the values that a reader gets, page by page.
    async fn read(&self, topic: &str, from: &str) -> Vec<Value> {
        let page = self.http.get(&format!("/v1/topics/{topic}/0/messages?from={from}")).await.is(200);
        let mut values = each(&page["messages"], "value").as_array().unwrap().clone();
        if page["next_offset"] != AFTER + 2 {
            values.extend(Box::pin(self.read(topic, &page["next_offset"].to_string())).await);
        }
        values
    }

    async fn client(&self) -> highwater_client::Client {
        highwater_client::Client::connect(&self.fixture.server.address().to_string()).await.unwrap()
    }
}

async fn until_length(client: &mut amqp::Client, queue: &str, arguments: &Table, length: u32) {
    until(&format!("{queue} has {length} messages"), async || {
        let answer = client.call(declare(queue, arguments.clone())).await;
        matches!(answer, Method::QueueDeclareOk { messages, .. } if messages == length)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_takes_time_in_proportion_to_the_gap_of_a_recovery() {
    Box::pin(cross_the_gap(Box::pin(Node::recovered()).await)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_takes_time_in_proportion_to_the_gap_of_a_restore() {
    let bucket = tempfile::tempdir().unwrap();
    Box::pin(cross_the_gap(Box::pin(Node::restored(bucket.path())).await)).await;
}

async fn cross_the_gap(node: Node) {
    node.write(["3", "4"]).await;
    let checks = async {
        readers(&node).await;
        consumer_groups(&node).await;
        queue_groups(&node).await;
        workers_and_webhooks(&node).await;
        amqp_consumers(&node).await;
        sqs_consumers(&node).await;
        console(&node).await;
        node.fixture.client(kafka_consumers).await;
        compaction_and_retention(&node).await;
    };
    timeout(3 * TIMEOUT, Box::pin(checks)).await.unwrap();
}

async fn readers(node: &Node) {
    for (from, values) in [("start", &ALL[..]), ("-1h", &ALL[..]), ("2", &ALL[2..]), ("5000000000000", &ALL[2..])] {
        assert_eq!(node.read(TOPIC, from).await, values, "from {from}");
    }
    let events = node.http.get(&format!("/v1/topics/{TOPIC}/events?from=start&max=4")).await.text;
    assert_eq!(crate::http::event_lines(&events, "data").len(), 4, "{events}");
    let found = node.client().await.admin().locate(TOPIC, LocateBy::Key("key-1".into()), 0, 0).await.unwrap();
    assert_eq!(found.len(), 1, "the look-back counts records");
}

async fn consumer_groups(node: &Node) {
    for (offset, lag) in [(1, 3), (SKIP / 2, 2), (AFTER + 1, 1)] {
        let commit = json!({"topic": TOPIC, "partition": 0, "offset": offset});
        node.http.post("/v1/groups/readers/commit", commit).await.is(204);
        assert_eq!(
            node.http.get("/v1/groups/readers").await.is(200)["partitions"][0]["lag_records"],
            lag,
            "at {offset}"
        );
    }
    node.http.post("/v1/groups/readers/seek", json!({"topic": TOPIC, "to": "start"})).await.is(200);
    let mut consumer = node.client().await.consumer("readers").topics([TOPIC]).build().await.unwrap();
    for value in ALL {
        assert_eq!(consumer.next_record().await.unwrap().unwrap().value.unwrap(), value);
    }
}

/// Groups from before the gap in each order, and a new one. Each rejects all messages, and purges them after a redrive.
async fn queue_groups(node: &Node) {
    node.http.put(&format!("/v1/queues/{TOPIC}/new"), "").await.is(201);
    for group in ["none", "key", "partition", "new"] {
        let (http, queue) = (&node.http, format!("/v1/queues/{TOPIC}/{group}"));
        let post = async |action: &str, body: Value| http.post(&format!("{queue}/{action}"), body).await.is(200);
        assert_eq!(http.get(&queue).await.is(200)["waiting"], 4, "{group}");
        for value in ALL {
            let messages = post("receive", json!({"max": 1, "wait": "20s"})).await["messages"].take();
            assert_eq!(messages[0]["value"], value, "{group}");
            post("settle", json!({"reject": each(&messages, "lease")})).await;
        }
        assert_eq!(http.get(&format!("{queue}/dead")).await.is(200)["dead"].as_array().unwrap().len(), 4);
        assert_eq!(post("dead/redrive", json!({})).await["messages"], 4, "{group}");
        assert_eq!(http.post(&format!("{queue}/purge"), "").await.is(200)["messages"], 4, "{group}");
    }
}

/// A look-ahead of one message makes the group index the rest of the log by priority.
async fn workers_and_webhooks(node: &Node) {
    let (client, (sender, mut seen)) = (node.client().await, mpsc::channel(8));
    let mut settings = highwater_client::QueueSettings::new();
    settings.look_ahead = Some(1);
    client.admin().set_queue(TOPIC, "workers", settings, highwater_client::QueueStart::Kept).await.unwrap();
    let worker = tokio::spawn(client.worker(TOPIC, "workers").build().run(move |message| {
        sender.try_send(message.record.offset.to_wire()).unwrap();
        std::future::ready(MessageOutcome::Ack)
    }));
    let mut receiver = Receiver::start().await;
    node.http.put(&format!("/v1/queues/{TOPIC}/shop"), "").await.is(201);
    let url = format!("http://127.0.0.1:{}/", receiver.port);
    node.http.put("/v1/webhooks/shop", json!({"topic": TOPIC, "url": url})).await.is(201);
    let mut offsets = Vec::new();
    for _ in ALL {
        offsets.extend(seen.recv().await);
        receiver.call().await.answer(200);
    }
    offsets.sort_unstable();
    assert_eq!(offsets, [0, 1, AFTER, AFTER + 1]);
    worker.abort();
}

async fn amqp_consumers(node: &Node) {
    for (queue, arguments) in amqp_queues() {
        let mut client = amqp::Client::open(&node.fixture).await;
        let expected = match queue {
            "rejected" => ALL.to_vec(),
            "plain" => [ALL, ALL].concat(),
            _ => {
                client.publish(queue, b"5").await;
                until("the oldest message is dropped", async || {
                    node.http.get(&format!("/v1/jobs/{queue}/amqp/0/0")).await.is(200)["state"] != "waiting"
                })
                .await;
                vec!["2", "3", "4", "5"]
            }
        };
        until_length(&mut client, queue, &arguments, expected.len() as u32).await;
        client.consume(queue).await;
        for (tag, value) in (1..).zip(expected) {
            assert_eq!(client.message().await, value.as_bytes(), "{queue}");
            client.send(Method::BasicReject { tag, requeue: false }).await;
        }
        until_length(&mut client, queue, &arguments, 0).await;
    }
    let described = node.http.get("/api/queues/%2F/rejected").await.is(200);
    assert_eq!(described["message_stats"]["publish"], 4, "{described}");
}

async fn sqs_consumers(node: &Node) {
    for queue in SQS_QUEUES {
        let described = node.sqs(queue, "GetQueueAttributes", json!({"AttributeNames": ["All"]})).await;
        assert_eq!(described["Attributes"]["ApproximateNumberOfMessages"], "4", "{queue}");
        for value in &ALL[..3] {
            let message = node.sqs(queue, "ReceiveMessage", json!({"WaitTimeSeconds": 20})).await["Messages"][0].take();
            assert_eq!(message["Body"], *value, "{queue}");
            node.sqs(queue, "DeleteMessage", json!({"ReceiptHandle": message["ReceiptHandle"]})).await;
        }
        node.sqs(queue, "PurgeQueue", json!({})).await;
    }
}

async fn console(node: &Node) {
    for page in ["messages?", "messages?from=start&", "export?format=csv&"] {
        let text = node.http.get(&format!("/console/{page}topic={TOPIC}")).await.text;
        assert!(ALL.iter().all(|value| text.contains(&format!("key-{value}"))), "{page}: {text}");
    }
    for page in ["topics?", "topic?", "queues?", "queue?group=new&", "dead-letters?group=new&", "group?group=readers&"]
    {
        node.http.get(&format!("/console/{page}topic={TOPIC}")).await.is(200);
    }
    node.http.get("/metrics").await.is(200);
}

fn kafka_consumers(mut kafka: Client) {
    let (mut next, mut values) = (0, Vec::new());
    while next < AFTER + 2 {
        let answer = kafka.call(12, &fetch_request(TOPIC, 0, 1, &[(0, next)]));
        let batch: Bytes = answer.responses[0].partitions[0].records.clone().unwrap();
        next = BatchHeader::read(&batch).unwrap().next_offset().to_wire();
        values.extend(records(batch).unwrap().map(|record| record.unwrap().value.unwrap()));
    }
    assert_eq!(values, ALL);
    let (newest, time) = kafka.find_offset(7, TOPIC, 0, -3);
    assert_eq!([newest, kafka.find_offset(7, TOPIC, 0, time).0], [AFTER; 2], "the gap has a timestamp, but no record");
    assert_eq!([-2, -1].map(|end| kafka.find_offset(7, TOPIC, 0, end).0), [0, AFTER + 2]);

    kafka.start_share_group_at_earliest();
    let (topic, mut offsets) = (kafka.metadata(12, TOPIC).topics[0].topic_id, Vec::new());
    let mut consumer = Consumer::new(kafka.another(), "one", topic, 1);
    while offsets.len() < ALL.len() {
        offsets.extend(consumer.poll().into_iter().flat_map(|(first, last, _)| (first..=last).take(5)));
    }
    assert_eq!(offsets, [0, 1, AFTER, AFTER + 1]);
    assert_eq!(consumer.ack(&[(0, AFTER + 1, &[ACCEPT])]), 0, "one range covers the gap");
}

impl Client {
    fn start_share_group_at_earliest(&mut self) {
        use kafka_protocol::messages::IncrementalAlterConfigsRequest;
        use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};

        use super::harness::text;
        let config = AlterableConfig::default().with_name(text("share.auto.offset.reset"));
        let resource = AlterConfigsResource::default().with_resource_type(32).with_resource_name(text(GROUP));
        let resource = resource.with_configs(vec![config.with_value(Some(text("earliest")))]);
        let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
        assert_eq!(self.call(1, &request).responses[0].error_code, 0);
    }
}

async fn compaction_and_retention(node: &Node) {
    until("the older values of the key are removed", async || node.read("compacted", "start").await == ["4"]).await;
    let set = [("retention.ms".to_owned(), "1s".to_owned())].into();
    let request = highwater_proto::v1::AlterTopicRequest { name: "expiring".to_owned(), set, ..Default::default() };
    let channel = crate::grpc::harness::endpoint(&node.fixture.server).connect().await.unwrap();
    highwater_proto::v1::admin_service_client::AdminServiceClient::new(channel).alter_topic(request).await.unwrap();
    // One page at a time, because the records of the next one may expire before it is read.
    until("all records expire", async || {
        let page = node.http.get("/v1/topics/expiring/0/messages?from=start").await.is(200);
        page["messages"] == json!([]) && page["next_offset"] == AFTER + 2
    })
    .await;
}
