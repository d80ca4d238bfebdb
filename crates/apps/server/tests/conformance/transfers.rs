//! Transfers of leadership that an operator asks for.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::join_all;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::simulate;
use super::drivers::{Outcome, QUEUE, Scene, amqp, http};
use super::machine::Power;

#[test]
fn a_transfer_right_after_another_is_not_delayed() {
    simulate(3, async |cluster| {
        cluster.ask("POST /v1/topics", json!({"name": "orders", "partitions": 1})).await;
        cluster.lead("orders", 0).await;
        for node in [1, 2, 0, 2, 1, 0] {
            let began = Instant::now();
            cluster.lead("orders", node).await;
            assert!(began.elapsed() < Duration::from_secs(2), "the transfer to {node} took {:?}", began.elapsed());
        }
    });
}

#[test]
fn busy_workers_lose_no_lease_while_the_leadership_moves() {
    const MESSAGES: usize = 300;
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, http::new).await;
        let messages = Vec::from_iter((0..MESSAGES).map(|number| json!({"value": number.to_string()})));
        cluster.ask(&format!("POST /v1/topics/{QUEUE}/batch"), json!({"messages": messages})).await;
        let runs = Cell::new(0);
        let work = async |number: usize| {
            let mut worker = scene.client_at(number % 3, &format!("worker-{number}"));
            while runs.get() < MESSAGES {
                let Some(taken) = worker.take_within(1).await else { continue };
                runs.set(runs.get() + 1);
                sleep(Duration::from_millis(30 * number as u64 + 30)).await;
                if worker.settle(&taken, true).await != Outcome::Done {
                    worker.settle(&taken, true).await;
                }
            }
        };
        tokio::join!(join_all((0..8).map(work)), async {
            for node in [1, 2, 0, 1, 2, 0] {
                sleep(Duration::from_millis(200)).await;
                cluster.lead(QUEUE, node).await;
            }
            assert!(runs.get() < MESSAGES, "the workers were busy during all transfers");
        });
        let acked = cluster.ask(&format!("GET /v1/queues/{QUEUE}/-"), Value::Null).await["acked"].clone();
        assert_eq!((runs.get(), acked), (MESSAGES, json!(MESSAGES)), "each message ran once");
    });
}

/// The old leader, the new one, and the frozen replica.
const ROLES: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn an_amqp_client_keeps_its_message_in_a_transfer_while_the_third_node_is_frozen() {
    for [from, to, frozen] in ROLES {
        simulate(3, async |cluster| {
            let scene = Scene::new(cluster, amqp::new).await;
            scene.lead(from).await;
            let mut holder = scene.client_at(from, "holder");
            let mut rival = scene.client_at(to, "rival");
            holder.publish_all(&["job"]).await;
            let taken = holder.next().await;
            cluster.set(frozen, Power::Frozen);
            scene.lead(to).await;
            assert_eq!(rival.take_within(4).await, None, "from node {from} to node {to}");
            assert_eq!(holder.settle(&taken, true).await, Outcome::Done);
        });
    }
}

#[test]
fn an_amqp_client_of_a_node_without_a_replica_keeps_its_message_in_such_a_transfer() {
    for roles in ROLES {
        simulate(4, async |cluster| {
            amqp::new(cluster.clone(), 0, "owner").declare().await;
            let replicas = || Vec::from_iter((0..4).filter(|node| cluster.replica(*node, QUEUE).is_some()));
            until("three replicas are open", async || replicas().len() == 3).await;
            let [from, to, frozen] = roles.map(|role| replicas()[role]);
            let outside = (0..4).find(|node| !replicas().contains(node)).unwrap();
            cluster.lead(QUEUE, from).await;
            let mut holder = amqp::new(cluster.clone(), outside, "holder");
            let mut rival = amqp::new(cluster.clone(), to, "rival");
            holder.publish_all(&["job"]).await;
            let taken = holder.next().await;
            cluster.set(frozen, Power::Frozen);
            cluster.lead(QUEUE, to).await;
            assert_eq!(rival.take_within(4).await, None, "from node {from} to node {to}");
            assert_eq!(holder.settle(&taken, true).await, Outcome::Done);
        });
    }
}
