//! What the rule for deleting keeps, when that space returns, and what operators are told meanwhile.

use highwater_amqp_wire::Method;
use highwater_routing::table::{Table, Value as Argument};
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::amqp_queues::{bind_to_fanout, bounded, declare_with};
use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::open_transaction;
use super::drivers::{Outcome, QUEUE, Scene, amqp, http};
use super::full_disks::{WITHOUT_MAJORITY, fill};
use super::health::health;
use super::machine::Power;
use super::policies::set_policy;
use crate::amqp::harness::{declare, encoded, get};

/// A consumer group.
pub(super) const AUDIT: &str = "audit";
/// The queue for dead letters.
pub(super) const TARGET: &str = "target";

pub(super) fn at_least_once() -> Table {
    Table::from([
        ("x-queue-type", Argument::from("quorum")),
        ("x-overflow", "reject-publish".into()),
        ("x-dead-letter-exchange", "amq.fanout".into()),
        ("x-dead-letter-strategy", "at-least-once".into()),
    ])
}

pub(super) async fn commit(cluster: &Cluster, offset: u64) {
    let position = json!({"topic": QUEUE, "partition": 0, "offset": offset});
    cluster.ask(&format!("POST /v1/groups/{AUDIT}/commit"), position).await;
}

/// Returns how many messages of a queue group the metrics count for a reason.
pub(super) async fn deleted(cluster: &Cluster, group: &str, reason: &str) -> u64 {
    let (_, page) = cluster.http_text(cluster.leader(QUEUE).unwrap(), "GET /metrics", "", &Value::Null).await.unwrap();
    let labels = format!(r#"topic="{QUEUE}",partition="0",group="{group}",reason="{reason}""#);
    let series = format!("highwater_queue_messages_deleted_total{{{labels}}} ");
    page.lines().find_map(|line| line.strip_prefix(&series)).map_or(0, |count| count.parse().unwrap())
}

/// Rejects the next message of the AMQP queue for good, and returns its body.
pub(super) async fn reject_next(cluster: &Cluster) -> Option<String> {
    let mut client = amqp::connect(cluster, cluster.size() - 1).await.unwrap();
    let Method::BasicGetOk { tag, .. } = client.exchange(&encoded(2, &get(QUEUE))).await.unwrap() else { return None };
    let body = client.body().await;
    let frames = [Method::BasicNack { tag, is_multiple: false, requeue: false }, Method::TxCommit];
    assert_eq!(client.exchange(&frames.map(|method| encoded(2, &method)).concat()).await, Some(Method::TxCommitOk));
    Some(String::from_utf8(body).unwrap())
}

fn sizes(cluster: &Cluster) -> Vec<u64> {
    (0..cluster.size()).map(|node| cluster.replica(node, QUEUE).unwrap().size_bytes()).collect()
}

pub(super) async fn a_committed_offset_keeps_acked_messages_until_they_are_read(scene: &Scene) {
    let cluster = &scene.cluster;
    let mut client = scene.client("one");
    commit(cluster, 0).await;
    for body in ["x".repeat(100_000).as_str(), "last"] {
        client.publish_all(&[body]).await;
        client.ack_next().await;
    }
    pass_seconds(25).await;
    assert!(sizes(cluster).iter().all(|size| *size > 100_000), "{:?}", sizes(cluster));
    commit(cluster, 2).await;
    until("the space returns", async || sizes(cluster).iter().all(|size| *size < 8_000)).await;
}

#[test]
fn a_full_disk_takes_only_the_history_and_health_names_who_holds_the_rest() {
    for (size, full) in WITHOUT_MAJORITY {
        simulate(size, async |cluster| {
            let mut client = Scene::new(cluster, amqp::new).await.client("one");
            cluster.configure(QUEUE, &[("segment.bytes", "1MiB")]).await;
            cluster.ask(&format!("PUT /v1/queues/{QUEUE}/amqp/history"), json!({"keep": "7d"})).await;
            commit(cluster, 0).await;
            pass_seconds(6).await;
            client.publish_all(&["x".repeat(900_000).as_str(); 10]).await;
            for _ in 0..7 {
                client.ack_next().await;
            }
            fill(cluster, full).await;
            pass_seconds(15).await;
            assert_eq!(client.publish("new").await, Outcome::Refused);
            let said = health(cluster).await;
            assert!(said.contains("consumer group 'audit' of topic 'jobs' keeps about 8 MiB"), "{said}");
            assert!(said.contains("(queue group 'amqp' of topic 'jobs') keeps about 2 MiB"), "{said}");
            commit(cluster, 10).await;
            until("the history has made room", async || client.publish("new").await == Outcome::Done).await;
            for length in [900_000, 900_000, 900_000, 3] {
                assert_eq!(client.ack_next().await.len(), length);
            }
        });
    }
}

#[test]
fn a_full_follower_gets_its_space_back_when_the_workers_have_caught_up() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        cluster.configure(QUEUE, &[("retention.queues", "none")]).await;
        client.publish_all(&["x".repeat(900_000).as_str(); 5]).await;
        fill(cluster, &[1]).await;
        // The follower refuses this record, and so misses the acks behind it.
        client.publish_all(&["last"]).await;
        for _ in 0..6 {
            client.ack_next().await;
        }
        cluster.configure(QUEUE, &[("retention.ms", "3s")]).await;
        until("the space returns", async || sizes(cluster).iter().all(|size| *size < 8_000)).await;
    });
}

