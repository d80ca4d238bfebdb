//! What the command line, the HTTP API and the metrics report about the disk space and the health of a queue.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::process::Command;

use highwater_client::{AccessRule, Client, Operation, ResourceKind};
use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::http::Http;
use highwater_tests::run::highwater;
use highwater_tests::wait::until;
use serde_json::Value;

fn run(cluster: &Cluster, node: u64, command: &str) -> String {
    let (binary, words) = (cluster.binary().to_string_lossy(), command.split(' ').collect::<Vec<_>>());
    tokio::task::block_in_place(|| highwater(&binary, cluster.address(node), &words, b"")).ok().text().to_owned()
}

fn json(cluster: &Cluster, node: u64, command: &str) -> Value {
    serde_json::from_str(&run(cluster, node, &format!("{command} -o json"))).expect("it prints JSON")
}

/// Returns what `du` counts for the only partition of a topic.
fn du(cluster: &Cluster, node: u64, topic_id: &str) -> u64 {
    let ran = Command::new("du").arg("--block-size=1").arg(cluster.data(node).join("logs")).output().expect("du runs");
    let lines = String::from_utf8_lossy(&ran.stdout).replace('-', "");
    let line = lines.lines().find(|line| line.contains(&topic_id.replace('-', ""))).expect("the log has a folder");
    line.split('\t').next().and_then(|bytes| bytes.parse().ok()).expect("a line begins with a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_disk_space_agrees_with_du_and_a_pause_leaves_the_cluster_healthy() {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    run(&cluster, 1, "topic create mail -p 1 -r 1");
    run(&cluster, 1, "queue set mail -g send");
    let topic = json(&cluster, 1, "topic describe mail");
    let (id, holder) = (topic["id"].as_str().unwrap(), topic["partitions"][0]["leader"].as_u64().unwrap());
    let other = holder % 3 + 1;
    let [here, there] = [holder, other].map(|node| Http::new(cluster.http_address(node)));
    for bytes in [100, 900_000] {
        there.post("/v1/topics/mail/messages", Value::from("x".repeat(bytes))).await.is(201);
        until("all figures are those of du", async || {
            let used = du(&cluster, holder, id);
            let metric = format!("highwater_partition_disk_bytes{{topic=\"mail\",partition=\"0\"}} {used}\n");
            json(&cluster, other, "topic list")[0]["disk_bytes"] == used
                && json(&cluster, other, "topic describe mail")["partitions"][0]["disk_bytes"] == used
                && there.get("/v1/topics").await.is(200)["topics"][0]["disk_bytes"] == used
                && here.get("/metrics").await.text.contains(&metric)
        })
        .await;
    }

    run(&cluster, other, "queue pause mail -g send");
    there.post("/v1/queues/mail/send/receive", "").await.is(200);
    let said = run(&cluster, other, "cluster health");
    assert!(said.starts_with("healthy\nnotice    queue group 'send' of topic 'mail' delivers nothing"), "{said}");
    assert!(json(&cluster, other, "cluster health")["notices"][0]["advice"].to_string().contains("queue resume"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn health_names_a_queue_only_to_those_who_may_describe_it() {
    let mut cluster = Cluster::new(&highwater_binary(), 1, &[]).await;
    cluster.start().await;
    for command in ["topic create mail -p 1", "produce mail a", "queue set mail -g send", "queue pause mail -g send"] {
        run(&cluster, 1, command);
    }
    Http::new(cluster.http_address(1)).post("/v1/queues/mail/send/receive", "").await.is(200);
    Client::connect(cluster.address(1)).await.unwrap().admin().create_user("admin", "admin").await.unwrap();
    let as_user = async |user: &str| {
        Client::builder().servers([cluster.address(1).to_owned()]).login(user, user).connect().await.unwrap().admin()
    };
    let admin = as_user("admin").await;
    admin.create_user("probe", "probe").await.unwrap();
    for (kind, name, notices) in [(ResourceKind::Cluster, "kafka-cluster", 0), (ResourceKind::Topic, "mail", 1)] {
        admin.add_rules(vec![AccessRule::allow("probe", Operation::Describe, kind, name)]).await.unwrap();
        assert_eq!(as_user("probe").await.cluster_health_with_notices().await.unwrap().notices.len(), notices);
    }
}
