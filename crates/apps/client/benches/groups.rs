//! Benchmarks of consumer groups against a running server. Each creates the topics and groups that it needs, under names
//! that begin with `bench-`.
//!
//! `cargo bench -p highwater-client --bench groups -- WHAT HOST:PORT [NUMBER]`
//!
//! | WHAT | NUMBER | prints |
//! |---|---|---|
//! | `commits` | members, each in its own consumer group, with one commit in flight (64) | commits per second |
//! | `fan-out` | connections (10) | MB/s of one group with this many members, and of this many groups of one |
//! | `rebalance` | group members (1000) | time until one more member has its partitions, and the longest delay |
//! | `memory` | consumer groups, each with 100 offsets (10000) | the growth of the server's memory |

#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::unwrap_used, reason = "a benchmark prints figures")]

mod common;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use common::{Failure, MEBIBYTE, arguments, now_ms};
use highwater_client::{
    Client, Commit, CommitOffset, Consumer, NewTopic, Offset, OffsetReset, PartitionId, Producer, Record, TopicName,
};
use tokio::task::JoinSet;

const RUN: Duration = Duration::from_secs(10);

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let (benchmark, server, number) = arguments()?;
    match benchmark.as_str() {
        "commits" => commits(&server, number.unwrap_or(64)).await,
        "fan-out" => fan_out(&server, number.unwrap_or(10)).await,
        "rebalance" => rebalance(&server, number.unwrap_or(1000)).await,
        "memory" => memory(&server, number.unwrap_or(10_000)).await,
        _ => Err("commits, fan-out, rebalance or memory, then HOST:PORT".into()),
    }
}

/// Creates an empty topic, replacing an existing one.
async fn create_topic(client: &Client, name: &str, partitions: usize) -> Result<(), Failure> {
    let admin = client.admin();
    let _missing = admin.delete_topic(name).await;
    admin.create_topic(NewTopic::new(name).partitions(u32::try_from(partitions)?)).await?;
    Ok(())
}

async fn open(client: &Client, group: String, topic: &str) -> Result<Consumer, Failure> {
    let builder = client.consumer(group).topics([topic]).commit(Commit::Manual);
    Ok(builder.on_no_offset(OffsetReset::Earliest).build().await?)
}

async fn until_assigned(consumer: &mut Consumer) {
    while consumer.assignment().is_empty() {
        let _nothing_yet = tokio::time::timeout(Duration::from_millis(5), consumer.next_record()).await;
    }
}

/// Returns how fast a counter grows.
async fn per_second(counter: &AtomicU64, duration: Duration) -> f64 {
    let (before, started_at) = (counter.load(Ordering::Relaxed), Instant::now());
    tokio::time::sleep(duration).await;
    (counter.load(Ordering::Relaxed) - before) as f64 / started_at.elapsed().as_secs_f64()
}

