//! Nodes with different buckets, with none, and with a new one after theirs was lost.

use super::harness::{Cluster, Wire, run, until};

async fn until_health_says(cluster: &Cluster, words: &str) {
    let admin = cluster.client().await.admin();
    until(words, async || format!("{:?}", admin.cluster_health().await).contains(words)).await;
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
