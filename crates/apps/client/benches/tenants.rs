//! Benchmarks of fairness and limits against a running server. Each replaces the topic `bench-tenants`.
//!
//! `cargo bench -p highwater-client --bench tenants -- WHAT HOST:PORT [NUMBER]`
//!
//! | WHAT | NUMBER | prints |
//! |---|---|---|
//! | `behind` | messages of one tenant (1000000) | the place among the deliveries of another tenant's only message |
//! | `runs` | tenants, whose messages follow each other (100000; 0 for none) | the rate of a million messages, and the server's memory |
//! | `mixed` | the same, with the messages of each tenant spread evenly over the log | the same |
//! | `random` | the same, with a random tenant for each message | the same |
//! | `rate` | seconds (30) | how closely 20 workers follow a rate of 100/s; kill a node meanwhile |

#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark prints figures")]

mod common;

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use common::{Failure, MEBIBYTE, arguments, now_ms};
use highwater_client::{Client, NewTopic, QueueSettings, QueueStart, Record};

const TOPIC: &str = "bench-tenants";
const GROUP: &str = "bench";
const MESSAGES: usize = 1_000_000;
const VALUE: &[u8] = &[b'x'; 100];
/// A prime, so that multiplying by it shuffles the numbers of the messages.
const SHUFFLE: usize = 611_953;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let (benchmark, server, number) = arguments()?;
    let client = Client::connect(server.as_str()).await?;
    let tenants = number.unwrap_or(100_000);
    match benchmark.as_str() {
        "behind" => behind(&client, number.unwrap_or(MESSAGES)).await,
        "runs" => many(&client, |at| (tenants > 0).then(|| at * tenants / MESSAGES)).await,
        "mixed" => many(&client, |at| (tenants > 0).then(|| at * SHUFFLE % MESSAGES * tenants / MESSAGES)).await,
        "random" => many(&client, |at| (tenants > 0).then(|| random(at) % tenants)).await,
        "rate" => rate(&client, number.unwrap_or(30)).await,
        _ => Err("behind, runs, mixed, random or rate, then HOST:PORT".into()),
    }
}

/// Returns a random number that is the same in every run.
fn random(seed: usize) -> usize {
    usize::try_from(BuildHasherDefault::<DefaultHasher>::new().hash_one(seed) >> 32).unwrap()
}

/// Creates a queue with messages, whose tenants `tenant_of` gives by their numbers.
async fn fill(
    client: &Client,
    partitions: u32,
    settings: QueueSettings,
    count: usize,
    tenant_of: impl Fn(usize) -> Option<usize>,
) -> Result<(), Failure> {
    let admin = client.admin();
    let _missing = admin.delete_topic(TOPIC).await;
    admin.create_topic(NewTopic::new(TOPIC).partitions(partitions)).await?;
    admin.set_queue(TOPIC, GROUP, settings, QueueStart::Kept).await?;
    let producer = client.producer().build();
    for number in 0..count {
        let record = Record::new(VALUE).key(number.to_string());
        let record = match tenant_of(number) {
            Some(tenant) => record.tenant(format!("customer-{tenant}")),
            None => record,
        };
        drop(producer.send(TOPIC, record).await?);
    }
    Ok(producer.flush().await?)
}

async fn behind(client: &Client, count: usize) -> Result<(), Failure> {
    fill(client, 1, QueueSettings::new(), count + 1, |at| Some(at / count)).await?;
    let (offsets, mut delivered) = tokio::sync::mpsc::channel(count + 1);
    let worker = client.worker(TOPIC, GROUP).concurrency(20).build();
    let working = tokio::spawn(worker.run(move |message| {
        let _room = offsets.try_send(message.record.offset.get());
        tokio::time::sleep(Duration::from_millis(10))
    }));
    let mut place = 1;
    while delivered.recv().await.is_some_and(|offset| offset != count as u64) {
        place += 1;
    }
    working.abort();
    println!("the message behind {count} of another tenant was delivery number {place}");
    Ok(())
}

async fn many(client: &Client, tenant_of: impl Fn(usize) -> Option<usize>) -> Result<(), Failure> {
    fill(client, 1, QueueSettings::new(), MESSAGES, tenant_of).await?;
    let worker = client.worker(TOPIC, GROUP).concurrency(2_000).build();
    let handle = worker.handle();
    let began = Instant::now();
    let working = tokio::spawn(worker.run(|_| async {}));
    let mut peak_bytes = 0;
    while handle.stats().acked < MESSAGES as u64 {
        peak_bytes = peak_bytes.max(client.admin().node_usage().await?.rss_bytes);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let rate = MESSAGES as f64 / began.elapsed().as_secs_f64();
    working.abort();
    println!("{rate:.0} messages/s; the server had up to {:.0} MiB", peak_bytes as f64 / MEBIBYTE);
    Ok(())
}

async fn rate(client: &Client, seconds: usize) -> Result<(), Failure> {
    const PER_SECOND: usize = 100;
    let limit = format!("{PER_SECOND}/s").parse()?;
    fill(client, 3, QueueSettings::new().rate(limit), 2 * PER_SECOND * seconds, |_| None).await?;
    let times = Arc::new(Mutex::new(Vec::new()));
    for _ in 0..20 {
        let times = Arc::clone(&times);
        tokio::spawn(client.worker(TOPIC, GROUP).concurrency(1).build().run(move |_| {
            times.lock().unwrap().push(now_ms());
            async {}
        }));
    }
    tokio::time::sleep(Duration::from_secs(seconds as u64)).await;
    let times = std::mem::take(&mut *times.lock().unwrap());
    let first = *times.first().ok_or("no message was delivered")?;
    let in_second = |second| times.iter().filter(|at| (**at - first) / 1_000 == second).count();
    println!("in each second: {:?}", (0..i64::try_from(seconds)? - 1).map(in_second).collect::<Vec<_>>());
    // The content of a bucket that each delivery fills by one, and that drains at the rate.
    let mut level = 0.0_f64;
    let mut highest = 0.0_f64;
    for (before, at) in std::iter::once(&first).chain(&times).zip(&times) {
        level = (level - (at - before) as f64 * PER_SECOND as f64 / 1_000.0).max(0.0) + 1.0;
        highest = highest.max(level);
    }
    println!("at most {highest:.1} deliveries above the rate in any period; the burst is {}", limit.burst());
    Ok(())
}
