//! The headers that the consumers of a queue rely on cannot be forged through another front.

use bytes::Bytes;
use highwater_amqp_wire::Method;
use highwater_client::{AccessRule, NewTopic, Operation, ResourceKind};
use highwater_proto::v1;
use highwater_routing::message::{Message, Properties};
use highwater_routing::table::Table;
use highwater_types::batch::{BatchBuilder, Compression};
use highwater_types::{Timestamp, protocol_headers};
use prost::Message as _;
use serde_json::json;

use super::harness::{GREEDY, JOBS, Node, OTHER, TOPIC, publish, sqs};
use crate::grpc::harness::{endpoint, produce};
use crate::grpc::raw::{call_as, ended, framed};

type Headers = Vec<(String, Option<Bytes>)>;

fn text_header(name: &str, value: &str) -> Headers {
    vec![(name.to_owned(), Some(value.to_owned().into()))]
}

fn of_amqp(exchange: &str, key: &str, user: Option<&str>) -> Headers {
    let properties = Properties { user_id: user.map(|user| user.to_owned().into()), ..Properties::default() };
    let mut headers = Vec::new();
    Message { exchange: exchange.into(), routing_key: key.into(), properties, ..Message::default() }
        .record_headers(&mut headers);
    headers.into_iter().map(|(name, value)| (name.to_uppercase(), Some(value))).collect()
}

fn batch_of(headers: &Headers, compression: Compression) -> Bytes {
    let mut builder = BatchBuilder::new(compression);
    for headers in [&Vec::new(), headers, &Vec::new()] {
        builder.append(Timestamp::from_ms(1), None, Some(b"x"), headers).unwrap();
    }
    builder.finish().unwrap()
}

