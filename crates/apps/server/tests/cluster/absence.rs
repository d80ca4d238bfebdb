//! Changes while a node was down: a replica that moved away, a node that was removed.

use std::time::Duration;

use highwater_metadata::{Command, MetadataImage, NodeState};
use highwater_types::{PartitionId, TopicPartition};

use super::harness::{Wire, node, until, with_three};

#[test]
fn a_replica_that_moved_away_meanwhile_is_deleted() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        cluster.append(&topic, 0, b"before").await;
        cluster.join(4).await;
        cluster.kill(3).await;
        let partition = TopicPartition { topic: topic.id, partition: PartitionId::new(0) };
        let target = [1, 2, 4].map(node).to_vec();
        let controller = cluster.server(1).node().controller().clone();
        controller.submit(Command::MoveReplicas { partition, target: target.clone() }).await.unwrap();
        let has_moved = |image: &MetadataImage| image.assignment(partition).is_some_and(|held| held.replicas == target);
        cluster.until_image(1, "it has moved", has_moved).await;
        cluster.append(&topic, 0, b"moved").await;
        cluster.start_one(3).await.unwrap();
        let logs = cluster.data_dir(3).join("logs");
        until("only the metadata is left", async || std::fs::read_dir(&logs).unwrap().count() == 1).await;
        assert!(cluster.handle(3, &topic, 0).is_none());
        drop(controller);
        // Every node finds the new location of the partition after a restart.
        for number in 1..=4 {
            cluster.kill(number).await;
        }
        cluster.start_all().await;
        cluster.append(&topic, 0, b"after").await;
        assert_eq!(cluster.read_all(&topic, 0).await, ["before", "moved", "after"]);
        cluster.stop_and_compare(&topic, 0).await;
    });
}

#[test]
fn a_node_that_is_removed_ends_and_says_so() {
    with_three(Wire::Memory, async |cluster| {
        cluster.join(4).await;
        let removed = cluster.server(4);
        let decommission = Command::SetNodeState { node: node(4), state: NodeState::Decommissioning };
        removed.node().controller().submit(decommission).await.unwrap();
        let failure = tokio::time::timeout(Duration::from_secs(30), removed.failed()).await.expect("it ends");
        assert!(failure.to_string().contains("was removed"), "{failure}");
        drop(removed);
        cluster.kill(4).await;
        let refused = cluster.start_one(4).await.unwrap_err().to_string();
        assert!(refused.contains("was removed") && refused.contains("under a new id"), "{refused}");
    });
}

#[test]
fn a_node_that_was_removed_while_it_was_away_is_told_so() {
    with_three(Wire::Memory, async |cluster| {
        cluster.join(4).await;
        cluster.kill(4).await;
        let controller = cluster.server(2).node().controller().clone();
        controller.submit(Command::SetNodeState { node: node(4), state: NodeState::Decommissioning }).await.unwrap();
        for number in 1..=3 {
            cluster.until_image(number, "it is removed", |image| image.is_removed(node(4))).await;
        }
        let refused = cluster.start_one(4).await.unwrap_err().to_string();
        assert!(refused.contains("was removed"), "{refused}");
        // With an empty directory, the node joins again under another id.
        std::fs::remove_dir_all(cluster.data_dir(4)).unwrap();
        cluster.start_one(4).await.unwrap();
        assert_eq!(cluster.server(4).node().identity().node, node(5));
    });
}
