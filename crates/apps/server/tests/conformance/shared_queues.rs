//! Queues that are attached to a topic with three partitions, with workers of every protocol.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use highwater_amqp_wire::Method;
use highwater_proto::v1;
use highwater_routing::table::{Table, Value};
use highwater_tests::wait::until;
use highwater_types::Offset;
use kafka_protocol::messages::AlterShareGroupOffsetsRequest;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::amqp_queues::{DELAY, bind_to_fanout, declare_with, delaying};
use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::amqp::{self, connect, publishing_to};
use super::drivers::sqs::{self, Sqs};
use super::drivers::{Outcome, QUEUE, Scene, share};
use super::machine::Power;
use super::random::{cause_faults, random_faults_lose_and_repeat_nothing};
use crate::amqp::harness::{Client, encoded};
use crate::kafka::harness::text;

pub(super) const PARTITIONS: u32 = 3;
const TOPIC: &str = "orders";

pub(super) async fn create_topic(cluster: &Cluster, name: &str, partitions: u32) {
    cluster.ask("POST /v1/topics", json!({"name": name, "partitions": partitions})).await;
}

pub(super) async fn attach(cluster: &Cluster, queue: &str, topic: &str) -> Client {
    declare_with(cluster, queue, Table::from([("x-highwater-topic", Value::from(topic))])).await
}

async fn attach_to_new_topic(cluster: &Cluster, partitions: u32) -> Client {
    create_topic(cluster, TOPIC, partitions).await;
    attach(cluster, QUEUE, TOPIC).await
}

async fn produce(cluster: &Cluster, partition: u32, number: u32) {
    cluster.ask(&format!("POST /v1/topics/{TOPIC}/messages?partition={partition}"), json!(number)).await;
}

/// Writes so many records to each partition. A value is its partition times 100, plus its offset.
async fn fill(cluster: &Cluster, count: u32) {
    for partition in 0..PARTITIONS {
        for offset in 0..count {
            produce(cluster, partition, partition * 100 + offset).await;
        }
    }
}

async fn stats(cluster: &Cluster, queue: &str) -> serde_json::Value {
    cluster.ask(&format!("GET /v1/queues/{TOPIC}/{queue}"), serde_json::Value::Null).await
}

async fn consumer(cluster: &Cluster, node: usize, prefetch: u16, is_global: bool) -> Client {
    let mut client = connect(cluster, node).await.unwrap();
    assert_eq!(client.call(Method::BasicQos { size: 0, count: prefetch, is_global }).await, Method::BasicQosOk);
    client.consume(QUEUE).await;
    client
}

/// Returns the tag and the value of the next delivery; `None` if none comes for two seconds.
async fn delivery(client: &mut Client) -> Option<(u64, u32)> {
    let method = timeout(Duration::from_secs(2), client.next()).await.ok()?;
    let Method::BasicDeliver { tag, .. } = method else { panic!("{method:?}") };
    Some((tag, String::from_utf8(client.body().await).unwrap().parse().unwrap()))
}

async fn ack(client: &mut Client, tag: u64) {
    client.send(Method::BasicAck { tag, is_multiple: false }).await;
}

/// Returns the sorted values of all messages that a consumer gets if it acks at once.
async fn drain(client: &mut Client) -> Vec<u32> {
    let mut values = Vec::new();
    while let Some((tag, value)) = delivery(client).await {
        ack(client, tag).await;
        values.push(value);
    }
    values.sort_unstable();
    values
}

#[test]
fn dead_letters_move_once_between_partitions_under_random_faults() {
    simulate(3, async |cluster| {
        create_topic(cluster, QUEUE, PARTITIONS).await;
        let scene = Scene::new(cluster, |cluster, node, _| publishing_to(DELAY, cluster, node)).await;
        let mut arguments = delaying("");
        arguments.insert("x-initial-partitions", Value::I32(2));
        declare_with(cluster, DELAY, arguments).await;
        random_faults_lose_and_repeat_nothing(&scene).await;
    });
}

