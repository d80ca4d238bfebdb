//! Tests of nodes that run from the binary in `HIGHWATER_BINARY`, which `tests/run clients` builds.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "a test fails by panicking")]
#![allow(clippy::disallowed_methods, reason = "these tests wait for real processes")]

#[path = "../checks/mod.rs"]
mod checks;
mod orders;

use std::io::Read as _;
use std::net::TcpStream;
use std::time::Duration;

use highwater_client::{Client, MessageState, NewTopic, Record};
use highwater_testing::Node;

use crate::checks::{Holder, serves_all_protocols, time_of_start};

#[test]
fn nodes_that_start_together_share_no_ports_and_no_data() {
    let starting: Vec<_> = (0..4).map(|_| std::thread::spawn(Node::start)).collect();
    let nodes: Vec<Node> = starting.into_iter().map(|thread| thread.join().unwrap().unwrap()).collect();
    nodes.iter().for_each(serves_all_protocols);
}

#[test]
#[ignore = "a measurement: see docs/start/testing.md"]
fn time_of_a_start_from_a_binary() {
    println!("{:.0?}", time_of_start(|| Node::start().unwrap()));
}

#[tokio::test]
async fn a_setting_reaches_the_node() {
    let node = Node::builder().set("topic.default_partitions", 3).start().unwrap();
    let admin = Client::connect(node.address()).await.unwrap().admin();
    admin.create_topic(NewTopic::new("orders")).await.unwrap();
    assert_eq!(admin.describe_topic("orders").await.unwrap().topic.partitions.len(), 3);
}

#[tokio::test]
async fn a_delay_counts_from_the_advanced_time() {
    let day = Duration::from_secs(86_400);
    let node = Node::start().unwrap();
    let client = Client::connect(node.address()).await.unwrap();
    client.admin().create_topic(NewTopic::new("orders")).await.unwrap();
    let before = node.advance(30 * day).unwrap();
    let job = client.jobs("orders", "billing").submit(Record::new("order").delay(3 * day)).await.unwrap();
    node.advance(2 * day).unwrap();
    assert!(matches!(job.status().await.unwrap().state, MessageState::Delayed { .. }));
    assert!(node.advance(day).unwrap() >= before + 3 * day);
    assert_eq!(job.status().await.unwrap().state, MessageState::Ready);
    let error = node.advance(36_500 * day).unwrap_err();
    assert!(error.to_string().contains("at most 100 years"), "{error}");
}

#[test]
fn an_invalid_setting_is_named() {
    let error = Node::builder().set("topic.colour", "red").start().unwrap_err();
    assert!(error.to_string().contains("topic.colour"), "{error}");
}

/// Checks a connection instead of the port, which another test may have taken since.
fn assert_closed(mut connection: TcpStream) {
    connection.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
    if let Err(error) = connection.read_to_end(&mut Vec::new()) {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
}

#[test]
fn a_dropped_node_has_ended() {
    let node = Node::start().unwrap();
    let connection = TcpStream::connect(node.address()).unwrap();
    drop(node);
    assert_closed(connection);
}

#[test]
fn a_killed_test_leaves_no_node_and_no_data() {
    let folder = tempfile::tempdir().unwrap();
    // The node would not start if it inherited this setting.
    let holder = Holder::start(&[("TMPDIR", folder.path().to_str().unwrap()), ("HIGHWATER_HTTP__LISTEN", "invalid")]);
    let connection = TcpStream::connect(&holder.address).unwrap();
    holder.kill_and_wait_until(|| folder.path().read_dir().unwrap().next().is_none());
    assert_closed(connection);
}

#[test]
fn the_manual_shows_the_tests_that_run_here() {
    let page = include_str!("../../../../../docs/start/testing.md");
    let blocks: Vec<&str> = page.split("```rust\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let (_comment, code) = include_str!("orders.rs").split_once("\n\n").unwrap();
    assert_eq!(blocks.join("\n"), code);
}
