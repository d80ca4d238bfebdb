//! Nodes with different buckets, with none, and with a new one after theirs was lost; and what a stop leaves in it.

use std::path::Path;
use std::sync::Arc;

use highwater_broker::restore::RestoreOptions;
use highwater_bucket::{Bucket, BucketOptions, Location};
use highwater_client::TopicChange;
use highwater_runtime::clock::Clock;
use highwater_storage::disk::os::OsDisk;
use highwater_tier::Tier;
use serde_json::json;

use super::harness::{Cluster, Wire, run, until};

async fn until_health_says(cluster: &Cluster, words: &str) {
    let admin = cluster.client().await.admin();
    until(words, async || format!("{:?}", admin.cluster_health().await).contains(words)).await;
}

/// Restores a bucket into the first node, and returns how many records each partition has and lacks.
async fn restore(folder: &Path, new: &Cluster) -> Vec<(u64, usize)> {
    let bucket = Bucket::open(&Location::directory(folder), BucketOptions::default()).unwrap();
    let options = RestoreOptions {
        tier: Tier::new(bucket, 0),
        disk: Arc::new(OsDisk::new()),
        data_dir: new.data_dir(1),
        nodes: 3,
        replicas_per_node_max: 100,
        skip: 10,
        skips_damaged: false,
        clock: Clock::system(),
    };
    let plan = options.restore().await.unwrap();
    let partitions = plan.topics.iter().filter(|plan| !plan.topic.is_internal()).flat_map(|plan| &plan.partitions);
    partitions.map(|plan| (plan.records.len(), plan.missing.len())).collect()
}

#[test]
fn nothing_is_uploaded_until_all_nodes_have_the_same_bucket() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let [first, second] = ["first", "second"].map(|name| folder.path().join(name));
        let mut cluster = Cluster::of(1, Wire::Memory);
        cluster.set("bucket.url", first.to_str().unwrap());
        cluster.set("bucket.interval", "100ms");
        cluster.set("topic.default_remote_storage", "true");
        cluster.start_all().await;
        cluster.until_image(1, "the bucket is recorded", |image| image.shared_bucket().is_some()).await;
        let id = cluster.image(1).shared_bucket().unwrap().id.to_string();

        cluster.set("bucket.url", second.to_str().unwrap());
        cluster.join(2).await;
        let topic = cluster.create_topic("orders", 1, 2).await;
        cluster.append(&topic, 0, b"tea").await;
        until_health_says(&cluster, &format!("node 2: the bucket {} is not the one", second.display())).await;
        until_health_says(&cluster, "uploads wait for the nodes [2]").await;
        assert!(!first.join("topics").exists() && !second.exists());

        cluster.kill(1).await;
        cluster.set("bucket.replaces", &id);
        cluster.start_all().await;
        let records = second.join(format!("topics/{}/0/records", topic.id));
        until("the records are uploaded", async || records.exists()).await;
        let http = super::http::http(&cluster, 2);
        until("no problem is left", async || http.get("/metrics").await.text.contains("bucket_problems 0")).await;

        cluster.kill(2).await;
        cluster.set("bucket.url", "");
        cluster.set("topic.default_remote_storage", "false");
        cluster.start_all().await;
        until_health_says(&cluster, "this node has no bucket").await;
        cluster.kill(2).await;
        cluster.kill(1).await;
    });
}

#[test]
fn nodes_that_stop_one_after_the_other_lose_nothing_and_each_new_replica_gets_the_compacted_records() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let [mut old, mut new] = [(); 2].map(|()| Cluster::of(3, Wire::Memory));
        for cluster in [&mut old, &mut new] {
            cluster.set("bucket.url", folder.path().to_str().unwrap());
        }
        old.set("topic.default_remote_storage", "true");
        old.start_all().await;
        let (events, state) = (old.create_topic("events", 3, 3).await, old.create_topic("state", 3, 3).await);
        let change = TopicChange::new().set("remote.storage.enable", "false").set("cleanup.policy", "compact");
        let admin = old.client().await.admin();
        admin.alter_topic("state", change.set("remote.log.delete.on.disable", "true")).await.unwrap();
        drop(admin);
        // The second stop ends the majority for the partitions that the third node leads.
        for (number, value) in [(1, b"1"), (2, b"2")] {
            for partition in 0..3 {
                old.append(&events, partition, value).await;
                old.append(&state, partition, value).await;
            }
            old.stop(number).await;
        }
        old.kill(3).await;

        assert_eq!(restore(folder.path(), &new).await, [(2, 0); 6]);
        new.start_all().await;
        for partition in 0..3 {
            assert_eq!(new.append(&state, partition, b"3").await.get(), 12);
            until("all replicas are open", async || {
                (1..=3).all(|number| new.handle(number, &state, partition).is_some())
            })
            .await;
            new.until_caught_up(&state, partition).await;
            assert!((1..=3).all(|number| new.handle(number, &state, partition).unwrap().record_count() == 3));
        }
        let http = super::http::http(&new, 1);
        let first_only = json!({"topic": "events", "group": "mail", "partition": 0});
        http.post("/v1/calls/SetQueue", first_only).await.is(200);
        let waiting = async || http.get("/v1/queues/events/mail").await.is(200)["waiting"] == 6;
        until("the gaps are no messages, also in the partitions that lack the queue group", waiting).await;
        new.stop_all().await;
    });
}

#[test]
fn a_stop_during_an_election_uploads_what_the_lost_leader_has_left() {
    run(async {
        let folder = tempfile::tempdir().unwrap();
        let mut old = Cluster::of(3, Wire::Memory);
        old.set("bucket.url", folder.path().to_str().unwrap());
        old.set("bucket.stop_timeout", "1m");
        old.set("topic.default_remote_storage", "true");
        old.start_all().await;
        let events = old.create_topic("events", 1, 3).await;
        let manifests = folder.path().join(format!("topics/{}/0", events.id));
        until("the first round is over, so that records wait for the interval", async || manifests.exists()).await;
        old.append(&events, 0, b"tea").await;
        old.until_caught_up(&events, 0).await;
        let leader = old.leader(&events, 0).await;
        old.kill(leader).await;
        old.stop_all().await;
        assert_eq!(restore(folder.path(), &Cluster::of(3, Wire::Memory)).await, [(1, 0)]);
    });
}