/// Writes a record through each front that takes headers as they are. Returns whether all have stored it, or none.
async fn is_stored(node: &Node, user: &'static str, topic: &'static str, headers: &Headers) -> bool {
    let mut stored = Vec::new();
    for batch in [Compression::None, Compression::Lz4].map(|compression| batch_of(headers, compression)) {
        stored.push(node.kafka(user, move |mut client| client.produce(topic, 0, batch).0 == 0).await);
    }
    let plain = headers.iter().cloned().map(|(name, value)| v1::Header { name, value }).collect();
    let records = vec![v1::Record { value: Some("x".into()), headers: plain, ..Default::default() }];
    let batch = produce(1, 0, batch_of(headers, Compression::None));
    let payload = Some(v1::produce_request::Payload::Records(v1::PlainRecords { records }));
    let channel = endpoint(&node.fixture.server).connect().await.unwrap();
    for request in [batch.clone(), v1::ProduceRequest { payload, ..batch }] {
        let (sender, answer) = call_as(&channel, "/highwater.v1.ProduceService/Produce", Some(user));
        sender.send(framed(&v1::ProduceRequest { topic: topic.to_owned(), ..request }.encode_to_vec())).await.unwrap();
        stored.push(ended(answer.await).await.code() == tonic::Code::Ok);
    }
    let escaped = |value: &Bytes| value.iter().map(|byte| format!("%{byte:02x}")).collect::<Vec<_>>().concat();
    let query = headers.iter().map(|(name, value)| format!("header={name}={}", escaped(value.as_ref().unwrap())));
    let path = format!("/v1/topics/{topic}/messages?{}", query.collect::<Vec<_>>().join("&"));
    stored.push(node.http(user).post(&path, json!("x")).await.status == 201);
    assert!(stored.iter().all(|one| *one == stored[0]), "{headers:?}: {stored:?}");
    stored[0]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_record_for_a_queue_says_only_what_its_writer_could_have_said_there() {
    let node = Node::start(&[]).await;
    node.amqp(OTHER).await.declare("team.q").await;
    let mut forged: Vec<_> = protocol_headers::OF_SQS.iter().map(|name| (JOBS, text_header(name, OTHER))).collect();
    forged.extend(
        [of_amqp("", "team.q", Some(OTHER)), of_amqp("amq.topic", "k", None), of_amqp("", "secret", None)]
            .map(|it| ("team.q", it)),
    );
    for (queue, headers) in &forged {
        assert!(!is_stored(&node, GREEDY, queue, headers).await, "{headers:?}");
        assert!(is_stored(&node, GREEDY, TOPIC, headers).await, "a copy in an ordinary topic: {headers:?}");
        assert!(is_stored(&node, "admin", queue, headers).await, "{headers:?}");
    }
    assert!(is_stored(&node, GREEDY, JOBS, &text_header("sqs.sender", GREEDY)).await);
    assert!(is_stored(&node, GREEDY, "team.q", &of_amqp("team.exchange", "k", Some(GREEDY))).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_fronts_of_queues_do_not_write_each_others_headers() {
    let node = Node::start(&[]).await;
    let (mut amqp, http) = (node.amqp(GREEDY).await, node.http(GREEDY));
    let stream = Table::from([("x-queue-type", "stream".into())]);
    amqp.call(crate::amqp::harness::declare(JOBS, stream)).await;
    amqp.call(Method::ConfirmSelect { no_wait: false }).await;
    let properties = Properties { headers: Some(Table::from([("sqs.sender", OTHER.into())])), ..Properties::default() };
    publish(&mut amqp, &Message { routing_key: JOBS.into(), properties, body: "x".into(), ..Message::default() }).await;
    assert!(matches!(amqp.next().await, Method::BasicAck { .. }));
    let receive = json!({"QueueUrl": JOBS, "WaitTimeSeconds": 10, "MessageSystemAttributeNames": ["SenderId"]});
    let received = sqs(&http, "ReceiveMessage", &receive).await.is(200);
    assert_eq!(received["Messages"][0]["Attributes"]["SenderId"], "123456789012");

    let attributes = json!({"AMQP.exchange": {"DataType": "String", "StringValue": "secret"}});
    sqs(&http, "SendMessage", &json!({"QueueUrl": JOBS, "MessageBody": "x", "MessageAttributes": attributes}))
        .await
        .is(200);
    let record = http.get(&format!("/v1/topics/{JOBS}/0/messages?from=1")).await.text;
    assert!(record.contains("sqs.attribute.AMQP.exchange"), "{record}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sender_from_before_an_adoption_does_not_reach_another_queue() {
    let node = Node::start(&[]).await;
    let (mut amqp, http) = (node.amqp(GREEDY).await, node.http(GREEDY));
    node.admin
        .add_rules(vec![AccessRule::allow(GREEDY, Operation::Write, ResourceKind::Topic, "victim")])
        .await
        .unwrap();
    for topic in ["team-old", "team.old"] {
        node.admin.create_topic(NewTopic::new(topic)).await.unwrap();
    }
    http.post("/v1/topics/team-old/messages?header=sqs.sender=other", json!("x")).await.is(201);
    let arn = |queue: &str| format!("arn:aws:sqs:us-east-1:123456789012:{queue}");
    let policy = json!({"deadLetterTargetArn": arn(JOBS), "maxReceiveCount": 1}).to_string();
    let attributes = json!({"RedrivePolicy": policy, "VisibilityTimeout": "0"});
    sqs(&http, "CreateQueue", &json!({"QueueName": "team-old", "Attributes": attributes})).await.is(200);
    let receive = |queue: &str| json!({"QueueUrl": queue, "MessageSystemAttributeNames": ["SenderId"]});
    let mut sender = json!(null);
    highwater_tests::wait::until("the message is moved", async || {
        sqs(&http, "ReceiveMessage", &receive("team-old")).await.is(200);
        sender =
            sqs(&http, "ReceiveMessage", &receive(JOBS)).await.is(200)["Messages"][0]["Attributes"]["SenderId"].clone();
        !sender.is_null()
    })
    .await;
    assert_eq!(sender, "123456789012");

    let mut victim = node.amqp("admin").await;
    victim.declare("victim").await;
    let batch = batch_of(&of_amqp("", "team.old", Some(OTHER)), Compression::None);
    assert_eq!(node.kafka(GREEDY, |mut client| client.produce("team.old", 0, batch).0).await, 0);
    let arguments =
        Table::from([("x-dead-letter-exchange", "".into()), ("x-dead-letter-routing-key", "victim".into())]);
    amqp.call(crate::amqp::harness::declare("team.old", arguments)).await;
    amqp.consume("team.old").await;
    for _ in 0..3 {
        amqp.message().await;
    }
    amqp.send(Method::BasicReject { tag: 2, requeue: false }).await;
    victim.consume("victim").await;
    victim.next().await;
    let header = victim.frame(highwater_amqp_wire::FrameKind::Header).await.unwrap().1;
    assert_eq!(highwater_amqp_wire::ContentHeader::decode(&header).unwrap().properties.user_id, None);
}
