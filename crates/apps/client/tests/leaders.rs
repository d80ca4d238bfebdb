//! The client and several servers, one of which leads: redirects, servers that die, and servers that the program did
//! not name.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::scripted::records::{numbers, send_in_order};
use crate::scripted::{ProduceFault, Server, eventually};
use highwater_client::{Client, ErrorCode, Record};

fn assert_contains(event: &str, parts: &[&str]) {
    for part in parts {
        assert!(event.contains(part), "{part} is missing in: {event}");
    }
}

/// Reads all values of the topic.
async fn read_all(client: &Client) -> Vec<String> {
    let mut reader = client.reader().topic("t").stop_at_end().build().await.unwrap();
    let mut values = Vec::new();
    while let Some(record) = reader.next_record().await {
        values.push(String::from_utf8(record.unwrap().value.unwrap().to_vec()).unwrap());
    }
    values
}

#[tokio::test]
async fn records_arrive_once_and_in_order_after_a_redirect() {
    let leader = Server::start(1).await;
    let follower = leader.another().await;
    let client = follower.connect().await;
    let producer = client.producer().batch_bytes(1_000).build();
    send_in_order(&producer, 0..2_000).await;
    assert_eq!(leader.values(0), numbers(0..2_000));
    assert_eq!(read_all(&client).await, numbers(0..2_000));
}

#[tokio::test]
async fn records_arrive_once_and_in_order_while_the_leader_changes() {
    let first = Server::start(1).await;
    let second = first.another().await;
    let client = Client::builder()
        .server(first.address.to_string())
        .server(second.address.to_string())
        .request_timeout(Duration::from_secs(5))
        .connect()
        .await
        .unwrap();
    let producer = client.producer().batch_bytes(500).build();
    for round in 0..10_u32 {
        let new = if round.is_multiple_of(2) { &second } else { &first };
        // Of the records in flight, some were stored before the leader changed, some are refused, and some have an
        // unknown outcome.
        new.fail_next([ProduceFault::None, ProduceFault::Refuse(ErrorCode::OutcomeUnknown), ProduceFault::CutAfter]);
        let sending = {
            let producer = producer.clone();
            tokio::spawn(async move { send_in_order(&producer, round * 500..(round + 1) * 500).await })
        };
        tokio::time::sleep(Duration::from_millis(5)).await;
        new.lead();
        sending.await.unwrap_or_else(|error| panic!("round {round}: {error}"));
    }
    assert_eq!(first.values(0), numbers(0..5_000), "both servers show one log");
}

#[tokio::test]
async fn the_client_survives_the_loss_of_its_only_bootstrap_server() {
    let mut named = Server::start(1).await;
    let other = named.another().await;
    let client = named.client().request_timeout(Duration::from_secs(10)).connect().await.unwrap();
    let producer = client.producer().build();
    send_in_order(&producer, 0..1).await;
    let is_requested = || named.state.lock().unwrap().cluster_described > 0;
    eventually("the client requests the nodes of the cluster", is_requested).await;
    named.stop();
    other.lead();
    send_in_order(&producer, 1..3).await;
    assert_eq!(client.admin().list_topics().await.unwrap().len(), 0, "requests find the other server too");
}

#[tokio::test]
async fn requests_to_an_unreachable_leader_are_forwarded_until_it_can_be_reached() {
    let leader = Server::start(1).await;
    let follower = leader.another().await;
    // Nothing listens on this address, like an address that only the servers can reach.
    leader.state.lock().unwrap().internal_address = Some("127.0.0.1:1".to_owned());
    let events: Arc<Mutex<Vec<String>>> = Arc::default();
    let listener = Arc::clone(&events);
    let client = follower.client().on_event(move |event| listener.lock().unwrap().push(event.to_string()));
    let client = client.connect().await.unwrap();
    let producer = client.producer().batch_bytes(500).build();
    send_in_order(&producer, 0..2_000).await;
    assert_eq!(read_all(&client).await, numbers(0..2_000));
    let event = events.lock().unwrap().join("\n");
    assert_eq!(event.lines().count(), 1, "it is reported once: {event}");
    assert_contains(&event, &["127.0.0.1:1", &follower.address.to_string(), "partition 0 of topic t", "refused"]);

    // The client switches back while batches are in flight.
    leader.state.lock().unwrap().internal_address = None;
    let mut sent = 2_000;
    let is_back = || leader.state.lock().unwrap().produce_streams.last() == Some(&(0, true));
    while !is_back() {
        assert!(sent < 2_000_000, "the client does not return to the leader");
        send_in_order(&producer, sent..sent + 100).await;
        sent += 100;
    }
    send_in_order(&producer, sent..sent + 100).await;
    assert_eq!(leader.values(0), numbers(0..sent + 100), "each record once, and in order");
}

#[tokio::test]
async fn a_delay_is_reported_once() {
    let server = Server::start(1).await;
    server.fail_next((0..1_000).map(|_| ProduceFault::Refuse(ErrorCode::LeaderUnavailable)));
    let (sender, mut events) = tokio::sync::mpsc::channel(16);
    let client = server.client().on_event(move |event| sender.try_send(event.to_string()).unwrap());
    let client = client.connect().await.unwrap();
    let producer = client.producer().build();
    let delivery = producer.send("t", Record::new("0")).await.unwrap();
    let event = events.recv().await.unwrap();
    assert_contains(&event, &["partition 0 of topic t", &server.address.to_string(), "LEADER_UNAVAILABLE"]);
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert!(events.try_recv().is_err(), "it is reported once");
    server.state.lock().unwrap().produce_faults.clear();
    assert_eq!(delivery.await.unwrap().offset.unwrap().get(), 0);
}

#[tokio::test]
async fn a_silent_server_is_reported() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let (sender, mut events) = tokio::sync::mpsc::channel(16);
    let builder = Client::builder().server(&address).on_event(move |event| sender.try_send(event.to_string()).unwrap());
    let connecting = tokio::spawn(builder.connect());
    assert_contains(&events.recv().await.unwrap(), &[&address, "no answer"]);
    assert!(connecting.await.unwrap().is_err());
}

#[tokio::test]
async fn a_follower_is_only_read_if_the_reader_allows_it() {
    let leader = Server::start(1).await;
    let _follower = leader.another().await;
    let client = leader.connect().await;
    send_in_order(&client.producer().build(), 0..10).await;
    let open = |may_follow| client.reader().topic("t").from_follower(may_follow).stop_at_end().build();
    for may_follow in [false, true] {
        let before = leader.state.lock().unwrap().followed_reads;
        let mut reader = open(may_follow).await.unwrap();
        let mut count = 0;
        while let Some(record) = reader.next_record().await {
            record.unwrap();
            count += 1;
        }
        assert_eq!(count, 10);
        let followed = leader.state.lock().unwrap().followed_reads - before;
        assert_eq!(followed > 0, may_follow, "{followed} reads of the follower");
    }
}