#[test]
fn dead_letters_wait_for_a_route_and_outlive_a_deleted_target() {
    simulate(3, async |cluster| {
        let mut client = declare_with(cluster, QUEUE, at_least_once()).await;
        let mut count = async || match client.call(declare(QUEUE, at_least_once())).await {
            Method::QueueDeclareOk { messages, .. } => messages,
            other => panic!("{other:?}"),
        };
        amqp::new(cluster.clone(), 2, "one").publish_all(&["a", "b", "c"]).await;
        while reject_next(cluster).await.is_some() {}
        until("they count as messages of their queue", async || count().await == 3).await;
        set_policy(cluster, QUEUE, json!({"max-length": 3})).await;
        assert_eq!(amqp::new(cluster.clone(), 2, "one").publish("d").await, Outcome::Refused);
        let mut other = declare_with(cluster, TARGET, bounded()).await;
        bind_to_fanout(&mut other, TARGET).await;
        until("the target is full", async || count().await == 2).await;
        cluster.ask(&format!("DELETE /v1/topics/{TARGET}"), Value::Null).await;
        pass_seconds(5).await;
        assert_eq!(count().await, 2);
        other.declare(TARGET).await;
        bind_to_fanout(&mut other, TARGET).await;
        other.until_ready(TARGET, 2).await;
        until("they have left their queue", async || count().await == 0).await;
    });
}

#[test]
fn a_queue_does_not_expire_before_a_consumer_group_has_read_it() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, Table::from([("x-expires", Argument::I32(10_000))])).await;
        commit(cluster, 0).await;
        amqp::new(cluster.clone(), 2, "one").publish_all(&["a"]).await;
        pass_seconds(20).await;
        let (status, answer) =
            cluster.http(2, &format!("DELETE /v1/queues/{QUEUE}/amqp"), "", &Value::Null).await.unwrap();
        assert!(status == 400 && answer.to_string().contains("has not read all messages"), "{answer}");
        commit(cluster, 1).await;
        until("the queue expires", async || cluster.replica(0, QUEUE).is_none()).await;
    });
}

#[test]
fn an_unread_queue_is_not_deleted_while_the_coordinator_of_its_reader_is_elected() {
    simulate(3, async |cluster| {
        Scene::new(cluster, amqp::new).await.client("one").publish_all(&["a"]).await;
        commit(cluster, 0).await;
        let has_group = |node: &usize| {
            let images = cluster.machine(*node).serving().unwrap().router.led_group_images();
            images.iter().any(|image| image.groups().next().is_some())
        };
        let coordinator = (0..3).find(has_group).unwrap();
        let other = (coordinator + 1) % 3;
        cluster.lead(QUEUE, other).await;
        cluster.set(coordinator, Power::Off);
        let request = format!("DELETE /v1/queues/{QUEUE}/amqp");
        let (status, answer) = cluster.http(other, &request, "", &Value::Null).await.unwrap();
        assert!(status == 400 && answer.to_string().contains("has not read all messages"), "{answer}");
    });
}

#[test]
fn a_queue_does_not_expire_before_its_delayed_messages_are_due() {
    simulate(1, async |cluster| {
        declare_with(cluster, QUEUE, Table::from([("x-expires", Argument::I32(3_000))])).await;
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?delay=20s"), json!("in time")).await;
        pass_seconds(15).await;
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?delay=7d"), json!("too late")).await;
        until("the queue expires", async || cluster.replica(0, QUEUE).is_none()).await;
    });
}

