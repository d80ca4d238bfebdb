//! Leases survive planned changes: of the leader, and of the node that a worker is connected to.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use highwater_client::{MessageOutcome, QueueMessage};
use highwater_proto::v1::queue_service_client::QueueServiceClient;
use highwater_proto::v1::{self, work_request, work_response};
use highwater_types::PartitionId;
use serde_json::json;
use tokio_stream::StreamExt;

use super::harness::{Cluster, Wire, node, until, with_three};
use super::http::http;

const QUEUE: &str = "/v1/queues/orders/pdf";

/// Checks through a node that the only job is still leased to its first worker, and that no attempt has failed.
async fn check_running(cluster: &Cluster, number: usize) {
    let http = http(cluster, number);
    until("a leader answers", async || http.get(QUEUE).await.status == 200).await;
    assert_eq!(http.get("/v1/jobs/orders/pdf/0/0").await.is(200), json!({"state": "running", "worker": "slow"}));
    assert_eq!(http.post(&format!("{QUEUE}/receive"), "").await.is(200)["messages"], json!([]));
}

#[test]
fn a_lease_survives_a_transfer_and_a_rolling_restart() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        http(cluster, 1).put(QUEUE, json!({"lease": "1h"})).await.is(201);
        http(cluster, 1).post(&format!("{QUEUE}/jobs"), 1).await.is(202);
        let received =
            http(cluster, 2).post(&format!("{QUEUE}/receive"), json!({"worker": "slow", "wait": "20s"})).await.is(200);
        let next = cluster.leader(&topic, 0).await % 3 + 1;
        cluster.client().await.admin().transfer_leader("orders", PartitionId::new(0), node(next as u64)).await.unwrap();
        check_running(cluster, 1).await;
        for number in 1..=3 {
            cluster.stop(number).await;
            check_running(cluster, number % 3 + 1).await;
            cluster.start_one(number).await.unwrap();
            cluster.until_caught_up(&topic, 0).await;
        }
        let acked =
            http(cluster, 3).post(&format!("{QUEUE}/settle"), json!({"ack": [received["messages"][0]["lease"]]})).await;
        assert_eq!(acked.is(200)["results"][0]["outcome"], "done");
    });
}

#[test]
fn a_worker_keeps_its_messages_when_its_node_or_their_only_replica_restarts() {
    with_three(Wire::Grpc, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 1).await;
        let leader = cluster.leader(&topic, 0).await;
        let entry = leader % 3 + 1;
        http(cluster, entry).put(QUEUE, json!({"lease": "1h"})).await.is(201);
        http(cluster, entry).post(&format!("{QUEUE}/jobs"), 1).await.is(202);
        let (topic, group, worker) = ("orders".to_owned(), "pdf".to_owned(), "slow".to_owned());
        let open = work_request::Kind::Open(v1::WorkOpen { topic, group, worker, credit: 1, ..Default::default() });
        let requests = tokio_stream::once(v1::WorkRequest { kind: Some(open) }).chain(tokio_stream::pending());
        let channel = crate::grpc::harness::endpoint(&cluster.server(entry)).connect().await.unwrap();
        let mut answers = QueueServiceClient::new(channel).work(requests).await.unwrap().into_inner();
        while !matches!(answers.message().await.unwrap().unwrap().kind, Some(work_response::Kind::Messages(_))) {}
        for number in [entry, leader] {
            cluster.stop(number).await;
            cluster.start_one(number).await.unwrap();
            check_running(cluster, entry).await;
        }
    });
}

/// On a busy machine, a leader may lose its majority for a moment, and with that its leases. So `conformance::transfers`
/// checks in virtual time that the transfers themselves end none.
#[test]
fn a_busy_worker_repeats_only_what_it_has_lost_while_the_leadership_moves() {
    with_three(Wire::Grpc, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 3).await;
        let (client, runs) = (cluster.client().await, Arc::new(Mutex::new(Vec::new())));
        let (worker, noted) = (client.worker("orders", "pdf").concurrency(8).build(), Arc::clone(&runs));
        let handle = worker.handle();
        let working = tokio::spawn(worker.run(move |message: QueueMessage| {
            noted.lock().unwrap().push(message.record.offset.get());
            async {
                tokio::time::sleep(Duration::from_millis(5)).await;
                MessageOutcome::Ack
            }
        }));
        for round in 1..=6 {
            let batch = json!({"messages": vec![json!({"value": 1}); 200]});
            http(cluster, 1).post("/v1/topics/orders/batch", batch).await.is(201);
            let next = cluster.leader(&topic, 0).await % 3 + 1;
            client.admin().transfer_leader("orders", PartitionId::new(0), node(next as u64)).await.unwrap();
            let acked = async || client.admin().describe_queue("orders", "pdf").await.map(|it| it.partitions[0].acked);
            until("all are acked", async || acked().await.is_ok_and(|acked| acked == round * 200)).await;
        }
        handle.stop();
        let stats = working.await.unwrap().unwrap();
        let mut runs = runs.lock().unwrap().clone();
        assert!(runs.len() as u64 <= 1_200 + stats.lost, "{} runs with {stats:?}", runs.len());
        runs.sort_unstable();
        runs.dedup();
        assert_eq!(runs, Vec::from_iter(0..1_200));
    });
}
