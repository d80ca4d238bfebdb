//! The producer as a `Sink`: order, back pressure, and failures.

use std::time::Duration;

use futures_util::{FutureExt, SinkExt, StreamExt, stream};
use highwater_client::{ErrorCode, Record, SendAndWaitError, SendError};

use crate::scripted::records::numbers;
use crate::scripted::{ProduceFault, Server, TIMEOUT};

#[tokio::test]
async fn a_forwarded_stream_is_stored_in_order_without_lingering() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().linger(Duration::from_secs(3_600)).build();
    let records = stream::iter(numbers(0..2_000)).map(Record::new).map(Ok);
    tokio::time::timeout(TIMEOUT, records.forward(producer.sink("t"))).await.unwrap().unwrap();
    assert_eq!(server.values(0), numbers(0..2_000));
}

#[tokio::test]
async fn a_sink_is_not_ready_while_the_memory_is_full() {
    let server = Server::start(1).await;
    let mut sink = server.connect().await.producer().memory_bytes(100_000).build().sink("t");
    let large = || Record::new("x".repeat(60_000));
    sink.send(large()).await.unwrap();
    server.pause_answers(true);
    sink.feed(large()).await.unwrap();
    sink.feed(large()).await.unwrap();
    assert_eq!(sink.feed(large()).now_or_never(), None);
    server.pause_answers(false);
    sink.flush().await.unwrap();
    assert_eq!(server.values(0).len(), 3);
}

#[tokio::test]
async fn a_sink_reports_its_failure_even_if_the_producer_was_flushed_first() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().build();
    let mut sink = producer.sink("t");
    sink.send(Record::new("stored")).await.unwrap();
    server.fail_next([ProduceFault::Refuse(ErrorCode::PermissionDenied)]);
    assert_eq!(sink.send(Record::new("refused")).now_or_never(), None);
    let failure = producer.flush().await.unwrap_err();
    assert_eq!(sink.flush().await, Err(SendAndWaitError::Produce(failure)));
}

#[tokio::test]
async fn closing_a_sink_leaves_its_producer_open() {
    let server = Server::start(1).await;
    let producer = server.connect().await.producer().build();
    let mut sink = producer.sink("t");
    sink.close().await.unwrap();
    assert_eq!(sink.send(Record::new("late")).await, Err(SendError::Closed.into()));
    producer.send_and_wait("t", Record::new("other")).await.unwrap();
    assert_eq!(server.values(0), ["other"]);
}
