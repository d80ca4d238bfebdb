//! Links between nodes fail while all nodes run: clients go on, and are told the truth about their requests.

use std::time::Duration;

use highwater_client::{Client, Outcome};
use highwater_tests::cluster::ports;
use highwater_tests::http::{Http, Receiver};
use kafka_protocol::messages::MetadataRequest;
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use super::harness::{Cluster, TIMEOUT, Wire, node, run, until, with_three};
use super::http::http;
use crate::kafka::harness::Client as KafkaClient;

fn cut(cluster: &Cluster, one: usize, other: usize) {
    cluster.memory.cut(cluster.peer_address(one), cluster.peer_address(other));
}

async fn problems(cluster: &Cluster, number: usize) -> String {
    let client = Client::connect(&cluster.server(number).address().to_string()).await.unwrap();
    let problems = client.admin().cluster_health().await.unwrap();
    problems.iter().map(|problem| problem.text.clone()).collect::<Vec<_>>().join("\n")
}

/// Publishes to each partition, and receives and acks the messages, all through one node.
async fn work_through(http: &Http, partitions: u32) {
    for partition in 0..partitions {
        http.post(&format!("/v1/topics/orders/messages?partition={partition}"), partition).await.is(201);
        let received = http.post("/v1/queues/orders/mail/receive", json!({"wait": "20s"})).await.is(200);
        assert_eq!(received["messages"][0]["value"], partition);
        http.post("/v1/queues/orders/mail/settle", json!({"ack": [received["messages"][0]["lease"]]})).await.is(200);
    }
}

#[test]
fn every_node_answers_for_all_while_one_link_is_broken() {
    with_three(Wire::Memory, async |cluster| {
        cluster.create_topic("orders", 3, 1).await;
        cut(cluster, 1, 3);
        let warnings = "node 1 reaches node 3 only through node 2\nnode 3 reaches node 1 only through node 2";
        until("health names the link", async || problems(cluster, 1).await == warnings).await;
        assert!(http(cluster, 1).get("/metrics").await.text.contains("highwater_links_relayed 1\n"));
        for number in 1..=3 {
            work_through(&http(cluster, number), 3).await;
        }
        cluster.memory.heal_all();
        until("the cluster is healthy", async || problems(cluster, 1).await.is_empty()).await;
        work_through(&http(cluster, 1), 3).await;
    });
}

#[test]
fn calls_are_forwarded_although_only_clients_reach_the_advertised_addresses() {
    run(async {
        let mut cluster = Cluster::of(3, Wire::Grpc);
        cluster.set("node.advertised", &format!("127.0.0.1:{}", ports::free()));
        cluster.start_all().await;
        cluster.create_topic("orders", 3, 1).await;
        work_through(&http(&cluster, 2), 3).await;
        cluster.stop_all().await;
    });
}

