//! A node with a full disk: it leads nothing while other nodes can, stores no more records as a follower, and catches
//! up when space is free again. No partition is moved to it.

use highwater_metadata::MetadataImage;
use highwater_types::{PartitionId, TopicPartition};

use super::harness::{Cluster, Wire, run, until};

async fn with_a_full_first_node() -> Cluster {
    let mut cluster = Cluster::of(3, Wire::Memory);
    // More than any disk has free.
    cluster.set("data.free_bytes_min", "1000000GiB");
    let full = cluster.begin(1);
    cluster.set("data.free_bytes_min", "16MiB");
    cluster.start_some(&[2, 3]).await;
    cluster.finish(1, full).await.unwrap();
    cluster
}

#[test]
fn leadership_goes_to_nodes_with_room_and_writing_goes_on() {
    run(async {
        let mut cluster = with_a_full_first_node().await;
        // Each node is the preferred leader of one partition.
        let topic = cluster.create_topic("orders", 3, 3).await;
        for partition in 0..3 {
            until("a node with room leads", async || cluster.leader(&topic, partition).await != 1).await;
            cluster.append(&topic, partition, b"kept").await;
        }
        let ends = |cluster: &Cluster| -> Vec<u64> {
            let open = cluster.server(1).node().router().open_partitions();
            open.iter().map(|(_, handle)| handle.watermarks().log_end.get()).collect()
        };
        assert_eq!(ends(&cluster), [0, 0, 0], "a follower keeps its floor, too");
        for partition in 0..3 {
            assert_ne!(cluster.leader(&topic, partition).await, 1, "leadership does not return to it");
        }
        for (number, check, status) in [(1, "local-alarms", 503), (2, "local-alarms", 200), (2, "alarms", 503)] {
            super::http::http(&cluster, number).get(&format!("/api/health/checks/{check}")).await.is(status);
        }
        cluster.stop(1).await;
        cluster.start_one(1).await.unwrap();
        until("it has all records", async || ends(&cluster) == [1, 1, 1]).await;
        cluster.stop_all().await;
    });
}

#[test]
fn a_partition_is_not_moved_to_a_node_without_room() {
    run(async {
        let mut cluster = with_a_full_first_node().await;
        let id_of = |number| cluster.server(number).node().router().node();
        let admin = cluster.client().await.admin();
        let partition = PartitionId::new(0);
        let topic = cluster.create_topic("orders", 1, 1).await;
        let at = TopicPartition { topic: topic.id, partition };
        for number in [2, 3] {
            let target = [id_of(number)];
            admin.move_replicas("orders", partition, &target).await.unwrap();
            let has_moved = |image: &MetadataImage| image.assignment(at).is_some_and(|it| it.replicas == target);
            for number in 1..=3 {
                cluster.until_image(number, "the partition has moved", has_moved).await;
            }
        }
        let refusal = admin.move_replicas("orders", partition, &[id_of(1)]).await.unwrap_err().to_string();
        assert!(refusal.contains(&format!("node {} has room for 0 B on its disk", id_of(1))), "{refusal}");
        cluster.stop_all().await;
    });
}
