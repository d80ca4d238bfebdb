//! The limits of a connection, and clients that are too fast, stall, or do not read.

use std::time::{Duration, Instant};

use futures_util::future::join_all;
use highwater_amqp_wire::Method;
use highwater_client::{QuotaEntity, QuotaKind};

use super::harness::{CLOSE_CHANNEL, Client, Fixture, TIMEOUT, frame, get};

const MIB: u64 = 1 << 20;
/// The body frames of one MiB.
const FRAMES: usize = 8;
const SMALL_NODE: (&str, &str) = ("limits.produce_in_flight_bytes", "36MiB");
const IMPATIENT: (&str, &str) = ("limits.message_timeout", "1s");

async fn set_quota(fixture: &Fixture, kind: QuotaKind, limit: u64) {
    let client = highwater_client::Client::builder().servers([fixture.server.address().to_string()]);
    let entity = QuotaEntity { client_id: Some("test".to_owned()), ..Default::default() };
    client.connect().await.unwrap().admin().alter_quota(entity, [(kind, Some(limit))]).await.unwrap();
}

/// Returns a consumer with a prefetch of one, which holds the first of two messages.
async fn busy_consumer(fixture: &Fixture) -> Client {
    let mut client = Client::open(fixture).await;
    client.declare("out").await;
    client.declare("in").await;
    client.call(Method::BasicQos { size: 0, count: 1, is_global: false }).await;
    client.publish("in", b"first").await;
    client.publish("in", b"second").await;
    client.until_ready("in", 2).await;
    client.consume("in").await;
    assert_eq!(client.message().await, b"first");
    client
}

async fn check_that_only_publishing_is_blocked(client: &mut Client) {
    for byte in 1..=3 {
        client.publish("out", &[byte; 10_000]).await;
    }
    assert!(matches!(client.next().await, Method::ConnectionBlocked { .. }));
    client.send(Method::BasicAck { tag: 1, is_multiple: false }).await;
    assert_eq!(client.message().await, b"second");
    client.open_channel(2).await;
    assert_eq!(client.declare("out").await, 0);
}

#[tokio::test]
async fn a_publisher_is_blocked_while_the_node_has_no_memory_and_its_acks_still_flow() {
    let fixture = Fixture::new().await;
    let (mut client, budget) = (busy_consumer(&fixture).await, fixture.server.produce_budget());
    let everything = budget.acquire(budget.total()).await.unwrap();
    check_that_only_publishing_is_blocked(&mut client).await;
    drop(everything);
    assert_eq!(client.next().await, Method::ConnectionUnblocked);
    client.consume("out").await;
    for byte in 1..=3 {
        assert_eq!(client.message().await[0], byte);
    }
}

#[tokio::test]
async fn a_publisher_above_its_quota_is_blocked_and_holds_no_memory_of_the_node() {
    let fixture = Fixture::new().await;
    let (mut client, budget) = (busy_consumer(&fixture).await, fixture.server.produce_budget());
    set_quota(&fixture, QuotaKind::ProducerByteRate, 100).await;
    check_that_only_publishing_is_blocked(&mut client).await;
    assert_eq!(budget.available(), budget.total());
}

#[tokio::test]
async fn declarations_count_against_the_request_quota() {
    let fixture = Fixture::new().await;
    let mut client = Client::open(&fixture).await;
    client.declare("q").await;
    set_quota(&fixture, QuotaKind::RequestRate, 10).await;
    let began = Instant::now();
    for _ in 0..20 {
        client.declare("q").await;
    }
    assert!(began.elapsed() > Duration::from_millis(800), "{:?}", began.elapsed());
}

#[tokio::test]
async fn only_open_channels_count_against_the_limit() {
    let fixture = Fixture::new().await;
    let mut client = Client::guest(&fixture).await.opened(2, 0, 0).await;
    for _ in 0..5 {
        client.open_channel(2).await;
        assert_eq!(client.call(CLOSE_CHANNEL).await, Method::ChannelCloseOk);
    }
    client.open_channel(2).await;
    client.channel = 3;
    client.send(Method::ChannelOpen).await;
    client.expect_error(530, "has reached the negotiated channel_max (2)").await;
}

#[tokio::test]
async fn a_body_above_the_limit_is_refused_before_it_arrives() {
    let fixture = Fixture::new().await;
    let mut client = Client::open(&fixture).await;
    for bytes in [16 * MIB + 1, u64::MAX] {
        client.begin_message("q", bytes, 2).await;
        client.expect_channel_error(406, &format!("size {bytes} is larger than configured max size 16777216")).await;
        client.open_channel(1).await;
    }
    for channel in 2..=5 {
        client.open_channel(channel).await;
        client.begin_message("q", 16 * MIB, 0).await;
    }
    client.expect_error(506, "incomplete messages exceed").await;
}

#[tokio::test]
async fn large_messages_complete_although_they_exceed_the_budget_together_and_others_stall() {
    let fixture = Fixture::with(&[SMALL_NODE]).await;
    let mut clients = join_all((0..6).map(|_| Client::open(&fixture))).await;
    clients[0].declare("q").await;
    let (publishers, stalling) = clients.split_at_mut(2);
    for client in stalling {
        client.begin_message("q", 16 * MIB, 1).await;
    }
    join_all(publishers.iter_mut().map(|client| client.begin_message("q", 16 * MIB, 16 * FRAMES))).await;
    let mut consumer = Client::open(&fixture).await;
    consumer.consume("q").await;
    for _ in 0..2 {
        assert!(consumer.message().await == vec![7; 16 << 20]);
    }
}

#[tokio::test]
async fn only_a_large_message_has_a_limited_time_to_arrive() {
    let fixture = Fixture::with(&[IMPATIENT]).await;
    let (mut small, mut large) = (Client::open(&fixture).await, Client::open(&fixture).await);
    small.declare("q").await;
    small.begin_message("q", 1, 0).await;
    large.begin_message("q", 2 * MIB, FRAMES + 1).await;
    large.expect_error(506, "did not arrive within 1s").await;
    small.write(&frame(3, 1, b"x")).await;
    assert_eq!(small.declare("q").await, 1);
}

#[tokio::test]
async fn a_client_that_asks_and_does_not_read_is_closed_and_its_messages_return() {
    let fixture = Fixture::with(&[IMPATIENT]).await;
    let (mut deaf, mut other) = (Client::open(&fixture).await, Client::open(&fixture).await);
    other.declare("q").await;
    for _ in 0..48 {
        other.begin_message("q", MIB / 2, FRAMES / 2).await;
    }
    // On a slow disk, the publisher is told that it is blocked.
    let mut other = Client::open(&fixture).await;
    other.until_ready("q", 48).await;
    for _ in 0..48 {
        deaf.send(get("q")).await;
    }
    deaf.message().await;
    let budget = fixture.server.produce_budget();
    drop(tokio::time::timeout(TIMEOUT, budget.acquire(budget.total())).await.unwrap());
    other.until_ready("q", 48).await;
    assert!(deaf.rest().await.len() < 20 << 20);
}
