//! What only AMQP's queues have: dead-letter exchanges, expiry, and single active consumers.

use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_proto::v1;
use highwater_routing::table::{Table, Value};
use highwater_tests::wait::until;
use tokio::time::{sleep, timeout};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::amqp::{self, connect, publishing_to};
use super::drivers::{Outcome, QUEUE, Scene};
use super::machine::Power;
use super::random::random_faults_lose_and_repeat_nothing;
use crate::amqp::harness::{Client, declare, get};

pub(super) const DELAY: &str = "delay";

pub(super) async fn declare_with(cluster: &Cluster, name: &str, arguments: Table) -> Client {
    let mut client = connect(cluster, cluster.size() - 1).await.unwrap();
    assert!(matches!(client.call(declare(name, arguments)).await, Method::QueueDeclareOk { .. }));
    client
}

/// Returns the arguments of a queue whose messages go to an exchange after a second.
pub(super) fn delaying(exchange: &str) -> Table {
    Table::from([
        ("x-message-ttl", Value::I32(1_000)),
        ("x-dead-letter-exchange", exchange.into()),
        ("x-dead-letter-routing-key", QUEUE.into()),
    ])
}

pub(super) fn bounded() -> Table {
    Table::from([("x-max-length", Value::I32(1)), ("x-overflow", "reject-publish".into())])
}

pub(super) fn transient(name: &str, arguments: Table) -> Method {
    let mut method = declare(name, arguments);
    if let Method::QueueDeclare { is_durable, .. } = &mut method {
        *is_durable = false;
    }
    method
}

pub(super) async fn bind_to_fanout(client: &mut Client, name: &str) {
    let (queue, source, (key, no_wait, arguments)) = (name.into(), "amq.fanout".into(), Default::default());
    assert_eq!(client.call(Method::QueueBind { queue, source, key, no_wait, arguments }).await, Method::QueueBindOk);
}

#[test]
fn dead_letters_move_once_under_random_faults() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, |cluster, node, _| publishing_to(DELAY, cluster, node)).await;
        declare_with(cluster, DELAY, delaying("")).await;
        random_faults_lose_and_repeat_nothing(&scene).await;
    });
}

#[test]
fn the_late_copies_of_a_former_leader_are_not_stored() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, |cluster, node, _| publishing_to(DELAY, cluster, node)).await;
        declare_with(cluster, DELAY, delaying("")).await;
        // The leader is stopped at each step of the move.
        for (count, late_ms) in (1..).zip((960..1_080).step_by(12)) {
            cluster.lead(DELAY, 1).await;
            let mut client = scene.client_at(1, "one");
            client.publish_all(&["a"]).await;
            sleep(Duration::from_millis(late_ms)).await;
            cluster.cut(1, 0);
            sleep(Duration::from_millis(100)).await;
            cluster.set(1, Power::Frozen);
            until("the successor has moved it", async || cluster.replica(0, QUEUE).unwrap().record_count() == count)
                .await;
            cluster.mend().await;
            pass_seconds(3).await;
            assert_eq!(cluster.replica(0, QUEUE).unwrap().record_count(), count, "frozen after {late_ms} ms");
        }
    });
}

#[test]
fn a_queue_expires_only_after_its_dead_letters_have_left() {
    simulate(3, async |cluster| {
        declare_with(cluster, QUEUE, bounded()).await;
        let (mut arguments, mut client) = (delaying(""), publishing_to(DELAY, cluster.clone(), 2));
        arguments.insert("x-expires", Value::I32(2_000));
        declare_with(cluster, DELAY, arguments).await;
        client.publish_all(&["a", "b", "c"]).await;
        pass_seconds(10).await;
        assert_eq!(cluster.ask(&format!("GET /v1/queues/{DELAY}/amqp"), serde_json::Value::Null).await["dead"], 2);
        for body in ["a", "b", "c"] {
            assert_eq!(client.ack_next().await, body);
        }
        until("the queue expires", async || cluster.replica(0, DELAY).is_none()).await;
    });
}

#[test]
fn a_former_leader_does_not_expire_a_queue_that_is_in_use() {
    simulate(3, async |cluster| {
        let mut owner = declare_with(cluster, QUEUE, Table::from([("x-expires", Value::I32(3_000))])).await;
        owner.consume(QUEUE).await;
        cluster.lead(QUEUE, 0).await;
        owner.call(Method::BasicCancel { consumer: "c".into(), no_wait: false }).await;
        let mut client = amqp::new(cluster.clone(), 2, "one");
        client.publish_all(&["a"]).await;
        cluster.set(0, Power::Frozen);
        let held = client.next().await;
        assert_eq!(client.take_within(2).await, None);
        cluster.set(0, Power::On);
        assert_eq!(client.take_within(3).await, None);
        assert!(cluster.replica(2, QUEUE).is_some());
        assert_eq!(client.settle(&held, true).await, Outcome::Done);
    });
}