#[test]
fn an_isolated_node_says_so_and_sends_its_clients_away() {
    run(async {
        let (mut cluster, mut receiver) = (Cluster::of(3, Wire::Memory), Receiver::start().await);
        cluster.set("http.webhook_networks", "127.0.0.1/32");
        cluster.set("kafka.listen", "127.0.0.1:0");
        cluster.start_all().await;
        let topic = cluster.create_topic("orders", 1, 1).await;
        let odd = cluster.leader(&topic, 0).await;
        let (alone, kafka) = (http(&cluster, odd), cluster.server(odd).address_of("kafka").unwrap());
        let webhook = json!({"topic": "orders", "url": format!("http://127.0.0.1:{}", receiver.port)});
        alone.put("/v1/webhooks/shop", webhook).await.is(201);
        let events = alone.open("GET", "/v1/topics/orders/events", ().into()).await;
        let mut connection = TcpStream::connect(kafka).await.unwrap();
        connection.write_all(&[0]).await.unwrap();

        (1..=3).filter(|other| *other != odd).for_each(|other| cut(&cluster, odd, other));
        until("it is not ready", async || alone.get("/readyz").await.status == 503).await;
        assert!(alone.get("/readyz").await.text.contains("cut off from its cluster"));
        assert!(problems(&cluster, odd).await.contains(&format!("node {odd} is cut off")));
        assert_eq!(alone.post("/v1/topics/orders/messages", 1).await.is(503)["outcome"], "refused");
        for path in ["/v1/topics", "/v1/topics/orders", "/v1/topics/orders/0/messages", "/v1/webhooks"] {
            assert_eq!(alone.get(path).await.is(503)["retryable"], true, "{path}");
        }
        assert!(alone.get("/console").await.text.contains("is cut off"));
        let source = alone.with("accept", "text/event-stream").with("last-event-id", "0:7");
        let refused = source.get("/v1/topics/orders/events").await;
        assert!(
            refused.status == 200 && refused.text.starts_with("retry: 1000\nid: 0:7\nevent: problem\n"),
            "{refused:?}"
        );
        let soon = Duration::from_secs(5);
        assert!(timeout(soon, Http::finish(events)).await.unwrap().text.contains("is cut off"));
        assert_eq!(timeout(soon, connection.read(&mut [0])).await.unwrap().unwrap(), 0);
        let brokers = tokio::task::spawn_blocking(move || {
            let request = MetadataRequest::default().with_topics(Some(Vec::new()));
            let mut client = KafkaClient::connect(kafka);
            let brokers = client.call(9, &request).brokers;
            assert!(client.answer().is_none(), "the connection is closed");
            brokers.iter().map(|broker| usize::try_from(broker.node_id.0).unwrap()).collect::<Vec<_>>()
        });
        assert_eq!(brokers.await.unwrap(), (1..=3).filter(|other| *other != odd).collect::<Vec<_>>());
        // The partition has one replica, so it still takes records from below the service.
        cluster.append(&topic, 0, b"1").await;
        let other = cluster.server(odd % 3 + 1).node().router().clone();
        timeout(TIMEOUT, other.until(|image| image.member(node(odd as u64)).unwrap().is_fenced)).await.unwrap();
        assert!(receiver.is_idle(), "a webhook may have been deleted meanwhile");

        cluster.memory.heal_all();
        until("it is ready", async || alone.get("/readyz").await.status == 200).await;
        receiver.call().await.answer(200);
        drop(other);
        cluster.stop_all().await;
    });
}

/// Listens where the nodes forward their calls, and closes each connection once a call has begun on it.
async fn breaking_listener() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut connection, _)) = listener.accept().await {
            tokio::spawn(async move {
                // The preface of HTTP/2, and empty settings.
                connection.read_exact(&mut [0; 24]).await.ok()?;
                connection.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await.ok()?;
                let mut head = [0; 9];
                while connection.read_exact(&mut head).await.is_ok() {
                    let length = u32::from_be_bytes([0, head[0], head[1], head[2]]);
                    connection.read_exact(&mut vec![0; length as usize]).await.ok()?;
                    match head[3] {
                        // DATA with more than an empty message.
                        0 if length > 5 => break,
                        // HEADERS get the status 200, because a relay sends nothing before that.
                        1 => connection.write_all(&[&[0, 0, 1, 1, 4], &head[5..], &[0x88]].concat()).await.ok()?,
                        _ => {}
                    }
                }
                Some(())
            });
        }
    });
    address
}

#[test]
fn a_forwarded_change_that_broke_is_never_a_refusal() {
    run(async {
        let mut cluster = Cluster::of(3, Wire::Memory);
        cluster.set("node.advertised", &breaking_listener().await);
        cluster.start_all().await;
        let topic = cluster.create_topic("orders", 1, 1).await;
        let leader = cluster.leader(&topic, 0).await;
        let (direct, via) = (http(&cluster, leader), http(&cluster, leader % 3 + 1));
        direct.post("/v1/topics/orders/messages", 1).await.is(201);
        let received = direct.post("/v1/queues/orders/mail/receive", json!({"wait": "20s"})).await.is(200);
        until("every node knows the topic", async || via.get("/v1/topics/orders").await.status == 200).await;
        for (path, body) in [
            ("/v1/queues/orders/mail/settle", json!({"ack": [received["messages"][0]["lease"]]})),
            ("/v1/topics/orders/messages", json!(2)),
        ] {
            assert_eq!(via.post(path, body).await.is(500)["outcome"], "unknown", "{path}");
        }

        let address = cluster.server(leader % 3 + 1).address().to_string();
        let client = Client::builder().server(address).request_timeout(Duration::from_secs(1)).connect().await.unwrap();
        let (admin, all) = (client.admin(), highwater_client::DeadFilter::new());
        let errors = [
            admin.delete_queue("orders", "mail").await.unwrap_err(),
            admin.redrive("orders", "mail", &all, None, false).await.unwrap_err(),
            admin.resume_queue("orders", "mail").await.unwrap_err(),
        ];
        assert!(errors.iter().all(|error| error.outcome() == Outcome::Unknown), "{errors:#?}");
        cluster.stop_all().await;
    });
}