#[test]
fn equal_dead_letters_from_the_same_offset_of_each_partition_are_no_duplicates() {
    simulate(1, async |cluster| {
        declare_with(cluster, QUEUE, Table::default()).await;
        let mut arguments = delaying("");
        arguments.insert("x-initial-partitions", Value::I32(3));
        let mut client = declare_with(cluster, DELAY, arguments).await;
        client.write(&client.publication(DELAY, b"same").repeat(3)).await;
        // The messages expire while the node is down, so all their moves count as repetitions.
        sleep(Duration::from_millis(500)).await;
        assert_eq!(cluster.ask(&format!("GET /v1/queues/{DELAY}/amqp"), serde_json::Value::Null).await["waiting"], 3);
        cluster.set(0, Power::Off);
        pass_seconds(2).await;
        cluster.mend().await;
        pass_seconds(5).await;
        assert_eq!(connect(cluster, 0).await.unwrap().declare(QUEUE).await, 3);
    });
}

#[test]
fn one_prefetch_covers_all_partitions_and_a_busy_consumer_keeps_nothing_from_others() {
    for is_global in [false, true] {
        simulate(3, async |cluster| {
            let mut owner = attach_to_new_topic(cluster, PARTITIONS).await;
            fill(cluster, 4).await;
            assert_eq!(owner.declare(QUEUE).await, 12);
            let mut busy = consumer(cluster, 0, 2, is_global).await;
            let held = [delivery(&mut busy).await.unwrap(), delivery(&mut busy).await.unwrap()];
            assert_eq!(delivery(&mut busy).await, None);
            assert_eq!(owner.declare(QUEUE).await, 10);
            assert_eq!(drain(&mut consumer(cluster, 1, 1, is_global).await).await.len(), 10);
            ack(&mut busy, held[0].0).await;
            drop(busy);
            assert_eq!(drain(&mut consumer(cluster, 2, 0, is_global).await).await, [held[1].1]);
        });
    }
}

#[test]
fn a_slow_consumer_starves_no_partition() {
    simulate(3, async |cluster| {
        attach_to_new_topic(cluster, PARTITIONS).await;
        fill(cluster, 6).await;
        let mut slow = consumer(cluster, 0, 1, false).await;
        let mut served = BTreeMap::<u32, Vec<u32>>::new();
        for _ in 0..9 {
            let (tag, value) = delivery(&mut slow).await.unwrap();
            served.entry(value / 100).or_default().push(value % 100);
            pass_seconds(1).await;
            ack(&mut slow, tag).await;
        }
        assert_eq!(served.len(), 3, "{served:?}");
        assert!(served.values().all(|offsets| offsets.starts_with(&[0, 1])), "{served:?}");
    });
}

#[test]
fn a_running_consumer_gets_added_partitions_with_the_settings_of_the_first() {
    simulate(3, async |cluster| {
        attach_to_new_topic(cluster, 1).await;
        let settings = v1::QueueSettings { attempts_max: Some(1), ..Default::default() };
        cluster.set_queue(TOPIC, QUEUE, settings).await.unwrap();
        let mut client = consumer(cluster, 1, 1, false).await;
        cluster.alter(v1::AlterTopicRequest { name: TOPIC.into(), partitions: Some(3), ..Default::default() }).await;
        fill(cluster, 1).await;
        for _ in 0..PARTITIONS {
            let (tag, _) = delivery(&mut client).await.unwrap();
            client.send(Method::BasicNack { tag, is_multiple: false, requeue: true }).await;
        }
        assert_eq!(delivery(&mut client).await, None);
        assert_eq!(stats(cluster, QUEUE).await["dead"], 3);
    });
}

#[test]
fn a_publish_a_purge_and_a_deletion_concern_only_their_queue() {
    simulate(3, async |cluster| {
        let mut client = attach_to_new_topic(cluster, PARTITIONS).await;
        attach(cluster, "other", TOPIC).await;
        fill(cluster, 1).await;
        amqp::new(cluster.clone(), 0, "").publish_all(&["1"]).await;
        sqs::new(cluster.clone(), 1, "").publish_all(&["2"]).await;
        bind_to_fanout(&mut client, QUEUE).await;
        bind_to_fanout(&mut client, "other").await;
        let to_both = Method::BasicPublish {
            exchange: "amq.fanout".into(),
            key: "".into(),
            is_mandatory: true,
            is_immediate: false,
        };
        assert!(matches!(client.exchange(&client.with_content(&to_both, b"3")).await, Some(Method::BasicAck { .. })));
        assert_eq!(drain(&mut consumer(cluster, 2, 10, false).await).await, [0, 1, 2, 3, 100, 200]);
        assert_eq!(client.declare("other").await, 4);

        fill(cluster, 1).await;
        let sqs = Sqs(cluster.clone(), 0);
        assert_eq!(sqs.call("PurgeQueue", json!({"QueueUrl": QUEUE})).await.0, Outcome::Done);
        assert_eq!(client.declare(QUEUE).await, 0);
        let mut cancelled = consumer(cluster, 1, 1, false).await;
        assert_eq!(sqs.call("DeleteQueue", json!({"QueueUrl": QUEUE})).await.0, Outcome::Done);
        // The driver's connection cannot be told of a cancellation, so it only gets nothing more.
        produce(cluster, 2, 7).await;
        assert_eq!(delivery(&mut cancelled).await, None);
        assert_eq!(client.declare("other").await, 8);
        let queues = cluster.ask("GET /v1/queues", serde_json::Value::Null).await;
        assert_eq!(queues["queues"].as_array().unwrap().len(), 1, "{queues}");
    });
}

