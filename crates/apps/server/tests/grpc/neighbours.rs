//! A client that does not read delays no other client, neither through the memory that it holds nor on a shared
//! connection.

use std::time::Duration;

use highwater_proto::v1::read_service_client::ReadServiceClient;
use highwater_proto::v1::{self};
use highwater_tests::wait::until;
use prost::Message;
use tokio::time::timeout;
use tonic::Streaming;

use crate::batches::batch;
use crate::grpc::harness::{Fixture, LITTLE_MEMORY, at_start, endpoint, produce, read_from, read_open, read_stream};
use crate::grpc::raw;

/// Opens a stream of records whose client reads nothing.
async fn standing(fixture: &Fixture) -> Streaming<v1::ReadResponse> {
    let open = v1::ReadOpen { form: v1::Form::Records.into(), ..read_open(at_start(), 32 << 20) };
    read_stream(fixture.narrow_channel().await, open).await
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_that_stand_still_make_room_when_others_need_their_memory() {
    // The memory for readers is less than ten stalled readers would hold.
    let fixture = Fixture::with(&LITTLE_MEMORY).await;
    fixture.fill(8, 900_000).await;
    let mut readers = Vec::new();
    for _ in 0..10 {
        readers.push(standing(&fixture).await);
    }
    let budget = fixture.server.reader_budget();
    until("they hold all reader memory", async || budget.available() <= 2 << 20).await;
    let mut reader = fixture.reader();
    for _ in 0..3 {
        let request = v1::ReadRequest { form: v1::Form::Records.into(), ..read_from(at_start()) };
        // The timeout of the stalled readers themselves is longer.
        let read = timeout(Duration::from_secs(15), reader.read(request)).await.expect("a stalled reader frees memory");
        assert!(!read.unwrap().into_inner().records.is_empty());
    }
    let mut sent_away = 0;
    for mut stream in readers {
        let last = loop {
            match timeout(Duration::from_millis(500), stream.message()).await {
                Ok(Ok(Some(_))) => {}
                Ok(Err(status)) => break Some(status),
                Ok(Ok(None)) | Err(_) => break None,
            }
        };
        if let Some(status) = last {
            assert!(crate::grpc::harness::details(&status).retryable, "{status}");
            sent_away += 1;
        }
    }
    assert!(sent_away > 0, "a stalled reader gets a retryable error");
}

#[tokio::test(flavor = "multi_thread")]
async fn records_that_wait_for_room_hold_up_nothing_else_on_their_connection() {
    let fixture = Fixture::with(&LITTLE_MEMORY).await;
    let held = raw::exhaust_budget(&fixture).await;
    let shared = endpoint(&fixture.server).connect().await.unwrap();
    let (sender, response) = raw::call(&shared, "/highwater.v1.ProduceService/ProduceStream");
    let stalled = tokio::spawn(response);
    let message = raw::framed(&produce(1, 0, batch(&[&vec![7; 500_000]])).encode_to_vec());
    // Until the server takes nothing more, because the windows are full.
    while timeout(Duration::from_millis(500), sender.send(message.clone())).await.is_ok() {}
    let mut beside = ReadServiceClient::new(shared);
    let read = timeout(Duration::from_secs(10), beside.read(read_from(at_start()))).await;
    assert!(read.expect("the connection has room for it").unwrap().into_inner().batches.is_empty());
    stalled.abort();
    drop(held);
}
