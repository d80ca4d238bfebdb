//! Restarts: all nodes in any order, and changes while a node was down.

use std::time::Instant;

use highwater_types::{NodeId, PartitionId};

use super::harness::{Cluster, Wire, run, until, with_three};

#[test]
fn a_cluster_that_lost_its_power_comes_back_in_any_order() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 2, 3).await;
        let mut written = Vec::new();
        for order in [[1, 2, 3], [2, 3, 1], [3, 1, 2]] {
            let value = format!("before {order:?}");
            cluster.append(&topic, 0, value.as_bytes()).await;
            written.push(bytes::Bytes::from(value));
            for number in 1..=3 {
                cluster.kill(number).await;
            }
            // The first waits for the second; the third is not needed.
            let first = cluster.begin(order[0]);
            cluster.start_one(order[1]).await.unwrap();
            cluster.finish(order[0], first).await.unwrap();
            let value = format!("two of {order:?}");
            cluster.append(&topic, 0, value.as_bytes()).await;
            written.push(bytes::Bytes::from(value));
            cluster.start_one(order[2]).await.unwrap();
            assert_eq!(cluster.read_all(&topic, 0).await, written);
        }
        cluster.stop_and_compare(&topic, 0).await;
    });
}

#[test]
fn one_node_after_the_other_is_restarted() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 3, 3).await;
        for round in 0..3_usize {
            for number in 1..=3 {
                cluster.stop(number).await;
                cluster.append(&topic, 0, format!("{round} without {number}").as_bytes()).await;
                cluster.start_one(number).await.unwrap();
            }
        }
        let kept = cluster.read_all(&topic, 0).await;
        assert_eq!(kept.len(), 9, "{kept:?}");
        cluster.stop_and_compare(&topic, 0).await;
    });
}

#[test]
fn nodes_that_exchange_their_addresses_find_each_other() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 3, 3).await;
        for (one, two, is_killed) in [(1, 2, false), (1, 2, true), (2, 3, true)] {
            for number in [one, two] {
                match is_killed {
                    true => cluster.kill(number).await,
                    false => cluster.stop(number).await,
                }
            }
            cluster.exchange_addresses(one, two);
            cluster.start_all().await;
            for partition in 0..3 {
                cluster.append(&topic, partition, format!("{one} and {two}").as_bytes()).await;
                cluster.until_caught_up(&topic, partition).await;
            }
            for number in 1..=3 {
                let images = cluster.server(number).node().controller().image();
                let address = cluster.peer_address(number).to_owned();
                let id = cluster.server(number).node().identity().node;
                until("every node knows where each is", async || {
                    images.borrow().node(id).is_some_and(|node| node.peer_address == address)
                })
                .await;
            }
        }
        cluster.stop_and_compare(&topic, 0).await;
    });
}

#[test]
fn a_partition_begins_although_one_of_its_nodes_is_down() {
    with_three(Wire::Memory, async |cluster| {
        cluster.kill(2).await;
        // Each node should lead one of the three partitions, so one partition starts without its first replica.
        let topic = cluster.create_topic("orders", 3, 3).await;
        let first: Vec<NodeId> =
            (0..3).map(|partition| topic.partition(PartitionId::new(partition)).unwrap().replicas[0]).collect();
        assert!(first.contains(&NodeId::new(2)), "{first:?}");
        for partition in 0..3 {
            cluster.append(&topic, partition, b"without one").await;
        }
        cluster.start_one(2).await.unwrap();
        until("the node that was down has its replicas", async || {
            (0..3).all(|partition| cluster.handle(2, &topic, partition).is_some())
        })
        .await;
        for partition in 0..3 {
            cluster.append(&topic, partition, b"all").await;
            cluster.until_caught_up(&topic, partition).await;
        }
        cluster.stop_and_compare(&topic, 1).await;
    });
}

#[test]
fn a_topic_that_was_deleted_meanwhile_is_gone_from_a_node_that_comes_back() {
    with_three(Wire::Memory, async |cluster| {
        let kept = cluster.create_topic("kept", 1, 3).await;
        let gone = cluster.create_topic("gone", 1, 3).await;
        cluster.append(&kept, 0, b"stays").await;
        cluster.append(&gone, 0, b"goes").await;
        cluster.kill(3).await;
        cluster.server(1).node().controller().delete_topic(gone.name.clone()).await.unwrap();
        cluster.start_one(3).await.unwrap();
        let logs = cluster.data_dir(3).join("logs");
        // The logs of the metadata and of the remaining topic.
        until("the log is deleted", async || std::fs::read_dir(&logs).unwrap().count() == 2).await;
        cluster.append(&kept, 0, b"still").await;
        cluster.until_caught_up(&kept, 0).await;
        cluster.stop_and_compare(&kept, 0).await;
    });
}

/// Few partitions by default, because an unoptimised build needs ten times as long for each replica, and a machine that
/// is busy with other tests must still elect leaders in time. `HIGHWATER_PARTITIONS=1000` with a release build measures
/// the documented number.
#[test]
fn many_partitions_are_created_and_opened_in_seconds() {
    let partitions = std::env::var("HIGHWATER_PARTITIONS").map_or(12, |count| count.parse().unwrap());
    run(async move {
        let mut cluster = Cluster::start(3, Wire::Memory).await;
        let began = Instant::now();
        let topic = cluster.create_topic("many", partitions, 3).await;
        let created = began.elapsed();
        cluster.append(&topic, partitions - 1, b"first").await;
        let began = Instant::now();
        cluster.kill(1).await;
        for partition in 0..partitions {
            cluster.leader(&topic, partition).await;
        }
        let failed_over = began.elapsed();
        for number in [2, 3] {
            cluster.kill(number).await;
        }
        let began = Instant::now();
        cluster.start_all().await;
        let ready = began.elapsed();
        for partition in 0..partitions {
            cluster.leader(&topic, partition).await;
        }
        let led = began.elapsed();
        cluster.append(&topic, partitions - 1, b"last").await;
        println!(
            "{partitions} x 3: created {created:?}, led again after a kill {failed_over:?}, all started {ready:?}, led {led:?}"
        );
        let began = Instant::now();
        cluster.stop_all().await;
        println!("stopped {:?}", began.elapsed());
    });
}