/// Returns the numbers of waiting messages that AMQP, SQS, the statistics, the list of queues and the metrics show.
async fn counts(cluster: &Cluster) -> [u64; 5] {
    let declared = connect(cluster, 2).await.unwrap().call(passive_declare(QUEUE)).await;
    let Method::QueueDeclareOk { messages, .. } = declared else { panic!("{declared:?}") };
    let request = json!({"QueueUrl": QUEUE, "AttributeNames": ["All"]});
    let attributes = Sqs(cluster.clone(), 2).call("GetQueueAttributes", request).await.1;
    let of_sqs = attributes["Attributes"]["ApproximateNumberOfMessages"].as_str().unwrap().parse().unwrap();
    let of_stats = stats(cluster, QUEUE).await["waiting"].as_u64().unwrap();
    let list = cluster.ask("GET /v1/queues", serde_json::Value::Null).await;
    let listed = list["queues"].as_array().unwrap().iter().find(|queue| queue["group"] == QUEUE).unwrap();
    [messages.into(), of_sqs, of_stats, listed["open"].as_u64().unwrap(), scraped_count(cluster).await]
}

async fn scraped_count(cluster: &Cluster) -> u64 {
    scraped(cluster, "queue_messages_open").await
}

async fn scraped(cluster: &Cluster, metric: &str) -> u64 {
    let leader = cluster.leader(TOPIC).unwrap();
    let (_, page) = cluster.http_text(leader, "GET /metrics", "", &serde_json::Value::Null).await.unwrap();
    let series = format!(r#"highwater_{metric}{{topic="{TOPIC}",partition="0",group="{QUEUE}"}} "#);
    page.lines().find_map(|line| line.strip_prefix(&series)).unwrap().parse().unwrap()
}

fn passive_declare(queue: &str) -> Method {
    let mut method = crate::amqp::harness::declare(queue, Table::default());
    if let Method::QueueDeclare { is_passive, .. } = &mut method {
        *is_passive = true;
    }
    method
}

/// Gives the queue 2,000 messages, far more than its window, between 4,000 for another queue.
async fn with_long_backlog(cluster: &Cluster) -> Client {
    let client = attach_to_new_topic(cluster, 1).await;
    attach(cluster, "other", TOPIC).await;
    cluster.lead(TOPIC, 0).await;
    let settings = v1::QueueSettings { look_ahead: Some(100), ..Default::default() };
    cluster.set_queue(TOPIC, QUEUE, settings).await.unwrap();
    let message = |queue| json!({"value": 1, "headers": {"highwater-queue": format!("{TOPIC}/{queue}")}});
    let messages: Vec<_> = [QUEUE, "other", "other"].into_iter().cycle().take(1_500).map(message).collect();
    for _ in 0..4 {
        cluster.ask(&format!("POST /v1/topics/{TOPIC}/batch"), json!({"messages": messages})).await;
    }
    client
}

#[test]
fn a_queue_does_not_count_the_deleted_messages_of_another_queue_as_its_own() {
    simulate(3, async |cluster| {
        drop(with_long_backlog(cluster).await);
        assert_eq!(counts(cluster).await, [2_000; 5]);
        for (offset, trimmed) in [(1_500, 500), (4_500, 1_500)] {
            cluster.replica(0, TOPIC).unwrap().delete_below(Offset::new(offset).unwrap()).await.unwrap();
            until("they are counted", async || counts(cluster).await == [2_000 - trimmed; 5]).await;
            assert_eq!(scraped(cluster, "queue_messages_trimmed_total").await, trimmed);
        }
    });
}

#[test]
fn messages_expire_after_a_change_of_leader_although_nobody_uses_the_queue() {
    simulate(3, async |cluster| {
        let client = Sqs(cluster.clone(), 0);
        client.call("CreateQueue", json!({"QueueName": QUEUE, "Attributes": {"MessageRetentionPeriod": "60"}})).await;
        cluster.lead(QUEUE, 0).await;
        client.call("SendMessage", json!({"QueueUrl": QUEUE, "MessageBody": "a"})).await;
        cluster.lead(QUEUE, 1).await;
        let dropped = || {
            let image = cluster.replica(1, QUEUE).unwrap().queues().image();
            image.queues().map(|(_, queue)| queue.counts().1).sum::<u64>()
        };
        assert_eq!(dropped(), 0);
        pass_seconds(60).await;
        until("it has expired", async || dropped() == 1).await;
    });
}

#[test]
fn no_count_of_a_long_backlog_includes_the_messages_of_another_queue() {
    simulate(3, async |cluster| {
        let mut client = with_long_backlog(cluster).await;
        assert_eq!(counts(cluster).await, [2_000; 5]);

        let mut worker = consumer(cluster, 1, 10, false).await;
        for _ in 0..300 {
            let (tag, _) = delivery(&mut worker).await.unwrap();
            ack(&mut worker, tag).await;
        }
        drop(worker);
        until("the acks are stored", async || counts(cluster).await == [1_700; 5]).await;
        cluster.lead(TOPIC, 1).await;
        until("it counts without a request", async || scraped_count(cluster).await == 1_700).await;
        until("the next leader has counted", async || counts(cluster).await == [1_700; 5]).await;

        let purged = client.call(Method::QueuePurge { queue: QUEUE.into(), no_wait: false }).await;
        assert_eq!(purged, Method::QueuePurgeOk { messages: 1_700 });
        assert_eq!(counts(cluster).await, [0; 5]);
    });
}

#[test]
fn receives_over_sqs_end_no_message_until_a_limit_is_chosen() {
    for is_attached in [false, true] {
        simulate(1, async |cluster| {
            let mut worker = sqs::new(cluster.clone(), 0, "");
            if is_attached {
                attach_to_new_topic(cluster, PARTITIONS).await;
            } else {
                declare_with(cluster, QUEUE, Table::from([("x-initial-partitions", Value::I32(2))])).await;
                worker.declare().await;
            }
            worker.publish_all(&["a"]).await;
            for _ in 0..10 {
                let taken = worker.next().await;
                assert_eq!(worker.settle(&taken, false).await, Outcome::Done);
            }
            let (topic, group) = if is_attached { (TOPIC, QUEUE) } else { (QUEUE, "amqp") };
            let settings = v1::QueueSettings { attempts_max: Some(11), ..Default::default() };
            cluster.set_queue(topic, group, settings).await.unwrap();
            let last = worker.next().await;
            assert_eq!(worker.settle(&last, false).await, Outcome::Done);
            assert_eq!(worker.take_within(2).await, None);
        });
    }
}

#[test]
fn a_queue_with_a_high_delivery_limit_gets_its_group_in_every_partition() {
    simulate(1, async |cluster| {
        let arguments = Table::from([
            ("x-queue-type", Value::from("quorum")),
            ("x-delivery-limit", Value::I32(5_000)),
            ("x-initial-partitions", Value::I32(2)),
        ]);
        declare_with(cluster, QUEUE, arguments).await;
        cluster.alter(v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(3), ..Default::default() }).await;
        amqp::new(cluster.clone(), 0, "").publish_all(&["1", "2", "3"]).await;
        assert_eq!(drain(&mut consumer(cluster, 0, 1, false).await).await, [1, 2, 3]);
    });
}

