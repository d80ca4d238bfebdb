//! The ways in which a user takes from a budget and does not give back.

use std::any::Any;

use bytes::Bytes;
use highwater_amqp_wire::{Method, PROTOCOL_HEADER};
use highwater_client::{MessageOutcome, Record};
use highwater_proto::{methods, v1};
use highwater_routing::message::{Message, Properties};
use highwater_routing::table::{Table, Value};
use highwater_types::batch::Compression;
use serde_json::json;
use tokio::task::JoinSet;

use super::harness::{GREEDY, JOBS, Node, STREAM, TOPIC, basic, declare_exclusive, publish, sqs};
use crate::amqp::harness::declare;
use crate::batches::batch_with;
use crate::grpc::harness::endpoint;
use crate::grpc::raw::call_as;
use crate::kafka::harness::Client as Kafka;
use crate::kafka::requests::{fetch_request, produce_request};
use crate::kafka::share_records::consumer::Consumer;

pub(super) const MIB: usize = 1 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) enum Fill {
    /// A request to a path that announces so many bytes, and stalls.
    HttpBody(&'static str, usize),
    GrpcMessage(&'static str, usize),
    /// The same for an API of Kafka.
    KafkaRequest(i16, usize),
    /// The same for SQS, in the name of the access key with this number, or of none.
    SqsBody(Option<usize>),
    /// An incomplete message that is too small for the budget of large ones.
    PartialMessage,
    LargeMessage,
    /// A message with this many bytes, mostly in headers that are small on the wire, for a queue without a consumer.
    QueuedMessage(usize),
    /// The same in a transaction.
    UncommittedMessage(usize),
    DenseJson,
    UnreadAnswers,
    RemoteRead,
    RemoteReadStream,
    /// A consumer of a queue that does not read its connection.
    DeafConsumer,
    /// One that never acks.
    StreamConsumer,
    CompressedStreamConsumer,
    Channel,
    AmqpConnection,
    HttpConnection,
    IdleGrpcConnection,
    WrongPassword,
    CompressedBatch,
    Search,
    WaitingWorker,
    LongPoll,
    FetchSession,
    ShareSession,
    AckAndPublish,
    DeniedRequest,
}

/// What the greedy user has open.
#[derive(Default)]
pub(super) struct Held {
    /// The ids of access keys.
    pub(super) keys: Vec<String>,
    pub(super) connections: Vec<Box<dyn Any>>,
    pub(super) calls: JoinSet<()>,
}

impl Fill {
    /// Takes some more. Does not wait for anything that the budget may hold back.
    pub(super) async fn take(self, node: &Node, held: &mut Held) {
        let connection: Box<dyn Any> = match self {
            Self::HttpBody(..)
            | Self::SqsBody(_)
            | Self::DenseJson
            | Self::UnreadAnswers
            | Self::RemoteRead
            | Self::HttpConnection
            | Self::WrongPassword
            | Self::Search
            | Self::WaitingWorker
            | Self::DeniedRequest => Box::new(node.socket("http", self.http_request(held).as_bytes()).await),
            Self::IdleGrpcConnection => {
                Box::new(node.socket("grpc", b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0").await)
            }
            Self::GrpcMessage(path, bytes) => over_grpc(node, held, path, bytes, &[0; 100]).await,
            Self::RemoteReadStream => {
                let from = Some(v1::Position { at: Some(v1::position::At::Offset(0)) });
                let open = v1::ReadOpen { topic: STREAM.into(), from, credit_bytes: 1 << 30, ..Default::default() };
                let open = prost::Message::encode_to_vec(&v1::ReadStreamRequest {
                    kind: Some(v1::read_stream_request::Kind::Open(open)),
                });
                over_grpc(node, held, methods::READ_STREAM.path(), open.len(), &open).await
            }
            Self::DeafConsumer => {
                let (mut client, queue) = (node.amqp(GREEDY).await, format!("team.deaf{}", held.connections.len()));
                client.declare(&queue).await;
                for _ in 0..4 {
                    client.publish(&queue, &vec![0; 4 * MIB]).await;
                }
                client.consume(&queue).await;
                Box::new(client)
            }
            Self::StreamConsumer => Box::new(consume_stream(node, STREAM).await),
            Self::CompressedStreamConsumer => {
                const NAME: &str = "team.compressed";
                node.amqp(GREEDY).await.call(declare(NAME, Table::from([("x-queue-type", "stream".into())]))).await;
                assert_eq!(node.kafka(GREEDY, |mut client| client.produce(NAME, 0, compressed())).await.0, 0);
                Box::new(consume_stream(node, NAME).await)
            }
            Self::KafkaRequest(..) | Self::CompressedBatch | Self::FetchSession | Self::ShareSession => {
                let (topic, member) = (node.topic_id, format!("m{}", held.connections.len()));
                Box::new(
                    node.kafka(GREEDY, move |client| self.over_kafka(Consumer::new(client, &member, topic, 1))).await,
                )
            }
            Self::LongPoll => {
                let (http, poll) = (node.http(GREEDY), json!({"QueueUrl": JOBS, "WaitTimeSeconds": 20}));
                return drop(held.calls.spawn(async move { drop(sqs(&http, "ReceiveMessage", &poll).await) }));
            }
            Self::AckAndPublish => return drop(held.calls.spawn(ack_and_publish(node.grpc(GREEDY).await, GREEDY))),
            _ => self.over_amqp(node, held).await,
        };
        held.connections.push(connection);
    }

    fn http_request(self, held: &Held) -> String {
        let (login, head) = (basic(GREEDY, GREEDY), "HTTP/1.1\r\nHost: node\r\n");
        let get = |path: &str| format!("GET {path} {head}{login}\r\n\r\n");
        match self {
            Self::HttpBody(path, bytes) => format!("POST {path} {head}{login}\r\nContent-Length: {bytes}\r\n\r\n{{"),
            Self::SqsBody(key) => format!(
                "POST / {head}X-Amz-Target: AmazonSQS.SendMessage\r\nX-Amz-Date: 20200101T000000Z\r\nContent-Length: {}\r\n\
                 Authorization: AWS4-HMAC-SHA256 Credential={}/20200101/us-east-1/sqs/aws4_request, \
                 SignedHeaders=host;x-amz-target, Signature=00\r\n\r\n{}",
                4 * MIB,
                key.map_or("nobody", |keys| &held.keys[held.connections.len() % keys]),
                "x".repeat(40_000),
            ),
            Self::DenseJson => {
                let body = json!({"name": vec![0; 10_000]}).to_string();
                format!("POST /v1/topics {head}{login}\r\nContent-Length: {}\r\n\r\n{body}", body.len())
            }
            Self::UnreadAnswers => get(&format!("/v1/topics/{TOPIC}/0/messages?from=0")).repeat(16),
            Self::RemoteRead => get(&format!("/v1/topics/{STREAM}/0/messages?from=0")),
            Self::WrongPassword => format!("GET /v1/topics {head}{}\r\n\r\n", basic(GREEDY, "wrong")),
            Self::Search => get(&format!("/console/messages?topic={TOPIC}")),
            Self::WaitingWorker => format!(
                "POST /v1/queues/{JOBS}/idle/receive {head}{login}\r\nContent-Type: application/json\r\n\
                 Content-Length: 14\r\n\r\n{{\"wait\":\"30s\"}}"
            ),
            Self::DeniedRequest => get("/v1/topics/secret").repeat(20),
            _ => get("/v1/topics"),
        }
    }

    fn over_kafka(self, mut consumer: Consumer) -> Kafka {
        let client = &mut consumer.client;
        match self {
            Self::KafkaRequest(api, bytes) => {
                client.write(&[&(bytes as u32).to_be_bytes()[..], &api.to_be_bytes()].concat())
            }
            Self::CompressedBatch => client.send(9, 1, &produce_request(TOPIC, -1, &[(0, compressed())])),
            Self::FetchSession => drop(client.call(12, &fetch_request(TOPIC, 0, 1, &[(0, 0)]).with_session_epoch(0))),
            _ => drop(consumer.fetch()),
        }
        consumer.client
    }

    async fn over_amqp(self, node: &Node, held: &mut Held) -> Box<dyn Any> {
        if matches!(self, Self::AmqpConnection) {
            let (properties, response) = (Table::default(), format!("\0{GREEDY}\0{GREEDY}").into());
            let login =
                Method::ConnectionStartOk { properties, mechanism: "PLAIN".into(), response, locale: String::new() };
            let bytes = [&PROTOCOL_HEADER[..], &crate::amqp::harness::encoded(0, &login)].concat();
            return Box::new(node.socket("amqp", &bytes).await);
        }
        if matches!(self, Self::Channel) {
            let mut client = crate::amqp::harness::Client::logging_in(&node.fixture, "PLAIN", "\0greedy\0greedy").await;
            client.tune(0, 0, 0).await;
            client.call(Method::ConnectionOpen { vhost: "/".into() }).await;
            let opens = (1..=500).map(|number| crate::amqp::harness::encoded(number, &Method::ChannelOpen));
            client.write(&opens.collect::<Vec<_>>().concat()).await;
            return Box::new(client);
        }
        let mut client = node.amqp(GREEDY).await;
        let (Self::QueuedMessage(bytes) | Self::UncommittedMessage(bytes)) = self else {
            let frames = if matches!(self, Self::PartialMessage) { 6 } else { 40 };
            // The node may stop reading.
            held.calls.spawn(async move {
                client.begin_message("team.large", 16 * MIB as u64, frames).await;
                std::future::pending().await
            });
            return Box::new(());
        };
        let routing_key = declare_exclusive(&mut client).await.into();
        if matches!(self, Self::UncommittedMessage(_)) {
            client.call(Method::TxSelect).await;
        }
        let headers = Some(Table::from([("v", Value::Array(vec![Value::Void; bytes / size_of::<Value>()]))]));
        let properties = Properties { headers, ..Properties::default() };
        publish(&mut client, &Message { routing_key, properties, ..Message::default() }).await;
        Box::new(client)
    }
}

/// Begins a call with the first bytes of a message, and reads none of its answers.
async fn over_grpc(node: &Node, held: &mut Held, path: &'static str, bytes: usize, first: &[u8]) -> Box<dyn Any> {
    let channel = endpoint(&node.fixture.server).connect().await.unwrap();
    let (sender, answer) = call_as(&channel, path, Some(GREEDY));
    sender.send([&[0][..], &(bytes as u32).to_be_bytes(), first].concat().into()).await.unwrap();
    held.calls.spawn(async {
        let _unread = answer.await;
        std::future::pending().await
    });
    Box::new((channel, sender))
}

pub(super) async fn consume_stream(node: &Node, name: &str) -> crate::amqp::harness::Client {
    let mut client = node.amqp(GREEDY).await;
    client.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
    let (consumer, no_local, no_ack, is_exclusive, no_wait) = Default::default();
    let (queue, arguments) = (name.to_owned(), Table::from([("x-stream-offset", "first".into())]));
    client.call(Method::BasicConsume { queue, consumer, no_local, no_ack, is_exclusive, no_wait, arguments }).await;
    client
}

/// Returns a batch that is too large to be checked on the spot.
pub(super) fn compressed() -> Bytes {
    batch_with(&[&vec![0; 600_000]], Compression::Lz4, None)
}

/// Acks a message of a user's own queue group, and publishes a result in the same transaction.
pub(super) async fn ack_and_publish(client: highwater_client::Client, user: &str) {
    let queue = client.queue(TOPIC, user);
    let message = queue.receive(1, std::time::Duration::from_secs(10)).await.unwrap().remove(0);
    let outcome = message.settle(MessageOutcome::ack_and_publish(TOPIC, [Record::new("result")]));
    queue.settle([outcome]).await.unwrap().remove(0).unwrap();
}
