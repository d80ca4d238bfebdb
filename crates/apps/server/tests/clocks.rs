//! Tests of one node whose system clock jumps. The clock is simulated, and stands still unless a test moves it.

use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_broker::node::NodeOptions;
use highwater_proto::v1;
use highwater_routing::table::{Table, Value as Field};
use highwater_runtime::clock::Clock;
use highwater_server::Server;
use highwater_tests::http::Http;
use highwater_tests::wait::until;
use highwater_types::Timestamp;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::amqp::harness::{self as amqp, declare, get};
use crate::grpc::harness::{Fixture, config};
use crate::http::each;
use crate::users;

const HOUR_MS: i64 = 3_600_000;
const MONTH_MS: i64 = 30 * 24 * HOUR_MS;

struct Node {
    fixture: Fixture,
    clock: Clock,
    http: Http,
}

/// Calls an action of SQS.
pub(crate) async fn sqs(http: &Http, action: &str, body: Value) -> Value {
    let http = http.with("content-type", "application/x-amz-json-1.0");
    http.with("x-amz-target", format!("AmazonSQS.{action}")).post("/", body).await.is(200)
}

impl Node {
    async fn start(data: TempDir, time: Timestamp) -> Self {
        let clock = Clock::simulated(time.as_ms().cast_unsigned(), time);
        let given = clock.clone();
        let adjust = move |options| NodeOptions { clock: given, ..options };
        let server = Server::start_with(config(&data, &[]), Box::new(adjust)).await.unwrap();
        let http = Http::new(server.address_of("http").unwrap());
        Self { fixture: Fixture::of(server, data).await, clock, http }
    }

    async fn new() -> Self {
        Self::start(tempfile::tempdir().unwrap(), Clock::system().now()).await
    }

    async fn again(self) -> Self {
        self.fixture.server.shutdown().await.unwrap();
        Self::start(self.fixture.data, self.clock.machine()).await
    }

    fn step(&self, by_ms: i64) {
        self.clock.set(Timestamp::from_ms(self.clock.machine().as_ms() + by_ms));
    }

    async fn until_health_reports(&self, errors: &[&str]) {
        until("health reports the clock", async || {
            let health = self.fixture.admin().cluster_health(v1::ClusterHealthRequest::default()).await.unwrap();
            let found = health.into_inner().problems.into_iter().map(|problem| problem.text);
            let found: Vec<String> = found.filter(|text| text.contains("the system clock")).collect();
            found.len() == errors.len() && found.iter().zip(errors).all(|(text, error)| text.contains(error))
        })
        .await;
    }

    async fn send(&self, queue: &str, mut message: Value) {
        let fifo = json!({"FifoQueue": "true", "ContentBasedDeduplication": "true"});
        let attributes = if queue.contains('.') { fifo } else { json!({}) };
        let mut created = sqs(&self.http, "CreateQueue", json!({"QueueName": queue, "Attributes": attributes})).await;
        message["QueueUrl"] = created["QueueUrl"].take();
        sqs(&self.http, "SendMessage", message).await;
    }

    /// Returns the bodies of the visible messages, which stay visible.
    async fn visible(&self, queue: &str) -> Value {
        let url = sqs(&self.http, "GetQueueUrl", json!({"QueueName": queue})).await["QueueUrl"].take();
        let request = json!({"QueueUrl": url, "MaxNumberOfMessages": 10, "VisibilityTimeout": 0, "WaitTimeSeconds": 1});
        let received = sqs(&self.http, "ReceiveMessage", request).await;
        received.get("Messages").map_or(json!([]), |messages| each(messages, "Body"))
    }

