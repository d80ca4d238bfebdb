//! Queues whose messages move to the bucket after they were scanned, so that their delivery meets the stalled bucket.

use highwater_amqp_wire::Method;
use highwater_client::MessageOutcome;
use highwater_routing::table::Table;
use highwater_tests::http::Receiver;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::{LONG_WAIT_MS, Node};
use crate::amqp::harness::{self as amqp, declare, get};
use crate::http::each;
use crate::kafka::harness::TIMEOUT;
use crate::kafka::share_records::consumer::{ACCEPT, Consumer, acquired};
use crate::users::TOPIC;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn workers_get_other_partitions_and_lose_no_attempt() {
    let mut node = Node::start().await;
    node.write(0, &[b"1", b"2"]);
    let first = node.http.post("/v1/queues/orders/q/receive", json!({"max": 1, "wait": "20s"})).await.is(200);
    node.offload(TOPIC).await;
    let stall = node.stall().await;
    node.http.post("/v1/queues/orders/q/settle", json!({"reject": each(&first["messages"], "lease")})).await.is(200);
    assert_eq!(node.http.post("/v1/queues/orders/q/receive", "").await.is(200)["messages"], json!([]));
    let (sender, mut seen) = mpsc::channel(8);
    let worker = tokio::spawn(node.client.worker(TOPIC, "q").build().run(move |message| {
        sender.try_send((message.record.offset.get(), message.attempt)).unwrap();
        std::future::ready(MessageOutcome::Ack)
    }));
    node.write(1, &[b"3"]);
    assert_eq!(timeout(TIMEOUT, seen.recv()).await, Ok(Some((0, 1))));
    until("the ack is stored", async || node.http.get("/v1/queues/orders/q").await.is(200)["acked"] == 1).await;

    drop(stall);
    assert_eq!(timeout(TIMEOUT, seen.recv()).await, Ok(Some((1, 1))));
    worker.abort();
    assert_eq!(node.http.get("/v1/queues/orders/q/dead").await.is(200)["dead"][0]["message"]["value"], "1");
    let mut receiver = Receiver::start().await;
    let url = format!("http://127.0.0.1:{}/", receiver.port);
    node.http.put("/v1/queues/orders/shop", "").await.is(201);
    node.http.put("/v1/webhooks/shop", json!({"topic": TOPIC, "url": url})).await.is(201);
    for _ in 0..3 {
        receiver.call().await.answer(200);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_share_consumer_gets_other_partitions_and_loses_no_attempt() {
    let mut node = Node::start().await;
    let id = node.kafka.metadata(12, TOPIC).topics[0].topic_id;
    let mut consumer = Consumer::new(node.kafka.another(), "one", id, 2);
    consumer.start();
    node.write(0, &[b"1", b"2"]);
    (consumer.mode, consumer.request.max_records, consumer.request.max_wait_ms) = (1, 1, LONG_WAIT_MS);
    assert_eq!(consumer.poll(), [(0, 0, 1)]);
    node.offload(TOPIC).await;
    let stall = node.stall().await;
    assert_eq!(consumer.ack(&[(0, 0, &[ACCEPT])]), 0);
    consumer.send_fetch();
    node.write(1, &[b"3"]);
    assert_eq!(acquired(&consumer.receive()), [(0, 0, 1)]);
    consumer.send_fetch();
    drop(stall);
    assert_eq!(acquired(&consumer.receive()), [(1, 1, 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_amqp_queue_takes_messages_and_later_delivers_and_dead_letters_in_order() {
    let node = Node::start().await;
    let mut client = amqp::Client::connect_to(&node.fixture.server, &Default::default()).await;
    client.log_in("PLAIN", "\0guest\0guest").await;
    let mut client = client.opened(0, 0, 0).await;
    client.declare("dead").await;
    let arguments = Table::from([("x-dead-letter-exchange", "".into()), ("x-dead-letter-routing-key", "dead".into())]);
    let until_ready = async |client: &mut amqp::Client, count| {
        until("the messages are stored", async || {
            let answer = client.call(declare("jobs", arguments.clone())).await;
            matches!(answer, Method::QueueDeclareOk { messages, .. } if messages == count)
        })
        .await;
    };
    until_ready(&mut client, 0).await;
    client.publish("jobs", b"1").await;
    until_ready(&mut client, 1).await;
    client.send(get("jobs")).await;
    assert_eq!(client.message().await, b"1");
    client.publish("jobs", b"2").await;
    until_ready(&mut client, 1).await;

    node.offload("jobs").await;
    let stall = node.stall().await;
    client.send(Method::BasicReject { tag: 1, requeue: false }).await;
    assert_eq!(client.call(get("jobs")).await, Method::BasicGetEmpty);
    client.consume("jobs").await;
    client.publish("jobs", b"3").await;
    until_ready(&mut client, 2).await;
    drop(stall);
    assert_eq!([client.message().await, client.message().await], [b"2", b"3"]);
    client.until_ready("dead", 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_sqs_receive_that_fails_is_not_counted() {
    let node = Node::start().await;
    let http = node.http.with("content-type", "application/x-amz-json-1.0");
    let call = async |action: &str, body: Value| {
        http.with("x-amz-target", format!("AmazonSQS.{action}")).post("/", body).await
    };
    let url = call("CreateQueue", json!({"QueueName": "jobs"})).await.is(200)["QueueUrl"].take();
    let send = async |body| call("SendMessage", json!({"QueueUrl": url, "MessageBody": body})).await.is(200);
    let receive = async || call("ReceiveMessage", json!({"QueueUrl": url, "AttributeNames": ["All"]})).await;
    send("1").await;
    call("GetQueueAttributes", json!({"QueueUrl": url, "AttributeNames": ["All"]})).await.is(200);
    node.offload("jobs").await;
    let stall = node.stall().await;
    receive().await.is(503);
    send("2").await;
    drop(stall);
    node.http.get("/v1/topics/jobs/0/messages?from=start").await.is(200);
    let message = receive().await.is(200)["Messages"][0].take();
    assert_eq!([&message["Body"], &message["Attributes"]["ApproximateReceiveCount"]], ["1", "1"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_receive_holds_no_memory_while_it_waits_for_the_bucket() {
    let mut node = Node::start().await;
    node.write(0, &[b"1", b"2"]);
    node.http.post("/v1/queues/orders/q/receive", json!({"max": 1, "wait": "20s"})).await.is(200);
    node.offload(TOPIC).await;
    let _stall = node.stall().await;
    let answers = node.fixture.server.budgets().whole(highwater_service::Budget::Answers);
    let mut receive = std::pin::pin!(node.http.post("/v1/queues/orders/q/receive", ""));
    let mut samples = Vec::new();
    while timeout(std::time::Duration::from_millis(5), &mut receive).await.is_err() {
        samples.push(answers.held());
    }
    assert!(2 * samples.iter().filter(|held| **held > 0).count() < samples.len(), "{samples:?}");
}
