//! A full disk is a state that ends by itself: whatever frees space goes on, within bounds.

use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_routing::table::{Table, Value};
use highwater_tests::wait::until;
use highwater_types::Timestamp;
use serde_json::json;
use tokio::time::{sleep, timeout};

use super::amqp_queues::{DELAY, bind_to_fanout, bounded, declare_with, delaying, transient};
use super::cluster::{Cluster, pass_seconds, simulate};
use super::conditions::create_users;
use super::drivers::amqp::{self, publishing_to};
use super::drivers::{Outcome, QUEUE, Scene};
use super::machine::{FLOOR_BYTES, Power};
use super::sqs_queues;
use crate::amqp::harness::{Client, declare};

const MIB: u64 = 1 << 20;

/// The sizes of clusters, each with nodes whose full disks leave no majority. Node 0 leads the queue at first.
pub(super) const WITHOUT_MAJORITY: [(usize, &[usize]); 4] = [(1, &[0]), (3, &[0, 1, 2]), (3, &[1, 2]), (3, &[0, 1])];

/// Takes disks below their floor, and waits until that is known.
pub(super) async fn fill(cluster: &Cluster, nodes: &[usize]) {
    nodes.iter().for_each(|node| cluster.machine(*node).leave_free(FLOOR_BYTES - 2 * MIB));
    pass_seconds(3).await;
}

pub(super) fn enlarge(cluster: &Cluster) {
    (0..cluster.size()).for_each(|node| cluster.machine(node).disk.set_capacity(None));
}

fn large(number: usize) -> String {
    format!("{number:03}").repeat(if number.is_multiple_of(2) { 160_000 } else { 1 })
}

/// Declares a queue whose messages go to an exchange after ten seconds, and publishes to it.
async fn delay(cluster: &Cluster, exchange: &str, count: usize) -> Client {
    let mut arguments = delaying(exchange);
    arguments.insert("x-message-ttl", Value::I32(10_000));
    let client = declare_with(cluster, DELAY, arguments).await;
    cluster.configure(DELAY, &[("segment.bytes", "1MiB")]).await;
    pass_seconds(6).await;
    let mut publisher = publishing_to(DELAY, cluster.clone(), 0);
    for number in 0..count {
        publisher.publish_all(&[&large(number)]).await;
    }
    client
}

pub(super) async fn acks_purges_and_deletions_need_no_free_byte(scene: &Scene) {
    let (cluster, mut client) = (&scene.cluster, scene.client("one"));
    client.publish_all(&["a", "b", "c", "d"]).await;
    assert_eq!(client.ack_next().await, "a");
    for node in 0..cluster.size() {
        // Without an active segment, the next entry needs a new file.
        cluster.replica(node, QUEUE).unwrap().replica().log().maintain(Timestamp::MAX).unwrap();
    }
    pass_seconds(1).await;
    (0..cluster.size()).for_each(|node| cluster.machine(node).disk.fill());
    pass_seconds(2).await;
    assert_eq!(client.ack_next().await, "b");
    let queue = format!("/v1/queues/{QUEUE}/{}", client.group());
    assert_eq!(cluster.ask(&format!("POST {queue}/purge"), json!(null)).await["messages"], 2);
    cluster.ask(&format!("DELETE /v1/topics/{QUEUE}"), json!(null)).await;
    until("the topic is gone", async || (0..cluster.size()).all(|node| cluster.replica(node, QUEUE).is_none())).await;
}

#[test]
fn a_retry_queue_that_has_filled_the_disks_drains_in_order() {
    for (size, full) in WITHOUT_MAJORITY {
        simulate(size, async |cluster| {
            let mut worker = Scene::new(cluster, amqp::new).await.client("one");
            cluster.configure(QUEUE, &[("segment.bytes", "1MiB")]).await;
            // This is more than moves may take at once.
            delay(cluster, "", 40).await;
            fill(cluster, full).await;
            assert_eq!(worker.publish("new").await, Outcome::Refused, "{full:?}");
            for number in 0..40 {
                let taken = worker.take_within(30).await.expect("a dead letter arrives");
                assert!(taken.body == large(number), "{:.3} instead of {number} with {full:?}", taken.body);
                assert_eq!(worker.settle(&taken, true).await, Outcome::Done);
            }
            until("there is room again", async || worker.publish("new").await == Outcome::Done).await;
        });
    }
}

#[test]
fn a_retry_queue_drains_on_what_another_program_has_left_and_counts_its_messages() {
    for size in [1, 3] {
        simulate(size, async |cluster| {
            let mut worker = Scene::new(cluster, amqp::new).await.client("one");
            cluster.configure(QUEUE, &[("segment.bytes", "1MiB")]).await;
            let mut client = delay(cluster, "", 60).await;
            (0..size).for_each(|node| cluster.machine(node).leave_free(FLOOR_BYTES / 3));
            pass_seconds(15).await;
            for number in 0..60 {
                let taken = worker.take_within(30).await.expect("a dead letter arrives");
                assert!(taken.body == large(number), "{:.3} instead of {number}", taken.body);
                assert_eq!(worker.settle(&taken, true).await, Outcome::Done);
                let counted = count(&mut client, DELAY).await + count(&mut client, QUEUE).await;
                // The worker's prefetch, and the copies that are on their way, are in neither count.
                assert!(counted + 20 >= 59 - number, "{counted} after {number}");
            }
        });
    }
}

