//! What clients are told while a node stays down.

use serde_json::json;

use super::harness::{Wire, until, with_three};
use super::http::http;
use crate::kafka::harness::Client;

const LEADER_NOT_AVAILABLE: i16 = 5;

#[test]
fn a_dead_node_is_not_named_as_the_leader_where_no_other_can_be_elected() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 2).await;
        let preferred = topic.partitions[0].replicas[0];
        let dead = cluster.number_of(preferred).unwrap();
        let leader_at = async |cluster: &_, number| {
            let described = http(cluster, number).get("/v1/topics/orders").await.is(200);
            described["partitions"][0]["leader"].clone()
        };
        until("the preferred node leads", async || leader_at(cluster, dead).await == json!(preferred.get())).await;
        cluster.kill(dead).await;
        // One of these has the other replica, and one has none.
        for number in cluster.running() {
            until("HTTP names no leader", async || leader_at(cluster, number).await.is_null()).await;
            until("Kafka's Metadata names no leader", async || {
                let mut client = Client::connect(cluster.server(number).address_of("kafka").unwrap());
                let listed = &client.metadata(12, "orders").topics[0].partitions[0];
                listed.leader_id.0 == -1 && listed.error_code == LEADER_NOT_AVAILABLE
            })
            .await;
        }
    });
}

#[test]
fn the_list_of_queues_is_complete_once_other_nodes_lead() {
    with_three(Wire::Memory, async |cluster| {
        cluster.create_topic("orders", 3, 3).await;
        cluster.kill(3).await;
        until("the list lacks nothing", async || {
            http(cluster, 1).get("/v1/queues").await.is(200)["omissions"] == json!([])
        })
        .await;
    });
}
