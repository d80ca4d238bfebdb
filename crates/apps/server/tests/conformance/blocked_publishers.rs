//! At a limit, AMQP's publishers without confirms are held back.

use std::time::Duration;

use highwater_amqp_wire::Method;
use highwater_net::Stream;
use highwater_routing::table::Table;
use highwater_service::Budget;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::amqp_queues::{DELAY, bind_to_fanout, declare_with, delaying, transient};
use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::{Outcome, QUEUE, Scene, amqp};
use super::full_disks::{WITHOUT_MAJORITY, enlarge, fill};
use super::machine::{FLOOR_BYTES, Power};
use crate::amqp::harness::{Client, declare, get};

const IN_MEMORY: &str = "transient";

/// Returns a client of the last node that understands `connection.blocked`, and has no confirms.
async fn plain(cluster: &Cluster) -> Client {
    let stream = Stream::tunnel(cluster.connect(cluster.size() - 1, "amqp").unwrap());
    let mut client = Client::over(stream, Duration::from_secs(120));
    client.log_in("PLAIN", &cluster.plain_login()).await;
    client.opened(0, 0, 0).await
}

async fn expect_blocked(client: &mut Client, part: &str) {
    let told = client.next().await;
    assert!(matches!(&told, Method::ConnectionBlocked { reason } if reason.contains(part)), "{told:?}");
}

async fn shows(cluster: &Cluster, path: &str, text: &str) -> bool {
    cluster.http_text(0, &format!("GET {path}"), "", &Value::Null).await.unwrap().1.contains(text)
}

async fn is_reported(cluster: &Cluster) -> bool {
    let health = cluster.admin(0, async |admin| admin.cluster_health(Default::default()).await).await.unwrap();
    health.problems.iter().any(|problem| problem.text.contains(IN_MEMORY) && problem.text.contains("is full"))
}

/// Returns a publisher whose fanout exchange has a durable queue, and one in memory.
async fn with_two_queues(cluster: &Cluster) -> Client {
    let mut client = plain(cluster).await;
    client.declare(QUEUE).await;
    client.call(transient(IN_MEMORY, Table::default())).await;
    for name in [QUEUE, IN_MEMORY] {
        bind_to_fanout(&mut client, name).await;
    }
    client
}

async fn fan_out(client: &mut Client, count: u8, bytes: usize) {
    let method = Method::BasicPublish {
        exchange: "amq.fanout".into(),
        key: "".into(),
        is_mandatory: false,
        is_immediate: false,
    };
    for number in 0..count {
        client.write(&client.with_content(&method, &vec![number; bytes])).await;
    }
}