    /// Returns a client that has declared the queue `mail`, whose messages live for a day.
    async fn amqp(&self) -> amqp::Client {
        let mut client = amqp::Client::open_at(&self.fixture.server).await;
        client.call(declare("mail", Table::from([("x-message-ttl", Field::I64(24 * HOUR_MS))]))).await;
        client
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jump_ahead_expires_nothing_even_after_a_restart() {
    let mut node = Node::new().await;
    let ordered = json!({"MessageBody": "once", "MessageGroupId": "g"});
    node.send("jobs", json!({"MessageBody": "now"})).await;
    node.send("jobs", json!({"MessageBody": "later", "DelaySeconds": 900})).await;
    node.send("jobs.fifo", ordered.clone()).await;
    let mut client = node.amqp().await;
    client.publish("mail", b"kept").await;
    until("the message is stored", async || client.call(get("mail")).await != Method::BasicGetEmpty).await;
    drop(client);

    node.step(MONTH_MS);
    for is_restarted in [false, true] {
        if is_restarted {
            node = node.again().await;
        }
        node.until_health_reports(&["30days ahead"]).await;
        node.send("jobs.fifo", ordered.clone()).await;
        until("the delay has ended", async || node.visible("jobs").await.as_array().unwrap().len() == 2).await;
        assert_eq!(node.visible("jobs.fifo").await, json!(["once"]));
        let mut client = node.amqp().await;
        client.consume("mail").await;
        assert_eq!(client.message().await, b"kept");
    }

    node.step(-MONTH_MS);
    node.until_health_reports(&[]).await;
    assert_eq!(node.clock.now(), node.clock.machine());
    node.clock.advance(Duration::from_secs(900));
    assert_eq!(node.visible("jobs").await.as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_sleep_of_the_host_new_messages_are_on_time_and_old_ones_expire_an_hour_later() {
    let node = Node::new().await;
    node.http.post("/v1/topics", json!({"name": "jobs"})).await.is(201);
    let send = async |query: &str| node.http.post(&format!("/v1/topics/jobs/messages?{query}"), 1).await.is(201);
    let receive = async |wait: &str| {
        let received = node.http.post("/v1/queues/jobs/g/receive", json!({"wait": wait})).await.is(200);
        each(&received["messages"], "offset")
    };
    let until_due = async |count: u64| {
        let is_reached = async || node.http.get("/v1/queues/jobs/g").await.is(200)["due"] == count;
        until(&format!("{count} messages are due"), is_reached).await;
    };
    assert_eq!(receive("1ms").await, json!([]));
    // One time to live ends during the sleep, and one a minute after it.
    send("ttl=2h").await;
    send("ttl=481m").await;

    node.step(8 * HOUR_MS);
    assert_eq!(node.clock.now(), node.clock.machine());
    send(&format!("ttl=5m&deliver_at={}", node.clock.machine().as_ms())).await;
    until_due(3).await;
    node.clock.advance(Duration::from_mins(5));
    until_due(2).await;
    assert_eq!(receive("20s").await, json!([0]));
    until_due(1).await;
    node.clock.advance(Duration::from_mins(55));
    until_due(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn time_goes_on_when_a_clock_is_set_back() {
    let node = Node::new().await;
    node.step(-HOUR_MS);
    node.until_health_reports(&["1h behind"]).await;
    node.send("before", json!({"MessageBody": "1", "DelaySeconds": 5})).await;
    node.clock.advance(Duration::from_secs(5));
    assert_eq!(node.visible("before").await, json!(["1"]));

    node.clock.advance(Duration::from_secs(55));
    node.until_health_reports(&[]).await;
    assert_eq!(node.clock.now(), node.clock.machine());
    node.send("after", json!({"MessageBody": "2", "DelaySeconds": 5})).await;
    node.clock.advance(Duration::from_secs(5));
    assert_eq!(node.visible("after").await, json!(["2"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_outlasts_a_corrected_jump_but_not_the_correction_of_the_clock_that_began_it() {
    let node = Node::new().await;
    users::create(node.fixture.server.address()).await;
    let cookie = |answer: highwater_tests::http::Answer| {
        answer.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap().to_owned()
    };
    let form = cookie(node.http.get("/console/login").await);
    let fields = format!("{}&user=allowed&password=allowed", form.replace("highwater_form", "token"));
    let browser = node.http.with("cookie", cookie(node.http.with("cookie", form).post("/console/login", fields).await));
    node.step(MONTH_MS);
    browser.get("/v1/topics").await.is(401);
    node.step(-2 * MONTH_MS);
    browser.get("/v1/topics").await.is(200);
    node.clock.advance(Duration::from_secs(60));
    browser.get("/v1/topics").await.is(401);
}
