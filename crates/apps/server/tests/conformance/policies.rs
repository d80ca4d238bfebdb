//! What AMQP's nodes learn from others: policies, which messages were delivered, and the connections that a limit counts.

use highwater_amqp_wire::Method;
use highwater_routing::table::Table;
use highwater_tests::wait::until;
use serde_json::{Value, json};

use super::amqp_queues::{DELAY, declare_with};
use super::cluster::{Cluster, simulate};
use super::drivers::amqp::{self, publishing_to};
use super::drivers::{QUEUE, Scene};
use super::machine::Power;
use super::random::random_faults_lose_and_repeat_nothing;
use crate::amqp::harness::{Client, get};

pub(super) async fn set_policy(cluster: &Cluster, queue: &str, definition: Value) {
    let policy = json!({"pattern": format!("^{queue}$"), "definition": definition});
    until("the policy is set", async || {
        cluster.http(2, "PUT /api/policies/%2F/p", "", &policy).await;
        cluster.http(2, "GET /api/policies/%2F/p", "", &Value::Null).await.is_some_and(|(status, _)| status == 200)
    })
    .await;
}

/// Gets the next message, and returns whether it is marked as redelivered.
async fn is_next_redelivered(client: &mut Client) -> bool {
    let Method::BasicGetOk { is_redelivered, .. } = client.call(get(QUEUE)).await else { panic!("no message") };
    client.body().await;
    is_redelivered
}

#[test]
fn the_dead_letters_of_a_policy_move_once_under_random_faults() {
    simulate(3, async |cluster| {
        let scene = Scene::new(cluster, |cluster, node, _| publishing_to(DELAY, cluster, node)).await;
        declare_with(cluster, DELAY, Table::default()).await;
        let delay = json!({"message-ttl": 1_000, "dead-letter-exchange": "", "dead-letter-routing-key": QUEUE});
        set_policy(cluster, DELAY, delay).await;
        random_faults_lose_and_repeat_nothing(&scene).await;
    });
}

#[test]
fn a_leader_that_was_frozen_follows_the_policy_that_it_has_missed() {
    simulate(3, async |cluster| {
        let mut client = declare_with(cluster, QUEUE, Table::default()).await;
        cluster.lead(QUEUE, 0).await;
        cluster.set(0, Power::Frozen);
        set_policy(cluster, QUEUE, json!({"max-length": 2})).await;
        cluster.mend().await;
        cluster.lead(QUEUE, 0).await;
        amqp::new(cluster.clone(), 2, "one").publish_all(&["a", "b", "c"]).await;
        client.until_ready(QUEUE, 2).await;
    });
}

#[test]
fn a_message_is_marked_as_redelivered_only_if_some_leader_may_have_delivered_it() {
    simulate(3, async |cluster| {
        let mut client = declare_with(cluster, QUEUE, Table::default()).await;
        cluster.lead(QUEUE, 0).await;
        amqp::new(cluster.clone(), 2, "one").publish_all(&["a", "b"]).await;
        cluster.lead(QUEUE, 1).await;
        client.until_ready(QUEUE, 2).await;
        // This leader has delivered nothing, so its crash loses no knowledge.
        cluster.set(1, Power::Off);
        cluster.mend().await;
        cluster.lead(QUEUE, 0).await;
        assert!(!is_next_redelivered(&mut client).await);
        cluster.set(0, Power::Off);
        drop(client);
        cluster.mend().await;
        let mut client = declare_with(cluster, QUEUE, Table::default()).await;
        client.until_ready(QUEUE, 2).await;
        assert!(is_next_redelivered(&mut client).await);
    });
}

#[test]
fn a_limit_counts_the_connections_of_all_nodes_that_answer() {
    simulate(3, async |cluster| {
        cluster.ask("PUT /api/vhost-limits/%2F/max-connections", json!({"value": 1})).await;
        let _first = amqp::connect(cluster, 0).await.unwrap();
        for node in 0..3 {
            assert!(amqp::connect(cluster, node).await.is_none(), "node {node}");
        }
        cluster.set(0, Power::Frozen);
        until("the client can turn to another node", async || amqp::connect(cluster, 1).await.is_some()).await;
        cluster.mend().await;
    });
}