#[test]
fn a_full_disk_blocks_a_publisher_but_not_its_consumer() {
    for (size, full) in WITHOUT_MAJORITY {
        simulate(size, async |cluster| {
            let mut confirmed = Scene::new(cluster, amqp::new).await.client("one");
            confirmed.publish_all(&["a", "b"]).await;
            fill(cluster, full).await;
            let mut client = plain(cluster).await;
            client.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
            client.publish(QUEUE, b"c").await;
            expect_blocked(&mut client, "low on disk").await;
            client.consume(QUEUE).await;
            assert_eq!(client.message().await, b"a");
            client.publish(QUEUE, b"d").await;
            client.send(Method::BasicAck { tag: 1, is_multiple: false }).await;
            assert_eq!(client.message().await, b"b");
            // This is longer than a link searches for a host.
            pass_seconds(35).await;
            assert_eq!(confirmed.publish("nacked").await, Outcome::Refused);
            assert!(shows(cluster, "/api/connections", r#""state":"blocked""#).await);
            let budget = cluster.machine(size - 1).serving().unwrap().budgets.whole(Budget::ProduceRequests).clone();
            assert_eq!(budget.available(), budget.total());
            enlarge(cluster);
            assert_eq!(client.next().await, Method::ConnectionUnblocked);
            assert_eq!([confirmed.ack_next().await, confirmed.ack_next().await], ["c", "d"]);
            assert!(!shows(cluster, "/api/connections", "blocked").await);
        });
    }
}

#[test]
fn messages_keep_their_order_while_disks_fill_and_empty_and_the_leader_fails() {
    simulate(3, async |cluster| {
        Scene::new(cluster, amqp::new).await;
        let (mut client, body) = (plain(cluster).await, |number: usize| number.to_string().repeat(number % 7 * 50 + 1));
        let publishing = async {
            for number in 0..1_000 {
                client.publish(QUEUE, body(number).as_bytes()).await;
                sleep(Duration::from_millis(10)).await;
            }
        };
        let faults = async {
            for round in 0..20 {
                let free = if round % 2 == 0 { FLOOR_BYTES * 3 / 4 } else { FLOOR_BYTES * 2 };
                (0..3).for_each(|node| cluster.machine(node).leave_free(free));
                sleep(Duration::from_millis(430)).await;
                if round == 10 {
                    cluster.set(cluster.leader(QUEUE).filter(|leader| *leader < 2).unwrap_or(0), Power::Off);
                }
            }
        };
        tokio::join!(publishing, faults);
        let mut consumer = plain(cluster).await;
        consumer.consume(QUEUE).await;
        for number in 0..1_000 {
            assert!(consumer.message().await == body(number).as_bytes(), "{number}");
        }
        assert!(timeout(Duration::from_secs(2), consumer.next()).await.is_err());
    });
}

#[test]
fn a_blocked_publisher_is_not_read_beyond_its_limits() {
    simulate(1, async |cluster| {
        let mut client = plain(cluster).await;
        client.call(declare(QUEUE, Table::from([("x-queue-type", "stream".into())]))).await;
        bind_to_fanout(&mut client, QUEUE).await;
        fill(cluster, &[0]).await;
        let mut publishing = std::pin::pin!(fan_out(&mut client, 24, 1 << 20));
        assert!(timeout(Duration::from_secs(3), &mut publishing).await.is_err());
        enlarge(cluster);
        publishing.await;
        until("all are stored", async || cluster.replica(0, QUEUE).unwrap().record_count() == 24).await;
    });
}

#[test]
fn a_commit_waits_for_room() {
    simulate(1, async |cluster| {
        let mut client = plain(cluster).await;
        client.declare(QUEUE).await;
        client.call(Method::TxSelect).await;
        fill(cluster, &[0]).await;
        client.publish(QUEUE, b"a").await;
        client.send(Method::TxCommit).await;
        expect_blocked(&mut client, "low on disk").await;
        pass_seconds(3).await;
        enlarge(cluster);
        assert_eq!([client.next().await, client.next().await], [Method::ConnectionUnblocked, Method::TxCommitOk]);
        assert_eq!(client.declare(QUEUE).await, 1);
    });
}

#[test]
fn a_waiting_commit_writes_to_its_other_queues_only_once() {
    simulate(3, async |cluster| {
        let mut client = plain(cluster).await;
        // It would move the replica away from the full disk.
        let off = highwater_proto::v1::SetAutopilotRequest { is_on: false };
        cluster.admin(0, async move |admin| admin.set_autopilot(off).await).await.unwrap();
        cluster.ask("POST /v1/topics", json!({"name": "single", "partitions": 1, "replicas": 1})).await;
        client.declare(QUEUE).await;
        client.declare("single").await;
        let full = (0..3).find(|number| cluster.replica(*number, "single").is_some()).unwrap();
        fill(cluster, &[full]).await;
        client.call(Method::TxSelect).await;
        for _ in 0..100 {
            client.publish(QUEUE, b"a").await;
        }
        client.publish("single", b"b").await;
        client.send(Method::TxCommit).await;
        expect_blocked(&mut client, "low on disk").await;
        pass_seconds(10).await;
        let end = cluster.replica((full + 1) % 3, QUEUE).unwrap().watermarks().log_end;
        assert!(end.get() < 200, "the records of one attempt and some markers end at {end}");
        enlarge(cluster);
        assert_eq!([client.next().await, client.next().await], [Method::ConnectionUnblocked, Method::TxCommitOk]);
        assert_eq!([client.declare(QUEUE).await, client.declare("single").await], [100, 1]);
    });
}

#[test]
fn a_blocked_client_that_leaves_returns_its_deliveries_and_loses_no_message() {
    for (is_transactional, later) in [(false, None), (false, Some("c")), (true, None)] {
        simulate(1, async |cluster| {
            let (mut worker, mut client) = (Scene::new(cluster, amqp::new).await.client("one"), plain(cluster).await);
            worker.publish_all(&["a"]).await;
            client.send(get(QUEUE)).await;
            client.message().await;
            fill(cluster, &[0]).await;
            if is_transactional {
                client.call(Method::TxSelect).await;
            }
            client.publish(QUEUE, b"b").await;
            if is_transactional {
                client.send(Method::TxCommit).await;
            }
            expect_blocked(&mut client, "low on disk").await;
            if let Some(body) = later {
                client.publish(QUEUE, body.as_bytes()).await;
            }
            drop(client);
            assert_eq!(worker.ack_next().await, "a");
            enlarge(cluster);
            for body in std::iter::once("b").chain(later) {
                assert_eq!(worker.ack_next().await, body);
            }
        });
    }
}

#[test]
fn blocked_clients_that_have_left_keep_only_a_part_of_the_connections() {
    simulate(1, async |cluster| {
        let mut worker = Scene::new(cluster, amqp::new).await.client("one");
        let places = cluster.machine(0).serving().unwrap().budgets.whole(Budget::AbandonedConnections).clone();
        let _others = places.try_acquire(places.total() - 1).unwrap();
        fill(cluster, &[0]).await;
        for body in ["kept", "dropped"] {
            let mut client = plain(cluster).await;
            client.publish(QUEUE, body.as_bytes()).await;
            expect_blocked(&mut client, "low on disk").await;
            drop(client);
            pass_seconds(10).await;
        }
        let listed = cluster.http_text(0, "GET /api/connections", "", &Value::Null).await.unwrap().1;
        assert_eq!(listed.matches(r#""state":"blocked""#).count(), 1, "{listed}");
        enlarge(cluster);
        assert_eq!((worker.ack_next().await.as_str(), worker.take_within(3).await), ("kept", None));
        assert_eq!(places.available(), 1);
    });
}

#[test]
fn a_blocked_client_without_heartbeats_is_missed_although_nothing_reads_from_it() {
    simulate(1, async |cluster| {
        Scene::new(cluster, amqp::new).await;
        let places = cluster.machine(0).serving().unwrap().budgets.whole(Budget::AbandonedConnections).clone();
        fill(cluster, &[0]).await;
        let mut client = plain(cluster).await;
        let publish = async {
            loop {
                client.publish(QUEUE, &[0; 100_000]).await;
                sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(Duration::from_secs(15), publish).await.unwrap_err();
        drop(client);
        pass_seconds(15).await;
        assert_eq!(places.available(), places.total() - 1);
    });
}

#[test]
fn a_burst_of_publishers_leaves_most_of_the_floor() {
    simulate(1, async |cluster| {
        let mut clients = vec![with_two_queues(cluster).await];
        clients[0]
            .call(Method::QueueDelete { queue: IN_MEMORY.into(), if_unused: false, if_empty: false, no_wait: false })
            .await;
        fill(cluster, &[0]).await;
        for _ in 0..4 {
            let mut client = plain(cluster).await;
            fan_out(&mut client, 8, 500_000).await;
            clients.push(client);
        }
        pass_seconds(1).await;
        cluster.machine(0).leave_free(FLOOR_BYTES + (1 << 20));
        for _ in 0..300 {
            sleep(Duration::from_millis(10)).await;
            assert!(cluster.machine(0).free_bytes() > FLOOR_BYTES / 3 * 2);
        }
        enlarge(cluster);
        until("all are stored", async || clients[0].declare(QUEUE).await == 32).await;
    });
}

#[test]
fn a_forgotten_queue_in_memory_holds_up_neither_dead_letters_nor_a_small_queue() {
    simulate(1, async |cluster| {
        let mut client = with_two_queues(cluster).await;
        let memory = cluster.machine(0).serving().unwrap().budgets.whole(Budget::MessagesInMemory).clone();
        let _others = memory.try_acquire(memory.total() / 8 * 7 - (5 << 20)).unwrap();
        fan_out(&mut client, 50, 1 << 20).await;
        client.call(transient("small", Table::default())).await;
        client.publish("small", &vec![0; 2 << 20]).await;
        client.send(get("small")).await;
        assert_eq!(client.message().await.len(), 2 << 20);

        let mut retry = declare_with(cluster, DELAY, delaying("amq.fanout")).await;
        client.publish(DELAY, &vec![0; 1 << 20]).await;
        pass_seconds(5).await;
        assert_eq!(client.declare(QUEUE).await, 51);
        let left = retry.call(declare(DELAY, delaying("amq.fanout"))).await;
        assert!(matches!(left, Method::QueueDeclareOk { messages: 0, .. }), "{left:?}");
    });
}

#[test]
fn a_forgotten_queue_in_memory_costs_the_durable_one_nothing_and_is_reported() {
    simulate(1, async |cluster| {
        let mut client = with_two_queues(cluster).await;
        fan_out(&mut client, 70, 1 << 20).await;
        assert_eq!(client.declare(QUEUE).await, 70);
        assert!(is_reported(cluster).await);
        let purge = Method::QueuePurge { queue: IN_MEMORY.into(), no_wait: false };
        assert_eq!(client.call(purge).await, Method::QueuePurgeOk { messages: 63 });
        until("the report ends", async || !is_reported(cluster).await).await;
    });
}

#[test]
fn a_full_queue_in_memory_holds_publishers_back_for_as_long_as_it_is_consumed() {
    simulate(1, async |cluster| {
        let (mut client, mut consumer) = (with_two_queues(cluster).await, plain(cluster).await);
        let memory = cluster.machine(0).serving().unwrap().budgets.whole(Budget::MessagesInMemory).clone();
        let _others = memory.try_acquire(memory.total() - 35_000).unwrap();
        consumer.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
        consumer.consume(IN_MEMORY).await;
        fan_out(&mut client, 20, 10_000).await;
        expect_blocked(&mut client, "is full").await;
        for number in 0..8 {
            assert_eq!(consumer.message().await[0], number);
            pass_seconds(10).await;
            consumer.send(Method::BasicAck { tag: u64::from(number) + 1, is_multiple: false }).await;
        }
        assert!(!is_reported(cluster).await);
        assert_eq!(client.next().await, Method::ConnectionUnblocked);
        assert_eq!(client.declare(QUEUE).await, 20);
        assert!(is_reported(cluster).await);
    });
}
