//! The order service of `docs/start/tutorial.md`. It places orders, bills them in a consumer group, and replays them.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "an example shows what it did")]

use std::process::ExitCode;

use highwater_client::{Client, Record, shutdown_signal};
use serde::{Deserialize, Serialize};

const NODES: &str = "127.0.0.1:7400,127.0.0.1:7410,127.0.0.1:7420";
const USAGE: &str = "usage: orders place CUSTOMER ITEM... | orders bill | orders replay PARTITION OFFSET";

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

#[tokio::main]
async fn main() -> ExitCode {
    if let Err(error) = run().await {
        eprintln!("error: {error}");
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

async fn run() -> Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["place", customer, items @ ..] if !items.is_empty() => place(customer, items).await,
        ["bill"] => bill().await,
        ["replay", partition, offset] => replay(partition.parse()?, offset.parse()?).await,
        _ => Err(USAGE.into()),
    }
}

async fn connect() -> Result<Client> {
    let nodes = std::env::var("HIGHWATER_SERVER").unwrap_or_else(|_| NODES.to_owned());
    Ok(Client::connect(&nodes).await?)
}

#[derive(Serialize, Deserialize)]
struct Order {
    customer: String,
    item: String,
}

async fn place(customer: &str, items: &[&str]) -> Result<()> {
    let client = connect().await?;
    let producer = client.producer().build();
    for &item in items {
        let order = Order { customer: customer.to_owned(), item: item.to_owned() };
        let record = Record::json(&order)?.key(order.customer);
        let stored = producer.send_and_wait("orders", record).await?;
        println!("stored {item} in partition {}", stored.partition);
    }
    Ok(())
}

async fn bill() -> Result<()> {
    let client = connect().await?;
    let mut consumer = client.consumer("billing").topics(["orders"]).build().await?;
    let mut stop = shutdown_signal()?;
    loop {
        let record = tokio::select! {
            next = consumer.next_record() => next.ok_or("the consumer has stopped")??,
            _ = &mut stop => break,
        };
        let order: Order = record.json()?;
        println!("billed {} for {} (offset {})", order.customer, order.item, record.offset);
    }
    // Commits the offsets and leaves the group.
    consumer.close().await?;
    Ok(())
}

async fn replay(partition: u32, offset: u64) -> Result<()> {
    let client = connect().await?;
    let mut reader = client.reader().topic("orders").partition(partition).from(offset).stop_at_end().build().await?;
    while let Some(record) = reader.next_record().await {
        let record = record?;
        let order: Order = record.json()?;
        println!("offset {}: {} ordered {}", record.offset, order.customer, order.item);
    }
    Ok(())
}
