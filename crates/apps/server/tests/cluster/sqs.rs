//! Changes of an SQS queue say so when they have not reached all its partitions.

use highwater_groups::queue::GroupId;
use highwater_tests::http::{Answer, Http};
use serde_json::{Value, json};

use super::harness::{Cluster, Wire, run, until};
use super::http::http;

async fn call(http: &Http, action: &str, body: &Value) -> Answer {
    http.with("x-amz-target", format!("AmazonSQS.{action}")).post("/", body).await
}

#[test]
fn a_purge_and_new_attributes_fail_with_the_reason_while_a_partition_has_no_leader() {
    run(async {
        let mut cluster = Cluster::of(3, Wire::Memory);
        cluster.set("topic.default_replicas", "1");
        cluster.start_all().await;
        let create = json!({"QueueName": "jobs", "Attributes": {"InitialPartitions": "3"}});
        let url = call(&http(&cluster, 1), "CreateQueue", &create).await.is(200)["QueueUrl"].clone();
        let topic = cluster.image(1).topic_named("jobs").unwrap().clone();
        let lost = cluster.leader(&topic, 2).await;
        let other = http(&cluster, lost % 3 + 1);
        cluster.kill(lost).await;

        let purge = json!({"QueueUrl": url});
        let change = json!({"QueueUrl": url, "Attributes": {"MessageRetentionPeriod": "86400"}});
        let purged = call(&other, "PurgeQueue", &purge).await;
        assert!(purged.status == 503 && purged.text.contains("2 of 3 partitions are changed"), "{}", purged.text);
        until("the attributes are stored, and the call says that they do not apply", async || {
            let changed = call(&other, "SetQueueAttributes", &change).await;
            assert_eq!(changed.status, 503, "{}", changed.text);
            changed.text.contains("do not apply yet")
        })
        .await;

        cluster.start_all().await;
        until("the repetition succeeds", async || call(&other, "SetQueueAttributes", &change).await.status == 200)
            .await;
        let config = cluster.handle(lost, &topic, 2).unwrap().queues().config(&GroupId::new("sqs").unwrap());
        assert_eq!(config.unwrap().ttl_ms, Some(86_400_000));
        cluster.stop_all().await;
    });
}