async fn commits(server: &str, members: usize) -> Result<(), Failure> {
    const TOPIC: &str = "bench-commits";
    let client = Client::connect(server).await?;
    create_topic(&client, TOPIC, 1).await?;
    let producer = client.producer().build();
    for _ in 0..1_000 {
        producer.send(TOPIC, Record::new("x")).await?.await?;
    }
    let (done, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let mut tasks = JoinSet::new();
    for member in 0..members {
        let mut consumer = open(&client, format!("bench-commits-{member}"), TOPIC).await?;
        until_assigned(&mut consumer).await;
        let _first = consumer.next_record().await;
        let (done, stop, topic) = (Arc::clone(&done), Arc::clone(&stop), TopicName::new(TOPIC)?);
        tasks.spawn(async move {
            for offset in (0_u64..1_000).cycle() {
                if stop.load(Ordering::Relaxed) {
                    break;
                }
                let next = Offset::new(offset).unwrap();
                let offset = CommitOffset::new(topic.clone(), PartitionId::new(0), next);
                consumer.commit_offsets([offset]).await.unwrap();
                done.fetch_add(1, Ordering::Relaxed);
            }
            consumer.close().await.unwrap();
        });
    }
    tokio::time::sleep(Duration::from_secs(1)).await;
    let rate = per_second(&done, RUN).await;
    stop.store(true, Ordering::Relaxed);
    tasks.join_all().await;
    println!("{members} members, one commit in flight each: {rate:.0} commits/s");
    Ok(())
}

/// Reads for a while with a new member in each of the groups, and returns the total bytes per second.
async fn rate(server: &str, topic: &str, groups: impl Iterator<Item = String>) -> Result<f64, Failure> {
    let mut consumers = Vec::new();
    for group in groups {
        consumers.push(open(&Client::connect(server).await?, group, topic).await?);
    }
    // Waits until the assignments are stable.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let (bytes, stop) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let mut tasks = JoinSet::new();
    for mut consumer in consumers {
        let (bytes, stop) = (Arc::clone(&bytes), Arc::clone(&stop));
        tasks.spawn(async move {
            while !stop.load(Ordering::Relaxed) {
                let next = tokio::time::timeout(Duration::from_millis(200), consumer.next_batch()).await;
                let Ok(Some(batch)) = next else { continue };
                bytes.fetch_add(batch.unwrap().bytes().len() as u64, Ordering::Relaxed);
            }
            consumer.close().await.unwrap();
        });
    }
    tokio::time::sleep(Duration::from_millis(500)).await;
    let rate = per_second(&bytes, RUN / 4).await;
    stop.store(true, Ordering::Relaxed);
    tasks.join_all().await;
    Ok(rate)
}

async fn fan_out(server: &str, connections: usize) -> Result<(), Failure> {
    const TOPIC: &str = "bench-fan-out";
    /// Enough data that no consumer group reaches the end during the measurement.
    const BYTES: usize = 12 << 30;
    const RECORD_BYTES: usize = 1024;
    let client = Client::connect(server).await?;
    create_topic(&client, TOPIC, connections).await?;
    let producer = client.producer().build();
    let mut last = None;
    for number in 0..BYTES / RECORD_BYTES {
        let partition = PartitionId::new(u32::try_from(number % connections)?);
        let record = Record::new(vec![0_u8; RECORD_BYTES]).partition(partition);
        last = Some(producer.send(TOPIC, record).await?);
    }
    producer.flush().await?;
    drop(last);
    for round in 1..=3 {
        let one = rate(server, TOPIC, (0..connections).map(|_| format!("bench-one-{round}"))).await?;
        let many = (0..connections).map(|group| format!("bench-many-{round}-{group}"));
        let many = rate(server, TOPIC, many).await?;
        println!(
            "one group with {connections} members {:.0} MiB/s, {connections} groups with one member {:.0} MiB/s: {:.0} %",
            one / MEBIBYTE,
            many / MEBIBYTE,
            100.0 * many / one
        );
    }
    Ok(())
}

/// The state that the writer, the members and the measurement of `rebalance` share.
#[derive(Default)]
struct Rebalance {
    stop: AtomicBool,
    joined: AtomicU64,
    /// The start of the measurement.
    since_ms: AtomicI64,
    /// The longest delay of a record that was stored since then.
    delay_ms: AtomicI64,
}

impl Rebalance {
    const TOPIC: &str = "bench-rebalance";
    const GROUP: &str = "bench-rebalance";

    /// Writes about one record per second to every partition, so that a paused reader shows up as a delay.
    async fn write(self: Arc<Self>, producer: Producer, partitions: usize) {
        let mut turns = (0..partitions).cycle();
        while !self.stop.load(Ordering::Relaxed) {
            for _ in 0..=partitions / 100 {
                let partition = PartitionId::new(u32::try_from(turns.next().unwrap()).unwrap());
                drop(producer.send(Self::TOPIC, Record::new("x").partition(partition)).await.unwrap());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Reads as a member of the group.
    async fn read(self: Arc<Self>, client: Client) {
        let mut consumer = open(&client, Self::GROUP.to_owned(), Self::TOPIC).await.unwrap();
        self.joined.fetch_add(1, Ordering::Relaxed);
        while !self.stop.load(Ordering::Relaxed) {
            let next = tokio::time::timeout(Duration::from_millis(500), consumer.next_record()).await;
            let Ok(Some(record)) = next else { continue };
            let stored_ms = record.unwrap().timestamp.as_ms();
            // No offsets are committed, so a newly assigned partition is read from its start. Records from before the
            // measurement would distort it.
            if stored_ms >= self.since_ms.load(Ordering::Relaxed) {
                self.delay_ms.fetch_max(now_ms() - stored_ms, Ordering::Relaxed);
            }
        }
        consumer.close().await.unwrap();
    }

    /// Starts a measurement, and returns the longest delay of the one before.
    fn restart(&self) -> i64 {
        self.since_ms.store(now_ms(), Ordering::Relaxed);
        self.delay_ms.swap(0, Ordering::Relaxed)
    }
}

async fn rebalance(server: &str, members: usize) -> Result<(), Failure> {
    /// The number of members that share one client, so that the members use several connections.
    const MEMBERS_PER_CLIENT: usize = 100;
    let client = Client::connect(server).await?;
    create_topic(&client, Rebalance::TOPIC, members + 1).await?;
    let shared = Arc::new(Rebalance::default());
    let started_at = Instant::now();
    let mut tasks = JoinSet::new();
    tasks.spawn(Arc::clone(&shared).write(client.producer().build(), members + 1));
    for first in (0..members).step_by(MEMBERS_PER_CLIENT) {
        let client = Client::connect(server).await?;
        for _ in first..members.min(first + MEMBERS_PER_CLIENT) {
            tasks.spawn(Arc::clone(&shared).read(client.clone()));
        }
    }
    while shared.joined.load(Ordering::Relaxed) < members as u64
        || !is_balanced(&client, Rebalance::GROUP, members).await
    {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    println!("{members} members joined and have their partitions after {:.1} s", started_at.elapsed().as_secs_f64());
    for _ in 0..3 {
        shared.restart();
        tokio::time::sleep(Duration::from_secs(3)).await;
        let calm = shared.restart();
        let started_at = Instant::now();
        let mut more = open(&client, Rebalance::GROUP.to_owned(), Rebalance::TOPIC).await?;
        until_assigned(&mut more).await;
        let took = started_at.elapsed().as_secs_f64();
        tokio::time::sleep(Duration::from_secs(2)).await;
        let busy = shared.delay_ms.load(Ordering::Relaxed);
        println!(
            "one more member has its partitions after {took:.2} s; longest delay of a record {busy} ms, without \
             rebalance {calm} ms"
        );
        more.close().await?;
        while !is_balanced(&client, Rebalance::GROUP, members).await {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    shared.stop.store(true, Ordering::Relaxed);
    tasks.join_all().await;
    Ok(())
}

/// Returns whether every member has at least one partition.
async fn is_balanced(client: &Client, group: &str, members: usize) -> bool {
    let Ok(described) = client.admin().describe_group(group).await else { return false };
    described.members.len() == members && described.members.iter().all(|member| !member.partitions.is_empty())
}

async fn memory(server: &str, groups: usize) -> Result<(), Failure> {
    const TOPIC: &str = "bench-memory";
    const OFFSETS: u32 = 100;
    let client = Client::connect(server).await?;
    create_topic(&client, TOPIC, OFFSETS as usize).await?;
    let topic = TopicName::new(TOPIC)?;
    let commit = |group: usize| {
        let offset = |partition| CommitOffset::new(topic.clone(), PartitionId::new(partition), Offset::ZERO);
        let (admin, offsets) = (client.admin(), (0..OFFSETS).map(offset).collect());
        async move { admin.commit_group_offsets(&format!("bench-memory-{group}"), offsets).await }
    };
    commit(0).await?;
    let before = client.admin().node_usage().await?.rss_bytes;
    let began = Instant::now();
    for first in (1..groups).step_by(64) {
        let some: JoinSet<_> = (first..groups.min(first + 64)).map(commit).collect();
        for committed in some.join_all().await {
            assert!(committed?.is_empty());
        }
    }
    let took = began.elapsed().as_secs_f64();
    let after = client.admin().node_usage().await?.rss_bytes;
    println!(
        "{groups} groups of {OFFSETS} offsets, committed in {took:.1} s: memory {:.0} MiB, {:.0} MiB before",
        after as f64 / MEBIBYTE,
        before as f64 / MEBIBYTE
    );
    Ok(())
}