#[test]
fn a_queue_keeps_the_settings_of_the_group_that_it_takes_over() {
    simulate(1, async |cluster| {
        create_topic(cluster, TOPIC, PARTITIONS).await;
        let settings = v1::QueueSettings { attempts_max: Some(3), ..Default::default() };
        cluster.set_queue(TOPIC, QUEUE, settings).await.unwrap();
        let settings = async || {
            let request = v1::DescribeQueueRequest { topic: TOPIC.into(), group: QUEUE.into(), partition: None };
            cluster.admin(0, async move |admin| admin.describe_queue(request).await).await.unwrap().settings.unwrap()
        };
        let before = settings().await;
        attach(cluster, QUEUE, TOPIC).await;
        assert_eq!(settings().await, before);
    });
}

#[test]
fn the_reset_of_a_share_group_leaves_a_queue_alone() {
    simulate(1, async |cluster| {
        let mut client = attach_to_new_topic(cluster, 1).await;
        produce(cluster, 0, 7).await;
        let to_end = AlterShareGroupOffsetsRequestPartition::default().with_start_offset(1);
        let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(text(TOPIC).into());
        let request = AlterShareGroupOffsetsRequest::default()
            .with_group_id(text(QUEUE).into())
            .with_topics(vec![topic.with_partitions(vec![to_end])]);
        let mut stream = cluster.connect(0, "kafka").unwrap();
        let is_refused = async || {
            let answer = share::exchange(&mut stream, 0, request.clone()).await.unwrap();
            assert_ne!(answer.error_code, 0);
            answer.error_message.is_some_and(|text| text.contains("holds the state of the queue 'jobs'"))
        };
        until("the coordinator has loaded, and refuses", is_refused).await;
        assert_eq!(client.declare(QUEUE).await, 1);
    });
}

