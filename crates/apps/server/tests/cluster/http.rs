//! Any node answers over HTTP, also for a leader that was killed.

use highwater_client::{MessageOutcome, WorkerHandle};
use highwater_tests::http::{Http, Receiver};
use serde_json::json;

use super::harness::{Cluster, Wire, node, run, until, with_three};
use crate::http::{each, event_lines};

pub(super) fn http(cluster: &Cluster, number: usize) -> Http {
    Http::new(cluster.server(number).address_of("http").unwrap())
}

#[test]
fn a_worker_that_does_not_wait_gets_what_another_node_has() {
    with_three(Wire::Memory, async |cluster| {
        cluster.create_topic("orders", 1, 1).await;
        for number in [1, 2, 3, 1, 2, 3] {
            let http = http(cluster, number);
            http.post("/v1/topics/orders/messages", number).await.is(201);
            let received = http.post("/v1/queues/orders/mail/receive", "").await.is(200);
            assert_eq!(each(&received["messages"], "value"), json!([number]));
        }
    });
}

#[test]
fn every_node_counts_each_worker_once_wherever_it_is_connected() {
    with_three(Wire::Memory, async |cluster| {
        cluster.create_topic("orders", 3, 1).await;
        http(cluster, 1).put("/v1/queues/orders/mail", "").await.is(201);
        let are_counted = async |workers: u32| {
            for number in 1..=3 {
                let http = http(cluster, number);
                until(&format!("node {number} counts {workers}"), async || {
                    let (all, one) = (http.get("/v1/queues").await.is(200), http.get("/v1/queues/orders/mail").await);
                    all["queues"][0]["workers"] == workers && one.is(200)["workers"] == workers
                })
                .await;
            }
        };
        let client = cluster.client().await;
        let workers = [(), ()].map(|()| client.worker("orders", "mail").name("same").build());
        let handles = workers.each_ref().map(|worker| worker.handle());
        let running = workers.map(|worker| tokio::spawn(worker.run(async |_| MessageOutcome::Ack)));
        are_counted(2).await;
        handles.iter().for_each(WorkerHandle::stop);
        futures_util::future::join_all(running).await;
        are_counted(0).await;
        for number in 1..=3 {
            http(cluster, number).post("/v1/queues/orders/mail/receive", json!({"worker": "cron"})).await.is(200);
        }
        are_counted(1).await;
    });
}

#[test]
fn keys_results_events_and_webhooks_outlive_their_leader() {
    run(async {
        let (mut cluster, mut receiver) = (Cluster::of(3, Wire::Memory), Receiver::start().await);
        cluster.set("http.webhook_networks", "127.0.0.1/32");
        cluster.start_all().await;
        cluster.create_topic("orders", 1, 3).await;
        let submit = async |http: &Http, key: u8| {
            http.with("idempotency-key", key).post("/v1/queues/orders/pdf/jobs", key).await
        };
        let topic_id = submit(&http(&cluster, 1), 1).await.is(202)["topic_id"].clone();
        let topic = http(&cluster, 1).get("/v1/topics/orders").await.is(200);
        let leader = cluster.number_of(node(topic["partitions"][0]["leader"].as_u64().unwrap())).unwrap();
        let [one, other] = [0, 1].map(|step| http(&cluster, (leader + step) % 3 + 1));
        let events = one.open("GET", "/v1/topics/orders/events?from=start&max=3", ().into()).await;
        let received = one.post("/v1/queues/orders/pdf/receive", json!({"wait": "20s"})).await.is(200);
        other
            .post(
                "/v1/queues/orders/pdf/settle",
                json!({"ack": [{"lease": received["messages"][0]["lease"], "result": 7}]}),
            )
            .await
            .is(200);
        one.post("/v1/topics/orders/messages", 3).await.is(201);
        one.put("/v1/webhooks/shop", json!({"topic": "orders", "url": format!("http://127.0.0.1:{}", receiver.port)}))
            .await
            .is(201);
        let unanswered = receiver.call().await;

        cluster.kill(leader).await;
        assert_eq!(receiver.call().await.header("webhook-id"), unanswered.header("webhook-id"));
        until("a new job is accepted", async || submit(&other, 2).await.status == 202).await;
        assert_eq!(
            submit(&other, 1).await.is(202),
            json!({"location": "/v1/jobs/orders/pdf/0/0", "partition": 0, "offset": 0, "duplicate": true,
                "topic_id": topic_id})
        );
        assert_eq!(one.get("/v1/jobs/orders/pdf/0/0").await.is(200), json!({"state": "done", "result": 7}));
        assert_eq!(event_lines(&Http::finish(events).await.text, "id"), ["0:0", "0:1", "0:2", "0:3"]);
        assert_eq!(one.get("/v1/topics/orders/0/messages").await.is(200)["high_watermark"], 3);
        cluster.stop_all().await;
    });
}

#[test]
fn every_node_tests_a_webhook_and_lists_the_same_calls() {
    run(async {
        let (mut cluster, mut receiver) = (Cluster::of(3, Wire::Memory), Receiver::start().await);
        cluster.set("http.webhook_networks", "127.0.0.1/32");
        cluster.start_all().await;
        cluster.create_topic("orders", 3, 1).await;
        let (nodes, hook) = ([1, 2, 3].map(|number| http(&cluster, number)), "/v1/webhooks/shop");
        let (test, calls) = (format!("{hook}/test"), format!("{hook}/calls"));
        let url = format!("http://127.0.0.1:{}", receiver.port);
        nodes[0].put(hook, json!({"topic": "orders", "url": url, "timeout": "10m"})).await.is(201);
        for (node, status) in nodes.iter().zip([200, 404, 202]) {
            until("the node knows the webhook", async || node.get(hook).await.status == 200).await;
            let (tested, ()) = tokio::join!(node.post(&test, ""), async { receiver.call().await.answer(status) });
            assert_eq!(tested.is(200)["status"], status);
        }
        nodes[1].post("/v1/topics/orders/messages?partition=2", 1).await.is(201);
        receiver.call().await.answer(201);
        nodes[2].get("/v1/jobs/orders/shop/2/0?wait=30s").await.is(200);
        for node in &nodes {
            assert_eq!(each(&node.get(&calls).await.is(200)["calls"], "status"), json!([201, 202, 404, 200]));
        }
        cluster.stop_all().await;
    });
}

#[test]
fn a_seek_fails_in_time_while_a_partition_has_no_leader() {
    with_three(Wire::Memory, async |cluster| {
        let topic = cluster.create_topic("orders", 1, 1).await;
        let seek = json!({"topic": "orders", "to": "end"});
        http(cluster, 1).post("/v1/groups/billing/seek", &seek).await.is(200);
        let leader = cluster.leader(&topic, 0).await;
        cluster.kill(leader).await;
        let other = http(cluster, leader % 3 + 1);
        until("the coordinator has a leader", async || other.get("/v1/groups/billing").await.status == 200).await;
        let refused = other.post("/v1/groups/billing/seek", &seek).await;
        assert!(refused.status == 503 && refused.text.contains("no leader was found"), "{}", refused.text);
    });
}
