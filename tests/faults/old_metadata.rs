//! A node that has been away must not act on the metadata of that time.

#![allow(clippy::expect_used, reason = "a test fails by panicking")]

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use highwater_tests::binary::highwater_binary;
use highwater_tests::cluster::Cluster;
use highwater_tests::compose::root;
use highwater_tests::examples::{Kit, installed_or_skip};
use highwater_tests::http::Http;
use highwater_tests::run::highwater;
use highwater_tests::wait::until;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// The node that is frozen.
const AWAY: u64 = 3;

fn run(cluster: &Cluster, node: u64, command: &str) -> String {
    let binary = cluster.binary().to_string_lossy();
    let words: Vec<_> = command.split(' ').collect();
    tokio::task::block_in_place(|| highwater(&binary, cluster.address(node), &words, b"")).ok().text().to_owned()
}

async fn start() -> Cluster {
    let mut cluster = Cluster::new(&highwater_binary(), 3, &[]).await;
    cluster.start().await;
    cluster
}

/// Repeats a call until it succeeds, because the frozen node may have been the controller.
async fn call(http: &Http, name: &str, request: &Value) {
    until(name, async || http.post(&format!("/v1/calls/{name}"), request).await.status == 200).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_waits_at_a_frozen_node_needs_the_login_of_today() {
    let cluster = start().await;
    let other = Http::new(cluster.http_address(1));
    let mut waiting = TcpStream::connect(cluster.http_address(AWAY)).await.unwrap();
    cluster.pause(AWAY);
    let create = json!({"name": "admin", "password": "a long password"});
    let is_closed = async || other.get("/v1/topics").await.status == 401;
    until("the cluster needs a login", async || {
        other.post("/v1/calls/CreateUser", &create).await.status == 200 || is_closed().await
    })
    .await;
    waiting.write_all(b"GET /v1/topics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await.unwrap();
    cluster.resume(AWAY);
    let mut answer = String::new();
    // The node may also have given up on the connection.
    let _reset = waiting.read_to_string(&mut answer).await;
    assert!(!answer.starts_with("HTTP/1.1 200"), "{answer}");
    let thawed = Http::new(cluster.http_address(AWAY));
    until("the node serves again", async || thawed.get("/v1/topics").await.status == 401).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_frozen_node_stores_nothing_for_a_schedule_that_was_deleted_meanwhile() {
    let cluster = start().await;
    let other = Http::new(cluster.http_address(1));
    run(&cluster, 1, "topic create ticks -p 1 -r 1");
    run(&cluster, 1, "cluster move ticks --partition 0 --to 3 --wait");
    run(&cluster, 1, "topic create beats -p 1 -r 1");
    run(&cluster, 1, "cluster move beats --partition 0 --to 1 --wait");
    run(&cluster, 1, "schedule set beats clock beat --every 1s");
    run(&cluster, 1, "schedule set ticks gone deleted --every 1s");
    run(&cluster, 1, "schedule set ticks kept remaining --every 1s");
    let log = || run(&cluster, AWAY, "consume ticks --from start --exit-at-end");
    until("the schedules run", async || log().contains("remaining")).await;
    cluster.pause(AWAY);
    call(&other, "DeleteSchedule", &json!({"topic": "ticks", "name": "gone"})).await;
    // As many occurrences of each schedule fall due meanwhile as a schedule on another node stores.
    let beats = || run(&cluster, 1, "consume beats --from start --exit-at-end").lines().count();
    let at_deletion = beats();
    until("five seconds have passed", async || beats() >= at_deletion + 5).await;
    cluster.resume(AWAY);
    let thawed = Http::new(cluster.http_address(AWAY));
    until("the node knows of the deletion", async || thawed.get("/v1/schedules/ticks/gone").await.status == 404).await;
    until("the other schedule has caught up", async || log().matches("remaining").count() > 5).await;
    let stored = log();
    assert!(stored.matches("deleted").count() + 3 <= stored.matches("remaining").count(), "{stored}");
}

/// Starts a consumer of AMQP at the node that will be frozen, and returns its output once it is attached.
fn attach(packages: &Path, cluster: &Cluster, queue: &str) -> (Child, BufReader<ChildStdout>) {
    let mut command = Command::new("node");
    command.arg(root().join("tests/amqp10_clients/frozen.cjs")).args([cluster.amqp_address(AWAY), queue]);
    command.env("NODE_PATH", packages.join("node_modules")).stdout(Stdio::piped());
    let mut consumer = command.spawn().expect("Node.js starts");
    let mut output = BufReader::new(consumer.stdout.take().expect("its output is piped"));
    let mut line = String::new();
    output.read_line(&mut line).expect("it prints text");
    assert_eq!(line, "attached\n");
    (consumer, output)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_consumers_of_a_frozen_node_get_nothing_that_was_sent_after_their_user_was_deleted() {
    let Some(packages) = installed_or_skip(Kit::Rhea, env!("CARGO_TARGET_TMPDIR")) else { return };
    let cluster = start().await;
    let queues = ["q1", "q2", "q3", "q4", "q5", "q6"];
    for queue in queues {
        run(&cluster, 1, &format!("amqp declare {queue}"));
    }
    let guest = Http::new(cluster.http_address(1));
    call(&guest, "CreateUser", &json!({"name": "admin", "password": "admin"})).await;
    let admin = guest.as_user("admin");
    call(&admin, "CreateUser", &json!({"name": "worker", "password": "a long password"})).await;
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    admin.put("/api/permissions/%2F/worker", all).await.is(201);
    let consumers = tokio::task::block_in_place(|| queues.map(|queue| attach(&packages, &cluster, queue)));

    cluster.pause(AWAY);
    until("the user is deleted", async || {
        let status = admin.post("/v1/calls/DeleteUser", json!({"name": "worker"})).await.status;
        status == 200 || status == 404
    })
    .await;
    for queue in queues {
        let path = format!("/v1/topics/{queue}/messages");
        until("the message is stored", async || admin.post(&path, json!("secret")).await.status == 201).await;
    }
    cluster.resume(AWAY);
    for (mut consumer, output) in consumers {
        let printed = tokio::task::block_in_place(|| std::io::read_to_string(output)).expect("it prints text");
        assert!(consumer.wait().expect("it ends").success());
        assert_eq!(printed, "");
    }
}
