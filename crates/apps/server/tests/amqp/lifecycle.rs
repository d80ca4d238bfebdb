//! The ways in which a connection ends, and the port when another program has it.

use std::net::TcpListener;
use std::time::{Duration, Instant};

use highwater_amqp_wire::{FrameKind, Method};
use highwater_server::Server;

use super::harness::{CLOSE, Client, Fixture, frame};
use crate::config::config;

#[tokio::test]
async fn complete_messages_are_published_however_the_connection_ends() {
    let fixture = Fixture::new().await;
    let mut observer = Client::open(&fixture).await;
    observer.declare("q").await;
    let publisher = async || {
        let mut client = Client::open(&fixture).await;
        for _ in 0..300 {
            client.publish("q", b"complete").await;
        }
        client.begin_message("q", 10, 0).await;
        client
    };
    assert_eq!(publisher().await.call(CLOSE).await, Method::ConnectionCloseOk);
    assert_eq!(observer.declare("q").await, 300);
    drop(publisher().await);
    observer.until_ready("q", 600).await;
    publisher().await.write(&frame(9, 1, b"")).await;
    observer.until_ready("q", 900).await;
}

#[tokio::test]
async fn heartbeats_keep_a_connection_open_and_silence_ends_it() {
    let fixture = Fixture::new().await;
    let mut silent = Client::open(&fixture).await;
    silent.declare("q").await;
    silent.publish("q", b"held").await;
    let mut dying = Client::guest(&fixture).await.opened(0, 0, 1).await;
    let began = Instant::now();
    dying.consume("q").await;
    dying.message().await;
    let mut alive = Client::guest(&fixture).await.opened(0, 0, 1).await;
    let answering = async {
        for _ in 0..7 {
            alive.frame(FrameKind::Heartbeat).await.unwrap();
            alive.write(&frame(8, 0, b"")).await;
        }
    };
    tokio::join!(answering, async { assert!(dying.is_closed().await && began.elapsed() > Duration::from_secs(2)) });
    silent.until_ready("q", 1).await;
    assert!(dying.heartbeats > 0 && silent.heartbeats == 0);
}

#[tokio::test]
async fn a_node_that_stops_tells_its_clients() {
    let fixture = Fixture::new().await;
    let (client, mut opening) = (Client::open(&fixture).await, Client::guest(&fixture).await);
    opening.tune(0, 0, 0).await;
    let text = "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'";
    tokio::join!(fixture.server.shutdown(), client.expect_error(320, text), opening.expect_error(320, text)).0.unwrap();
}

#[tokio::test]
async fn a_publisher_at_a_full_disk_gets_heartbeats_and_does_not_keep_the_node_from_stopping() {
    let fixture = Fixture::with(&[("data.free_bytes_min", "1000000GiB")]).await;
    let mut client = Client::guest(&fixture).await.opened(0, 0, 2).await;
    client.declare("q").await;
    client.publish("q", b"held back").await;
    assert!(matches!(client.next().await, Method::ConnectionBlocked { .. }));
    client.publish("q", b"behind it").await;
    client.frame(FrameKind::Heartbeat).await.unwrap();
    let told = async { while !matches!(client.next().await, Method::ConnectionClose { code: 320, .. }) {} };
    let stopped = tokio::time::timeout(Duration::from_secs(8), fixture.server.shutdown());
    tokio::join!(stopped, told).0.unwrap().unwrap();
}

#[tokio::test]
async fn a_port_in_use_stops_the_start_only_if_somebody_has_chosen_it() {
    let (data, other) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut config = config(&data, &[("amqp.listen", &other.local_addr().unwrap().to_string())]);
    let error = Server::start(config.clone()).await.unwrap_err().to_string();
    assert!(error.contains("cannot listen on amqp.listen"), "{error}");
    config.amqp.is_optional = true;
    assert_eq!(Server::start(config).await.unwrap().address_of("amqp"), None);
}
