//! What health says about queues. It is asked at the last node, which does not lead them.

use futures_util::TryStreamExt;
use highwater_amqp_wire::Method;
use highwater_bucket::object_store::{ObjectStore, ObjectStoreExt};
use highwater_proto::v1;
use highwater_routing::table::Table;
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::fill_bucket;
use super::drivers::{Driver, QUEUE, Scene, amqp, http};
use super::machine::Power;
use crate::amqp::harness::declare;

/// Returns the lines about queues.
pub(super) async fn health(cluster: &Cluster) -> String {
    let found = cluster.admin(cluster.size() - 1, async |admin| admin.cluster_health(Default::default()).await);
    let v1::ClusterHealthResponse { problems, notices } = found.await.unwrap();
    let problems = problems.into_iter().map(|problem| format!("problem: {}\n", problem.text));
    let notices = notices.into_iter().map(|notice| format!("notice: {}\n", notice.text));
    problems.chain(notices).filter(|line| line.contains("queue ") || line.contains("consumer group ")).collect()
}

async fn expect(cluster: &Cluster, kind: &str, cause: &str) {
    let said = health(cluster).await;
    assert!(said.starts_with(kind) && said.contains(&format!("'{QUEUE}'")) && said.contains(cause), "{said}");
    assert_eq!(said.lines().count(), 1, "{said}");
}

/// Returns a worker of a queue with these settings and five messages.
async fn worker_with(cluster: &Cluster, settings: v1::QueueSettings) -> Box<dyn Driver> {
    let mut client = Scene::new(cluster, amqp::new).await.client("one");
    cluster.set_queue(QUEUE, client.group(), settings).await.unwrap();
    client.publish_all(&["a"; 5]).await;
    client
}

pub(super) async fn a_pause_is_a_notice_while_messages_and_workers_wait(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a"]).await;
    client.ack_next().await;
    let (topic, group) = (QUEUE.to_owned(), client.group().to_owned());
    let pause = v1::PauseQueueRequest { topic, group, reason: "migration".into(), partition: None };
    cluster.admin(0, async move |admin| admin.pause_queue(pause).await).await.unwrap();
    assert_eq!(health(cluster).await, "", "it has no messages");
    client.publish_all(&["b"]).await;
    for leader in [0, 1] {
        cluster.lead(QUEUE, leader).await;
        // Some drivers have a stream only while they wait for a message.
        let is_named = until("the pause is named", async || {
            let said = health(cluster).await;
            said.starts_with("notice") && said.contains("an operator has paused it (migration)")
        });
        assert_eq!(tokio::join!(client.take_within(10), is_named).0, None);
    }
    let resume = v1::ResumeQueueRequest { topic: QUEUE.into(), group: client.group().into(), partition: None };
    cluster.admin(0, async move |admin| admin.resume_queue(resume).await).await.unwrap();
    assert_eq!(health(cluster).await, "");
}

#[test]
fn a_limit_is_named_only_when_nothing_is_delivered_for_long() {
    let (order, none) = (v1::QueueOrder::Partition.into(), v1::QueueSettings::default);
    for (settings, seconds, kind, cause) in [
        (v1::QueueSettings { in_flight_max: Some(1), ..none() }, 65, "notice", "limit of messages in flight"),
        (v1::QueueSettings { entries_max: Some(1), look_ahead: Some(1), ..none() }, 65, "problem", "window is full"),
        (v1::QueueSettings { order, ..none() }, 305, "notice", "ordered behind others"),
    ] {
        simulate(1, async |cluster| {
            let mut client = worker_with(cluster, settings.clone()).await;
            for _ in 0..2 {
                let taken = client.next().await;
                pass_seconds(seconds * 2 / 3).await;
                assert_eq!(health(cluster).await, "", "it is only busy");
                client.settle(&taken, true).await;
            }
            let taken = client.next().await;
            pass_seconds(seconds).await;
            expect(cluster, kind, cause).await;
            client.settle(&taken, true).await;
            client.next().await;
            assert_eq!(health(cluster).await, "");
        });
    }
}

