//! Replicas of a partition whose history is in the bucket.

use std::time::Duration;

use highwater_broker::partition::ReadFrom;
use highwater_client::{Offset, TopicChange};

use super::harness::{Cluster, Wire, run, until};

const FIRST_BATCH: ReadFrom =
    ReadFrom { from: Offset::ZERO, bytes_max: 1, bytes_min: 0, wait: Duration::ZERO, may_follow: true };

#[test]
fn new_replicas_copy_only_the_local_part_and_serve_everything() {
    run(async {
        let (folder, mut cluster) = (tempfile::tempdir().unwrap(), Cluster::of(3, Wire::Memory));
        cluster.set("bucket.url", folder.path().to_str().unwrap());
        cluster.set("topic.default_remote_storage", "true");
        cluster.start_all().await;
        let (topic, admin) = (cluster.create_topic("orders", 1, 1).await, cluster.client().await.admin());
        let change = TopicChange::new().set("segment.ms", "1").set("local.retention.bytes", "0");
        admin.alter_topic("orders", change).await.unwrap();
        let mut values: Vec<Vec<u8>> = (0..4).map(|byte| vec![byte; 400_000]).collect();
        for value in &values {
            cluster.append(&topic, 0, value).await;
        }
        let first = cluster.leader(&topic, 0).await;
        let is_small = |number| cluster.handle(number, &topic, 0).unwrap().size_bytes() < 400_000;
        until("the records have left the disk", async || is_small(first)).await;

        // From now on, a replica would keep whatever it copies.
        admin
            .alter_topic("orders", TopicChange::new().unset("local.retention.bytes").unset("segment.ms"))
            .await
            .unwrap();
        values.push(b"local".to_vec());
        cluster.append(&topic, 0, b"local").await;
        admin.alter_topic("orders", TopicChange::new().replicas(3)).await.unwrap();
        until("all replicas vote", async || {
            let members = |number| Some(cluster.handle(number, &topic, 0)?.status().members);
            (1..=3).all(|number| members(number).is_some_and(|all| all.voters.len() == 3 && all.incoming.is_none()))
        })
        .await;
        cluster.until_caught_up(&topic, 0).await;
        assert!((1..=3).all(is_small));
        let follower = cluster.handle(first % 3 + 1, &topic, 0).unwrap();
        assert_eq!(follower.read(FIRST_BATCH).await.unwrap().next_offset.get(), 1);
        drop(follower);

        cluster.kill(first).await;
        assert!(cluster.read_all(&topic, 0).await == values);
        cluster.stop_all().await;
    });
}
