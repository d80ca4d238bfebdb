//! Produces a record, consumes it in a consumer group, and replays its partition from there. The README of the
//! repository shows the body of `main`.
//!
//! `cargo run -p highwater-client --example quick_start`, beside a running `highwater dev`.

#![allow(clippy::print_stdout, reason = "an example shows what it did")]

use std::error::Error;

use highwater_client::{Client, NewTopic, Record};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let client = Client::connect("127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420").await?;
    client.admin().create_topic_if_missing(NewTopic::new("payments").partitions(3)).await?;

    // Produce. The call returns when the record is on disk.
    let producer = client.producer().build();
    producer.send_and_wait("payments", Record::new("12 EUR").key("anna")).await?;

    // Consume as a member of the consumer group "ledger", and commit the offset.
    let mut consumer = client.consumer("ledger").topics(["payments"]).build().await?;
    let payment = consumer.next_record().await.ok_or("the consumer has stopped")??;
    consumer.commit().await?;
    consumer.close().await?;

    // Replay that record's partition from its offset, without a group.
    let mut replay = client.reader().from_record(&payment).stop_at_end().build().await?;
    while let Some(record) = replay.next_record().await {
        println!("{}", String::from_utf8_lossy(&record?.value.unwrap_or_default()));
    }
    Ok(())
}