#[test]
fn failures_that_stop_a_queue_are_problems_while_it_has_workers() {
    let (window_ms, probe_after_ms) = (30_000, 600_000);
    let breaker = v1::QueueBreaker { is_off: false, failures_percent: 50, outcomes_min: 1, window_ms, probe_after_ms };
    for (settings, cause) in [
        (v1::QueueSettings { attempts_max: Some(1), dead_max: Some(1), ..Default::default() }, "limit of dead"),
        (v1::QueueSettings { breaker: Some(breaker), ..Default::default() }, "the breaker has paused it"),
    ] {
        simulate(3, async |cluster| {
            let mut client = Scene::new(cluster, http::new).await.client("one");
            cluster.set_queue(QUEUE, client.group(), settings.clone()).await.unwrap();
            client.publish_all(&["a", "b"]).await;
            let taken = client.next().await;
            client.settle(&taken, false).await;
            assert_eq!(client.take_within(11).await, None);
            cluster.set(1, Power::Frozen);
            expect(cluster, "problem", cause).await;
            cluster.mend().await;
            pass_seconds(65).await;
            assert_eq!(health(cluster).await, "", "its worker has left");
        });
    }
}

#[test]
fn delayed_messages_are_no_stall() {
    simulate(1, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?delay=7d"), json!("later")).await;
        assert_eq!(client.take_within(310).await, None);
        assert_eq!(health(cluster).await, "");
    });
}

#[test]
fn a_log_that_cannot_be_read_is_a_problem() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, http::new).await;
        fill_bucket(&scene).await;
        let bucket = cluster.machine(0).bucket.clone().unwrap();
        for object in bucket.list(None).try_collect::<Vec<_>>().await.unwrap() {
            bucket.delete(&object.location).await.unwrap();
        }
        // The first leader has scanned the messages and lacks their records; the second cannot scan them.
        for leader in [0, 1] {
            cluster.lead(QUEUE, leader).await;
            assert_eq!(scene.client("one").take_within(15).await, None);
            expect(cluster, "problem", "cannot be read from the log").await;
        }
    });
}

#[test]
fn a_queue_in_memory_is_named_when_its_consumer_never_acknowledges() {
    simulate(3, async |cluster| {
        let (mut consumer, mut transient) =
            (amqp::connect(cluster, 0).await.unwrap(), declare(QUEUE, Table::default()));
        if let Method::QueueDeclare { is_exclusive, .. } = &mut transient {
            *is_exclusive = true;
        }
        consumer.call(transient).await;
        consumer.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
        consumer.consume(QUEUE).await;
        amqp::new(cluster.clone(), 0, "publisher").publish_all(&["a", "b"]).await;
        pass_seconds(305).await;
        expect(cluster, "notice: AMQP queue", "its workers take no more messages").await;
        drop(consumer);
        pass_seconds(2).await;
        assert_eq!(health(cluster).await, "");
    });
}

#[test]
fn a_group_without_workers_is_named_when_it_alone_keeps_the_log() {
    simulate(1, async |cluster| {
        let mut client = Scene::new(cluster, amqp::new).await.client("one");
        cluster.set_queue(QUEUE, "archive", v1::QueueSettings::default()).await.unwrap();
        client.publish_all(&["x".repeat(900_000).as_str(); 40]).await;
        assert_eq!(health(cluster).await, "", "both groups need the log");
        cluster.ask(&format!("POST /v1/queues/{QUEUE}/amqp/purge"), Value::Null).await;
        expect(cluster, "notice: queue group 'archive'", "keeps about 34 MiB").await;
        cluster.ask(&format!("POST /v1/queues/{QUEUE}/archive/receive"), json!({})).await;
        assert_eq!(health(cluster).await, "", "it has a worker");
    });
}

#[test]
fn a_protection_that_an_sqs_queue_asks_for_in_vain_is_a_notice() {
    let policy = |effect| json!({"Statement": [{"Effect": effect, "Principal": "*", "Action": "sqs:*"}]}).to_string();
    simulate(1, async |cluster| {
        let client = super::sqs_queues::create(cluster, "source", QUEUE).await;
        let set = |attributes| client.call("SetQueueAttributes", json!({"QueueUrl": QUEUE, "Attributes": attributes}));
        set(json!({"Policy": policy("Deny")})).await;
        expect(cluster, "notice", "a Deny statement is not evaluated").await;
        set(json!({"Policy": policy("Allow"), "KmsMasterKeyId": "key"})).await;
        expect(cluster, "notice", "stored unencrypted").await;
    });
}
