//! Cache invalidation with a broadcast. Two processes cache prices. When a price changes, a record is sent to a topic,
//! and both processes, not only one of them, drop the old price. A process does not need changes from before its start,
//! and no committed offsets, so it needs no consumer group.
//!
//! `cargo run -p highwater-client --example cache_invalidation`, beside a running `highwater dev`; the server is at
//! HIGHWATER_SERVER or 127.0.0.1:7400. Two tasks play the two processes. The example ends when both caches are up to
//! date.

#![allow(clippy::print_stdout, reason = "an example shows what it did")]

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

use highwater_client::{Broadcast, Client, NewTopic, Position, Record};

const TOPIC: &str = "cache.prices";
const CHANGED: [&str; 3] = ["apple", "cherry", "date"];

type Failure = Box<dyn Error + Send + Sync>;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let server = std::env::var("HIGHWATER_SERVER").unwrap_or_else(|_| "127.0.0.1:7400".to_owned());
    let client = Client::connect(&server).await?;
    client.admin().create_topic_if_missing(NewTopic::new(TOPIC).partitions(1)).await?;

    let mut processes = Vec::new();
    for name in ["process one", "process two"] {
        // Opened before the first change, so that no change is missed.
        let changes = client.broadcast().patterns(["cache.*"]).from(Position::End).build().await?;
        processes.push(tokio::spawn(keep_fresh(name, changes)));
    }

    let producer = client.producer().build();
    for fruit in CHANGED {
        println!("the price of {fruit} changes");
        producer.send_and_wait(TOPIC, Record::tombstone(fruit)).await?;
    }

    for process in processes {
        tokio::time::timeout(Duration::from_secs(60), process).await???;
    }
    println!("no cache contains an old price");
    Ok(())
}

async fn keep_fresh(name: &str, mut changes: Broadcast) -> Result<(), Failure> {
    let mut cache = BTreeMap::from([("apple", 3), ("banana", 2), ("cherry", 9), ("date", 5)]);
    let mut received = 0;
    while received < CHANGED.len() {
        let Some(change) = changes.next_record().await else { return Err("the changes have ended".into()) };
        let change = change?;
        let fruit = String::from_utf8_lossy(change.key.as_deref().unwrap_or_default()).into_owned();
        if cache.remove(fruit.as_str()).is_some() {
            println!("{name} drops the price of {fruit}");
        }
        received += 1;
    }
    println!("{name} still caches {:?}, and reloads the others on demand", cache.keys().collect::<Vec<_>>());
    Ok(())
}