/// Consumes and acks through one node, and connects again whenever that fails.
async fn consume_until(cluster: &Cluster, node: usize, is_over: &Cell<bool>, seen: &RefCell<BTreeSet<String>>) {
    let session = async || {
        let mut client = connect(cluster, node).await?;
        client.exchange(&encoded(1, &Method::BasicQos { size: 0, count: 2, is_global: false })).await?;
        let (no_local, no_ack, is_exclusive, no_wait, arguments) = Default::default();
        let (queue, consumer) = (QUEUE.to_owned(), "c".to_owned());
        let consume = Method::BasicConsume { queue, consumer, no_local, no_ack, is_exclusive, no_wait, arguments };
        let Method::BasicConsumeOk { .. } = client.exchange(&encoded(1, &consume)).await? else { return None };
        let mut frames = Vec::new();
        while let Method::BasicDeliver { tag, .. } = client.exchange(&frames).await? {
            let body = String::from_utf8(client.body().await).unwrap();
            seen.borrow_mut().insert(body);
            sleep(Duration::from_millis(60 * node as u64)).await;
            frames = encoded(1, &Method::BasicAck { tag, is_multiple: false });
        }
        Some(())
    };
    let for_ever = async {
        loop {
            session().await;
            sleep(Duration::from_millis(200)).await;
        }
    };
    let end = async {
        while !is_over.get() {
            pass_seconds(1).await;
        }
    };
    tokio::select! {
        () = for_ever => {}
        () = end => {}
    }
}

#[test]
fn consumers_get_every_message_under_random_faults() {
    simulate(3, async |cluster| {
        create_topic(cluster, QUEUE, PARTITIONS).await;
        attach(cluster, QUEUE, QUEUE).await;
        let is_calm = Cell::new(false);
        let is_over = Cell::new(false);
        let seen = RefCell::new(BTreeSet::new());
        let publish = async {
            let mut publisher = amqp::new(cluster.clone(), 2, "");
            let mut confirmed = BTreeSet::new();
            for body in (0..).map(|number: u32| number.to_string()).take_while(|_| !is_calm.get()) {
                if publisher.publish(&body).await == Outcome::Done {
                    confirmed.insert(body);
                }
                sleep(Duration::from_millis(40)).await;
            }
            assert!(confirmed.len() > 30, "only {} messages were confirmed", confirmed.len());
            until("all messages have arrived", async || seen.borrow().is_superset(&confirmed)).await;
            let address = format!("GET /v1/queues/{QUEUE}/{QUEUE}");
            let is_empty = async || {
                let counts = cluster.ask(&address, serde_json::Value::Null).await;
                counts["waiting"] == 0 && counts["leased"] == 0
            };
            until("all messages are acked", is_empty).await;
            is_over.set(true);
        };
        let faults = async {
            cause_faults(cluster).await;
            is_calm.set(true);
        };
        tokio::join!(join_all((0..3).map(|node| consume_until(cluster, node, &is_over, &seen))), publish, faults);
    });
}
