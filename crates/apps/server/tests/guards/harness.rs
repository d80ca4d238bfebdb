//! A node with users, and their clients for each front. The password of a user is its name.

use std::net::{IpAddr, Ipv4Addr};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use highwater_amqp_wire::{Method, Output};
use highwater_client::{AccessKeyCredentials, AccessRule, Admin, NewTopic, Operation, ResourceKind};
use highwater_routing::message::Message;
use highwater_routing::table::Table;
use highwater_tests::http::{Answer, Http};
use highwater_tests::resp;
use highwater_tests::wait::until;
use highwater_types::{PartitionId, TopicName};
use kafka_protocol::messages::create_topics_request::{CreatableReplicaAssignment, CreatableTopic};
use kafka_protocol::messages::{CreateTopicsRequest, SaslAuthenticateRequest, SaslHandshakeRequest};
use ring::{digest, hmac};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpSocket, TcpStream};
use uuid::Uuid;

use crate::amqp::harness::{Client as Amqp, FRAME_MAX, declare};
use crate::kafka::harness::{Client as Kafka, Fixture, text};

pub(super) const GREEDY: &str = "greedy";
pub(super) const OTHER: &str = "other";
/// The address of the greedy user, where that matters.
pub(super) const ELSEWHERE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
/// An ordinary topic.
pub(super) const TOPIC: &str = "team.orders";
/// An SQS queue.
pub(super) const JOBS: &str = "team-jobs";

/// A stream of AMQP on another node.
pub(super) const STREAM: &str = "team.stream";

pub(super) struct Node {
    pub(super) fixture: Fixture,
    pub(super) admin: Admin,
    pub(super) topic_id: Uuid,
    pub(super) others: Vec<Fixture>,
}

impl Node {
    pub(super) async fn start(settings: &[(&str, &str)]) -> Self {
        Self::among(vec![Fixture::with(settings).await]).await
    }

    /// Returns a node of a cluster that has no replica of the SQS queue.
    pub(super) async fn of_three() -> Self {
        Self::among(Fixture::three_with(&[("topic.default_replicas", "1")]).await.into()).await
    }

    /// Both users may do everything to the topics whose names begin with `team`, and to all groups.
    pub(super) async fn among(mut fixtures: Vec<Fixture>) -> Self {
        let admin = crate::users::create(fixtures[0].server.address()).await;
        for user in [GREEDY, OTHER] {
            admin.create_user(user, user).await.unwrap();
            let things = [(ResourceKind::Topic, "team*"), (ResourceKind::Group, "*")];
            admin
                .add_rules(things.map(|(kind, name)| AccessRule::allow(user, Operation::All, kind, name)).to_vec())
                .await
                .unwrap();
        }
        admin.create_topic(NewTopic::new(TOPIC)).await.unwrap();
        let http = Http::new(fixtures[0].server.address_of("http").unwrap()).as_user("admin");
        sqs(&http, "CreateQueue", &json!({"QueueName": JOBS})).await.is(200);
        let jobs = TopicName::new(JOBS).unwrap();
        let lacks_jobs = |it: &Fixture| it.server.node().router().partition(&jobs, PartitionId::new(0)).is_err();
        let fixture = fixtures.swap_remove(fixtures.iter().rposition(lacks_jobs).unwrap_or(0));
        let router = fixture.server.node().router();
        until("the node knows the queue", async || router.topic(&jobs).is_ok()).await;
        let topic_id = Uuid::from_bytes(router.topic(&TopicName::new(TOPIC).unwrap()).unwrap().id.to_bytes());
        Self { fixture, admin, topic_id, others: fixtures }
    }

    /// Creates [`STREAM`] with some large messages.
    pub(super) async fn create_remote_stream(&self) {
        let elsewhere = self.fixture.server.node().router().node().get() as i32 % 3 + 1;
        let replicas = CreatableReplicaAssignment::default().with_broker_ids(vec![elsewhere.into()]);
        let topic = CreatableTopic::default().with_name(text(STREAM).into()).with_assignments(vec![replicas]);
        let topics = vec![topic.with_num_partitions(-1).with_replication_factor(-1)];
        let create = move |mut client: Kafka| client.call(7, &CreateTopicsRequest::default().with_topics(topics));
        assert_eq!(self.kafka(OTHER, create).await.topics[0].error_code, 0);
        self.amqp(OTHER).await.call(declare(STREAM, Table::from([("x-queue-type", "stream".into())]))).await;
        for _ in 0..4 {
            self.http(OTHER).post(&format!("/v1/topics/{STREAM}/messages"), json!("x".repeat(400_000))).await.is(201);
        }
    }

    pub(super) async fn produce_to_stream(&self, batch: bytes::Bytes) {
        let has_it =
            |it: &&Fixture| it.server.node().router().partition(&STREAM.parse().unwrap(), PartitionId::new(0)).is_ok();
        let leader = self.others.iter().find(has_it).unwrap();
        assert_eq!(Self::kafka_at(leader, OTHER, |mut client| client.produce(STREAM, 0, batch)).await.0, 0);
    }