#[test]
fn compaction_counts_each_unfinished_message_once_whoever_leads() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        let publish = async || cluster.ask(&format!("POST /v1/topics/{QUEUE}/messages?key=k"), json!("a")).await;
        publish().await;
        client.ack_next().await;
        cluster.configure(QUEUE, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1s")]).await;
        publish().await;
        for (count, next_leader) in [(1, 1), (2, 0), (3, 1)] {
            cluster.set(next_leader, Power::Off);
            publish().await;
            until("it is counted", async || deleted(cluster, client.group(), "compaction").await == count).await;
            cluster.mend().await;
            cluster.lead(QUEUE, next_leader).await;
        }
        let is_compacted = |node| cluster.replica(node, QUEUE).unwrap().record_count() == 1;
        until("all replicas are compacted", async || (0..3).all(is_compacted)).await;
        assert_eq!(deleted(cluster, client.group(), "compaction").await, 3);
    });
}

#[test]
fn a_queue_is_not_empty_before_a_transaction_has_ended_and_its_records_are_read() {
    simulate(1, async |cluster| {
        let mut client = Scene::new(cluster, amqp::new).await.client("one");
        let request = format!("DELETE /api/queues/%2F/{QUEUE}?if-empty=true");
        let is_deleted = async || cluster.http(0, &request, "", &Value::Null).await.unwrap().0 < 300;
        let (node, producer) = open_transaction(cluster, "open").await;
        client.publish_all(&[&"x".repeat(100_000)]).await;
        assert!(!is_deleted().await);
        commit(cluster, 0).await;
        cluster
            .admin(node, async move |admin| admin.end_transaction("open", producer, true, true).await)
            .await
            .unwrap();
        client.ack_next().await;
        client.ack_next().await;
        assert!(!is_deleted().await);
        // This is the offset of the marker.
        commit(cluster, 2).await;
        until("the space returns", async || sizes(cluster)[0] < 8_000).await;
        assert!(is_deleted().await);
    });
}

#[test]
fn the_saved_messages_of_an_idle_group_do_not_count_against_the_size_limit() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        cluster.configure(QUEUE, &[("retention.queues", "none"), ("segment.bytes", "1MiB")]).await;
        pass_seconds(6).await;
        client.publish_all(&["x".repeat(900_000).as_str(); 8]).await;
        cluster.configure(QUEUE, &[("retention.bytes", "3MiB")]).await;
        pass_seconds(30).await;
        // The copies outlast their group, and a restart.
        cluster.ask(&format!("DELETE /v1/queues/{QUEUE}/{}", client.group()), Value::Null).await;
        pass_seconds(5).await;
        (0..3).for_each(|node| cluster.set(node, Power::Off));
        pass_seconds(1).await;
        cluster.mend().await;
        pass_seconds(30).await;
        for node in 0..3 {
            assert_eq!(cluster.replica(node, QUEUE).unwrap().record_count(), 4);
        }
    });
}

#[test]
fn a_full_disk_takes_a_history_that_is_smaller_than_a_segment() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, amqp::new).await.client("one");
        cluster.ask(&format!("PUT /v1/queues/{QUEUE}/amqp/history"), json!({"keep": "7d"})).await;
        client.publish_all(&[&"x".repeat(100_000)]).await;
        client.ack_next().await;
        fill(cluster, &[0, 1, 2]).await;
        until("the space returns", async || sizes(cluster).iter().all(|size| *size < 8_000)).await;
    });
}

#[test]
fn a_new_policy_decides_about_the_next_letter_without_a_route() {
    simulate(3, async |cluster| {
        let arguments =
            Table::from([("x-queue-type", Argument::from("quorum")), ("x-dead-letter-exchange", "amq.fanout".into())]);
        let mut client = declare_with(cluster, QUEUE, arguments.clone()).await;
        amqp::new(cluster.clone(), 2, "one").publish_all(&["discarded", "kept"]).await;
        reject_next(cluster).await.unwrap();
        pass_seconds(2).await;
        set_policy(cluster, QUEUE, json!({"dead-letter-strategy": "at-least-once", "overflow": "reject-publish"}))
            .await;
        pass_seconds(2).await;
        reject_next(cluster).await.unwrap();
        pass_seconds(2).await;
        let answer = client.call(declare(QUEUE, arguments)).await;
        assert!(matches!(answer, Method::QueueDeclareOk { messages: 1, .. }), "{answer:?}");
    });
}