#[test]
fn a_full_target_delays_no_other_and_gets_its_dead_letters_in_order() {
    simulate(3, async |cluster| {
        let mut client = declare_with(cluster, DELAY, delaying("amq.fanout")).await;
        for (name, arguments) in [(QUEUE, bounded()), ("other", Table::default())] {
            declare_with(cluster, name, arguments).await;
            bind_to_fanout(&mut client, name).await;
        }
        let (mut worker, bodies) = (publishing_to(DELAY, cluster.clone(), 2), ["a", "b", "c", "d"]);
        for body in bodies {
            worker.publish_all(&[body]).await;
            pass_seconds(2).await;
        }
        assert_eq!(client.declare("other").await, 4);
        cluster.lead(DELAY, (cluster.leader(DELAY).unwrap() + 1) % 3).await;
        for body in bodies {
            assert_eq!(worker.ack_next().await, body);
        }
        assert_eq!((worker.take_within(3).await, client.declare("other").await), (None, 4));
    });
}

#[test]
fn a_consumer_learns_that_another_one_has_its_message() {
    simulate(3, async |cluster| {
        let mut second =
            declare_with(cluster, QUEUE, Table::from([("x-single-active-consumer", Value::Bool(true))])).await;
        cluster.lead(QUEUE, 0).await;
        let mut first = connect(cluster, 0).await.unwrap();
        first.consume(QUEUE).await;
        second.consume(QUEUE).await;
        amqp::new(cluster.clone(), 2, "one").publish_all(&["a"]).await;
        assert_eq!(first.message().await, b"a");
        cluster.set(0, Power::Frozen);
        assert_eq!(second.message().await, b"a");
        cluster.set(0, Power::On);
        let told = timeout(Duration::from_secs(2), first.next()).await;
        assert!(matches!(told, Ok(Method::ChannelClose { .. } | Method::ConnectionClose { .. })), "{told:?}");
    });
}

#[test]
fn a_back_off_delays_a_requeued_message_and_the_declaration_keeps_its_own_settings() {
    simulate(1, async |cluster| {
        declare_with(
            cluster,
            QUEUE,
            Table::from([("x-queue-type", "quorum".into()), ("x-delivery-limit", Value::I32(9))]),
        )
        .await;
        let limit = v1::QueueSettings { attempts_max: Some(2), ..Default::default() };
        assert!(cluster.set_queue(QUEUE, "amqp", limit).await.unwrap_err().contains("x-delivery-limit"));
        let kind = Some(v1::queue_backoff::Kind::Fixed(v1::BackoffFixed { pause_ms: 5_000 }));
        let backoff = v1::QueueSettings { backoff: Some(v1::QueueBackoff { kind }), ..Default::default() };
        cluster.set_queue(QUEUE, "amqp", backoff).await.unwrap();
        let mut client = amqp::new(cluster.clone(), 0, "one");
        client.publish_all(&["a"]).await;
        let taken = client.next().await;
        client.settle(&taken, false).await;
        assert_eq!(client.take_within(4).await, None);
        assert_eq!(client.ack_next().await, "a");
    });
}

#[test]
fn a_get_finds_the_message_that_the_ack_before_it_has_unblocked() {
    simulate(3, async |cluster| {
        Scene::new(cluster, amqp::new).await.client("one").publish_all(&["a", "b", "c"]).await;
        let in_order = v1::QueueSettings { order: v1::QueueOrder::Partition.into(), ..Default::default() };
        cluster.set_queue(QUEUE, "amqp", in_order).await.unwrap();
        let mut client = connect(cluster, 0).await.unwrap();
        for (tag, body) in (1..).zip([b"a", b"b", b"c"]) {
            client.send(get(QUEUE)).await;
            assert_eq!(client.message().await, body);
            client.send(Method::BasicAck { tag, is_multiple: false }).await;
        }
    });
}

#[test]
fn consumers_keep_more_messages_than_a_new_leader_looks_ahead() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, amqp::new).await;
        cluster
            .set_queue(QUEUE, "amqp", v1::QueueSettings { look_ahead: Some(4), ..Default::default() })
            .await
            .unwrap();
        let (mut clients, mut held) = (["a", "b", "c"].map(|name| scene.client(name)), Vec::new());
        clients[0].publish_all(&["m"; 30]).await;
        for number in 0..30 {
            held.push(clients[number % 3].next().await);
        }
        cluster.lead(QUEUE, 1).await;
        assert_eq!(scene.client("other").take_within(3).await, None);
        for (number, taken) in held.iter().enumerate() {
            assert_eq!(clients[number % 3].settle(taken, true).await, Outcome::Done);
        }
    });
}

#[test]
fn a_held_message_that_expires_at_a_new_leader_does_not_close_the_connection() {
    simulate(3, async |cluster| {
        let mut consumer = declare_with(cluster, QUEUE, Table::from([("x-message-ttl", Value::I32(2_000))])).await;
        cluster.lead(QUEUE, 0).await;
        consumer.consume(QUEUE).await;
        for (body, leader) in [("a", 1), ("b", 2), ("c", 0), ("d", 0)] {
            amqp::new(cluster.clone(), 2, "one").publish_all(&[body]).await;
            assert_eq!(consumer.message().await, body.as_bytes());
            pass_seconds(3).await;
            cluster.lead(QUEUE, leader).await;
            pass_seconds(2).await;
        }
    });
}