    pub(super) fn http(&self, user: &str) -> Http {
        Http::new(self.fixture.server.address_of("http").unwrap()).as_user(user)
    }

    pub(super) async fn grpc(&self, user: &str) -> highwater_client::Client {
        let builder = highwater_client::Client::builder().servers([self.fixture.server.address().to_string()]);
        builder.login(user, user).connect().await.unwrap()
    }

    pub(super) async fn amqp(&self, user: &str) -> Amqp {
        Amqp::logging_in(&self.fixture, "PLAIN", &format!("\0{user}\0{user}")).await.opened(0, 0, 0).await
    }

    pub(super) async fn redis(&self, user: &str) -> resp::Client {
        Self::redis_at(&self.fixture, user).await
    }

    pub(super) async fn redis_at(fixture: &Fixture, user: &str) -> resp::Client {
        let socket = TcpStream::connect(fixture.server.address_of("redis").unwrap()).await.unwrap();
        let mut client = resp::Client::over(socket, crate::amqp::harness::TIMEOUT);
        assert_eq!(client.call(&["AUTH", user, user]).await.unwrap().text(), "OK");
        client
    }

    /// Runs a blocking client of Kafka's protocol after its login.
    pub(super) async fn kafka<T: Send + 'static>(
        &self,
        user: &str,
        run: impl FnOnce(Kafka) -> T + Send + 'static,
    ) -> T {
        Self::kafka_at(&self.fixture, user, run).await
    }

    async fn kafka_at<T: Send + 'static>(
        fixture: &Fixture,
        user: &str,
        run: impl FnOnce(Kafka) -> T + Send + 'static,
    ) -> T {
        let login = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0{user}\0{user}").into());
        let run = move |mut client: Kafka| {
            client.call(1, &SaslHandshakeRequest::default().with_mechanism(text("PLAIN")));
            assert_eq!(client.call(2, &login).error_code, 0);
            run(client)
        };
        fixture.client(run).await
    }

    /// Connects to a front from the greedy user's address, and sends some bytes.
    pub(super) async fn socket(&self, front: &str, bytes: &[u8]) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((ELSEWHERE, 0).into()).unwrap();
        let mut stream = socket.connect(self.fixture.server.address_of(front).unwrap()).await.unwrap();
        let _may_be_closed = stream.write_all(bytes).await;
        stream
    }

    /// Sends a message to the SQS queue with the signature of an access key.
    pub(super) async fn send_signed(&self, key: &AccessKeyCredentials, message: &str) -> Answer {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
        let hash = |text: &str| hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref());
        let (host, target) = (self.fixture.server.address_of("http").unwrap(), "AmazonSQS.SendMessage");
        let body = json!({"QueueUrl": JOBS, "MessageBody": message}).to_string();
        let now = humantime::format_rfc3339_seconds(std::time::SystemTime::now()).to_string().replace(['-', ':'], "");
        let (scope, names) = (format!("{}/us-east-1/sqs/aws4_request", &now[..8]), "host;x-amz-date;x-amz-target");
        let request =
            format!("POST\n/\n\nhost:{host}\nx-amz-date:{now}\nx-amz-target:{target}\n\n{names}\n{}", hash(&body));
        let signed = format!("AWS4-HMAC-SHA256\n{now}\n{scope}\n{}", hash(&request));
        let sign = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let signature = hex(&scope.split('/').chain([&*signed]).fold(format!("AWS4{}", key.secret).into_bytes(), sign));
        let login =
            format!("AWS4-HMAC-SHA256 Credential={}/{scope}, SignedHeaders={names}, Signature={signature}", key.id);
        let http = Http::new(host).with("host", host).with("x-amz-date", now).with("x-amz-target", target);
        http.with("authorization", login).post("/", body).await
    }
}

pub(super) async fn sqs(http: &Http, action: &str, body: &Value) -> Answer {
    http.with("x-amz-target", format!("AmazonSQS.{action}")).post("/", body).await
}

/// Returns the line of an HTTP request with a login.
pub(super) fn basic(user: &str, password: &str) -> String {
    format!("Authorization: Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")))
}

/// Publishes a message on channel 1.
pub(super) async fn publish(client: &mut Amqp, message: &Message) {
    let (exchange, key, mut frames) = (message.exchange.clone(), message.routing_key.clone(), Output::default());
    frames.method(1, &Method::BasicPublish { exchange, key, is_mandatory: false, is_immediate: false });
    frames.content(1, message, FRAME_MAX);
    client.write(&frames.pieces().collect::<Vec<_>>().concat()).await;
}

/// Declares an exclusive queue, and returns its generated name.
pub(super) async fn declare_exclusive(client: &mut Amqp) -> String {
    let (name, is_passive, is_durable, is_auto_delete, no_wait) = Default::default();
    let (is_exclusive, arguments) = (true, Table::default());
    let declare =
        Method::QueueDeclare { name, is_passive, is_durable, is_exclusive, is_auto_delete, no_wait, arguments };
    match client.call(declare).await {
        Method::QueueDeclareOk { name, .. } => name,
        other => panic!("{other:?}"),
    }
}
