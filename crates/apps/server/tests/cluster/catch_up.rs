//! A replica that is far behind catches up at a limited rate, and delays no producer.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use highwater_client::{Problem, RequestError};
use highwater_metadata::Topic;
use highwater_types::NodeId;
use kafka_protocol::messages::{BrokerId, DescribeTopicPartitionsRequest};

use super::harness::{Cluster, TIMEOUT, Wire, node, run, until};
use crate::kafka::harness::Client;

const MIB: usize = 1 << 20;

/// Starts three nodes with this limit, and kills a follower of their topic. Also returns the number of that node.
async fn without_a_follower(rate: &str) -> (Cluster, Arc<Topic>, usize) {
    let mut cluster = Cluster::of(3, Wire::Memory);
    cluster.set("limits.catch_up_bytes_per_second", rate);
    cluster.start_all().await;
    let topic = cluster.create_topic("orders", 1, 3).await;
    cluster.append(&topic, 0, b"before").await;
    let leader = cluster.leader(&topic, 0).await;
    let away = cluster.running().into_iter().find(|number| *number != leader).unwrap();
    cluster.kill(away).await;
    (cluster, topic, away)
}

/// Returns whether every running node lists exactly these replicas as in sync, in both of Kafka's APIs that do so.
fn kafka_lists(cluster: &Cluster, in_sync: &BTreeSet<NodeId>) -> bool {
    let ids =
        |nodes: &[BrokerId]| nodes.iter().map(|id| NodeId::new(id.0.try_into().unwrap())).collect::<BTreeSet<_>>();
    cluster.running().into_iter().all(|number| {
        let mut client = Client::connect(cluster.server(number).address_of("kafka").unwrap());
        let listed = &client.metadata(12, "orders").topics[0].partitions[0];
        let described = &client.call(0, &DescribeTopicPartitionsRequest::default()).topics[0].partitions[0];
        listed.offline_replicas.is_empty()
            && ids(&listed.isr_nodes) == *in_sync
            && ids(&described.isr_nodes) == *in_sync
    })
}

#[test]
fn a_replica_that_was_away_is_filled_at_the_rate_while_producers_go_on() {
    run(async {
        let (mut cluster, topic, away) = without_a_follower("8MiB").await;
        let large = vec![7; MIB];
        let mut end = None;
        for _ in 0..32 {
            end = Some(cluster.append(&topic, 0, &large).await);
        }
        let began = Instant::now();
        cluster.start_one(away).await.unwrap();
        let is_behind =
            || cluster.handle(away, &topic, 0).is_none_or(|handle| Some(handle.watermarks().log_end) <= end);
        let mut acknowledged = 0;
        while is_behind() {
            // At the least share of the limit, it takes 64 s.
            assert!(began.elapsed() < 3 * TIMEOUT, "it ends");
            cluster.append(&topic, 0, b"meanwhile").await;
            acknowledged += 1;
        }
        // 16 MiB are free of the limit; all but the last of the others take at most 8 MiB per second, and an eighth of that
        // once the node has noticed the producer.
        assert!(began.elapsed() >= Duration::from_millis(1_850), "{:?}", began.elapsed());
        assert!(acknowledged > 20, "{acknowledged} records while it was filled");
        let all = [1, 2, 3].map(node).into();
        until("Kafka's clients see it in sync", async || kafka_lists(&cluster, &all)).await;
        cluster.stop_and_compare(&topic, 0).await;
    });
}

#[test]
fn a_replica_that_lacks_few_but_large_entries_is_not_in_sync_and_no_other_node_may_stop() {
    run(async {
        let (mut cluster, topic, away) = without_a_follower("1MiB").await;
        let large = vec![7; MIB];
        for _ in 0..80 {
            cluster.append(&topic, 0, &large).await;
        }
        cluster.start_one(away).await.unwrap();
        let log_end = || cluster.handle(away, &topic, 0).map(|handle| handle.watermarks().log_end.get());
        until("the replica answers its leader", async || log_end() > Some(10)).await;

        let admin = cluster.client().await.admin();
        let node_of = |number| cluster.handle(number, &topic, 0).unwrap().replica().node();
        let other = cluster.running().into_iter().find(|number| *number != away).unwrap();
        let says = |health: Result<Vec<Problem>, RequestError>, words: &str| format!("{health:?}").contains(words);
        until("no other node may stop", async || {
            says(admin.cluster_health_without(node_of(other)).await, "'orders' would have 1 of 3 replicas in sync")
        })
        .await;
        until("health warns", async || says(admin.cluster_health().await, "2 of 3 replicas in sync")).await;
        until("the description agrees", async || {
            let described = admin.describe_topic("orders").await.unwrap().topic;
            let mut replicas = described.partitions[0].replica_status.iter();
            replicas.any(|status| status.node == node_of(away) && status.is_in_sync == Some(false))
        })
        .await;
        let others = cluster.running().into_iter().filter(|number| *number != away).map(node_of).collect();
        until("Kafka's clients agree", async || kafka_lists(&cluster, &others)).await;
        cluster.kill_all().await;
    });
}