#[test]
fn later_dead_letters_pass_one_that_is_too_large() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, |cluster, node, _| publishing_to(DELAY, cluster, node)).await;
        declare_with(cluster, DELAY, delaying("")).await;
        cluster.limit_messages(QUEUE, 2_000).await;
        let mut client = scene.client("one");
        client.publish_all(&[&"x".repeat(3_000)]).await;
        pass_seconds(3).await;
        client.publish_all(&["a"]).await;
        assert_eq!(client.ack_next().await, "a");
        cluster.limit_messages(QUEUE, 100_000).await;
        assert_eq!(client.ack_next().await.len(), 3_000);
    });
}

#[test]
fn a_queue_expires_only_after_another_group_has_finished() {
    simulate(1, async |cluster| {
        declare_with(cluster, QUEUE, Table::from([("x-expires", Value::I32(2_000))])).await;
        cluster.set_queue(QUEUE, "audit", v1::QueueSettings::default()).await.unwrap();
        amqp::new(cluster.clone(), 0, "one").publish_all(&["a"]).await;
        pass_seconds(10).await;
        assert_eq!(cluster.ask("POST /v1/queues/jobs/audit/purge", serde_json::Value::Null).await["messages"], 1);
        until("the queue expires", async || cluster.replica(0, QUEUE).is_none()).await;
    });
}

#[test]
fn a_new_leader_knows_which_targets_have_a_dead_letter_that_waits_for_another() {
    simulate(3, async |cluster| {
        let mut client = declare_with(cluster, DELAY, delaying("amq.fanout")).await;
        declare_with(cluster, QUEUE, bounded()).await;
        // A queue in memory cannot recognize a repeated copy.
        let transient = transient("other", Table::default());
        client.call(transient.clone()).await;
        for name in [QUEUE, "other"] {
            bind_to_fanout(&mut client, name).await;
        }
        publishing_to(DELAY, cluster.clone(), 2).publish_all(&["a", "b", "c"]).await;
        for leader in [0, 1, 2, 2] {
            pass_seconds(3).await;
            cluster.lead(DELAY, leader).await;
        }
        let answer = client.call(transient).await;
        assert!(matches!(answer, Method::QueueDeclareOk { messages: 3, .. }), "{answer:?}");
        let delete = Method::QueueDelete { queue: DELAY.into(), if_unused: false, if_empty: true, no_wait: false };
        assert!(matches!(client.call(delete).await, Method::ChannelClose { .. }));
    });
}

#[test]
fn the_last_queue_of_a_long_series_serves_at_once_and_survives_a_power_loss() {
    for (size, loses_power) in [(1, false), (1, true), (3, false), (3, true)] {
        simulate(size, async |cluster| {
            let mut client = connect(cluster, size - 1).await.unwrap();
            for name in (0..70).map(|number| format!("queue-{number}")).chain([QUEUE.to_owned()]) {
                assert_eq!(client.declare(&name).await, 0);
            }
            if loses_power {
                (0..size).for_each(|node| cluster.set(node, Power::Off));
                pass_seconds(1).await;
                cluster.mend().await;
            }
            let mut worker = amqp::new(cluster.clone(), 0, "one");
            worker.publish_all(&["a"]).await;
            assert_eq!(worker.ack_next().await, "a");
            let has_group =
                async || cluster.replica(0, "queue-69").is_some_and(|it| it.queues().image().queues().len() == 1);
            until("the other queues have started without a client", has_group).await;
        });
    }
}

/// The pause moves the publication through all steps of the deletion.
#[test]
fn a_deletion_of_an_empty_queue_takes_no_confirmed_message_along() {
    for partitions in [1, 2] {
        simulate(3, async |cluster| {
            for pause_ms in 0..24 {
                let queue = format!("racing-{pause_ms}");
                let arguments = Table::from([("x-initial-partitions", Value::I32(partitions))]);
                let mut publisher = declare_with(cluster, &queue, arguments).await;
                let mut deleter = connect(cluster, pause_ms % 3).await.unwrap();
                let delete =
                    Method::QueueDelete { queue: queue.clone(), if_unused: false, if_empty: true, no_wait: false };
                let publish = Method::BasicPublish {
                    exchange: "".into(),
                    key: queue.as_str().into(),
                    is_mandatory: true,
                    is_immediate: false,
                };
                let publication = publisher.with_content(&publish, b"late");
                let (deletion, answer) = tokio::join!(deleter.call(delete), async {
                    sleep(Duration::from_millis(pause_ms as u64)).await;
                    publisher.exchange(&publication).await.unwrap()
                });
                if matches!(deletion, Method::QueueDeleteOk { .. }) {
                    assert!(matches!(answer, Method::BasicReturn { .. }), "after {pause_ms} ms: {answer:?}");
                } else {
                    assert!(matches!(answer, Method::BasicAck { .. }), "after {pause_ms} ms: {answer:?}");
                    assert_eq!(publisher.declare(&queue).await, 1);
                }
            }
        });
    }
}
