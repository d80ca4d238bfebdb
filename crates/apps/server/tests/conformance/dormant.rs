//! Nodes that close the log of every unused partition.

use std::collections::VecDeque;

use highwater_proto::v1;
use highwater_routing::table::{Table, Value};
use highwater_service::{LedPartition, OffsetSpec};
use highwater_tests::Dice;
use highwater_tests::wait::until;
use serde_json::json;

use super::FRONTS;
use super::amqp_queues::declare_with;
use super::cluster::{Cluster, pass_seconds, seeds, simulate, simulate_seed};
use super::conditions::create_users;
use super::drivers::{NewDriver, QUEUE, Scene, amqp};
use super::machine::{FLOOR_BYTES, Power};
use super::shared_queues::create_topic;

const TOPIC: &str = "orders";

/// Cuts the power of all nodes, and starts them with `limits.open_replicas` at zero.
async fn restart(cluster: &Cluster) {
    for number in 0..cluster.size() {
        cluster.machine(number).open_replicas_max = 0;
        cluster.set(number, Power::Off);
    }
    pass_seconds(1).await;
    cluster.mend().await;
}

async fn scene_of(cluster: &Cluster, new: NewDriver) -> Scene {
    let scene = Scene::new(cluster, new).await;
    // Some drivers write old timestamps, and a partition stays open while its records are about to expire.
    cluster.configure(QUEUE, &[("message.timestamp.type", "LogAppendTime")]).await;
    scene
}

fn dormant(cluster: &Cluster) -> usize {
    (0..cluster.size()).map(|number| cluster.machine(number).serving().unwrap().router.dormant_count()).sum()
}

async fn until_dormant(cluster: &Cluster, count: usize) {
    pass_seconds(60).await;
    until("the logs are closed", async || dormant(cluster) == count).await;
}

async fn produce(cluster: &Cluster) {
    cluster.ask(&format!("POST /v1/topics/{TOPIC}/messages"), json!(1)).await;
}

/// Returns the series of a topic, except those that an election changes.
async fn series(cluster: &Cluster, topic: &str) -> Vec<String> {
    let (_, page) = cluster.http_text(0, "GET /metrics", "", &json!(null)).await.unwrap();
    let is_steady = |line: &&str| !line.contains("_bytes{") && !line.contains("_workers{") && !line.contains("_epoch{");
    page.lines().filter(|line| line.contains(&format!("topic=\"{topic}\""))).filter(is_steady).map(Into::into).collect()
}

async fn log_start(cluster: &Cluster) -> String {
    let series = series(cluster, TOPIC).await;
    let found = series.iter().find(|line| line.starts_with("highwater_partition_log_start_offset")).unwrap();
    found.rsplit(' ').next().unwrap().to_owned()
}

async fn problems(cluster: &Cluster) -> Vec<v1::Problem> {
    cluster.admin(0, async |admin| admin.cluster_health(Default::default()).await).await.unwrap().problems
}

#[test]
fn a_dormant_queue_is_counted_as_before_and_takes_a_message_at_the_first_attempt() {
    for new in FRONTS {
        simulate(1, async |cluster| {
            restart(cluster).await;
            let scene = scene_of(cluster, *new).await;
            let image = cluster.machine(0).serving().unwrap().router.image();
            let is_stream = image.topic_named(QUEUE).unwrap().settings.stream_name().is_some();
            let closed = usize::from(!is_stream);
            for body in ["a", "b"] {
                let mut client = scene.client(body);
                client.publish_all(&[body]).await;
                assert_eq!(client.ack_next().await, body);
                drop(client);
                let before = series(cluster, QUEUE).await;
                pass_seconds(300).await;
                until_dormant(cluster, closed).await;
                let without_start = |mut series: Vec<String>| {
                    series.retain(|line| !line.contains("log_start"));
                    series
                };
                assert_eq!(without_start(series(cluster, QUEUE).await), without_start(before));
                assert_eq!(problems(cluster).await, []);
                let listed = cluster.ask("GET /v1/queues", json!(null)).await;
                assert_eq!(listed["queues"].as_array().unwrap().len(), 1, "{listed}");
                assert_eq!(dormant(cluster), closed, "looking at it has not opened it");
            }
        });
    }
}

#[test]
fn a_node_is_healthy_and_describes_a_topic_before_it_has_opened_all_logs() {
    simulate(1, async |cluster| {
        create_topic(cluster, TOPIC, 400).await;
        cluster.ask(&format!("POST /v1/topics/{TOPIC}/messages?partition=399"), json!(1)).await;
        restart(cluster).await;
        assert_eq!(problems(cluster).await, []);
        assert!(dormant(cluster) > 0, "the check came too late");
        let request = v1::DescribeTopicRequest { name: TOPIC.into() };
        let topic = cluster.admin(0, async |admin| admin.describe_topic(request).await).await.unwrap().topic.unwrap();
        assert_eq!(topic.partitions[399].high_watermark, Some(1));
    });
}

