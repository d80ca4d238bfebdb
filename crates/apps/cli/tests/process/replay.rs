//! The main use: three processes, a program with the Rust client, a killed leader, and a replay from an offset.

use std::ops::Range;
use std::path::Path;

use highwater_client::{Client, NewTopic, Offset, Producer, Record};
use highwater_tests::cluster::Cluster;
use highwater_tests::wait::until;

use crate::BINARY;

const TOPIC: &str = "payments";

/// Sends one record for each number, without waiting for the acknowledgements.
async fn send(producer: &Producer, numbers: Range<u64>) {
    for number in numbers {
        drop(producer.send(TOPIC, Record::new(number.to_string())).await.expect("the record is accepted"));
    }
}

async fn leader(client: &Client) -> u64 {
    let mut leader = None;
    until("the partition has a leader", async || {
        let described = client.admin().describe_topic(TOPIC).await;
        leader = described.ok().and_then(|described| described.topic.partitions.first()?.leader);
        leader.is_some()
    })
    .await;
    leader.expect("it was found").get()
}

/// Checks that a replay from the start of `offsets` returns exactly these, each with its number as the value.
async fn assert_replay(client: &Client, offsets: Range<u64>) {
    let from = Offset::new(offsets.start).expect("a small offset");
    let mut reader = client.reader().topic(TOPIC).from(from).stop_at_end().build().await.expect("the topic exists");
    let mut read = Vec::new();
    while let Some(record) = reader.next_record().await {
        let record = record.expect("the record is readable");
        assert_eq!(record.value.as_deref(), Some(record.offset.get().to_string().as_bytes()));
        read.push(record.offset.get());
    }
    assert_eq!(read, offsets.collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replay_has_every_record_once_after_leaders_were_killed() {
    let mut cluster = Cluster::new(Path::new(BINARY), 3, &[]).await;
    cluster.start().await;
    let client = Client::connect(&cluster.addresses()).await.unwrap();
    client.admin().create_topic(NewTopic::new(TOPIC).replicas(3)).await.unwrap();
    let producer = client.producer().build();
    send(&producer, 0..1_000).await;
    producer.flush().await.unwrap();

    let killed = leader(&client).await;
    send(&producer, 1_000..2_000).await;
    cluster.kill(killed);
    send(&producer, 2_000..3_000).await;
    producer.flush().await.unwrap();
    assert_replay(&client, 500..3_000).await;

    // From now on, a majority needs the node that was killed.
    cluster.start_one(killed).await;
    cluster.kill(killed % 3 + 1);
    send(&producer, 3_000..4_000).await;
    producer.flush().await.unwrap();
    assert_replay(&client, 0..4_000).await;
}