async fn count(client: &mut Client, queue: &str) -> usize {
    let mut passive = declare(queue, Table::default());
    if let Method::QueueDeclare { is_passive, .. } = &mut passive {
        *is_passive = true;
    }
    let Method::QueueDeclareOk { messages, .. } = client.call(passive).await else { panic!("{queue} exists") };
    messages as usize
}

#[test]
fn a_fan_out_of_dead_letters_leaves_a_part_of_the_floor() {
    for (size, full) in [(1, &[0][..]), (3, &[1, 2])] {
        simulate(size, async |cluster| {
            let mut client = delay(cluster, "amq.fanout", 12).await;
            let targets = ["a", "b", "c", "d", "e", "f", "g", "h"];
            for name in targets {
                client.declare(name).await;
                bind_to_fanout(&mut client, name).await;
            }
            fill(cluster, full).await;
            pass_seconds(20).await;
            let (free, least) = (cluster.machine(full[0]).free_bytes(), FLOOR_BYTES / if size == 1 { 2 } else { 4 });
            assert!((least - MIB / 4..FLOOR_BYTES - 4 * MIB).contains(&free), "{free}");
            enlarge(cluster);
            for name in targets {
                until("each target has all", async || client.declare(name).await == 12).await;
            }
        });
    }
}

#[test]
fn dead_letters_move_beyond_the_share_of_their_user() {
    simulate(1, async |cluster| {
        create_users(cluster).await;
        let cluster = &cluster.as_user("first");
        let mut client = declare_with(cluster, QUEUE, Table::default()).await;
        amqp::new(cluster.clone(), 0, "one").publish_all(&[large(0).as_str(); 6]).await;
        delay(cluster, "", 20).await;
        let gate = cluster.machine(0).serving().unwrap().router.disk_gate().clone();
        // Whatever the node frees or takes, the disk stays just above its floor.
        let has_no_share = || {
            cluster.machine(0).leave_free(FLOOR_BYTES + MIB / 16);
            gate.full_topics().len() >= 2
        };
        until("the share is used up", async || has_no_share()).await;
        assert_eq!(client.declare(QUEUE).await, 6);
        until("all have moved", async || has_no_share() && client.declare(QUEUE).await == 26).await;
    });
}

#[test]
fn a_client_cannot_write_to_a_full_disk_through_dead_letters_that_were_never_on_it() {
    simulate(1, async |cluster| {
        let mut client = declare_with(cluster, QUEUE, Table::default()).await;
        client.call(transient(DELAY, delaying(""))).await;
        let mut refusing = delaying("");
        refusing.insert("x-max-length", Value::I32(0));
        refusing.insert("x-overflow", "reject-publish-dlx".into());
        declare_with(cluster, "refusing", refusing).await;
        fill(cluster, &[0]).await;
        for (name, outcome) in [(DELAY, Outcome::Done), ("refusing", Outcome::Refused)] {
            assert_eq!(publishing_to(name, cluster.clone(), 0).publish("a").await, outcome);
        }
        pass_seconds(5).await;
        assert_eq!(client.declare(QUEUE).await, 0);
        enlarge(cluster);
        until("both arrive", async || client.declare(QUEUE).await == 2).await;
    });
}

#[test]
fn dead_letters_that_wait_for_their_target_are_counted_and_purged() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, bounded()).await;
        let mut client = declare_with(cluster, DELAY, delaying("")).await;
        let mut worker = publishing_to(DELAY, cluster.clone(), 0);
        worker.publish_all(&["a", "b", "c"]).await;
        pass_seconds(3).await;
        assert!(matches!(client.call(declare(DELAY, delaying(""))).await, Method::QueueDeclareOk { messages: 2, .. }));
        let purge = Method::QueuePurge { queue: DELAY.into(), no_wait: false };
        assert_eq!(client.call(purge).await, Method::QueuePurgeOk { messages: 2 });
        assert!(matches!(client.call(declare(DELAY, delaying(""))).await, Method::QueueDeclareOk { messages: 0, .. }));
        worker.publish_all(&["d"]).await;
        pass_seconds(3).await;
        assert_eq!(cluster.ask(&format!("POST /v1/queues/{DELAY}/amqp/purge"), json!(null)).await["messages"], 1);
        assert_eq!((worker.ack_next().await.as_str(), worker.take_within(3).await), ("a", None));
    });
}