#[test]
fn a_log_that_was_not_opened_since_the_start_counts_for_the_share_of_its_user() {
    simulate(1, async |cluster| {
        create_topic(cluster, TOPIC, 900).await;
        for _ in 0..40 {
            let request = format!("POST /v1/topics/{TOPIC}/messages?partition=899");
            cluster.ask(&request, json!("x".repeat(900_000))).await;
        }
        create_users(cluster).await;
        // A user may hold nineteen times as much as stays free.
        cluster.machine(0).leave_free(FLOOR_BYTES + (1 << 20));
        restart(cluster).await;
        let router = cluster.machine(0).serving().unwrap().router;
        let has_no_share = async || {
            cluster.machine(0).leave_free(FLOOR_BYTES + (1 << 20));
            !router.disk_gate().full_topics().is_empty()
        };
        until("the share is used up", has_no_share).await;
        assert!(router.dormant_count() > 100, "the last log has not been opened");
    });
}

#[test]
fn the_first_lookup_of_an_offset_succeeds_with_the_epoch_from_before_the_closing() {
    simulate(1, async |cluster| {
        restart(cluster).await;
        create_topic(cluster, TOPIC, 1).await;
        produce(cluster).await;
        let leader_epoch = Some(cluster.replica(0, TOPIC).unwrap().leadership().epoch);
        for _ in 0..2 {
            until_dormant(cluster, 1).await;
            let at = LedPartition { topic: TOPIC, partition: 0, leader_epoch };
            let found =
                cluster.admin(0, async move |admin| admin.find_offset(at, OffsetSpec::Latest, false).await).await;
            assert_eq!(found.unwrap().unwrap().offset.get(), 1);
        }
    });
}

#[test]
fn queues_expire_and_dead_letter_after_a_start_although_nobody_uses_them() {
    simulate(1, async |cluster| {
        let with_ttl = Table::from([
            ("x-message-ttl", Value::I32(200_000)),
            ("x-dead-letter-exchange", Value::from("")),
            ("x-dead-letter-routing-key", Value::from("dead")),
        ]);
        declare_with(cluster, "dead", Table::default()).await;
        declare_with(cluster, "brief", Table::from([("x-expires", Value::I32(200_000))])).await;
        declare_with(cluster, QUEUE, with_ttl).await;
        amqp::new(cluster.clone(), 0, "").publish_all(&["a"]).await;
        restart(cluster).await;
        until_dormant(cluster, 1).await;
        pass_seconds(200).await;
        let has_dead_letter = |line: &String| line.contains("queue_messages_open") && line.ends_with(" 1");
        until("the letter arrives", async || series(cluster, "dead").await.iter().any(has_dead_letter)).await;
        until("the queue has expired", async || series(cluster, "brief").await.is_empty()).await;
    });
}

#[test]
fn a_dormant_partition_is_opened_before_its_records_expire_and_when_its_retention_is_shortened() {
    simulate(1, async |cluster| {
        restart(cluster).await;
        create_topic(cluster, TOPIC, 1).await;
        produce(cluster).await;
        until_dormant(cluster, 1).await;
        cluster.configure(TOPIC, &[("retention.ms", "1000")]).await;
        until("the first record is deleted", async || log_start(cluster).await == "1").await;
        // An hour and ten minutes.
        cluster.configure(TOPIC, &[("retention.ms", "4200000")]).await;
        produce(cluster).await;
        until_dormant(cluster, 1).await;
        pass_seconds(200).await;
        assert_eq!(dormant(cluster), 1);
        until_dormant(cluster, 0).await;
        pass_seconds(200).await;
        assert_eq!(dormant(cluster), 0, "it stays open until the record has expired");
    });
}

#[test]
fn a_dormant_partition_gets_more_replicas_and_is_deleted() {
    simulate(3, async |cluster| {
        restart(cluster).await;
        for name in [TOPIC, "gone"] {
            let request =
                v1::CreateTopicRequest { name: name.into(), partitions: 1, replicas: 1, ..Default::default() };
            cluster.admin(0, async move |admin| admin.create_topic(request).await).await.unwrap();
        }
        produce(cluster).await;
        until_dormant(cluster, 2).await;
        cluster.ask("DELETE /v1/topics/gone", json!(null)).await;
        until("it is forgotten", async || dormant(cluster) == 1).await;
        cluster.alter(v1::AlterTopicRequest { name: TOPIC.into(), replicas: Some(3), ..Default::default() }).await;
        let has_record = |number| cluster.replica(number, TOPIC).is_some_and(|replica| replica.record_count() == 1);
        until("all nodes have the record", async || (0..3).all(has_record)).await;
        until_dormant(cluster, 0).await;
    });
}

#[test]
fn no_message_is_lost_or_repeated_when_uses_and_power_losses_meet_the_closing_of_a_log() {
    for seed in seeds(FRONTS.len()) {
        simulate_seed(seed, 1, async |cluster| {
            restart(cluster).await;
            let scene = scene_of(cluster, FRONTS[seed as usize % FRONTS.len()]).await;
            let mut dice = Dice::new(seed);
            let mut waiting = VecDeque::new();
            for step in 0..20 {
                tokio::time::sleep(std::time::Duration::from_millis(dice.below(45_000))).await;
                if dice.below(4) == 0 {
                    restart(cluster).await;
                }
                let body = step.to_string();
                let mut client = scene.client(&body);
                client.publish_all(&[&body]).await;
                waiting.push_back(body);
                while dice.below(4) > 0
                    && let Some(expected) = waiting.pop_front()
                {
                    assert_eq!(client.ack_next().await, expected);
                }
            }
        });
    }
}
