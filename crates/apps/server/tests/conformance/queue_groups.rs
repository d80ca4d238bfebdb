//! What only queue groups on topics with several partitions have.

use highwater_proto::v1;
use highwater_service::Budget;
use serde_json::{Value, json};

use super::cluster::{Cluster, pass_seconds, simulate};
use super::drivers::{QUEUE, Scene, http};

const GROUP: &str = "/v1/queues/jobs/workers";

async fn add_partitions(cluster: &Cluster) {
    cluster.alter(v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(3), ..Default::default() }).await;
    cluster.ask("POST /v1/topics/jobs/messages?partition=2", json!("new")).await;
}

#[test]
fn a_group_extends_to_added_partitions_with_its_pause() {
    simulate(3, async |cluster| {
        let mut client = Scene::new(cluster, http::new).await.client("one");
        let pause = v1::PauseQueueRequest { topic: QUEUE.into(), group: "workers".into(), ..Default::default() };
        cluster.admin(0, async move |admin| admin.pause_queue(pause).await).await.unwrap();
        add_partitions(cluster).await;
        assert_eq!(cluster.ask(&format!("GET {GROUP}"), Value::Null).await["waiting"], 1);
        assert_eq!(client.take_within(2).await, None);
    });
}

#[test]
fn a_group_that_a_partition_lacks_is_shown_with_the_messages_there() {
    simulate(3, async |cluster| {
        Scene::new(cluster, http::new).await;
        add_partitions(cluster).await;
        let delete = v1::DeleteQueueRequest { topic: QUEUE.into(), group: "workers".into(), partition: Some(2) };
        cluster.admin(0, async move |admin| admin.delete_queue(delete).await).await.unwrap();
        assert_eq!(cluster.ask(&format!("GET {GROUP}"), Value::Null).await["waiting"], 1);
        assert_eq!(cluster.ask(&format!("GET {GROUP}/dead"), Value::Null).await["dead"], json!([]));
        assert_eq!(cluster.http(2, "GET /v1/queues/jobs/unknown", "", &Value::Null).await.unwrap().0, 404);
    });
}

#[test]
fn workers_that_wait_on_many_partitions_get_their_messages_and_crowd_out_no_other_call() {
    simulate(3, async |cluster| {
        let mut publisher = Scene::new(cluster, http::new).await.client("one");
        cluster.alter(v1::AlterTopicRequest { name: QUEUE.into(), partitions: Some(100), ..Default::default() }).await;
        let request = format!("POST {GROUP}/receive");
        let wait = |number| cluster.ask(&request, json!({"wait": "20s", "worker": format!("w{number}")}));
        let (answers, ()) = tokio::join!(futures_util::future::join_all((0..30).map(wait)), async {
            pass_seconds(3).await;
            let budgets = cluster.machine(2).serving().unwrap().budgets;
            // One watch for all workers, and one stream to each other node.
            assert_eq!(
                [Budget::WatchedPartitions, Budget::ForwardedCalls].map(|it| budgets.whole(it).held()),
                [100, 2]
            );
            publisher.publish_all(&["a"; 30]).await;
        });
        assert!(answers.iter().all(|answer| answer["messages"][0]["value"] == "a"), "{answers:?}");
    });
}

#[test]
fn a_waiting_worker_follows_added_partitions_and_is_charged_for_them() {
    simulate(3, async |cluster| {
        Scene::new(cluster, http::new).await;
        let request = format!("POST {GROUP}/receive");
        let (answer, ()) = tokio::join!(cluster.ask(&request, json!({"wait": "20s"})), async {
            pass_seconds(1).await;
            add_partitions(cluster).await;
        });
        assert_eq!(answer["messages"][0]["value"], "new");
        assert_eq!(cluster.machine(2).serving().unwrap().budgets.whole(Budget::WatchedPartitions).held(), 3);
    });
}