/// Returns a client of a queue at node 2 with two dead letters, whose target at node 0 is full.
async fn with_held_up_letters(cluster: &Cluster) -> Client {
    declare_with(cluster, QUEUE, bounded()).await;
    let mut client = declare_with(cluster, DELAY, delaying("")).await;
    cluster.lead(QUEUE, 0).await;
    cluster.lead(DELAY, 2).await;
    pass_seconds(15).await;
    publishing_to(DELAY, cluster.clone(), 2).publish_all(&["a", "b", "c"]).await;
    sleep(Duration::from_millis(1_050)).await;
    assert_eq!(count(&mut client, DELAY).await, 2);
    client
}

#[test]
fn a_purge_does_not_count_a_dead_letter_that_its_target_is_about_to_take() {
    simulate(3, async |cluster| {
        let (mut client, mut worker) = (with_held_up_letters(cluster).await, amqp::new(cluster.clone(), 0, "one"));
        assert_eq!(worker.ack_next().await, "a");
        cluster.set(0, Power::Frozen);
        sleep(Duration::from_millis(300)).await;
        client.send(Method::QueuePurge { queue: DELAY.into(), no_wait: false }).await;
        sleep(Duration::from_millis(50)).await;
        cluster.set(0, Power::On);
        assert_eq!(client.next().await, Method::QueuePurgeOk { messages: 1 });
        assert_eq!((worker.ack_next().await.as_str(), worker.take_within(3).await), ("b", None));
    });
}

#[test]
fn a_new_leader_counts_the_dead_letters_that_wait_at_once() {
    simulate(3, async |cluster| {
        let mut client = with_held_up_letters(cluster).await;
        for leader in [1, 0, 2] {
            cluster.lead(DELAY, leader).await;
            assert_eq!(count(&mut client, DELAY).await, 2);
        }
    });
}

#[test]
fn a_redrive_policy_and_a_move_task_go_on() {
    for (size, full) in WITHOUT_MAJORITY {
        simulate(size, async |cluster| {
            let client = sqs_queues::create(cluster, "source", QUEUE).await;
            cluster.lead(QUEUE, 0).await;
            cluster.lead("source", size - 1).await;
            let send = || client.call("SendMessage", json!({"QueueUrl": "source", "MessageBody": "a"}));
            assert_eq!(send().await.0, Outcome::Done);
            fill(cluster, full).await;
            assert_ne!(send().await.0, Outcome::Done);
            sqs_queues::fail_all(&client, "source").await;
            let written = |topic| cluster.replica(0, topic).unwrap().written_count();
            until("it is dead-lettered", async || written(QUEUE) == 1).await;
            let task = json!({"SourceArn": format!("arn:aws:sqs:us-east-1:123456789012:{QUEUE}")});
            assert_eq!(client.call("StartMessageMoveTask", task).await.0, Outcome::Done);
            until("it is back", async || written("source") == 2).await;
        });
    }
}

#[test]
fn a_full_follower_takes_records_only_while_the_others_have_no_majority() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, amqp::new).await.client_at(0, "one");
        fill(cluster, &[1]).await;
        client.publish_all(&["a", "b"]).await;
        assert_eq!(cluster.replica(1, QUEUE).unwrap().watermarks().log_end.get(), 0);
        cluster.set(2, Power::Off);
        pass_seconds(10).await;
        assert_eq!(timeout(Duration::from_secs(1), client.publish("c")).await, Ok(Outcome::Refused));
        assert_eq!([client.ack_next().await, client.ack_next().await], ["a", "b"]);
    });
}

#[test]
fn no_write_hangs_when_both_followers_fill_up_under_load() {
    for free in [FLOOR_BYTES - MIB, 0] {
        simulate(3, async |cluster| {
            let mut client = Scene::new(cluster, amqp::new).await.client_at(0, "one");
            client.publish_all(&["a"]).await;
            (1..3).for_each(|node| cluster.machine(node).leave_free(free));
            let body = "x".repeat(20_000);
            let refused = async {
                loop {
                    match client.publish(&body).await {
                        Outcome::Done => {}
                        outcome => return outcome,
                    }
                }
            };
            assert_eq!(timeout(Duration::from_secs(4), refused).await, Ok(Outcome::Refused), "{free}");
            assert_eq!(client.ack_next().await, "a");
        });
    }
}

#[test]
fn a_start_on_a_full_disk_allocates_no_space_ahead() {
    simulate(1, async |cluster| {
        cluster.ask("POST /v1/topics", json!({"name": "large"})).await;
        // Twice this much is more than the segment has allocated.
        for _ in 0..11 {
            cluster.ask("POST /v1/topics/large/batch", json!({"messages": [{"value": "x".repeat(500_000)}]})).await;
        }
        fill(cluster, &[0]).await;
        let before = cluster.machine(0).free_bytes();
        cluster.set(0, Power::Off);
        pass_seconds(1).await;
        cluster.set(0, Power::On);
        until("the partition is led", async || cluster.leader("large").is_some()).await;
        pass_seconds(1).await;
        let taken = before.saturating_sub(cluster.machine(0).free_bytes());
        assert!(taken < MIB, "{taken} bytes");
    });
}
