//! Writes steadily to every partition of a topic, and prints each interval without acknowledgements. This shows what
//! clients notice when a node is killed or stopped.
//!
//! `cargo run --release -p highwater-client --example interruptions -- 127.0.0.1:7400,127.0.0.1:7410 orders 60 100 2`:
//! the servers, the topic, the duration in seconds, the shortest interval to print, and the pause between two records of
//! a partition, both in milliseconds. The records are sent without waiting for earlier ones.

#![allow(clippy::print_stdout, reason = "an example shows what it did")]
#![allow(clippy::disallowed_methods, reason = "time is what this is about")]

use std::error::Error;
use std::time::{Duration, Instant};

use highwater_client::{Client, PartitionId, Producer, Record};

/// The times of a run.
#[derive(Clone, Copy)]
struct Times {
    begin: Instant,
    end: Instant,
    shortest: Duration,
    pause: Duration,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut arguments = std::env::args().skip(1);
    let servers = arguments.next().unwrap_or_else(|| "127.0.0.1:7400".to_owned());
    let topic = arguments.next().unwrap_or_else(|| "orders".to_owned());
    let mut number_or = |default| arguments.next().map_or(Ok(default), |text| text.parse());
    let duration = Duration::from_secs(number_or(60)?);
    let (shortest, pause) = (Duration::from_millis(number_or(100)?), Duration::from_millis(number_or(2)?));

    let client = Client::builder().servers(servers.split(',').map(str::to_owned)).connect().await?;
    let partitions = client.admin().describe_topic(&topic).await?.topic.partitions.len();
    let begin = Instant::now();
    let times = Times { begin, end: begin + duration, shortest, pause };
    let mut watches = Vec::new();
    for partition in 0..u32::try_from(partitions)? {
        let producer = client.producer().linger(Duration::ZERO).build();
        watches.push(tokio::spawn(watch(producer, topic.clone(), PartitionId::new(partition), times)));
    }
    let mut failed = 0;
    for watch in watches {
        failed += watch.await?;
    }
    println!("{failed} records were not acknowledged");
    Ok(())
}

/// Writes to one partition, and returns how many records failed.
async fn watch(producer: Producer, topic: String, partition: PartitionId, times: Times) -> u64 {
    let Times { begin, end, shortest, pause } = times;
    let (acknowledgements, mut acknowledged) = tokio::sync::mpsc::channel(4096);
    let sending = async move {
        while Instant::now() < end {
            let record = Record::new("are you there?").partition(partition);
            let Ok(delivery) = producer.send(&topic, record).await else { break };
            let acknowledgements = acknowledgements.clone();
            tokio::spawn(async move { acknowledgements.send(delivery.await.is_ok()).await });
            tokio::time::sleep(pause).await;
        }
    };
    let (mut failed, mut last) = (0, None);
    let counting = async {
        while let Some(is_good) = acknowledged.recv().await {
            let now = Instant::now();
            let silence = now - last.replace(now).unwrap_or(now);
            if silence >= shortest {
                let (at, ms) = ((now - begin).as_secs_f64(), silence.as_millis());
                println!("at {at:.1} s partition {partition} was silent for {ms} ms");
            }
            failed += u64::from(!is_good);
        }
    };
    tokio::join!(sending, counting);
    failed
}
